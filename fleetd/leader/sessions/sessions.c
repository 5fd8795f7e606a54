/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/sessions.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/api/queries/streams.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/effects/effects.h"
#include "fleetd/leader/effects/left_homes.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/events/lease_stops.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/machine_budget.h"
#include "fleetd/scheduler/own_files.h"
#include "fleetd/scheduler/problems/problems.h"
#include "protocol/channel.h"
#include "protocol/limits.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/peers.h"

/* ---- the machine's budget ---- */

/* The reports of a busy host keep its budget near zero. Its heartbeats may still use that much of the future.
 */
#define HEARTBEAT_CREDIT_MS 100u

static uint64_t on_ready_ms(const char *machine_id, void *data)
{
    const struct leader *leader = data;

    return machine_budget_ready_ms(leader->scheduler, machine_id);
}

static void on_charge(const char *machine_id, unsigned cost, void *data)
{
    struct leader *leader = data;

    machine_budget_charge(leader->scheduler, machine_id, cost, now_ms());
}

static void on_flood(const char *machine_id, void *data)
{
    admission_log(data, NULL,
                  "Machine %s sends far more messages than fleetd does; some are dropped. Check that host",
                  machine_id);
}

/* Heartbeats never wait. Without a budget, they do not cause any further work. */
static bool heartbeat_has_budget(struct leader *leader, const char *machine_id)
{
    return on_ready_ms(machine_id, leader) <= now_ms() + HEARTBEAT_CREDIT_MS;
}

/* ---- settings ---- */

/* Whether the host may change settings of the whole cluster. */
static bool may_set(const struct leader *leader, const char *machine_id)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);

    return leader->config->insecure ||
           api_host_role(store_registry(leader->store), servers, count, machine_id) >= PKI_ROLE_ADMIN;
}

static void on_settings(struct leader *leader, const char *machine_id, const Fleet__ChangeSettings *settings)
{
    Fleet__ChangeSettings change = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    if (scheduler_awaits_removed(leader->scheduler, machine_id))
        return;
    if (!may_set(leader, machine_id)) {
        admission_log(leader, NULL,
                      "Machine %s requests %u voters, but is not allowed to change that (setting host_role)",
                      machine_id, settings->voters);
        return;
    }

    if (settings->voters == registry_setting_number(store_registry(leader->store), SETTING_VOTERS))
        return;
    log_message(LOG_NOTICE, log_fields(MESSAGE_VOTERS), "Setting the number of voters to %u",
                settings->voters);
    change.voters = settings->voters; /* Hosts may change only this setting; the API changes the others. */
    command.body_case = FLEET__COMMAND__BODY_CHANGE_SETTINGS;
    command.change_settings = &change;
    store_propose(leader->store, &command, leader_log_outcome, leader);
}

/* ---- sessions ---- */

static int on_opening(const Fleet__RegisterMachine *machine, struct err *err, void *data)
{
    struct leader *leader = data;
    const struct registry_machine *known =
        registry_machine(store_registry(leader->store), machine->machine_id);
    bool own = streq(machine->machine_id, local_machine_identity(leader->machine)->machine_id);
    const char *boot = own             ? local_machine_identity(leader->machine)->boot_id
                       : known != NULL ? known->boot_id
                                       : "";
    int r = admission_check_level(leader, machine, err);

    if (r < 0)
        return r;
    if (scheduler_awaits_removed(leader->scheduler, machine->machine_id))
        return admission_check_leaving(leader, machine, err);

    /* For its own machine id, this host compares with its own boot id, which the registry may not have
     * yet. */
    if (known == NULL || boot[0] == '\0' || machine->boot_id[0] == '\0' || streq(boot, machine->boot_id))
        return 0;
    return admission_check_alone(leader, known, err);
}

static Fleet__ConsensusPart part_of(const struct store_server *servers, size_t count, uint64_t server_id)
{
    for (size_t i = 0; i < count; i++)
        if (servers[i].id == server_id)
            return servers[i].role == SERVER_VOTER ? FLEET__CONSENSUS_PART__CONSENSUS_PART_VOTER
                                                   : FLEET__CONSENSUS_PART__CONSENSUS_PART_STANDBY;
    return FLEET__CONSENSUS_PART__CONSENSUS_PART_NONE;
}

