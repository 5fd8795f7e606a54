/* SPDX-License-Identifier: Apache-2.0 */
/* POST /streams chooses the far end of a client's stream, and tells that machine to expect it. The response
 * is for the client's fleetd, which then dials (docs/design/streams.md). POST /viewer-streams does the same
 * for a ViewerPort=. */
#include <config.h>

#include "fleetd/api/queries/streams.h"

#include <errno.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/utf8.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/routes.h"
#include "protocol/pipe.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/name.h"

#define BODY_MAX      ((size_t)128 * 1024)
#define WORDS_MAX     1024u
#define ID_PREFIX_MIN 8u /* As in lists. A shorter one could be a host name. */
#define ASK_MS        5000u
#define REPEAT_MS     600000u /* Further connections to a port in this time get no event. */
#define REPEAT_EVENTS 256u

struct api_stream {
    struct api_request *request;
    json_t *body;
    const char *name, *service, *named_machine, *terminal, *user, *pipe_id,
        *pipe_key; /* Borrowed from 'body'. */
    uint64_t port, rows, columns;
    struct strlist command, environment;
    bool dry_run, for_viewers;
    /* The far end. */
    char *unit, *ip;
    unsigned host_port;
    bool is_service_address; /* 'ip' is one. */
    json_t *grant;
    struct api_ask *ask;
};

static void stream_free(void *data)
{
    struct api_stream *stream = data;

    api_ask_cancel(stream->ask);
    json_decref(stream->body);
    json_decref(stream->grant);
    strlist_done(&stream->command);
    strlist_done(&stream->environment);
    free(stream->unit);
    free(stream->ip);
    free(stream);
}

int api_streams_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api_stream *stream = api_work_new(request, sizeof *stream, stream_free);
    const json_t *command = NULL, *environment = NULL;
    const struct http_json_member members[] = {
        {"unit", .text = &stream->name},        {"machine", .text = &stream->named_machine},
        {"command", .array = &command},         {"terminal", .text = &stream->terminal},
        {"rows", .count = &stream->rows},       {"columns", .count = &stream->columns},
        {"service", .text = &stream->service},  {"port", .count = &stream->port},
        {"pipeID", .text = &stream->pipe_id},   {"key", .text = &stream->pipe_key},
        {"dryRun", .flag = &stream->dry_run},   {"user", .text = &stream->user},
        {"environment", .array = &environment},
    };
    const int r = api_read_body(message, members, ARRAY_SIZE(members), &stream->body, err);

    stream->request = request;
    if (r < 0)
        return r;
    if (message->body.len > BODY_MAX || json_array_size(command) + json_array_size(environment) > WORDS_MAX)
        return err_set(err, -E2BIG,
                       "a command may have %u words and %zu KiB; pass more on the standard input", WORDS_MAX,
                       BODY_MAX / 1024);
    for (size_t i = 0; i < json_array_size(command); i++) {
        if (!json_is_string(json_array_get(command, i)))
            return err_set(err, -EINVAL, "\"command\" must be a list of strings");
        strlist_add(&stream->command, json_string_value(json_array_get(command, i)));
    }
    for (size_t i = 0; i < json_array_size(environment); i++) {
        const char *variable = json_string_value(json_array_get(environment, i)) ?: "";

        if (variable[0] == '=' || strchr(variable, '=') == NULL)
            return err_set(err, -EINVAL, "a variable must have the form NAME=VALUE");
        strlist_add(&stream->environment, variable);
    }
    if ((stream->port | stream->rows | stream->columns) > UINT16_MAX)
        return err_set(err, -EINVAL, "\"port\", \"rows\" and \"columns\" must be at most %u", UINT16_MAX);
    if (stream->pipe_id[0] != '\0' &&
        (!pipe_id_is_valid(stream->pipe_id) || !pipe_id_is_valid(stream->pipe_key)))
        return err_set(err, -EINVAL, "\"pipeID\" and \"key\" must have %d hex digits", PIPE_ID_SIZE - 1);
    return stream->port != 0 ? 0 : unit_name_check_stored(stream->name, err);
}

int api_viewer_streams_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    const int r = api_streams_begin(request, message, err);
    struct api_stream *stream = request->work;

    stream->for_viewers = true;
    if (r == 0 && (stream->port == 0 || stream->service[0] == '\0' || json_object_size(stream->body) != 2))
        return err_set(err, -EINVAL, "the body must have \"service\" and \"port\", and no other member");
    return r;
}

