/* SPDX-License-Identifier: Apache-2.0 */
/* The routes by which a client may reach its cluster: from --endpoint and --tunnel, or from a remembered
 * cluster. Nothing is opened here: api.c tries them. */
#pragma once

#include <jansson.h>

#include "fleetctl/client/endpoint.h"
#include "fleetctl/options.h"

struct api_route {
    struct endpoint endpoint; /* Its 'where' names the tunnel, too. */
    char *tunnel;             /* The host for ssh; NULL: none. */
};

/* All zero is an empty one. */
struct api_routes {
    struct api_route *items; /* At least one. */
    size_t count;
    char *cluster_id;   /* Hosts of other clusters are skipped; NULL: it is not known yet. */
    char *cluster_name; /* NULL: the routes are not from a remembered cluster. */
    bool has_tls;
};

/* The caller ends *ret in any case. */
int api_routes_find(const struct ctl_options *o, struct api_routes *ret, struct err *err);
void api_routes_done(struct api_routes *routes);

/* Later clients begin with the preferred route, and so do not wait for the same dead host. For a remembered
 * cluster, that includes later commands. */
size_t api_routes_first(const struct api_routes *routes);
void api_routes_prefer(const struct api_routes *routes, size_t index);

/* Fails with -ENOLINK if a host's response to GET /status shows that it is no member of the cluster.
 * Otherwise its cluster is the wanted one from now on. */
int api_routes_check_member(struct api_routes *routes, const char *where, const json_t *status,
                            struct err *err);

/* For a command that acts on the host that it reaches: leaves only one route in the options, or fails. */
int api_routes_require_one(struct ctl_options *o, struct err *err);
