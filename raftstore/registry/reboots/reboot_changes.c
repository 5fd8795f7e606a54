/* SPDX-License-Identifier: Apache-2.0 */
/* What changes the queue of reboots (reboots.h): the command ChangeReboots, the boot or removal of a machine,
 * and a new history. */
#include <config.h>

#include <errno.h>

#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/state.h"

static struct registry_reboot *find(struct registry *registry, const char *machine_id)
{
    return (struct registry_reboot *)registry_reboot(registry, machine_id);
}

/* ---- events ---- */

static void move(struct registry *registry, struct registry_reboot *reboot, enum reboot_state to,
                 enum reboot_cause cause, const char *reason)
{
    static const enum registry_event_kind kinds[REBOOT_STATE_COUNT] = {
        [REBOOT_QUEUED] = EVENT_REBOOT_QUEUED,       [REBOOT_DRAINING] = EVENT_REBOOT_DRAINING,
        [REBOOT_REBOOTING] = EVENT_REBOOT_REBOOTING, [REBOOT_SETTLING] = EVENT_REBOOT_SETTLING,
        [REBOOT_DONE] = EVENT_REBOOT_DONE,           [REBOOT_FAILED] = EVENT_REBOOT_FAILED,
        [REBOOT_CANCELLED] = EVENT_REBOOT_CANCELLED,
    };

    registry_reboot_move(registry, reboot, to, cause, reason);
    registry_note(registry, kinds[to], "", reboot->machine_id, "%s", reason);
}

/* A command about many machines makes one event, so that it does not fill the ring. */
struct batch {
    const struct registry_reboot *first;
    size_t count;
    struct strbuf names;
};

static void batch_add(struct batch *batch, const struct registry_reboot *reboot)
{
    if (batch->count++ == 0)
        batch->first = reboot;
    if (batch->names.size < EVENT_REASON_MAX)
        strbuf_addf(&batch->names, "%s%s", batch->count > 1 ? ", " : "", reboot->hostname);
}

static void batch_note(struct registry *registry, struct batch *batch, enum registry_event_kind kind,
                       const char *reason)
{
    if (batch->count == 1)
        registry_note(registry, kind, "", batch->first->machine_id, "%s", reason);
    else if (batch->count > 1)
        registry_note(registry, kind, "", "", "%s%s%zu machines: %s", reason, reason[0] != '\0' ? "; " : "",
                      batch->count, batch->names.text);
    strbuf_done(&batch->names);
}

/* ---- queueing ---- */

int registry_may_queue_reboots(const struct registry *registry, const struct strlist *machine_ids,
                               struct err *err)
{
    REBOOT_FOREACH (reboot, registry)
        if (reboot->halts)
            return err_set(err, -EBUSY,
                           "the reboot of %s has failed, and halts the queue: run \"fleetctl reboot "
                           "--resume\" or \"fleetctl reboot --cancel\" first",
                           reboot->hostname);
    for (size_t i = 0; i < machine_ids->count; i++) {
        const struct registry_machine *machine = registry_machine(registry, machine_ids->items[i]);

        if (machine == NULL || !machine->registered)
            return err_set(err, -ENOENT, "machine %.64s does not exist", machine_ids->items[i]);
        if (machine->boot_id[0] == '\0')
            return err_set(err, -EBUSY, "%s has not joined the restored cluster yet", machine->hostname);
    }
    return 0;
}

static int check_queue(struct registry *registry, const Fleet__ChangeReboots *command)
{
    const struct strlist ids = {.items = command->machine_ids, .count = command->n_machine_ids};
    struct err err = {0};
    const int r = command->parallel > 0 ? registry_may_queue_reboots(registry, &ids, &err)
                                        : err_set(&err, -EINVAL, "parallel must be at least 1");

    return r < 0 ? registry_refuse(registry, r, "%s", err.text) : 0;
}

/* Each of two requests for a machine is met, so the more generous options count. */
static void widen(struct registry_reboot *reboot, const struct registry_reboot *request)
{
    reboot->allow_downtime = reboot->allow_downtime || request->allow_downtime;
    if (request->parallel > reboot->parallel)
        reboot->parallel = request->parallel;
    if (reboot->until_wall_ms != 0 &&
        (request->until_wall_ms == 0 || request->until_wall_ms > reboot->until_wall_ms))
        reboot->until_wall_ms = request->until_wall_ms;
}

