/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/low_disks.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/size.h"
#include "fleetd/scheduler/state.h"
#include "protocol/disk_uses.h"
#include "raftstore/registry/move/moves.h"

/* An alert is sent once, so the problem waits this long for the host's measurement. */
#define USES_GRACE_MS 30000u

#define CLEAN      "fleetctl clean --what=moved %s"
#define SHOW_CLEAN "fleetctl clean --what=moved --dry-run %s"

static const struct {
    const char *name;
    const char *command; /* With "%s" for the host. NULL: advice_for() makes it. */
} kinds[DISK_USE_KIND_COUNT] = {
    [DISK_USE_OTHER] = {"other files", "fleetctl ssh %s -- du -xh -t 100M /"},
    [DISK_USE_DATA] = {"the data of ", NULL},
    [DISK_USE_MIRRORS] = {"the copies for mirrors", "fleetctl drain --with-state %s"},
    [DISK_USE_KEPT] = {"old data that is kept", NULL},
    [DISK_USE_FILE_STORE] = {"the file store", NULL},
    [DISK_USE_UNIT_FILES] = {"the files of its units", "fleetctl drain %s"},
    [DISK_USE_IMAGES] = {"Podman's images and containers", "fleetctl ssh %s -- podman system df -v"},
    [DISK_USE_JOURNAL] = {"the journal", "fleetctl ssh %s -- journalctl --vacuum-size=100M"},
};

/* A unit of which the machine keeps old data; NULL: the registry knows none. */
static const char *find_kept_unit(const struct registry *registry, const char *machine_id)
{
    const struct registry_move *const lists[] = {registry_past_moves(registry), registry_mirrors(registry)};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move_has_kept_copy(move) && streq(move_keeper(move), machine_id))
                return move_unit(move);
    return NULL;
}

static bool has_kept_copy(const struct registry *registry, const char *unit)
{
    const struct registry_move *const lists[] = {registry_past_moves(registry), registry_mirrors(registry)};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move_has_kept_copy(move) && strlist_has(&move->group.units, unit))
                return true;
    return false;
}

/* A move leaves the old copy. "clean" would also delete the earlier ones, which the user must see first. A
 * plain move of a mirrored unit only swaps the roles of the two machines. */
static char *advice_for_data(const struct registry *registry, const char *unit, const char *hostname)
{
    _cleanup_(freep) char *move = registry_mirror_of(registry, unit) != NULL
                                      ? problem_advice(kinds[DISK_USE_MIRRORS].command, hostname)
                                      : problem_advice("fleetctl move %s", unit);
    _cleanup_(freep) char *clean = problem_advice(has_kept_copy(registry, unit) ? SHOW_CLEAN : CLEAN, unit);

    return xasprintf("%s && %s", move, clean);
}

/* NULL: this use has no command. */
static char *advice_for(const struct scheduler *scheduler, const char *machine_id, const Fleet__DiskUse *use)
{
    const char *hostname = scheduler_hostname(scheduler, machine_id), *unit;

    switch (use->kind) {
    case DISK_USE_DATA: return advice_for_data(scheduler->registry, use->unit, hostname);
    case DISK_USE_KEPT:
        unit = find_kept_unit(scheduler->registry, machine_id);
        return unit != NULL ? problem_advice(SHOW_CLEAN, unit) : NULL;
    case DISK_USE_FILE_STORE: return NULL;
    default: return problem_advice(kinds[use->kind].command, hostname);
    }
}

/* On a low disk, the store has only the running revisions and the way back. This gives up the latter, so it
 * is the last resort. The number binds the whole cluster, so only a trusted machine may name it. */
static void advise_smaller_store(const struct scheduler *scheduler, const char *machine_id, uint64_t bytes,
                                 struct host_health *health)
{
    const uint64_t mib = bytes / 2 >> 20;

    if (mib > 0 && registry_trusts_machine(scheduler->registry, machine_id))
        (void)snprintf(health->disk_advice, sizeof health->disk_advice,
                       "fleetctl set file_store_size=%" PRIu64 "M", mib);
}

static bool has_home(const struct scheduler *scheduler, const char *unit, const char *machine_id)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit);

    return home != NULL && streq(home->machine_id, machine_id);
}

void low_disk_take_uses(const struct scheduler *scheduler, const char *machine_id,
                        const Fleet__HostHealth *message, struct host_health *health)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    uint64_t store_bytes = 0;

    health->disk_uses_pending = message->disk_uses_pending;
    for (size_t i = 0; i < MIN(message->n_disk_uses, DISK_USES_MAX); i++) {
        const Fleet__DiskUse *use = message->disk_uses[i];
        const bool is_data = use->kind == DISK_USE_DATA;
        _cleanup_(freep) char *size = NULL, *advice = NULL;

        if (use->kind >= DISK_USE_KIND_COUNT || (is_data && !has_home(scheduler, use->unit, machine_id)))
            continue;
        size = size_format(use->bytes);
        strbuf_addf(&text, "%s%s for %s%s", text.size > 0 ? ", " : "", size, kinds[use->kind].name,
                    is_data ? use->unit : "");
        if (use->kind == DISK_USE_FILE_STORE)
            store_bytes = use->bytes;
        advice = health->disk_advice[0] == '\0' ? advice_for(scheduler, machine_id, use) : NULL;
        if (advice != NULL && strlen(advice) < sizeof health->disk_advice)
            memcpy(health->disk_advice, advice, strlen(advice) + 1);
    }
    if (health->disk_advice[0] == '\0')
        advise_smaller_store(scheduler, machine_id, store_bytes, health);
    if (text.size > 0)
        (void)snprintf(health->disk_uses, sizeof health->disk_uses, "%s", text.text);
}

bool low_disk_has_changed(const struct host_health *before, const struct host_health *now)
{
    return before->disk_low != now->disk_low || !streq(before->full_disk, now->full_disk) ||
           before->disk_uses_pending != now->disk_uses_pending || !streq(before->disk_uses, now->disk_uses);
}

/* The uses are those of the last disk that the reason names. */
void low_disk_find(const struct registry_machine *machine, const struct host_health *health,
                   struct findings *out)
{
    struct strbuf reason = {0};
    struct finding *finding;

    if (health->disk_low)
        strbuf_addf(&reason, "only %" PRIu64 " MiB are free for its data directory%s",
                    health->disk_free >> 20,
                    machine->no_store ? ", so it keeps no copy of the cluster's data" : "");
    if (health->full_disk[0] != '\0')
        strbuf_addf(&reason, "%sonly %" PRIu64 " MiB are free for %s", reason.size > 0 ? "; " : "",
                    health->full_disk_free >> 20, health->full_disk);
    if (reason.size == 0)
        return;
    if (health->disk_uses[0] != '\0')
        strbuf_addf(&reason, "; that disk uses %s", health->disk_uses);
    finding = findings_add(out, PROBLEM_DISK_LOW, machine->id, strbuf_take(&reason));
    finding->grace_ms = health->disk_uses_pending ? USES_GRACE_MS : 0;
    if (health->disk_advice[0] != '\0')
        finding->advice = xstrdup(health->disk_advice);
}
