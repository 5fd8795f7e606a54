/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/proxy.h"

#include <strings.h>

#include "base/times.h"
#include "fleetctl/client/api.h"
#include "fleetctl/dashboard/routes.h"
#include "fleetctl/output/journal_view.h"

#define API_PREFIX "/fleet/v1/"
#define JSON_TYPE  "application/json"

static bool is_post(const struct dashboard_request *request)
{
    return streq(request->method, "POST");
}

static bool is_json(const char *type)
{
    return type != NULL && strcspn(type, "; ") == strlen(JSON_TYPE) &&
           strncasecmp(type, JSON_TYPE, strlen(JSON_TYPE)) == 0;
}

static bool needs_key(const struct dashboard *dashboard, const struct dashboard_request *request)
{
    return dashboard->login != NULL && (streq(request->path, "/session") || streq(request->path, "/series") ||
                                        str_has_prefix(request->path, API_PREFIX));
}

struct dashboard_reply dashboard_admit(const struct dashboard *dashboard,
                                       const struct dashboard_request *request)
{
    const struct dashboard_site *site = dashboard->site;

    if (!dashboard_site_has_host(site, request->host))
        return dashboard_refuse(403, DASHBOARD_BAD_HOST,
                                site->socket != NULL
                                    ? "the header Host differs from --origin: make the proxy pass it on"
                                    : "the header Host is not 127.0.0.1 or localhost");
    /* Browsers send no Origin with a GET of the page itself. */
    if (request->origin != NULL ? !dashboard_site_has_origin(site, request->host, request->origin)
                                : is_post(request))
        return dashboard_refuse(403, DASHBOARD_BAD_ORIGIN, "the header Origin is not that of the dashboard");
    if (needs_key(dashboard, request) && !dashboard_login_has_key(dashboard->login, request->key))
        return dashboard_refuse(403, DASHBOARD_BAD_KEY,
                                "not logged in: open the link that \"fleetctl dashboard\" prints");
    if (is_post(request) && !is_json(request->content_type))
        return dashboard_refuse(415, DASHBOARD_BAD_REQUEST, "the Content-Type must be " JSON_TYPE);
    return (struct dashboard_reply){0};
}

const struct dashboard_file *dashboard_file_for(const struct dashboard_request *request)
{
    const char *path = streq(request->path, "/") ? "/index.html" : request->path;

    if (path[0] != '/' || !(streq(request->method, "GET") || streq(request->method, "HEAD")))
        return NULL;
    for (const struct dashboard_file *file = dashboard_files; file->name != NULL; file++)
        if (streq(file->name, path + 1))
            return file;
    return NULL;
}

static struct dashboard_reply log_in(const struct dashboard *dashboard, const json_t *body)
{
    const char *key = dashboard_login_trade(dashboard->login, ctl_api_text(body, "token"), now_ms());
    _cleanup_(json_decrefp) json_t *answer = NULL;

    if (key == NULL)
        return dashboard_refuse(403, DASHBOARD_BAD_TOKEN,
                                "the link is wrong, used or expired: press Enter in the terminal of "
                                "\"fleetctl dashboard\" for a new one");
    answer = json_pack("{s:s}", "key", key);
    return dashboard_reply_json(200, answer);
}

static struct dashboard_reply describe_session(const struct dashboard *dashboard)
{
    _cleanup_(json_decrefp) json_t *answer =
        json_pack("{s:b, s:s, s:s}", "allowChanges", dashboard->allows_changes, "version", PACKAGE_VERSION,
                  "endpoint", dashboard->endpoint);

    return dashboard_reply_json(200, answer);
}

static void add_escaped(struct strbuf *target, const char *separator, const char *text)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(text);

    strbuf_addf(target, "%s%s", separator, escaped);
}

/* Writes the target for fleetd from the parts that were checked, so that fleetd cannot read it differently.
 * Returns the time of a wait, which is left out, or 0. */
