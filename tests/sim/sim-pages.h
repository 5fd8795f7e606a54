/* SPDX-License-Identifier: Apache-2.0 */
/* What a simulated process responds for its URLs. Its unit file says so with SIM_PAGE and the name of a kind.
 * Without that, it gives a page at once. */
#pragma once

#include "tests/sim/sim.h"

#define SIM_PAGE "PAGE="

struct sim_page {
    const char *name;
    bool is_broken;        /* A release with it must fail. */
    unsigned status;       /* As in units/health/url_response.h. */
    uint64_t delay_ms;     /* Of each response. */
    unsigned early_status; /* It responds with this for 'early_ms' after its start. */
    uint64_t early_ms;
};

extern const struct sim_page sim_pages[];
extern const size_t sim_page_count;
extern bool sim_pages_are_down; /* Another unit has failed, so all processes respond with 500. */
/* Lets a script choose the page of each request, given the one of the process. NULL: no script does. */
extern const struct sim_page *(*sim_page_script)(const struct sim_host *host, const struct sim_page *page);

const struct sim_page *sim_page_of(const char *text);
/* The page of the unit or surge copy with this port on the host; NULL: nothing listens. *ret_age_ms: for how
 * long it has been active. */
const struct sim_page *sim_page_at(const struct sim_host *host, unsigned port, uint64_t *ret_age_ms);
