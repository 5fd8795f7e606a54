/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/api-world.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "tests/unit/support/api-description.h"

static const struct registry *world_registry(void *data)
{
    return ((struct world *)data)->registry;
}

static const struct scheduler *world_core(void *data)
{
    return &((struct world *)data)->scheduler;
}

static bool world_leads(void *data)
{
    return ((struct world *)data)->leads;
}

static uint64_t world_now(void *data)
{
    struct world *world = data;

    return world->now_ms += world->step_ms;
}

static uint64_t world_wall(void *data)
{
    return world_wall_ms(data);
}

static bool world_secure(void *data)
{
    return ((struct world *)data)->secure;
}

static size_t world_servers(struct store_server *servers, size_t max, void *data)
{
    const struct world *world = data;

    assert_true(max >= 4);
    servers[0] = (struct store_server){.id = 1, .address = "10.0.0.1:7390", .role = SERVER_VOTER};
    servers[1] = (struct store_server){.id = 9, .address = "10.0.0.9:7390", .role = SERVER_STANDBY};
    if (!world->two_voters)
        return 2;
    servers[2] = (struct store_server){.id = 2, .address = "10.0.0.2:7390", .role = SERVER_VOTER};
    if (!world->silent_voter)
        return 3;
    servers[3] = (struct store_server){
        .id = 3, .address = "10.0.0.3:7390", .role = SERVER_VOTER, .silent_ms = UINT64_MAX};
    return 4;
}

static uint64_t world_leader(void *data)
{
    return ((struct world *)data)->no_leader ? 0 : 1;
}

/* All machines answer. Those with a server have the role from world_servers(). */
static const struct voters_facts *world_voters(void *data)
{
    struct world *world = data;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(world->registry, &count);

    if (!world->leads)
        return NULL;
    world->facts = (struct voters_facts){.servers = world->servers,
                                         .server_count = world_servers(world->servers, 8, world),
                                         .machines = world->voters,
                                         .machine_count = count,
                                         .wanted = 3,
                                         .self = 1,
                                         .spread_by = "",
                                         .grace_ms = 300000};
    assert_true(count <= ARRAY_SIZE(world->voters));
    for (size_t i = 0; i < count; i++)
        world->voters[i] = (struct voters_machine){.server_id = machines[i]->server_id,
                                                   .address = machines[i]->cluster_address,
                                                   .name = machines[i]->hostname,
                                                   .value = "",
                                                   .wish = machines[i]->vote,
                                                   .leaving = machines[i]->leaving,
                                                   .no_leader = machines[i]->disable_engine,
                                                   .alive = true};
    return &world->facts;
}

static int world_hand_over(const uint64_t *server_ids, size_t count, struct err *err, void *data)
{
    struct world *world = data;

    assert_true(count <= ARRAY_SIZE(world->heirs));
    memcpy(world->heirs, server_ids, count * sizeof *server_ids);
    world->heir_count = count;
    world->hand_overs++;
    return 0;
}

static void world_keep(struct world *world, store_done *done, void *done_data, uint8_t *bytes, size_t size)
{
    assert_true(world->kept_count < 8);
    world->kept[world->kept_count++] =
        (struct kept){.done = done, .data = done_data, .bytes = bytes, .size = size};
}

static void world_propose(const Fleet__Command *command, store_done *done, void *done_data, void *data)
{
    struct world *world = data;
    const struct registry_result *result;
    Fleet__Command stamped = *command;
    uint8_t *bytes;
    size_t size;

    if (world->checks_level && level_of_command(command) > registry_level(world->registry)) {
        _cleanup_(freep) char *refusal = level_refusal(command);

        done(STORE_APPLIED, &(struct registry_result){.status = -EPROTO, .text = refusal}, "", done_data);
        return;
    }
    world->proposals++;
    assert_int_equal(command->wall_ms, 0);
    stamped.wall_ms = world_wall_ms(world);
    assert_int_equal(command_encode(&stamped, &bytes, &size), 0);
    if (world->mood == MOOD_WAIT) {
        world_keep(world, done, done_data, bytes, size);
        return;
    }
    result = world->mood != MOOD_REFUSE ? registry_apply(world->registry, bytes, size) : NULL;
    free(bytes);
    if (world->mood == MOOD_APPLY)
        done(STORE_APPLIED, result, "", done_data);
    else if (world->mood == MOOD_LOSE)
        done(STORE_UNKNOWN, NULL, "leadership was lost", done_data);
    else
        done(STORE_REFUSED, NULL, "too much is in flight", done_data);
}

static void world_barrier(store_done *done, void *done_data, void *data)
{
    struct world *world = data;

    world->barriers++;
    if (world->mood == MOOD_WAIT)
        world_keep(world, done, done_data, NULL, 0);
    else
        done(world->mood == MOOD_REFUSE ? STORE_REFUSED : STORE_APPLIED, NULL, "no majority answers",
             done_data);
}

