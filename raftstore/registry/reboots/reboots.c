/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/reboots/reboots.h"

#include <assert.h>
#include <errno.h>

#include "base/alloc.h"
#include "base/name_hash.h"
#include "raftstore/registry/state.h"

/* ---- states ---- */

/* The causes that may move an entry from the first state to the second one. A user cannot cancel REBOOTING:
 * the machine may have its order, and the next one must not go. A boot ends any wait for one, so a machine
 * that was rebooted without fleet is not rebooted again. */
static const uint8_t moves[REBOOT_STATE_COUNT][REBOOT_STATE_COUNT] = {
    [REBOOT_QUEUED] = {[REBOOT_DRAINING] = REBOOT_BY_LEADER,
                       [REBOOT_SETTLING] = REBOOT_BY_BOOT,
                       [REBOOT_FAILED] = REBOOT_BY_LEADER,
                       [REBOOT_CANCELLED] = REBOOT_BY_LEADER | REBOOT_BY_USER | REBOOT_BY_LOSS},
    [REBOOT_DRAINING] = {[REBOOT_QUEUED] = REBOOT_BY_LEADER,
                         [REBOOT_REBOOTING] = REBOOT_BY_LEADER,
                         [REBOOT_SETTLING] = REBOOT_BY_BOOT,
                         [REBOOT_FAILED] = REBOOT_BY_LEADER,
                         [REBOOT_CANCELLED] = REBOOT_BY_USER | REBOOT_BY_LOSS},
    [REBOOT_REBOOTING] = {[REBOOT_SETTLING] = REBOOT_BY_BOOT,
                          [REBOOT_FAILED] = REBOOT_BY_LEADER,
                          [REBOOT_CANCELLED] = REBOOT_BY_LOSS},
    [REBOOT_SETTLING] = {[REBOOT_DONE] = REBOOT_BY_LEADER,
                         [REBOOT_FAILED] = REBOOT_BY_LEADER,
                         [REBOOT_CANCELLED] = REBOOT_BY_USER | REBOOT_BY_LOSS},
    [REBOOT_FAILED] = {[REBOOT_QUEUED] = REBOOT_BY_USER, [REBOOT_SETTLING] = REBOOT_BY_USER},
};

bool reboot_may_move(enum reboot_state from, enum reboot_state to, enum reboot_cause cause)
{
    return (unsigned)to < REBOOT_STATE_COUNT && (moves[from][to] & cause) != 0;
}

const char *reboot_state_to_string(enum reboot_state state)
{
    static const char *const names[REBOOT_STATE_COUNT] = {
        [REBOOT_QUEUED] = "queued",       [REBOOT_DRAINING] = "draining", [REBOOT_REBOOTING] = "rebooting",
        [REBOOT_SETTLING] = "settling",   [REBOOT_DONE] = "done",         [REBOOT_FAILED] = "failed",
        [REBOOT_CANCELLED] = "cancelled",
    };

    return names[state];
}

/* ---- lookups ---- */

const struct registry_reboot *registry_first_reboot(const struct registry *registry)
{
    return registry->reboots.entries;
}

const struct registry_reboot *registry_reboot(const struct registry *registry, const char *machine_id)
{
    struct registry_reboot *reboot;

    HASH_FIND_STR(registry->reboots.entries, machine_id, reboot);
    return reboot;
}

size_t registry_reboots_open(const struct registry *registry)
{
    return registry->reboots.open_count;
}

size_t registry_reboots_active(const struct registry *registry)
{
    return registry->reboots.active_count;
}

bool registry_reboots_are_halted(const struct registry *registry)
{
    return registry->reboots.halting_count > 0;
}

/* ---- entries ---- */

/* Each change of an entry stands between these two. They keep the counts, and the machine's pointer. */
static void detach(struct registry *registry, const struct registry_reboot *reboot)
{
    struct registry_machine *machine;

    registry->reboots.open_count -= reboot_is_open(reboot);
    registry->reboots.active_count -= reboot_is_active(reboot);
    registry->reboots.halting_count -= reboot->halts;
    NAME_HASH_FIND(registry->machines, reboot->machine_id, machine);
    if (machine != NULL)
        machine->reboot = NULL;
}

static void attach(struct registry *registry, const struct registry_reboot *reboot)
{
    struct registry_machine *machine;

    registry->reboots.open_count += reboot_is_open(reboot);
    registry->reboots.active_count += reboot_is_active(reboot);
    registry->reboots.halting_count += reboot->halts;
    NAME_HASH_FIND(registry->machines, reboot->machine_id, machine);
    if (machine != NULL && reboot_is_open(reboot))
        machine->reboot = reboot;
}

