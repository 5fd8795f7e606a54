/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/monitoring.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/metrics.h"
#include "fleetd/api/monitoring/exposition.h"
#include "fleetd/parts.h"
#include "fleetd/worker/usage/measure.h"

#define TEXT_TYPE      "text/plain; charset=utf-8"
#define LINE_MAX_BYTES 512u

static void reply_line(struct http_request *request, unsigned status, const char *line)
{
    _cleanup_(freep) char *plain = utf8_plain(line, LINE_MAX_BYTES), *text = xasprintf("%s\n", plain);

    http_reply(request, status, TEXT_TYPE, text, strlen(text));
}

/* ---- health ---- */

static void answer_health(const struct parts *parts, struct http_request *request)
{
    reply_line(request, 200, "ok");
}

/* NULL: the host is ready. */
static char *unready_text(const struct parts *parts)
{
    const struct uplink *uplink = worker_uplink(parts->worker);

    if (!local_machine_is_member(parts->machine) || local_machine_member(parts->machine)->removed)
        return xstrdup("this host belongs to no cluster");
    if (!worker_is_connected(parts->worker))
        return xasprintf("no session to a leader: %s",
                         uplink != NULL ? uplink_trouble(uplink) : "fleetd is starting");
    return agent_bus_connected(worker_agent(parts->worker)) ? NULL : xstrdup("no connection to systemd");
}

static void answer_readiness(const struct parts *parts, struct http_request *request)
{
    _cleanup_(freep) char *why = unready_text(parts);

    reply_line(request, why != NULL ? 503 : 200, why != NULL ? why : "ok");
}

/* ---- units ---- */

enum unit_family { UNIT_ACTIVE, UNIT_RESTARTS, UNIT_MEMORY, UNIT_CPU, UNIT_FAMILY_COUNT };

static const struct {
    const char *name, *type, *help;
} families[UNIT_FAMILY_COUNT] = {
    [UNIT_ACTIVE] = {"fleet_unit_active", "gauge", "Whether the unit is active on this machine."},
    [UNIT_RESTARTS] = {"fleet_unit_restarts_total", "counter",
                       "Restarts by systemd (Restart=) since the unit was started."},
    [UNIT_MEMORY] = {"fleet_unit_memory_bytes", "gauge",
                     "Memory that the unit uses, without the file cache."},
    [UNIT_CPU] = {"fleet_unit_cpu_seconds_total", "counter",
                  "Processor time that the unit has used since it was started."},
};

struct unit_page {
    const struct agent *agent;
    const struct measurement *measurement;
    struct strbuf texts[UNIT_FAMILY_COUNT];
    size_t count;
};

/* Jobs are left out, because most have a new name each time. */
static void add_unit(const Fleet__UnitReport *report, void *data)
{
    static const struct unit_use nothing;
    struct unit_page *page = data;
    const char *const *labels = LABELS("unit", report->name);
    const struct unit_use *use = measurement_unit(page->measurement, report->name);

    if (report->gone || !agent_owns(page->agent, report->name) || agent_is_job(page->agent, report->name) ||
        page->count++ >= MONITORING_UNITS_MAX)
        return;
    if (use == NULL)
        use = &nothing;
    exposition_sample(&page->texts[UNIT_ACTIVE], families[UNIT_ACTIVE].name, labels,
                      streq(report->active_state, "active") || streq(report->active_state, "reloading"));
    exposition_sample(&page->texts[UNIT_RESTARTS], families[UNIT_RESTARTS].name, labels, report->restarts);
    exposition_sample(&page->texts[UNIT_MEMORY], families[UNIT_MEMORY].name, labels, use->memory);
    exposition_sample_milli(&page->texts[UNIT_CPU], families[UNIT_CPU].name, labels, use->cpu_usec / 1000);
}

/* It has what the agent knows already, and the latest regular measurement: a scrape costs systemd nothing. */
static void answer_units(const struct parts *parts, struct http_request *request)
{
    struct unit_page page = {.agent = worker_agent(parts->worker),
                             .measurement = worker_measurement(parts->worker)};
    _cleanup_(strbuf_done) struct strbuf out = {0};

    for (size_t i = 0; i < UNIT_FAMILY_COUNT; i++)
        exposition_family(&page.texts[i], families[i].name, families[i].type, families[i].help);
    agent_each(page.agent, add_unit, &page);
    for (size_t i = 0; i < UNIT_FAMILY_COUNT; i++) {
        strbuf_add(&out, page.texts[i].text);
        strbuf_done(&page.texts[i]);
    }
    exposition_family(&out, "fleet_unit_metrics_left_out", "gauge",
                      "Units that are beyond the limit of this page.");
    exposition_sample(&out, "fleet_unit_metrics_left_out", NULL,
                      page.count > MONITORING_UNITS_MAX ? page.count - MONITORING_UNITS_MAX : 0);
    http_reply(request, 200, METRICS_CONTENT_TYPE, out.text, out.size);
}

/* ---- requests ---- */

/* All that 'metrics_listen' serves. */
static const struct monitoring_path {
    const char *path;
    void (*answer)(const struct parts *parts, struct http_request *request); /* NULL: the router does. */
} paths[] = {
    {"/healthz", answer_health}, {"/readyz", answer_readiness}, {"/metrics/units", answer_units},
    {"/metrics", NULL},          {"/metrics/cluster", NULL},    {"/targets", NULL},
    {"/fleet/v1/targets", NULL},
};

static const struct monitoring_path *find_path(const char *path)
{
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        if (streq(paths[i].path, path))
            return &paths[i];
    return NULL;
}

bool monitoring_is_client(const struct http_request *request)
{
    return request->caller->kind == ACCESS_OPEN && request->caller->role == PKI_ROLE_NONE;
}

bool monitoring_request(const struct parts *parts, struct router *router, struct http_request *request)
{
    static const struct access_caller viewer = {.kind = ACCESS_OPEN, .role = PKI_ROLE_VIEWER};
    const struct monitoring_path *path = find_path(request->path);
    const bool is_client = monitoring_is_client(request);

    if (!is_client && (path == NULL || path->answer == NULL))
        return false;
    if (path == NULL) {
        reply_line(request, 404,
                   "this port serves only /metrics, /metrics/cluster, /metrics/units, /targets, /healthz and "
                   "/readyz");
        return true;
    }
    if (!streq(request->method, "GET") && !streq(request->method, "HEAD")) {
        reply_line(request, 405, "only GET and HEAD are supported");
        return true;
    }
    if (is_client)
        request->caller = &viewer;
    if (path->answer != NULL && router_admits(router, request, PKI_ROLE_VIEWER))
        path->answer(parts, request);
    return path->answer != NULL;
}
