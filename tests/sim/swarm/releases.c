/* SPDX-License-Identifier: Apache-2.0 */
/* A seed with one application. Its users apply and roll back, often at the same moment. Meanwhile the leader
 * changes or dies, and clients lose their responses or are killed. law-releases.c has the law. */
#include <config.h>

#include "tests/sim/swarm/releases.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "tests/sim/sim-swarm.h"
#include "units/quadlet/compose_lines.h"

#define HOSTS     3u
#define START_MS  8000u /* By then all hosts have joined. */
#define END_MS    60000u
#define RETRY_MS  700u
#define TRIES_MAX 20u

#define DRAW(chance, list) ((list)[swarm_draw(chance, ARRAY_SIZE(list))])

const char *const releases_units[ROLE_COUNT] = {"web@.service", "worker.service", "db.service",
                                                "migrate.service", "extra.service"};

/* It hits a moment after the deed's first request that changes something. */
enum mishap { MISHAP_NONE, MISHAP_TRANSFER, MISHAP_LEADER_DIES, MISHAP_HOST_DIES };

struct deed {
    const struct action *action;
    uint64_t at_ms, chance;
    enum mishap mishap;
    bool is_killed; /* Its client neither repeats a request, nor sends a further one. */

    struct user_command command;
    /* The request that is under way. */
    const char *path;
    char *body, key[32];
    unsigned requests, tries;
    struct sim_host *at;
    void (*answered)(struct deed *deed, unsigned status, const json_t *reply);
    json_t *later_units; /* Of an "apply" with two requests. */
};

struct action {
    const char *name;
    void (*act)(struct deed *deed);
};

static struct {
    struct deed deeds[RELEASES_COMMANDS_MAX];
    size_t count;
    bool is_compose;
    const char *on_failure[ROLE_COUNT]; /* NULL: the unit has no UpdateOnFailure=. */
    /* The directory, as the users have last edited it. File 0 is none. */
    unsigned files[ROLE_COUNT], last_file;
    bool is_broken[ROLE_COUNT];
} run;

/* ---- unit files ---- */

static json_t *options_of(enum role role)
{
    const char *name = releases_units[role], *program = run.is_broken[role] ? SIM_FALSE : "/bin/work";
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    strbuf_addf(&text, "[Service]\nEnvironment=" RELEASES_FILE "%u\n", run.files[role]);
    if (role == ROLE_MIGRATE)
        strbuf_add(&text, "Type=oneshot\nExecStart=/bin/work\n[X-Fleet]\nRunOnce=yes\n");
    else if (run.is_compose)
        strbuf_addf(&text,
                    "[Container]\nImage=" SIM_IMAGE "\nExec=%s\n%s[" QUADLET_SECTION "]\n" QUADLET_FILE_OPTION
                    "=%.*s.container\n[X-Fleet]\n" RECORD_CHECKSUM "=1\nUpdateWatchSec=1s\n",
                    program, role == ROLE_DB ? "Volume=rows:/data\n" : "", (int)strcspn(name, "."), name);
    else
        strbuf_addf(&text, "ExecStart=%s\n%s[X-Fleet]\nUpdateWatchSec=1s\n", program,
                    role == ROLE_DB ? "StateDirectory=rows\n" : "");
    if (role == ROLE_WEB)
        strbuf_add(&text, "Replicas=2\n");
    if (role != ROLE_MIGRATE && run.on_failure[role] != NULL)
        strbuf_addf(&text, "UpdateOnFailure=%s\n", run.on_failure[role]);
    if (unit_file_parse(text.text, text.size, &file, NULL) < 0)
        sim_fail("a drawn unit file is not valid");
    return swarm_options_of(file);
}

static void edit(struct deed *deed)
{
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        if (run.files[role] != 0 && swarm_draw(&deed->chance, role == ROLE_DB ? 4 : 2) != 0)
            continue;
        run.is_broken[role] = deed != run.deeds && swarm_draw(&deed->chance, 4) == 0;
        run.files[role] = role == ROLE_EXTRA && swarm_draw(&deed->chance, 2) == 0 ? 0 : ++run.last_file;
    }
}

/* ---- requests ---- */

static void send_request(struct deed *deed);

static void on_retry(void *data, bool lost)
{
    if (!lost)
        send_request(data);
}

static void on_response(struct sim_request *request, unsigned status, void *data)
{
    struct deed *deed = data;
    json_t *reply;

    if (sim.observer == NULL)
        return;
    if (status == 0 || status == 503 || status == 504) {
        if (!deed->is_killed && deed->tries < TRIES_MAX)
            sim_after(RETRY_MS, SIM_NOBODY, NULL, on_retry, deed);
        return;
    }
    reply = json_loadb(request->reply, request->reply_size, 0, NULL);
    sim_note(NULL, "client %zu: %u %.*s", deed->command.number, status, (int)request->reply_size,
             request->reply_size > 0 ? request->reply : "");
    if (deed->answered != NULL)
        deed->answered(deed, status, reply);
    json_decref(reply);
}