static uint64_t world_ask(const char *machine_id, Fleet__HostRequest *request, uint64_t timeout_ms,
                          api_host_done *done, void *done_data, struct err *err, void *data)
{
    struct world *world = data;
    struct asked_host *asked = &world->asked[world->asked_count];

    if (world->mute != NULL && streq(world->mute, machine_id)) {
        err_set(err, -ENOTSUP, "its fleetd is too old for this query: upgrade it");
        return 0;
    }
    assert_true(world->asked_count < ARRAY_SIZE(world->asked));
    *asked = (struct asked_host){.id = ++world->asked_last,
                                 .request = *request,
                                 .timeout_ms = timeout_ms,
                                 .done = done,
                                 .data = done_data};
    snprintf(asked->machine_id, sizeof asked->machine_id, "%s", machine_id);
    snprintf(asked->unit, sizeof asked->unit, "%s", request->unit);
    snprintf(asked->cursor, sizeof asked->cursor, "%s", request->cursor);
    world->asked_count++;
    return asked->id;
}

static struct asked_host take_asked(struct world *world, size_t i)
{
    struct asked_host asked = world->asked[i];

    memmove(&world->asked[i], &world->asked[i + 1], (world->asked_count - i - 1) * sizeof asked);
    world->asked_count--;
    return asked;
}

static void world_ask_cancel(uint64_t id, void *data)
{
    struct world *world = data;

    for (size_t i = 0; i < world->asked_count; i++)
        if (world->asked[i].id == id) {
            take_asked(world, i);
            world->asks_cancelled++;
            return;
        }
    fail_msg("question %d is not open", (int)id);
}

/* All placements are carried out, except those of "full.service". */
static void world_place(const struct scheduler_request *request, void *data)
{
    struct world *world = data;
    struct strlist refusals = {0};
    struct strbuf wish = {0};

    strbuf_addf(&wish, "%s by %s at %d:", request->scheduler, request->user, (int)request->index);
    for (size_t i = 0; i < request->count; i++) {
        strbuf_addf(&wish, " %s>%s", request->wanted[i].unit, request->wanted[i].machine);
        strlist_add(&refusals, streq(request->wanted[i].unit, "full.service") ? "no room" : "");
    }
    free(world->wish);
    world->wish = strbuf_take(&wish);
    if (world->mood == MOOD_APPLY)
        api_placed(world->api, request->id, &refusals);
    strlist_done(&refusals);
}

void unit_answers(struct world *world, const char *json, const char *why)
{
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;
    struct asked_host asked;

    assert_true(world->asked_count > 0);
    asked = take_asked(world, 0);
    if (json != NULL)
        reply.json = (ProtobufCBinaryData){.len = strlen(json), .data = (uint8_t *)json};
    asked.done(json != NULL ? &reply : NULL, why, asked.data);
}

void world_resume(struct world *world)
{
    size_t count = world->kept_count;

    world->kept_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct kept *kept = &world->kept[i];

        kept->done(STORE_APPLIED,
                   kept->bytes != NULL ? registry_apply(world->registry, kept->bytes, kept->size) : NULL, "",
                   kept->data);
        free(kept->bytes);
    }
}

/* What is needed to judge the answer to a request. It lives as long as the world. */
struct sent_request {
    struct world *world;
    json_t *operation; /* NULL: the API has no such path or method. */
    struct sent_request *next;
};

static void on_answer(const struct api_answer *answer, void *data)
{
    const struct sent_request *sent = data;
    struct world *world = sent->world;
    struct err err = {0};

    if (sent->operation != NULL && !world->hosts_lie && description_check(sent->operation, answer, &err) < 0)
        fail_msg("the response %u of %s contradicts docs/api (see its README.md): %s", answer->status,
                 json_string_value(json_object_get(sent->operation, "operationId")), err_text(&err, -EINVAL));
    world->answers++;
    world->status = answer->status;
    snprintf(world->content_type, sizeof world->content_type, "%s",
             answer->content_type != NULL ? answer->content_type : "none");
    free(world->body);
    world->body = xstrndup(answer->size > 0 ? answer->body : "", answer->size);
    world->final = answer->final;
}

static void no_log(int priority, const char *message, const char *const *fields)
{
}

static const struct api_backend backend = {
    .registry = world_registry,
    .scheduler = world_core,
    .leads = world_leads,
    .propose = world_propose,
    .barrier = world_barrier,
    .now_ms = world_now,
    .wall_ms = world_wall,
    .secure = world_secure,
    .servers = world_servers,
    .leader_id = world_leader,
    .voters = world_voters,
    .hand_over = world_hand_over,
    .ask = world_ask,
    .ask_cancel = world_ask_cancel,
    .place = world_place,
};

