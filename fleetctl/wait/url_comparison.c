/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/url_comparison.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/url_probe.h"
#include "protocol/url_probe.h"
#include "units/publish.h"
#include "units/time_to_serve.h"

#define PAUSE_MIN_MS 500u
#define PAUSE_MAX_MS 4000u
#define BRIEF_MS     2000u /* URL_PATIENCE_BRIEF */
#define RESTART_MS   8000u /* URL_PATIENCE_RESTART: most programs listen by then. */

struct compared_url {
    char *url;
    char *unit;             /* NULL: the command does not name it. Then the next two are NULL, too. */
    json_t *routes, *route; /* See url_comparison_add(). */
    json_t *probe;          /* The last one; NULL: none yet. */
    uint64_t errors_since_ms;
    bool is_settled; /* The probe is the final one. Without a probe: the command has not affected the URL. */
    bool has_told;   /* That the command waits for it. */
};

void url_comparison_done(struct url_comparison *comparison)
{
    for (size_t i = 0; i < comparison->count; i++) {
        struct compared_url *url = &comparison->urls[i];

        free(url->url);
        free(url->unit);
        json_decref(url->routes);
        json_decref(url->route);
        json_decref(url->probe);
    }
    free(comparison->urls);
    json_decref(comparison->rollback_arguments);
}

/* Returns NULL if the URL has been added before. */
static struct compared_url *add_url(struct url_comparison *c, const char *text)
{
    for (size_t i = 0; i < c->count; i++)
        if (streq(c->urls[i].url, text))
            return NULL;
    GROW(c->urls, c->capacity, c->count + 1);
    c->urls[c->count] = (struct compared_url){.url = xstrdup(text)};
    return &c->urls[c->count++];
}

void url_comparison_add(struct url_comparison *comparison, const char *unit, json_t *routes, json_t *route)
{
    struct compared_url *url = add_url(comparison, ctl_api_text(route, "url"));

    if (url == NULL)
        return;
    url->unit = xstrdup(unit);
    url->routes = json_incref(routes);
    url->route = json_incref(route);
}

/* ---- the verdict ---- */

static const json_t *probe_before(const struct url_comparison *c, const struct compared_url *url)
{
    /* A unit that the command has scaled to nothing need not serve. */
    return ctl_api_flag(url->probe, "stopped") ? NULL : json_object_get(c->ctl->urls_before, url->url);
}

static const json_t *expectation(const struct compared_url *url)
{
    return ctl_api_find(json_object_get(url->routes, "expected"), "url", url->url);
}

/* Whether another command has given the URL's unit a new file meanwhile. */
static bool has_other_release(const struct url_comparison *c, const struct compared_url *url)
{
    const char *before = ctl_api_text(probe_before(c, url), "hash"),
               *after = ctl_api_text(url->probe, "hash");

    return after[0] != '\0' && !streq(before, after) && !ctl_api_flag(url->probe, "changed");
}

static struct url_verdict judge(const struct url_comparison *c, const struct compared_url *url)
{
    return url_judge(&(struct url_facts){
        .before = url_probe_response(probe_before(c, url)),
        .after = url_probe_response(url->probe),
        .is_release = c->kind != ROLLOUT_KIND_RESTART,
        .is_named = url->unit != NULL,
        .is_affected =
            c->changed->count > 0 && !ctl_api_flag(url->probe, "unaffected") && !has_other_release(c, url),
        .is_expected = expectation(url) != NULL,
        .must_serve = c->must_serve,
    });
}

/* ---- requests ---- */

static json_t *failed_probe(const struct err *err, int r)
{
    return json_pack("{s:s, s:s, s:b}", "result", "unknown", "reason", err_text(err, r), "isFinal",
                     !ctl_api_is_transient(r));
}

static void set_probe(struct compared_url *url, json_t *probe)
{
    json_decref(url->probe);
    url->probe = probe;
}

