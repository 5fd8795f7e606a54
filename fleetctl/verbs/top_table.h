/* SPDX-License-Identifier: Apache-2.0 */
/* The tables of "fleetctl top", from the machines of GET /usage: sorted, and as text or JSON. Knows no
 * terminal. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"
#include "fleetctl/ctl.h"

enum top_key {
    TOP_CPU,
    TOP_MEMORY,
    TOP_TIME,
    TOP_NAME,
};

struct top_order {
    enum top_key key; /* The largest first, but names from A to Z. */
    bool reverse;
};

/* Returns {"machines":[...],"units":[...]}, both sorted; the caller owns it. Every row has all of its keys;
 * what is not known is null. 'patterns' choose the units; none: all. */
json_t *top_rows(const struct ctl *ctl, const json_t *machines, const struct strlist *patterns,
                 struct top_order order);

/* Returns both tables as text; the caller owns it. 'lines': how many lines it may have; 0: any number. Then
 * the rest of each table is only counted. */
char *top_text(const json_t *rows, bool legend, size_t lines);
