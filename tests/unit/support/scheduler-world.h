/* SPDX-License-Identifier: Apache-2.0 */
/* A small world for tests of the scheduler: a real registry, a real scheduler, simulated machines with their
 * agents, and a clock that only advance() moves. Effects are carried out at once, and checked against the
 * scheduler's laws: for example, a share is sent only if there is a session, and a unit is assigned to a
 * machine only if no other one may have it.
 *
 * Machines are called "a" to "f". */
#pragma once

#include <stdio.h>

#include "base/str.h"
#include "fleetd/scheduler/scheduler.h"

#define TTL_MS       10000u
#define BEAT_MS      2000u
#define MACHINES_ALL 6u
#define BOOT         "b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0" /* The boot id of every machine that registers. */

/* A unit on a machine, as the machine's agent knows it. */
struct item {
    char *unit;
    uint64_t wanted;                      /* The assigned generation; 0: the unit is to be removed. */
    uint64_t carried_out;                 /* The generation that the agent has carried out. */
    char active[16], sub[16], result[16]; /* 'sub' "": the usual one. */
    uint64_t stop_ms;                     /* 0: OnDisconnect=keep. */
    bool unleased;                        /* The running copy has no lease. */
    bool wants_unleased;                  /* The assigned generation needs none. */
    bool launched;
    Fleet__Serving serving;
    uint32_t serving_ports;
    unsigned restarts;         /* By systemd. */
    uint64_t run;              /* Which start of the unit it is; 0: unknown. */
    uint64_t asked;            /* As in its report; 0: this fleetd is too old to report it. */
    uint64_t busy_until_ms;    /* When the agent is done with the unit, if agents work by themselves. */
    unsigned port, surge_port; /* The host's ports for the announced port 80; 0: none. */
    unsigned url_status;       /* The response for its first URL; 0: it reports none. */
    struct {
        unsigned key, port;
    } unannounced[2];                 /* For AllPorts=yes. The port 0 ends the list. */
    const char *error;                /* NULL: none. */
    const char *preparing;            /* The progress of a preparation; NULL: there is none. */
    const char *last_exit;            /* NULL: unknown. */
    const char *leak;                 /* NULL: none. */
    char hash[UNIT_HASH_SIZE];        /* Of its file; "": unknown. */
    char wanted_hash[UNIT_HASH_SIZE]; /* The assigned one, if the world has 'hashes'. */
};

/* A unit that somebody waits for. */
struct watched {
    char unit[16];
    enum unit_outcome outcome; /* As read when the scheduler last announced a change. */
};

/* A message on its way: a share to the machine, or a report to the leader. */
struct mail {
    struct strlist names, hashes, removed;
    uint64_t *generations, *stop_ms; /* For each of 'names'. */
    uint64_t number;
    bool complete;
    Fleet__UnitReport *report; /* NULL: it is a share. */
    uint64_t due_ms;
    struct mail *prev, *next;
};

struct machine {
    char id[MACHINE_ID_SIZE];
    uint64_t session;      /* 0: none. */
    uint64_t shares_taken; /* In this session. */
    uint64_t called_term;  /* The term of the last leader that it has called. */
    bool beats;            /* It sends heartbeats while it has a session. */
    bool given_up;         /* Since its last session, a leader took it for lost, or forgot it. */
    bool dead;             /* Since its last session, a person has confirmed its loss, or removed it. */
    bool shuts_down;       /* It announces its shutdown. */
    bool ready;            /* It was told that it need not delay its shutdown. */
    bool off;              /* It has lost its power, and messages to it are lost. */
    bool was_booted;       /* Since its last session. */
    uint64_t heard_ms, lease_until_ms;
    enum { KERNEL_SILENT, KERNEL_ACCEPTS, KERNEL_REFUSES } kernel; /* Its answer to probes, once a second. */
    uint64_t probed_ms, kernel_since_ms;
    struct item *items;
    size_t count, capacity;
    struct strlist names;     /* What it knows of services: "web: a b". */
    struct strlist lost;      /* The addresses of lost machines that it was told last. */
    struct strlist booted;    /* Those of ended boots in the same list. */
    struct strlist templates; /* Those that it was sent since world_forget(). */
    struct mail *down, *up;
};

