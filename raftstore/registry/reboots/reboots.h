/* SPDX-License-Identifier: Apache-2.0 */
/* The queue of rolling reboots, with one entry for a machine (docs/design/liveness.md). Pure.
 *
 *      QUEUED <--> DRAINING --> REBOOTING --new boot id--> SETTLING --> DONE
 *         '-----------+-------------+-------------------------+--> FAILED, CANCELLED
 *
 * reboot_may_move() has all moves. The state is the reboot's mark on the machine: DRAINING and REBOOTING
 * count as a drain. The machine's availability belongs to users, and no reboot changes it. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "raftstore/registry/registry.h"

#define REBOOT_UNITS_MAX 2000u /* The units of one machine that a reboot waits for. */
/* A request drops the entries that ended longer ago than this. */
#define REBOOT_KEPT_MS (UINT64_C(12) * 3600 * 1000)

/* The numbers are those of RebootState in protocol/fleet.proto. */
enum reboot_state {
    REBOOT_QUEUED,
    REBOOT_DRAINING,
    REBOOT_REBOOTING,
    REBOOT_SETTLING,
    REBOOT_DONE,
    REBOOT_FAILED,
    REBOOT_CANCELLED,
    REBOOT_STATE_COUNT,
};

/* What changes the state of an entry. */
enum reboot_cause {
    REBOOT_BY_LEADER = 1u << 0,
    REBOOT_BY_USER = 1u << 1, /* Resume and cancel. */
    REBOOT_BY_BOOT = 1u << 2, /* The machine has registered with a new boot id. */
    REBOOT_BY_LOSS = 1u << 3, /* The machine was removed, or the cluster was recovered or restored. */
};

struct registry_reboot {
    char machine_id[MACHINE_ID_SIZE];
    char *hostname; /* When it was queued. For a machine that was removed. */
    char *boot_id;  /* The boot that is to end. */
    char *user;
    char *reason; /* Why it came into its state; may be "". */
    enum reboot_state state;
    /* These units were up on the machine, and must be healthy before the reboot goes on. DRAINING: all that
     * it had. REBOOTING and SETTLING: those that stayed. */
    struct strlist units;
    unsigned parallel; /* It begins only while fewer machines than this are active. */
    bool allow_downtime;
    bool halts;          /* It has FAILED, and no user has resumed or cancelled it. */
    bool still_required; /* It is DONE, and /run/reboot-required existed again after the reboot. */
    uint64_t version, queued_version; /* The registry's, at its last change and at the request. */
    uint64_t queued_wall_ms;          /* When it was requested or resumed. */
    uint64_t since_wall_ms;
    uint64_t until_wall_ms; /* It does not begin after this time; 0: no limit. */
    UT_hash_handle hh;
};

const char *reboot_state_to_string(enum reboot_state state); /* "queued", "draining", ... Static. */
bool reboot_may_move(enum reboot_state from, enum reboot_state to, enum reboot_cause cause);

static inline bool reboot_is_open(const struct registry_reboot *reboot)
{
    return reboot != NULL && reboot->state < REBOOT_DONE;
}

/* Whether it has begun, and has not ended. */
static inline bool reboot_is_active(const struct registry_reboot *reboot)
{
    return reboot_is_open(reboot) && reboot->state != REBOOT_QUEUED;
}

/* The entries in the order of the queue. NULL: there is no such entry. */
const struct registry_reboot *registry_first_reboot(const struct registry *registry);
const struct registry_reboot *registry_reboot(const struct registry *registry, const char *machine_id);

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a declarator. */
#define REBOOT_FOREACH(reboot, registry)                                                         \
    for (const struct registry_reboot *reboot = registry_first_reboot(registry); reboot != NULL; \
         reboot = reboot->hh.next)
/* NOLINTEND(bugprone-macro-parentheses) */

size_t registry_reboots_open(const struct registry *registry);
size_t registry_reboots_active(const struct registry *registry);
bool registry_reboots_are_halted(const struct registry *registry);

/* Whether the registry would queue these machines now. -EBUSY or -ENOENT, with a text: it would not. */
int registry_may_queue_reboots(const struct registry *registry, const struct strlist *machine_ids,
                               struct err *err);

/* ---- what a reboot means for its machine; 'machine' may be NULL ---- */

static inline bool machine_reboot_is(const struct registry_machine *machine, enum reboot_state state)
{
    return machine != NULL && machine->reboot != NULL && machine->reboot->state == state;
}

static inline bool machine_has_reboot_mark(const struct registry_machine *machine)
{
    return machine_reboot_is(machine, REBOOT_DRAINING) || machine_reboot_is(machine, REBOOT_REBOOTING);
}

/* The availability that counts for units: a user's, or that of the reboot's mark. */
static inline enum machine_availability machine_availability_in_effect(const struct registry_machine *machine)
{
    return machine_has_reboot_mark(machine) ? MACHINE_DRAINING : machine->availability;
}

/* Whether the machine is expected to be silent. After its boot, it registers a moment before the leader
 * records that it is back. */
static inline bool machine_is_down_as_planned(const struct registry_machine *machine)
{
    return machine_reboot_is(machine, REBOOT_REBOOTING) ||
           (machine_reboot_is(machine, REBOOT_SETTLING) && machine->lost &&
            machine->lost_wall_ms <= machine->reboot->since_wall_ms);
}
