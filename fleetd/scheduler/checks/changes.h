/* SPDX-License-Identifier: Apache-2.0 */
/* The units that one transaction changes, each before and after. Every way of giving a unit a new file builds
 * this list, and the checks (checks.h) and the trials of the plan read only the list. Pure. */
#pragma once

#include "base/name_map.h"
#include "constraints/forecast.h"
#include "raftstore/registry/registry.h"

struct scheduler;

enum change_way {
    WAY_POST,      /* POST /units and POST /plan: apply, start, scale and the like. */
    WAY_PUT,       /* PUT /units/NAME, the first fleet's route. */
    WAY_ROLLBACK,  /* A user's rollback. */
    WAY_AUTOMATIC, /* UpdateOnFailure=rollback. */
    WAY_STORED,    /* Nothing changes: the leader looks for problems in what is stored. */
    WAY_COUNT,
};

/* All pointers are borrowed until the registry changes. */
struct unit_change {
    const char *name;
    const struct registry_unit *before; /* NULL: the unit is created. */
    bool destroy;
    Fleet__DesiredState desired;
    unsigned replicas; /* Of a template, afterwards. */
    bool scales;       /* A command sets 'replicas'. */
    bool restarts;

    /* The application that the unit joins (raftstore/registry/applications.h); 0: it keeps the one that it
     * has. */
    uint64_t set;
    const char *directory;
    bool is_prefixed;  /* It comes by "apply --as". */
    bool is_from_copy; /* Its application only gets another ID, because its directory has a new path. */

    /* The unit file that comes with the change, which may be the present one. */
    const struct requirements *requirements; /* NULL: there is none. */
    const char *text, *hash;                 /* Both are NUL-terminated. */
    size_t text_size;
    bool is_from_template; /* The unit is a new instance, and gets its template's file. */
    bool applies;          /* It comes by "apply" or a rollback, not by "start --replace". */
    bool is_settled;       /* With 'applies': the unit is as wanted already. */
    bool at_once;          /* With 'applies': no rollout goes step by step. */
    const struct registry_revision *back_to; /* Of a rollback; otherwise NULL. */
    const struct strlist *expected_data;     /* Names of data that the user believes to exist; may be NULL. */

    /* What the checks have found. */
    struct strlist warnings;
    struct strlist absent_data; /* Those of 'expected_data' that no machine has. */
    bool awaits_point;          /* Its application is updated in one stop. */
    bool begins_point;          /* It is the change that asks for that. */
    bool affects_others;        /* A warning is about a unit of another application. */
    bool misses_data;           /* It may start without data that a machine has, and names no machine. */
    bool lacks_service_network; /* The names of its Needs= cannot resolve in its container. */

    size_t first, end;      /* Its instances among the units of the last changes_fill_forecast(). */
    struct unit_file *file; /* The cache of change_file(). */
    struct requirements *first_instance; /* The cache of change_first_instance(). */
    UT_hash_handle hh;
};

/* The units that use one name (shared_names.h). */
struct name_users {
    struct name_user *items;
    size_t count, capacity;
    bool has_stored; /* It includes the stored units. */
};

/* What the machines have said about a credential in their hosts' own stores. */
struct survey_result {
    size_t having, lacking;
    size_t unknown;            /* Machines that are not lost, and have not responded. */
    const char *first_lacking; /* The id of a machine; NULL: none. */
};

/* What one machine has said about a program or a port. */
struct program_result {
    bool is_known; /* The machine has responded. */
    bool has;
    const char *systems; /* As for program_package(). It is only compared, and never shown. */
};

