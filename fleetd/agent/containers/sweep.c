/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/sweep.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/containers/graph_root.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/containers/pull.h"
#include "fleetd/agent/prepare/tokens.h"

#define BUSY_MS         1000u
#define MEASURE_MS      2000u
#define PULL_MEASURE_MS 100u
#define RETRY_MS        (10u * 60 * 1000)
/* A removal would slow the last copy of a move, after which a mirror needs the network again. */
#define NETWORK_DELAY_MS 10000u

static const struct podman_options host_options;

static bool is_image(const struct owned_thing *thing)
{
    return str_has_prefix(thing->token, OWNED_IMAGE);
}

static bool is_network(const struct owned_thing *thing)
{
    return str_has_prefix(thing->token, OWNED_NETWORK);
}

static const char *kind_of(const struct owned_thing *thing)
{
    return is_image(thing) ? "image" : is_network(thing) ? "network" : "secret";
}

static const char *name_of(const struct owned_thing *thing)
{
    return strchr(thing->token, '=') + 1;
}

void sweep_collect(struct agent *agent, const struct strlist *used)
{
    for (struct owned_thing *thing = agent->podman.owned; thing != NULL; thing = thing->next) {
        const enum owned_use use = owned_use_of(thing, used);

        if (use == OWNED_HISTORY && !thing->is_history)
            agent_wake_prepare(agent);
        thing->is_history = use == OWNED_HISTORY;
        if (use != OWNED_UNUSED) {
            thing->due_ms = 0;
        } else if (thing->due_ms == 0) {
            thing->due_ms = uv_now(agent->loop) + (is_image(thing)     ? OWNED_IMAGE_DELAY_MS
                                                   : is_network(thing) ? NETWORK_DELAY_MS
                                                                       : 1);
            agent_wake_prepare(agent);
        }
    }
}

/* The thing that is due first; NULL: all are in use. */
static struct owned_thing *first_due(const struct agent *agent)
{
    struct owned_thing *first = NULL;

    for (struct owned_thing *thing = agent->podman.owned; thing != NULL; thing = thing->next)
        if (thing->due_ms != 0 && (first == NULL || thing->due_ms < first->due_ms))
            first = thing;
    return first;
}

/* By the latest collection and measurement; NULL: all can stay. */
static struct owned_thing *next_to_go(const struct agent *agent)
{
    const uint64_t now_ms = uv_now(agent->loop);
    struct owned_thing *thing = first_due(agent);

    if (thing != NULL && thing->due_ms <= now_ms)
        return thing;
    if (agent->podman.disk.free >= disk_space_wanted(&agent->podman.disk))
        return NULL;
    return owned_first_to_yield(agent, now_ms, wall_ms());
}

/* The thing to remove now, or NULL. A thing can get a user at any time, and a pull may be about to find it.
 */
static struct owned_thing *choose(struct agent *agent)
{
    _cleanup_(strlist_done) struct strlist used = {0};

    if (next_to_go(agent) == NULL || image_pulls_are_busy(agent) || !prepare_knows_tokens(agent))
        return NULL;
    prepare_used_tokens(agent, CONTAINER_STEP, &used);
    sweep_collect(agent, &used);
    return next_to_go(agent);
}

static void start(struct agent *agent, const char *description, struct unit_file *service, bool is_removal)
{
    unit_file_add(service, "Service", "TimeoutStartSec", "5min");
    agent->podman.sweep_removes = is_removal;
    agent->podman.sweep = podman_task_start(agent, &(struct podman_order){.description = description,
                                                                          .service = service,
                                                                          .is_removal = is_removal,
                                                                          .on_end = agent_wake_prepare,
                                                                          .data = agent});
}

static void list_images(struct agent *agent)
{
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();

    podman_add_command(service, &host_options, IMAGE_LIST_VERB, IMAGE_LIST_FORMAT, NULL);
    start(agent, "List the images", service, false);
}

