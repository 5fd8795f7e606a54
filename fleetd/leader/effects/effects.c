/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/effects.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/effects/contacts.h"
#include "fleetd/leader/effects/left_homes.h"
#include "fleetd/leader/effects/move_tasks.h"
#include "fleetd/leader/effects/resolve_image.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/urls/order.h"
#include "protocol/share_values.h"
#include "raftstore/registry/legacy.h"
#include "units/name.h"

#define SHARE_PIECE_BYTES (1024u * 1024)

/* A proposal of the scheduler that is being written to the registry. Its term matters, because another
 * leadership may have begun before the outcome is known. */
struct ticket {
    struct leader *leader;
    enum proposal_kind kind;
    uint64_t term;
    store_done *done; /* Also gets the outcome; may be NULL. */
    void *done_data;
    size_t left, arrived; /* Of a Schedule command: how many units leave a machine, and how many get one. */
};

static bool is_away(const struct leader *leader, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(store_registry(leader->store), machine_id);

    return machine == NULL || !machine->registered ||
           scheduler_machine_state(leader->scheduler, machine_id) == MACHINE_LOST;
}

static void count_decision(struct leader *leader, const Fleet__Schedule *schedule, struct ticket *ticket)
{
    leader->engine.decisions++;
    for (size_t i = 0; i < schedule->n_placements; i++) {
        const Fleet__Placement *placement = schedule->placements[i];
        bool leaves = placement->from[0] != '\0', arrives = placement->to[0] != '\0';

        if (streq(placement->from, placement->to))
            continue; /* The unit stays: only its past machines have changed. */
        metrics_count_placement(&leader->engine, leaves, arrives, leaves && is_away(leader, placement->from));
        ticket->left += leaves;
        ticket->arrived += arrives;
    }
}

static void on_proposed(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    _cleanup_(freep) struct ticket *ticket = data;
    struct leader *leader = ticket->leader;
    bool applied = outcome == STORE_APPLIED && result->status == 0;
    struct effects effects = {0};

    if (ticket->kind == PROPOSAL_SCHEDULE) {
        if (!applied)
            metrics_count_failed(&leader->engine, ticket->left, ticket->arrived);
        applied =
            outcome == STORE_APPLIED; /* A refused placement was outdated: the next plan need not wait. */
    }
    if (ticket->done != NULL)
        ticket->done(outcome, result, reason, ticket->done_data);
    /* The scheduler must see the command's changes before it gets the outcome. */
    leader_apply_changes(leader);
    scheduler_proposal_done(leader->scheduler, ticket->kind, ticket->term, applied, now_ms(), &effects);
    leader_carry_out(leader, &effects);
}

static void propose(const Fleet__Command *command, struct ticket ticket)
{
    if (ticket.kind == PROPOSAL_SCHEDULE)
        count_decision(ticket.leader, command->schedule, &ticket);
    store_propose(ticket.leader->store, command, on_proposed, xmemdup(&ticket, sizeof ticket));
}

void leader_propose_schedule(struct leader *leader, const Fleet__Command *command, store_done *done,
                             void *done_data)
{
    scheduler_schedule_begins(leader->scheduler, command->schedule);
    propose(command, (struct ticket){.leader = leader,
                                     .kind = PROPOSAL_SCHEDULE,
                                     .term = store_term(leader->store),
                                     .done = done,
                                     .done_data = done_data});
}

static void do_propose(struct leader *leader, const struct effect *effect)
{
    if (effect->proposal == PROPOSAL_MACHINES)
        store_propose(leader->store, effect->command, leader_log_outcome, leader);
    else
        propose(
            effect->command,
            (struct ticket){.leader = leader, .kind = effect->proposal, .term = effect->command->if_term});
}

static void do_ask_urls(struct leader *leader, const struct effect *effect)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_unit *unit = registry_unit(registry, effect->names.items[0]);
    const struct scheduler_report *report =
        scheduler_report(leader->scheduler, effect->machine_id, effect->names.items[0]);
    _cleanup_(strlist_done) struct strlist foreign = {0};
    Fleet__UrlOrder order;

    if (unit == NULL || report == NULL ||
        !urls_fill_order(registry, unit,
                         registry_content_on(registry, unit, effect->machine_id, report->hash), &foreign,
                         &order))
        return;
    order.unit = unit->name;
    order.number = effect->request;
    downlink_send(leader->downlink, effect->machine_id, SESSION_DOWN(URL_ORDER, .url_order = &order));
}

