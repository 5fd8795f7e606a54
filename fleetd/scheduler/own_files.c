/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/own_files.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/machine_budget.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/templates.h"

/* In KiB: all files of a full registry, once a minute. Beyond that, a reply costs like a rare message. */
static const struct budget_rate file_rate = {.burst = REGISTRY_FILES_BYTES_MAX / 1024, .refill_ms = 60000};

static bool has_manifest(const struct registry_content *content, const struct manifest *manifest)
{
    return content != NULL && registry_manifest_of(content) == manifest;
}

static bool is_of_template(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct manifest *manifest)
{
    _cleanup_(strlist_done) struct strlist templates = {0};

    scheduler_add_templates(scheduler, unit, &templates);
    for (size_t i = 0; i < templates.count; i++)
        if (has_manifest(registry_unit(scheduler->registry, templates.items[i])->content, manifest))
            return true;
    return false;
}

static bool is_assigned(const struct scheduler *scheduler, const struct host *host,
                        const struct manifest *manifest)
{
    for (const struct assignment *entry = host->assignments; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);
        const struct registry_copy *copy;
        struct scheduler_part part;

        if (unit == NULL || entry->generation == 0)
            continue;
        scheduler_part(scheduler, host->id, unit, &part);
        /* A machine that keeps its reported revision may still be preparing the one of its copy. */
        copy = registry_copy_on(unit, host->id);
        if (has_manifest(part.content, manifest) || (copy != NULL && has_manifest(copy->content, manifest)) ||
            is_of_template(scheduler, unit, manifest))
            return true;
    }
    return false;
}

static bool is_to_prepare(const struct scheduler *scheduler, const struct host *host,
                          const struct manifest *manifest)
{
    NAME_MAP_FOREACH (const struct prepare_request, request, scheduler_requests(scheduler)) {
        const struct registry_unit *unit =
            streq(request->machine_id, host->id) ? registry_unit(scheduler->registry, request->unit) : NULL;

        if (unit != NULL &&
            (has_manifest(registry_find_content(scheduler->registry, unit, request->hash), manifest) ||
             is_of_template(scheduler, unit, manifest)))
            return true;
    }
    return false;
}

static uint32_t reply_kib(const struct registry_file *file)
{
    uint64_t bytes = file->size;

    for (size_t i = 0; i < file->manifest.count; i++)
        if (manifest_entry_is_small(&file->manifest.entries[i]))
            bytes += file->manifest.entries[i].size;
    return (uint32_t)(bytes / 1024);
}

enum files_verdict scheduler_grant_files(struct scheduler *scheduler, const char *machine_id,
                                         const struct registry_file *file, uint64_t now_ms)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    if (host == NULL || host->removed)
        return FILES_REFUSED;
    /* An older fleetd takes a refusal for the loss of the files, and fails a preparation that a new leader
     * was about to request again. */
    if (registry_level(scheduler->registry) >= FEATURE_LEVEL_OWN_FILES) {
        if (host->share_held)
            return FILES_UNDECIDED;
        if (!is_assigned(scheduler, host, &file->manifest) &&
            !is_to_prepare(scheduler, host, &file->manifest))
            return FILES_REFUSED;
    }
    if (!budget_take(&host->file_budget, file_rate, reply_kib(file), now_ms))
        machine_budget_charge(scheduler, machine_id, MACHINE_COST_RARE, now_ms);
    return FILES_GRANTED;
}