/* For a leader without POST /urls. Returns 0 or -EINTR. */
static int ask_in_turn(struct url_comparison *c, uint64_t wait_ms)
{
    for (size_t i = 0; i < c->count; i++) {
        struct compared_url *url = &c->urls[i];
        struct err err = {0};
        json_t *probe = NULL;
        int r;

        if (url->is_settled)
            continue;
        r = url_probe_one(c->ctl, url->unit, url->url, wait_ms, &probe, &err);
        if (r == -EINTR)
            return r;
        set_probe(url, r < 0 ? failed_probe(&err, r) : probe ?: json_object());
    }
    return 0;
}

/* The body of POST /urls for the URLs in 'due'. */
static json_t *new_body(const struct url_comparison *c, const json_t *due)
{
    json_t *body = json_pack("{s:o, s:[], s:[]}", "units", ctl_api_array(c->changed), "unchanged", "only");

    for (size_t i = 0; i < c->count; i++) {
        if (json_object_get(due, c->urls[i].url) == NULL)
            continue;
        json_array_append_new(json_object_get(body, "only"), json_string(c->urls[i].url));
        if (c->urls[i].unit != NULL)
            json_array_append_new(json_object_get(body, "unchanged"), json_string(c->urls[i].unit));
    }
    /* The rollout has just waited for a slow page, and no other unit's change can have broken it since. */
    if (c->kind != ROLLOUT_KIND_RESTART && c->changed->count == 1)
        json_object_set_new(body, "recall", json_string("changed"));
    return body;
}

/* Removes the URLs from 'due' that the reply has dealt with. */
static void take_reply(struct url_comparison *c, const json_t *reply, json_t *due)
{
    _cleanup_(json_decrefp) json_t *probes = ctl_api_index(json_object_get(reply, "urls"), "url");

    for (size_t i = 0; i < c->count; i++) {
        struct compared_url *url = &c->urls[i];
        json_t *probe = json_object_get(probes, url->url);

        if (json_object_get(due, url->url) == NULL ||
            (probe != NULL && json_object_get(probe, "result") == NULL))
            continue;
        if (probe == NULL && url->unit != NULL)
            set_probe(url,
                      json_pack("{s:s, s:s}", "result", "skipped", "reason", "it is no longer published"));
        else
            set_probe(url, json_incref(probe));
        url->is_settled = probe == NULL;
        json_object_del(due, url->url);
    }
    json_decref(c->rollback_arguments);
    c->rollback_arguments = json_incref(json_object_get(reply, "rollbackArguments"));
}

/* Returns 0 or -EINTR. */
static int ask_together(struct url_comparison *c, uint64_t wait_ms)
{
    _cleanup_(json_decrefp) json_t *due = json_object();
    struct err err = {0};
    int r = 0;

    for (size_t i = 0; i < c->count; i++)
        if (!c->urls[i].is_settled)
            json_object_set_new(due, c->urls[i].url, json_true());
    while (r == 0 && json_object_size(due) > 0) {
        _cleanup_(json_decrefp) json_t *body = new_body(c, due), *reply = NULL;
        const size_t due_count = json_object_size(due);

        r = url_probe_many(c->ctl, body, wait_ms, &reply, &err);
        if (r == 0 && json_object_get(reply, "urls") != NULL)
            take_reply(c, reply, due);
        if (r == 0 && json_object_size(due) == due_count)
            r = err_set(&err, -EBADMSG, "fleetd has requested none of the URLs");
    }
    for (size_t i = 0; i < c->count && r != -EINTR; i++)
        if (json_object_get(due, c->urls[i].url) != NULL)
            set_probe(&c->urls[i], failed_probe(&err, r));
    return r == -EINTR ? r : 0;
}

/* ---- patience ---- */

static struct time_to_serve time_to_serve_of(const struct compared_url *url)
{
    const json_t *source = json_object_get(url->probe, "startTimeoutMs") != NULL ? url->probe : url->routes;

    if (source == NULL)
        return (struct time_to_serve){.ms = TIME_TO_SERVE_DEFAULT_MS};
    return (struct time_to_serve){ctl_api_count(source, "startTimeoutMs"),
                                  ctl_api_flag(source, "startUnlimited")};
}