static void do_runs_noted(struct leader *leader, const struct effect *effect)
{
    Fleet__RunsNoted noted = FLEET__RUNS_NOTED__INIT;
    const size_t count = effect->invocation_count;
    _cleanup_(freep) ProtobufCBinaryData *list = xcalloc(count, sizeof *list);

    for (size_t i = 0; i < count; i++)
        list[i] = (ProtobufCBinaryData){.len = INVOCATION_SIZE, .data = effect->invocations[i]};
    noted.invocations = list;
    noted.n_invocations = count;
    downlink_send(leader->downlink, effect->machine_id, SESSION_DOWN(RUNS_NOTED, .runs_noted = &noted));
}

static Fleet__DesiredState wire_state(enum unit_state state)
{
    return state == UNIT_STATE_LAUNCHED ? FLEET__DESIRED_STATE__DESIRED_LAUNCHED
                                        : FLEET__DESIRED_STATE__DESIRED_LOADED;
}

static ProtobufCBinaryData text_of(const struct registry_content *content)
{
    return (ProtobufCBinaryData){.len = content->text_size, .data = (uint8_t *)content->text};
}

/* From where the host's timer goes on. 'ret_timer' becomes part of 'ret'. */
static void fill_timer(const struct leader *leader, const struct registry_unit *unit, Fleet__ShareUnit *ret,
                       Fleet__TimerRun *ret_timer)
{
    const struct registry_timer timer = scheduler_timer_run(leader->scheduler, unit);

    if (timer.triggered_wall_ms == 0)
        return;
    fleet__timer_run__init(ret_timer);
    ret_timer->planned_wall_ms = timer.planned_wall_ms;
    ret_timer->triggered_wall_ms = timer.triggered_wall_ms;
    ret->timer = ret_timer;
}

/* The texts that the units of a share borrow. */
struct share_needs {
    struct unit_needs {
        char *environment;
        struct strlist jobs;
        struct share_credentials credentials;
        struct strlist directories, data_names;
        struct share_container container;
        struct strlist foreign_urls;
        Fleet__UrlOrder urls;
    } * items;
    size_t count;
};

static void share_needs_done(struct share_needs *needs)
{
    for (size_t i = 0; i < needs->count; i++) {
        free(needs->items[i].environment);
        strlist_done(&needs->items[i].jobs);
        share_credentials_done(&needs->items[i].credentials);
        strlist_done(&needs->items[i].directories);
        strlist_done(&needs->items[i].data_names);
        share_container_done(&needs->items[i].container);
        strlist_done(&needs->items[i].foreign_urls);
    }
    free(needs->items);
}

static void fill_needs(const struct leader *leader, const struct requirements *requirements,
                       Fleet__ShareUnit *ret, struct unit_needs *needs)
{
    if (requirements->service.known.count > 0)
        ret->environment = needs->environment = scheduler_environment(leader->scheduler, requirements);
    scheduler_add_pulled_jobs(leader->scheduler, requirements, &needs->jobs);
    ret->jobs = needs->jobs.items;
    ret->n_jobs = needs->jobs.count;
}

/* The directories that exist on the unit's home, and that this revision uses. A stop needs none. */
static void fill_state(const struct leader *leader, const char *machine_id, const struct registry_unit *unit,
                       const struct requirements *requirements, Fleet__ShareUnit *ret,
                       struct unit_needs *needs)
{
    const struct registry_home *home = registry_binding(store_registry(leader->store), unit);

    if (home == NULL || !streq(home->machine_id, machine_id) ||
        (unit->desired == UNIT_STATE_LOADED && unit->runs.stop > unit->runs.launch))
        return;
    for (size_t i = 0; i < home->directories.count; i++)
        if (strlist_has(&requirements->state.used, home->directories.items[i]))
            strlist_add(&needs->directories, home->directories.items[i]);
    strlist_copy(&needs->data_names, &requirements->state.written);
    strlist_add(&needs->data_names, home->unit);
    ret->data_names = needs->data_names.items;
    ret->n_data_names = needs->data_names.count;
    ret->state_directories = needs->directories.items;
    ret->n_state_directories = needs->directories.count;
}

/* Describes a unit of a share. The text is left out if the host has it. 'needs' gets the texts that 'ret'
 * borrows. 'ahead': the revision to prepare; NULL: the unit is assigned. */
