/* SPDX-License-Identifier: Apache-2.0 */
/* The deeds of users and operators: requests to the API of some host. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/sim-menu.h"

#define REPEATS_MAX 3u

static uint64_t last_mark;

void sim_users_begin(void)
{
    last_mark = 0;
}

/* ---- units ---- */

struct wish {
    char unit[24];
    const char *state; /* NULL: destroy the unit. */
    bool text;
    unsigned variant, tries;
    uint64_t ticket;
};

static void ask(const struct wish *wish, unsigned host);

/* Half of the clients whose request has an unknown outcome repeat it at another host. */
static void on_answer(struct sim_request *request, unsigned status, void *data)
{
    struct wish *wish = data;

    sim_law_answered(wish->ticket, status);
    if ((status == 0 || status == 503 || status == 504) && wish->tries < REPEATS_MAX && sim_chance(2))
        ask(wish, (unsigned)sim_random(sim.host_count));
    free(wish);
}

static void add_option(struct strbuf *body, const char *section, const char *name, const char *value)
{
    strbuf_addf(body, "{\"section\":\"%s\",\"name\":\"%s\",\"value\":\"%s\"},", section, name, value);
}

/* Adds OnDisconnect=, which is mostly "stop". Between the variants 4 and 5, nothing else differs. */
static void add_disconnect(struct strbuf *body, unsigned variant)
{
    static const char *const times[VARIANT_COUNT] = {"3s", "8s", NULL, "1s", "5s", "5s"};

    add_option(body, "X-Fleet", "OnDisconnect", variant == 5 ? "keep" : "stop");
    if (times[variant] != NULL)
        add_option(body, "Service", "TimeoutStopSec", times[variant]);
}

static const char *const restarting_units[] = {"a0", "a1", "b0", "q0", "l0"};

static bool has_restart(const struct wish *wish)
{
    for (size_t i = 0; i < ARRAY_SIZE(restarting_units); i++)
        if (str_has_prefix(wish->unit, restarting_units[i]))
            return true;
    return false;
}

static const char *program_of(const struct wish *wish)
{
    static const char *const flaky[VARIANT_COUNT] = {SIM_FALSE "-0", SIM_FALSE "-1", SIM_FALSE "-2",
                                                     SIM_FALSE,      SIM_FALSE "-0", SIM_FALSE "-0"};

    if (wish->unit[0] == 'f')
        return flaky[wish->variant];
    return wish->variant == 3 && !has_restart(wish) ? SIM_FALSE : "/bin/sleep inf";
}

/* Some texts have their mark in [X-Fleet]: they mean the same to systemd. */
static void add_options(struct strbuf *body, const struct wish *wish, uint64_t mark)
{
    _cleanup_(freep) char *number = xasprintf("%llu", (unsigned long long)mark);
    _cleanup_(freep) char *environment = xasprintf("MARK=%s", number);
    /* When the interval is over, a unit that fails everywhere is tried again. In a long run, that could be
     * at any time. */
    const char *long_interval = sim.sparing ? "100h" : "10min";
    char replaced[] = "p0.service";

    strbuf_add(body, ",\"options\":[");
    switch (wish->unit[0]) {
    case 'w':
        add_option(body, "X-Fleet", "MachineMetadata", wish->variant < 4 ? "role=web" : "role=db");
        break;
    case 'c': add_option(body, "X-Fleet", "Conflicts", "c*"); break;
    case 'm': add_option(body, "X-Fleet", "MachineOf", "p0.service"); break;
    case 'g': add_option(body, "X-Fleet", "Global", "true"); break;
    case 's': add_disconnect(body, wish->variant); break;
    case 'r':
        replaced[1] = wish->unit[1];
        add_option(body, "X-Fleet", "Replaces", replaced);
        break;
    case 'f':
        add_option(body, "X-Fleet", "FailureLimitBurst", "1");
        add_option(body, "X-Fleet", "FailureLimitIntervalSec", wish->variant < 2 ? "20" : long_interval);
        break;
    case 'b': add_option(body, "Unit", "BindsTo", SIM_BASE); break;
    case 'q': add_option(body, "Unit", "Requires", SIM_BASE); break;
    case 'l': add_disconnect(body, wish->variant); break;
    case 't': add_option(body, "X-Fleet", "MachineMetadata", "role=%i"); break;
    default: break;
    }
    if (has_restart(wish))
        add_option(body, "Service", "Restart", "always");
    else if (wish->variant == 1)
        add_option(body, "Service", "Type", "oneshot");
    if (wish->variant == 2)
        add_option(body, "Install", "WantedBy", "multi-user.target");
    if (wish->variant >= 4)
        add_option(body, "X-Fleet", "MARK", number);
    else
        add_option(body, "Service", "Environment", environment);
    strbuf_addf(body, "{\"section\":\"Service\",\"name\":\"ExecStart\",\"value\":\"%s\"}]", program_of(wish));
}