/* Whether the machine was booted since its last session with any leader. */
static bool has_other_boot(const struct leader *leader, const Fleet__RegisterMachine *machine)
{
    const struct registry_machine *known =
        registry_machine(store_registry(leader->store), machine->machine_id);

    return known != NULL && known->boot_id[0] != '\0' && machine->boot_id[0] != '\0' &&
           !streq(known->boot_id, machine->boot_id);
}

static void on_session(const char *machine_id, uint64_t session_id, const Fleet__SessionOpen *open,
                       void *data)
{
    struct leader *leader = data;
    Fleet__SessionAccepted accepted = FLEET__SESSION_ACCEPTED__INIT;
    struct store_server servers[RAFT_SERVERS_MAX];
    char *members[RAFT_SERVERS_MAX];
    struct effects effects = {0};
    size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    const bool was_booted = has_other_boot(leader, open->machine);

    /* The host asks these members if this leader is lost: only servers of the consensus are sure to know the
     * next leader. */
    for (size_t i = 0; i < count; i++)
        members[i] = (char *)servers[i].address;
    accepted.part = part_of(servers, count, open->machine->server_id);
    accepted.term = store_term(leader->store);
    accepted.ttl_ms = leader->config->agent_ttl_ms;
    accepted.heartbeat_ms = leader->config->agent_ttl_ms / HEARTBEATS_PER_TTL;
    accepted.moves_on_shutdown = accepted.switches_over = true;
    accepted.private_ports =
        machine_list_begin_session(leader->machine_list, store_registry(leader->store), machine_id);
    accepted.all_ports =
        registry_setting_number(store_registry(leader->store), SETTING_PRIVATE_PORTS) == PRIVATE_PORTS_ALL;
    accepted.lease_over_ms = scheduler_lease_over_ms(leader->scheduler, machine_id, now_ms());
    accepted.version = registry_version(store_registry(leader->store));
    accepted.members = members;
    accepted.n_members = count;
    accepted.recoveries = local_machine_member(leader->machine)->history.recoveries;
    accepted.history = history_id(&local_machine_member(leader->machine)->history);
    downlink_send(leader->downlink, machine_id, SESSION_DOWN(ACCEPTED, .accepted = &accepted));
    registrations_update(leader, open->machine);
    certifier_opened(leader->certifier, machine_id, downlink_peer_info(leader->downlink, machine_id));
    scheduler_set_wall_clock(leader->scheduler, wall_ms(), now_ms());
    scheduler_set_capacity(leader->scheduler, machine_id, open->capacity, now_ms(), &effects);
    left_homes_catch_up(leader, machine_id, open);
    scheduler_take_data_uses(leader->scheduler, machine_id, open);
    scheduler_session_open(leader->scheduler, machine_id, session_id, open->reports, open->n_reports,
                           was_booted, open->shutting_down, now_ms(), &effects);
    on_charge(machine_id, MACHINE_COST_RARE, leader);
    leader_carry_out(leader, &effects);
}

static void on_heard(const char *machine_id, uint64_t session_id, void *data)
{
    struct leader *leader = data;

    scheduler_session_heard(leader->scheduler, machine_id, session_id, now_ms());
}

static void on_heartbeat(struct leader *leader, const char *machine_id, const Fleet__Heartbeat *heartbeat)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    const Fleet__HostHealth *health = heartbeat->health; /* NULL: the host's version does not tell. */

    if (heartbeat->wall_ms != 0 && machine != NULL && heartbeat_has_budget(leader, machine_id) &&
        host_clocks_compare(&leader->host_clocks, machine, (int64_t)(heartbeat->wall_ms - wall_ms())))
        on_charge(machine_id, MACHINE_COST_RARE, leader);
    scheduler_set_health(leader->scheduler, machine_id, health);
    succession_note(leader, machine_id, health != NULL ? health->spare_connections : 0);
    if (health != NULL && health->machines_digest != 0)
        machine_list_ask(leader->machine_list, registry, machine_id, health->machines_digest);
}

