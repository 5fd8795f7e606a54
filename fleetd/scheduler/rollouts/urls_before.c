/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/urls_before.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/urls/responses.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/served_ports.h"
#include "raftstore/registry/sites.h"
#include "units/health/visit.h"

/* What the copies say of one URL. */
struct evidence {
    unsigned status;     /* The best fresh response that serves it; URL_STATUS_NONE: there is none. */
    bool is_awaited;     /* A fresh response is on its way. */
    bool awaits_slow;    /* The same for a slow page, which may fail quickly now. */
    bool is_never_asked; /* That is the copy's first one, so it may be that of a slow page. */
    bool may_recover;    /* A copy has only begun to fail. */
    bool has_failed;     /* A copy has failed. */
    bool is_unheard;     /* The machine of a copy does not respond. */
    bool is_replaced;    /* A copy has the new revision already. */
};

/* A revision that waits for a restore point must ask now, because its old copies stop before it takes effect.
 */
static bool is_too_early(const struct review *r)
{
    const struct registry_point *point = registry_open_point_of(r->scheduler->registry, r->unit->name);

    return point != NULL ? point_stops_units(point) : r->rollout->deferred;
}

bool urls_before_is_due(const struct review *r)
{
    return r->rollout->url_stage == URLS_UNNOTED && r->rollout->state == ROLLOUT_RUNNING &&
           !is_too_early(r) && registry_wanted_state(r->unit) == UNIT_STATE_LAUNCHED &&
           urls_publisher(r->scheduler->registry, r->unit) != NULL;
}

static const struct registry_unit *owner_of(const struct review *r, const struct url_copy *copy)
{
    return registry_port_owner(r->scheduler->registry, copy->instance);
}

static bool has_order(const struct review *r, const struct url_copy *copy)
{
    return copy_has_url_order(host_report(copy->host, owner_of(r, copy)->name), r->rollout->since);
}

/* A rollout that changes all instances at once has nothing to wait for: the old copies are stopping. */
static void add_copy(const struct review *r, const struct url_copy *copy, const struct published_url *url,
                     struct evidence *evidence)
{
    const bool is_at_once = r->rollout->at_once;
    struct url_response response;
    bool is_old;

    if (copy->host->state != MACHINE_READY) {
        evidence->is_unheard = true;
        return;
    }
    if (is_at_once && urls_copy_has(copy->host, copy->instance, r->rollout->content)) {
        evidence->is_replaced = true;
        return;
    }
    if (!urls_response(r->scheduler, copy->host, copy->instance, url, &response))
        return;
    is_old = !is_at_once && (response.is_stale || !has_order(r, copy));
    if (response.status == URL_STATUS_NONE) {
        evidence->is_awaited = evidence->is_never_asked = true;
    } else if (is_old && !response.is_slow) {
        evidence->is_awaited = true;
    } else if (is_old && r->scheduler->now_ms < r->view->urls_begin_ms + URLS_BEFORE_SLOW_MS) {
        evidence->awaits_slow = true;
    } else if (!url_status_is_served(response.status)) {
        evidence->has_failed = true;
        evidence->may_recover = evidence->may_recover || !response.is_late;
    } else if (!url_status_is_page(evidence->status)) {
        evidence->status = response.status;
    }
}

/* Whether a machine that has not called this leader may have a copy. */
static bool expects_copy(const struct review *r)
{
    const struct registry_unit *instance;

    if (r->scheduler->index.expected_count == 0)
        return false;
    for (size_t i = 0; (instance = registry_rollout_instance(r->scheduler->registry, r->unit, i)) != NULL;
         i++) {
        if (instance->requirements->global)
            return true;
        for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
             copy = registry_next_copy(copy))
            if (scheduler_machine_state(r->scheduler, copy->machine_id) == MACHINE_EXPECTED)
                return true;
    }
    return false;
}

static struct evidence gather(const struct review *r, const struct url_copies *copies,
                              const struct published_url *url)
{
    const bool is_expected = expects_copy(r);
    struct evidence evidence = {.is_awaited = is_expected, .is_unheard = is_expected};

    for (size_t i = 0; i < copies->count; i++)
        add_copy(r, &copies->items[i], url, &evidence);
    return evidence;
}