/* ---- choosing the far end ---- */

struct choice {
    const struct registry_machine *named;   /* What the client's "machine" means; NULL: nothing. */
    const struct registry_machine *machine; /* NULL: there is no candidate. */
    unsigned rank;
};

/* As in fleetctl, a host name or a whole id comes before the beginning of an id. A new host chooses its id,
 * so a word that fits two machines is refused, whichever of them has the unit. *ret is NULL if none fits. */
static int find_named_machine(const struct api_stream *stream, const struct registry_machine **ret,
                              struct err *err)
{
    const char *word = stream->named_machine;
    size_t count, whole_count = 0, prefix_count = 0;
    const struct registry_machine *const *machines = registry_machines(api_registry(stream->request), &count);
    const struct registry_machine *whole = NULL, *prefix = NULL;

    for (size_t i = 0; i < count; i++)
        if (streq(machines[i]->hostname, word) || streq(machines[i]->id, word)) {
            whole = machines[i];
            whole_count++;
        } else if (strlen(word) >= ID_PREFIX_MIN && str_has_prefix(machines[i]->id, word)) {
            prefix = machines[i];
            prefix_count++;
        }
    if ((whole_count ?: prefix_count) > 1)
        return err_set(
            err, -EINVAL,
            "\"%s\" matches more than one machine; use the whole id (fleetctl list-machines --full)", word);
    *ret = whole ?: prefix;
    return 0;
}

/* Returns whether this copy is the best so far: its machine responds, and it serves. */
static bool consider(struct api_stream *stream, const char *unit, const char *machine_id, bool serves,
                     struct choice *best)
{
    const struct registry_machine *machine = registry_machine(api_registry(stream->request), machine_id);
    _cleanup_(freep) char *silence = api_machine_silence(stream->request, machine_id);
    const unsigned rank = 1 + serves + 2 * (silence == NULL);

    if (machine == NULL || rank <= best->rank || (stream->named_machine[0] != '\0' && machine != best->named))
        return false;
    best->machine = machine;
    best->rank = rank;
    free(stream->unit);
    stream->unit = xstrdup(unit);
    return true;
}

static void consider_copy(struct api_stream *stream, const char *unit, const char *machine_id,
                          struct choice *best)
{
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(stream->request), machine_id, unit);

    if (copy_is_up(report) && scheduler_machine_has(api_scheduler(stream->request), machine_id, unit))
        consider(stream, unit, machine_id, copy_serves(report), best);
}

static void consider_unit(struct api_stream *stream, const struct registry_unit *unit, struct choice *best)
{
    size_t count = 0;
    const struct registry_machine *const *machines =
        unit->requirements->global ? registry_machines(api_registry(stream->request), &count) : NULL;

    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        consider_copy(stream, unit->name, copy->machine_id, best);
    for (size_t i = 0; i < count; i++)
        consider_copy(stream, unit->name, machines[i]->id, best);
}

/* A template, or "web" if there is no web.service, stands for the instances of web@.service. */
static int choose_copy(struct api_stream *stream, struct choice *best, struct err *err)
{
    const struct registry *registry = api_registry(stream->request);
    const struct registry_unit *unit = registry_unit(registry, stream->name);
    const size_t stem = strlen(stream->name) - strlen(strrchr(stream->name, '.'));
    const bool is_template = unit_name_is_template(stream->name);
    _cleanup_(freep) char *prefix = xasprintf("%.*s%s", (int)stem, stream->name, is_template ? "" : "@");
    struct ordered_cursor cursor = registry_index_seek(registry, INDEX_ALL, "", prefix);
    bool exists = unit != NULL;

    if (!str_has_suffix(stream->name, ".service"))
        return err_set(err, -EINVAL, "%s is not a service or container, so it has no process", stream->name);
    if (exists && !is_template)
        consider_unit(stream, unit, best);
    else
        while ((unit = ordered_next_pointer(&cursor)) != NULL && str_has_prefix(unit->name, prefix))
            if (str_has_suffix(unit->name, ".service")) {
                exists = true;
                consider_unit(stream, unit, best);
            }
    return exists ? 0 : err_set(err, -ENOENT, "unit %s does not exist", stream->name);
}

static const struct announced_port *find_announced(const struct api_stream *stream, const char *service,
                                                   const char *unit, const struct service_rules *rules)
{
    if (stream->for_viewers && rules->viewer_port != stream->port)
        return NULL;
    for (size_t i = 0; i < rules->port_count; i++)
        if (rules->ports[i].port == stream->port && !rules->ports[i].udp &&
            service_has_port(service, unit, rules, &rules->ports[i]))
            return &rules->ports[i];
    return NULL;
}