static void fill_share_unit(const struct leader *leader, const char *machine_id,
                            const struct registry_unit *unit, const struct registry_content *ahead,
                            struct unit_needs *needs, Fleet__ShareUnit *ret, Fleet__TimerRun *ret_timer)
{
    const struct scheduler_report *report = scheduler_report(leader->scheduler, machine_id, unit->name);
    struct scheduler_part part;

    scheduler_part(leader->scheduler, machine_id, unit, &part);
    if (ahead != NULL)
        part = (struct scheduler_part){.content = ahead,
                                       .hash = ahead->hash,
                                       .desired = unit->desired,
                                       .requirements = registry_requirements(unit, ahead)};
    fleet__share_unit__init(ret);
    ret->name = unit->name;
    ret->hash = (char *)part.hash;
    ret->desired = wire_state(part.desired);
    ret->generation = part.generation;
    ret->restart = part.restart;
    ret->stop_ms = part.stop_ms;
    /* An old copy that is started again must not get the token of its successor. */
    ret->token = unit->token - (part.stop_ms > 0 && registry_previous_on(unit, machine_id) != NULL &&
                                !streq(unit->target, machine_id));
    ret->job = part.requirements->job.run_once;
    ret->launch = unit->runs.launch;
    if (registry_level(store_registry(leader->store)) >= FEATURE_LEVEL_KEEP_RUNS)
        ret->stop = unit->runs.stop > 0 ? unit->runs.stop : 1;
    ret->legacy = registry_legacy(store_registry(leader->store), unit, part.content);
    ret->refuses_host_file = registry_refuses_host_file(store_registry(leader->store), unit, part.content);
    ret->calendar_wall_ms = unit->runs.calendar_wall_ms;
    fill_timer(leader, unit, ret, ret_timer);
    fill_state(leader, machine_id, unit, part.requirements, ret, needs);
    ret->closes_ports =
        part.content != NULL && part.requirements->service.announces &&
        registry_setting_number(store_registry(leader->store), SETTING_PRIVATE_PORTS) == PRIVATE_PORTS_ALL;
    if (report == NULL || !streq(report->hash, part.hash) || ret->closes_ports ||
        (part.content != NULL && part.requirements->state.directories.count > 0) ||
        (part.content != NULL && part.requirements->prepare.needed))
        ret->text = text_of(part.content);
    if (part.content != NULL && urls_fill_order(store_registry(leader->store), unit, part.content,
                                                &needs->foreign_urls, &needs->urls))
        ret->urls = &needs->urls;
    fill_needs(leader, part.requirements, ret, needs);
    share_container_fill(store_registry(leader->store), machine_id, unit, part.content, &needs->container,
                         ret);
    if (ahead != NULL)
        share_credentials_to_prepare(store_registry(leader->store), machine_id, unit, part.requirements,
                                     &needs->credentials);
    else
        share_credentials_of_unit(store_registry(leader->store), machine_id, unit, part.requirements,
                                  &needs->credentials);
    ret->credentials = needs->credentials.list;
    ret->n_credentials = needs->credentials.count;
}

static bool send_share(struct leader *leader, const char *machine_id, Fleet__Share *share)
{
    return downlink_send(leader->downlink, machine_id, SESSION_DOWN(SHARE, .share = share));
}

/* Sends each template in a piece of its own. */
static bool send_templates(struct leader *leader, const struct effect *effect, Fleet__Share *share)
{
    Fleet__ShareTemplate template = FLEET__SHARE_TEMPLATE__INIT, *list[] = {&template};
    bool sent = true;

    share->templates = list;
    share->n_templates = 1;
    share->more = true;
    for (size_t i = 0; i < effect->templates.count && sent; i++) {
        const struct registry_unit *unit =
            registry_unit(store_registry(leader->store), effect->templates.items[i]);
        _cleanup_(share_credentials_done) struct share_credentials credentials = {0};

        if (unit == NULL)
            continue;
        template.name = unit->name;
        template.text = text_of(unit->content);
        share_credentials_of_template(store_registry(leader->store), effect->machine_id, unit, &credentials);
        template.credentials = credentials.list;
        template.n_credentials = credentials.count;
        sent = send_share(leader, effect->machine_id, share);
    }
    share->n_templates = 0;
    return sent;
}