static uint64_t wait_ms(const struct evidence *evidence)
{
    if (evidence->status != URL_STATUS_NONE)
        return 0;
    if (evidence->awaits_slow)
        return URLS_BEFORE_SLOW_MS;
    if (evidence->is_awaited || (evidence->is_unheard && !evidence->has_failed))
        return URLS_BEFORE_MAX_MS;
    return evidence->may_recover ? URLS_BEFORE_RETRY_MS : 0;
}

/* An order is lost with a session, so it is repeated. */
static void send_orders(const struct review *r, const struct url_copies *copies, struct effects *out)
{
    struct rollout_view *view = r->view;

    if (view->urls_ordered_ms != 0 && r->scheduler->now_ms < view->urls_ordered_ms + URLS_BEFORE_RETRY_MS)
        return;
    view->urls_ordered_ms = r->scheduler->now_ms;
    for (size_t i = 0; i < copies->count; i++) {
        const struct url_copy *copy = &copies->items[i];
        struct effect *effect;

        if (copy->host->state != MACHINE_READY || has_order(r, copy))
            continue;
        effect = effects_add(out, EFFECT_ASK_URLS);
        memcpy(effect->machine_id, copy->host->id, sizeof effect->machine_id);
        strlist_add(&effect->names, owner_of(r, copy)->name);
        effect->request = r->rollout->since;
    }
}

bool urls_before_is_known(const struct review *r, struct effects *out)
{
    const struct registry_unit *publisher = urls_publisher(r->scheduler->registry, r->unit);
    const struct publish_rules *rules = &registry_wanted_requirements(publisher)->publish;
    _cleanup_(url_copies_done) struct url_copies copies = urls_list_copies(r->scheduler, r->unit);
    uint64_t end_ms = 0;

    if (r->rollout->at_once || visit_url_count(rules) == 0)
        return true;
    if (r->view->urls_begin_ms == 0)
        r->view->urls_begin_ms = r->scheduler->now_ms;
    send_orders(r, &copies, out);
    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct evidence evidence = gather(r, &copies, &rules->urls[i]);

        end_ms = later_ms(end_ms, r->view->urls_begin_ms + wait_ms(&evidence));
        if (evidence.awaits_slow)
            review_again_at(r, r->view->urls_begin_ms + URLS_BEFORE_SLOW_MS);
    }
    if (r->scheduler->now_ms >= end_ms)
        return true;
    review_again_at(r, earlier_ms(end_ms, r->view->urls_ordered_ms + URLS_BEFORE_RETRY_MS));
    return false;
}

/* Whether a copy that has not responded may have served the URL. Visitors do not reach a silent machine if
 * another one has a copy. */
static bool leaves_doubt(const struct evidence *evidence)
{
    if (evidence->is_never_asked)
        return true;
    return (evidence->is_unheard || evidence->is_replaced) && !evidence->has_failed;
}

/* Whether another unit may have served the URL until now, as before a rename. */
static bool is_taken_over(const struct registry_unit *publisher, const struct review *r,
                          const struct published_url *url)
{
    const struct registry_revision *previous;

    if (publisher != r->unit)
        return false;
    if (publisher->revision_count < 2)
        return true;
    previous = &publisher->revisions[publisher->revision_count - 2];
    return visit_find_url(&registry_requirements(publisher, previous->content)->publish, url) < 0;
}

size_t urls_before_fill(const struct review *r, Fleet__RolloutChange *step)
{
    const struct registry_unit *publisher = urls_publisher(r->scheduler->registry, r->unit);
    const struct publish_rules *rules = &registry_wanted_requirements(publisher)->publish;
    _cleanup_(url_copies_done) struct url_copies copies = urls_list_copies(r->scheduler, r->unit);
    size_t bytes = 0;

    step->url_stage = URLS_JUDGED;
    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct published_url *url = &rules->urls[i];
        const struct evidence evidence = gather(r, &copies, url);
        const bool is_unknown = leaves_doubt(&evidence) || is_taken_over(publisher, r, url);
        Fleet__Served *site;

        if (evidence.status == URL_STATUS_NONE && is_unknown)
            continue;
        site = PROPOSAL_ADD(step, sites, fleet__served__init);
        site->unit = xstrdup(publisher->name);
        site->hash = xstrdup("");
        site->url = published_url_text(url);
        site->status = evidence.status ?: URL_STATUS_REFUSED;
        bytes += fleet__served__get_packed_size(site) + 4;
    }
    return bytes;
}
