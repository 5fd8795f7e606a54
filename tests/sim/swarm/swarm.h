/* SPDX-License-Identifier: Apache-2.0 */
/* Swarm testing: each seed enables a random subset of fleet's options and commands, and of the faults. Shared
 * by the files of this directory only. tests/sim/README.md has the laws with their exceptions:
 *
 * 21. A service that had a healthy copy keeps one (law-copies.c).
 * 22. A job that succeeded, or a planned time that ran, does not run again (law-runs.c).
 * 23. Names, ports and reservations are those of the revision that each copy runs (law-revisions.c).
 * 24. A command that reports success has made true what it was asked (law-commands.c).
 * 25. A change of leader changes no decision (law-leader.c).
 * 26. A reader of /events gets each event once, in order (law-events.c).
 * 27. A sticky unit leaves its home only when a user moves it (law-homes.c).
 * 28. A failed preparation takes no instance down (law-prepare.c).
 * 29. No machine gets a credential for a unit that it is not assigned (credentials.c).
 * 30. A plan predicts the placements that follow the loss of a machine (law-plan.c).
 * 31. A rolling reboot keeps its limits, reboots each host once, and ends (reboots.c).
 * 36. Nothing starts away from its newest data without "move" (law-data.c).
 * 37. At rest, every copy has the present value of its credentials (law-values.c).
 * 38. A move commits only a complete copy, and ends (law-moves.c).
 * 40. Two applications keep their requests and their data apart (law-pairs.c).
 * 41 to 45. A mirror keeps its copy, and a failover its promise (law-mirrors.c).
 * 50. An update in one stop ends whole (law-points.c). */
#pragma once

#include <jansson.h>

#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-menu.h"
#include "units/xfleet.h"

#define APPS_MAX   7u
#define VALUE_SIZE 48u
#define PERIOD_MS  10000u /* Each timer elapses at the multiples of this time, and some also in between. */

enum app_kind {
    APP_SERVICE = 1u << 0,
    APP_TEMPLATE = 1u << 1, /* With replicas. */
    APP_GLOBAL = 1u << 2,
    APP_JOB = 1u << 3,
    APP_TIMED = 1u << 4, /* A service with Type=oneshot, and its timer. */
};

/* A unit file, as the user has last edited it. */
struct draft {
    char values[XFLEET_OPTION_COUNT][VALUE_SIZE]; /* "": the option is not set. */
    unsigned round;                               /* Tells the files apart; 0: there is none yet. */
    const char *program, *memory_max;
    unsigned work_ms, period_s;
    unsigned files; /* The version of its files (files.c); 0: it has none. */
    bool installs, persists;
    bool has_credentials;
};

/* The changes that users have requested of one thing. */
struct requests {
    unsigned count;
    unsigned open; /* They have no response yet, or their outcome is unknown. */
};

/* A unit file of the user's, with all its instances and its timer. */
struct app {
    const char *name;
    const char *timer;      /* NULL: it has none. */
    const char *other_name; /* After the next rename; NULL: it keeps its name. */
    enum app_kind kind;
    bool is_container;
    const struct app *data_owner; /* It writes its own data, or reads that of another app; NULL: neither. */
    struct draft draft;
    struct requests requests;
    /* The commands that may stop its copies or start it again: how many are open, and the registry's version
     * after the last one. 0: there was none since the cluster was last at rest. */
    unsigned open_takes;
    uint64_t taken_version;
    uint64_t stopped_version; /* Of a template: the last version in which it was not started. */
    uint64_t freed_version;   /* The last version in which some of its units could get another home. */
    bool was_released;        /* Then its files are stored with the digest of the release. */
    bool expires;             /* A revision had ExpireSec= or RemoveAfterSec=. */
};

struct swarm {
    /* What the seed has enabled. */
    struct app apps[APPS_MAX];
    unsigned app_count;
    unsigned host_count; /* Without the host that is reserved for copies. */
    bool options[XFLEET_OPTION_COUNT];
    bool has_memory_max, has_install, all_have_credentials, has_routes;
    bool has_mirrors, has_points, is_one_application;
    unsigned bad_of_8; /* So many of eight revisions fail, on all hosts or on some. */

    unsigned last_round;
    struct requests cluster; /* Changes of machines and settings. */
    /* Until then a fault may still have effects; UINT64_MAX: faults go on. */
    uint64_t trouble_ms;
    uint64_t reboot_ms;                 /* The same for rolling reboots. */
    uint64_t restart_ms[SIM_HOSTS_MAX]; /* The same for a restart of one fleetd. */
    uint64_t restored_ms;               /* When a backup was restored; 0: never. */
    bool has_deadline;        /* A drain had a short deadline, which ends the budget of planned moves. */
    bool has_bad_preparation; /* A revision had an ExecPrepare= that may fail or take long. */
    bool may_overfill;        /* A revision was brought in a way that does not check the capacity. */
};

