/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a command with a Compose file: its services, the cluster's units, and the objections to the
 * change. Texts live as long as the project. */
#pragma once

#include "fleetctl/changes/apply_files.h"
#include "fleetctl/convert/draft.h"
#include "units/requirements.h"

/* A unit before or after the change. */
struct compose_unit {
    const char *name, *service;
    struct unit_file *file; /* NULL: the cluster has no such unit. */
    struct requirements *rules;
    struct compose_unit *successor; /* Only before the change; NULL: its service is removed. */
    bool is_own;                    /* Only before the change: it is a service of this project. */
    struct draft *draft;            /* Only after the change. */
    struct local_file *local;       /* Only after the change. It owns 'file'. */
    bool is_kept;                   /* Only after the change: the stored unit stays. */
};

struct compose {
    struct project project; /* The first member, for its callback. */
    struct ctl *ctl;
    bool is_offline; /* No cluster is asked. */
    int result;      /* Of the first request that has failed, with 'err'. */
    struct err err;

    const char *arguments;         /* The files and --as, for a printed command. */
    const char *real_path, *marks; /* Of the Compose file, and of its repository. */
    const char *place;             /* The file, as checkout_directory_name() names it. */
    const char *suffix; /* "/PROJECT" or "/PROJECT/PREVIEW": the rest of the application's directory. */
    struct name_map before, after;    /* Unit name -> struct compose_unit */
    struct name_set missing, changed; /* The credentials that are to be set. */
    struct name_set released;         /* The units that the dry run would change or destroy. */
    bool takes_over;                  /* Its units belong to another application. */
    bool is_second;                   /* The file runs under another project name, too. */
    bool is_refused;
};

/* Reads an object, or all pages of the list 'key'. NULL: it does not exist, or 'result' is set. The caller
 * owns it. */
json_t *compose_get(struct compose *c, const char *path, const char *key);

/* The newest revision of a unit, read once; NULL: there is none. */
struct compose_unit *compose_stored(struct compose *c, const char *name);

/* Whether a stored unit of the project has no service any more. */
bool compose_is_orphan(const struct compose *c, const struct compose_unit *unit);

/* Refuses the change, and prints why. If the user has allowed it, that is a warning without the remedy. 'd'
 * may be NULL. */
void compose_object(struct compose *c, const struct draft *d, bool is_allowed, const char *what,
                    const char *remedy);
void compose_object_at(struct compose *c, const struct draft *d, struct position at, bool is_allowed,
                       const char *what, const char *remedy);

/* An objection that --force overrules. The --force that takes units over is no consent to a loss. */
void compose_object_to_loss(struct compose *c, const struct compose_unit *new, const char *what,
                            const char *remedy);
