/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/files.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/trees/trees.h"
#include "units/files/manifest.h"
#include "units/instances.h"
#include "units/legacy.h"
#include "units/prepare/protection.h"

#define FILES_STEP      "files"
#define READ_ONLY_TOKEN "read-only" /* Follows the manifest's token. */

struct files_state {
    struct tree_request **requests;
    size_t count;
    bool is_verifying, is_read_only;
};

static bool applies(const struct preparation *p)
{
    _cleanup_(strlist_done) struct strlist instances = {0};

    instances_find(p->file, p->name, &instances);
    return manifest_of_unit(p->file) != NULL || instances.count > 0;
}

static struct files_state *request_all(struct preparation *p, const struct strlist *hashes)
{
    struct files_state *state = NEW0(struct files_state);

    state->requests = xcalloc(hashes->count, sizeof(struct tree_request *));
    for (; state->count < hashes->count; state->count++)
        state->requests[state->count] =
            trees_request(p->agent->trees, hashes->items[state->count], prepare_wake, p);
    return state;
}

/* Whether the unit has these files without ReadOnlyPaths=, as after an upgrade. Adding the option would
 * restart it outside of a rollout, even for a new Description=. But LEGACY_FILES ends only with a revision
 * that restarts the unit, and the rollout of that revision must show whether it needs to write. */
static bool runs_writable(const struct preparation *p, const char *hash)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    _cleanup_(freep) char *token = xasprintf(FILES_STEP ":%s", hash);

    if (unit == NULL || ((unit->legacy & LEGACY_FILES) && !streq(unit->hash, p->assignment->hash)))
        return false;
    return strlist_has(revision_tokens(unit->written), token) &&
           !strlist_has(revision_tokens(unit->written), FILES_STEP ":" READ_ONLY_TOKEN);
}

static bool needs_read_only(const struct preparation *p)
{
    const char *hash = manifest_of_unit(p->file);

    if (p->is_carried_out) /* Its unit file stays as it is. */
        return p->unit != NULL &&
               strlist_has(revision_tokens(p->unit->written), FILES_STEP ":" READ_ONLY_TOKEN);
    return hash != NULL && !(p->assignment->legacy & LEGACY_FILES) &&
           trees_has_large(p->agent->trees, hash) && !runs_writable(p, hash) &&
           prepare_protects_files(p->name, p->file, p->requirements);
}

static enum prepare_result check_all(struct preparation *p, struct files_state *state)
{
    for (size_t i = 0; i < state->count && !state->is_verifying && !p->is_carried_out; i++)
        tree_request_verify(state->requests[i]);
    state->is_verifying = !p->is_carried_out;
    for (size_t i = 0; i < state->count; i++) {
        const char *text;

        switch (tree_request_status(state->requests[i], &text)) {
        case TREE_READY: break;
        case TREE_WAITING: return prepare_wait(p, "%s", text);
        case TREE_LACKING: return prepare_wait_unlimited(p, "%s", text);
        case TREE_FAILED: return prepare_fail(p, "%s", text);
        }
    }
    state->is_read_only = state->count > 0 && needs_read_only(p);
    if (state->is_read_only)
        prepare_use(p, READ_ONLY_TOKEN);
    return PREPARE_DONE;
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    _cleanup_(strlist_done) struct strlist hashes = {0};
    char hash[FILE_HASH_SIZE];

    if (manifest_of_text((const char *)p->assignment->text.data, p->assignment->text.len, hash)) {
        prepare_use(p, hash);
        strlist_add(&hashes, hash);
    }
    if (*state != NULL)
        return check_all(p, *state);
    agent_templates_add_manifests(p->agent, p->name, p->file, &hashes);
    if (hashes.count > 0 && p->agent->trees == NULL)
        return prepare_fail(p, "this machine takes no units with files");
    *state = request_all(p, &hashes);
    return check_all(p, *state);
}

static void release(struct preparation *p, void *data)
{
    struct files_state *state = data;

    for (size_t i = 0; i < state->count; i++)
        tree_request_release(state->requests[i]);
    free(state->requests);
    free(state);
}

static void write_directory(const struct preparation *p, const void *state, struct written_unit *unit)
{
    _cleanup_(freep) char *directory = NULL;
    char hash[FILE_HASH_SIZE];

    if (!manifest_of_text((const char *)p->assignment->text.data, p->assignment->text.len, hash))
        return;
    directory = trees_path(p->agent->trees, hash);
    written_unit_set_directory(unit, directory);
    if (((const struct files_state *)state)->is_read_only)
        written_unit_add(unit, "Service", "ReadOnlyPaths", "-%s", directory);
}

static void collect(struct agent *agent, const struct strlist *used)
{
    if (agent->trees != NULL)
        trees_collect(agent->trees, used);
}

bool prepare_files_restore(struct agent *agent, const struct local_unit *unit)
{
    _cleanup_(strlist_done) struct strlist hashes = {0};

    written_unit_select(revision_tokens(unit->written), FILES_STEP ":", &hashes);
    return agent->trees != NULL && hashes.count > 0 && file_hash_is_valid(hashes.items[0]) &&
           trees_restore(agent->trees, hashes.items[0]);
}

const struct prepare_step prepare_files_step = {
    .name = FILES_STEP,
    .applies = applies,
    .prepare = prepare,
    .release = release,
    .write = write_directory,
    .collect = collect,
};