static void ask(const struct wish *original, unsigned host)
{
    _cleanup_(freep) char *path = xasprintf("/fleet/v1/units/%s", original->unit);
    _cleanup_(strbuf_done) struct strbuf body = {0};
    struct wish *wish = xmemdup(original, sizeof *original);
    uint64_t mark = wish->text ? ++last_mark : 0;

    wish->tries++;
    wish->ticket = sim_law_asked(wish->unit, mark, wish->state);
    sim_note(&sim.hosts[host], "client: %s %s%s", wish->state != NULL ? wish->state : "destroy", wish->unit,
             wish->text ? ", with text" : "");
    if (wish->state != NULL) {
        strbuf_addf(&body, "{\"desiredState\":\"%s\"", wish->state);
        if (wish->text)
            add_options(&body, wish, mark);
        strbuf_add(&body, "}");
    }
    sim_http(&sim.hosts[host], wish->state != NULL ? "PUT" : "DELETE", path, body.text, on_answer, wish);
}

static void user(const struct sim_deed *deed, const char *state, bool text)
{
    struct wish wish = {.state = state, .text = text, .variant = deed->variant};

    snprintf(wish.unit, sizeof wish.unit, "%s", deed->unit);
    ask(&wish, deed->a);
}

void deed_submit(const struct sim_deed *deed)
{
    user(deed, "launched", true);
}

void deed_start(const struct sim_deed *deed)
{
    user(deed, "launched", false);
}

void deed_stop(const struct sim_deed *deed)
{
    user(deed, "inactive", false);
}

void deed_load(const struct sim_deed *deed)
{
    user(deed, "loaded", deed->variant % 2 == 0);
}

void deed_destroy(const struct sim_deed *deed)
{
    user(deed, NULL, false);
}

void deed_destroy_and_submit(const struct sim_deed *deed)
{
    user(deed, NULL, false);
    user(deed, "launched", true);
}

void deed_burst(const struct sim_deed *deed)
{
    struct sim_deed one = *deed;

    for (unsigned i = 0; i < 8; i++) {
        snprintf(one.unit, sizeof one.unit, "p%u.service", i);
        user(&one, i % 4 == deed->variant ? "inactive" : "launched", i % 4 != deed->variant);
    }
}

void deed_restart_unit(const struct sim_deed *deed)
{
    _cleanup_(freep) char *body = xasprintf("{\"units\":[{\"name\":\"%s\",\"restart\":true}]}", deed->unit);
    struct wish *wish = NEW0(struct wish);

    wish->tries = REPEATS_MAX; /* A repeated request would be another restart. */
    wish->ticket = sim_law_asked(deed->unit, 0, "launched");
    sim_note(host_a(deed), "client: restart %s", deed->unit);
    sim_http(host_a(deed), "POST", "/fleet/v1/units", body, on_answer, wish);
}

/* ---- services with Restart= ---- */

static struct sim_deed with_restarting_unit(const struct sim_deed *deed)
{
    struct sim_deed ret = *deed;

    snprintf(ret.unit, sizeof ret.unit, "%s.service",
             restarting_units[deed->mask % ARRAY_SIZE(restarting_units)]);
    return ret;
}

void deed_submit_services(const struct sim_deed *deed)
{
    struct sim_deed one = *deed;

    for (unsigned i = 0; i < 3; i++, one.mask++) {
        const struct sim_deed named = with_restarting_unit(&one);

        deed_submit(&named);
    }
}

void deed_change_service(const struct sim_deed *deed)
{
    static void (*const changes[VARIANT_COUNT])(const struct sim_deed *) = {
        deed_start, deed_stop, deed_load, deed_restart_unit, deed_destroy_and_submit, deed_destroy};
    const struct sim_deed named = with_restarting_unit(deed);

    changes[deed->variant](&named);
}

/* ---- questions ---- */

void sim_ignore_answer(struct sim_request *request, unsigned status, void *data)
{
}

