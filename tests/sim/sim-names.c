/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/worker/discovery/names_socket.h and fleetd/agent/files/environment.h: no host has a DNS
 * server, and no unit has Needs=. */
#include <config.h>

#include "fleetd/agent/files/environment.h"
#include "fleetd/worker/discovery/names_socket.h"

int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *callbacks,
                     void *data, struct names_socket **ret, struct err *err)
{
    *ret = NULL;
    return 0;
}

void names_socket_close(struct names_socket *socket, void (*done)(void *data), void *data)
{
    done(data);
}

void names_socket_send(struct names_socket *socket, const uint8_t *bytes, size_t size)
{
}

void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size)
{
}

enum names_role names_client_role(const struct names_client *client)
{
    return NAMES_ROLE_ROOT;
}

void **names_client_data(struct names_client *client)
{
    return NULL;
}

/* ---- fleetd/agent/files/environment.h ---- */

bool agent_environment_exists(const char *directory, const char *unit)
{
    return false;
}

int agent_environment_write(const char *directory, const char *unit, const char *text, struct err *err)
{
    return 0;
}

void agent_environment_remove(const char *directory, const char *unit)
{
}
