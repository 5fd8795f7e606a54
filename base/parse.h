/* SPDX-License-Identifier: Apache-2.0 */
/* Decimal numbers without a sign or blanks, both of which strtoul() accepts. Leading zeros are allowed. */
#pragma once

#include <stdint.h>

/* -EINVAL: 'text' is NULL, or is no number. -ERANGE: the number is below 'min' or above 'max'. */
int parse_uint64(const char *text, uint64_t min, uint64_t max, uint64_t *ret);
int parse_unsigned(const char *text, unsigned min, unsigned max, unsigned *ret);

/* Like parse_uint64(), for the digits at the start of '*text'. On success, '*text' points behind them. */
int parse_uint64_prefix(const char **text, uint64_t min, uint64_t max, uint64_t *ret);