/* The end of the time to serve, or the earlier end of the time for the last response's kind of error. */
static uint64_t end_of_time_to_serve(struct compared_url *url, uint64_t begin_ms)
{
    const struct time_to_serve time = time_to_serve_of(url);
    const unsigned status = url_probe_status(url->probe);
    const uint64_t allowed_ms = time_to_serve_with_status(time, status);

    if (status != 0 && status == ctl_api_count(url->probe, "waitedStatus"))
        return 0; /* The rollout has used that time. */
    if (allowed_ms == time.ms)
        return begin_ms + time.ms;
    if (url->errors_since_ms == 0)
        url->errors_since_ms = now_ms();
    return MIN(begin_ms + time.ms, url->errors_since_ms + allowed_ms);
}

/* For how much longer the URL may give its last response. */
static uint64_t time_left_ms(const struct url_comparison *c, struct compared_url *url, uint64_t begin_ms)
{
    uint64_t end_ms = 0;

    switch (judge(c, url).patience) {
    case URL_PATIENCE_NONE: break;
    case URL_PATIENCE_BRIEF:
        if (!streq(ctl_api_text(url->route, "state"), "unserved"))
            end_ms = begin_ms + BRIEF_MS;
        break;
    case URL_PATIENCE_RESTART: end_ms = begin_ms + RESTART_MS; break;
    case URL_PATIENCE_TIME_TO_SERVE: end_ms = end_of_time_to_serve(url, begin_ms); break;
    }
    if (ctl_api_flag(url->probe, "isFinal"))
        return 0;
    end_ms = MIN(end_ms, wait_deadline_ms(c->ctl, UINT64_MAX));
    return end_ms - MIN(end_ms, now_ms());
}

/* Settles each URL that has no time left for another request after 'pause'. Returns how long that request may
 * take; 0: all URLs are settled. */
static uint64_t settle(struct url_comparison *c, uint64_t begin_ms, uint64_t pause)
{
    uint64_t wait_ms = 0;

    for (size_t i = 0; i < c->count; i++) {
        struct compared_url *url = &c->urls[i];
        const uint64_t left_ms = url->is_settled ? 0 : time_left_ms(c, url, begin_ms);
        const bool is_slow = ctl_api_flag(url->probe, "timedOut");

        url->is_settled = left_ms < pause;
        if (url->is_settled)
            continue;
        /* The first request may have met a copy that was stopping. The next one waits like a visitor. */
        wait_ms = MAX(wait_ms, MIN(MAX(is_slow ? left_ms - pause : 0, URL_PROBE_MS), URL_PROBE_MAX_MS));
        if (!url->has_told && (is_slow || pause == PAUSE_MAX_MS)) {
            print_line("Waiting up to %us for %s: %s", (unsigned)(left_ms / 1000), url->url,
                       ctl_api_text(url->probe, "reason"));
            url->has_told = true;
        }
    }
    fflush(stdout);
    return wait_ms;
}

/* Returns 0 or -EINTR. */
static int ask_until_settled(struct url_comparison *c)
{
    const uint64_t begin_ms = now_ms();
    uint64_t wait_ms = URL_PROBE_MS;
    struct interrupt interrupt;
    int r = 0;

    fflush(stdout);
    interrupt_begin(&interrupt, c->ctl->api);
    for (uint64_t pause = PAUSE_MIN_MS; r == 0 && wait_ms > 0; pause = MIN(2 * pause, PAUSE_MAX_MS)) {
        r = c->ctl->urls_before != NULL ? ask_together(c, wait_ms) : ask_in_turn(c, wait_ms);
        wait_ms = r == 0 ? settle(c, begin_ms, pause) : 0;
        if (wait_ms > 0)
            r = pause_ms(pause);
    }
    interrupt_end(&interrupt, c->ctl->api);
    return r;
}

/* ---- the report ---- */

void url_print_route(const json_t *routes, const json_t *route, const char *unprobed)
{
    const char *url = ctl_api_text(route, "url"), *lost = ctl_api_text(routes, "lostProxies"),
               *certificate = ctl_api_text(route, "certificate");
    const char *word = unprobed == NULL ? "Published" : "Routed",
               *fault = publish_certificate_fault(certificate);
    _cleanup_(freep) char *where = xasprintf("%s%s%s", url, lost[0] != '\0' ? " except on " : "", lost);

    if (fault != NULL)
        print_line("%s %s: %s (apply does not wait for one; see fleetctl status)", word, where, fault);
    else
        print_line("%s %s%s", word, where, streq(certificate, "valid") ? ", with a valid certificate" : "");
    if (unprobed != NULL)
        print_warning("%s was not probed: %s", url, unprobed);
    if (lost[0] != '\0')
        print_warning(
            "the proxy of a lost machine may still serve %s without its present PublishPassword= or "
            "PublishAllow=: reconnect %s, or switch it off",
            url, lost);
}

