/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/summary.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "fleetctl/plan/survival.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/wait/url_probe.h"
#include "units/short_name.h"

#define ONLY_NEWEST "&newest=yes"

#define UNITS_MAX     64u /* Of an application: those whose URLs are looked for. */
#define INSTANCES_MAX 16u /* Of a unit: with more, its release is not named. */

void summaries_add(struct release_summaries *summaries, const char *application, const char *name,
                   json_int_t number)
{
    for (struct release_summary *known = summaries->items; known < summaries->items + summaries->count;
         known++)
        if (streq(known->application, application)) {
            known->number = number > known->number ? number : known->number;
            return;
        }
    if (application[0] != '\0' && summaries->count < SUMMARIES_MAX)
        summaries->items[summaries->count++] =
            (struct release_summary){xstrdup(application), xstrdup(name), number};
}

void summaries_done(struct release_summaries *summaries)
{
    for (size_t i = 0; i < summaries->count; i++) {
        free(summaries->items[i].application);
        free(summaries->items[i].name);
    }
    summaries->count = 0;
}

/* ---- the release ---- */

/* The caller owns it. */
static char *releases_path(const struct release_summary *summary, const char *query)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(summary->application);

    return xasprintf("releases?application=%s%s", escaped, query);
}

static json_t *find_release(struct ctl *ctl, const struct release_summary *summary, const char *query)
{
    _cleanup_(freep) char *path = releases_path(summary, query);
    _cleanup_(json_decrefp) json_t *page = NULL;

    ctl_api_call(ctl->api, "GET", path, NULL, 0, &page, NULL);
    JSON_FOREACH (release, json_object_get(page, "releases"))
        if (summary->number == 0 || ctl_api_number(release, "number") == summary->number)
            return json_incref(release);
    return NULL;
}

/* The command's release, or else the newest one; NULL: it cannot be read. The caller owns it. */
static json_t *read_release(struct ctl *ctl, const struct release_summary *summary)
{
    return find_release(ctl, summary, ONLY_NEWEST) ?: find_release(ctl, summary, "");
}

/* "3 (commit 1a2b3c4, tag v4)", for a release or a revision. The caller owns the text. */
static char *label(struct ctl *ctl, const json_t *entity, const char *number_key)
{
    const char *tag = ctl_api_text(entity, "tag");
    _cleanup_(freep) char *commit = record_cell_commit(ctl, entity), *text = NULL;
    _cleanup_(strlist_done) struct strlist facts = {0};

    if (json_is_integer(json_object_get(entity, "returnsTo")))
        strlist_take(&facts, xasprintf("back to %" JSON_INTEGER_FORMAT, ctl_api_number(entity, "returnsTo")));
    if (tag[0] != '\0')
        strlist_take(&facts, xasprintf("tag %s", tag));
    if (commit[0] != '\0')
        strlist_take(&facts, xasprintf("commit %s", commit));
    if (facts.count == 0)
        return xasprintf("%" JSON_INTEGER_FORMAT, ctl_api_number(entity, number_key));
    text = strlist_join(&facts, ", ");
    return xasprintf("%" JSON_INTEGER_FORMAT " (%s)", ctl_api_number(entity, number_key), text);
}

static bool has_verdict(const json_t *release, const char *verdict)
{
    return streq(ctl_api_text(release, "verdict"), verdict);
}

void summaries_expect_success(struct ctl *ctl, const struct release_summaries *summaries)
{
    for (size_t i = 0; i < summaries->count; i++) {
        _cleanup_(freep) char *path = releases_path(&summaries->items[i], ONLY_NEWEST);

        ctl_api_expect(ctl->api, "GET", path, NULL);
        ctl_api_expect_get(ctl->api, "survival", summaries->items[i].application);
    }
}

void summary_print_success(struct ctl *ctl, const struct release_summary *summary)
{
    _cleanup_(json_decrefp) json_t *release = read_release(ctl, summary),
                                   *survival = survival_ask(ctl, summary->application);
    _cleanup_(freep) char *text = label(ctl, release, "number");

    if (release != NULL && summary->number > 0)
        print_error("%s is at release %s", summary->name, text);
    else if (has_verdict(release, "done"))
        print_error("%s stays at release %s", summary->name, text);
    if (survival != NULL)
        print_error("%s", ctl_api_text(survival, "summary"));
}

/* ---- what serves after a failure ---- */

/* The hash of the unit file that all active copies of the unit have; NULL: none is active, or they differ.
 * The caller owns it. */
