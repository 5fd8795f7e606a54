/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/leader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/api/credentials/certificates.h"
#include "fleetd/filestore/catalog/reach.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/api_backend.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/effects/effects.h"
#include "fleetd/leader/effects/reboots.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/joining/join_requests.h"
#include "fleetd/leader/members.h"
#include "fleetd/leader/sessions/device_names.h"
#include "fleetd/leader/sessions/port_checks.h"
#include "fleetd/leader/sessions/sessions.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/discovery/pings.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/problems/missing_files.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/security/authority.h"
#include "net/identify.h"

/* ---- silent hosts ---- */

static void on_answer(const char *machine_id, bool is_up, void *data)
{
    struct leader *leader = data;

    scheduler_probed(leader->scheduler, machine_id, is_up, now_ms());
}

static bool on_named(const char *machine_id, const uint8_t *boot_id, void *data)
{
    struct leader *leader = data;
    char boot[IDENTITY_ID_SIZE] = "";

    if (boot_id != NULL)
        id_to_hex(boot_id, BOOT_ID_SIZE, boot);
    return scheduler_identified(leader->scheduler, machine_id, boot, now_ms());
}

static void on_details(const char *machine_id, const struct identify_details *details, void *data)
{
    struct leader *leader = data;
    const struct registry_machine *machine;

    if (!scheduler_leads(leader->scheduler))
        return;
    machine = registry_machine(store_registry(leader->store), machine_id);
    if (machine != NULL && details->wall_ms != 0)
        host_clocks_compare(&leader->host_clocks, machine, (int64_t)(details->wall_ms - wall_ms()));
    scheduler_set_trouble(leader->scheduler, machine_id, details->trouble);
}

void leader_hear_stand_in(struct leader *leader, const char *machine_id, const uint8_t *boot_id)
{
    if (leader_is_open(leader) && scheduler_wants_probe(leader->scheduler, machine_id))
        on_named(machine_id, boot_id, leader);
}

static struct prober *new_prober(struct leader *leader)
{
    static const struct prober_callbacks callbacks = {
        .on_answer = on_answer, .on_named = on_named, .on_details = on_details};

    return prober_new(leader->loop, leader->port, &callbacks, leader);
}

/* Probes the silent machines that the scheduler has doubts about. If this host does not lead, that is none,
 * and all probes end. */
static void probe(struct leader *leader)
{
    _cleanup_(freep) struct prober_target *targets = NULL;
    const struct registry_machine *const *machines = NULL;
    size_t count = 0, wanted = 0;

    if (scheduler_leads(leader->scheduler)) {
        machines = registry_machines(store_registry(leader->store), &count);
        targets = xcalloc(count, sizeof *targets);
    }
    for (size_t i = 0; i < count; i++)
        if (scheduler_wants_probe(leader->scheduler, machines[i]->id))
            targets[wanted++] =
                (struct prober_target){machines[i]->id, machines[i]->cluster_address, machines[i]->server_id};
    prober_tick(leader->prober, targets, wanted);
}

static void send_pings(struct leader *leader)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    uint64_t ids[RAFT_SERVERS_MAX] = {0};
    _cleanup_(strlist_done) struct strlist machines = {0};
    Fleet__Ping ping = FLEET__PING__INIT;

    for (size_t i = 0; i < count; i++)
        ids[i] = servers[i].id;
    scheduler_ping_round(leader->scheduler, ids, count, now_ms(), &machines);
    for (size_t i = 0; i < machines.count; i++)
        downlink_send(leader->downlink, machines.items[i], SESSION_DOWN(PING, .ping = &ping));
}

/* ---- hosts that reconnect ---- */

static uint64_t reconnect_spread_ms(const struct leader *leader)
{
    size_t count;

    registry_machines(store_registry(leader->store), &count);
    return reconnects_spread_ms(count, leader->config->agent_ttl_ms);
}

static void pace_reconnects(struct leader *leader)
{
    const bool is_busy = port_is_busy(leader->port) || invitations_deadline_ms(leader) != UINT64_MAX ||
                         throttle_waiting_openings(&leader->throttle) > 0;
    const uint64_t excused_ms = reconnects_excused_ms(&leader->reconnects, is_busy,
                                                      downlink_session_count(leader->downlink), now_ms());

    downlink_set_reconnect_ms(leader->downlink, reconnect_spread_ms(leader));
    if (excused_ms > 0)
        scheduler_excuse_waiting(leader->scheduler, excused_ms);
}

