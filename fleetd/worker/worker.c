/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/worker.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/files/dropin.h"
#include "fleetd/agent/lease/page.h"
#include "fleetd/agent/ports/private_ports.h"
#include "fleetd/agent/trees/trees.h"
#include "fleetd/filestore/file_store.h"
#include "fleetd/http/json.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/worker/data_uses.h"
#include "fleetd/worker/discovery/names_note.h"
#include "fleetd/worker/members.h"
#include "fleetd/worker/move/tasks.h"
#include "fleetd/worker/reports.h"
#include "fleetd/worker/share.h"
#include "fleetd/worker/shutdown/stand_in.h"
#include "fleetd/worker/state.h"
#include "fleetd/worker/streams/requests.h"
#include "protocol/decode.h"
#include "protocol/private_ports.h"

/* The agent's state file. It and the units directory are in memory: a reboot removes them together. */
#define AGENT_STATE_NAME "agent.state"

#define REFUSED_LOG_MS 60000u /* How often the journal is told again of a refusal that goes on. */

/* ---- what the leader is told about this host ---- */

static void send_settings(struct worker *worker)
{
    Fleet__ChangeSettings settings = FLEET__CHANGE_SETTINGS__INIT;

    settings.voters = worker->voters_to_set;
    if (uplink_send(worker->uplink, SESSION_UP(CHANGE_SETTINGS, .change_settings = &settings)))
        worker->voters_to_set = 0;
}

void worker_announce(struct worker *worker)
{
    if (worker->uplink == NULL)
        return;
    uplink_send(worker->uplink,
                SESSION_UP(MACHINE,
                           .machine = (Fleet__RegisterMachine *)local_machine_registration(worker->machine)));
    if (worker->voters_to_set != 0)
        send_settings(worker);
}

void worker_set_voters(struct worker *worker, unsigned voters)
{
    worker->voters_to_set = voters;
}

/* ---- the agent ---- */

static void on_report(const Fleet__UnitReport *report, void *data)
{
    struct worker *worker = data;

    /* All changes of one turn of the loop are sent in one message. The latest report about a unit counts. */
    reports_add(report, &worker->reports);
    if (report->gone && worker->uplink != NULL)
        worker->reports.items[worker->reports.count - 1]->after_share =
            1 + uplink_share_count(worker->uplink);
}

/* A report that is lost with the session does no harm: the next session asks again. */
static void on_preparation(Fleet__PreparationReport *report, void *data)
{
    struct worker *worker = data;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    message.message_case = FLEET__SESSION_UP__MESSAGE_PREPARATION;
    message.preparation = report;
    if (worker->uplink != NULL && uplink_is_open(worker->uplink))
        uplink_send(worker->uplink, &message);
}

static void on_bus(bool connected, const char *why, void *data)
{
    _cleanup_(freep) char *reason = xasprintf("FLEET_REASON=%s", why);

    if (!connected) /* The agent logs when the connection is back. */
        log_message(LOG_ERR, log_fields(MESSAGE_SYSTEMD_LOST, reason),
                    "No connection to systemd: %s. Units keep running, but nothing can be changed here until "
                    "it is back",
                    why);
}

static bool request_files(const char *manifest_hash, void *data)
{
    struct worker *worker = data;
    Fleet__FilesRequest request = FLEET__FILES_REQUEST__INIT;

    request.manifest_hash = (char *)manifest_hash;
    return worker->uplink != NULL &&
           uplink_send(worker->uplink, SESSION_UP(FILES_REQUEST, .files_request = &request));
}

static void *fetch_file(const char *hash, uint64_t size, int fd,
                        void (*progress)(const char *text, void *data),
                        void (*done)(int r, const char *why, void *data), void *done_data, void *data)
{
    const struct worker *worker = data;

    return file_store_fetch(worker->file_store, hash, size, fd, progress, done, done_data);
}

static void cancel_fetch(void *handle, void *data)
{
    file_store_cancel(handle);
}

/* Where this host gets the files of its units from. */
static const struct trees_source trees_source = {
    .ask = request_files, .fetch = fetch_file, .cancel = cancel_fetch};

/* ---- the session ---- */

static bool is_informed(void *data)
{
    struct worker *worker = data;

    return agent_is_informed(worker->agent);
}

