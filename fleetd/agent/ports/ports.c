/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/ports.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_probe.h"
#include "fleetd/agent/prepare/tokens.h"

static void update_pool(struct agent *agent)
{
    _cleanup_(strlist_done) struct strlist tokens = {0};
    _cleanup_(freep) unsigned *ports = NULL;
    struct agent_port found;
    size_t count = 0;

    prepare_used_tokens(agent, PORTS_STEP, &tokens);
    prepare_used_tokens(agent, SURGE_STEP, &tokens);
    ports = xcalloc(tokens.count, sizeof *ports);
    for (size_t i = 0; i < tokens.count; i++)
        if (port_token_parse(tokens.items[i], &found))
            ports[count++] = found.port;
    port_pool_set_taken(&agent->port_pool, ports, count);
}

/* The search begins anywhere, because a new fleetd does not know which ports were freed last. */
static unsigned take_port(struct agent *agent)
{
    if (agent->port_pool.count == 0) {
        port_check_range(agent->first_port, agent->last_port);
        port_pool_init(&agent->port_pool, agent->first_port, agent->last_port, uv_hrtime() / 1000);
        update_pool(agent);
    }
    return port_pool_take(&agent->port_pool, port_is_free);
}

static enum prepare_result complete_key(struct preparation *p, struct agent_ports *map, unsigned key)
{
    unsigned port = port_map_find(map, key);
    _cleanup_(freep) char *token = NULL;

    if (port == 0) {
        port = take_port(p->agent);
        if (port == 0)
            return prepare_fail(p, "no port from %u to %u is free (dynamic_ports in fleet.conf)",
                                p->agent->first_port, p->agent->last_port);
        port_map_add(map, key, port);
    }
    token = xasprintf("%u=%u", key, port);
    prepare_use(p, token);
    return PREPARE_DONE;
}

enum prepare_result ports_complete(struct preparation *p, struct agent_ports *map)
{
    const struct service_rules *rules = &p->requirements->service;
    enum prepare_result result = PREPARE_DONE;

    for (size_t i = 0; i < rules->port_count && result == PREPARE_DONE; i++)
        result = complete_key(p, map, rules->ports[i].port);
    return result;
}

enum prepare_result ports_complete_unannounced(struct preparation *p, struct agent_ports *map)
{
    unsigned keys[1 + EXPOSED_PORTS_MAX];
    const size_t count = p->requirements->service.all_ports ? container_list_port_keys(&p->tokens, keys) : 0;
    enum prepare_result result = PREPARE_DONE;

    for (size_t i = 0; i < count && result == PREPARE_DONE; i++)
        result = complete_key(p, map, keys[i]);
    return result;
}

/* ---- the step for DynamicPort= ---- */

static bool applies(const struct preparation *p)
{
    return p->requirements->service.dynamic && str_has_suffix(p->name, ".service");
}

/* The ports that the unit has. Before a new start, it gives up those that another program has taken. */
static struct agent_ports present_ports(const struct preparation *p)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    struct agent_ports present, kept = {0};
    bool starts;

    if (unit == NULL)
        return kept;
    present =
        port_map_of_tokens(revision_tokens(unit->wanted != NULL ? unit->wanted : unit->written), PORTS_STEP);
    starts = !p->is_carried_out && unit->state.known &&
             (agent_unit_is_down(unit) || sub_state_is_auto_restart(unit->state.sub));
    for (size_t i = 0; i < present.count; i++)
        if (!starts || port_listener(present.items[i].port, p->name) == LISTENER_NONE)
            port_map_add(&kept, present.items[i].announced, present.items[i].port);
    return kept;
}

static struct agent_ports *map_of_state(const struct preparation *p, void **state)
{
    if (*state == NULL) {
        const struct agent_ports present = present_ports(p);

        *state = xmemdup(&present, sizeof present);
    }
    return *state;
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    return ports_complete(p, map_of_state(p, state));
}

static void release(struct preparation *p, void *state)
{
    free(state);
}

static void write_variables(const struct preparation *p, const void *state, struct written_unit *unit)
{
    port_map_write(state, &p->requirements->service, unit);
}

static void collect(struct agent *agent, const struct strlist *used)
{
    if (agent->port_pool.count > 0)
        update_pool(agent);
}

const struct prepare_step prepare_ports_step = {.name = PORTS_STEP,
                                                .applies = applies,
                                                .prepare = prepare,
                                                .release = release,
                                                .write = write_variables,
                                                .collect = collect};

/* ---- the step for AllPorts= ---- */

static bool has_all_ports(const struct preparation *p)
{
    return p->requirements->service.all_ports && p->requirements->quadlet != NULL;
}

static enum prepare_result prepare_unannounced(struct preparation *p, void **state)
{
    return ports_complete_unannounced(p, map_of_state(p, state));
}

/* The state may also have the ports of an earlier image. */
static void write_unannounced(const struct preparation *p, const void *state, struct written_unit *unit)
{
    const struct agent_ports used = port_map_of_tokens(&p->tokens, PORTS_STEP);

    port_map_write_unannounced(&used, unit);
}

const struct prepare_step prepare_all_ports_step = {.name = PORTS_STEP,
                                                    .applies = has_all_ports,
                                                    .prepare = prepare_unannounced,
                                                    .release = release,
                                                    .write = write_unannounced};