extern struct swarm swarm;

/* ---- run.c ---- */

/* 0 .. below - 1. Each deed has its own state, so that it stays the same if other deeds are left out. */
uint64_t swarm_draw(uint64_t *state, uint64_t below);
struct app *swarm_app_of(const char *unit);
bool swarm_is_quiet_since(uint64_t ms); /* No fault or reboot has had an effect since. */
/* Lets time pass, and looks at the copies. Not for an event. */
void swarm_run_for(uint64_t ms);
/* In a round with faults, one may follow soon. It hits one of these machines, or the leader. */
void swarm_disturb(const char *machine_id, const char *other_id);

/* ---- world.c: what runs on the hosts ---- */

/* The hash of the revision that the process runs. A file that differs only in [X-Fleet] needs no restart. */
const char *swarm_revision_of(const struct sim_unit *process);
const struct requirements *swarm_rules_of(const struct sim_unit *process);
/* A digest of all unit files and processes, and of what the registry says about units. What timers start is
 * left out, unless it is being stopped. *ret_busy: a unit is starting or stopping. */
uint64_t swarm_digest(bool *ret_busy);
/* Whether the host was declared lost, or was removed, at that time or later. */
bool swarm_was_given_up(const struct sim_host *host, uint64_t since_ms, uint64_t since_version);

/* ---- drafts.c ---- */

void swarm_choose_options(uint64_t *chance);
/* Edits the app's unit file: the next revision. */
void swarm_edit(struct app *app, uint64_t *chance);
/* The "options" of the app's service or timer for the API. The caller owns them. */
json_t *swarm_options(const struct app *app, bool timer);
json_t *swarm_options_of(const struct unit_file *file); /* The same for any file. */

/* ---- files.c ---- */

json_t *swarm_files_upload(unsigned version); /* The body of POST /files. The caller owns it. */
void swarm_files_add(struct unit_file *file, unsigned version);

/* ---- credentials.c ---- */

#define VALUE_PREFIX      "secret-value-" /* Of every value. */
#define NO_RESTART_SUFFIX "-later"        /* Of each value that is set with --no-restart. */

void swarm_set_credential(const struct sim_deed *deed);
void swarm_remove_credential(const struct sim_deed *deed);

/* ---- reboots.c ---- */

void swarm_reboots_begin(void);
void swarm_reboots_end(void);
void swarm_reboot(const struct sim_deed *deed);
void swarm_reboots_committed(void);
void swarm_reboots_ordered(struct sim_host *host);
bool swarm_is_rebooting(const struct sim_host *host);
/* Called about once a second after the faults, for the user who watches the queue. */
bool swarm_reboots_go_on(void);

/* ---- commands.c ---- */

struct command {
    struct kind kind;
    const char *route; /* "METHOD resource", with "/" behind the resource for an item. */
    unsigned one_in;   /* One of so many seeds enables it; 0: run.c adds it. */
};

extern const struct command swarm_commands[];
extern const size_t swarm_command_count;

/* ---- client.c ---- */

/* Called with the response of a 2xx status, which is {} if it has no body; otherwise with NULL. */
typedef void swarm_answered(const json_t *reply, void *data);

struct change {
    const char *method, *path; /* The path is below /fleet/v1/. */
    json_t *body;              /* The change owns it; may be NULL. */
    struct app *app;           /* NULL: it is about machines or settings. */
    bool takes;                /* It may stop the app's copies, or start them again. */
    bool may_roll;             /* If the response names a rollout, the change itself has taken nothing. */
    swarm_answered *answered;  /* May be NULL. */
    void *data;
};

void swarm_change(struct sim_host *at, struct change change);
/* A request that changes nothing. Takes ownership of 'body'. */
void swarm_read(struct sim_host *at, const char *method, const char *path, json_t *body,
                swarm_answered *answered, void *data);
/* Asks the leader, and waits for the response. NULL: there is none. The caller owns it. Not for an event. */
json_t *swarm_get(const char *path);
json_t *swarm_ask(const char *method, const char *path, json_t *body); /* The same. Takes over 'body'. */
const char *swarm_text(const json_t *object, const char *key);         /* "": there is none. */
bool swarm_begins_rollout(const json_t *reply);                        /* Of POST /units. */
/* The cluster is at rest, so each change with an unknown outcome has been applied, or never will be. */
void swarm_close_changes(void);
/* Whether a command may still stop, or start again, a process that was started for this generation. */
bool swarm_is_taken(const struct app *app, uint64_t generation);

/* ---- law-copies.c ---- */

void swarm_copies_begin(void);
void swarm_copies_end(void);
void swarm_copies_look(void);
void swarm_copies_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before);
void swarm_copies_committed(void);
void swarm_copies_applied(const Fleet__Command *command);
void swarm_copies_at_rest(void);
/* Whether a rollout has run since that generation that restarts the app, or brings another content. */
bool swarm_was_rolled(const struct app *app, const char *hash, uint64_t generation);