/* fleetd stops there, and the host runs on. Closes the session in the scheduler first: when the host reads
 * our answer, that must not count as a heartbeat. */
static void on_goodbye(struct leader *leader, const char *machine_id, uint64_t session_id)
{
    struct effects effects = {0};

    scheduler_session_closed(leader->scheduler, machine_id, session_id, now_ms(), &effects);
    leader_carry_out(leader, &effects);
    registrations_stopped(leader, machine_id);
}

static void on_stream_checks(struct leader *leader, const char *machine_id, const Fleet__StreamChecks *checks)
{
    for (size_t i = 0; i < checks->n_checks && i < STREAM_CHECKS_MAX; i++) {
        Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
        Fleet__StreamEnd end = FLEET__STREAM_END__INIT;

        end.id = checks->checks[i]->id;
        end.reason = (char *)api_stream_refusal(leader->api, checks->checks[i]);
        message.message_case = FLEET__SESSION_DOWN__MESSAGE_STREAM_END;
        message.stream_end = &end;
        if (end.reason != NULL && strlen(end.id) == (size_t)2 * REQUEST_ID_SIZE)
            downlink_send(leader->downlink, machine_id, &message);
    }
}

static void on_lease_stops(struct leader *leader, const char *machine_id, const Fleet__LeaseStops *stops)
{
    Fleet__LeaseStop *list[LEASE_STOPS_PER_MESSAGE_MAX];
    Fleet__LeaseStops noted = FLEET__LEASE_STOPS__INIT;
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;

    noted.stops = list;
    noted.n_stops = scheduler_note_lease_stops(leader->scheduler, machine_id, stops, list);
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_LEASE_STOPS_NOTED;
    message.lease_stops_noted = &noted;
    if (noted.n_stops > 0)
        downlink_send(leader->downlink, machine_id, &message);
}

static void on_message(const char *machine_id, uint64_t session_id, const Fleet__SessionUp *message,
                       void *data)
{
    struct leader *leader = data;
    struct scheduler *scheduler = leader->scheduler;
    struct effects effects = {0};

    switch (message->message_case) {
    case FLEET__SESSION_UP__MESSAGE_HEARTBEAT: on_heartbeat(leader, machine_id, message->heartbeat); break;
    case FLEET__SESSION_UP__MESSAGE_REPORTS:
        scheduler_set_wall_clock(scheduler, wall_ms(), now_ms());
        scheduler_session_report(scheduler, machine_id, session_id, message->reports->reports,
                                 message->reports->n_reports, now_ms(), &effects);
        break;
    case FLEET__SESSION_UP__MESSAGE_PREPARATION:
        scheduler_session_preparation(scheduler, machine_id, session_id, message->preparation, now_ms(),
                                      &effects);
        break;
    case FLEET__SESSION_UP__MESSAGE_CAPACITY:
        scheduler_set_capacity(scheduler, machine_id, message->capacity, now_ms(), &effects);
        break;
    case FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES:
        scheduler_watch_services(scheduler, machine_id, session_id, message->watch_services, now_ms(),
                                 &effects);
        break;
    case FLEET__SESSION_UP__MESSAGE_SHUTDOWN:
        if (message->shutdown->stops)
            scheduler_session_stopping(scheduler, machine_id, session_id, now_ms(), &effects);
        else
            scheduler_session_shutdown(scheduler, machine_id, session_id, message->shutdown->begins,
                                       message->shutdown->wait_ms, now_ms(), &effects);
        break;
    case FLEET__SESSION_UP__MESSAGE_STREAM_CHECKS:
        on_stream_checks(leader, machine_id, message->stream_checks);
        break;
    case FLEET__SESSION_UP__MESSAGE_LEASE_STOPS:
        on_lease_stops(leader, machine_id, message->lease_stops);
        break;
    case FLEET__SESSION_UP__MESSAGE_GOODBYE: on_goodbye(leader, machine_id, session_id); break;
    case FLEET__SESSION_UP__MESSAGE_MACHINE:
        succession_note(leader, machine_id, 0);              /* It may have a certificate from another CA. */
        if (streq(message->machine->machine_id, machine_id)) /* A host may only describe itself. */
            registrations_update(leader, message->machine);
        break;
    case FLEET__SESSION_UP__MESSAGE_CHANGE_SETTINGS:
        on_settings(leader, machine_id, message->change_settings);
        break;
    case FLEET__SESSION_UP__MESSAGE_CERTIFICATE_REQUEST:
        certifier_requested(leader->certifier, machine_id, message->certificate_request);
        break;
    default: break; /* A message of a newer version. */
    }
    leader_carry_out(leader, &effects);
}