struct world {
    struct registry *registry;
    struct scheduler *scheduler;
    uint64_t now_ms, term, sessions;
    uint64_t wall_ms; /* Of the commands that have no time of their own. */
    struct machine machines[MACHINES_ALL];
    bool slow;           /* Messages and agents take a random time. */
    bool hashes;         /* Machines get and report the hash that each share names. */
    bool at_once;        /* The user applies with --all-at-once. */
    unsigned failing;    /* If agents work by themselves, one of that many starts fails; 0: none. */
    unsigned level;      /* The feature level of machines that register. */
    bool unchecked;      /* There are many machines that are not in 'machines', and no laws are checked. */
    unsigned refuse;     /* That many of the next Schedule commands are refused. */
    bool hold;           /* The outcome of the next Schedule command stays open. */
    struct effect *held; /* The command whose outcome is open; NULL: none. */
    unsigned told;       /* Messages about services since world_forget(). */
    bool hold_runs;      /* The outcome of the next RecordRuns command stays open. */
    struct effect *held_runs;
    uint64_t shutdown_wait_ms; /* What machines say when they are shut down. */
    uint64_t runs;             /* That have ended on any machine. */
    bool refuse_lease;         /* The next SetLease command is refused. */
    bool refuse_replicas;      /* PROPOSAL_REPLICAS is refused. */
    bool refuse_timer_jobs;    /* PROPOSAL_TIMER_JOBS is refused. */
    bool refuse_marks;         /* PROPOSAL_MACHINES has no effect on the registry. */
    unsigned rollout_steps, schedules, shares, drops, logs, placements, moves, marks, leases, records,
        noted;                /* Effects since world_forget(). */
    struct strlist resolving; /* The machines in EFFECT_RESOLVE since world_forget(). */
    struct strlist settled;   /* Names in EFFECT_SETTLED since world_forget(). */
    struct watched watched[16];
    size_t watched_count;
    struct strlist answer;         /* Of the last EFFECT_ANSWER. */
    FILE *transcript;              /* All effects as text; may be NULL. */
    uint64_t chance;               /* The state of the random generator. */
    const struct contact *contact; /* Each machine that is asked for its unit lists it; NULL: none. */
    const char *contacts_error;    /* The machines respond with this instead; NULL: they do not. */
    void (*on_move_task)(const struct effect *effect); /* May be NULL. It must not call the scheduler. */
};

#define PLAIN       "[Service]\nExecStart=/bin/sleep inf\n"
#define STOP        "[X-Fleet]\nOnDisconnect=stop\n" /* To be appended to another text. */
#define STOP_3S     PLAIN "TimeoutStopSec=3\n" STOP
#define ON_WEB      PLAIN "[X-Fleet]\nMachineMetadata=role=web\n"
#define GLOBAL      PLAIN "[X-Fleet]\nGlobal=true\n"
#define WEB_ALL     PLAIN "[X-Fleet]\nGlobal=true\nMachineMetadata=role=web\n"
#define OTHER       "[Service]\nExecStart=/bin/sleep 1\n"
#define ONLY_ON(id) PLAIN "[X-Fleet]\nMachineID=" id "\n"
#define ON_A        ONLY_ON("aaaaaaaa")
#define ON_B        ONLY_ON("bbbbbbbb")
#define ON_C        ONLY_ON("cccccccc")

#define LOADED   FLEET__DESIRED_STATE__DESIRED_LOADED
#define LAUNCHED FLEET__DESIRED_STATE__DESIRED_LAUNCHED
#define INACTIVE FLEET__DESIRED_STATE__DESIRED_INACTIVE

