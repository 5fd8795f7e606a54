/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/agent/health/url_fetch.h. */
#include <config.h>

#include "tests/sim/sim-pages.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/agent/health/url_fetch.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-systemd.h"
#include "units/port_set.h"

const struct sim_page sim_pages[] = {
    {"quick", false, 200, 2, 0, 0},
    {"leisurely", false, 200, 800, 0, 0},
    {"slow", false, 200, 9000, 0, 0},
    {"slowest", false, 200, 50000, 0, 0},
    {"warm-up", false, 200, 2, 503, 12000},
    {"late-port", false, 200, 2, URL_STATUS_REFUSED, 12000},
    {"early-errors", false, 200, 2, 500, 12000},
    {"login", false, 302, 2, 0, 0},
    {"not-found", false, 404, 2, 0, 0},
    {"maintenance", false, 503, 2, 0, 0},
    {"error", true, 500, 2, 0, 0},
    {"slow-error", true, 500, 9000, 0, 0},
    {"error-after-warm-up", true, 500, 2, 503, 8000},
    {"bad-gateway", true, 502, 2, 0, 0},
    {"hangs", true, URL_STATUS_TIMED_OUT, URL_RESPONSE_MAX_MS, 0, 0},
    {"loop", true, URL_STATUS_LOOP, 40, 0, 0},
};
const size_t sim_page_count = ARRAY_SIZE(sim_pages);
bool sim_pages_are_down;
const struct sim_page *(*sim_page_script)(const struct sim_host *host, const struct sim_page *page);

const struct sim_page *sim_page_of(const char *text)
{
    const char *name = strstr(text, SIM_PAGE);
    size_t size;

    if (name == NULL)
        return &sim_pages[0];
    name += strlen(SIM_PAGE);
    size = strspn(name, "abcdefghijklmnopqrstuvwxyz-");
    for (size_t i = 0; i < sim_page_count; i++)
        if (strlen(sim_pages[i].name) == size && str_has_prefix(name, sim_pages[i].name))
            return &sim_pages[i];
    sim_fail("a unit file has an unknown " SIM_PAGE);
}

static bool has_port(const struct sim_unit *unit, unsigned port)
{
    for (size_t i = 0; i < unit->running_ports.count; i++)
        if (unit->running_ports.items[i].port == port)
            return true;
    return unit->running_ports.count == 0 &&
           port_set_of_number(&sim_rules(unit->running_hash, unit->name)->service, port, false) != 0;
}

const struct sim_page *sim_page_at(const struct sim_host *host, unsigned port, uint64_t *ret_age_ms)
{
    const char *text;

    if (host->systemd == NULL)
        return NULL;
    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        if (unit->running && unit->state == SIM_ACTIVE && has_port(unit, port)) {
            *ret_age_ms = sim.now_ms - unit->active_ms;
            return sim_page_of(sim_process_text(unit));
        }
    text = sim_surge_text(host, port, ret_age_ms);
    return text != NULL ? sim_page_of(text) : NULL;
}

/* ---- fleetd/agent/health/url_fetch.h ---- */

struct url_fetch {
    unsigned status;
    url_fetch_done *done; /* NULL: it is cancelled. */
    void *data;
};

static void on_response(void *data, bool lost)
{
    const struct url_fetch fetch = *(struct url_fetch *)data;

    free(data);
    if (!lost && fetch.done != NULL)
        fetch.done(sim_pages_are_down && fetch.status == 200 ? 500 : fetch.status, fetch.data);
}

struct url_fetch *url_fetch_start(uv_loop_t *loop, const char *address, struct visit *visit,
                                  url_fetch_done *done, void *data)
{
    struct url_fetch *fetch = NEW0(struct url_fetch);
    uint64_t age_ms, delay_ms = 1;
    const struct sim_page *page = sim_page_at(loop->data, visit->route->port, &age_ms);

    if (page != NULL && sim_page_script != NULL)
        page = sim_page_script(loop->data, page);
    *fetch = (struct url_fetch){URL_STATUS_REFUSED, done, data};
    if (page != NULL && sim_pages_are_down) {
        fetch->status = 500;
    } else if (page != NULL && age_ms < page->early_ms) {
        fetch->status = page->early_status;
    } else if (page != NULL) {
        fetch->status = page->status;
        delay_ms = page->delay_ms;
    }
    visit_done(visit);
    sim_after(delay_ms, SIM_FLEETD, loop->data, on_response, fetch);
    return fetch;
}

void url_fetch_cancel(struct url_fetch *fetch)
{
    if (fetch != NULL)
        fetch->done = NULL;
}

int url_fetch_connect(const char *address, unsigned port)
{
    return -ECONNREFUSED;
}
