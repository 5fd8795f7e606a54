/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by sites.c, which releases one published unit again and again, law-urls.c and law-outages.c. */
#pragma once

#include "tests/sim/sim-pages.h"
#include "tests/sim/swarm/swarm.h"

#define SITE_URL "http://site.test"

struct site_shape {
    const char *unit;
    unsigned replicas; /* 0: it is no template. */
    bool is_global, is_pinned, is_dynamic;
    bool starts_first; /* A second copy always fits. */
    bool rolls_back;
    uint64_t time_to_serve_ms;
};

void urls_law_begin(const struct site_shape *shape);
/* A user is about to apply this page. The unit file has ROUND=, with this number. */
void urls_law_release(unsigned round, const struct sim_page *page);
/* A fleetd has restarted, which begins the time to serve of its copies again. */
void urls_law_restarted(void);
void urls_law_look(void);
/* No rollout is running any more. */
void urls_law_at_rest(void);

void outages_law_begin(const char *unit);
void outages_law_restarted(void);
void outages_law_look(void);
