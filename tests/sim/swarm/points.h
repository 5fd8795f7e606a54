/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by points.c, which updates one application with RollbackWithState=, its faults and commands
 * (points-mishaps.c), and law-points.c. */
#pragma once

#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/swarm/stores.h"

#define POINTS_RELEASES_MAX 40u
#define POINTS_HOSTS_MAX    4u

/* The indices of swarm.apps. Each unit file has ROUND=, with the number of the release that has brought it.
 * All from PART_FILES to PART_EXTRA migrate the data that they reach. */
enum part { PART_DB, PART_FILES, PART_WEB, PART_JOB, PART_TIMED, PART_EXTRA, PART_PROXY, PART_COUNT };

struct points_shape {
    bool is_mirrored[STORE_COUNT], fails_over;
    bool has_job, has_timer, rolls_back;
    bool has_proxies, has_open_port;
    bool excludes_files; /* RollbackExclude= */
};

/* ---- points.c ---- */

void points_roll_back(struct sim_host *at, bool with_state);
/* Takes over 'body'. */
void points_post(struct sim_host *at, const char *path, json_t *body);
void points_phase_begins(enum point_phase phase);

/* ---- points-mishaps.c ---- */

/* A fault or a command, some time after a restore point has entered a phase. */
struct mishap {
    const struct mishap_kind *kind; /* NULL: there is none. */
    enum point_phase phase;
    enum { AT_DB_HOME, AT_FILES_HOME, AT_MIRROR, AT_LEADER, AT_ANY_HOST, VICTIM_COUNT } victim;
    struct sim_deed deed; /* Its time counts from the beginning of the phase. */
};

void mishap_draw(struct mishap *mishap, enum point_phase phase, uint64_t *chance);
void mishap_spoil_first_pass(struct mishap *mishap); /* So that --force has an effect. */
char *mishap_describe(const struct mishap *mishap);  /* The caller owns the text. */
void mishaps_begin(void);
void mishap_arm(const struct mishap *mishap);
bool mishaps_go_on(void); /* Not counting the host that stays off. */
/* Starts the host that has stayed off. Returns false if there is none. */
bool mishaps_switch_on(void);
bool mishaps_have_host_off(void);
/* Whether the user has stopped the unit since mishaps_forget_stops(), so that no trial has judged it. */
bool mishaps_have_stopped(enum part part);
void mishaps_forget_stops(void);
/* The user starts what was stopped by hand, or has died. Returns false if there is nothing. */
bool mishaps_start_stopped(void);

/* ---- law-points.c ---- */

void points_law_begin(const struct points_shape *shape);
/* The user's next command follows, at rest. 'expected' is its outcome if nothing disturbs it, or
 * POINT_UNDECIDED. */
void points_law_next(enum point_outcome expected, bool is_forced);
void points_law_disturbed(void);
void points_law_asked_back(bool with_state);
void points_law_began(const struct sim_host *host, const struct sim_unit *unit);
void points_law_applied(const Fleet__Command *command);
/* Lets the processes meet the data, and visitors write. */
void points_law_look(void);
/* At rest. Returns why the application does not run as one release, and sets the unit; NULL: it does. */
const char *points_law_flaw(const struct registry_unit **ret);
/* Whether the user has done without the restore point of the unit's release, by --force or by a rollback
 * without the data, and no ordinary rollback changes the unit: it is a job, or has never been healthy. */
bool points_law_has_no_way_back(const struct registry_unit *unit);
void points_law_at_rest(void);