static void send_request(struct deed *deed)
{
    deed->tries++;
    /* The user of a local client is "uid 0 on HOST", so the requests of one release have one host. */
    if (deed->at == NULL || deed->command.undoes)
        deed->at = &sim.hosts[swarm_draw(&deed->chance, HOSTS)];
    sim_http_with_key(deed->at, "POST", deed->path, deed->body, deed->key, on_response, deed);
}

/* Takes over 'body'. */
static void post(struct deed *deed, const char *path, json_t *body,
                 void (*answered)(struct deed *deed, unsigned status, const json_t *reply))
{
    _cleanup_(freep) char *number = xasprintf("%zu", deed->command.number);

    json_object_set_new(body, "message", json_string(number));
    json_object_set_new(body, "source", json_pack("{s:s}", "id", number));
    free(deed->body);
    deed->body = json_dumps(body, JSON_COMPACT);
    json_decref(body);
    deed->path = path;
    deed->answered = answered;
    deed->tries = 0;
    snprintf(deed->key, sizeof deed->key, "command-%04zu-part-%u", deed->command.number, ++deed->requests);
    releases_law_asked(&deed->command);
    send_request(deed);
}

static void on_mishap(void *data, bool lost)
{
    const struct deed *deed = data;

    if (lost || sim_leader() == NULL)
        return;
    if (deed->mishap == MISHAP_TRANSFER)
        sim_member_transfer(sim_leader(), NULL);
    else if (deed->mishap == MISHAP_LEADER_DIES)
        deed_leader_dies(&(struct sim_deed){0});
    else if (deed->mishap == MISHAP_HOST_DIES)
        deed_die(&(struct sim_deed){.a = deed->at->index});
}

static void disturb(struct deed *deed)
{
    sim_after(swarm_draw(&deed->chance, 12), SIM_NOBODY, NULL, on_mishap, deed);
}

/* ---- commands ---- */

static json_t *apply_body(json_t *units, bool prunes)
{
    return json_pack("{s:o, s:[s], s:[s], s:b}", "units", units, "folders", "/srv/shop", "origins", "laptop",
                     "prune", prunes);
}

static void on_first_part(struct deed *deed, unsigned status, const json_t *reply)
{
    if (status == 200 && !deed->is_killed)
        post(deed, "/fleet/v1/units", apply_body(TAKE_PTR(deed->later_units), false), NULL);
}

static void apply(struct deed *deed)
{
    const bool has_parts = deed != run.deeds && swarm_draw(&deed->chance, 3) == 0;
    json_t *units = json_array();

    edit(deed);
    deed->later_units = json_array();
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (run.files[role] != 0)
            json_array_append_new(has_parts && role != ROLE_WEB ? deed->later_units : units,
                                  json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", releases_units[role],
                                            "apply", 1, "folder", 0, "desiredState", "launched", "options",
                                            options_of(role)));
    post(deed, "/fleet/v1/units", apply_body(units, !has_parts), has_parts ? on_first_part : NULL);
    disturb(deed);
}

static void on_undone(struct deed *deed, unsigned status, const json_t *reply)
{
    releases_law_answered(&deed->command, status, reply, deed->tries > 1);
}

static json_t *undo_body(const struct deed *deed)
{
    char id[REGISTRY_SET_KEY_SIZE];
    json_t *body;

    registry_application_of(sim_truth(), releases_units[ROLE_WEB], id);
    body = json_pack("{s:s}", "application", id);
    if (deed->command.returns_to > 0)
        json_object_set_new(body, "release", json_integer(deed->command.returns_to));
    if (deed->command.if_newest > 0)
        json_object_set_new(body, "ifNewest", json_integer(deed->command.if_newest));
    return body;
}

static void send_undo(struct deed *deed)
{
    deed->command.undoes = true;
    post(deed, "/fleet/v1/rollbacks", undo_body(deed), on_undone);
    disturb(deed);
}

static void on_dry_run(struct deed *deed, unsigned status, const json_t *reply)
{
    deed->command.if_newest = (unsigned)json_integer_value(json_object_get(reply, "newest"));
    send_undo(deed);
}

/* fleetctl begins with a dry run. Another client may not. */
static void undo(struct deed *deed)
{
    json_t *body;

    if (releases_law_count() == 0)
        return;
    if (swarm_draw(&deed->chance, 4) == 0)
        deed->command.returns_to = 1 + (unsigned)swarm_draw(&deed->chance, releases_law_count());
    if (swarm_draw(&deed->chance, 3) == 0) {
        send_undo(deed);
        return;
    }
    body = undo_body(deed);
    json_object_set_new(body, "dryRun", json_true());
    post(deed, "/fleet/v1/rollbacks", body, on_dry_run);
}