void registry_reboot_add(struct registry *registry, const struct registry_reboot *what)
{
    struct registry_reboot *reboot = xmemdup(what, sizeof *what);

    reboot->hostname = xstrdup(what->hostname);
    reboot->boot_id = xstrdup(what->boot_id);
    reboot->user = xstrdup(what->user);
    reboot->reason = xstrdup(what->reason);
    reboot->units = (struct strlist){0};
    strlist_copy(&reboot->units, &what->units);
    HASH_ADD_STR(registry->reboots.entries, machine_id, reboot);
    attach(registry, reboot);
}

void registry_reboot_remove(struct registry *registry, struct registry_reboot *reboot)
{
    detach(registry, reboot);
    HASH_DEL(registry->reboots.entries, reboot);
    strlist_done(&reboot->units);
    free(reboot->hostname);
    free(reboot->boot_id);
    free(reboot->user);
    free(reboot->reason);
    free(reboot);
}

void registry_reboots_clear(struct registry *registry)
{
    while (registry->reboots.entries != NULL)
        registry_reboot_remove(registry, registry->reboots.entries);
}

static void set_state(struct registry *registry, struct registry_reboot *reboot, enum reboot_state state,
                      bool halts)
{
    detach(registry, reboot);
    reboot->state = state;
    reboot->halts = halts;
    reboot->version = registry->version;
    reboot->since_wall_ms = registry->wall_ms;
    /* An entry that returns to the queue keeps its units: the machine may boot before its next turn. */
    if (!halts && !reboot_is_open(reboot)) {
        strlist_done(&reboot->units);
        reboot->units = (struct strlist){0};
    }
    attach(registry, reboot);
    registry_machine_changed(registry, reboot->machine_id);
}

void registry_reboot_move(struct registry *registry, struct registry_reboot *reboot, enum reboot_state to,
                          enum reboot_cause cause, const char *reason)
{
    assert(reboot_may_move(reboot->state, to, cause));
    registry_set_string(&reboot->reason, reason);
    set_state(registry, reboot, to, to == REBOOT_FAILED);
}

void registry_reboot_accept_failure(struct registry *registry, struct registry_reboot *reboot)
{
    assert(reboot->halts);
    set_state(registry, reboot, REBOOT_FAILED, false);
}

/* ---- snapshots ---- */

void registry_reboot_message(const struct registry_reboot *reboot, Fleet__SnapshotReboot *ret)
{
    fleet__snapshot_reboot__init(ret);
    ret->machine_id = (char *)reboot->machine_id;
    ret->hostname = reboot->hostname;
    ret->state = (Fleet__RebootState)reboot->state;
    ret->boot_id = reboot->boot_id;
    ret->user = reboot->user;
    ret->reason = reboot->reason;
    ret->units = reboot->units.items;
    ret->n_units = reboot->units.count;
    ret->parallel = reboot->parallel;
    ret->allow_downtime = reboot->allow_downtime;
    ret->halts = reboot->halts;
    ret->still_required = reboot->still_required;
    ret->version = reboot->version;
    ret->queued_version = reboot->queued_version;
    ret->queued_wall_ms = reboot->queued_wall_ms;
    ret->since_wall_ms = reboot->since_wall_ms;
    ret->until_wall_ms = reboot->until_wall_ms;
}

int registry_restore_reboot(struct registry *registry, const Fleet__SnapshotReboot *message, struct err *err)
{
    const struct registry_machine *machine = registry_machine(registry, message->machine_id);
    struct registry_reboot reboot = {
        .hostname = message->hostname,
        .state = (enum reboot_state)message->state,
        .boot_id = message->boot_id,
        .user = message->user,
        .reason = message->reason,
        .units = {.items = message->units, .count = message->n_units},
        .parallel = message->parallel,
        .allow_downtime = message->allow_downtime,
        .halts = message->halts,
        .still_required = message->still_required,
        .version = message->version,
        .queued_version = message->queued_version,
        .queued_wall_ms = message->queued_wall_ms,
        .since_wall_ms = message->since_wall_ms,
        .until_wall_ms = message->until_wall_ms,
    };

    registry_copy_id(reboot.machine_id, message->machine_id);
    if (reboot.machine_id[0] == '\0' || (unsigned)reboot.state >= REBOOT_STATE_COUNT ||
        (reboot.halts && reboot.state != REBOOT_FAILED) ||
        (reboot_is_open(&reboot) && (machine == NULL || !machine->registered)) ||
        registry_reboot(registry, reboot.machine_id) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid entry in the queue of reboots");
    registry_reboot_add(registry, &reboot);
    return 0;
}
