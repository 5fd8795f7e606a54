/* SPDX-License-Identifier: Apache-2.0 */
/* The route table: the value of the credential CREDENTIAL_ROUTES, as it follows from the units' Publish= and
 * the service addresses. It has sorted lines such as
 *
 *      https shop.example.com /api web 10.96.3.7 8080
 *      https www.example.com / web 10.96.3.7 8080 redirect=https://example.com
 *      https wiki.example.com / wiki 10.96.3.8 80 guarded
 *      tcp :2222 / git 10.96.3.9 22
 *      allow wiki /admin 192.0.2.0/24,2001:db8::1
 *      password wiki / staff
 *      closed wiki
 *
 * If several services claim a name and path (route_claims.h), the one in the present table keeps it. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* The table must fit into one credential, even if every line has the maximum length. */
#define ROUTES_MAX 500u

/* Grows whenever registry_route_table() may have changed. It is not replicated. */
uint64_t registry_route_changes(const struct registry *registry);

/* The table that the credential is to have. The caller owns it. */
char *registry_route_table(const struct registry *registry);

/* Whether the credential has a route from the URL to the service. */
bool registry_has_route(const struct registry *registry, const struct published_url *url,
                        const char *service);

/* A bit for each enum proxy_rule that a stored or running revision has. */
unsigned route_rules_claimed(const struct registry *registry);
