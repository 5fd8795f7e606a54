/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/surge.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/containers/cleanup.h"
#include "fleetd/agent/containers/late_start.h"
#include "fleetd/agent/containers/service.h"
#include "fleetd/agent/health/serving.h"
#include "fleetd/agent/health/urls.h"
#include "fleetd/agent/lease/lease.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/ports.h"
#include "fleetd/agent/ports/private_step.h"
#include "fleetd/agent/prepare/helper_unit.h"
#include "fleetd/agent/prepare/settings.h"
#include "fleetd/agent/sandbox.h"
#include "units/port_set.h"
#include "units/restart.h"

/* A report needs some milliseconds to reach the rules of all hosts. The rest is for a busy cluster, and for
 * requests in progress. */
#define SWITCH_MS 2000u

/* The kernel has no event for a new listening socket. */
#define POLL_MS      100u
#define IDLE_POLL_MS 1000u

#define REASON_MS 6000u /* How long a late start waits for the output of its last check. */

#define REVISION_TOKEN SURGE_STEP ":revision="
#define REQUIRED_TOKEN SURGE_STEP ":required="

enum surge_state {
    SURGE_STARTING,
    SURGE_WATCHED,
    SURGE_SWITCHING,
    SURGE_BRIDGING,
    SURGE_RETIRING,
    SURGE_STOPPING,
};

struct surge {
    struct agent *agent;
    struct local_unit *unit;
    struct preparation *preparation; /* That has started it; NULL: it has ended. */
    struct helper *helper;
    enum surge_state state;
    uint64_t until_ms; /* The end of a state that lasts for a fixed time. */
    char hash[UNIT_HASH_SIZE];
    struct agent_ports ports;
    struct inspection inspection;
    uint32_t required; /* The ports that take over from those that the unit has served (units/port_set.h). */
    uint64_t
        begin_ms;   /* When the start of a container without a timeout began (late_start.h); otherwise 0. */
    uint64_t up_ms; /* When its start has ended; 0: not yet. */
    uint64_t late;  /* The generation for which it has not served those ports in time; 0: none. */
    struct url_watch *urls;   /* NULL: its URLs are not requested. */
    uint64_t required_urls;   /* As in UrlOrder. */
    bool has_outside_sockets; /* Its sockets cannot be told from a stranger's. */
    bool is_leased;           /* It has the unit's drop-in, so it ends with the host's lease. */
    struct surge *prev, *next;
};

static bool serves(const struct surge *surge)
{
    return surge->state == SURGE_SWITCHING || surge->state == SURGE_BRIDGING;
}

static void on_change(void *data)
{
    struct surge *surge = data;

    if (surge->preparation != NULL)
        prepare_wake(surge->preparation);
    agent_wake_prepare(surge->agent);
}

static bool lacks_url(const struct surge *surge)
{
    return surge->urls != NULL && url_watch_standing(surge->urls, surge->required_urls, NULL) != URL_PASSED;
}

static void on_response(void *data)
{
    struct surge *surge = data;

    agent_unit_mark_unreported(surge->agent, surge->unit);
    on_change(surge);
}

static void set_state(struct surge *surge, enum surge_state state, uint64_t ms)
{
    surge->state = state;
    surge->late = 0;
    serving_remove_surge(surge->agent, surge->helper->name);
    surge->until_ms = uv_now(surge->agent->loop) + ms;
    agent_unit_mark_unreported(surge->agent, surge->unit);
    if (state >= SURGE_RETIRING)
        url_watch_free(TAKE_PTR(surge->urls));
    if (state == SURGE_STOPPING)
        helper_end(surge->agent, surge->helper);
    on_change(surge);
}

/* The tokens outlast a restart of fleetd. */
static uint32_t required_of(const struct strlist *tokens)
{
    uint32_t ports = 0;

    for (size_t i = 0; i < tokens->count; i++)
        if (str_has_prefix(tokens->items[i], REQUIRED_TOKEN))
            ports = (uint32_t)strtoul(tokens->items[i] + strlen(REQUIRED_TOKEN), NULL, 10);
    return ports;
}