/* ---- private ports ---- */

static void send_private_ports(const char *machine_id, const Fleet__PrivatePorts *ports, void *data)
{
    const struct leader *leader = data;

    downlink_send(leader->downlink, machine_id,
                  SESSION_DOWN(PRIVATE_PORTS, .private_ports = (Fleet__PrivatePorts *)ports));
}

/* ---- once a second ---- */

static uint64_t authority_end_ms(struct leader *leader)
{
    const struct registry *registry = store_registry(leader->store);

    if (leader->authority_end_version != registry_version(registry)) {
        leader->authority_end_version = registry_version(registry);
        leader->authority_end_ms = authority_expires_ms(registry);
    }
    return leader->authority_end_ms;
}

/* Gives the scheduler the facts about voters, files and the CA that are not in the registry. */
static void report_cluster_health(struct leader *leader)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    const uint64_t self = local_machine_member(leader->machine)->server_id;
    const uint64_t end_ms = authority_end_ms(leader);
    const struct catalog_view view = {store_registry(leader->store), servers, count, now_ms()};
    _cleanup_(name_set_done) struct name_set missing = {0};
    struct cluster_health health = {.authority_end_wall_ms = end_ms,
                                    .authority_ends_soon =
                                        end_ms != 0 && authority_expires_soon(end_ms, wall_ms())};

    for (size_t i = 0; i < count && health.voter_count < PROBLEM_VOTERS_MAX; i++)
        if (servers[i].role == SERVER_VOTER)
            health.voters[health.voter_count++] =
                (struct voter_health){servers[i].id, servers[i].id == self ? 0 : servers[i].silent_ms};
    scheduler_set_wall_clock(leader->scheduler, wall_ms(), now_ms());
    if (scheduler_leads(leader->scheduler))
        api_certificates_find_ending(leader->api, health.ending_credentials,
                                     sizeof health.ending_credentials);
    scheduler_set_cluster_health(leader->scheduler, &health);
    if (scheduler_leads(leader->scheduler) && catalog_find_missing(api_catalog(leader->api), &view, &missing))
        scheduler_set_missing_files(leader->scheduler, &missing);
}

static void note_drop(const char *unit, const char *text, void *data)
{
    const struct leader *leader = data;

    log_notice("Unit %s: %s", unit, text);
    if (registry_level(store_registry(leader->store)) >= FEATURE_LEVEL_DROPS)
        scheduler_note_event(leader->scheduler, &(struct registry_event){.kind = EVENT_FILES_DROPPED,
                                                                         .unit = (char *)unit,
                                                                         .reason = (char *)text});
}

static void do_chores(struct leader *leader)
{
    const struct registry_machine *self;

    if (leader->store == NULL || leader->stopping)
        return;
    leader_learn_members(leader);
    join_server_tick(leader->join_server);
    downlink_tick(leader->downlink);
    invitations_check(leader);
    certifier_tick(leader->certifier);
    registrations_resume(leader);
    if (!store_leads(leader->store))
        return;
    pace_reconnects(leader);
    leader_raise_level(leader);
    leader_announce_members(leader);
    machine_list_flush(leader->machine_list, now_ms());
    self = registry_machine(store_registry(leader->store), local_machine_member(leader->machine)->machine_id);
    if (self == NULL || !self->registered)
        leader_register(leader, local_machine_registration(leader->machine), leader_log_outcome, leader);
    voting_step(leader->voting);
    leader_apply_changes(leader);
    removals_tick(leader->removals);
    report_cluster_health(leader);
    catalog_tell_drops(api_catalog(leader->api), store_registry(leader->store), note_drop, leader);
    leader_check_ports(leader);
    leader_send_device_names(leader);
    host_clocks_report(&leader->host_clocks, leader->scheduler);
    leader_drive_reboots(leader);
}

void leader_tick(struct leader *leader)
{
    if (leader->api == NULL)
        return;
    admission_check_connections(leader);
    do_chores(leader);
    probe(leader);
}

/* ---- leadership ---- */

