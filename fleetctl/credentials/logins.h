/* SPDX-License-Identifier: Apache-2.0 */
/* How the proxies read a line of the credential of PublishPassword=. read_login() in
 * examples/publish/bin/common.sh has the same rule, and a test compares the two. */
#pragma once

enum login_kind {
    LOGIN_NONE, /* An empty line, or a comment. */
    LOGIN_HASH,
    LOGIN_PASSWORD,
    LOGIN_LIKE_DES,  /* It counts as a password, but may be a hash. */
    LOGIN_MALFORMED, /* The proxies skip this kind and the next. */
    LOGIN_UNUSABLE,  /* A locked account, or a hash that is unknown, damaged or too costly. */
};

/* 'line' has no line ending. */
enum login_kind login_kind_of(const char *line);