/* ---- law-prepare.c ---- */

void swarm_prepare_began(const struct sim_host *host, const struct sim_unit *unit);
/* fleetd has stopped the instance's only active copy. */
void swarm_prepare_stopped(const struct sim_host *host, const struct sim_unit *unit);

/* ---- law-runs.c ---- */

void swarm_runs_begin(void);
void swarm_runs_end(void);
void swarm_runs_began(const struct sim_host *host, const struct sim_unit *unit);
void swarm_runs_succeeded(const struct sim_host *host, const struct sim_unit *unit);
void swarm_runs_at_rest(void);
void swarm_runs_restored(void);
uint64_t swarm_success_ms(const char *unit); /* Of its last successful run; 0: there is none. */

/* ---- law-revisions.c ---- */

/* Called while nothing changes. Not for an event. */
void swarm_check_revisions(void);

/* ---- law-commands.c ---- */

enum goal {
    GOAL_STARTED,
    GOAL_RESTARTED,
    GOAL_STOPPED,
    GOAL_LOADED,  /* Like stopped, but a run that a timer has begun goes on. */
    GOAL_REMOVED, /* Unloaded or destroyed. */
    GOAL_ROLLED_OUT,
    GOAL_SCALED,
    GOAL_DRAINED,
};

/* Sends the change, waits for its goal as fleetctl does, and checks a success. 'unit' is the unit to wait
 * for; for a drain, 'about' is the host. */
void swarm_pursue(struct sim_host *at, struct change change, enum goal goal, const char *unit,
                  const struct sim_host *about);

/* ---- law-events.c ---- */

void swarm_events_begin(void);
void swarm_events_restored(void);
void swarm_events_end(void); /* Waits until the reader has all events. */

/* ---- law-homes.c ---- */

void swarm_homes_begin(void);
void swarm_homes_restored(void);
void swarm_homes_committed(void);
void swarm_homes_began(const struct sim_host *host, const struct sim_unit *unit);

/* ---- law-data.c ---- */

void swarm_data_begin(void);
void swarm_data_committed(void);
void swarm_data_restored(void);
/* Whether the backup that was just restored has a home of the unit, and waits for that host. */
bool swarm_backup_knows(const char *unit, const struct sim_host *host);
/* A container that fails has no exit status here. It stands for one that has never run, and writes nothing.
 */
bool swarm_fails_in_podman(const struct sim_host *host, const struct sim_unit *unit);
void swarm_data_began(const struct sim_host *host, const struct sim_unit *unit);
const struct sim_host *swarm_data_host(const char *unit); /* Of its newest data; NULL: unknown. */
const char *swarm_data_writer(const char *unit);          /* The unit that has written there last. */
char *swarm_data_name(const struct app *app);             /* As in its unit file. The caller owns it. */
/* Gives the host the unit's volume or directory, if the unit has one. */
void swarm_data_create(struct sim_host *host, const char *unit);

/* ---- law-moves.c ---- */

void swarm_moves_begin(void);
void swarm_moves_began(const struct sim_host *host, const struct sim_unit *unit);
void swarm_moves_committed(void);
bool swarm_moves_go_on(void); /* Some move has to end before the cluster is at rest. */

/* ---- law-mirrors.c ---- */

void swarm_mirrors_begin(void);
void swarm_mirrors_restored(void);
void swarm_mirrors_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before);
void swarm_mirrors_began(const struct sim_host *host, const struct sim_unit *unit);
void swarm_mirrors_succeeded(const struct sim_host *host, const struct sim_unit *unit);
void swarm_mirrors_committed(void);
/* What must happen before the cluster is at rest, valid until the next call; NULL: nothing. */
const char *swarm_mirrors_lack(void);

/* ---- law-points.c ---- */

struct registry_move;

void swarm_points_begin(void);
void swarm_points_committed(void);
/* Called about once a second after the faults, for the user who ends an update that overruns. */
bool swarm_points_go_on(void);
bool swarm_points_overrun(void); /* A problem says that. */
void swarm_points_round_ends(uint64_t mirror_id);
/* It has just committed, with a copy of that moment. */
void swarm_points_failover(const struct registry_move *move, uint64_t moment_ms);

/* ---- law-values.c ---- */

void swarm_values_at_rest(void);

/* ---- law-plan.c ---- */

void swarm_plan_begin(void);
void swarm_plan_committed(void);
/* Called at rest. Cuts the power of a host, and leaves it off. Not for an event. */
void swarm_check_plan(void);

/* ---- law-leader.c ---- */

/* Called at rest. Changes the leader, unless a decision waits for a time. Not for an event. */
void swarm_check_new_leader(uint64_t *chance);
