/* SPDX-License-Identifier: Apache-2.0 */
/* The ports of the host that one copy of a unit with DynamicPort=yes or AllPorts=yes has. They are stored as
 * tokens of the prepare phase, "KEY=PORT", so the unit's file keeps them over a restart of fleetd. Pure. */
#pragma once

#include "fleetd/agent/agent.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "units/service.h"

#define PORTS_STEP "ports" /* The steps that own such tokens. */
#define SURGE_STEP "surge"

/* The host's port for an announced one; 0: there is none. */
unsigned port_map_find(const struct agent_ports *map, unsigned announced);
void port_map_add(struct agent_ports *map, unsigned announced, unsigned port);

/* The host's port for the first announced TCP port; 0: there is none. */
unsigned port_map_first_tcp(const struct agent_ports *map, const struct service_rules *rules);

/* Reads a token without its step's name. Returns false if it names no port. */
bool port_token_parse(const char *token, struct agent_port *ret);

/* The ports in the step's tokens ("STEP:TOKEN"). */
struct agent_ports port_map_of_tokens(const struct strlist *tokens, const char *step);

/* Adds $PORT and $PORT_NAME. */
void port_map_write(const struct agent_ports *map, const struct service_rules *rules,
                    struct written_unit *unit);

/* Whether the key is the number of an announced port. */
bool port_key_is_announced(unsigned key);

/* The service's variable with the host's port for PORT_KEY_GATE or a key with PORT_KEY_EXPOSED. The container
 * does not get it. The caller owns the name. */
char *port_key_variable(unsigned key);

/* Adds these variables. */
void port_map_write_unannounced(const struct agent_ports *map, struct written_unit *unit);
