/* SPDX-License-Identifier: Apache-2.0 */
/* The latest revisions of a unit, and the rollout of the newest one. Pure.
 *
 * A rollout updates (or restarts) the unit's instances step by step: the replicas of a template, or the unit
 * itself. The leader's scheduler decides on the steps (fleetd/scheduler/rollouts/rollouts.h).
 *
 *      new revision ---> RUNNING ---all instances are updated---> DONE
 *                         |  ^ |
 *       failure or pause  |  | '-----failure or rollback---> FAILED   A rollback adds a new revision
 *                         v  | resume                          ^      with an earlier unit file.
 *                        PAUSED ---rollback--------------------'
 *
 * A global unit has its new revision at once, but its copies are held back until the rollout reaches
 * their machines (copies.h).
 *
 * A newer revision ends the rollout of the one before it, as REPLACED. A rollout that is DONE may have left
 * out instances on unreachable machines: they are updated when these machines are back. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

#define REVISIONS_MAX 10u /* For each unit. Restarts, and revisions that copies run, come on top. */

struct registry;
struct registry_content;
struct registry_unit;
struct requirements;

enum rollout_state {
    ROLLOUT_NONE, /* All instances got the content at once, and nobody watched them. */
    ROLLOUT_RUNNING,
    ROLLOUT_PAUSED,
    ROLLOUT_DONE,
    ROLLOUT_FAILED,
    ROLLOUT_REPLACED,
    ROLLOUT_STATE_COUNT,
};

/* How far the rollout of a revision has judged its published URLs (fleetd/scheduler/urls/verdict.h). */
enum url_stage {
    URLS_UNJUDGED, /* It has no rollout, only restarts a healthy revision, or is from before the feature. */
    URLS_UNNOTED,  /* The leader is yet to note which sites are served. A unit without URLs stays here. */
    URLS_JUDGED,
    URLS_PROVEN, /* One new instance has been healthy. */
};

struct registry_revision {
    unsigned number;        /* From 1. */
    unsigned file_replicas; /* As in struct registry_replicas. */
    const struct registry_content *content;
    enum rollout_state state;
    bool healthy;          /* All instances were healthy with this content: a rollback may bring it back. */
    bool back;             /* It brings an earlier content back. */
    bool at_once;          /* All instances got the content at once, and the rollout only watches them. */
    bool deferred;         /* The unit keeps its content until the first step, which waits for its jobs. */
    bool unfinished;       /* It is DONE, but for instances on machines that do not answer. */
    bool canary;           /* The rollout pauses after the first instances, unless it was resumed. */
    bool resumed;          /* A user has resumed the rollout. */
    bool retried;          /* A repeated "apply" has continued the rollout after a fault. */
    bool paused_for_ports; /* Its failed instances lack a port. The leader continues it. */
    bool ended_by_fault;   /* It was replaced while a fault had paused it, or is DONE although it failed. */
    uint64_t release_id;   /* Of the release that has made it (releases/releases.h); 0: none has. */
    uint64_t since;        /* The registry's version when the rollout began, or was resumed or retried. */
    uint64_t restart;      /* A rollout of a restart: the registry's version when it began; 0: it is none. */
    uint64_t wall_ms, changed_wall_ms; /* When it was stored, and when its state has changed. */
    /* The three texts share one allocation, which 'user' owns. */
    char *user, *message;  /* Who stored it, and why; "": unknown. */
    char *reason;          /* Of its state, for people. */
    struct strlist failed; /* The instances behind the reason; of a global unit: the machines. */
    /* What the leader has noted last, for the next one (fleetd/scheduler/rollouts/deadline.h): how long the
     * rollout had got no further, and how many updated instances had been healthy together. */
    uint64_t stalled_ms;
    unsigned good;
    unsigned legacy;    /* Its legacy rules (legacy.h). */
    unsigned url_stage; /* enum url_stage */
    /* The registry's version when the rollout paused for its Needs=; 0: it has not. The leader continues it.
     */
    uint64_t paused_for_needs;
};

/* A pause by a user, or after the canary step, is no fault. */
static inline bool rollout_is_paused_by_fault(const struct registry_revision *rollout)
{
    return rollout->state == ROLLOUT_PAUSED &&
           (rollout->failed.count > 0 || rollout->paused_for_needs != 0 || rollout->stalled_ms != 0);
}

