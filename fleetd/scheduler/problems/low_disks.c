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

static const struct {
    const char *name;
    const char *command; /* With "%s" for the unit, or else for the host. NULL: no command frees it. */
} kinds[DISK_USE_KIND_COUNT] = {
    [DISK_USE_OTHER] = {"other files", "fleetctl ssh %s du -xh -t 100M /"},
    [DISK_USE_DATA] = {"the data of ", "fleetctl move %s"},
    [DISK_USE_MIRRORS] = {"the copies for mirrors", "fleetctl drain --with-state %s"},
    [DISK_USE_KEPT] = {"old data that is kept", "fleetctl clean --what=moved --dry-run %s"},
    [DISK_USE_FILE_STORE] = {"the file store", NULL},
    [DISK_USE_UNIT_FILES] = {"the files of its units", "fleetctl drain %s"},
    [DISK_USE_IMAGES] = {"Podman's images and containers", "fleetctl ssh %s podman system df -v"},
    [DISK_USE_JOURNAL] = {"the journal", "fleetctl ssh %s journalctl --vacuum-size=100M"},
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

/* What the command of this use names; NULL: it has no command. */
static const char *subject_of(const struct scheduler *scheduler, const char *machine_id,
                              const Fleet__DiskUse *use)
{
    if (kinds[use->kind].command == NULL)
        return NULL;
    if (use->kind == DISK_USE_KEPT)
        return find_kept_unit(scheduler->registry, machine_id);
    return use->kind == DISK_USE_DATA ? use->unit : scheduler_hostname(scheduler, machine_id);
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

    health->disk_uses_pending = message->disk_uses_pending;
    for (size_t i = 0; i < MIN(message->n_disk_uses, DISK_USES_MAX); i++) {
        const Fleet__DiskUse *use = message->disk_uses[i];
        const bool is_data = use->kind == DISK_USE_DATA;
        _cleanup_(freep) char *size = NULL, *advice = NULL;
        const char *subject;

        if (use->kind >= DISK_USE_KIND_COUNT || (is_data && !has_home(scheduler, use->unit, machine_id)))
            continue;
        size = size_format(use->bytes);
        strbuf_addf(&text, "%s%s for %s%s", text.size > 0 ? ", " : "", size, kinds[use->kind].name,
                    is_data ? use->unit : "");
        subject = health->disk_advice[0] == '\0' ? subject_of(scheduler, machine_id, use) : NULL;
        if (subject == NULL)
            continue;
        advice = problem_advice(kinds[use->kind].command, subject);
        if (strlen(advice) < sizeof health->disk_advice)
            memcpy(health->disk_advice, advice, strlen(advice) + 1);
    }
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