static void on_lease(const char *machine_id, uint64_t session_id, uint64_t sequence, bool urgent, void *data)
{
    struct leader *leader = data;

    urgent = urgent && heartbeat_has_budget(leader, machine_id);
    if (urgent)
        on_charge(machine_id, MACHINE_COST_ROUTINE, leader);
    lease_grants_request(leader->lease_grants, machine_id, session_id, sequence, urgent);
}

struct closed_session {
    struct leader *leader;
    char machine_id[MACHINE_ID_SIZE];
    uint64_t id;
};

static void end_session(void *data)
{
    const struct closed_session *session = data;
    struct effects effects = {0};

    scheduler_session_closed(session->leader->scheduler, session->machine_id, session->id, now_ms(),
                             &effects);
    leader_carry_out(session->leader, &effects);
}

/* Hundreds of sessions may end in one turn of the loop, and each end concerns all units of its machine. */
static void on_closed(const char *machine_id, uint64_t session_id, void *data)
{
    struct leader *leader = data;
    struct closed_session session = {.leader = leader, .id = session_id};

    succession_note(leader, machine_id, 0);
    /* Otherwise the machine has a newer session. */
    if (downlink_peer_info(leader->downlink, machine_id) == NULL)
        certifier_closed(leader->certifier, machine_id);
    snprintf(session.machine_id, sizeof session.machine_id, "%s", machine_id);
    if (scheduler_leads(leader->scheduler))
        throttle_defer(&leader->throttle, end_session, xmemdup(&session, sizeof session));
}

static uint64_t on_api_request(const Fleet__ApiRequest *request, const char *machine_id, api_done *done,
                               void *done_data, void *data)
{
    struct leader *leader = data;

    /* While fleetd stops, the client gets no answer: the end of the session tells the host enough. */
    return leader->api != NULL ? api_handle(leader->api, request, machine_id, done, done_data) : 0;
}

static void on_api_cancel(uint64_t handle, void *data)
{
    struct leader *leader = data;

    if (leader->api != NULL)
        api_cancel(leader->api, handle);
}

static ProtobufCBinaryData bytes_of(const struct registry_file *file)
{
    return (ProtobufCBinaryData){.len = file->size, .data = (uint8_t *)file->bytes};
}

/* Sends a manifest and its small files (docs/design/files.md). */
static bool on_files_request(const char *machine_id, const char *hash, void *data)
{
    struct leader *leader = data;
    const struct registry *registry = store_registry(leader->store);
    const struct registry_file *file = registry_file(registry, hash);
    ProtobufCBinaryData files[MANIFEST_SMALL_COUNT_MAX];
    Fleet__FilesReply reply = FLEET__FILES_REPLY__INIT;

    reply.manifest_hash = (char *)hash;
    reply.files = files;
    if (file != NULL && file->units > 0)
        switch (scheduler_grant_files(leader->scheduler, machine_id, file, now_ms())) {
        case FILES_UNDECIDED: return false;
        case FILES_REFUSED: reply.refused = true; break;
        case FILES_GRANTED:
            reply.manifest = bytes_of(file);
            for (size_t i = 0; i < file->manifest.count; i++)
                if (manifest_entry_is_small(&file->manifest.entries[i]))
                    files[reply.n_files++] =
                        bytes_of(registry_file(registry, file->manifest.entries[i].hash));
            break;
        }
    downlink_send(leader->downlink, machine_id, SESSION_DOWN(FILES_REPLY, .files_reply = &reply));
    return true;
}

static uint64_t on_version(void *data)
{
    struct leader *leader = data;

    return registry_version(store_registry(leader->store));
}