static Fleet__SessionOpen *on_open(void *data)
{
    struct worker *worker = data;
    Fleet__SessionOpen *open = NEW0(Fleet__SessionOpen);
    struct report_list list = {0};

    fleet__session_open__init(open);
    if (getrandom(&open->session_id, sizeof open->session_id, 0) != (ssize_t)sizeof open->session_id)
        abort();
    open->session_id |= 1; /* 0 means that there is no session. */
    open->machine = decode_copy(local_machine_registration(worker->machine));
    open->complete = true;
    open->answers = true;
    open->shutting_down = shutdown_delay_opening(worker->shutdown_delay);
    open->capacity = usage_opening(worker->usage);
    agent_each(worker->agent, reports_add, &list);
    open->reports = list.items;
    open->n_reports = list.count;
    data_uses_report(worker->config->files_directory, open);
    reports_clear(&worker->reports);
    return open;
}

static int on_accepted(const Fleet__SessionAccepted *accepted, void *data)
{
    const struct followed_leader leader = {.term = accepted->term, .recoveries = accepted->recoveries};
    struct worker *worker = data;

    if (!worker->callbacks->on_accepted(accepted, worker->data))
        return -EXDEV;
    followed_leader_write(worker->directory, local_machine_member(worker->machine)->cluster_id, &leader);
    worker_set_members(worker, accepted->members, accepted->n_members);
    private_ports_begin_session(worker->agent, accepted);
    worker->asks_for_machines = false;
    worker_announce(worker); /* The registration may have changed while the session was opening. */
    shutdown_delay_accepted(worker->shutdown_delay, accepted->moves_on_shutdown);
    last_rounds_accepted(worker, accepted->switches_over);
    agent_lease_session_opened(worker->agent, accepted->lease_over_ms);
    names_session_opened(worker->names);
    trees_session_opened(worker->trees);
    worker->callbacks->on_connected(worker->data);
    if (!worker->config->systemd_user)
        stand_in_note(worker->config, worker->machine);
    worker->callbacks->on_status(worker->data);
    return 0;
}

/* Returns whether the registration has changed. */
static bool describe_devices(struct worker *worker)
{
    _cleanup_(strlist_done) struct strlist labels = {0};

    agent_device_labels(worker->agent, &labels);
    return local_machine_set_device_labels(worker->machine, &labels);
}

static void on_devices(void *worker)
{
    if (describe_devices(worker))
        worker_announce(worker);
}

static int on_share(const Fleet__Share *share, void *data)
{
    return share_add(data, share);
}

/* The order names the boot that is to end, so a late or repeated one cannot reboot the host again. */
static void on_reboot_order(struct worker *worker, const Fleet__HostRequest *request)
{
    if (!streq(request->boot_id, local_machine_identity(worker->machine)->boot_id))
        return;
    log_notice("The leader asks this host to reboot (fleetctl reboot)");
    unit_queries_begin(worker->queries, request);
}

/* A command may join only the cluster's units, not the host's own units with the same name. */
static void on_stream_request(struct worker *worker, const Fleet__HostRequest *request)
{
    const Fleet__StreamRequest *stream = request->stream;
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;

    reply.id = request->id;
    if (stream == NULL || stream->peer == NULL ||
        (stream->pipe == NULL && !agent_owns(worker->agent, stream->unit)))
        reply.error = (char *)"it does not have that unit from the cluster";
    else
        stream_request_expect(&worker->stream_requests, &worker->streams, stream);
    uplink_send(worker->uplink, SESSION_UP(HOST_REPLY, .host_reply = &reply));
}

static void on_host_request(struct worker *worker, const Fleet__HostRequest *request)
{
    _cleanup_(freep) char **ours = NULL;
    Fleet__HostRequest order = *request;

    if (worker->stopping)
        return;
    if (request->url != NULL && request->url->order != NULL)
        agent_ask_urls(worker->agent, request->url->order);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_USAGE) {
        usage_ask(worker->usage, request);
        return;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_STREAM) {
        on_stream_request(worker, request);
        return;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_PULL) {
        agent_resolve_tag(worker->agent, request);
        return;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_MOVE) {
        move_tasks_begin(worker, request);
        return;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT) {
        on_reboot_order(worker, request);
        return;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_ORDER) {
        /* The leader's order applies only to the cluster's units, not to the host's own units with the same
         * name. */
        ours = xcalloc(request->n_units + 1, sizeof *ours);
        order.units = ours;
        order.n_units = 0;
        for (size_t i = 0; i < request->n_units; i++)
            if (agent_owns(worker->agent, request->units[i]))
                ours[order.n_units++] = request->units[i];
    }
    unit_queries_begin(worker->queries, &order);
}

static void on_host_reply(const Fleet__HostReply *reply, void *data)
{
    struct worker *worker = data;

    if (worker->uplink != NULL)
        uplink_send(worker->uplink, SESSION_UP(HOST_REPLY, .host_reply = (Fleet__HostReply *)reply));
}