/* Sends the names of the removed units, and with them the last piece. */
static void send_removed(struct leader *leader, const struct effect *effect, Fleet__Share *share)
{
    const size_t most = SHARE_PIECE_BYTES / UNIT_NAME_MAX;
    size_t left = effect->removed.count;

    share->removed = effect->removed.items;
    for (;;) {
        share->more = left > most;
        share->n_removed = share->more ? most : left;
        if (!send_share(leader, effect->machine_id, share) || !share->more)
            return;
        share->n_units = 0;
        share->removed += most;
        left -= most;
    }
}

/* Sends a share in pieces. The host carries it out when the last piece has arrived. */
static void do_share(struct leader *leader, const struct effect *effect)
{
    const struct registry *registry = store_registry(leader->store);
    size_t count = effect->names.count, first = 0, bytes = 0, used = 0;
    _cleanup_(freep) Fleet__ShareUnit *units = xcalloc(count, sizeof *units);
    _cleanup_(freep) Fleet__ShareUnit **list = xcalloc(count, sizeof *list);
    _cleanup_(freep) Fleet__TimerRun *timers = xcalloc(count, sizeof *timers);
    _cleanup_(share_needs_done) struct share_needs needs = {xcalloc(count, sizeof *needs.items), count};
    _cleanup_(strlist_done) struct strlist sent_values = {0};
    Fleet__Share share = FLEET__SHARE__INIT;

    share.version = effect->share_number;
    share.complete = effect->complete;
    if (!send_templates(leader, effect, &share))
        return;
    for (size_t i = 0; i < count; i++) {
        const struct registry_unit *unit = registry_unit(registry, effect->names.items[i]);

        if (unit == NULL)
            continue;
        if (bytes > SHARE_PIECE_BYTES) {
            share.units = list + first;
            share.n_units = used - first;
            share.more = true;
            if (!send_share(leader, effect->machine_id, &share))
                return;
            first = used;
            bytes = 0;
        }
        fill_share_unit(leader, effect->machine_id, unit, NULL, &needs.items[used], &units[used],
                        &timers[used]);
        share_values_omit(&units[used], &sent_values);
        list[used] = &units[used];
        bytes += fleet__share_unit__get_packed_size(&units[used]);
        used++;
    }
    share.units = list + first;
    share.n_units = used - first;
    send_removed(leader, effect, &share);
}

/* A request that has ended since is sent as its end, so that the host counts every share. */
static void do_prepare(struct leader *leader, const struct effect *effect)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_unit *unit = registry_unit(registry, effect->names.items[0]);
    const char *hash = scheduler_prepared_hash(leader->scheduler, effect->machine_id, effect->names.items[0]);
    const struct registry_content *content = effect->request != 0 && unit != NULL && hash != NULL
                                                 ? registry_find_content(registry, unit, hash)
                                                 : NULL;
    _cleanup_(share_needs_done) struct share_needs needs = {xcalloc(1, sizeof *needs.items), 1};
    Fleet__Share share = FLEET__SHARE__INIT;
    Fleet__ShareUnit message, *list[] = {&message};
    Fleet__TimerRun timer;

    share.version = effect->share_number;
    if (content != NULL) {
        fill_share_unit(leader, effect->machine_id, unit, content, needs.items, &message, &timer);
        message.generation = effect->request;
        share.prepare = list;
        share.n_prepare = 1;
    } else {
        share.prepare_cancelled = effect->names.items;
        share.n_prepare_cancelled = 1;
    }
    send_share(leader, effect->machine_id, &share);
}

static void do_shutdown_ready(struct leader *leader, const struct effect *effect)
{
    Fleet__ShutdownReady ready = FLEET__SHUTDOWN_READY__INIT;

    downlink_send(leader->downlink, effect->machine_id,
                  SESSION_DOWN(SHUTDOWN_READY, .shutdown_ready = &ready));
}