static char *read_active_hash(struct ctl *ctl, const char *unit)
{
    _cleanup_(json_decrefp) json_t *rollout = NULL, *hashes = json_object();
    const json_t *instances;

    ctl_api_get(ctl->api, "rollouts", unit, &rollout, NULL);
    instances = json_object_get(rollout, "units");
    if (json_array_size(instances) > INSTANCES_MAX)
        return NULL;
    JSON_FOREACH (instance, instances) {
        _cleanup_(freep) char *escaped = ctl_api_escape(ctl_api_text(instance, "name")),
                              *path = xasprintf("state?unitName=%s", escaped);
        _cleanup_(json_decrefp) json_t *page = NULL;

        if (ctl_api_call(ctl->api, "GET", path, NULL, 0, &page, NULL) < 0)
            return NULL;
        JSON_FOREACH (state, json_object_get(page, "states"))
            if (streq(ctl_api_text(state, "systemdActiveState"), "active"))
                json_object_set_new(hashes, ctl_api_text(state, "hash"), json_true());
    }
    return json_object_size(hashes) == 1 ? xstrdup(json_object_iter_key(json_object_iter(hashes))) : NULL;
}

/* ": web runs release 2 (commit 1a2b3c4)", or "" if that is not known. The caller owns the text. */
static char *describe_running(struct ctl *ctl, const struct release_summary *summary, const char *unit)
{
    _cleanup_(freep) char *hash = read_active_hash(ctl, unit), *title = unit_short_name(unit, summary->name),
                          *text = NULL;
    _cleanup_(json_decrefp) json_t *history = NULL;
    const json_t *newest = NULL;

    if (hash != NULL)
        ctl_api_get(ctl->api, "history", unit, &history, NULL);
    JSON_FOREACH (revision, json_object_get(history, "revisions"))
        if (streq(ctl_api_text(revision, "hash"), hash ?: "") &&
            ctl_api_number(revision, "releaseNumber") > 0)
            newest = revision;
    if (newest == NULL)
        return xstrdup("");
    text = label(ctl, newest, "releaseNumber");
    return xasprintf(": %s runs release %s", title, text);
}

static void print_url(struct ctl *ctl, const struct release_summary *summary, const char *unit,
                      const char *url)
{
    const json_t *probe = json_object_get(ctl->urls_before, url);
    const enum url_response response = url_probe_response(probe);
    _cleanup_(freep) char *running =
        url_response_is_served(response) ? describe_running(ctl, summary, unit) : NULL;

    if (response == URL_PAGE)
        print_error("%s is up%s", url, running);
    else if (response == URL_NO_PAGE)
        print_error("%s responds with %u%s", url, url_probe_status(probe), running);
    else if (response == URL_FAILS)
        print_error("%s is down: %s", url, ctl_api_text(probe, "reason"));
    else if (probe != NULL)
        print_error("Cannot tell whether %s is up: %s", url, ctl_api_text(probe, "reason"));
}

static void print_urls(struct ctl *ctl, const struct release_summary *summary)
{
    _cleanup_(json_decrefp) json_t *application = NULL;
    _cleanup_(strlist_done) struct strlist units = {0};

    ctl_api_get(ctl->api, "applications", summary->application, &application, NULL);
    JSON_FOREACH (unit, json_object_get(application, "units"))
        if (json_is_string(unit) && units.count < UNITS_MAX)
            strlist_add(&units, json_string_value(unit));
    if (units.count == 0 || !url_probe_before(ctl, &units))
        return;
    for (size_t i = 0; i < units.count && json_object_size(ctl->urls_before) > 0; i++) {
        _cleanup_(json_decrefp) json_t *routes = NULL;

        ctl_api_get(ctl->api, "urls", units.items[i], &routes, NULL);
        JSON_FOREACH (route, json_object_get(routes, "urls")) {
            print_url(ctl, summary, units.items[i], ctl_api_text(route, "url"));
            json_object_del(ctl->urls_before, ctl_api_text(route, "url")); /* Its replicas have it, too. */
        }
    }
}

/* The titles of the release's changed units that are, or are not, in 'rolled_back'. The caller owns them. */
static char *list_changed(const struct release_summary *summary, const json_t *release,
                          const json_t *rolled_back, bool is_back)
{
    _cleanup_(strlist_done) struct strlist titles = {0};

    JSON_FOREACH (unit, json_object_get(release, "units")) {
        const char *name = ctl_api_text(unit, "name");

        if (streq(ctl_api_text(unit, "change"), "changed") &&
            (json_object_get(rolled_back, name) != NULL) == is_back)
            strlist_take(&titles, unit_short_name(name, summary->name));
    }
    return titles.count > 0 ? strlist_join(&titles, ", ") : NULL;
}

void summary_print_failure(struct ctl *ctl, const struct release_summary *summary, const json_t *rolled_back)
{
    _cleanup_(json_decrefp) json_t *release = read_release(ctl, summary);
    _cleanup_(freep) char *text = label(ctl, release, "number"),
                          *back = list_changed(summary, release, rolled_back, true),
                          *rest = list_changed(summary, release, rolled_back, false);

    if (back != NULL)
        print_error("Release %s of %s has failed; rolled back: %s%s%s", text, summary->name, back,
                    rest != NULL ? "; not rolled back: " : "", rest ?: "");
    else if (has_verdict(release, "failed"))
        print_error("Release %s of %s has failed", text, summary->name);
    else if (has_verdict(release, "paused"))
        print_error("Release %s of %s is paused", text, summary->name);
    else
        return;
    print_urls(ctl, summary);
}
