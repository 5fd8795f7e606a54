/* SPDX-License-Identifier: Apache-2.0 */
/* Law 48: the problem site-down follows what the processes would respond (sim-pages.h). The simulation has no
 * visitors. */
#include <config.h>

#include "fleetd/scheduler/problems/outages.h"
#include "raftstore/registry/events/problems.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/sites.h"
#include "units/health/url_response.h"

#define SLACK_MS 15000u /* For reports, examinations, and the command that stores the problem. */
/* After this time, a machine has a response that it has requested since. */
#define NOTICED_MS (URL_PAUSE_MAX_MS + URL_RESPONSE_MAX_MS + SLACK_MS)

static struct {
    const char *unit;
    bool was_open;
    const struct sim_host *leader;
    uint64_t troubled_ms; /* A daemon has restarted, or the leader has changed. */
    uint64_t served_ms;   /* Until then, a good response may arrive; 0: none could yet. */
    uint64_t failed_ms;   /* When no process served last. */
} law;

void outages_law_begin(const char *unit)
{
    memset(&law, 0, sizeof law);
    law.unit = unit;
}

void outages_law_restarted(void)
{
    law.troubled_ms = sim.now_ms;
}

static bool note_page(const struct sim_page *page, uint64_t age_ms)
{
    if (sim_pages_are_down || age_ms < page->early_ms || !url_status_is_served(page->status))
        return false;
    law.served_ms = later_ms(law.served_ms, sim.now_ms + page->delay_ms);
    return true;
}

static void note_processes(void)
{
    bool is_served = false;
    uint64_t age_ms;

    for (unsigned i = 0; i < sim.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            const struct agent_ports surge = sim_surge_ports(&sim.hosts[i], unit->name);
            const char *text =
                surge.count > 0 ? sim_surge_text(&sim.hosts[i], surge.items[0].port, &age_ms) : NULL;

            if (text != NULL && text[0] != '\0')
                (void)note_page(sim_page_of(text), age_ms);
            if (unit->state == SIM_ACTIVE &&
                note_page(sim_page_of(sim_process_text(unit)), sim.now_ms - unit->active_ms))
                is_served = true;
        }
    if (!is_served)
        law.failed_ms = sim.now_ms;
}

static bool has_lasted(uint64_t since_ms, uint64_t ms)
{
    return sim.now_ms > later_ms(since_ms, law.troubled_ms) + ms;
}

void outages_law_look(void)
{
    const bool is_open = registry_problem(sim_truth(), "site-down", law.unit, "") != NULL;

    note_processes();
    if (sim_leader() != law.leader)
        law.troubled_ms = sim.now_ms;
    law.leader = sim_leader();
    if (law.was_open && !is_open && sim.now_ms > law.served_ms + SLACK_MS)
        sim_fail("law 48: site-down has ended, but no process serves");
    if (!is_open && law.served_ms != 0 && has_lasted(law.served_ms, NOTICED_MS + OUTAGE_CHANGING_MS))
        sim_fail("law 48: no process serves, and there is no problem site-down");
    if (is_open && has_lasted(law.failed_ms, NOTICED_MS))
        sim_fail("law 48: a process serves, and site-down does not end");
    sim_url_counts.outages += is_open && !law.was_open;
    law.was_open = is_open;
}
