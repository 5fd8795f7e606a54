/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/incident.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/base64.h"
#include "tests/sim/swarm/swarm.h"

#define HOSTS   4u
#define JOIN_MS 4000u

struct watched_units watched;

void pass(uint64_t ms)
{
    sim_run_until(sim.now_ms + ms);
}

/* ---- commands ---- */

static void on_response(struct sim_request *sent, unsigned status, void *data)
{
    if (status / 100 != 2)
        sim_fail("%s gets the status %u: %.*s", sent->path, status, (int)sent->reply_size, sent->reply ?: "");
    *(bool *)data = true;
}

void request(const char *method, const char *path, json_t *body)
{
    _cleanup_(freep) char *url = xasprintf("/fleet/v1/%s", path), *text = json_dumps(body, JSON_COMPACT);
    bool is_accepted = false;

    json_decref(body);
    assert_non_null(sim_leader());
    sim_note(NULL, "client: %s %s %s", method, path, text);
    sim_http(sim_leader(), method, url, text, on_response, &is_accepted);
    for (unsigned ms = 0; ms < REST_MS && !is_accepted; ms++)
        pass(1);
    assert_true(is_accepted);
}

json_t *unit_to_apply(const char *unit, const char *text, const char *desired)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return json_pack("{s:s, s:s, s:o, s:b}", "name", unit, "desiredState", desired, "options",
                     swarm_options_of(file), "apply", true);
}

void apply_with_file(const char *unit, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    json_t *change = unit_to_apply(unit, text, "launched");

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    swarm_files_add(file, 1);
    json_object_set_new(change, "options", swarm_options_of(file));
    request("POST", "files", swarm_files_upload(1));
    change_units(change, NULL);
}

void change_units(json_t *first, json_t *second)
{
    request("POST", "units", json_pack("{s:[o, o*]}", "units", first, second));
}

void apply(const char *unit, const char *text)
{
    change_units(unit_to_apply(unit, text, "launched"), NULL);
}

void apply_at_once(const char *unit, const char *text)
{
    request("POST", "units",
            json_pack("{s:[o], s:b}", "units", unit_to_apply(unit, text, "launched"), "allAtOnce", true));
}

void set_desired(const char *unit, const char *desired)
{
    change_units(json_pack("{s:s, s:s}", "name", unit, "desiredState", desired), NULL);
}

void restart(const char *unit, bool at_once)
{
    request("POST", "units",
            json_pack("{s:[{s:s, s:b}], s:b}", "units", "name", unit, "restart", true, "allAtOnce", at_once));
}

static void put_credential(const char *name, const char *value, bool restarts)
{
    _cleanup_(freep) char *path = xasprintf("credentials/%s", name),
                          *marked = xasprintf(VALUE_PREFIX "%s", value),
                          *text = base64_from_bytes(marked, strlen(marked));

    request("PUT", path, json_pack("{s:s, s:b}", "value", text, "noRestart", !restarts));
}

void set_credential(const char *name, const char *value)
{
    put_credential(name, value, true);
}

void set_credential_for_later(const char *name, const char *value)
{
    put_credential(name, value, false);
}

void set_availability(unsigned host, const char *availability)
{
    request("POST", "availability",
            json_pack("{s:[s], s:s}", "machines", HOST(host)->machine_id, "availability", availability));
}

void allow_only(const char *hosts)
{
    for (unsigned i = 0; i < HOSTS; i++)
        set_availability(i, strchr(hosts, '0' + (int)i) != NULL ? "active" : "cordoned");
}

/* ---- faults ---- */

void restore(struct strbuf *backup, const char *hosts)
{
    sim_backup_restore(HOST(0), backup);
    strbuf_done(backup);
    sim_fleetd_start(HOST(0));
    for (; *hosts != '\0'; hosts++) {
        pass(JOIN_MS);
        sim_power_on(HOST(*hosts - '0'));
        sim_fleetd_start(HOST(*hosts - '0'));
    }
    pass(REST_MS);
}

void reboot(unsigned host)
{
    sim_power_cut(HOST(host));
    sim_power_on(HOST(host));
    pass(REST_MS);
}

/* ---- what the hosts' systemd has seen ---- */

const struct sim_unit *process_on(unsigned host, const char *unit)
{
    const struct sim_unit *found = sim_systemd_unit(HOST(host), unit);

    return found != NULL && found->running ? found : NULL;
}

static unsigned count_active(void)
{
    unsigned count = 0;

    for (unsigned i = 0; i < HOSTS; i++)
        for (const struct sim_unit *unit = sim_systemd_units(HOST(i)); unit != NULL; unit = unit->next)
            count += unit->state == SIM_ACTIVE && str_has_prefix(unit->name, watched.prefix);
    return count;
}

void watch_units(const char *prefix)
{
    watched = (struct watched_units){.prefix = prefix};
    watched.least_active = count_active();
}

static void on_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before)
{
    if (count_active() < watched.least_active)
        watched.least_active = count_active();
}

static void on_began(const struct sim_host *host, const struct sim_unit *unit)
{
    watched.starts += str_has_prefix(unit->name, watched.prefix);
}

/* ---- the run ---- */

static void run_variant(const struct incident *incident, unsigned variant)
{
    static const struct sim_observer observer = {.changed = on_changed, .began = on_began};
    static jmp_buf fails;

    sim.fails = &fails;
    sim.verbose = getenv("FLEET_TEST_TRANSCRIPT") != NULL;
    sim_begin(UINT64_C(2) * variant, HOSTS + 1, 3); /* With an even seed, the clocks have one speed. */
    sim.sparing = sim.members_leave = sim.has_podman = sim.calm = HOST(HOSTS)->is_copy = true;
    sim.observer = &observer;
    watch_units("");
    if (setjmp(fails) != 0)
        fail_msg("variant %u: %s", variant, sim.fault);
    sim_note(NULL, "--- variant %u", variant);
    for (unsigned i = 0; i < HOSTS; i++) {
        sim_power_on(HOST(i));
        pass(JOIN_MS);
    }
    pass(SIM_TTL_MS);
    incident->script(variant);
    sim_end();
}

void incident_run(void **state)
{
    const struct incident *incident = *state;

    for (unsigned variant = 0; variant < incident->variants; variant++)
        run_variant(incident, variant);
}