static const char *some_service(struct deed *deed)
{
    return releases_units[swarm_draw(&deed->chance, ROLE_DB + 1)];
}

static void roll_back_unit(struct deed *deed)
{
    post(deed, "/fleet/v1/rollouts",
         json_pack("{s:s, s:[s]}", "action", "rollback", "units", some_service(deed)), NULL);
}

static void restart(struct deed *deed)
{
    post(deed, "/fleet/v1/units",
         json_pack("{s:[{s:s, s:b}]}", "units", "name", some_service(deed), "restart", 1), NULL);
}

/* ---- the plan ---- */

void sim_releases_done(void)
{
    for (size_t i = 0; i < run.count; i++) {
        free(run.deeds[i].body);
        json_decref(run.deeds[i].later_units);
    }
    memset(&run, 0, sizeof run);
}

size_t sim_releases_plan(uint64_t seed)
{
    static const struct action applies = {"apply", apply}, undoes = {"rollback shop/", undo},
                               rolls_back = {"rollback UNIT", roll_back_unit},
                               restarts = {"restart", restart};
    static const struct action *const actions[] = {&applies, &applies,    &applies, &applies,
                                                   &applies, &undoes,     &undoes,  &undoes,
                                                   &undoes,  &rolls_back, &restarts};
    static const uint64_t pauses_ms[] = {0, 2, 300, 3000, 8000, 8000, 15000};
    static const enum mishap mishaps[] = {MISHAP_NONE,     MISHAP_NONE,        MISHAP_NONE,
                                          MISHAP_TRANSFER, MISHAP_LEADER_DIES, MISHAP_HOST_DIES};
    static const char *const on_failure[] = {NULL, NULL, NULL, "rollback", "rollback", "continue"};
    uint64_t chance = seed * 0x2545f4914f6cdd1du, at_ms = 0;

    sim_releases_done();
    run.is_compose = swarm_draw(&chance, 2) == 0;
    for (enum role role = 0; role < ROLE_COUNT; role++)
        run.on_failure[role] = DRAW(&chance, on_failure);
    run.count = 5 + swarm_draw(&chance, RELEASES_COMMANDS_MAX - 4);
    for (size_t i = 0; i < run.count; i++) {
        struct deed *deed = &run.deeds[i];

        deed->command.number = i;
        deed->action = i < 3 ? &applies : DRAW(&chance, actions);
        deed->at_ms = at_ms += i == 1 ? 10000 : DRAW(&chance, pauses_ms);
        deed->mishap = i == 0 ? MISHAP_NONE : DRAW(&chance, mishaps);
        deed->is_killed = i > 0 && swarm_draw(&chance, 4) == 0;
        deed->chance = swarm_draw(&chance, UINT64_MAX);
    }
    return run.count;
}

char *sim_releases_describe(size_t index)
{
    static const char *const mishaps[] = {"", ", and the leader changes", ", and the leader dies",
                                          ", and its fleetd dies"};
    const struct deed *deed = &run.deeds[index];

    return xasprintf("%3zu. %6.3f %s%s%s", index, (double)deed->at_ms / 1000, deed->action->name,
                     deed->is_killed ? ", killed" : "", mishaps[deed->mishap]);
}

/* ---- the run ---- */

static void on_deed(void *data, bool lost)
{
    struct deed *deed = data;
    _cleanup_(freep) char *text = sim_releases_describe(deed->command.number);

    if (lost)
        return;
    sim_note(NULL, "--- %s", text);
    deed->action->act(deed);
}

bool sim_releases_run(uint64_t seed, const uint8_t *mask)
{
    jmp_buf fails;

    sim.fails = &fails;
    sim_releases_plan(seed);
    sim_begin(seed, HOSTS + 1, HOSTS);
    sim.sparing = sim.members_leave = sim.has_podman = sim.calm = sim.hosts[HOSTS].is_copy = true;
    releases_law_begin();
    if (setjmp(fails) != 0)
        return false; /* The run's memory is not freed: its state is broken. */
    for (unsigned i = 0; i < HOSTS; i++)
        sim_power_on(&sim.hosts[i]);
    sim_run_until(START_MS);
    for (size_t i = 0; i < run.count; i++)
        if (mask == NULL || mask[i])
            sim_after(run.deeds[i].at_ms, SIM_NOBODY, NULL, on_deed, &run.deeds[i]);
    sim_run_until(START_MS + run.deeds[run.count - 1].at_ms + END_MS);
    releases_law_end();
    sim_end();
    return true;
}
