/* SPDX-License-Identifier: Apache-2.0 */
/* What the job of "run --like" takes from its model, a stored service or container. Pure.
 *
 * Of [X-Fleet], the job gets only the options that like.c lists. So a new option gives it no name, visitor or
 * right by accident. */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "units/file.h"
#include "units/requirements.h"

/* A later value is a greater danger to the data. */
enum model_activity {
    MODEL_STOPPED, /* Nothing but a command starts it. */
    MODEL_WAITING, /* For its timer, or for something that it needs. */
    MODEL_CRASHING,
    MODEL_RUNNING,
};

/* It owns all members. All zero is an empty one. */
struct run_model {
    char *name; /* Never a template. */
    struct unit_file *file;

    /* The rest is only for a container. */
    char *pod_name;
    struct unit_file *pod;    /* NULL: it is in none. */
    char *digest;             /* The one that it runs; "": it has none. */
    struct strlist resolvers; /* The machines that have named that digest. */
    char *machine_id;         /* Its home, or else the machine on which it is placed; "": neither. */
    char *hostname;           /* Of that machine; "": it is not known. */
    bool has_home, is_placed;
    enum model_activity activity;
};

void run_model_done(struct run_model *model);
bool run_model_is_container(const struct run_model *model);

/* Adds the model's options to the job. With 'keeps_command', a container's Exec= is among them. Fails with
 * -EINVAL if the model has no command of its own, like a pod or a timer. */
int run_like_inherit(struct unit_file *job, const struct run_model *model, bool keeps_command,
                     struct err *err);

/* Whether the unit is a container with a writable volume or host path. */
bool run_like_writes_data(const struct requirements *rules);

/* The following functions take a job that has inherited from a container. */

/* Adds the options that choose its machine. */
void run_like_place(struct unit_file *job, const struct run_model *model);

/* Fails with -EINVAL if it would open data that the model has open, or would miss the model's data.
 * 'machine_id' is the machine that the user has chosen: NULL for none, "" for several. */
int run_like_check_data(const struct unit_file *job, const struct run_model *model, const char *machine_id,
                        struct err *err);

/* Whether only the model's crashes keep it from opening that data, too. */
bool run_like_may_meet(const struct unit_file *job, const struct run_model *model);