static void do_log(const struct leader *leader, const struct effect *effect)
{
    static const char *const ids[] = {
        [NEWS_PLACED] = MESSAGE_PLACED,
        [NEWS_UNPLACED] = MESSAGE_UNPLACED,
        [NEWS_UNIT_FAILS] = MESSAGE_UNIT_FAILS,
        [NEWS_MACHINE_LOST] = MESSAGE_MACHINE_LOST,
        [NEWS_MACHINE_BACK] = MESSAGE_MACHINE_BACK,
        [NEWS_MACHINE_MISSING] = MESSAGE_MACHINE_MISSING,
        [NEWS_DAEMON_SILENT] = MESSAGE_DAEMON_SILENT,
        [NEWS_BRAKE_ON] = MESSAGE_BRAKE_ON,
        [NEWS_BRAKE_OFF] = MESSAGE_BRAKE_OFF,
        [NEWS_SHUTDOWN] = MESSAGE_SHUTDOWN,
        [NEWS_STAYS] = MESSAGE_STAYS,
        [NEWS_REPORTS_REFUSED] = MESSAGE_REPORTS_REFUSED,
        [NEWS_ROLLOUT] = MESSAGE_ROLLOUT,
    };
    struct strlist fields = {0};

    strlist_add(&fields, ids[effect->news]);
    strlist_take(&fields, xasprintf("FLEET_TERM=%" PRIu64, store_term(leader->store)));
    if (effect->names.count > 0)
        strlist_take(&fields, xasprintf("UNIT=%s", effect->names.items[0]));
    if (effect->machine_id[0] != '\0')
        strlist_take(&fields, xasprintf("FLEET_MACHINE=%s", effect->machine_id));
    if (effect->reason[0] != '\0')
        strlist_take(&fields, xasprintf("FLEET_REASON=%s", effect->reason));
    strlist_take(&fields, NULL); /* The end of the list. */
    log_message(effect->priority, (const char *const *)fields.items, "%s", effect->text);
    strlist_done(&fields);
}

void leader_carry_out(struct leader *leader, struct effects *effects)
{
    for (size_t i = 0; i < effects->count; i++) {
        const struct effect *effect = &effects->items[i];

        switch (effect->kind) {
        case EFFECT_PROPOSE: do_propose(leader, effect); break;
        case EFFECT_ANSWER:
            if (leader->api != NULL)
                api_placed(leader->api, effect->request, &effect->names);
            break;
        case EFFECT_SHARE: do_share(leader, effect); break;
        case EFFECT_SETTLED:
            /* While fleetd stops, the API ends before the store. */
            for (size_t j = 0; leader->api != NULL && j < effect->names.count; j++)
                api_unit_changed(leader->api, effect->names.items[j]);
            break;
        case EFFECT_DROP:
            if (admission_is_out(leader, effect->machine_id))
                downlink_dismiss(leader->downlink, effect->machine_id);
            downlink_drop(leader->downlink, effect->machine_id,
                          "the machine was silent for too long, or is not a member");
            break;
        case EFFECT_PREPARE: do_prepare(leader, effect); break;
        case EFFECT_RESOLVE: leader_resolve_image(leader, effect); break;
        case EFFECT_MOVE_TASK: leader_send_move_task(leader, effect); break;
        case EFFECT_ASK_CONTACTS: leader_ask_contacts(leader, effect); break;
        case EFFECT_ASK_URLS: do_ask_urls(leader, effect); break;
        case EFFECT_RUNS_NOTED: do_runs_noted(leader, effect); break;
        case EFFECT_SHUTDOWN_READY: do_shutdown_ready(leader, effect); break;
        case EFFECT_SERVICES:
            for (size_t j = 0; j < effect->names.count; j++)
                downlink_send_services(leader->downlink, effect->names.items[j], effect->records,
                                       effect->records_size);
            break;
        case EFFECT_LOG: do_log(leader, effect); break;
        }
    }
    effects_done(effects);
}

void leader_apply_changes(struct leader *leader)
{
    struct registry_changes changes;
    struct effects effects = {0};

    if (!leader->registry_changed || leader->store == NULL)
        return;
    leader->registry_changed = false;
    store_changes_take(leader->store, &changes);
    if (leader_cluster_exists(leader))
        local_machine_end_founding(leader->machine);
    port_set_level_needed(leader->port, registry_level(store_registry(leader->store)));
    scheduler_set_wall_clock(leader->scheduler, wall_ms(), now_ms());
    scheduler_registry_changed(leader->scheduler, &changes, now_ms(), &effects);
    left_homes_announce(leader, &changes);
    removals_changed(leader->removals, &changes);
    machine_list_note(leader->machine_list, store_registry(leader->store), &changes);
    machine_list_flush(leader->machine_list, now_ms());
    registry_changes_done(&changes);
    leader_carry_out(leader, &effects);
    certifier_update(leader->certifier);
}
