/* SPDX-License-Identifier: Apache-2.0 */
/* A seed with one published unit. Its user applies good and broken releases, also in a hurry, and while
 * another unit has taken the site down. Meanwhile the leader changes, and daemons restart. law-urls.c has the
 * law. */
#include <config.h>

#include "tests/sim/swarm/sites.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/scheduler/state.h"
#include "tests/sim/sim-swarm.h"
#include "units/health/url_response.h"

#define DEEDS_MAX   8u
#define HOSTS       3u
#define START_MS    8000u /* By then all hosts have joined. */
#define LOOK_MS     200u
#define ROLLOUT_MS  (15 * 60000u)
#define PAUSE_MS    16000u /* Between two releases: longer than a warm-up. */
#define SHORT_START "20"   /* A TimeoutStartSec= that is longer than each warm-up. */

enum trouble { TROUBLE_NONE, TROUBLE_TRANSFER, TROUBLE_LEADER_DIES, TROUBLE_DAEMON_DIES, TROUBLE_COUNT };

struct deed {
    const struct sim_page *page;
    bool is_down;    /* The site fails from before the release until its rollout has ended. */
    bool is_hurried; /* The next release follows at the time of the trouble. */
    enum trouble trouble;
    uint64_t trouble_ms;
    unsigned host;
};

static struct {
    struct site_shape shape;
    struct deed deeds[DEEDS_MAX];
    size_t count;
} site;

/* ---- the plan ---- */

static void draw_shape(struct site_shape *shape, uint64_t *chance)
{
    const uint64_t kind = swarm_draw(chance, 5);

    shape->replicas = kind < 2 ? 2 + (unsigned)swarm_draw(chance, 2) : 0;
    shape->is_global = kind == 2;
    shape->unit = shape->replicas > 0 ? "web@.service" : "web.service";
    shape->is_pinned = !shape->is_global && swarm_draw(chance, 3) == 0;
    shape->starts_first = !shape->is_global && swarm_draw(chance, 3) > 0;
    shape->is_dynamic = kind <= 2 || shape->is_pinned || swarm_draw(chance, 2) == 0;
    shape->rolls_back = swarm_draw(chance, 2) == 0;
    shape->time_to_serve_ms = swarm_draw(chance, 4) == 0 ? TIME_TO_SERVE_DEFAULT_MS : 20000;
}

size_t sim_sites_plan(uint64_t seed)
{
    uint64_t chance = seed * 0x2545f4914f6cdd1du;

    memset(&site, 0, sizeof site);
    draw_shape(&site.shape, &chance);
    site.count = 2 + swarm_draw(&chance, DEEDS_MAX - 3);
    for (size_t i = 0; i < site.count; i++) {
        struct deed *deed = &site.deeds[i];

        deed->page = &sim_pages[swarm_draw(&chance, sim_page_count)];
        deed->is_down = swarm_draw(&chance, 8) == 0;
        deed->is_hurried = !deed->is_down && swarm_draw(&chance, 8) == 0;
        deed->trouble = (enum trouble)swarm_draw(&chance, TROUBLE_COUNT);
        deed->trouble_ms = swarm_draw(&chance, swarm_draw(&chance, 2) == 0 ? 2000 : 25000);
        deed->host = (unsigned)swarm_draw(&chance, HOSTS);
    }
    return site.count;
}

char *sim_sites_describe(size_t index)
{
    static const char *const troubles[] = {"nothing", "a new leader", "the leader's death",
                                           "a daemon's death"};
    const struct deed *deed = &site.deeds[index];

    return xasprintf("%3zu. apply %s%s; after %.3f s %s%s", index, deed->page->name,
                     deed->is_down ? " to a failing site" : "", (double)deed->trouble_ms / 1000,
                     troubles[deed->trouble], deed->is_hurried ? ", and the next release" : "");
}

/* ---- the run ---- */

static struct unit_file *draw_file(unsigned round, const struct sim_page *page)
{
    const struct site_shape *shape = &site.shape;
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct unit_file *file;

    strbuf_addf(&text, "[Service]\nExecStart=/bin/work\nEnvironment=ROUND=%u " SIM_PAGE "%s\n", round,
                page->name);
    if (shape->time_to_serve_ms != TIME_TO_SERVE_DEFAULT_MS)
        strbuf_add(&text, "TimeoutStartSec=" SHORT_START "\n");
    strbuf_add(&text, "[X-Fleet]\nUpdateWatchSec=2s\nAnnounce=80\nPublish=" SITE_URL "\n");
    if (shape->replicas > 0)
        strbuf_addf(&text, "Replicas=%u\n", shape->replicas);
    if (shape->is_global)
        strbuf_add(&text, "Global=true\n");
    if (shape->is_pinned)
        strbuf_addf(&text, "MachineID=%s\n", sim.hosts[1].machine_id);
    if (shape->is_dynamic)
        strbuf_add(&text, "DynamicPort=yes\n");
    if (shape->starts_first)
        strbuf_add(&text, "UpdateOrder=start-first\n");
    if (shape->rolls_back)
        strbuf_add(&text, "UpdateOnFailure=rollback\n");
    if (unit_file_parse(text.text, strlen(text.text), &file, NULL) < 0)
        sim_fail("a drawn unit file is not valid");
    return file;
}

