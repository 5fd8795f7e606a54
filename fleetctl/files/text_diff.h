/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the differences of two texts by diff(1). */
#pragma once

#define DIFF_SAME   0 /* The exit codes of diff(1). */
#define DIFF_OTHER  1
#define DIFF_FAILED 2

/* Returns diff's exit code. */
int text_diff_print(const char *old_label, const char *old_text, const char *new_label, const char *new_text);
