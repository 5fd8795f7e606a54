/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/outages.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/problems/notices.h"
#include "fleetd/scheduler/problems/outage_causes.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/urls/responses.h"
#include "raftstore/registry/sites.h"

/* ---- one URL ---- */

/* From the worst to the best. A URL has the best state of its copies. */
enum url_state {
    URL_STATE_ABSENT, /* No copy is active. */
    URL_STATE_FAILING,
    URL_STATE_UNKNOWN,
    URL_STATE_SERVED,
};

struct url_sight {
    enum url_state state;
    struct url_response response; /* Of a failing copy. */
};

static struct url_sight look_at_copy(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *instance, const struct published_url *url)
{
    const struct scheduler_report *report = host_report(host, instance->name);
    struct url_response response;

    if (host->state != MACHINE_READY)
        return (struct url_sight){URL_STATE_ABSENT, {0}};
    /* A surge copy has the visitors. It need not have passed a URL that failed before. */
    if (copy_has_proven_surge(report))
        return (struct url_sight){URL_STATE_UNKNOWN, {0}};
    if (!urls_response(scheduler, host, instance, url, &response))
        return (struct url_sight){URL_STATE_ABSENT, {0}};
    if (response.status == URL_STATUS_NONE)
        return (struct url_sight){URL_STATE_UNKNOWN, response};
    if (!url_status_is_served(response.status))
        return (struct url_sight){URL_STATE_FAILING, response};
    /* A program in a crash loop may serve for a moment. */
    if (report->restarts > 0 &&
        scheduler->now_ms < host_report_since_ms(host, instance->name) + OUTAGE_STEADY_MS)
        return (struct url_sight){URL_STATE_UNKNOWN, response};
    return (struct url_sight){URL_STATE_SERVED, response};
}

static struct url_sight look_at_url(const struct scheduler *scheduler, const struct registry_unit *publisher,
                                    const struct published_url *url, struct findings *out)
{
    const struct registry_unit *instance;
    struct url_sight best = {0};

    for (size_t i = 0; best.state != URL_STATE_SERVED &&
                       (instance = registry_rollout_instance(scheduler->registry, publisher, i)) != NULL;
         i++) {
        if (instance->desired != UNIT_STATE_LAUNCHED)
            continue;
        if (outage_has_unheard_copy(scheduler, instance))
            best.state = URL_STATE_UNKNOWN;
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
            const struct url_sight sight = look_at_copy(scheduler, host, instance, url);

            out->machines_examined++;
            if (sight.state > best.state)
                best = sight;
        }
    }
    return best;
}

/* ---- one site ---- */

static bool is_started(const struct registry *registry, const struct registry_unit *publisher)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, publisher, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED)
            return true;
    return false;
}

static bool gives_errors(const struct registry_unit *publisher, struct url_sight sight)
{
    const struct registry_revision *rollout = registry_rollout(publisher);

    if (sight.state != URL_STATE_FAILING || (rollout != NULL && rollout->state == ROLLOUT_RUNNING))
        return false;
    return url_response_standing(sight.response) != URL_WARMING;
}

static uint64_t grace_of(const struct scheduler *scheduler, const struct registry_unit *publisher,
                         struct url_sight sight)
{
    if (outage_find_causes(scheduler, publisher).count > 0)
        return OUTAGE_EXPLAINED_MS;
    return gives_errors(publisher, sight) ? OUTAGE_ERRORS_MS : OUTAGE_CHANGING_MS;
}

/* Takes over 'reason' and 'urls'. */
static struct finding *add_outage(struct findings *out, char *reason, struct strlist *urls, uint64_t grace_ms)
{
    struct finding *finding = findings_add(out, PROBLEM_SITE_DOWN, "", reason);

    finding->parts = *urls;
    *urls = (struct strlist){0};
    finding->grace_ms = grace_ms;
    finding->yields_to_probe = true;
    return finding;
}

static void add_failing_copies(const struct scheduler *scheduler, const struct registry_unit *publisher,
                               struct url_sight sight, struct strlist *urls, struct findings *out)
{
    const uint64_t grace_ms = grace_of(scheduler, publisher, sight);
    _cleanup_(freep) char *status = url_status_text(sight.response.status);

    if (sight.state == URL_STATE_FAILING)
        add_outage(out, xasprintf("%s %s", publisher->name, status), urls, grace_ms);
    else
        add_outage(out, xasprintf("%s has no active instance", publisher->name), urls, grace_ms)->advice =
            problem_advice("fleetctl status %s", publisher->name);
}

/* A front page may work without the database. A visitor alone cannot begin this outage. */
static void find_failing_visits(const struct scheduler *scheduler, const struct registry_unit *publisher,
                                struct strlist *urls, struct findings *out)
{
    const struct outage_causes causes = outage_find_causes(scheduler, publisher);
    struct finding *finding;

