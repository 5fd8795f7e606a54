/* SPDX-License-Identifier: Apache-2.0 */
/* Amounts of memory and CPU, as people read them, and for cells of tables. */
#pragma once

#include <jansson.h>

/* "512B", "1.5G". The caller owns the text. */
char *amount_bytes(json_int_t bytes);

/* The number at 'key': of bytes as above, or percent of one CPU as a number of CPUs ("1.5"). "" without it.
 */
char *amount_bytes_cell(const json_t *entity, const char *key);
char *amount_cpus_cell(const json_t *entity, const char *key);

/* Sets 'key' in 'to' to the number in 'from', or to null, so that the keys are always the same. */
void amount_copy(const json_t *from, json_t *to, const char *key);