static void drop_old_entries(struct registry *registry)
{
    struct registry_reboot *reboot, *next;

    HASH_ITER (hh, registry->reboots.entries, reboot, next)
        if (!reboot_is_open(reboot) && (reboot->since_wall_ms + REBOOT_KEPT_MS < registry->wall_ms ||
                                        registry_machine(registry, reboot->machine_id) == NULL))
            registry_reboot_remove(registry, reboot);
}

/* A machine that is in the queue already keeps its entry, so a repeated request reboots nothing twice. */
static void queue(struct registry *registry, const Fleet__ChangeReboots *command)
{
    struct batch batch = {0};

    drop_old_entries(registry);
    for (size_t i = 0; i < command->n_machine_ids; i++) {
        const struct registry_machine *machine = registry_machine(registry, command->machine_ids[i]);
        struct registry_reboot *old = find(registry, machine->id);
        struct registry_reboot reboot = {
            .hostname = machine->hostname,
            .boot_id = machine->boot_id,
            .user = (char *)registry->user,
            .reason = (char *)"",
            .parallel = command->parallel,
            .allow_downtime = command->allow_downtime,
            .version = registry->version,
            .queued_version = registry->version,
            .queued_wall_ms = registry->wall_ms,
            .since_wall_ms = registry->wall_ms,
            .until_wall_ms = command->window_ms > 0 ? registry->wall_ms + command->window_ms : 0,
        };

        if (reboot_is_open(old)) {
            widen(old, &reboot);
            continue;
        }
        if (old != NULL)
            registry_reboot_remove(registry, old);
        registry_copy_id(reboot.machine_id, machine->id);
        registry_reboot_add(registry, &reboot);
        registry_machine_changed(registry, machine->id);
        batch_add(&batch, machine->reboot);
    }
    batch_note(registry, &batch, EVENT_REBOOT_QUEUED, "");
}

/* ---- resuming and cancelling ---- */

/* A machine that has booted since the request is only checked again. */
static void resume(struct registry *registry, struct registry_reboot *reboot)
{
    const struct registry_machine *machine = registry_machine(registry, reboot->machine_id);

    registry_note(registry, EVENT_REBOOT_RESUMED, "", reboot->machine_id, "%s", "");
    if (machine == NULL || !machine->registered) {
        registry_reboot_accept_failure(registry, reboot);
        return;
    }
    reboot->queued_wall_ms = registry->wall_ms;
    reboot->until_wall_ms = 0;
    registry_reboot_move(registry, reboot,
                         streq(machine->boot_id, reboot->boot_id) ? REBOOT_QUEUED : REBOOT_SETTLING,
                         REBOOT_BY_USER, "");
}

static void cancel(struct registry *registry, struct registry_reboot *reboot, struct batch *batch)
{
    if (reboot->halts)
        registry_reboot_accept_failure(registry, reboot);
    else if (reboot_may_move(reboot->state, REBOOT_CANCELLED, REBOOT_BY_USER))
        registry_reboot_move(registry, reboot, REBOOT_CANCELLED, REBOOT_BY_USER, "a user has cancelled it");
    else
        return;
    batch_add(batch, reboot);
}

/* Whether the leader says by a step of the command that the host has given its order back. */
static bool is_recalled(const struct registry_reboot *reboot, const Fleet__ChangeReboots *command)
{
    for (size_t i = 0; i < command->n_steps; i++)
        if (streq(command->steps[i]->machine_id, reboot->machine_id))
            return command->steps[i]->if_version == reboot->version;
    return false;
}

static int check_cancel(struct registry *registry, const Fleet__ChangeReboots *command)
{
    for (size_t i = 0; i < command->n_machine_ids; i++) {
        const struct registry_reboot *reboot = registry_reboot(registry, command->machine_ids[i]);

        if (reboot != NULL && reboot->state == REBOOT_REBOOTING && !is_recalled(reboot, command))
            return registry_refuse(
                registry, -EBUSY,
                "%s may have its order to reboot already, so it cannot be cancelled; if it "
                "will not return, remove it (fleetctl remove-machine)",
                reboot->hostname);
    }
    return 0;
}

/* Without names, a machine that has rebooted is still watched until it has settled. */
static void cancel_some(struct registry *registry, const Fleet__ChangeReboots *command)
{
    struct registry_reboot *reboot = command->n_machine_ids == 0 ? registry->reboots.entries : NULL;
    struct batch batch = {0};

    for (; reboot != NULL; reboot = reboot->hh.next)
        if (reboot->state != REBOOT_SETTLING)
            cancel(registry, reboot, &batch);
    for (size_t i = 0; i < command->n_machine_ids; i++) {
        reboot = find(registry, command->machine_ids[i]);
        if (reboot != NULL)
            cancel(registry, reboot, &batch);
    }
    batch_note(registry, &batch, EVENT_REBOOT_CANCELLED, "");
}

