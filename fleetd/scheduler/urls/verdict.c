/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/urls/verdict.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/state.h"
#include "fleetd/scheduler/urls/order.h"
#include "raftstore/registry/served_ports.h"
#include "raftstore/registry/sites.h"
#include "units/health/visit.h"

static const struct registry_revision *find_judged_on(const struct scheduler *scheduler,
                                                      const struct host *host,
                                                      const struct registry_unit *instance)
{
    const struct registry *registry = scheduler->registry;
    const struct scheduler_report *report = host_report(host, instance->name);

    if (report == NULL || instance->desired != UNIT_STATE_LAUNCHED ||
        registry_port_owner(registry, instance)->requirements->publish.count == 0)
        return NULL;
    return urls_judged_revision(registry, instance, registry_find_content(registry, instance, report->hash));
}

/* The machine begins a pod's time to serve again with each container, so it has not ended before that. */
static bool awaits_member(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *instance)
{
    _cleanup_(strlist_done) struct strlist pod = {0};

    pod_list_units(scheduler->registry, instance, &pod);
    for (size_t i = 0; i + 1 < pod.count; i++) {
        const struct registry_unit *member = registry_unit(scheduler->registry, pod.items[i]);
        const struct scheduler_report *report = host_report(host, pod.items[i]);

        if (member != NULL && member->desired == UNIT_STATE_LAUNCHED &&
            (!copy_is_launched(report) || copy_phase(report) == PHASE_STARTING))
            return true;
    }
    return false;
}

/* Without 'on_trial', only the URLs count that the copy has not served since its start. */
static struct url_verdict find_worst(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *instance, bool on_trial)
{
    const struct registry_unit *owner = registry_port_owner(scheduler->registry, instance);
    const struct scheduler_report *report = host_report(host, owner->name);
    const struct publish_rules *rules = urls_on(scheduler, host, instance);
    struct url_verdict worst = {.standing = URL_PASSED};

    if (rules == NULL || !copy_serves(report) || copy_has_proven_surge(report))
        return worst;
    for (size_t i = 0; i < visit_url_count(rules); i++) {
        struct url_response response = copy_url_response(report, i);
        enum url_standing standing;

        if (response.has_served && !on_trial)
            continue;
        if (response.is_late && awaits_member(scheduler, host, instance))
            response.is_late = false;
        standing = url_response_standing(response);
        if (standing > worst.standing &&
            registry_site_state(scheduler->registry, owner, &rules->urls[i]).is_served)
            worst =
                (struct url_verdict){.standing = standing, .url = &rules->urls[i], .status = response.status};
    }
    return worst;
}

/* The copy that a rollback returns to has served all along, so it has nothing to show. */
static bool is_on_trial(const struct registry_revision *revision, const struct scheduler_report *report)
{
    return !revision->healthy && !(revision->back && copy_is_behind(report, revision->since));
}

struct url_verdict urls_judge_copy(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *instance)
{
    const struct registry_revision *revision = find_judged_on(scheduler, host, instance);
    struct url_verdict verdict = {.standing = URL_PASSED};

    if (revision == NULL || !is_on_trial(revision, host_report(host, instance->name)))
        return verdict;
    verdict = find_worst(scheduler, host, instance, true);
    verdict.holds_up = url_standing_holds_up(verdict.standing, revision->url_stage == URLS_PROVEN);
    return verdict;
}

char *url_verdict_text(const struct url_verdict *verdict)
{
    _cleanup_(freep) char *url = published_url_text(verdict->url), *status = url_status_text(verdict->status);

    return xasprintf("%s %s", url, status);
}

bool urls_avoid_copy(const struct scheduler *scheduler, const struct host *host,
                     const struct registry_unit *instance)
{
    const struct registry_revision *revision = find_judged_on(scheduler, host, instance);
    enum url_standing standing;
    bool on_trial;

    if (revision == NULL)
        return false;
    on_trial = is_on_trial(revision, host_report(host, instance->name));
    standing = find_worst(scheduler, host, instance, on_trial).standing;
    return standing == URL_UNASKED ? on_trial : standing != URL_PASSED;
}

