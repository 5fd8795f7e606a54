/* SPDX-License-Identifier: Apache-2.0 */
/* Lays out a table for a terminal. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "fleetctl/output/output.h"

/* The width of the table with nothing cut, and its last column wrapped as far as it stays readable. */
size_t table_fit_width(const struct table *t);

/* Returns the table with two spaces between columns, in at most 'width' columns if that leaves each cell a
 * few characters. The last column is wrapped. If that is not enough, the widest others are cut, end in "…",
 * and *ret_cut is set. Times are never cut. The caller owns the text. */
char *table_fit(const struct table *t, size_t width, bool *ret_cut);