static struct surge *surge_new(struct agent *agent, struct local_unit *unit, const char *hash,
                               const char *text, const struct strlist *tokens)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_SURGE, unit->name);
    struct surge *surge = NEW0(struct surge);

    *surge = (struct surge){.agent = agent, .unit = unit, .ports = port_map_of_tokens(tokens, SURGE_STEP)};
    memcpy(surge->hash, hash, sizeof surge->hash);
    surge->required = required_of(tokens);
    surge->is_leased =
        agent->dropin_directory != NULL && agent_dropin_read(agent->dropin_directory, name).stop_ms > 0;
    surge->helper = helper_start(agent, name, text, tokens, on_change, surge);
    unit->surge = surge;
    DL_APPEND(agent->surges, surge);
    return surge;
}

static void surge_free(struct surge *surge)
{
    struct local_unit *unit = surge->unit;

    helper_stop(surge->agent, surge->helper);
    url_watch_free(surge->urls);
    DL_DELETE(surge->agent->surges, surge);
    unit->surge = NULL;
    agent_unit_mark_unreported(surge->agent, unit);
    if (unit->pending != NULL)
        prepare_wake(unit->pending);
    free(surge);
}

/* ---- after the preparation ---- */

static bool has_ended(const struct surge *surge)
{
    return surge->helper->state == HELPER_EXPLAINING || surge->helper->state == HELPER_FAILED;
}

/* Returns the first port on which a stranger listens; 0: none. */
static unsigned find_stolen(const struct agent_ports *ports, const char *service)
{
    for (size_t i = 0; i < ports->count; i++)
        if (port_listener(ports->items[i].port, service) == LISTENER_STRANGER)
            return ports->items[i].port;
    return 0;
}

static bool listens(const struct agent_ports *ports, const struct service_rules *rules, const char *service)
{
    const unsigned port = port_map_first_tcp(ports, rules);

    return port == 0 || port_listener(port, service) != LISTENER_NONE;
}

static bool is_at_rest(const struct local_unit *unit)
{
    return unit->state.known && !unit->work.busy && unit->job.type == AGENT_JOB_NONE &&
           unit->wanted == NULL && !unit->record.restart && !unit->record.halfway &&
           (unit->desired == AGENT_DESIRED_UNKNOWN || unit->record.generation >= unit->generation);
}

/* Whether the unit can serve its clients itself, or has been stopped on this host. A unit that fails leaves
 * them to its surge copy. */
static bool needs_no_surge(const struct surge *surge)
{
    const struct local_unit *unit = surge->unit;
    const struct unit_file *file = revision_file(unit->written);
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    struct agent_ports ports;

    if (!is_at_rest(unit) || unit->state.active != ACTIVE_STATE_ACTIVE)
        return is_at_rest(unit) && unit->state.active == ACTIVE_STATE_INACTIVE;
    if (file == NULL)
        return true;
    if (revision_has_hash(unit->written, surge->hash) &&
        (surge->required & ~serving_ports(surge->agent, unit->name, NULL)) != 0)
        return false;
    if (urls_are_lacking(surge->agent, unit) && !lacks_url(surge))
        return false;
    requirements = requirements_new(file, unit->name);
    ports = port_map_of_tokens(revision_tokens(unit->written), PORTS_STEP);
    return listens(&ports, &requirements->service, unit->name) &&
           (sandbox_has_outside_sockets(file) || find_stolen(&ports, unit->name) == 0);
}

/* A surge copy without a lease cannot serve for a later revision that must run on only one host. */
static bool may_stay(const struct surge *surge)
{
    const struct local_unit *unit = surge->unit;

    return (unit->desired == AGENT_DESIRED_LAUNCHED || unit->desired == AGENT_DESIRED_UNKNOWN) &&
           (surge->is_leased || !agent_lease_applies(unit)) && !unit->is_job;
}

static uint64_t advance(struct surge *surge)
{
    const struct local_unit *unit = surge->unit;
    const uint64_t now_ms = uv_now(surge->agent->loop);

    if (surge->state == SURGE_STOPPING && surge->helper->state == HELPER_STOPPED) {
        /* The lease keeper may have killed its "podman rm". */
        if (surge->is_leased && !container_cleanup_surge(surge->agent, surge->unit, surge->helper))
            return now_ms + POLL_MS;
        if (surge->is_leased)
            agent_dropin_remove(surge->agent->dropin_directory, surge->helper->name, NULL);
        surge_free(surge);
        return UINT64_MAX;
    }
    if (surge->state == SURGE_STOPPING || surge->preparation != NULL)
        return UINT64_MAX;
    if (!may_stay(surge) || has_ended(surge) || surge->state < SURGE_SWITCHING ||
        (surge->state == SURGE_RETIRING && now_ms >= surge->until_ms)) {
        set_state(surge, SURGE_STOPPING, 0);
        return UINT64_MAX;
    }
    if (serves(surge) && needs_no_surge(surge))
        set_state(surge, SURGE_RETIRING, SWITCH_MS);
    if (surge->state == SURGE_RETIRING)
        return surge->until_ms;
    return now_ms + (unit->state.active == ACTIVE_STATE_FAILED ? IDLE_POLL_MS : POLL_MS);
}