    if (causes.has_unknown_need)
        findings_add_unknown(out, PROBLEM_SITE_DOWN, "");
    if (causes.down_need == NULL)
        return;
    finding = add_outage(
        out, xasprintf("its visitors' requests fail, and %s does not work", causes.down_need->name), urls,
        causes.count > 0 ? 0 : OUTAGE_CHANGING_MS);
    finding->advice = problem_advice("fleetctl status %s", causes.down_need->name);
    finding->yields_to_probe = false;
}

void outages_find(const struct scheduler *scheduler, const char *name, struct findings *out)
{
    const struct registry *registry = scheduler->registry;
    const struct registry_unit *publisher = registry_unit(registry, name);
    _cleanup_(strlist_done) struct strlist known = {0}, pages = {0}, down = {0};
    const struct publish_rules *rules;
    struct url_sight first = {0};
    enum outage_sign proxies;
    bool is_unknown = false;

    if (publisher == NULL || registry_wanted_requirements(publisher)->publish.count == 0 ||
        urls_publisher(registry, publisher) != publisher || !is_started(registry, publisher) ||
        point_excuses_outage(scheduler, publisher))
        return;
    rules = &registry_wanted_requirements(publisher)->publish;
    for (size_t i = 0; i < publish_own_count(rules); i++) {
        struct url_sight sight;

        if (!registry_site_state(registry, publisher, &rules->urls[i]).has_served)
            continue;
        sight = look_at_url(scheduler, publisher, &rules->urls[i], out);
        strlist_take(&known, published_url_text(&rules->urls[i]));
        if (rules->urls[i].entry_port == 0)
            strlist_take(&pages, published_url_text(&rules->urls[i]));
        is_unknown = is_unknown || sight.state == URL_STATE_UNKNOWN;
        if (sight.state >= URL_STATE_UNKNOWN)
            continue;
        if (down.count == 0)
            first = sight;
        strlist_take(&down, published_url_text(&rules->urls[i]));
    }
    if (known.count == 0)
        return;
    proxies = outage_sign_of_proxies(scheduler);
    if (down.count > 0)
        add_failing_copies(scheduler, publisher, first, &down, out);
    else if (proxies == OUTAGE_SIGN_DOWN)
        add_outage(out, xstrdup("no proxy works on any machine"), &known,
                   grace_of(scheduler, publisher, first))
            ->advice = xstrdup("fleetctl list-applications");
    else if (pages.count > 0 && problems_proxy_reports_failure(scheduler, name))
        find_failing_visits(scheduler, publisher, &pages, out);
    /* A new leader cannot tell yet whether the proxies and the site's services work. */
    if (is_unknown || proxies == OUTAGE_SIGN_UNKNOWN || scheduler->index.expected_count > 0)
        findings_add_unknown(out, PROBLEM_SITE_DOWN, "");
}

/* ---- when sites are examined ---- */

static void examine_soon(struct scheduler *scheduler, const struct registry_unit *publisher)
{
    subject_enqueue(scheduler->problems, subject_get(scheduler->problems, SUBJECT_UNIT, publisher->name),
                    QUEUE_SOON, scheduler->now_ms);
}

void outages_note_unit(struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (unit != NULL && unit->requirements->publish.count > 0)
        examine_soon(scheduler, registry_history_owner(scheduler->registry, unit));
}

void outages_note_error(struct scheduler *scheduler)
{
    scheduler->problems->sites_are_due = true;
}

static void request_urls(const struct scheduler *scheduler, const struct registry_unit *publisher,
                         struct effects *out)
{
    _cleanup_(url_copies_done) struct url_copies copies = urls_list_copies(scheduler, publisher);

    for (size_t i = 0; i < copies.count; i++) {
        struct effect *effect;

        if (copies.items[i].host->state != MACHINE_READY)
            continue;
        effect = effects_add(out, EFFECT_ASK_URLS);
        memcpy(effect->machine_id, copies.items[i].host->id, sizeof effect->machine_id);
        strlist_add(&effect->names, copies.items[i].instance->name);
        effect->request = registry_version(scheduler->registry);
    }
}

void outages_review(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist routes = {0};
    _cleanup_(name_set_done) struct name_set done = {0};

    if (scheduler->now_ms < outages_deadline_ms(scheduler))
        return;
    scheduler->problems->sites_are_due = false;
    scheduler->problems->sites_ready_ms = scheduler->now_ms + OUTAGE_RECHECK_MS;
    registry_index_add_keys(scheduler->registry, INDEX_ROUTES, &routes);
    strlist_sort(&routes);
    for (size_t i = 0; i < routes.count; i++) {
        const struct registry_unit *unit;

        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ROUTES, routes.items[i]) {
            const struct registry_unit *publisher = urls_publisher(scheduler->registry, unit);

            if (publisher == NULL || name_set_has(&done, publisher->name))
                continue;
            name_set_add(&done, publisher->name);
            request_urls(scheduler, publisher, out);
            examine_soon(scheduler, publisher);
        }
    }
}

uint64_t outages_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->problems->sites_are_due ? scheduler->problems->sites_ready_ms : UINT64_MAX;
}
