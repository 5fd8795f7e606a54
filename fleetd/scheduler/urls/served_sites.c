/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/urls/served_sites.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/urls/responses.h"
#include "raftstore/registry/sites.h"
#include "units/health/visit.h"

/* The unit or template with the instance's own URLs; NULL: it has none. */
static const struct registry_unit *own_publisher(const struct registry *registry,
                                                 const struct registry_unit *instance)
{
    const struct registry_unit *owner;

    if (instance->requirements->publish.count == 0 || instance->desired != UNIT_STATE_LAUNCHED)
        return NULL;
    owner = registry_history_owner(registry, instance);
    return urls_publisher(registry, owner) == owner ? owner : NULL;
}

/* ---- the batch ---- */

/* A host whose copy has responded better than the registry knows; NULL: none. */
static const struct host *find_news(const struct scheduler *scheduler, const struct registry_unit *instance,
                                    const struct published_url *url, unsigned *ret_status)
{
    const struct site_state site = registry_site_state(scheduler->registry, instance, url);
    const struct registry_revision *rollout =
        registry_rollout(registry_history_owner(scheduler->registry, instance));

    if (site.is_served && (site.is_page || url->entry_port != 0))
        return NULL;
    /* A site that recovers during a repair must not fail the copies that have not been asked again yet. */
    if (site.has_served && !site.is_served && rollout != NULL && rollout->state == ROLLOUT_RUNNING)
        return NULL;
    HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
        struct url_response response;

        if (host->state != MACHINE_READY || !urls_response(scheduler, host, instance, url, &response) ||
            response.is_stale || !url_status_is_served(response.status))
            continue;
        if (!site.is_served || url_status_is_page(response.status)) {
            *ret_status = response.status;
            return host;
        }
    }
    return NULL;
}

static bool has_url(const Fleet__RecordRuns *body, const char *unit, const char *url)
{
    for (size_t i = 0; i < body->n_served; i++)
        if (streq(body->served[i]->url, url) && streq(body->served[i]->unit, unit))
            return true;
    return false;
}

/* Returns whether there is news. 'body' may be NULL. */
static bool add_news(const struct scheduler *scheduler, const struct registry_unit *instance, void *body)
{
    const struct registry_unit *publisher = own_publisher(scheduler->registry, instance);
    const struct publish_rules *rules;
    bool has_news = false;

    if (publisher == NULL)
        return false;
    rules = &registry_wanted_requirements(publisher)->publish;
    for (size_t i = 0; i < publish_own_count(rules); i++) {
        unsigned status;
        const struct host *host = find_news(scheduler, instance, &rules->urls[i], &status);
        _cleanup_(freep) char *text = host != NULL ? published_url_text(&rules->urls[i]) : NULL;
        Fleet__Served *served;

        has_news = has_news || host != NULL;
        if (host == NULL || body == NULL || has_url(body, publisher->name, text))
            continue;
        served = PROPOSAL_ADD((Fleet__RecordRuns *)body, served, fleet__served__init);
        served->unit = xstrdup(publisher->name);
        served->hash = xstrdup(host_report(host, instance->name)->hash);
        served->url = TAKE_PTR(text);
        served->status = status;
    }
    return has_news;
}

static bool is_due(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    return add_news(scheduler, instance, NULL);
}

const struct unit_batch served_sites_batch = {
    .kind = PROPOSAL_SITES,
    .body = &fleet__record_runs__descriptor,
    .level = FEATURE_LEVEL_URL_VERDICTS,
    .is_due = is_due,
    .add = add_news,
};

/* ---- lost pages ---- */

/* The instance's best response. Its status is URL_STATUS_NONE if no copy serves the URL. */
static struct url_response find_served(const struct scheduler *scheduler,
                                       const struct registry_unit *instance, const struct published_url *url)
{
    struct url_response best = {0}, response;

    HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
        if (host->state != MACHINE_READY || !urls_response(scheduler, host, instance, url, &response))
            continue;
        if (url_status_is_page(response.status))
            return response;
        if (url_status_is_served(response.status) && !best.is_late)
            best = response;
    }
    return best;
}

bool sites_find_lost_page(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct findings *out)
{
    const struct registry_unit *publisher = own_publisher(scheduler->registry, unit);
    const struct publish_rules *rules;
    bool is_unknown = false;

    if (publisher == NULL || registry_rollout_instance(scheduler->registry, publisher, 0) != unit)
        return false;
    rules = &registry_wanted_requirements(publisher)->publish;
    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct url_response response = find_served(scheduler, unit, &rules->urls[i]);
        _cleanup_(freep) char *url = NULL;

        if (url_status_is_page(response.status) ||
            !registry_site_state(scheduler->registry, publisher, &rules->urls[i]).is_page)
            continue;
        is_unknown = true;
        if (!response.is_late)
            continue;
        url = published_url_text(&rules->urls[i]);
        if (out != NULL)
            findings_add(out, PROBLEM_PAGE_LOST, "",
                         xasprintf("%s gave a page before, and responds with %u now; a HealthCheck= for that "
                                   "page would stop such a release",
                                   url, response.status));
        return true;
    }
    if (is_unknown && out != NULL)
        findings_add_unknown(out, PROBLEM_PAGE_LOST, "");
    return is_unknown;
}
