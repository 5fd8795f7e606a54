/* SPDX-License-Identifier: Apache-2.0 */
/* Which published URLs have passed a probe (docs/design/rollouts.md). A site is the name and path of such a
 * URL. Its record belongs to no unit, so it outlasts a rename, and a move to another application. Pure. */
#pragma once

#include "raftstore/registry/registry.h"
#include "raftstore/registry/route_table.h"

#define SITES_MAX (2 * (size_t)ROUTES_MAX)
/* A site that no unit has published for this long is a new one. A move may take two commands. */
#define SITE_KEPT_MS (UINT64_C(3600) * 1000)

struct registry_site {
    uint32_t schemes;         /* Those that have served: 1 << is_https. */
    uint32_t served, pages;   /* Those with 'is_served' and 'is_page' of struct site_state. */
    char *hash;               /* Of the last unit file that is known to have served it, or "". */
    char *unit;               /* That publishes it; "": none. */
    uint64_t dropped_wall_ms; /* Without a unit: since when. */
};

/* The site of one of the unit's URLs, if that URL has served, or replaces one with the other scheme that has.
 * Otherwise NULL. */
const struct registry_site *registry_site(const struct registry *registry, const struct registry_unit *unit,
                                          const struct published_url *url);

struct site_state {
    bool has_served; /* At some time. */
    bool is_served;  /* A copy has served it, and no rollout has found it failing since. */
    bool is_page;    /* A copy has given a page, and no rollout has found a status from 400 to 499 since. */
};

/* 'unit' may be a replica. */
struct site_state registry_site_state(const struct registry *registry, const struct registry_unit *unit,
                                      const struct published_url *url);