static void consider_instance(struct api_stream *stream, const char *service,
                              const Fleet__ServiceInstance *instance, struct choice *best)
{
    const struct registry *registry = api_registry(stream->request);
    const struct registry_unit *unit = registry_unit(registry, instance->unit);
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(stream->request), instance->machine_id, instance->unit);
    const struct registry_content *content =
        unit != NULL && report != NULL ? registry_find_content(registry, unit, report->hash) : NULL;
    const struct service_rules *rules =
        content != NULL ? &registry_requirements(unit, content)->service : NULL;
    const struct announced_port *announced =
        rules != NULL ? find_announced(stream, service, unit->name, rules) : NULL;
    const struct announced_port *dynamic = announced != NULL && rules->dynamic ? announced : NULL;

    if (stream->for_viewers && announced == NULL)
        return;
    for (size_t i = 0; i < instance->n_ports; i++) {
        const Fleet__ServicePort *port = instance->ports[i];
        const bool is_meant = dynamic != NULL ? streq(port->name, dynamic->name) : port->port == stream->port;

        if (!is_meant || port->udp || port->port == 0 ||
            !consider(stream, instance->unit, instance->machine_id, true, best))
            continue;
        stream->host_port = port->port;
        free(stream->ip);
        stream->ip = xstrdup(instance->n_addresses > 0 ? instance->addresses[0] : "");
    }
}

/* Only the service's address leads to a port that is not announced, so the client cannot name an instance. */
static void consider_gates(struct api_stream *stream, const Fleet__ServiceRecord *record, struct choice *best)
{
    for (size_t i = 0; i < record->n_instances && record->address[0] != '\0'; i++) {
        const Fleet__ServiceInstance *instance = record->instances[i];

        if (instance->gate == 0 || !consider(stream, instance->unit, instance->machine_id, true, best))
            continue;
        stream->host_port = stream->port;
        stream->is_service_address = true;
        free(stream->ip);
        stream->ip = xstrdup(record->address);
    }
}

static int choose_instance(struct api_stream *stream, struct choice *best, struct err *err)
{
    _cleanup_(freep) char *name = unit_name_mangle(stream->service), *service = service_name_of(name);
    const bool may_use_gate = !stream->for_viewers && !unit_name_is_instance(name);
    const struct registry_unit *unit;
    Fleet__ServiceRecord *record;

    if (service == NULL)
        return err_set(err, -EINVAL, "\"%s\" is not the name of a service", stream->service);
    record = scheduler_service(api_scheduler(stream->request), service);
    stream->is_service_address = false;
    for (size_t i = 0; i < record->n_instances + record->n_leaving; i++) {
        const Fleet__ServiceInstance *instance =
            i < record->n_instances ? record->instances[i] : record->leaving[i - record->n_instances];

        if (!unit_name_is_instance(name) || streq(name, instance->unit))
            consider_instance(stream, service, instance, best);
    }
    if (best->machine == NULL && may_use_gate)
        consider_gates(stream, record, best);
    fleet__service_record__free_unpacked(record, NULL);
    if (best->machine != NULL)
        return 0;
    REGISTRY_FOREACH (unit, api_registry(stream->request), INDEX_ANNOUNCING, service)
        if (find_announced(stream, service, unit->name, &unit->requirements->service) != NULL ||
            (may_use_gate && service_has_all_ports(service, unit->name, &unit->requirements->service)))
            return 0;
    if (stream->for_viewers)
        return err_set(err, -ENOENT, "no unit of the service %s has ViewerPort=%u", service,
                       (unsigned)stream->port);
    return err_set(err, -ENOENT,
                   "no unit announces TCP port %u as %s; fleetctl list-services shows the announced ports",
                   (unsigned)stream->port, service);
}

/* A new leader does not know yet which units are active on such a machine. */
static bool is_a_machine_expected(const struct api_request *request)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++)
        if (scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_EXPECTED)
            return true;
    return false;
}

/* A forwarded port is a route like the others. */
static int check_open(const struct api_stream *stream, struct err *err)
{
    const struct registry *registry = api_registry(stream->request);
    const struct registry_point *point = registry_open_point_of(registry, stream->unit);
    const char *name = point != NULL ? point_application_name(registry, point->set) : NULL;

    return point != NULL && point_closes_routes(point) ? err_set(err, -EBUSY, POINT_IS_BUSY, name, name) : 0;
}