static void fill_answer(const char *machine_id, Fleet__Heartbeat *answer, void *data)
{
    struct leader *leader = data;
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    struct store_server servers[RAFT_SERVERS_MAX];
    Fleet__ConsensusPart part;

    if (machine == NULL || !store_leads(leader->store)) {
        answer->discard_log = answer->stop = false;
        return;
    }
    part = part_of(servers, store_servers(leader->store, servers, RAFT_SERVERS_MAX), machine->server_id);
    /* No compaction reaches the log of a former server, so it would keep old values of credentials. */
    answer->discard_log = part == FLEET__CONSENSUS_PART__CONSENSUS_PART_NONE &&
                          registry_level(registry) >= FEATURE_LEVEL_DISCARD &&
                          registry_has_credentials(registry);
    if (answer->stop && part == FLEET__CONSENSUS_PART__CONSENSUS_PART_VOTER)
        answer->stop = succession_grant_stop(leader, machine_id);
}

/* Whether the caller was removed, and another host has its machine id now. */
static bool is_replaced(const struct registry *registry, const struct registry_machine *machine,
                        const struct conn *conn, uint64_t server_id)
{
    const struct registry_removed *removed =
        machine != NULL && !peers_is_server_of(registry, machine, server_id)
            ? registry_removed_server(registry, server_id)
            : NULL;

    return removed != NULL && admission_check_removed_key(removed, conn, NULL) == 0;
}

int leader_accept_session(struct leader *leader, struct conn *conn, const Fleet__Hello *hello,
                          const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    const struct registry_machine *machine =
        registry_machine(store_registry(leader->store), hello->machine_id);
    const struct registry_removed *removed =
        registry_removed(store_registry(leader->store), hello->machine_id);
    int r;

    /* The removed machine reports the units that it still has. */
    if (removed != NULL && removed->server_id == hello->server_id &&
        scheduler_awaits_removed(leader->scheduler, hello->machine_id)) {
        r = admission_check_removed_key(removed, conn, err);
        if (r < 0)
            return r;
        *ret = downlink_accept(leader->downlink, conn, hello->machine_id, ret_data);
        return 0;
    }
    if (admission_is_out(leader, hello->machine_id) ||
        is_replaced(store_registry(leader->store), machine, conn, hello->server_id)) {
        *ret = downlink_accept_removed();
        return 0;
    }
    if (removed != NULL)
        return err_set(err, -EAGAIN, "machine %s is being removed", hello->machine_id);
    if (machine == NULL)
        return err_set(err, -EACCES, "machine %s is not a member of this cluster", hello->machine_id);
    r = admission_check_server_id(leader, machine, hello->server_id, err);
    if (r >= 0)
        r = admission_check_present_key(leader, conn, machine->id, err);
    if (r < 0)
        return r;
    *ret = downlink_accept(leader->downlink, conn, machine->id, ret_data);
    return 0;
}

int leader_accept_join(struct leader *leader, struct conn *conn, const struct conn_callbacks **ret,
                       void **ret_data, struct err *err)
{
    *ret = join_server_accept(leader->join_server, conn, ret_data);
    return *ret != NULL ? 0 : err_set(err, -EAGAIN, "too many hosts are joining at the moment: try again");
}

struct downlink *leader_downlink_new(struct leader *leader)
{
    static const struct downlink_callbacks callbacks = {
        .on_opening = on_opening,
        .on_session = on_session,
        .on_heard = on_heard,
        .on_lease = on_lease,
        .on_closed = on_closed,
        .on_files_request = on_files_request,
        .on_message = on_message,
        .on_api_request = on_api_request,
        .on_api_cancel = on_api_cancel,
        .version = on_version,
        .fill_answer = fill_answer,
    };
    static const struct throttle_callbacks budget = {
        .ready_ms = on_ready_ms, .charge = on_charge, .on_flood = on_flood};

    leader->throttle = (struct throttle){.callbacks = &budget, .data = leader, .slice_ms = THROTTLE_SLICE_MS};
    return downlink_new(&leader->throttle, &callbacks, leader);
}