#define DRAINING FLEET__AVAILABILITY__AVAILABILITY_DRAINING
#define CORDONED FLEET__AVAILABILITY__AVAILABILITY_CORDONED
#define ACTIVE   FLEET__AVAILABILITY__AVAILABILITY_ACTIVE

void world_init(struct world *w);
void world_done(struct world *w);
void world_forget(struct world *w); /* Counts effects from now on. */
uint64_t world_random(struct world *w, uint64_t below);

struct machine *machine_of(struct world *w, const char *name);
struct item *item_of(const struct machine *m, const char *unit);

/* From now on somebody waits for the unit. check_watched() fails if the status of such a unit has changed
 * without an EFFECT_SETTLED. */
void watch(struct world *w, const char *unit);
void check_watched(struct world *w);

/* ---- events ---- */

void applies(struct world *w, Fleet__Command *command); /* The registry. */

void leads(struct world *w); /* A new leader begins, and knows nothing of the machines. */
void may_place(struct world *w, bool placing);
/* The registry is restored from a backup on this machine. The others belong to the old cluster. */
void is_restored(struct world *w, const char *name);
/* A new registry from a snapshot of the world's. The caller frees it. */
struct registry *registry_from_snapshot(struct world *w);
void cluster_sets(struct world *w, const char *setting, const char *value); /* NULL: the default. */

void registers(struct world *w, const char *name, const char *metadata); /* "role=web"; NULL: none. */
void is_removed(struct world *w, const char *name);
void is_confirmed_lost(struct world *w, const char *name); /* By a person. */
void becomes(struct world *w, const char *name, Fleet__Availability availability);
void gets_metadata(struct world *w, const char *name, const char *key, const char *value);
void is_stopped(struct world *w, const char *name); /* Its fleetd is stopped on purpose, and says goodbye. */
void loses_power(struct world *w, const char *name);
void is_repaired(struct world *w, const char *name); /* Its failed units are started again. */
/* From now on its kernel accepts, or refuses, connections to fleetd's port, although fleetd is silent. */
void accepts_probes(struct world *w, const char *name, bool accepts);

void opens_session(struct world *w, const char *name);
void session_ends(struct world *w, const char *name);
void opens_unchecked_session(struct world *w, const char *id, uint64_t session); /* In an unchecked world. */
void falls_silent(struct world *w, const char *name);                            /* Its session stays open. */
void sends_heartbeat(struct world *w, const char *name);                         /* And goes on with that. */
void watches(struct world *w, const char *name, const char *service);
/* It reports on the leader's present request to prepare the unit. */
void prepares(struct world *w, const char *name, const char *unit, Fleet__PreparationState state,
              const char *text);
/* It announces its shutdown in its session, or cancels it. */
void is_shut_down(struct world *w, const char *name, bool begins);

void reports(struct world *w, const char *name, const char *unit, const char *active);
/* The unit has been active on its new machine for long enough, so that the old one can stop it. */
void takes_over(struct world *w, const char *name, const char *unit);
void reports_sub(struct world *w, const char *name, const char *unit, const char *active, const char *sub);
void fails(struct world *w, const char *name, const char *unit, const char *result);
/* The same, but systemd is about to start it again (Restart=). */
void fails_for_now(struct world *w, const char *name, const char *unit);
/* The job runs there. The agent has carried out the generation only when the run has ended. */
void begins(struct world *w, const char *name, const char *unit);
/* A start fails. The agent first reports the state, and then that it has carried out the generation. */
void start_fails(struct world *w, const char *name, const char *unit);
/* systemd refuses the content. 'active': the state of an older one. */
void refuses(struct world *w, const char *name, const char *unit, const char *active);
/* The machine cannot write the unit's file. */
void has_no_room(struct world *w, const char *name, const char *unit);
/* The machine gives up the new revision with this result, while a run of the previous one goes on. */
void keeps_previous_run(struct world *w, const char *name, const char *unit, const char *result);
/* A run of the previous revision has succeeded. The states stay, as if a timer had begun the next one. */
void repeats_previous_run(struct world *w, const char *name, const char *unit);
void is_stopped_by_its_lease(struct world *w, const char *name, const char *unit);
void lets_go(struct world *w, const char *name, const char *unit);
/* systemd has no resources to start the job, which the agent tells as an interrupted run. */
void has_no_resources(struct world *w, const char *name, const char *unit);
/* Another run of the job takes the place of the present one. */
void job_is_restarted(struct world *w, const char *name, const char *unit);
/* A run of the job ends there. */
void job_ends(struct world *w, const char *name, const char *unit, Fleet__RunResult result);
void reports_last_run(struct world *w, const char *name, const char *unit,
                      Fleet__RunResult result); /* Again. */
