/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/missing_files.h"

#include "base/alloc.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/files.h"

void scheduler_set_missing_files(struct scheduler *scheduler, struct name_set *hashes)
{
    struct problems *problems = scheduler->problems;
    const struct registry_unit *unit;
    bool is_same = name_set_count(hashes) == name_set_count(&problems->missing_files);

    NAME_SET_FOREACH (hash, hashes)
        is_same = is_same && name_set_has(&problems->missing_files, hash->name);
    name_set_done(&problems->missing_files);
    problems->missing_files = name_set_take(hashes);
    problems->knows_files = true;
    if (is_same)
        return;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_WITH_FILES, "")
        if (registry_history_owner(scheduler->registry, unit) == unit)
            subject_enqueue(problems, subject_get(problems, SUBJECT_UNIT, unit->name), QUEUE_NOW,
                            scheduler->now_ms);
}

const char *scheduler_missing_file(const struct scheduler *scheduler, const char *name)
{
    const struct name_set *missing = &scheduler->problems->missing_files;
    const struct registry_unit *unit =
        name_set_count(missing) > 0 ? registry_unit(scheduler->registry, name) : NULL;
    const struct manifest *manifest = unit != NULL ? registry_manifest_of(unit->content) : NULL;

    for (size_t i = 0; manifest != NULL && i < manifest->count; i++)
        if (manifest->entries[i].is_large && name_set_has(missing, manifest->entries[i].hash))
            return manifest->entries[i].path;
    return NULL;
}

/* A template has the problem for all its replicas. */
void problems_find_missing_file(const struct scheduler *scheduler, const char *name, struct findings *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const char *path = scheduler_missing_file(scheduler, name);

    if (!scheduler->problems->knows_files)
        findings_add_unknown(out, PROBLEM_FILE_MISSING, "");
    else if (path != NULL && registry_history_owner(scheduler->registry, unit) == unit)
        findings_add(out, PROBLEM_FILE_MISSING, "",
                     xasprintf("file %.300s is missing from the file store, so the unit cannot start on "
                               "another machine: apply it again to upload the file",
                               path));
}