static void run_for(uint64_t ms)
{
    for (const uint64_t end_ms = sim.now_ms + ms; sim.now_ms < end_ms;) {
        sim_run_until(earlier_ms(sim.now_ms + LOOK_MS, end_ms));
        urls_law_look();
        outages_law_look();
    }
}

static bool has_calm_leader(void)
{
    for (unsigned i = 0; i < HOSTS; i++)
        if (sim_leader() == NULL ||
            scheduler_machine_state(sim_leader()->scheduler, sim.hosts[i].machine_id) != MACHINE_READY)
            return false;
    return true;
}

static void await(bool (*is_true)(void), const char *what)
{
    const uint64_t end_ms = sim.now_ms + ROLLOUT_MS;

    while (!is_true()) {
        if (sim.now_ms > end_ms)
            sim_fail("law 47: %s", what);
        run_for(LOOK_MS);
    }
}

static void apply(unsigned round, const struct sim_page *page)
{
    _cleanup_(unit_file_freep) struct unit_file *file = draw_file(round, page);
    json_t *reply;

    await(has_calm_leader, "the cluster has no leader");
    urls_law_release(round, page);
    reply = swarm_ask("POST", "units",
                      json_pack("{s:[{s:s, s:b, s:s, s:o}]}", "units", "name", site.shape.unit, "apply", 1,
                                "desiredState", "launched", "options", swarm_options_of(file)));
    if (reply == NULL)
        sim_fail("a release is refused");
    json_decref(reply);
}

static void make_trouble(const struct deed *deed)
{
    struct sim_host *host = deed->trouble == TROUBLE_DAEMON_DIES ? &sim.hosts[deed->host] : sim_leader();

    if (deed->trouble == TROUBLE_NONE || host == NULL)
        return;
    if (deed->trouble == TROUBLE_TRANSFER) {
        sim_member_transfer(host, NULL);
        return;
    }
    sim_fleetd_kill(host);
    run_for(1000);
    sim_fleetd_start(host);
    urls_law_restarted();
    outages_law_restarted();
}

static bool has_no_rollout(void)
{
    return sim_running_rollout() == NULL;
}

static void rest(void)
{
    await(has_no_rollout, "a rollout does not end");
    run_for(PAUSE_MS);
    await(has_no_rollout, "a rollout does not end");
    urls_law_at_rest();
}

/* Then a machine asks a failing copy again within a minute, and a slow page takes another one. */
static void end_outage(void)
{
    sim_pages_are_down = false;
    run_for(2 * URL_RESPONSE_MAX_MS + PAUSE_MS);
}

/* A request that is under way shows an outage too late. */
static bool has_slow_process(void)
{
    for (unsigned i = 0; i < HOSTS; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            const struct sim_page *page = unit->running ? sim_page_of(sim_process_text(unit)) : NULL;

            if (page != NULL && page->delay_ms > PAUSE_MS / 2)
                return true;
        }
    return false;
}

static void play(size_t index)
{
    const struct deed *deed = &site.deeds[index];
    _cleanup_(freep) char *text = sim_sites_describe(index);

    sim_note(NULL, "--- %s", text);
    sim_pages_are_down = deed->is_down && has_no_rollout() && !has_slow_process();
    apply((unsigned)index + 1, deed->page);
    run_for(deed->trouble_ms);
    make_trouble(deed);
    if (deed->is_hurried)
        return;
    rest();
    if (sim_pages_are_down)
        end_outage();
}

bool sim_sites_run(uint64_t seed, const uint8_t *mask)
{
    jmp_buf fails;

    sim.fails = &fails;
    sim_sites_plan(seed);
    sim_begin(seed, HOSTS + 1, HOSTS);
    sim.sparing = sim.members_leave = sim.calm = sim.hosts[HOSTS].is_copy = true;
    urls_law_begin(&site.shape);
    outages_law_begin(site.shape.unit);
    if (setjmp(fails) != 0) {
        sim_pages_are_down = false;
        return false; /* The run's memory is not freed: its state is broken. */
    }
    for (unsigned i = 0; i < HOSTS; i++)
        sim_power_on(&sim.hosts[i]);
    sim_run_until(START_MS);
    json_decref(swarm_ask("PATCH", "settings",
                          json_pack("{s:{s:s}}", "settings", "service_network", "10.96.0.0/16")));
    apply(0, &sim_pages[0]);
    rest();
    for (size_t i = 0; i < site.count; i++)
        if (mask == NULL || mask[i])
            play(i);
    rest();
    sim_end();
    return true;
}