uint64_t surges_advance(struct agent *agent)
{
    uint64_t next_ms = UINT64_MAX;
    struct surge *surge, *next;

    DL_FOREACH_SAFE (agent->surges, surge, next) {
        const uint64_t due_ms = advance(surge);

        next_ms = due_ms < next_ms ? due_ms : next_ms;
    }
    return next_ms;
}

/* A stop is complete only when the surge copy has stopped, too. */
void surge_fill_report(const struct local_unit *unit, struct unit_report *report)
{
    Fleet__UnitReport *message = &report->message;
    struct surge *surge = unit->surge;

    if (surge == NULL)
        return;
    message->late_surge = surge->late;
    if (serves(surge)) {
        message->surge = unit_report_part(report, &fleet__surge_report__descriptor);
        message->surge->hash = surge->hash;
        message->surge->lacks_url = lacks_url(surge);
        message->surge->ports = unit_report_ports(report, &surge->ports);
        message->surge->n_ports = surge->ports.count;
    }
    if (unit->desired == AGENT_DESIRED_LOADED && message->generation >= unit->generation)
        message->generation = unit->generation - 1;
}

/* ---- the step ---- */

static bool applies(const struct preparation *p)
{
    const struct requirements *r = p->requirements;

    /* A copy of a pod would have no containers. */
    if (r->quadlet != NULL && r->quadlet->kind == QUADLET_POD)
        return false;
    return prepare_ports_step.applies(p) && r->update.start_first && !r->job.ends &&
           requirements_allow_second_copy(r, p->name);
}

/* Whether the assignment will restart a unit that serves clients now, and that may run twice. Under a lease,
 * both copies need it. */
static bool interrupts_service(const struct preparation *p, const struct unit_file *written)
{
    const struct local_unit *unit = p->unit;
    const struct unit_file *present = revision_file(unit->written);

    if (present == NULL || unit->state.active != ACTIVE_STATE_ACTIVE || unit->job.type != AGENT_JOB_NONE ||
        (unit->dropin.stop_ms > 0) != (p->assignment->stop_ms > 0) ||
        (unit->dropin.stop_ms > 0 && !p->requirements->state.is_concurrent))
        return false;
    return unit->record.restart || p->assignment->restart > unit->record.asked ||
           (!revision_has_hash(unit->written, p->assignment->hash) &&
            unit_difference(present, written) == UNIT_DIFFERS_INSIDE);
}

static int render(const struct preparation *p, struct unit_file **ret, struct err *err)
{
    _cleanup_(freep) char *text = NULL;
    const int r = prepare_render(p, &text, err);

    return r < 0 ? r : unit_file_parse(text, strlen(text), ret, err);
}

/* The copy gets the drop-in of the running unit, whose stop time the leader knows. */
static enum prepare_result bind_to_lease(struct preparation *p)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_SURGE, p->name);
    const struct agent_dropin *own = &p->unit->dropin;
    const struct agent_dropin dropin = {.token = own->token, .stop_ms = own->stop_ms, .mixed = own->mixed};
    struct err err = {0};
    int r;

    if (p->agent->dropin_directory == NULL)
        return PREPARE_DONE;
    r = own->stop_ms > 0 ? agent_dropin_write(p->agent->dropin_directory, name, &dropin, &err)
                         : agent_dropin_remove(p->agent->dropin_directory, name, &err);
    return r < 0 ? prepare_fail(p, "%s", err_text(&err, r)) : PREPARE_DONE;
}

/* The new revision need not serve a port that the running one has closed. */
static uint32_t find_required(const struct preparation *p)
{
    const struct agent_served *served = &p->unit->record.served;
    _cleanup_(requirements_freep) struct requirements *present =
        requirements_new(revision_file(p->unit->written), p->name);

    return port_set_inherit(
        present, served->has_stopped ? serving_ports(p->agent, p->name, NULL) : (uint32_t)served->ports,
        p->requirements);
}