/* ---- the leader's decisions ---- */

static bool window_has_ended(const struct registry *registry, const struct registry_reboot *reboot)
{
    return reboot->until_wall_ms != 0 && reboot->until_wall_ms <= registry->wall_ms;
}

static void expire(struct registry *registry)
{
    static const char reason[] = "the window has ended (--until)";
    struct batch batch = {0};

    for (struct registry_reboot *reboot = registry->reboots.entries; reboot != NULL; reboot = reboot->hh.next)
        if (reboot->state == REBOOT_QUEUED && window_has_ended(registry, reboot)) {
            registry_reboot_move(registry, reboot, REBOOT_CANCELLED, REBOOT_BY_LEADER, reason);
            batch_add(&batch, reboot);
        }
    batch_note(registry, &batch, EVENT_REBOOT_CANCELLED, reason);
}

/* A step that a user's command or a boot has overtaken is ignored: the leader decides again. */
static void take_step(struct registry *registry, const Fleet__RebootStep *step)
{
    struct registry_reboot *reboot = find(registry, step->machine_id);
    const enum reboot_state to = (enum reboot_state)step->to;

    if (reboot == NULL || reboot->version != step->if_version ||
        !reboot_may_move(reboot->state, to, REBOOT_BY_LEADER))
        return;
    if (to == REBOOT_DRAINING &&
        (registry_reboots_active(registry) >= reboot->parallel || window_has_ended(registry, reboot)))
        return;
    if (to == REBOOT_DRAINING || to == REBOOT_REBOOTING) {
        if (registry_reboots_are_halted(registry))
            return;
        strlist_copy(&reboot->units, &(struct strlist){.items = step->units, .count = step->n_units});
    }
    reboot->still_required = to == REBOOT_DONE && step->still_required;
    move(registry, reboot, to, REBOOT_BY_LEADER, step->reason);
}

int registry_apply_change_reboots(struct registry *registry, const Fleet__ChangeReboots *command)
{
    int r = 0;

    if (command->action == FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE)
        r = check_queue(registry, command);
    else if (command->action == FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL)
        r = check_cancel(registry, command);
    if (r < 0)
        return r;
    registry->version++;
    switch (command->action) {
    case FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE: queue(registry, command); break;
    case FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL: cancel_some(registry, command); break;
    case FLEET__REBOOT_ACTION__REBOOT_ACTION_EXPIRE: expire(registry); break;
    case FLEET__REBOOT_ACTION__REBOOT_ACTION_RESUME:
        for (struct registry_reboot *reboot = registry->reboots.entries; reboot != NULL;
             reboot = reboot->hh.next)
            if (reboot->halts)
                resume(registry, reboot);
        break;
    default: break;
    }
    for (size_t i = 0; i < command->n_steps; i++)
        take_step(registry, command->steps[i]);
    return 0;
}

/* ---- what happens to machines ---- */

void registry_reboot_note_boot(struct registry *registry, const struct registry_machine *machine)
{
    struct registry_reboot *reboot = find(registry, machine->id);

    if (reboot != NULL && machine->boot_id[0] != '\0' && !streq(machine->boot_id, reboot->boot_id) &&
        reboot_may_move(reboot->state, REBOOT_SETTLING, REBOOT_BY_BOOT))
        move(registry, reboot, REBOOT_SETTLING, REBOOT_BY_BOOT,
             reboot->state == REBOOT_REBOOTING ? "" : "it has booted before its turn");
}

void registry_reboot_note_removal(struct registry *registry, const struct registry_machine *machine)
{
    if (machine->reboot != NULL)
        move(registry, find(registry, machine->id), REBOOT_CANCELLED, REBOOT_BY_LOSS,
             "the machine was removed");
}

void registry_reboots_abandon(struct registry *registry)
{
    static const char reason[] = "the cluster was recovered or restored";
    struct batch batch = {0};

    for (struct registry_reboot *reboot = registry->reboots.entries; reboot != NULL; reboot = reboot->hh.next)
        if (reboot->halts) {
            registry_reboot_accept_failure(registry, reboot);
        } else if (reboot_is_open(reboot)) {
            registry_reboot_move(registry, reboot, REBOOT_CANCELLED, REBOOT_BY_LOSS, reason);
            batch_add(&batch, reboot);
        }
    batch_note(registry, &batch, EVENT_REBOOT_CANCELLED, reason);
}
