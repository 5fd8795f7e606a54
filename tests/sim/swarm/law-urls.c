/* SPDX-License-Identifier: Apache-2.0 */
/* Law 47: a release is judged by its URL. The law knows what each process responds (sim-pages.h), and reads
 * none of fleet's records of sites. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/scheduler/state.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/sites.h"
#include "units/health/url_response.h"

#define ROUNDS_MAX 16u
#define SETTLED_MS 3000u  /* After this time, a machine knows that its copy responds. */
#define SLACK_MS   10000u /* For a change of leader, and for a slow clock. */

struct sim_url_counts sim_url_counts;

struct release {
    const struct sim_page *page;
    bool was_served; /* Before it, for certain. */
    bool was_down;   /* The same for the opposite. */
};

static struct {
    struct site_shape shape;
    struct release releases[ROUNDS_MAX];
    uint64_t restarted_ms;
} law;

static const struct release *release_of(const char *text)
{
    const unsigned long round = strtoul(strstr(text, "ROUND=") + strlen("ROUND="), NULL, 10);

    return &law.releases[round % ROUNDS_MAX];
}

void urls_law_begin(const struct site_shape *shape)
{
    memset(&law, 0, sizeof law);
    law.shape = *shape;
}

void urls_law_restarted(void)
{
    law.restarted_ms = sim.now_ms;
}

/* Whether a process has served the URL for long enough that fleet must know it. */
static bool is_served(void)
{
    for (unsigned i = 0; i < sim.host_count && !sim_pages_are_down; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            const struct sim_page *page =
                unit->state == SIM_ACTIVE ? sim_page_of(sim_process_text(unit)) : NULL;

            if (page != NULL && url_status_is_served(page->status) &&
                sim.now_ms - later_ms(unit->active_ms, law.restarted_ms) >
                    page->early_ms + page->delay_ms + SETTLED_MS)
                return true;
        }
    return false;
}

void urls_law_release(unsigned round, const struct sim_page *page)
{
    law.releases[round % ROUNDS_MAX] = (struct release){
        .page = page,
        .was_served = is_served() && sim_running_rollout() == NULL,
        .was_down = sim_pages_are_down,
    };
}

/* ---- the history ---- */

static void check_revision(const struct registry_revision *revision)
{
    const struct release *release = release_of(revision->content->text);
    const char *name = release->page->name;
    const bool has_failed = revision->state == ROLLOUT_PAUSED || revision->state == ROLLOUT_FAILED;

    if (release->page->is_broken && revision->healthy)
        sim_fail("law 47: revision %u (%s) counts as healthy", revision->number, name);
    if (release->page->is_broken && revision->back)
        sim_fail("law 47: revision %u returns to a broken one (%s)", revision->number, name);
    if (release->page->is_broken && release->was_served && revision->state == ROLLOUT_DONE)
        sim_fail("law 47: revision %u (%s) is rolled out", revision->number, name);
    if (!has_failed || strstr(revision->reason, SITE_URL) == NULL)
        return;
    if (!release->page->is_broken)
        sim_fail("law 47: revision %u (%s) has failed: %s", revision->number, name, revision->reason);
    if (release->was_down)
        sim_fail("law 47: revision %u has failed by a URL that failed before it", revision->number);
}

/* For how long the oldest copy or surge copy of the release has been active. */
static uint64_t age_of(const struct release *release)
{
    uint64_t oldest_ms = 0, age_ms;

    for (unsigned i = 0; i < sim.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            const struct agent_ports surge = sim_surge_ports(&sim.hosts[i], unit->name);
            const char *text =
                surge.count > 0 ? sim_surge_text(&sim.hosts[i], surge.items[0].port, &age_ms) : NULL;

            if (text != NULL && text[0] != '\0' && release_of(text) == release)
                oldest_ms = later_ms(oldest_ms, age_ms);
            if (unit->state == SIM_ACTIVE && release_of(sim_process_text(unit)) == release)
                oldest_ms = later_ms(oldest_ms, sim.now_ms - unit->active_ms);
        }
    return oldest_ms;
}