/* It reports that it has nothing of the unit, after only that many shares: later ones were still on their
 * way. */
void lets_go_before(struct world *w, const char *name, const char *unit, uint64_t shares);

void user_submits(struct world *w, const char *unit, const char *text, Fleet__DesiredState desired);
/* The text is rolled out, as "fleetctl apply" does it. */
void user_applies(struct world *w, const char *unit, const char *text);
void user_applies_both(struct world *w, const char *unit, const char *text, const char *other,
                       const char *other_text); /* In one request. */
void user_scales(struct world *w, const char *unit, unsigned replicas);
void user_changes_rollout(struct world *w, const char *unit, Fleet__RolloutStep step);
void user_starts(struct world *w, const char *unit); /* A new unit gets the text PLAIN. */
void user_loads(struct world *w, const char *unit);
void user_restarts(struct world *w, const char *unit);
void user_stops(struct world *w, const char *unit);
void user_cleans(struct world *w, const char *unit, const char *machine);
void user_destroys(struct world *w, const char *unit);

/* Another scheduler, "packer", places one unit, or two. machine "": takes it off its machine. 'index': the
 * registry's version that it knows. The outcome is in 'answer'. */
void packer_places(struct world *w, uint64_t index, const char *unit, const char *machine);
void packer_places_both(struct world *w, uint64_t index, const char *unit, const char *machine,
                        const char *other, const char *other_machine);

/* ---- time ---- */

void advance(struct world *w, uint64_t ms);
/* About once a second, the machine's kernel accepts, or refuses, a connection to fleetd's port. */
void advance_probing(struct world *w, const char *name, bool accepts, uint64_t ms);
void stands_still(struct world *w, uint64_t ms); /* The leader: it reads nothing, and no timer runs. */
void held_schedule_ends(struct world *w, bool applied);
void held_runs_end(struct world *w, bool applied);

/* ---- results ---- */

bool is_handed_over(struct world *w, const char *unit); /* By the registry. */
/* The machines of the service's active instances, as the machine "name" knows them: "a b", or "a (b)" if the
 * one on "b" is about to leave. "?": it was told nothing; "none": no unit announces the service. */
const char *knows(struct world *w, const char *name, const char *service);
bool is_assigned(struct world *w, const char *name, const char *unit);
const char *placed_on(struct world *w, const char *unit); /* "a", or "". */
enum machine_state state_of(struct world *w, const char *name);
const char *outcome_of(struct world *w, const char *unit);
const char *reason_of(struct world *w, const char *unit); /* Valid until the next call. */

/* ---- beginnings of tests ---- */

/* The machines a, b and c have sessions with a leader. */
void three_machines(struct world *w);
/* The same, and "x.service" has just been reported as active on "a". */
void active_on_a(struct world *w);
/* The same, for a ttl; and effects are counted from now on. */
void running_on_a(struct world *w);
/* Six machines have a unit each, "on-a.service" and so on, and those in 'silent' fall silent. */
void six_machines_without(struct world *w, const char *silent);