int world_setup(void **state)
{
    struct world *world = NEW0(struct world);

    log_set_sink(no_log);
    world->registry = registry_new();
    world->scheduler.registry = world->registry;
    world->scheduler.leads = world->leads = true;
    /* This call also makes GNU ld take the fake scheduler, which is in this library, instead of the real one.
     */
    assert_true(scheduler_leads(&world->scheduler));
    world->now_ms = 1000;
    world->api = api_new(&backend, world, 100);
    *state = world;
    return 0;
}

int world_setup_newest(void **state)
{
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    const int r = world_setup(state);

    level.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    world_apply(*state, &command);
    return r;
}

int world_teardown(void **state)
{
    struct world *world = *state;

    api_free(world->api);
    for (size_t i = 0; i < world->kept_count; i++) {
        world->kept[i].done(STORE_UNKNOWN, NULL, "closed", world->kept[i].data);
        free(world->kept[i].bytes);
    }
    for (struct sent_request *next; world->sent != NULL; world->sent = next) {
        next = world->sent->next;
        free(world->sent);
    }
    registry_free(world->registry);
    free(world->body);
    free(world->wish);
    free(world);
    return 0;
}

/* ---- requests ---- */

uint64_t ask_raw(struct world *world, const struct ask *ask)
{
    Fleet__ApiRequest message = FLEET__API_REQUEST__INIT;
    Fleet__Label labels[8], *list[8];
    Fleet__Caller caller;
    _cleanup_(freep) char *query = xstrdup(ask->query != NULL ? ask->query : "");
    char *at = query, *pair;
    struct sent_request *sent = NEW0(struct sent_request);

    *sent = (struct sent_request){world, description_operation(ask->method, ask->path), world->sent};
    world->sent = sent;
    message.method = (char *)ask->method;
    message.path = (char *)ask->path;
    message.peer = (char *)"test";
    message.query = list;
    while ((pair = strsep(&at, "&")) != NULL && *pair != '\0') {
        char *value = strchr(pair, '=');
        Fleet__Label *label = &labels[message.n_query];

        fleet__label__init(label);
        *value = '\0';
        label->key = pair;
        label->value = value + 1;
        list[message.n_query++] = label;
    }
    if (ask->body != NULL)
        message.body = (ProtobufCBinaryData){.len = strlen(ask->body), .data = (uint8_t *)ask->body};
    if (ask->content_type != NULL)
        message.content_type = (char *)ask->content_type;
    message.content_type_count = ask->content_type_count;
    if (ask->request_id != NULL)
        message.request_id =
            (ProtobufCBinaryData){.len = REQUEST_ID_SIZE, .data = (uint8_t *)ask->request_id};
    if (ask->user_agent != NULL)
        message.user_agent = (char *)ask->user_agent;
    message.sent_version = ask->sent_version;
    message.waited_ms = ask->waited_ms;
    if (ask->caller != NULL) {
        access_to_wire(ask->caller, &caller);
        message.caller = &caller;
    }
    return api_handle(world->api, &message, ask->via, on_answer, sent);
}

void ask(struct world *world, const char *method, const char *path, const char *body)
{
    const unsigned before = world->answers;
    const uint64_t waits = ask_raw(world, &(struct ask){.method = method,
                                                        .path = path,
                                                        .body = body,
                                                        .content_type = "application/json",
                                                        .content_type_count = 1});

    assert_true(waits == 0 || (world->host_response != NULL && world->asked_count > 0));
    while (waits != 0 && world->asked_count > 0)
        unit_answers(world, world->host_response, NULL);
    assert_int_equal(world->answers, before + 1);
}

void assert_error(struct world *world, unsigned status, const char *message)
{
    _cleanup_(freep) char *start = xasprintf("{\"error\":{\"code\":%u,\"message\":\"%s", status, message);

    if (world->status != status || !str_has_prefix(world->body, start))
        fail_msg("wanted %u %s, got %u %s", status, start, world->status, world->body);
    assert_string_equal(world->content_type, "application/json");
}

void assert_get(struct world *world, const char *path, const char *query, const char *body)
{
    assert_int_equal(ask_raw(world, &(struct ask){.method = "GET", .path = path, .query = query}), 0);
    assert_string_equal(world->body, body);
    assert_int_equal(world->status, 200);
}

void assert_has(struct world *world, const char *piece)
{
    if (strstr(world->body, piece) == NULL)
        fail_msg("no %s in %s", piece, world->body);
}

void assert_lacks(struct world *world, const char *piece)
{
    if (strstr(world->body, piece) != NULL)
        fail_msg("%s in %s", piece, world->body);
}

void put(struct world *world, const char *name, const char *body, unsigned status)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/units/%s", name);

    ask(world, "PUT", path, body);
    if (world->status != status)
        fail_msg("PUT %s %s: wanted %u, got %u %s", name, body, status, world->status, world->body);
}

