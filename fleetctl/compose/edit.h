/* SPDX-License-Identifier: Apache-2.0 */
/* An edit of a Compose application, as plain data: the units before and after it, and what the cluster has
 * said of their data, secrets and owners. The survey fills it, and the guards judge it. Its texts are
 * borrowed. Pure. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"
#include "units/requirements.h"

/* A unit before or after the edit. */
struct compose_unit {
    const char *name, *service;
    struct unit_file *file; /* NULL: the cluster has no such unit. */
    struct requirements *rules;
    bool is_own; /* It is a service of this project. */

    /* Only before the edit. */
    struct compose_unit *successor; /* NULL: its service is removed. */

    /* Only after the edit. */
    bool is_kept;                        /* The stored unit stays. */
    const char *stem;                    /* "shop-web", with or without replicas. */
    const struct unit_file *stored;      /* That of the unit with this stem; NULL: the service is new. */
    const struct compose_unit *original; /* Of a preview's unit; NULL: there is none. */
    const struct strlist *lacking; /* Its variables and environment files that this computer does not have. */
    const char *empty_file;        /* An env_file of it that has no variable; or NULL. */
    const struct name_map *variables; /* Its environment, with the values that are not in 'file'. */
    struct strlist shared; /* Of a preview: the variables and files that have a secret of the original. */
    const struct name_map *accesses; /* As in struct draft. */
    struct draft *draft;             /* The guards use neither this nor 'local'. */
    struct local_file *local;        /* It owns 'file'. */
};

/* Data that a destroyed unit has left on a host. */
struct edit_left_data {
    const char *data; /* As in struct state_rules. */
    const char *unit, *host;
};

/* A secret of the file. */
struct edit_secret {
    const char *unit, *service, *target;
    const char *place;     /* Its file and line. */
    const char *gap;       /* Why this computer does not have the value; NULL: it has. */
    const char *unset;     /* This variable of it is not set; NULL: all are. */
    const char *record;    /* Its value of RECORD_SECRET. */
    bool is_password;      /* It is no ordinary variable that merely lacks a value. */
    bool is_expected;      /* The file names a variable or file for it, so it is not external. */
    bool has_default;      /* It may get the default of 'unset'. */
    bool has_outline;      /* A part of it is public, such as the host in a URL. */
    bool is_stored;        /* The cluster has a credential of its name. */
    bool is_used;          /* A unit has it after the edit. */
    struct name_set equal; /* The cluster's credentials that were compared, and have its value. */
};

/* A volume that a stored unit has under the same name. */
struct edit_volume {
    const char *unit;           /* Its first user. */
    bool is_from_compose;       /* That unit was applied from a Compose file. */
    const char *before, *after; /* The texts of its Quadlet file. */
};

/* Something of the project that the cluster has from elsewhere. */
struct edit_claim {
    const char *subject; /* A unit, or "the project NAME". */
    const char *place;   /* From where it was applied; NULL: from a single unit file. */
    bool is_other_repository;
};

/* A project that the cluster runs from this file. The key is its name. */
struct edit_twin {
    const char *place;
};

/* Where the proxies of "publish" have the ports 80 and 443. */
enum edit_proxies { PROXIES_NOWHERE, PROXIES_ON_SOME_MACHINES, PROXIES_ON_ALL_MACHINES };

struct edit {
    const char *project;
    const struct name_set *merged; /* The further Compose files of the command. */
    bool is_offline;               /* No cluster was asked. */
    bool is_forced;                /* The user has given --force, which settles the claims. */
    bool knows_successors;         /* The cluster can hand a service over to its other form. */
    bool needs_proxies;            /* A service of the file has a URL. */
    enum edit_proxies proxies;     /* Known only if a changed unit has one of their ports. */

    struct name_map before, after; /* Unit name -> struct compose_unit */
    struct name_map left;          /* Any key -> struct edit_left_data */
    struct name_map secrets;       /* Credential -> struct edit_secret */
    struct name_map volumes;       /* Name in the file -> struct edit_volume */
    struct name_map claims;        /* Any key -> struct edit_claim */
    struct name_map twins;         /* Project -> struct edit_twin */
    struct name_set empty_volumes; /* Implied volumes of stored units that have no file, by Podman's names. */
};

void edit_done(struct edit *edit);

/* Whether the edit takes units from another application. */
bool edit_takes_over(const struct edit *edit);

/* Whether the unit is the timer of a service. No timer is in 'after'. */
bool edit_is_timer(const char *unit);

/* Whether a stored unit of the project has no service any more. */
bool edit_is_orphan(const struct edit *edit, const struct compose_unit *old);

/* The same, and the units are surely the project's, so that the edit may destroy this one. */
bool edit_removes(const struct edit *edit, const struct compose_unit *old);

/* Whether its service changes between one container and replicas, and the cluster can do that by itself. */
bool edit_changes_form(const struct edit *edit, const struct compose_unit *old);

/* Whether a stored unit has a successor that differs from it. */
bool edit_changes(const struct compose_unit *old);

/* Whether one of the project's units in 'units', which is 'before' or 'after', writes the data. */
bool edit_has_writer(const struct name_map *units, const char *data);

#define PORT_HTTP  80u
#define PORT_HTTPS 443u

/* Whether a unit after the edit has this TCP port of its host. */
bool edit_takes_port(const struct compose_unit *new, unsigned port);

/* Whether the cluster's credential of the secret's name has another value. */
bool edit_secret_differs(const struct edit_secret *secret);

/* Whether the lines that match the patterns are the same before and after, in any order. */
bool edit_volume_keeps(const struct edit_volume *volume, const char *patterns);
#define VOLUME_DRIVER_LINES "Type=* Device=* Options=*"

/* Sets the successor of each stored unit of the project. That of a renamed service is the most similar new
 * one. */
void edit_find_successors(struct edit *edit);