/* ---- healthy revisions ---- */

/* A program that fleet has never understood may speak another protocol, with a proxy of the user's. */
static bool is_acceptable(struct url_response response, struct site_state site)
{
    return url_response_standing(response) == URL_PASSED ||
           (response.status == URL_STATUS_CLOSED && !site.is_served);
}

/* What the copies of the newest revision respond for one URL. */
struct tally {
    size_t passed, failed, erroring;
    size_t open;    /* These may still pass, on machines that respond. */
    size_t silent;  /* Of these, the ones without a response. */
    size_t suspect; /* Of these, the ones whose status would be a failure in the end. */
    bool is_slow;   /* A copy that has passed was slow. */
    size_t asked;   /* These have a response. */
};

static struct tally count_responses(const struct scheduler *scheduler, const struct registry_unit *unit,
                                    const struct url_copies *copies, const struct published_url *url,
                                    struct site_state site)
{
    struct tally n = {0};

    for (size_t i = 0; i < copies->count; i++) {
        const struct url_copy *copy = &copies->items[i];
        struct url_response response;
        enum url_standing standing;

        if (!urls_copy_has(copy->host, copy->instance, registry_wanted_content(unit)) ||
            !urls_response(scheduler, copy->host, copy->instance, url, &response))
            continue;
        standing = url_response_standing(response);
        if (is_acceptable(response, site) ||
            (site.is_served && copy_has_proven_surge(host_report(copy->host, copy->instance->name))))
            standing = URL_PASSED;
        n.passed += standing == URL_PASSED;
        n.failed += standing == URL_FAILED;
        n.erroring += standing == URL_ERRORING;
        n.is_slow = n.is_slow || (standing == URL_PASSED && response.is_slow);
        if (standing != URL_PASSED && standing != URL_FAILED && copy->host->state == MACHINE_READY) {
            n.open++;
            n.silent += standing == URL_UNASKED;
            n.suspect += standing != URL_UNASKED && response.status != URL_STATUS_UNAVAILABLE;
        }
        n.asked += standing != URL_UNASKED;
    }
    return n;
}

/* A revision from before the feature level has no responses, and needs none. */
static enum urls_health health_of(struct tally n, bool is_judged)
{
    if (n.failed > 0)
        return URLS_UNHEALTHY;
    /* One copy does not vouch for another that may still fail. A 503 cannot, and a slow page takes its time.
     */
    if (n.suspect > 0 || (is_judged && n.silent > 0 && !n.is_slow))
        return URLS_OPEN;
    if (n.erroring == 0 && (n.passed > 0 || (n.asked == 0 && !is_judged)))
        return URLS_HEALTHY;
    return n.open > 0 ? URLS_OPEN : URLS_UNHEALTHY;
}

enum urls_health urls_health(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *publisher = urls_publisher(scheduler->registry, unit);
    _cleanup_(url_copies_done) struct url_copies copies = {0};
    enum urls_health worst = URLS_HEALTHY;
    const struct publish_rules *rules;
    bool is_judged;

    if (publisher == NULL)
        return URLS_HEALTHY;
    is_judged = urls_judged_revision(scheduler->registry, unit, registry_wanted_content(unit)) != NULL;
    copies = urls_list_copies(scheduler, unit);
    rules = &registry_wanted_requirements(publisher)->publish;
    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct site_state site = registry_site_state(scheduler->registry, publisher, &rules->urls[i]);
        enum urls_health health;

        if (!site.has_served)
            continue;
        health = health_of(count_responses(scheduler, unit, &copies, &rules->urls[i], site), is_judged);
        if (health > worst)
            worst = health;
    }
    return worst;
}
