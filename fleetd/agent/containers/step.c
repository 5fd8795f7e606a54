/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/step.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "fleetd/agent/containers/cleanup.h"
#include "fleetd/agent/containers/generator.h"
#include "fleetd/agent/containers/late_start.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/containers/queries.h"
#include "fleetd/agent/containers/sweep.h"
#include "fleetd/agent/prepare/settings.h"
#include "fleetd/agent/sandbox.h"

static bool applies(const struct preparation *p)
{
    return p->requirements->quadlet != NULL;
}

static bool may_read_environment_files(const struct preparation *p)
{
    _cleanup_(unit_file_freep) struct unit_file *settings = settings_peek(p);

    return sandbox_inherits(PROCESS_PODMAN, settings,
                            &(struct unit_option){.section = "Service", .name = "EnvironmentFile"});
}

/* The leader repeats an assignment whenever a service changes that the unit knows. A container that keeps
 * running holds its volumes and networks, so Podman need not be asked for them. */
static bool keeps_running(const struct preparation *p)
{
    return p->is_carried_out && p->unit != NULL && p->unit->state.known &&
           p->unit->state.active == ACTIVE_STATE_ACTIVE &&
           revision_has_hash(p->unit->written, p->assignment->hash);
}

static struct container_state *state_new(const struct preparation *p)
{
    struct container_state *state = NEW0(struct container_state);

    state->keeps_running = keeps_running(p);
    podman_options_read(&state->options, p->file, p->name, p->written.directory);
    if (state->options.environment_files.count > 0 && !may_read_environment_files(p))
        strlist_done(&state->options.environment_files);
    return state;
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    static enum prepare_result (*const parts[])(struct preparation * p, struct container_state * state) = {
        container_check_volumes, container_get_image,      container_name_secrets,
        container_generate,      container_make_resources, container_find_bridges,
        container_make_secrets,  container_own_network,    container_take_name,
    };
    enum prepare_result result = PREPARE_DONE;

    if (p->agent->podman.version[0] == '\0')
        return prepare_fail(p, "this host has no Quadlet generator: install Podman 4.9 or later");
    if (*state == NULL)
        *state = state_new(p);
    for (size_t i = 0; i < ARRAY_SIZE(parts) && result == PREPARE_DONE; i++)
        result = parts[i](p, *state);
    return result;
}

static void release(struct preparation *p, void *data)
{
    struct container_state *state = data;

    prepare_set_digest(p, "");
    podman_options_done(&state->options);
    podman_task_free(state->task);
    image_pull_free(state->pull);
    image_done(&state->image);
    generator_input_done(&state->input);
    strlist_done(&state->secrets);
    strlist_done(&state->long_values);
    strlist_done(&state->long_lookups);
    strlist_done(&state->resource_notes);
    strlist_done(&state->bridges);
    free(state->output);
    free(state->wanted);
    free(state->image_name);
    free(state->service);
    free(state->resolved_name);
    free(state);
}

static void write_service(const struct preparation *p, const void *data, struct written_unit *unit)
{
    const struct container_state *state = data;

    written_unit_set_text(unit, state->service);
}

static void collect(struct agent *agent, const struct strlist *used)
{
    if (agent->podman.directory == NULL)
        return;
    container_collect_generated(agent, used);
    podman_tasks_collect(agent);
    sweep_collect(agent, used);
}

const struct prepare_step prepare_container_step = {
    .name = CONTAINER_STEP,
    .applies = applies,
    .prepare = prepare,
    .release = release,
    .write = write_service,
    .collect = collect,
};

void containers_start(struct agent *agent, const struct agent_config *config)
{
    agent->podman.version = "";
    if (config->podman_version == NULL)
        return;
    agent->podman.version = config->podman_version;
    agent->podman.directory = xstrdup(config->podman_directory);
    agent->podman.owned_directory = xstrdup(config->podman_owned_directory);
    owned_load(agent);
    device_watch_load(agent, config->data_directory);
}

uint64_t containers_advance(struct agent *agent)
{
    const uint64_t queries_ms = tag_queries_advance(agent), sweep_ms = sweep_advance(agent),
                   starts_ms = late_starts_advance(agent), devices_ms = device_watch_advance(agent);

    return MIN(MIN(queries_ms, sweep_ms), MIN(starts_ms, devices_ms));
}

void containers_close(struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        container_cleanup_free(TAKE_PTR(unit->cleanup));
    tag_queries_close(agent);
    device_watch_close(agent);
    podman_task_free(agent->podman.sweep);
    image_forget_seen(agent, NULL);
    owned_done(agent);
    name_map_done(&agent->podman.starts, NULL);
    free(agent->podman.directory);
    free(agent->podman.owned_directory);
    agent->podman = (struct agent_podman){.version = ""};
}