static void on_tag(uint64_t id, const char *digest, const struct strlist *volumes, const char *error,
                   void *data)
{
    _cleanup_(http_json_decrefp) json_t *answer =
        digest != NULL ? json_pack("{s:s, s:o}", "digest", digest, "volumes", http_json_texts(volumes))
                       : json_pack("{s:b}", "pending", true);
    _cleanup_(freep) char *json = json_dumps(answer, JSON_COMPACT);
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;

    reply.id = id;
    if (error != NULL)
        reply.error = (char *)error;
    else
        reply.json = (ProtobufCBinaryData){.len = strlen(json), .data = (uint8_t *)json};
    on_host_reply(&reply, data);
}

static bool on_heartbeat(uint64_t sequence, void *data)
{
    struct worker *worker = data;

    if (!agent_wants_lease(worker->agent))
        return false;
    agent_lease_sent(worker->agent, sequence);
    return true;
}

static void fill_health(Fleet__HostHealth *health, void *data)
{
    const struct worker *worker = data;
    const struct host_state *state = usage_host_state(worker->usage);
    const struct lost_ip *lost = local_machine_lost_ip(worker->machine);

    health->systemd_lost = !agent_bus_connected(worker->agent);
    health->disk_low = state->disk_low;
    health->disk_free = state->disk_low ? state->disk_free : 0;
    disks_fill_health(usage_disks(worker->usage), health);
    health->claims_spares = worker->claims_spares;
    health->routed_ranges = state->routed_ranges;
    health->reboot_required = state->reboot_required;
    health->findings = (char *)state->findings;
    health->findings_pending = !state->knows_findings;
    health->certificate_end_wall_ms = local_machine_credentials(worker->machine)->info.not_after_ms;
    health->spare_connections = (uint32_t)worker->callbacks->count_spares(worker->data);
    private_ports_fill_health(worker->agent, health);
    if (lost->key == NULL)
        return;
    health->lost_ip = (char *)lost->ip;
    health->lost_ip_key = (char *)lost->key;
    health->present_ip = (char *)lost->present_ip;
}

static void on_lease(uint64_t sequence, uint64_t lease_ms, void *data)
{
    struct worker *worker = data;

    agent_lease_granted(worker->agent, sequence, lease_ms);
}

static void on_lost(const char *why, void *data)
{
    struct worker *worker = data;

    log_info("The session to the leader has ended: %s. Units keep running; looking for the leader", why);
    share_clear(&worker->share);
    move_tasks_cancel_all(worker);
    unit_queries_cancel_all(worker->queries);
    usage_session_lost(worker->usage);
    agent_lease_session_lost(worker->agent);
    agent_forget_tag_requests(worker->agent);
    worker->callbacks->on_disconnected(worker->data);
    stop_notice_answered(worker);
    shutdown_delay_session_lost(worker->shutdown_delay);
    worker->callbacks->on_status(worker->data);
}

static void on_runs_noted(struct worker *worker, const Fleet__RunsNoted *message)
{
    char invocation[2 * INVOCATION_SIZE + 1];

    for (size_t i = 0; i < message->n_invocations; i++) {
        if (message->invocations[i].len != INVOCATION_SIZE)
            continue;
        id_to_hex(message->invocations[i].data, INVOCATION_SIZE, invocation);
        agent_run_noted(worker->agent, invocation);
    }
}

static void on_message(const Fleet__SessionDown *message, void *data)
{
    struct worker *worker = data;

    switch (message->message_case) {
    case FLEET__SESSION_DOWN__MESSAGE_MEMBERS:
        worker_set_members(worker, message->members->addresses, message->members->n_addresses);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_PRIVATE_PORTS:
        private_ports_receive(worker->agent, message->private_ports);
        if (message->private_ports->wants_registration)
            worker_announce(worker);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_HOST_REQUEST: on_host_request(worker, message->host_request); break;
    case FLEET__SESSION_DOWN__MESSAGE_HOST_CANCEL:
        unit_queries_cancel(worker->queries, message->host_cancel->id);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_SERVICE_RECORDS:
        names_received(worker->names, message->service_records);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_FILES_REPLY:
        if (worker->trees != NULL)
            trees_receive(worker->trees, message->files_reply);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_DATA_LEFT:
        data_uses_leave(worker->loop, worker->config->files_directory, message->data_left);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_STREAM_END:
        stream_requests_end(&worker->stream_requests, message->stream_end);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_URL_ORDER: agent_ask_urls(worker->agent, message->url_order); break;
    case FLEET__SESSION_DOWN__MESSAGE_DEVICE_NAMES:
        agent_watch_devices(worker->agent, message->device_names);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_RUNS_NOTED: on_runs_noted(worker, message->runs_noted); break;
    case FLEET__SESSION_DOWN__MESSAGE_LEASE_STOPS_NOTED:
        lease_stops_noted(worker, message->lease_stops_noted);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_GOODBYE_NOTED: stop_notice_answered(worker); break;
    case FLEET__SESSION_DOWN__MESSAGE_SHUTDOWN_READY:
        shutdown_delay_ready(worker->shutdown_delay);
        last_rounds_ready(worker);
        break;
    default: worker->callbacks->on_message(message, worker->data); break;
    }
}

