/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/entry_step.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/ports/listener.h"

#define POLL_MS 100u
/* A proxy that has the port for longer keeps it. The unit's start then says why. */
#define RELEASE_MS 20000u

static bool applies(const struct preparation *p)
{
    return service_taken_count(&p->requirements->service) > 0;
}

/* Whether a socket of this unit, or of one that it reloads, listens on the port. */
static bool loader_has_port(const struct local_unit *loader, unsigned port)
{
    _cleanup_(strlist_done) struct strlist parts = {0};

    publish_add_proxy_parts(loader->name, revision_file(loader->written), &parts);
    for (size_t i = 0; i < parts.count; i++)
        if (port_listener_exactly(port, parts.items[i]) == LISTENER_OWN)
            return true;
    return false;
}

static bool proxy_has_port(const struct preparation *p, unsigned port)
{
    if (port_listener_exactly(port, p->name) != LISTENER_STRANGER)
        return false;
    for (const struct local_unit *unit = p->agent->units; unit != NULL; unit = unit->hh.next)
        if (revision_contains(unit->written, "ProxyRules") && loader_has_port(unit, port))
            return true;
    return false;
}

/* The state is the end of the wait. */
static enum prepare_result await_port(struct preparation *p, void **state, unsigned port)
{
    const uint64_t now_ms = uv_now(p->agent->loop), end_ms = now_ms + RELEASE_MS;

    if (*state == NULL)
        *state = xmemdup(&end_ms, sizeof end_ms);
    if (now_ms >= *(const uint64_t *)*state)
        return PREPARE_DONE;
    prepare_wake_in(p, POLL_MS);
    return prepare_wait(p, "waiting for the proxy to give up port %u", port);
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    const struct service_rules *rules = &p->requirements->service;

    if (p->unit == NULL || p->is_carried_out || !assignment_launches(p->assignment))
        return PREPARE_DONE;
    for (size_t i = 0; i < service_taken_count(rules); i++) {
        const struct announced_port *taken = service_taken(rules, i);

        if (!taken->udp && proxy_has_port(p, taken->port))
            return await_port(p, state, taken->port);
    }
    return PREPARE_DONE;
}

static void release(struct preparation *p, void *state)
{
    free(state);
}

const struct prepare_step prepare_entry_step = {
    .name = "entry", .applies = applies, .prepare = prepare, .release = release};