/* What a command writes must not be discarded by a return that nobody has asked for. */
static int check_no_trial(const struct api_stream *stream, struct err *err)
{
    const struct registry *registry = api_registry(stream->request);
    const struct registry_point *point = registry_open_point_of(registry, stream->unit);

    if (point == NULL || point->was_opened ||
        (point->phase != POINT_TRYING && point->phase != POINT_RETURN_STOPPING))
        return 0;
    if (point_check_sealed(registry, point, &(struct err){0}) < 0)
        return 0;
    return err_set(
        err, -EBUSY,
        "%s/ is being updated in one stop, and a failure would discard what a command writes: wait "
        "for the end, or use fleetctl journal",
        point_application_name(registry, point->set));
}

static int choose(struct api_stream *stream, struct choice *best, struct err *err)
{
    int r = stream->named_machine[0] != '\0' ? find_named_machine(stream, &best->named, err) : 0;

    if (r < 0)
        return r;
    if (stream->port != 0)
        r = choose_instance(stream, best, err);
    else if (stream->pipe_id[0] != '\0') /* A relay outlasts its job, and checks the key itself. */
        consider(stream, stream->name, stream->named_machine, true, best);
    else
        r = choose_copy(stream, best, err);
    if (r < 0)
        return r;
    if (best->machine != NULL && stream->port != 0)
        return check_open(stream, err);
    if (best->machine != NULL)
        return stream->pipe_id[0] == '\0' ? check_no_trial(stream, err) : 0;
    return err_set(err, -EBUSY, "%s is not active on %s; fleetctl list-units shows its state",
                   stream->port != 0 ? stream->service : stream->name,
                   stream->named_machine[0] != '\0' ? stream->named_machine : "any reachable machine");
}

/* ---- granting ---- */

static bool was_noted_lately(const struct api_request *request, const char *unit, const char *reason)
{
    _cleanup_(freep) char *user = api_describe_user(request);
    const struct registry_event *event;
    struct event_reader reader;

    event_reader_init(&reader, api_registry(request), registry_last_event_number(api_registry(request)));
    for (unsigned i = 0; i < REPEAT_EVENTS && (event = event_reader_previous(&reader)) != NULL; i++)
        if (event->kind == EVENT_STREAM_OPENED && streq(event->unit, unit) && streq(event->user, user) &&
            streq(event->reason, reason))
            return api_wall_ms(request->api) - event->wall_ms < REPEAT_MS;
    return false;
}

/* Viewers read events, so the command's arguments are left out, also from a first word such as PASSWORD=x. */
static void note_event(const struct api_stream *stream, const char *hostname)
{
    const char *program = stream->command.count > 0 ? stream->command.items[0] : NULL;
    _cleanup_(freep) char *reason = NULL,
                          *name = program != NULL ? xstrndup(program, strcspn(program, " \t\n=")) : NULL;

    if (stream->port != 0)
        reason = xasprintf("port-forward %u on %s", (unsigned)stream->port, hostname);
    else if (stream->pipe_id[0] != '\0')
        reason = xasprintf("run --pipe on %s", hostname);
    else
        reason = xasprintf("exec %.200s%s%.100s on %s", name ?: "a shell",
                           stream->user[0] != '\0' ? " as " : "", stream->user, hostname);
    utf8_make_plain(reason);
    if (stream->port == 0 || !was_noted_lately(stream->request, stream->unit, reason))
        api_note_event(stream->request, EVENT_STREAM_OPENED, stream->unit, reason);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct api_stream *stream = data;
    const char *hostname = json_string_value(json_object_get(stream->grant, "hostname"));

    stream->ask = NULL;
    if (reply == NULL) {
        api_answer_error(stream->request, 502, "cannot open a stream to %s: %s", hostname, why);
        return;
    }
    if (!stream->for_viewers) /* Reads cause no events. */
        note_event(stream, hostname);
    api_answer_json(stream->request, TAKE_PTR(stream->grant));
}

static char *format_key(const struct registry_machine *machine, char hex[2 * FINGERPRINT_SIZE + 1])
{
    id_to_hex(machine->key, sizeof machine->key, hex);
    if (hex[strspn(hex, "0")] == '\0')
        hex[0] = '\0';
    return hex;
}