static void note_leadership(struct leader *leader, uint64_t term)
{
    _cleanup_(freep) char *reason = xasprintf("leads in term %" PRIu64, term);

    scheduler_note_event(
        leader->scheduler,
        &(struct registry_event){.kind = EVENT_LEADER_CHANGED,
                                 .machine_id = (char *)local_machine_member(leader->machine)->machine_id,
                                 .reason = reason});
}

void leader_start(struct leader *leader, uint64_t term)
{
    _cleanup_(freep) char *field = xasprintf("FLEET_TERM=%" PRIu64, term);
    struct effects effects = {0};

    log_message(LOG_NOTICE, log_fields(MESSAGE_LEADS, field), "This host leads now (term %" PRIu64 ")", term);
    leader->engine.leader_since_ms = wall_ms();
    voting_begin(leader->voting);
    host_clocks_clear(&leader->host_clocks);
    reconnects_begin(&leader->reconnects, succession_machine_count(leader), reconnect_spread_ms(leader),
                     now_ms());
    strlist_done(&leader->announced);
    if (!leader_cluster_exists(leader))
        leader_found_cluster(leader);
    scheduler_set_wall_clock(leader->scheduler, wall_ms(), now_ms());
    scheduler_lead(leader->scheduler, term, now_ms(), &effects);
    leader->throttle.paused = scheduler_is_loading(leader->scheduler);
    leader_carry_out(leader, &effects);
    note_leadership(leader, term);
    removals_begin(leader->removals);
    invitations_begin(leader, leader->reconnects.expected);
    do_chores(leader);
}

void leader_stop(struct leader *leader)
{
    log_message(LOG_NOTICE, log_fields(MESSAGE_YIELDS), "This host is no longer the leader");
    leader->engine.leader_since_ms = 0;
    scheduler_step_down(leader->scheduler);
    throttle_drop_deferred(&leader->throttle);
    lease_grants_yield(leader->lease_grants);
    machine_list_reset(leader->machine_list);
    if (leader->api != NULL)
        api_yield(leader->api);
    downlink_drop_all(leader->downlink, "this host is no longer the leader");
}

/* ---- the loop ---- */

void leader_registry_changed(struct leader *leader)
{
    leader->registry_changed = true;
    if (leader->scheduler != NULL) /* There is no scheduler while the store opens and loads its snapshot. */
        scheduler_registry_touched(leader->scheduler);
}

void leader_turn(struct leader *leader)
{
    leader->throttle.paused = leader->scheduler != NULL && scheduler_is_loading(leader->scheduler);
    if (leader->scheduler != NULL && scheduler_leads(leader->scheduler))
        throttle_step(&leader->throttle);
    invitations_step(leader);
    port_set_backlog(leader->port, throttle_waiting_openings(&leader->throttle));
    leader_apply_changes(leader);
    if (!leader->stopping)
        lease_grants_step(leader->lease_grants);
}

uint64_t leader_deadline_ms(const struct leader *leader)
{
    uint64_t deadline = scheduler_deadline_ms(leader->scheduler), api = api_deadline_ms(leader->api);
    uint64_t lease_grants = lease_grants_deadline_ms(leader->lease_grants);

    if (scheduler_leads(leader->scheduler) && throttle_deadline_ms(&leader->throttle) < deadline)
        deadline = throttle_deadline_ms(&leader->throttle);
    if (scheduler_pings_due_ms(leader->scheduler) < deadline)
        deadline = scheduler_pings_due_ms(leader->scheduler);
    if (invitations_deadline_ms(leader) < deadline)
        deadline = invitations_deadline_ms(leader);
    if (api < deadline)
        deadline = api;
    return lease_grants < deadline ? lease_grants : deadline;
}

void leader_timeout(struct leader *leader)
{
    struct effects effects = {0};

    if (now_ms() >= scheduler_pings_due_ms(leader->scheduler))
        send_pings(leader);
    scheduler_tick(leader->scheduler, now_ms(), &effects);
    leader_carry_out(leader, &effects);
    api_tick(leader->api, now_ms());
}

/* ---- the configuration ---- */

/* Hosts send heartbeats by the ttl that the leader has told them. With a shorter ttl they would all seem to
 * be lost. So all sessions end, and the hosts learn the new ttl with the next one. */