static void on_refused(const char *why, void *data)
{
    struct worker *worker = data;
    uint64_t now = now_ms();

    if (worker->refused_log_ms != 0 && now - worker->refused_log_ms < REFUSED_LOG_MS)
        return;
    worker->refused_log_ms = now;
    log_error("The leader refuses this host: %s", why);
    worker->callbacks->on_status(worker->data);
}

void worker_connect(struct worker *worker, struct port *port)
{
    static const struct uplink_callbacks callbacks = {
        .is_informed = is_informed,
        .on_open = on_open,
        .on_accepted = on_accepted,
        .on_share = on_share,
        .on_heartbeat = on_heartbeat,
        .fill_health = fill_health,
        .on_lease = on_lease,
        .on_message = on_message,
        .on_lost = on_lost,
        .on_refused = on_refused,
    };
    struct followed_leader leader;

    worker->streams.port = port;
    worker->uplink = uplink_new(worker->loop, port, &callbacks, worker);
    if (followed_leader_read(worker->directory, local_machine_member(worker->machine)->cluster_id, &leader))
        uplink_set_followed(worker->uplink, &leader);
    worker_update_members(worker);
}

void worker_disconnect(struct worker *worker, void (*done)(void *data), void *data)
{
    if (worker->uplink != NULL)
        uplink_close(TAKE_PTR(worker->uplink), done, data);
    else
        done(data);
}

/* ---- once in a turn of the loop ---- */

void worker_turn(struct worker *worker)
{
    if (worker->uplink != NULL)
        uplink_continue(worker->uplink); /* systemd may have answered what runs here. */
    reports_send(worker);
    lease_stops_send(worker);
    if (!worker->asks_for_machines && worker_is_connected(worker) && private_ports_exist(worker->agent)) {
        worker->asks_for_machines = true;
        uplink_send_heartbeat(worker->uplink);
    }
}

void worker_report_all(struct worker *worker)
{
    agent_each(worker->agent, reports_add, &worker->reports);
}

/* ---- life ---- */

struct worker *worker_new(uv_loop_t *loop, const struct config *config, struct local_machine *machine,
                          struct file_store *file_store, const struct worker_callbacks *callbacks, void *data)
{
    struct worker *worker = NEW0(struct worker);
    const char *units = config->units_directory; /* Without a slash at its end. */

    worker->loop = loop;
    worker->config = config;
    worker->machine = machine;
    worker->file_store = file_store;
    worker->callbacks = callbacks;
    worker->data = data;
    worker->directory = xasprintf("%.*s", (int)(strrchr(units, '/') - units), units);
    return worker;
}

/* The agent removes unknown files there, so it must not be another program's, such as /run/credentials. */
static char *private_directory(const struct worker *worker, const char *name)
{
    return xasprintf("%s/%s%s", worker->directory,
                     str_has_suffix(worker->directory, "/fleet") ? "" : "fleet-", name);
}

static const char *own_address(void *worker)
{
    return local_machine_identity(((struct worker *)worker)->machine)->public_ip;
}