static int ask_machine(struct api_stream *stream, const char *machine_id, Fleet__StreamPeer *peer,
                       struct err *err)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    Fleet__StreamRequest far = FLEET__STREAM_REQUEST__INIT;
    Fleet__PipeRequest pipe = FLEET__PIPE_REQUEST__INIT;
    Fleet__Caller caller;

    access_to_wire(&stream->request->caller, &caller);
    far.caller = &caller;
    pipe.id = (char *)stream->pipe_id;
    pipe.key = (char *)stream->pipe_key;
    pipe.stream = true;
    far.pipe = stream->port == 0 && pipe.id[0] != '\0' ? &pipe : NULL;
    far.peer = peer;
    far.for_viewers = stream->for_viewers;
    far.unit = stream->unit;
    far.ip = stream->ip;
    far.port = stream->host_port;
    far.is_service_address = stream->is_service_address;
    far.command = stream->command.items;
    far.n_command = stream->command.count;
    far.user = (char *)stream->user;
    far.environment = stream->environment.items;
    far.n_environment = stream->environment.count;
    far.terminal = (char *)stream->terminal;
    far.rows = (uint32_t)stream->rows;
    far.columns = (uint32_t)stream->columns;
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_STREAM;
    query.stream = &far;
    return api_ask(stream->request, machine_id, &query, ASK_MS, on_reply, stream, &stream->ask, err);
}

static int grant(struct api_stream *stream, const struct registry_machine *far, struct err *err)
{
    const struct registry_machine *near =
        registry_machine(api_registry(stream->request), stream->request->via ?: "");
    char id[2 * REQUEST_ID_SIZE + 1], key[2 * FINGERPRINT_SIZE + 1];
    Fleet__StreamPeer peer = FLEET__STREAM_PEER__INIT;
    uint8_t random[REQUEST_ID_SIZE];
    int r;

    if (near == NULL)
        return err_set(err, -EBUSY, "the client's machine is not registered yet; try again");
    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
        return -EIO;
    id_to_hex(random, sizeof random, id);
    stream->grant =
        json_pack("{s:s, s:s, s:s, s:o, s:o}", "id", id, "machineID", far->id, "key", format_key(far, key),
                  "address", http_json_text(far->cluster_address), "hostname", http_json_text(far->hostname));
    peer.id = id;
    peer.machine_id = (char *)near->id;
    peer.key = format_key(near, key);
    r = ask_machine(stream, far->id, &peer, err);
    if (r != -EIO)
        return r;
    on_reply(NULL, err_text(err, r), stream);
    return 0;
}

int api_streams_open(struct api_request *request, struct err *err)
{
    struct api_stream *stream = request->work;
    struct choice best = {0};
    int r;

    if (registry_level(api_registry(request)) < FEATURE_LEVEL_STREAMS)
        return err_set(
            err, -EBUSY,
            "streams need fleet %s or newer on all machines (fleetctl list-machines shows the older ones)",
            level_row(FEATURE_LEVEL_STREAMS)->version);
    if ((stream->user[0] != '\0' || stream->environment.count > 0) &&
        registry_level(api_registry(request)) < FEATURE_LEVEL_EXEC_USER)
        return err_set(err, -EPROTO,
                       "a command's user and variables need fleet %s or newer on all machines (fleetctl "
                       "list-machines shows the older ones)",
                       level_row(FEATURE_LEVEL_EXEC_USER)->version);
    r = choose(stream, &best, err);
    if (r < 0 && (r != -EBUSY || !is_a_machine_expected(request)))
        return r;
    if (stream->dry_run)
        return api_answer_empty(request, 204);
    if (best.machine != NULL)
        return grant(stream, best.machine, err);
    api_answer_error(request, 502, "not all machines have connected to the leader yet, and %s",
                     err_text(err, r));
    return 0;
}

/* ---- open streams ---- */

const char *api_stream_refusal(struct api *api, const Fleet__StreamCheck *check)
{
    struct api_request request = {.api = api, .via = check->machine_id};
    const struct registry_machine *near = registry_machine(api_registry(&request), check->machine_id);
    char key[2 * FINGERPRINT_SIZE + 1];

    if (near == NULL || !near->registered ||
        (check->key[0] != '\0' && !streq(check->key, format_key(near, key))))
        return "the client's machine was removed or replaced";
    access_from_wire(check->caller, &request.caller);
    return api_admit(&request, check->for_viewers ? PKI_ROLE_VIEWER : PKI_ROLE_OPERATOR, NULL) < 0
               ? "the client has lost its role"
               : NULL;
}