static uint64_t write_target(const char *path, const struct strlist *query, struct strbuf *target)
{
    const size_t resource_size = strcspn(path, "/");
    const char *separator = "?";
    uint64_t wait_ms = 0;

    strbuf_add_bytes(target, path, resource_size);
    if (path[resource_size] == '/')
        add_escaped(target, "/", path + resource_size + 1);
    for (size_t i = 0; i + 1 < query->count; i += 2) {
        const char *name = query->items[i], *value = query->items[i + 1];

        if (streq(name, DASHBOARD_WAIT_KEY) && strtoull(value, NULL, 10) > 0) {
            wait_ms = strtoull(value, NULL, 10);
            continue;
        }
        add_escaped(target, separator, name);
        add_escaped(target, "=", value);
        separator = "&";
    }
    return wait_ms;
}

/* Removes the time of a wait from 'body', and returns it, or 0. */
static uint64_t take_wait(json_t *body)
{
    const json_int_t wait_ms = ctl_api_number(body, DASHBOARD_WAIT_KEY);

    if (wait_ms <= 0)
        return 0;
    json_object_del(body, DASHBOARD_WAIT_KEY);
    return (uint64_t)wait_ms;
}

/* Replaces the entries in a reply of POST /journals by the lines that "fleetctl journal" shows. Takes over
 * 'reply'. */
static struct dashboard_reply show_lines(struct dashboard_reply reply, const json_t *search)
{
    _cleanup_(journal_view_done) struct journal_view view = {
        .priorities = (unsigned)ctl_api_number(search, "priorities"),
        .shows_routine = streq(ctl_api_text(search, "fields"), "all"),
        .has_gaps = ctl_api_text(search, "pattern")[0] != '\0'};
    _cleanup_(json_decrefp) json_t *page = reply.text != NULL ? json_loads(reply.text, 0, NULL) : NULL;

    if (json_object_get(page, "entries") == NULL)
        return reply;
    json_object_set_new(page, "entries", journal_view_lines(&view, json_object_get(page, "entries")));
    free(reply.text);
    return dashboard_reply_json(reply.status, page);
}

static struct dashboard_reply pass(const struct dashboard *dashboard, const struct dashboard_request *request,
                                   json_t *body)
{
    const char *path = request->path + strlen(API_PREFIX);
    const enum dashboard_access access = dashboard_route(request->method, path, body);
    _cleanup_(strbuf_done) struct strbuf target = {0};
    struct dashboard_call call = {.method = request->method, .body = body};

    if (access == DASHBOARD_REFUSED)
        return dashboard_refuse(403, DASHBOARD_NOT_PASSED,
                                "the dashboard does not pass this request to fleetd: use fleetctl");
    if (access == DASHBOARD_CHANGES && !dashboard->allows_changes)
        return dashboard_refuse(403, DASHBOARD_READ_ONLY,
                                "the dashboard only reads: start it with --allow-changes");
    call.wait_ms =
        write_target(path, access == DASHBOARD_READS ? &request->query : &(struct strlist){0}, &target);
    if (body != NULL && access == DASHBOARD_READS)
        call.wait_ms = take_wait(body);
    if (access == DASHBOARD_CHANGES && json_is_object(json_object_get(body, "source")))
        json_object_set_new(json_object_get(body, "source"), "login", json_string(dashboard->user));
    call.path = target.text;
    if (streq(path, "journals"))
        return show_lines(dashboard_upstream_pass(dashboard->upstream, &call), body);
    return dashboard_upstream_pass(dashboard->upstream, &call);
}

struct dashboard_reply dashboard_answer(const struct dashboard *dashboard,
                                        const struct dashboard_request *request)
{
    _cleanup_(json_decrefp) json_t *body =
        is_post(request) ? json_loadb(request->body.text, request->body.size, 0, NULL) : NULL;

    if (is_post(request) && !json_is_object(body))
        return dashboard_refuse(400, DASHBOARD_BAD_REQUEST, "the body is not a JSON object");
    if (str_has_prefix(request->path, API_PREFIX))
        return pass(dashboard, request, body);
    if (streq(request->path, "/series") && is_post(request))
        return dashboard_series_ask(dashboard->series, body);
    if (streq(request->path, "/login") && is_post(request) && dashboard->login != NULL)
        return log_in(dashboard, body);
    if (streq(request->path, "/session") && streq(request->method, "GET"))
        return describe_session(dashboard);
    return dashboard_refuse(404, DASHBOARD_BAD_REQUEST, "the dashboard has no such page");
}