static void plan_probe(const struct preparation *p, struct surge *surge, const struct unit_file *written)
{
    surge->inspection.is_container = p->requirements->quadlet != NULL;
    inspection_init_ports(&surge->inspection, p->name, written, &p->requirements->service, &surge->ports);
}

/* The ports are the helper's tokens, not the unit's. Until it starts, the preparation keeps them. */
static enum prepare_result start(struct preparation *p, struct unit_settings *settings, void **state)
{
    _cleanup_(written_unit_done) struct written_unit variables = {0};
    _cleanup_(strlist_done) struct strlist tokens = {0};
    _cleanup_(freep) char *service = NULL, *text = NULL;
    const size_t own_count = p->tokens.count;
    enum prepare_result result = ports_complete(p, &p->surge_ports);

    if (result == PREPARE_DONE)
        result = ports_complete_unannounced(p, &p->surge_ports);
    if (result == PREPARE_DONE)
        result = private_step_close(p, &p->surge_ports);
    if (result == PREPARE_DONE)
        result = bind_to_lease(p);
    strlist_copy(&tokens, &p->tokens);
    strlist_take(&tokens, xasprintf(REVISION_TOKEN "%s", p->assignment->hash));
    strlist_take(&tokens, xasprintf(REQUIRED_TOKEN "%u", find_required(p)));
    while (p->tokens.count > own_count) {
        _cleanup_(freep) char *token = p->tokens.items[--p->tokens.count];

        if (!strlist_has(&p->earlier_tokens, token))
            strlist_add(&p->earlier_tokens, token);
    }
    if (result != PREPARE_DONE)
        return result;
    port_map_write(&p->surge_ports, &p->requirements->service, &variables);
    port_map_write_unannounced(&p->surge_ports, &variables);
    p->surge_ports.count = 0;
    if (p->requirements->quadlet != NULL)
        container_rename_surge(settings->file);
    service = helper_unit_for_surge(p->name, settings->file, p->assignment->environment, variables.added);
    text = xasprintf("%s%s", settings->masks, service);
    *state = surge_new(p->agent, p->unit, p->assignment->hash, text, &tokens);
    p->unit->surge->preparation = p;
    p->unit->surge->begin_ms = late_start_applies(settings->file) ? uv_now(p->agent->loop) : 0;
    p->unit->surge->has_outside_sockets = sandbox_has_outside_sockets(settings->file);
    agent_log(p->unit->name, LOG_INFO, "starting a surge copy of its new revision");
    prepare_wake_in(p, POLL_MS);
    return prepare_wait(p, "starting the new copy beside the old one");
}

static enum prepare_result begin(struct preparation *p, void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *written = NULL;
    _cleanup_(unit_settings_done) struct unit_settings settings = {0};
    enum prepare_result result;
    struct err err = {0};
    int r;

    if (p->unit == NULL || p->is_carried_out || !assignment_launches(p->assignment) ||
        p->unit->desired == AGENT_DESIRED_ABSENT || p->unit->desired == AGENT_DESIRED_LOADED)
        return PREPARE_DONE;
    r = render(p, &written, &err);
    if (r < 0)
        return prepare_fail(p, "%s", err_text(&err, r));
    if (!interrupts_service(p, written) ||
        (p->unit->surge != NULL && serves(p->unit->surge) && !needs_no_surge(p->unit->surge)))
        return PREPARE_DONE;
    result = settings_get(p, &settings);
    if (result != PREPARE_DONE)
        return result;
    if (settings.present != NULL &&
        helper_unit_surge_takes_directories(p->name, settings.present, settings.file)) {
        agent_log(p->unit->name, LOG_WARNING,
                  "restarting it without a surge copy, which would run as another user and take over "
                  "its directories");
        return PREPARE_DONE;
    }
    if (p->unit->surge != NULL)
        return prepare_wait(p, "waiting for the extra copy of the last update to stop");
    result = start(p, &settings, state);
    if (*state != NULL)
        plan_probe(p, *state, written);
    return result;
}

/* A container is not ended for a slow start. The leader decides whether the rollout waits for it. */
static enum prepare_result await_check(struct preparation *p, struct surge *surge)
{
    const uint64_t limit_ms = p->requirements->time_to_serve.ms,
                   age_ms = uv_now(p->agent->loop) - surge->begin_ms;
    _cleanup_(freep) char *text = late_start_text(limit_ms);
    const char *fault;