struct unit_changes {
    enum change_way way;
    const struct registry *registry;
    const struct scheduler *scheduler;
    uint64_t wall_ms;
    bool is_forced;        /* The user has given --force. */
    bool returns_data;     /* The rollback takes the data back, too. */
    bool expects_machines; /* The client may join further machines afterwards. */
    /* Returns false if the machines have not been asked for the credential yet. NULL: they are never asked.
     */
    bool (*ask_hosts)(void *data, const char *credential, struct survey_result *ret);
    void *data; /* For these functions. */
    /* Adds the ids of the machines that have said that they have data of this name. Returns false if they
     * have not been asked yet. NULL: none is asked. */
    bool (*find_data)(void *data, const char *name, struct strlist *ret);
    /* The same for a name with PROGRAM_QUERY_PREFIX or PORT_QUERY_PREFIX. */
    bool (*ask_host)(void *data, const char *machine_id, const char *name, struct program_result *ret);

    struct unit_change *items, *by_name;
    size_t count, capacity;
    struct name_map peers, needs; /* Caches of cycles.c: a struct strlist for each name. */
    struct name_map followers; /* A struct strlist for each name: the changes that have it in MachineOf=. */
    bool asks_for_mirror;      /* One of the changes has MirrorIntervalSec=. */
    struct name_map users;     /* The cache of shared_names.c. */
};

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a declarator. */
#define CHANGES_FOREACH(change, changes)                                                                \
    for (struct unit_change *change = (changes)->items; (change) < (changes)->items + (changes)->count; \
         (change)++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Makes room for at most 'capacity' changes. */
void changes_init(struct unit_changes *changes, enum change_way way, const struct registry *registry,
                  const struct scheduler *scheduler, size_t capacity);
void changes_done(struct unit_changes *changes);

void changes_add(struct unit_changes *changes, struct unit_change change);
/* Adds a rollback to the revision 'number', as in registry_rollback_target(). One that the registry will
 * refuse is left out. */
void changes_add_rollback(struct unit_changes *changes, const char *name, unsigned number);
/* The same for each rollback among the steps. */
void changes_add_rollbacks(struct unit_changes *changes, const Fleet__ChangeRollouts *steps);
/* Adds the unit with the newest file that it has. */
void changes_add_stored(struct unit_changes *changes, const struct registry_unit *unit);

/* NULL: the transaction does not name the unit. */
struct unit_change *changes_find(const struct unit_changes *changes, const char *name);
/* Whether the transaction leaves the stored unit, or the replica's template, with its file. */
bool changes_leave_file(const struct unit_changes *changes, const struct registry_unit *unit);

/* How many replicas a template has once it has this file: a number that a user has set stays, unless the
 * Replicas= line changes. The result is the same before and after the change. 'unit' may be NULL. */
unsigned change_replicas(const struct registry_unit *unit, const struct requirements *requirements);
/* Appends the names of the unit, or of the replicas that the template will have. */
void change_add_instances(const struct unit_changes *changes, const struct unit_change *change,
                          struct strlist *ret);

/* The requirements that the unit will have; NULL: it is destroyed. */
const struct requirements *change_requirements(const struct unit_change *change);
/* The parsed file that comes with the change, or else the stored one. Borrowed from the change. */
const struct unit_file *change_file(struct unit_change *change);
/* The requirements of the file that comes with the change; of a template, as its first replica has them.
 * Borrowed from the change. */
const struct requirements *change_first_instance(struct unit_change *change);
/* The desired state afterwards. 'now' is one of the unit's instances if that is stored, or NULL. */
enum unit_state change_state(const struct unit_change *change, const struct registry_unit *now);
/* Whether the change creates the unit, or adds a revision. */
bool change_is_new(const struct unit_change *change);
/* The same, or the way is WAY_STORED. A fault that is stored already refuses only new files, so that its
 * units can be stopped and restarted. */
bool change_is_judged(const struct unit_changes *changes, const struct unit_change *change);
/* Whether the running instances get another file without the steps of a rollout. */
bool change_replaces_at_once(const struct unit_change *change);

/* The machines that will stay in the cluster. A lost one counts. */
size_t changes_count_members(const struct unit_changes *changes);

/* Adds a warning, unless the change has it. */
void change_warn(struct unit_change *change, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Adds the instances that the transaction applies, replaces or removes. With 'only_stored', new instances and
 * jobs are left out. */
void changes_fill_forecast(struct unit_changes *changes, bool only_stored, struct forecast *forecast);
