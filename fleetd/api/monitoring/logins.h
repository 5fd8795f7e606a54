/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the logins of URLs in a program's message. Programs quote a URL mostly when they cannot parse it, so
 * a password may have any character, such as "/" or "@". Pure. */
#pragma once

/* Returns a copy of 'text' with "***" for each login, and for each later quotation of a part of it. The
 * caller owns the copy. The work grows faster than the text, so limit its size first. */
char *logins_hide(const char *text);
