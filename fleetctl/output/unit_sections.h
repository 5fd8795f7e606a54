/* SPDX-License-Identifier: Apache-2.0 */
/* For commands that print a section for each named unit, with an empty line between two sections. */
#pragma once

#include "fleetctl/ctl.h"

struct unit_sections {
    bool several; /* The arguments name more than one unit. */
    bool some;    /* A section was printed. */
};

/* Calls 'print' for each unit of the arguments; 'replicas': for the replicas of a template instead of it.
 * Returns the highest exit status. */
int unit_sections_print(struct ctl *ctl, const struct strlist *args, bool replicas,
                        int (*print)(struct ctl *ctl, const char *name, struct unit_sections *printed));

/* Reads "RESOURCE/UNIT", or prints why that has failed. Returns an exit status. */
int unit_sections_read(struct ctl *ctl, const char *resource, const char *name, json_t **ret);

/* To be called before each section. */
void unit_sections_separate(struct unit_sections *printed);
