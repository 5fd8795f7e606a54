/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/port_map.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/text.h"

unsigned port_map_find(const struct agent_ports *map, unsigned announced)
{
    for (size_t i = 0; i < map->count; i++)
        if (map->items[i].announced == announced)
            return map->items[i].port;
    return 0;
}

void port_map_add(struct agent_ports *map, unsigned announced, unsigned port)
{
    if (map->count < ARRAY_SIZE(map->items))
        map->items[map->count++] = (struct agent_port){announced, port};
}

unsigned port_map_first_tcp(const struct agent_ports *map, const struct service_rules *rules)
{
    for (size_t i = 0; i < rules->port_count; i++)
        if (!rules->ports[i].udp)
            return port_map_find(map, rules->ports[i].port);
    return 0;
}

bool port_token_parse(const char *token, struct agent_port *ret)
{
    const char *equals = strchr(token, '=');

    return equals != NULL && text_number(token, equals, PORT_KEY_EXPOSED + UINT16_MAX, &ret->announced) &&
           text_number(equals + 1, equals + strlen(equals), UINT16_MAX, &ret->port);
}

struct agent_ports port_map_of_tokens(const struct strlist *tokens, const char *step)
{
    const size_t size = strlen(step);
    struct agent_ports map = {0};
    struct agent_port found;

    for (size_t i = 0; i < tokens->count; i++)
        if (strncmp(tokens->items[i], step, size) == 0 && tokens->items[i][size] == ':' &&
            port_token_parse(tokens->items[i] + size + 1, &found))
            port_map_add(&map, found.announced, found.port);
    return map;
}

void port_map_write(const struct agent_ports *map, const struct service_rules *rules,
                    struct written_unit *unit)
{
    for (size_t i = 0; i < rules->port_count; i++) {
        const unsigned port = port_map_find(map, rules->ports[i].port);
        _cleanup_(freep) char *name = service_port_variable(&rules->ports[i]);

        if (i == 0)
            written_unit_add(unit, "Service", "Environment", "PORT=%u", port);
        if (rules->ports[i].name[0] != '\0')
            written_unit_add(unit, "Service", "Environment", "%s=%u", name, port);
    }
}

bool port_key_is_announced(unsigned key)
{
    return key != PORT_KEY_GATE && key < PORT_KEY_EXPOSED;
}

char *port_key_variable(unsigned key)
{
    return key == PORT_KEY_GATE ? xstrdup("FLEET_GATE")
                                : xasprintf("FLEET_UDP_%u", service_exposed_port(key));
}

void port_map_write_unannounced(const struct agent_ports *map, struct written_unit *unit)
{
    for (size_t i = 0; i < map->count; i++) {
        const unsigned key = map->items[i].announced;
        _cleanup_(freep) char *name = NULL;

        if (port_key_is_announced(key))
            continue;
        name = port_key_variable(key);
        written_unit_add(unit, "Service", "Environment", "%s=%u", name, map->items[i].port);
    }
}
