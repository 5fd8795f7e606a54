/* SPDX-License-Identifier: Apache-2.0 */
/* Swarm testing (swarm/), as test-sim.c uses it. */
#pragma once

#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/sim.h"

/* These four are like their namesakes for sim-menu.c. */
size_t sim_swarm_plan(uint64_t seed);
char *sim_swarm_describe(size_t deed);
void sim_swarm_done(void);
bool sim_swarm_run(uint64_t seed, const uint8_t *mask);

/* The same run, but each round ends with a loss that was planned (law 30). */
bool sim_swarm_run_with_plans(uint64_t seed, const uint8_t *mask);

/* What those runs have compared so far. */
extern struct sim_plan_counts {
    unsigned losses, moves, unplaced;
    unsigned outdated; /* Further losses: a unit changed by itself after the plan, and before the loss. */
} sim_plan_counts;

/* The seeds with two applications (law 40). */
size_t sim_pairs_plan(uint64_t seed);
char *sim_pairs_describe(size_t deed);
bool sim_pairs_run(uint64_t seed, const uint8_t *mask);

/* How often those runs have followed a visitor, a client's request and a record. */
extern struct sim_pair_counts {
    unsigned meetings[3];
} sim_pair_counts;

/* The seeds with the releases of one application (law 46). */
size_t sim_releases_plan(uint64_t seed);
char *sim_releases_describe(size_t deed);
bool sim_releases_run(uint64_t seed, const uint8_t *mask);
void sim_releases_done(void);

/* Which cases those runs have reached. */
extern struct sim_release_counts {
    unsigned rollbacks; /* Those of the application that were committed. The next seven are among them. */
    unsigned to_number, further_back, past_failure, during_rollout, new_leader, retried, unanswered;
    unsigned overtaken, already_back; /* Rollbacks that have changed nothing, for these causes. */
    unsigned joined;                  /* Second requests of one release. */
    unsigned automatic, together;     /* The leader's rollbacks, and those of them with several units. */
} sim_release_counts;

/* What fleet has and the swarm cannot draw, with the place to add it; NULL: nothing. The caller owns the
 * text. */
char *sim_swarm_missing_option(void);
char *sim_swarm_missing_command(void); /* A route that changes something, or a setting. */

/* Law 29, for each message of a leader with this registry to a host. */
void swarm_check_credentials(const struct registry *registry, const struct sim_host *host,
                             const Fleet__SessionDown *message);

/* The seeds from this one up to SIM_FIRST_MOVE_SEED publish URLs, and have units that load the route table.
 */
#define SIM_FIRST_ROUTE_SEED 900000u
extern unsigned sim_granted_streams; /* These seeds also ask for streams. */
/* The seeds from this one on also move units with their data. */
#define SIM_FIRST_MOVE_SEED 1000000u
/* The seeds from this one on also have mirrors, and lose their homes. */
#define SIM_FIRST_MIRROR_SEED 2000000u
/* The seeds from this one on are also one application, whose units draw RollbackWithState=. */
#define SIM_FIRST_POINT_SEED 3000000u

/* What those seeds have done so far. */
extern struct sim_mirror_counts {
    unsigned rounds, failovers, takeovers, moves, switchovers, returns, replacements;
} sim_mirror_counts;

/* Seeds with releases of a published unit (swarm/sites.c), with the same functions. */
size_t sim_sites_plan(uint64_t seed);
char *sim_sites_describe(size_t index);
bool sim_sites_run(uint64_t seed, const uint8_t *mask);

/* How the releases of all such runs have ended. A repair is a broken release to a site that failed before. */
extern struct sim_url_counts {
    unsigned rollbacks, pauses, repairs, outages;
} sim_url_counts;

/* Seeds with updates in one stop (swarm/points.c), with the same functions. */
size_t sim_points_plan(uint64_t seed);
char *sim_points_describe(size_t index);
bool sim_points_run(uint64_t seed, const uint8_t *mask);

/* Which cases all runs with restore points have reached. */
extern struct sim_point_counts {
    unsigned phases[POINT_PHASE_COUNT], faults[POINT_PHASE_COUNT], commands[POINT_PHASE_COUNT];
    unsigned outcomes[POINT_OUTCOME_COUNT];
    unsigned writes, discards; /* A discard is an exchange that a user has allowed to lose writes. */
    unsigned remedies, failovers;
    unsigned corrections, unjudged; /* The remedies that only the manual has. */
    unsigned stand_ins;             /* A mirror has taken the place of a lost home in a return. */
    unsigned left_over;             /* How often a copy on a lost host has met the data of another release. */
} sim_point_counts;