static void add_rollback(const struct url_comparison *c, struct strbuf *text)
{
    _cleanup_(name_set_done) struct name_set seen = {0};

    strbuf_add(text, "fleetctl rollback");
    for (size_t i = 0; i < c->undoable->count; i++) {
        const char *unit = c->undoable->items[i];
        const char *argument = json_string_value(json_object_get(c->rollback_arguments, unit)) ?: unit;

        if (name_set_add(&seen, argument))
            strbuf_addf(text, " %s", argument);
    }
}

/* A URL that has failed before this command, too, needs more than the undoing of its release. */
static void add_way_back(const struct url_comparison *c, const struct compared_url *url, struct strbuf *text)
{
    const bool has_just_served = url_response_is_served(url_probe_response(probe_before(c, url)));
    const json_t *revision = json_object_get(expectation(url), "rollbackTo");

    if (has_just_served && c->kind == ROLLOUT_KIND_UPDATE && c->undoable->count > 0) {
        strbuf_add(text, "If this release is the cause: ");
        add_rollback(c, text);
    } else if (revision == NULL) {
        strbuf_add(text, "If this command is the cause: apply the files with which it has served");
    } else if (json_integer_value(revision) > 0) {
        strbuf_addf(text,
                    "If the unit's revision is the cause: fleetctl rollback --to=%" JSON_INTEGER_FORMAT " %s",
                    json_integer_value(revision), url->unit);
    } else {
        strbuf_addf(text, "If the unit's revision is the cause: fleetctl rollback %s", url->unit);
    }
}

/* The rollback comes first, because a health check for a missing page would stop the site. */
static char *describe_lost_page(const struct url_comparison *c, const struct compared_url *url)
{
    struct strbuf text = {0};

    strbuf_addf(&text, "%s has responded with %u before this command, and responds with %u now. ", url->url,
                url_probe_status(probe_before(c, url)), url_probe_status(url->probe));
    if (c->kind == ROLLOUT_KIND_UPDATE && c->undoable->count > 0) {
        strbuf_add(&text, "If that is a mistake, run \"");
        add_rollback(c, &text);
        strbuf_add(&text, "\". ");
    }
    strbuf_add(&text, "Once the page is back, a HealthCheck= for it lets such a release fail");
    return strbuf_take(&text);
}

/* Returns what is wrong with the URL, or NULL. The caller owns the text. */
static char *describe(const struct url_comparison *c, const struct compared_url *url,
                      const struct url_verdict *verdict)
{
    const char *reason = ctl_api_text(url->probe, "reason");
    const unsigned before = url_probe_status(probe_before(c, url));
    struct strbuf text = {0};

    switch (verdict->finding) {
    case URL_FINDING_SERVED:
        if (c->kind != ROLLOUT_KIND_ROLLBACK || url->unit == NULL ||
            url_probe_response(url->probe) != URL_NO_PAGE)
            return NULL;
        return xasprintf("%s responds with %u after this rollback; if it had a page once, go further back "
                         "(fleetctl list-releases)",
                         url->url, url_probe_status(url->probe));
    case URL_FINDING_PAGE_LOST: return describe_lost_page(c, url);
    case URL_FINDING_NOT_SERVED: return xasprintf("%s is not served: %s", url->url, reason);
    case URL_FINDING_OPEN: return xasprintf("%s is open to all: %s", url->url, reason);
    case URL_FINDING_NOT_PROBED:
        return url->unit == NULL ? xasprintf("%s was not probed: %s", url->url, reason) : NULL;
    case URL_FINDING_UNCERTAIN:
        return xasprintf("Cannot tell whether %s is %sserved: %s", url->url,
                         before != 0 || expectation(url) != NULL ? "still " : "", reason);
    case URL_FINDING_BROKEN: break;
    }
    strbuf_addf(&text, "%s is no longer served: %s", url->url, reason);
    if (url_response_is_served(url_probe_response(probe_before(c, url))) && before != 0)
        strbuf_addf(&text, ". It has responded with %u before this command", before);
    if (verdict->exit != CTL_EXIT_DONE) {
        strbuf_add(&text, ". ");
        add_way_back(c, url, &text);
    }
    return strbuf_take(&text);
}

