/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the sockets of the HTTP server. Functions return a descriptor that the caller owns, or a
 * negative errno with a text. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/listen.h"

#define HTTP_NO_GROUP ((gid_t)-1)

/* Like listen_unix(), and gives the socket to 'group' (HTTP_NO_GROUP: fleetd's own). */
int http_listen_unix(const char *path, gid_t group, bool others, struct err *err);

/* Sets the group and mode of a socket file. Returns 0 or a negative errno. */
int http_unix_set_access(const char *path, gid_t group, bool others, struct err *err);

/* Returns HTTP_NO_GROUP if 'name' is "" or no group: then only root may connect. Reads the system's
 * databases, and so may block. */
gid_t http_find_group(const char *name);