void world_apply(struct world *world, Fleet__Command *command)
{
    uint8_t *bytes;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = world->now_ms;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    assert_int_equal(registry_apply(world->registry, bytes, size)->status, 0);
    free(bytes);
}

void set_setting(struct world *world, const char *name, const char *value)
{
    Fleet__Setting setting = FLEET__SETTING__INIT, *list[] = {&setting};
    Fleet__ChangeSettings body = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    setting.name = (char *)name;
    setting.value = (char *)value;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_SETTINGS;
    command.change_settings = &body;
    world_apply(world, &command);
}

void add_machine(struct world *world, const char *id, const char *hostname, const char *ip,
                 uint64_t server_id)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    body.hostname = (char *)hostname;
    body.public_ip = (char *)ip;
    body.server_id = server_id;
    body.level = world->machine_level;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    world_apply(world, &command);
}

void remove_machine(struct world *world, const char *id)
{
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    command.body_case = FLEET__COMMAND__BODY_REMOVE_MACHINE;
    command.remove_machine = &body;
    world_apply(world, &command);
}

void change_something(struct world *world, unsigned times)
{
    Fleet__MetadataChange change = FLEET__METADATA_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMetadata body = FLEET__CHANGE_METADATA__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    char id[REQUEST_ID_SIZE + 1];

    change.machine_id = (char *)ID_A;
    change.key = change.value = (char *)"some";
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_METADATA;
    command.change_metadata = &body;
    command.request_id = (ProtobufCBinaryData){.len = REQUEST_ID_SIZE, .data = (uint8_t *)id};
    for (unsigned i = 0; i < times; i++) {
        snprintf(id, sizeof id, "%016llu", (unsigned long long)registry_version(world->registry));
        world_apply(world, &command);
    }
}

void place(struct world *world, const char *unit, const char *machine_id)
{
    Fleet__Placement placement = FLEET__PLACEMENT__INIT, *list[] = {&placement};
    Fleet__Schedule body = FLEET__SCHEDULE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    placement.unit = (char *)unit;
    placement.from = (char *)registry_unit(world->registry, unit)->target;
    placement.to = (char *)machine_id;
    placement.reason = (char *)"least loaded";
    placement.if_generation = registry_unit(world->registry, unit)->generation;
    body.n_placements = 1;
    body.placements = list;
    command.body_case = FLEET__COMMAND__BODY_SCHEDULE;
    command.schedule = &body;
    world_apply(world, &command);
}

void record_run(struct world *world, const char *unit, const char *invocation, Fleet__RunResult result,
                unsigned exit_status)
{
    Fleet__Run run = FLEET__RUN__INIT, *list[] = {&run};
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    run.unit = (char *)unit;
    run.machine_id = (char *)(world->ran_on != NULL ? world->ran_on : ID_A);
    run.invocation = (ProtobufCBinaryData){.len = INVOCATION_SIZE, .data = (uint8_t *)invocation};
    run.result = result;
    run.exit_status = exit_status;
    run.reason = (char *)(world->run_reason ?: "");
    run.planned_wall_ms = 1000;
    run.begin_wall_ms = 2000;
    run.end_wall_ms = 5000;
    run.cpu_usec = 70;
    run.memory_peak = 4096;
    run.hash = (char *)registry_unit(world->registry, unit)->content->hash;
    run.generation = registry_unit(world->registry, unit)->generation;
    run.final = result == FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
    body.runs = list;
    body.n_runs = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    world_apply(world, &command);
}

void has_started(struct world *world, const char *name)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    place(world, name, ID_A);
    change.unit = (char *)name;
    change.from = (char *)ID_A;
    change.since = registry_unit(world->registry, name)->generation;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_HOMES;
    command.change_homes = &body;
    world_apply(world, &command);
}

uint64_t move_reaches(struct world *world, const char *unit, const char *to, enum move_phase phase)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.unit = (char *)unit;
    body.to = (char *)to;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    for (; body.phase <= phase; body.phase = body.phase == MOVE_RETIRING ? MOVE_DONE : body.phase + 1) {
        world_apply(world, &command);
        body.id = body.id ?: registry_version(world->registry);
    }
    return body.id;
}

json_t *options_of(const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    json_t *options = json_array();

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    for (size_t i = 0; i < file->count; i++)
        json_array_append_new(options,
                              json_pack("{s:s, s:s, s:s}", "section", file->options[i].section, "name",
                                        file->options[i].name, "value", file->options[i].value));
    return options;
}

void ask_json(struct world *world, const char *method, const char *path, json_t *body)
{
    _cleanup_(freep) char *text = json_dumps(body, 0);

    json_decref(body);
    ask(world, method, path, text);
}