int worker_start(struct worker *worker, struct err *err)
{
    static const struct agent_callbacks callbacks = {.on_report = on_report,
                                                     .on_bus = on_bus,
                                                     .on_preparation = on_preparation,
                                                     .on_tag = on_tag,
                                                     .on_devices = on_devices};
    const struct config *config = worker->config;
    _cleanup_(freep) char *state_file = xasprintf("%s/" AGENT_STATE_NAME, worker->directory),
                          *credentials = private_directory(worker, "credentials"),
                          *podman = private_directory(worker, "podman"),
                          *owned = xasprintf("%s/podman", config->data_dir),
                          *runs_directory = xasprintf("%s/runs", config->data_dir);
    struct agent_config agent_config = {
        .units_directory = config->units_directory,
        .credentials_directory = credentials,
        .state_file = state_file,
        .boot_id = local_machine_identity(worker->machine)->boot_id,
        .runs_directory = runs_directory,
        .lease_file = config->systemd_user ? NULL : LEASE_PAGE_FILE,
        .dropin_directory = config->systemd_user ? NULL : AGENT_DROPIN_DIRECTORY,
        .podman_version = local_machine_podman_version(worker->machine),
        .podman_directory = podman,
        .podman_owned_directory = owned,
        .data_directory = config->data_dir,
        .ports_directory = config->systemd_user ? NULL : PORTS_DIRECTORY,
        .ports_status_directory = PORTS_STATUS_DIRECTORY,
        .own_address = own_address,
        .user_bus = config->systemd_user,
    };
    int r = agent_new(worker->loop, &agent_config, &callbacks, worker, &worker->agent, err);

    if (r < 0)
        return r;
    describe_devices(worker);
    worker->trees = trees_new(worker->loop, config->files_directory, &trees_source, worker);
    agent_set_trees(worker->agent, worker->trees);
    agent_set_ports(worker->agent, config->first_dynamic_port, config->last_dynamic_port);
    worker->shutdown_delay = shutdown_delay_new(worker);
    worker->queries = unit_queries_new(worker->loop, config->systemd_user, on_host_reply, worker);
    worker->usage = usage_new(worker);
    worker->names = names_new(worker);
    if (!config->systemd_user)
        names_note(config, NULL);
    return 0;
}

void worker_reconfigure(struct worker *worker)
{
    agent_set_ports(worker->agent, worker->config->first_dynamic_port, worker->config->last_dynamic_port);
    shutdown_delay_configure(worker->shutdown_delay);
    usage_configure(worker->usage);
    if (!worker->config->systemd_user)
        names_note(worker->config, NULL);
}

void worker_set_stopping(struct worker *worker)
{
    worker->stopping = true;
}

static void on_trees_closed(void *data)
{
    struct worker *worker = data;

    shutdown_delay_close(TAKE_PTR(worker->shutdown_delay));
    worker->closed(worker->closed_data);
}

static void on_agent_closed(void *data)
{
    struct worker *worker = data;

    worker->agent = NULL;
    trees_close(TAKE_PTR(worker->trees), on_trees_closed, worker);
}

static void on_usage_closed(void *data)
{
    struct worker *worker = data;

    worker->usage = NULL;
    agent_close(worker->agent, on_agent_closed, worker);
}

static void on_names_closed(void *data)
{
    struct worker *worker = data;

    worker->names = NULL;
    usage_close(worker->usage, on_usage_closed, worker);
}

static void on_queries_closed(void *data)
{
    struct worker *worker = data;

    worker->queries = NULL;
    names_close(worker->names, on_names_closed, worker);
}

void worker_close(struct worker *worker, void (*done)(void *data), void *data)
{
    worker->closed = done;
    worker->closed_data = data;
    streams_expire(&worker->streams, UINT64_MAX);
    move_tasks_cancel_all(worker);
    unit_queries_close(worker->queries, on_queries_closed, worker);
}

void worker_free(struct worker *worker)
{
    if (worker == NULL)
        return;
    reports_done(&worker->reports);
    share_clear(&worker->share);
    free(worker->directory);
    free(worker);
}

/* ---- for other parts of fleetd ---- */

struct agent *worker_agent(const struct worker *worker)
{
    return worker->agent;
}

const struct measurement *worker_measurement(const struct worker *worker)
{
    return usage_measurement(worker->usage);
}

struct uplink *worker_uplink(const struct worker *worker)
{
    return worker->uplink;
}

bool worker_is_connected(const struct worker *worker)
{
    return worker->uplink != NULL && uplink_is_open(worker->uplink);
}

Fleet__UnitReport *const *worker_reports(const struct worker *worker, size_t *ret_count)
{
    *ret_count = worker->reports.count;
    return worker->reports.items;
}

/* The writer waits only DISK_SPARE_MS for the round, so the leader learns of its claim at once. */
static void follow_claims(struct worker *worker)
{
    const bool has_claimed = worker->claims_spares;

    worker->claims_spares = disk_spares_are_claimed();
    if (worker->claims_spares && !has_claimed && worker->uplink != NULL)
        uplink_send_heartbeat(worker->uplink);
}

void worker_tick(struct worker *worker, uint64_t now_ms)
{
    follow_claims(worker);
    streams_expire(&worker->streams, now_ms);
    if (worker->uplink != NULL)
        stream_requests_check(&worker->stream_requests, worker->uplink, now_ms);
}

struct streams *worker_streams(struct worker *worker)
{
    return &worker->streams;
}