    if (age_ms < limit_ms) {
        prepare_wake_in(p, limit_ms - age_ms);
        return prepare_wait_unlimited(p, "starting the new copy beside the old one");
    }
    serving_add_surge(p->agent, surge->helper->name,
                      &(struct inspection){.is_container = true, .starting_us = surge->begin_ms * 1000});
    serving_ports(p->agent, surge->helper->name, &fault);
    prepare_wake_in(p, IDLE_POLL_MS);
    if (fault[0] == '\0' && age_ms < limit_ms + REASON_MS)
        return prepare_wait_unlimited(p, "starting the new copy beside the old one");
    if (surge->late != p->assignment->generation)
        agent_unit_mark_unreported(p->agent, surge->unit);
    surge->late = p->assignment->generation;
    return prepare_wait_unlimited(p, "the surge copy %s%s%s", text, fault[0] != '\0' ? ": " : "", fault);
}

static void end_check(struct surge *surge)
{
    serving_remove_surge(surge->agent, surge->helper->name);
    surge->begin_ms = surge->late = 0;
    agent_unit_mark_unreported(surge->agent, surge->unit);
}

/* A late surge copy runs on until PrepareTimeoutSec=. The leader decides whether the rollout waits for it. */
static enum prepare_result await_ports(struct preparation *p, struct surge *surge)
{
    const uint64_t now_ms = uv_now(p->agent->loop);
    _cleanup_(freep) char *why = NULL;
    const char *fault;
    const uint32_t serving = serving_ports(p->agent, surge->helper->name, &fault);

    if ((surge->required & ~serving) == 0)
        return PREPARE_DONE;
    serving_add_surge(p->agent, surge->helper->name, &surge->inspection);
    surge->up_ms = surge->up_ms ?: now_ms;
    if (now_ms - surge->up_ms >= p->requirements->time_to_serve.ms && fault[0] != '\0' &&
        surge->late != p->assignment->generation) {
        surge->late = p->assignment->generation;
        agent_unit_mark_unreported(p->agent, surge->unit);
    }
    why = port_set_explain(&p->requirements->service, surge->required, serving, fault);
    prepare_wake_in(p, surge->late != 0 ? IDLE_POLL_MS : POLL_MS);
    return (surge->late != 0 ? prepare_wait : prepare_wait_unlimited)(p, "the new copy's %s", why);
}

static void watch_urls(const struct preparation *p, struct surge *surge)
{
    const Fleet__UrlOrder *order = p->assignment->urls;

    if (surge->urls != NULL || order == NULL || order->required == 0)
        return;
    surge->required_urls = order->required;
    surge->urls = url_watch_new(&(struct url_watch_config){.loop = p->agent->loop,
                                                           .address = urls_own_address(p->agent),
                                                           .requirements = p->requirements,
                                                           .ports = &surge->ports,
                                                           .order = order,
                                                           .on_change = on_response,
                                                           .data = surge});
}

/* As for a port, the leader decides whether the rollout waits for a late surge copy. */
static enum prepare_result await_urls(struct preparation *p, struct surge *surge)
{
    _cleanup_(freep) char *why = NULL;
    enum url_standing standing;
    uint64_t late;

    if (surge->urls == NULL || p->assignment->urls == NULL)
        return PREPARE_DONE;
    standing = url_watch_standing(surge->urls, surge->required_urls, &why);
    if (!url_standing_holds_up(standing, p->assignment->urls->is_proven))
        return PREPARE_DONE;
    late = standing == URL_FAILED ? p->assignment->generation : 0;
    if (surge->late != late)
        agent_unit_mark_unreported(p->agent, surge->unit);
    surge->late = late;
    if (late != 0)
        return prepare_wait(p, "at the new copy, %s", why);
    return prepare_wait_unlimited(p, "at the new copy, %s", why);
}

static enum prepare_result wait_until_due(struct preparation *p, const struct surge *surge, const char *text)
{
    const uint64_t now_ms = uv_now(p->agent->loop);

    prepare_wake_in(p, surge->until_ms > now_ms ? surge->until_ms - now_ms : 0);
    return prepare_wait_unlimited(p, "%s", text);
}

