/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/sweep.h"

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/containers/pull.h"
#include "fleetd/agent/prepare/tokens.h"

#define BUSY_MS  1000u
#define RETRY_MS (10u * 60 * 1000)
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
        if (owned_is_used(thing, used)) {
            thing->due_ms = 0;
        } else if (thing->due_ms == 0) {
            thing->due_ms = uv_now(agent->loop) + (is_image(thing)     ? SWEEP_IMAGE_DELAY_MS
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

/* The thing to remove now, or NULL. A thing can get a user at any time, and a pull may be about to find it.
 */
static struct owned_thing *choose(struct agent *agent)
{
    _cleanup_(strlist_done) struct strlist used = {0};
    struct owned_thing *thing = first_due(agent);

    if (thing == NULL || thing->due_ms > uv_now(agent->loop) || agent->podman.pulls != NULL ||
        !prepare_knows_tokens(agent))
        return NULL;
    prepare_used_tokens(agent, CONTAINER_STEP, &used);
    sweep_collect(agent, &used);
    return thing->due_ms != 0 ? thing : NULL;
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
        thing = first_due(agent);
    if (is_done && !agent->podman.sweep_removes) {
        on_listed(agent, text);
    } else if (is_done && thing != NULL) {
        log_info("Removed the %s %s from Podman: no unit needs it", kind_of(thing), name_of(thing));
        owned_forget(agent, thing);
    } else if (thing != NULL) {
        log_info("Cannot remove the %s %s from Podman, and will try again: %s", kind_of(thing),
                 name_of(thing), text);
        thing->due_ms = uv_now(agent->loop) + RETRY_MS;
    }
}

uint64_t sweep_advance(struct agent *agent)
{
    const uint64_t now_ms = uv_now(agent->loop);
    const struct owned_thing *thing;

    if (agent->podman.sweep != NULL) {
        _cleanup_(freep) char *copy = NULL;
        const char *text;
        const enum prepare_result result = podman_task_result(agent->podman.sweep, &text);

        if (result == PREPARE_WAITING)
            return UINT64_MAX;
        copy = xstrdup(text);
        podman_task_free(TAKE_PTR(agent->podman.sweep));
        on_end(agent, result == PREPARE_DONE, copy);
    }
    if (agent->podman.sweep == NULL && agent->podman.version[0] != '\0' && choose(agent) != NULL)
        list_images(agent);
    thing = first_due(agent);
    if (agent->podman.sweep != NULL || thing == NULL)
        return UINT64_MAX;
    return thing->due_ms > now_ms ? thing->due_ms : now_ms + BUSY_MS;
}
