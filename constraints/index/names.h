/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the number of a unit by its name, or that of a machine by its id. Internal to constraints/. */
#pragma once

#include <stdint.h>

#define NONE UINT32_MAX

struct names { /* {0} is an empty one. */
    struct numbered_name *table;
};

uint32_t names_find(const struct names *names, const char *name);       /* NONE: it is unknown. */
void names_set(struct names *names, const char *name, uint32_t number); /* Copies a new name. */
void names_remove(struct names *names, const char *name);               /* It must be known. */
void names_done(struct names *names);
