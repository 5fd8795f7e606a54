/* SPDX-License-Identifier: Apache-2.0 */
/* The rules by which submit, load and start create units from local files and stored units
 * (tests/COMPATIBILITY.md §1.5). First all local files are read and checked. Then the necessary changes of
 * each unit are computed. verbs/submit.c sends them. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"
#include "units/state.h"

/* One unit of the command line. */
struct unit_plan_item {
    char *name;
    char *path;                                /* Of its file, which may not exist. */
    char *template_name, *template_path;       /* Of its template; NULL: it is no instance. */
    struct local_file *local, *local_template; /* NULL: there is no such file. */
    bool created, global, mirrored;            /* Set by unit_plan_compute(). */
    const struct local_file *sent; /* Set by unit_plan_compute(): one of the two; NULL: neither is sent. */
    /* An earlier attempt has changed the unit, or wanted to create it when another client did. */
    bool attempted;
};

struct unit_plan {
    struct ctl *ctl;
    enum unit_state desired; /* For submit inactive, for load loaded, for start launched. */
    struct unit_plan_item *items;
    size_t count, capacity;
    struct cluster_units stored;
    json_t *changes; /* For change_post(). */
    json_t *replies; /* Of the last unit_plan_send(). */
    /* Lines for stderr and stdout, to be printed with the outcome. */
    struct strlist notes, news;
};

/* Reads the local files of the arguments. Prints all errors, and returns -EINVAL if there are any. */
int unit_plan_read(struct unit_plan *c, const struct strlist *args);

/* Reads the stored units, and sets 'changes', 'notes' and 'news'. 'applied' has the names of the units that
 * earlier requests of the command have changed. Fails with -ENXIO if a unit is neither stored nor a local
 * file, and like ctl_api_call(). */
int unit_plan_compute(struct unit_plan *c, const json_t *applied, struct err *err);

/* Sends the files that the units in 'changes' name, and then the changes, like change_post(). */
int unit_plan_send(struct unit_plan *c, json_t *generations, struct err *err);

void unit_plan_done(struct unit_plan *c);