/* The verdict comes at the end of the time to serve, under any leader. */
static void check_time(const struct registry_revision *rollout)
{
    const struct release *release = release_of(rollout->content->text);
    const uint64_t delay_ms = release->page->delay_ms;
    uint64_t time_ms = later_ms(law.shape.time_to_serve_ms, delay_ms);

    if (rollout->state != ROLLOUT_RUNNING || !release->page->is_broken || !release->was_served)
        return;
    if (release->page->status != URL_STATUS_TIMED_OUT)
        time_ms += delay_ms;
    if (earlier_ms(age_of(release), sim.now_ms - law.restarted_ms) > time_ms + SLACK_MS)
        sim_fail("law 47: revision %u (%s) has no verdict in time", rollout->number, release->page->name);
}

/* ---- the copies ---- */

static bool must_fail(const char *text)
{
    return release_of(text)->page->is_broken && release_of(text)->was_served;
}

static void check_processes(void)
{
    unsigned counts[ROUNDS_MAX] = {0};

    for (unsigned i = 0; i < sim.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            const char *text = unit->state == SIM_ACTIVE ? sim_process_text(unit) : NULL;

            if (text != NULL && must_fail(text) && ++counts[release_of(text) - law.releases] > 1)
                sim_fail("law 47: a second copy runs the page %s", release_of(text)->page->name);
        }
}

/* A leader sends no records before it has heard from the machines. */
static bool has_heard_all(const struct sim_host *leader)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (!sim.hosts[i].is_copy &&
            scheduler_machine_state(leader->scheduler, sim.hosts[i].machine_id) == MACHINE_EXPECTED)
            return false;
    return true;
}

/* A release that does not have to fail may break the site. While the site is down, no copy is better than
 * another. */
static bool may_list_broken(const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->revision_count; i++) {
        const struct release *release = release_of(unit->revisions[i].content->text);

        if (release->was_down || (release->page->is_broken && !release->was_served))
            return true;
    }
    return false;
}

static void check_records(const struct sim_host *leader)
{
    Fleet__ServiceRecord *record = scheduler_service(leader->scheduler, "web");
    const struct sim_page *broken = NULL;
    uint64_t age_ms;

    for (size_t i = 0; i < record->n_instances; i++) {
        const Fleet__ServiceInstance *instance = record->instances[i];
        const struct sim_page *page =
            sim_page_at(sim_host_by_id(instance->machine_id), instance->ports[0]->port, &age_ms);

        if (page != NULL && page->is_broken)
            broken = page;
    }
    fleet__service_record__free_unpacked(record, NULL);
    if (broken != NULL)
        sim_fail("law 47: visitors get the page %s, despite start-first", broken->name);
}

void urls_law_look(void)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), law.shape.unit);
    const struct sim_host *leader = sim_leader();

    if (unit == NULL)
        return;
    for (size_t i = 0; i < unit->revision_count; i++)
        check_revision(&unit->revisions[i]);
    check_time(registry_newest_revision(unit));
    check_processes();
    if (law.shape.starts_first && leader != NULL && sim_fleetd_acts(leader) && has_heard_all(leader) &&
        !may_list_broken(unit))
        check_records(leader);
}

void urls_law_at_rest(void)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), law.shape.unit);
    const struct registry_revision *newest = registry_newest_revision(unit);
    const struct release *release = release_of(newest->content->text);

    if (!release->page->is_broken && newest->state != ROLLOUT_DONE)
        sim_fail("law 47: revision %u (%s) is not rolled out: %s", newest->number, release->page->name,
                 newest->reason);
    if (!release->page->is_broken && !newest->healthy && !sim_pages_are_down && !release->was_down)
        sim_fail("law 47: revision %u (%s) does not count as healthy", newest->number, release->page->name);
    sim_url_counts.rollbacks += newest->back;
    sim_url_counts.pauses += newest->state == ROLLOUT_PAUSED;
    sim_url_counts.repairs += release->was_down && release->page->is_broken;
}