static void set_ttl(struct leader *leader)
{
    if (scheduler_ttl_ms(leader->scheduler) == leader->config->agent_ttl_ms)
        return;
    scheduler_set_ttl(leader->scheduler, leader->config->agent_ttl_ms, now_ms());
    downlink_drop_all(leader->downlink, "agent_ttl has changed");
}

static void set_placing(struct leader *leader)
{
    struct effects effects = {0};

    scheduler_set_placing(leader->scheduler, !leader->config->disable_engine, now_ms(), &effects);
    leader_carry_out(leader, &effects);
}

void leader_reconfigure(struct leader *leader)
{
    if (leader->scheduler == NULL)
        return;
    set_ttl(leader);
    set_placing(leader);
    api_set_token_limit(leader->api, leader->config->token_limit);
}

/* ---- life ---- */

struct leader *leader_new(uv_loop_t *loop, const struct config *config, struct local_machine *machine,
                          const struct leader_callbacks *callbacks, void *data)
{
    struct leader *leader = NEW0(struct leader);

    leader->loop = loop;
    leader->config = config;
    leader->machine = machine;
    leader->callbacks = callbacks;
    leader->data = data;
    return leader;
}

void leader_prepare(struct leader *leader, struct port *port)
{
    leader->port = port;
    leader->downlink = leader_downlink_new(leader);
    leader->lease_grants = lease_grants_new(leader);
    leader->machine_list = machine_list_new(send_private_ports, leader);
    leader->certifier = certifier_new(leader);
    leader->join_server = leader_join_server_new(leader);
    leader->voting = voting_new(leader);
    leader->prober = new_prober(leader);
}

void leader_open(struct leader *leader, struct store *store, unsigned founding_voters)
{
    leader->store = store;
    leader->founding_voters = founding_voters;
    leader->scheduler = scheduler_new(store_registry(store), leader->config->agent_ttl_ms);
    set_placing(leader);
    leader->removals = removals_new(leader);
    leader->api = api_new(&leader_api_backend, leader, leader->config->token_limit);
}

bool leader_is_open(const struct leader *leader)
{
    return leader->api != NULL && leader->store != NULL;
}

void leader_set_stopping(struct leader *leader)
{
    leader->stopping = true;
}

void leader_forget_registry(struct leader *leader)
{
    /* Sessions end only after the store has closed, and must not find the scheduler leading without a
     * registry. */
    if (leader->scheduler != NULL)
        scheduler_step_down(leader->scheduler);
}

void leader_close(struct leader *leader, void (*done)(void *data), void *data)
{
    leader->store = NULL;
    if (leader->prober != NULL)
        prober_close(TAKE_PTR(leader->prober), done, data);
    else
        done(data);
}

void leader_free(struct leader *leader)
{
    if (leader == NULL)
        return;
    if (leader->api != NULL)
        api_free(TAKE_PTR(leader->api)); /* No client can ask it any more, and the store owes it nothing. */
    if (leader->downlink != NULL)
        downlink_free(leader->downlink);
    throttle_drop_deferred(&leader->throttle);
    invitations_done(&leader->invitations);
    name_map_done(&leader->spare_counts, NULL);
    lease_grants_free(leader->lease_grants);
    host_clocks_clear(&leader->host_clocks);
    machine_list_free(leader->machine_list);
    voting_free(leader->voting);
    if (leader->join_server != NULL)
        join_server_free(leader->join_server);
    scheduler_free(leader->scheduler);
    registrations_done(leader);
    removals_free(leader->removals);
    certifier_free(leader->certifier);
    pki_key_free(leader->proving_key);
    strlist_done(&leader->announced);
    free(leader);
}

/* ---- for other parts of fleetd ---- */

void leader_report_local(struct leader *leader, Fleet__UnitReport *const *reports, size_t count)
{
    /* When fleetd stops, the registry that the scheduler reads goes with the store. */
    if (leader->store != NULL && leader->scheduler != NULL)
        scheduler_local_reports(leader->scheduler, local_machine_identity(leader->machine)->machine_id,
                                reports, count);
}

struct api *leader_api(const struct leader *leader)
{
    return leader->api;
}

struct scheduler *leader_scheduler(const struct leader *leader)
{
    return leader->scheduler;
}

struct store *leader_store(const struct leader *leader)
{
    return leader->store;
}

const struct metrics_engine *leader_metrics(const struct leader *leader)
{
    return &leader->engine;
}