/* Podman removes an image by its id only if it has one name at most, and NAME@DIGEST is one. */
static void remove_thing(struct agent *agent, struct owned_thing *thing, const struct strlist *tags)
{
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();
    _cleanup_(freep) char *description = xasprintf("Remove the unused %s %s", kind_of(thing), name_of(thing));
    const char *verb = is_image(thing)     ? "rmi --ignore --no-prune"
                       : is_network(thing) ? "network rm"
                                           : "secret rm --ignore";

    if (is_network(thing)) /* The status for a missing network. One that is in use has 2. */
        unit_file_add(service, "Service", "SuccessExitStatus", "1");
    for (size_t i = 0; i < tags->count; i++)
        podman_add_command(service, &host_options, verb, NULL, PODMAN_ARGUMENTS("--", tags->items[i]));
    podman_add_command(service, &host_options, verb, NULL, PODMAN_ARGUMENTS("--", name_of(thing)));
    image_forget_seen(agent, name_of(thing));
    thing->is_leaving = true;
    start(agent, description, service, true);
}

static void on_listed(struct agent *agent, const char *listing)
{
    _cleanup_(strlist_done) struct strlist tags = {0};
    struct owned_thing *thing = choose(agent);
    bool is_ours;

    if (thing == NULL)
        return;
    is_ours = !is_image(thing) || image_is_listed(listing, name_of(thing), &tags);
    for (size_t i = 0; i < tags.count; i++)
        is_ours = is_ours && strlist_has(&thing->names, tags.items[i]);
    if (is_ours)
        remove_thing(agent, thing, &tags);
    else
        owned_forget(agent, thing);
}

static void on_end(struct agent *agent, bool is_done, const char *text)
{
    struct owned_thing *thing;

    DL_SEARCH_SCALAR(agent->podman.owned, thing, is_leaving, true);
    if (thing != NULL)
        thing->is_leaving = false;
    else if (!is_done)
        thing = next_to_go(agent);
    if (is_done && !agent->podman.sweep_removes) {
        on_listed(agent, text);
    } else if (is_done && thing != NULL) {
        log_info("Removed the %s %s from Podman: %s", kind_of(thing), name_of(thing),
                 thing->is_history
                     ? "the disk is low, and only old revisions have it; a rollback to them pulls it again"
                     : "no unit needs it");
        agent->podman.measure_ms = 0;
        owned_forget(agent, thing);
    } else if (thing != NULL) {
        log_info("Cannot remove the %s %s from Podman, and will try again: %s", kind_of(thing),
                 name_of(thing), text);
        thing->spared_ms = uv_now(agent->loop) + RETRY_MS;
        if (thing->due_ms != 0)
            thing->due_ms = thing->spared_ms;
    }
}

static bool disk_matters(const struct agent *agent)
{
    for (const struct owned_thing *thing = agent->podman.owned; thing != NULL; thing = thing->next)
        if (thing->is_history || (is_image(thing) && thing->due_ms != 0))
            return true;
    return agent->podman.pulls != NULL;
}

/* Returns when the next measurement is due. */
static uint64_t measure(struct agent *agent)
{
    struct agent_podman *podman = &agent->podman;
    const uint64_t now_ms = uv_now(agent->loop);

    if (!disk_matters(agent))
        return UINT64_MAX;
    if (now_ms >= podman->measure_ms) {
        _cleanup_(freep) char *path = podman_graph_root();

        podman->disk = disk_space_at(path);
        podman->measure_ms = now_ms + (podman->pulls != NULL ? PULL_MEASURE_MS : MEASURE_MS);
        image_pulls_note_disk(agent);
    }
    return podman->measure_ms;
}

static void take_result(struct agent *agent)
{
    _cleanup_(freep) char *copy = NULL;
    const char *text;
    const enum prepare_result result = podman_task_result(agent->podman.sweep, &text);

    if (result == PREPARE_WAITING)
        return;
    copy = xstrdup(text);
    podman_task_free(TAKE_PTR(agent->podman.sweep));
    on_end(agent, result == PREPARE_DONE, copy);
}

uint64_t sweep_advance(struct agent *agent)
{
    const uint64_t now_ms = uv_now(agent->loop);
    const struct owned_thing *thing;
    uint64_t measure_ms;

    if (agent->podman.sweep != NULL)
        take_result(agent);
    measure_ms = measure(agent);
    if (agent->podman.sweep == NULL && agent->podman.version[0] != '\0' && choose(agent) != NULL)
        list_images(agent);
    if (agent->podman.sweep != NULL)
        return measure_ms;
    if (next_to_go(agent) == NULL || !prepare_knows_tokens(agent))
        image_pulls_resume(agent);
    thing = first_due(agent);
    if (thing == NULL)
        return measure_ms;
    return MIN(measure_ms, thing->due_ms > now_ms ? thing->due_ms : now_ms + BUSY_MS);
}
