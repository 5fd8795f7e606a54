/* SPDX-License-Identifier: Apache-2.0 */
/* Interns texts: each distinct text gets a number, from 1 on, in the order of their first use. */
#pragma once

#include <stdint.h>

#include "base/name_map.h"

/* {0} is an empty one. */
struct numbering {
    struct name_map numbers;
    uint32_t count; /* Of distinct texts, and so the highest number. */
};

/* The text is copied. */
uint32_t numbering_intern(struct numbering *numbering, const char *text);
void numbering_done(struct numbering *numbering);