/* A URL that fails through another unit is also the result of the changed units. */
static void note_results(const struct url_comparison *c, const struct compared_url *url, enum ctl_exit code)
{
    const char *reason = ctl_api_text(url->probe, "reason");
    _cleanup_(freep) char *with_url = xasprintf("%s: %s", url->url, reason);
    const bool is_through_another = c->ctl->urls_before != NULL && !ctl_api_flag(url->probe, "changed") &&
                                    url_response_is_served(url_probe_response(probe_before(c, url)));

    for (size_t i = 0; i < c->changed->count && is_through_another; i++)
        results_note(c->ctl, c->changed->items[i], result_of_exit(code), with_url);
    if (url->unit != NULL)
        results_note(c->ctl, url->unit, result_of_exit(code), reason);
}

static int report(const struct url_comparison *c, const struct compared_url *url)
{
    const struct url_verdict verdict = judge(c, url);
    _cleanup_(freep) char *fault = describe(c, url, &verdict);

    if (url->unit != NULL && url_response_is_served(url_probe_response(url->probe)))
        url_print_route(url->routes, url->route, NULL);
    else if (url->unit != NULL && verdict.finding == URL_FINDING_NOT_PROBED)
        url_print_route(url->routes, url->route, ctl_api_text(url->probe, "reason"));
    fflush(stdout);
    if (verdict.exit != CTL_EXIT_DONE) {
        print_error("%s", fault);
        note_results(c, url, verdict.exit);
    } else if (fault != NULL) {
        print_warning("%s", fault);
    }
    return verdict.exit;
}

/* A URL whose first release has failed is still new when another one repairs it. */
static bool is_first_published(const struct url_comparison *c, const struct compared_url *url)
{
    const json_t *probe = json_object_get(c->ctl->urls_before, url->url);
    const enum url_response before = url_probe_response(probe);

    if (url->unit == NULL || !url_response_is_served(url_probe_response(url->probe)))
        return false;
    if (c->ctl->urls_before == NULL || c->changed->count == 0 || expectation(url) != NULL)
        return false;
    return !ctl_api_flag(probe, "hasServed") && (before == URL_NOT_ASKED || before == URL_FAILS);
}

int url_comparison_run(struct url_comparison *comparison)
{
    json_t *before = comparison->changed->count > 0 ? comparison->ctl->urls_before : NULL, *probe;
    int code = CTL_EXIT_DONE;
    const char *text;

    json_object_foreach (before, text, probe)
        if (url_response_is_served(url_probe_response(probe)))
            add_url(comparison, text);
    if (comparison->count == 0)
        return CTL_EXIT_DONE;
    if (ask_until_settled(comparison) == -EINTR) {
        print_error("Stopped waiting for %s%s; the change continues", comparison->urls[0].url,
                    comparison->count > 1 ? " and other URLs" : "");
        return CTL_EXIT_INTERRUPTED;
    }
    for (size_t i = 0; i < comparison->count; i++)
        if (comparison->urls[i].probe != NULL)
            code = rollout_worse_status(code, report(comparison, &comparison->urls[i]));
    for (size_t i = 0; i < comparison->count; i++)
        if (is_first_published(comparison, &comparison->urls[i]))
            outside_add(comparison->outside, comparison->urls[i].routes, comparison->urls[i].url);
    return code;
}

int url_comparison_after_restart(struct ctl *ctl, const struct strlist *units, int code)
{
    _cleanup_(url_comparison_done) struct url_comparison comparison = {
        .ctl = ctl, .kind = ROLLOUT_KIND_RESTART, .changed = units, .undoable = &(struct strlist){0}};

    return code == CTL_EXIT_DONE ? url_comparison_run(&comparison) : code;
}