static void release(struct preparation *p, void *state)
{
    struct surge *surge = state;

    surge->preparation = NULL;
    on_change(surge);
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    const struct requirements *requirements = p->requirements;
    struct surge *surge = *state;
    enum prepare_result result;
    bool is_listening;
    unsigned stolen;

    if (surge != NULL && (p->unit == NULL || !assignment_launches(p->assignment)))
        release(p, TAKE_PTR(*state));
    if (*state == NULL)
        return begin(p, state);
    /* In this order, a socket that appears in between is not taken for the surge copy's. */
    is_listening = listens(&surge->ports, &requirements->service, surge->helper->name);
    stolen = surge->has_outside_sockets ? 0 : find_stolen(&surge->ports, surge->helper->name);
    if (stolen != 0 && !serves(surge))
        return prepare_fail(
            p, "a process outside of the new copy listens on its port %u: find it with ss -ltnp", stolen);
    /* A start that is still to come must not meet a later lease: the unit may run elsewhere by then. */
    if (surge->is_leased && !agent_lease_holds(p->agent))
        return prepare_fail(p, "the lease has ended while the new revision ran beside the old one");
    if (surge->is_leased && surge->helper->state != HELPER_UP)
        prepare_wake_in(p, POLL_MS);
    if (surge->helper->state == HELPER_FAILED)
        return prepare_fail(p, "the new revision failed beside the old one: %s", surge->helper->failure);
    if (surge->helper->state != HELPER_UP)
        return surge->begin_ms != 0 ? await_check(p, surge)
                                    : prepare_wait(p, "starting the new copy beside the old one");
    if (surge->begin_ms != 0)
        end_check(surge);
    if (surge->state == SURGE_STARTING)
        watch_urls(p, surge);
    if (surge->state == SURGE_STARTING && (result = await_ports(p, surge)) != PREPARE_DONE)
        return result;
    if (surge->state == SURGE_STARTING && !is_listening) {
        prepare_wake_in(p, POLL_MS);
        return prepare_wait(p, "waiting for the new copy to listen on port %u ($PORT)",
                            port_map_first_tcp(&surge->ports, &requirements->service));
    }
    if (surge->state == SURGE_WATCHED && (result = await_urls(p, surge)) != PREPARE_DONE)
        return result;
    if (surge->state == SURGE_STARTING)
        set_state(surge, SURGE_WATCHED, requirements->update.watch_ms);
    else if (surge->state != SURGE_BRIDGING && uv_now(p->agent->loop) >= surge->until_ms)
        set_state(surge, surge->state == SURGE_WATCHED ? SURGE_SWITCHING : SURGE_BRIDGING, SWITCH_MS);
    if (surge->state == SURGE_BRIDGING)
        return PREPARE_DONE;
    return wait_until_due(p, surge,
                          surge->state == SURGE_WATCHED ? "watching the new copy beside the old one"
                                                        : "sending clients to the new copy");
}

const struct prepare_step prepare_surge_step = {
    .name = SURGE_STEP, .applies = applies, .prepare = prepare, .release = release};

/* ---- begin and end ---- */

static const char *revision_of(const struct helper *helper)
{
    for (size_t i = 0; i < helper->tokens.count; i++)
        if (str_has_prefix(helper->tokens.items[i], REVISION_TOKEN) &&
            strlen(helper->tokens.items[i]) == strlen(REVISION_TOKEN) + UNIT_HASH_SIZE - 1)
            return helper->tokens.items[i] + strlen(REVISION_TOKEN);
    return NULL;
}

/* If the unit's file has the revision of the surge copy, the unit may be restarting. Otherwise the clients
 * return to the unit, and the preparation begins again. */
static void adopt(struct agent *agent, struct local_unit *unit)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_SURGE, unit->name);
    const struct helper *left = helper_find_leftover(agent, name);
    const char *hash = left != NULL ? revision_of(left) : NULL;
    bool bridges;

    if (hash == NULL)
        return;
    bridges = revision_has_hash(unit->written, hash) &&
              (unit->record.restart || unit->record.restarting >= unit->record.generation);
    set_state(surge_new(agent, unit, hash, left->text, &left->tokens),
              bridges ? SURGE_BRIDGING : SURGE_RETIRING, 2 * SWITCH_MS);
}

void surges_adopt(struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL && helpers_have_leftovers(agent);
         unit = unit->hh.next)
        adopt(agent, unit);
}

void surges_close(struct agent *agent)
{
    while (agent->surges != NULL)
        surge_free(agent->surges);
}