/* No rollback chooses such a revision. One that nobody has watched to its end has not failed. */
static inline bool revision_has_failed(const struct registry_revision *revision)
{
    return !revision->healthy && (revision->state == ROLLOUT_FAILED || revision->ended_by_fault ||
                                  rollout_is_paused_by_fault(revision));
}

/* Only the leader makes a revision without a user. */
static inline bool revision_is_automatic_rollback(const struct registry_revision *revision)
{
    return revision->back && revision->user[0] == '\0';
}

/* Whether 'since' is later than the beginning of the rollout. */
static inline bool rollout_has_begun_again(const struct registry_revision *rollout)
{
    return rollout->resumed || rollout->retried;
}

/* NULL: the unit has no history, because it was stored before the cluster had this feature level. */
const struct registry_revision *registry_newest_revision(const struct registry_unit *unit);
const struct registry_revision *registry_revision(const struct registry_unit *unit, unsigned number);

/* The newest revision, if its rollout is running, paused, or done but unfinished; or NULL. */
const struct registry_revision *registry_rollout(const struct registry_unit *unit);

/* Whether that rollout is deferred (docs/design/rollouts.md). */
bool registry_is_deferred(const struct registry_unit *unit);

/* The units that have such a rollout: the first one, and the one after 'unit'; NULL: none. */
const struct registry_unit *registry_first_rollout(const struct registry *registry);
const struct registry_unit *registry_next_rollout(const struct registry_unit *unit);

/* The newest revision that was healthy, whatever its content; or NULL. */
const struct registry_revision *registry_last_healthy(const struct registry_unit *unit);

/* The revision that a rollback brings back: the last healthy one with another content; or NULL. */
const struct registry_revision *registry_revision_before(const struct registry_unit *unit);

/* The revision that a rollback to 'number' brings back; 0 means registry_revision_before(). NULL: there is no
 * such revision, or the unit has its content already. */
const struct registry_revision *registry_rollback_target(const struct registry_unit *unit, unsigned number);
/* Says why there is none: -EINVAL. */
int registry_check_rollback(const struct registry_unit *unit, unsigned number, struct err *err);

/* Whether the unit's newest content has failed, and has never been healthy. A return to a restore point
 * leaves such a unit, unloaded, if the failed release has added it. */
bool registry_was_rejected(const struct registry *registry, const struct registry_unit *unit);

/* The content that the unit is to have when its rollout is done. */
const struct registry_content *registry_wanted_content(const struct registry_unit *unit);
const struct requirements *registry_wanted_requirements(const struct registry_unit *unit);

/* The instances that the unit's rollout updates: number 'index', from 0; NULL behind the last one. */
const struct registry_unit *registry_rollout_instance(const struct registry *registry,
                                                      const struct registry_unit *unit, size_t index);

/* The unit that has the history of this one: its template if it is a replica, or else itself. */
const struct registry_unit *registry_history_owner(const struct registry *registry,
                                                   const struct registry_unit *unit);
/* The content with this hash, if the unit, one of its copies or one of its revisions has it; or NULL. */
const struct registry_content *registry_find_content(const struct registry *registry,
                                                     const struct registry_unit *unit, const char *hash);
/* The content of the unit on a machine that reports this hash ("": none): the reported one if it is known, or
 * else that of its copy, or else the unit's own. */
const struct registry_content *registry_content_on(const struct registry *registry,
                                                   const struct registry_unit *unit, const char *machine_id,
                                                   const char *hash);
/* The newest revision in the unit's history with this content, or NULL. */
const struct registry_revision *registry_revision_with(const struct registry *registry,
                                                       const struct registry_unit *unit,
                                                       const struct registry_content *content);

/* The 'restart' that the unit's next revision takes over, because instances may still lack the new value of a
 * credential; 0: none. */
uint64_t registry_due_restart(const struct registry *registry, const struct registry_unit *unit);
/* The same for an earlier rollout, which a deferred revision has replaced. 'rollout' may be NULL. */
uint64_t registry_due_restart_of(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *rollout);

/* Whether the rollout still has to update the instance. */
bool registry_is_outdated(const struct registry_revision *revision, const struct registry_unit *instance);