/* Every question and every wait must get an answer: check_answers() in sim-menu.c. */
void deed_question(const struct sim_deed *deed)
{
    _cleanup_(freep) char *path = xasprintf("/fleet/v1/status/%s", deed->unit);

    sim_note(host_a(deed), "client: how is %s?", deed->unit);
    sim_http(host_a(deed), "GET", path, NULL, sim_ignore_answer, NULL);
}

void deed_wait_for(const struct sim_deed *deed)
{
    static const char *const untils[VARIANT_COUNT] = {"settled",  "placed",  "gone",
                                                      "inactive", "settled", "gone"};
    _cleanup_(freep) char *body = xasprintf("{\"units\":[\"%s\"],\"until\":\"%s\",\"timeoutMs\":%d}",
                                            deed->unit, untils[deed->variant], 8000);

    sim_note(host_a(deed), "client: waits until %s is %s", deed->unit, untils[deed->variant]);
    sim_http(host_a(deed), "POST", "/fleet/v1/wait", body, sim_ignore_answer, NULL);
}

/* ---- machines ---- */

void deed_metadata(const struct sim_deed *deed)
{
    const struct sim_host *about = &sim.hosts[deed->b];
    _cleanup_(freep) char *body =
        xasprintf("[{\"op\":\"add\",\"path\":\"/%s/metadata/role\",\"value\":\"%s\"}]", about->machine_id,
                  deed->variant < 3 ? "web" : "db");

    sim_note(about, "client: its role is %s", deed->variant < 3 ? "web" : "db");
    sim_http(host_a(deed), "PATCH", "/fleet/v1/machines", body, sim_ignore_answer, NULL);
}

void deed_availability(const struct sim_deed *deed)
{
    static const char *const words[] = {"active", "active", "active", "cordoned", "draining", "draining"};
    _cleanup_(freep) char *body = xasprintf("{\"machines\":[\"%s\"],\"availability\":\"%s\"}",
                                            sim.hosts[deed->b].machine_id, words[deed->variant]);

    sim_note(&sim.hosts[deed->b], "client: it is %s", words[deed->variant]);
    sim_http(host_a(deed), "POST", "/fleet/v1/availability", body, sim_ignore_answer, NULL);
}

void deed_confirm_lost(const struct sim_deed *deed)
{
    _cleanup_(freep) char *body = xasprintf("{\"machines\":[\"%s\"]}", sim.hosts[deed->b].machine_id);

    sim_note(&sim.hosts[deed->b], "client: it is lost");
    sim_http(host_a(deed), "POST", "/fleet/v1/confirm-lost", body, sim_ignore_answer, NULL);
}

/* ---- members ---- */

static uint64_t time_out_of_cluster(const struct sim_deed *deed)
{
    return deed->variant % 2 == 0 ? 0 : 2000 + 3 * deed->ms;
}

void deed_leave(const struct sim_deed *deed)
{
    sim_member_leave(host_a(deed), deed->variant < 3, time_out_of_cluster(deed));
}

void deed_remove_machine(const struct sim_deed *deed)
{
    sim_member_remove(host_a(deed), &sim.hosts[deed->b], deed->variant < 4, time_out_of_cluster(deed));
}

/* Removes a host that does not answer, because it is off or cut off. */
void deed_remove_silent(const struct sim_deed *deed)
{
    for (unsigned i = 0; i + 1 < sim.host_count; i++) {
        struct sim_host *host = &sim.hosts[(deed->b + i) % (sim.host_count - 1)];

        if (sim_leader() == NULL || host == sim_leader() || sim_reach(sim_leader(), host))
            continue;
        sim_member_remove(sim_leader(), host, deed->variant < 4, time_out_of_cluster(deed));
        return;
    }
}

void deed_remove_leader(const struct sim_deed *deed)
{
    if (sim_leader() != NULL)
        sim_member_remove(host_a(deed), sim_leader(), true, time_out_of_cluster(deed));
}

void deed_prefer(const struct sim_deed *deed)
{
    static const char *const words[VARIANT_COUNT] = {"voter", "voter",     "never",
                                                     "never", "automatic", "automatic"};

    sim_member_prefer(host_a(deed), &sim.hosts[deed->b], words[deed->variant]);
}

void deed_transfer(const struct sim_deed *deed)
{
    sim_member_transfer(host_a(deed), deed->variant < 3 ? &sim.hosts[deed->b] : NULL);
}
