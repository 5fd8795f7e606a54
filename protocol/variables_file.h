/* SPDX-License-Identifier: Apache-2.0 */
/* The private file in which a Compose service has the values of its env_file (docs/design/compose.md). It is
 * a stored format, and valid for "podman run --env-file", which skips the comments. Pure.
 *
 *     # Only root and operators can read this file. SALT
 *     #file            the following variables are from the env_file with this path
 *     #+BASE64
 *     NAME=VALUE
 *     #value NAME      a value that does not fit on one of Podman's lines
 *     #+BASE64
 *     #outline NAME    the public part of a value that is a credential
 *     #+BASE64
 */
#pragma once

#include "base/str.h"

#define VARIABLES_FILE_MAX ((size_t)384 * 1024) /* Bytes. */
#define VARIABLES_ENCODED  "#+"                 /* Begins each line of base64. */

enum variables_kind { VARIABLES_FILE, VARIABLES_VALUE, VARIABLES_OUTLINE };

struct variables_entry {
    enum variables_kind kind;
    char *name; /* "" for VARIABLES_FILE. */
    char *text;
    unsigned first_line, last_line; /* Of its base64 in a parsed file, from 1. 0: it has none. */
};

/* All zero is an empty one. */
struct variables_file {
    char *salt; /* Viewers see the file's hash. The salt keeps them from testing a guess with it. */
    struct variables_entry *entries;
    size_t count, capacity;
};

void variables_file_done(struct variables_file *file);

/* 'name' has no blank, "=", "#" or control character. */
void variables_file_add(struct variables_file *file, enum variables_kind kind, const char *name,
                        const char *text);

/* The text of the entry; NULL: there is none. */
const char *variables_file_get(const struct variables_file *file, enum variables_kind kind, const char *name);

/* The caller owns the text. */
char *variables_file_encode(const struct variables_file *file);

/* 'ret' must be empty. False: the text is no such file, and 'ret' stays empty. */
bool variables_file_parse(const char *text, struct variables_file *ret);

/* Whether the bytes begin like such a file. */
bool variables_file_is(const void *bytes, size_t size);
