/* SPDX-License-Identifier: Apache-2.0 */
/* Constant copies of texts that thousands of units have in common, such as the words of a report. Equal
 * copies mostly share one allocation. Only the main thread may make and release them. */
#pragma once

#include <stddef.h>

/* Replaces each of the texts, of which there is at least one, by a copy. The first copy owns all of them.
 * 'max_sizes' cuts longer texts, and may be NULL. */
void shared_texts_make(const char **texts, const size_t *max_sizes, size_t count);
void shared_texts_release(const char *first); /* Accepts NULL. */

/* Replaces a single copy, or NULL. */
void shared_text_set(char **copy, const char *text);
