/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/urls.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/ports/port_map.h"

/* Tells one start of one revision from the next. */
struct start {
    char hash[UNIT_HASH_SIZE];
    uint64_t run;
};

/* A unit with an order, or a container that may be in the pod of such a unit. */
struct asked_unit {
    struct agent *agent;
    bool has_order;
    struct strlist foreign; /* As in UrlOrder. */
    uint64_t required;      /* Of the unit's desired revision. */
    uint64_t number;        /* Of the last order to ask again. */
    struct start start;     /* The last one that was active. */
    struct url_watch *watch;
};

static struct asked_unit *find(const struct agent *agent, const char *name)
{
    return name_map_get(&agent->asked_units, name);
}

static struct asked_unit *ensure(struct agent *agent, const char *name)
{
    struct asked_unit *asked = NAME_MAP_ENSURE(&agent->asked_units, name, struct asked_unit);

    asked->agent = agent;
    return asked;
}

static void asked_unit_done(void *data)
{
    struct asked_unit *asked = data;

    url_watch_free(asked->watch);
    strlist_done(&asked->foreign);
}

void urls_forget(struct agent *agent, const char *name)
{
    struct asked_unit *asked = find(agent, name);

    if (asked == NULL)
        return;
    asked_unit_done(asked);
    name_map_remove(&agent->asked_units, asked);
}

void urls_close(struct agent *agent)
{
    name_map_done(&agent->asked_units, asked_unit_done);
}

const char *urls_own_address(const struct agent *agent)
{
    return agent->own_address != NULL ? agent->own_address(agent->data) : "";
}

/* ---- orders ---- */

static struct asked_unit *take_order(struct agent *agent, struct local_unit *unit,
                                     const Fleet__UrlOrder *order)
{
    struct asked_unit *asked = ensure(agent, unit->name);

    asked->has_order = true;
    strlist_done(&asked->foreign);
    for (size_t i = 0; i < order->n_foreign; i++)
        strlist_add(&asked->foreign, order->foreign[i]);
    agent_unit_mark_unreported(agent, unit);
    return asked;
}

void urls_want(struct agent *agent, struct local_unit *unit, const Fleet__ShareUnit *wanted)
{
    struct asked_unit *asked = find(agent, unit->name);

    if (wanted->urls != NULL)
        take_order(agent, unit, wanted->urls)->required = wanted->urls->required;
    else if (asked != NULL)
        asked->required = 0;
}

void agent_ask_urls(struct agent *agent, const Fleet__UrlOrder *order)
{
    struct local_unit *unit = agent_find(agent, order->unit);
    struct asked_unit *asked;

    if (unit == NULL || agent->closing)
        return;
    asked = take_order(agent, unit, order);
    if (order->number <= asked->number)
        return;
    asked->number = order->number;
    if (asked->watch != NULL)
        url_watch_ask_again(asked->watch);
}

/* ---- watches ---- */

static void on_change(void *data)
{
    struct asked_unit *asked = data;

    agent_unit_mark_unreported(asked->agent, agent_find(asked->agent, name_map_name(asked)));
}

static bool is_up(const struct local_unit *unit)
{
    return active_state_is_active_or_reloading(unit->state.active) && !unit->record.restart &&
           !agent_unit_is_foreign(unit) && unit->written != NULL;
}

static bool is_same_start(const struct asked_unit *asked, const struct local_unit *unit)
{
    return revision_has_hash(unit->written, asked->start.hash) && asked->start.run == unit->state.run;
}

static void note_start(struct asked_unit *asked, const struct local_unit *unit)
{
    memcpy(asked->start.hash, unit->written->hash, sizeof asked->start.hash);
    asked->start.run = unit->state.run;
}

static void begin_watch(struct asked_unit *asked, const struct local_unit *unit)
{
    _cleanup_(requirements_freep) struct requirements *requirements =
        requirements_new(revision_file(unit->written), unit->name);
    const struct agent_ports ports = port_map_of_tokens(revision_tokens(unit->written), PORTS_STEP);
    Fleet__UrlOrder order = FLEET__URL_ORDER__INIT;

    order.foreign = asked->foreign.items;
    order.n_foreign = asked->foreign.count;
    note_start(asked, unit);
    asked->watch = url_watch_new(&(struct url_watch_config){.loop = asked->agent->loop,
                                                            .address = urls_own_address(asked->agent),
                                                            .requirements = requirements,
                                                            .ports = &ports,
                                                            .order = &order,
                                                            .on_change = on_change,
                                                            .data = asked});
}

/* A pod's URLs are served by its containers, so the start of each one begins the pod's watch again. */
static void review_member(struct agent *agent, const struct local_unit *member)
{
    const struct unit_file *file = revision_file(member->written);
    const struct asked_unit *pod =
        file != NULL ? find(agent, unit_file_last(file, "Install", "WantedBy")) : NULL;
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    struct asked_unit *own;

    if (pod == NULL || pod->watch == NULL)
        return;
    own = ensure(agent, member->name);
    if (is_same_start(own, member))
        return;
    note_start(own, member);
    requirements = requirements_new(file, member->name);
    url_watch_restart(pod->watch, requirements->time_to_serve);
    agent_unit_mark_unreported(agent, agent_find(agent, name_map_name(pod)));
}

void urls_review(struct agent *agent, struct local_unit *unit)
{
    struct asked_unit *asked = find(agent, unit->name);

    if (asked == NULL || !asked->has_order) {
        if (name_map_count(&agent->asked_units) > 0 && is_up(unit) && container_is_unit(unit->written))
            review_member(agent, unit);
        return;
    }
    if (!is_up(unit) || !is_same_start(asked, unit))
        url_watch_free(TAKE_PTR(asked->watch));
    if (asked->watch == NULL && is_up(unit) && revision_file(unit->written) != NULL)
        begin_watch(asked, unit);
}

/* A full report may precede the review of a change. */
static const struct url_watch *current_watch(const struct asked_unit *asked, const struct local_unit *unit)
{
    return asked != NULL && is_up(unit) && is_same_start(asked, unit) ? asked->watch : NULL;
}

void urls_fill_report(const struct agent *agent, const struct local_unit *unit, struct unit_report *report)
{
    const struct asked_unit *asked = find(agent, unit->name);
    const struct url_watch *watch = current_watch(asked, unit);
    Fleet__UnitReport *message = &report->message;

    if (watch == NULL)
        return;
    message->url_order = asked->number;
    message->n_urls = url_watch_count(watch);
    message->urls = unit_report_keep(report, xcalloc(message->n_urls, sizeof(Fleet__UrlResponse *)));
    for (size_t i = 0; i < message->n_urls; i++) {
        const struct url_response response = url_watch_response(watch, i);
        Fleet__UrlResponse *part = unit_report_part(report, &fleet__url_response__descriptor);

        part->status = response.status;
        part->is_late = response.is_late;
        part->is_slow = response.is_slow;
        part->is_stale = response.is_stale;
        part->has_served = response.has_served;
        message->urls[i] = part;
    }
}

bool urls_are_lacking(const struct agent *agent, const struct local_unit *unit)
{
    const struct asked_unit *asked = find(agent, unit->name);
    const struct url_watch *watch = current_watch(asked, unit);

    if (asked == NULL || asked->required == 0)
        return false;
    return watch == NULL || url_watch_standing(watch, asked->required, NULL) != URL_PASSED;
}
