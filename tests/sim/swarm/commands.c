/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of the swarm's users and operators: at least one for each route that changes something. A
 * command about units sends what the verb of fleetctl sends. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "protocol/move_task.h"
#include "raftstore/registry/move/moves.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/swarm.h"

#define PICK(deed, list) ((list)[((deed)->mask >> 8) % ARRAY_SIZE(list)])

static struct app *app_of(const struct sim_deed *deed)
{
    return swarm_app_of(deed->unit);
}

static const struct sim_host *host_b(const struct sim_deed *deed)
{
    return &sim.hosts[deed->b];
}

/* ---- unit files ---- */

/* Edits the app's unit file, and writes its [X-Fleet] section to the transcript. */
static void edit(const struct sim_deed *deed)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    uint64_t chance = deed->mask;

    swarm_edit(app_of(deed), &chance);
    for (unsigned timer = 0; timer < (app_of(deed)->timer != NULL ? 2 : 1); timer++) {
        json_t *options = swarm_options(app_of(deed), timer), *option;
        size_t i;

        json_array_foreach (options, i, option)
            strbuf_addf(&text, " %s=%s", swarm_text(option, "name"), swarm_text(option, "value"));
        json_decref(options);
    }
    sim_note(host_a(deed), "client: edits %s:%s", deed->unit, text.text);
}

/* The body of POST /units with the app's files. The service of a timer is only loaded. */
static json_t *files_of(const struct app *app, bool apply)
{
    json_t *units = json_array();

    json_array_append_new(units, json_pack("{s:s, s:s, s:o, s:b}", "name", app->name, "desiredState",
                                           app->timer != NULL ? "loaded" : "launched", "options",
                                           swarm_options(app, false), "apply", apply));
    if (app->timer != NULL)
        json_array_append_new(units,
                              json_pack("{s:s, s:s, s:o, s:b}", "name", app->timer, "desiredState",
                                        "launched", "options", swarm_options(app, true), "apply", apply));
    if (!swarm.is_one_application)
        return json_pack("{s:o}", "units", units);
    if (apply) /* A unit that never runs makes the requests those of one directory. */
        json_array_append_new(units,
                              json_pack("{s:s, s:s, s:[{s:s, s:s, s:s}], s:b}", "name", "a0-idle.service",
                                        "desiredState", "inactive", "options", "section", "Service", "name",
                                        "ExecStart", "value", "/bin/true", "apply", true));
    for (size_t i = 0; i < json_array_size(units) && apply; i++)
        json_object_set_new(json_array_get(units, i), "folder", json_integer(0));
    return json_pack("{s:o, s:[s]}", "units", units, "folders", "/shop");
}

/* The unit that a user starts to start the app. */
static const char *main_unit(const struct app *app)
{
    return app->timer != NULL ? app->timer : app->name;
}

static void post_units(const struct sim_deed *deed, json_t *body, bool takes, enum goal goal,
                       const char *unit)
{
    swarm_pursue(host_a(deed), (struct change){"POST", "units", body, app_of(deed), .takes = takes}, goal,
                 unit, NULL);
}

/* A new revision of a job is a new launch. A rollout is not a take: it has its own rules. */
static void apply(const struct sim_deed *deed)
{
    const struct app *app = app_of(deed);

    edit(deed);
    post_units(deed, files_of(app, true), app->kind == APP_JOB, GOAL_ROLLED_OUT, main_unit(app));
}

/* After a rollback, the file of a job is a new revision again. */
static void apply_again(const struct sim_deed *deed)
{
    const struct app *app = app_of(deed);
    const struct registry_unit *stored = registry_unit(sim_truth(), app->name);
    const struct registry_revision *newest = stored != NULL ? registry_newest_revision(stored) : NULL;

    if (app->draft.round != 0)
        post_units(deed, files_of(app, true), app->kind == APP_JOB && newest != NULL && newest->back,
                   GOAL_ROLLED_OUT, main_unit(app));
}

static void on_uploaded(const json_t *reply, void *data)
{
    _cleanup_(freep) struct sim_deed *deed = data;
    struct app *app;

    if (reply == NULL || sim.observer == NULL || (app = app_of(deed))->draft.round == 0)
        return;
    app->draft.files = 1 + deed->variant;
    sim_note(host_a(deed), "client: edits a file of %s: version %u", app->name, app->draft.files);
    post_units(deed, files_of(app, true), app->kind == APP_JOB, GOAL_ROLLED_OUT, main_unit(app));
}

/* Only a file changes. Later revisions keep it. */
static void apply_file(const struct sim_deed *deed)
{
    swarm_change(host_a(deed), (struct change){"POST", "files", swarm_files_upload(1 + deed->variant),
                                               .answered = on_uploaded, .data = xmemdup(deed, sizeof *deed)});
}

static void apply_at_once(const struct sim_deed *deed)
{
    json_t *body;

    edit(deed);
    body = files_of(app_of(deed), true);
    json_object_set_new(body, "allAtOnce", json_true());
    swarm.may_overfill = true;
    post_units(deed, body, true, GOAL_ROLLED_OUT, main_unit(app_of(deed)));
}

/* "apply --prune" after the file has got another name. */
static void rename_file(const struct sim_deed *deed)
{
    struct app *app = app_of(deed);
    json_t *body;
    const char *old = app->name;

    if (app->other_name == NULL || app->draft.round == 0)
        return;
    app->name = app->other_name;
    app->other_name = old;
    body = files_of(app, true);
    if (registry_unit(sim_truth(), old) != NULL)
        json_array_append_new(json_object_get(body, "units"),
                              json_pack("{s:s, s:b}", "name", old, "destroy", true));
    post_units(deed, body, true, GOAL_ROLLED_OUT, app->name);
}

/* It must change nothing, so it is no take. */
static void dry_run(const struct sim_deed *deed)
{
    struct app copy = *app_of(deed);
    uint64_t chance = deed->mask;
    json_t *body;

    swarm_edit(app_of(deed), &chance);
    body = files_of(app_of(deed), deed->variant < 3);
    *app_of(deed) = copy;
    json_object_set_new(body, "dryRun", json_true());
    swarm_change(host_a(deed), (struct change){"POST", "units", body, .app = app_of(deed)});
}

static void replace(const struct sim_deed *deed)
{
    edit(deed);
    swarm.may_overfill = true;
    post_units(deed, files_of(app_of(deed), false), true, GOAL_STARTED, main_unit(app_of(deed)));
}

static void put(const struct sim_deed *deed)
{
    struct app *app = app_of(deed);
    _cleanup_(freep) char *path = xasprintf("units/%s", app->name);
    json_t *body;

    edit(deed);
    swarm.may_overfill = true;
    body = json_pack("{s:s, s:o}", "desiredState", app->timer != NULL ? "loaded" : "launched", "options",
                     swarm_options(app, false));
    swarm_change(host_a(deed), (struct change){"PUT", path, body, app, .takes = true});
}

/* ---- releases ---- */

static void release(const struct sim_deed *deed);

static char *tag_of(const struct sim_deed *deed)
{
    return xasprintf("%u", 1 + deed->variant % 4);
}

static void on_pulled(const json_t *reply, void *data)
{
    _cleanup_(freep) struct sim_deed *deed = data;
    _cleanup_(freep) char *tag = tag_of(deed);
    struct app *app;

    if (reply == NULL || sim.observer == NULL)
        return;
    if (json_object_get(reply, "digest") == NULL) {
        deed->variant += 4; /* The same tag; it counts the attempts. */
        if (deed->variant < 40)
            release(deed);
        return;
    }
    app = app_of(deed);
    for (struct app *other = swarm.apps; other < swarm.apps + swarm.app_count;
         other++) /* A new unit inherits it. */
        other->was_released = other->was_released || other == app || swarm.is_one_application;
    swarm_pursue(host_a(deed),
                 (struct change){"POST", "releases",
                                 json_pack("{s:[{s:s, s:O}], s:s, s:O}", "units", "name", app->name, "digest",
                                           json_object_get(reply, "digest"), "tag", tag, "ticket",
                                           json_object_get(reply, "ticket")),
                                 app, .takes = app->kind == APP_JOB},
                 GOAL_ROLLED_OUT, app->name, NULL);
}

static void release(const struct sim_deed *deed)
{
    _cleanup_(freep) char *tag = tag_of(deed);

    swarm_read(host_a(deed), "POST", "pull",
               json_pack("{s:b, s:s, s:s}", "release", true, "unit", app_of(deed)->name, "tag", tag),
               on_pulled, xmemdup(deed, sizeof *deed));
}

/* ---- states of units ---- */

/* Mostly the app's main unit; sometimes one replica, or the service of a timer. The caller owns the name. */
static char *some_unit(const struct sim_deed *deed)
{
    const struct app *app = app_of(deed);

    if (deed->variant < 4)
        return xstrdup(main_unit(app));
    return app->kind == APP_TEMPLATE ? xasprintf("%.2s%u.service", app->name, deed->variant - 3)
                                     : xstrdup(app->name);
}

/* Takes ownership of 'fields'. */
static void change_unit(const struct sim_deed *deed, json_t *fields, bool takes, enum goal goal)
{
    _cleanup_(freep) char *name = some_unit(deed);

    json_object_set_new(fields, "name", json_string(name));
    post_units(deed, json_pack("{s:[o]}", "units", fields), takes, goal, name);
}

/* A start stops nothing, but it runs a finished job again. */
static void start(const struct sim_deed *deed)
{
    change_unit(deed, json_pack("{s:s, s:b}", "desiredState", "launched", "again", true),
                (app_of(deed)->kind & (APP_JOB | APP_TIMED)) != 0, GOAL_STARTED);
}

static void stop(const struct sim_deed *deed)
{
    change_unit(deed, json_pack("{s:b}", "stop", true), true, GOAL_STOPPED);
}

static void load(const struct sim_deed *deed)
{
    change_unit(deed, json_pack("{s:s}", "desiredState", "loaded"), true, GOAL_LOADED);
}

static void unload(const struct sim_deed *deed)
{
    change_unit(deed, json_pack("{s:s}", "desiredState", "inactive"), true, GOAL_REMOVED);
}

static void destroy(const struct sim_deed *deed)
{
    change_unit(deed, json_pack("{s:b}", "destroy", true), true, GOAL_REMOVED);
}

/* A unit with an Update* option is restarted by a rollout, unless the user asks for all at once. */
static void restart(const struct sim_deed *deed)
{
    _cleanup_(freep) char *name = some_unit(deed);
    const bool at_once = deed->mask % 3 == 0;
    json_t *body =
        json_pack("{s:[{s:s, s:b}], s:b}", "units", "name", name, "restart", true, "allAtOnce", at_once);

    swarm_pursue(host_a(deed),
                 (struct change){"POST", "units", body, app_of(deed), .takes = true, .may_roll = !at_once},
                 GOAL_RESTARTED, name, NULL);
}

static void delete_unit(const struct sim_deed *deed)
{
    _cleanup_(freep) char *name = some_unit(deed), *path = xasprintf("units/%s", name);

    swarm_pursue(host_a(deed), (struct change){"DELETE", path, NULL, app_of(deed), .takes = true},
                 GOAL_REMOVED, name, NULL);
}

static void scale(const struct sim_deed *deed)
{
    post_units(deed,
               json_pack("{s:[{s:s, s:i}]}", "units", "name", deed->unit, "replicas", (int)deed->variant),
               false, GOAL_SCALED, deed->unit);
}

static void order(const struct sim_deed *deed)
{
    static const char *const orders[] = {"reload", "try-restart", "kill", "reset-failed"};
    _cleanup_(freep) char *name = some_unit(deed);

    swarm_read(host_a(deed), "POST", "orders",
               json_pack("{s:s, s:[s]}", "order", PICK(deed, orders), "units", name), NULL, NULL);
}

/* ---- rollouts ---- */

static void change_rollout(const struct sim_deed *deed, const char *action, int to_revision)
{
    json_t *body = json_pack("{s:[s], s:s}", "units", deed->unit, "action", action);
    const struct change change = {"POST", "rollouts", body, app_of(deed),
                                  .takes = app_of(deed)->kind == APP_JOB && streq(action, "rollback")};

    if (to_revision > 0)
        json_object_set_new(body, "toRevision", json_integer(to_revision));
    if (streq(action, "pause"))
        swarm_change(host_a(deed), change);
    else
        swarm_pursue(host_a(deed), change, GOAL_ROLLED_OUT, deed->unit, NULL);
}

static void pause_rollout(const struct sim_deed *deed)
{
    change_rollout(deed, "pause", 0);
}

static void resume(const struct sim_deed *deed)
{
    change_rollout(deed, "resume", 0);
}

static void rollback(const struct sim_deed *deed)
{
    change_rollout(deed, "rollback", deed->variant < 4 ? 0 : (int)deed->variant - 3);
}

/* ---- moves ---- */

static void post(struct sim_host *at, const char *path, json_t *body)
{
    swarm_change(at, (struct change){"POST", path, .body = body});
}

static void on_moves(const json_t *reply, void *data)
{
    const json_t *move = json_array_get(json_object_get(reply, "moves"), 0);

    if (move == NULL || sim.observer == NULL)
        return;
    laws.may_rebalance = true;
    post(data, "rebalance",
         json_pack("{s:s, s:s}", "unit", swarm_text(move, "unit"), "to", swarm_text(move, "to")));
}

static void rebalance(const struct sim_deed *deed)
{
    swarm_read(host_a(deed), "GET", "rebalance", NULL, on_moves, host_a(deed));
}

/* The app's unit, or one of its replicas. The caller owns the name. */
static char *instance_of(const struct sim_deed *deed)
{
    return app_of(deed)->kind == APP_TEMPLATE ? xasprintf("%.2s%u.service", deed->unit, 1 + deed->variant % 2)
                                              : xstrdup(deed->unit);
}

static void move_home(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);
    const bool copies = deed->mask % 4 == 0;
    json_t *body = json_pack("{s:s, s:s, s:s}", "unit", unit, "state", copies ? "copied" : "empty",
                             "machineID", deed->mask % 2 == 0 ? host_b(deed)->machine_id : "");

    if (copies)
        swarm_data_create(&sim.hosts[deed->b], unit);
    swarm_change(host_a(deed), (struct change){"POST", "homes", body, app_of(deed), .takes = true});
}

static void move_state(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);
    json_t *body = json_pack("{s:s, s:b}", "unit", unit, "cancel", streq(deed->kind->name, "cancel-move"));

    if (streq(deed->kind->name, "take-over"))
        json_object_set_new(body, "mirror", json_true());
    swarm_change(host_a(deed), (struct change){"POST", "moves", body, .app = app_of(deed)});
}

/* Only the record: the simulated data stays as it is. */
static void restore(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);
    const struct registry_home *home = registry_recorded_home(sim_truth(), unit);

    if (home != NULL)
        swarm_read(host_a(deed), "POST", "restores",
                   json_pack("{s:s, s:I, s:s, s:o}", "unit", unit, "id",
                             (json_int_t)(RESTORE_ID_MIN + deed->at_ms), "machineID", home->machine_id,
                             "kept", http_json_texts(&home->directories)),
                   NULL, NULL);
}

/* A simulated host shows no directories, so only a forced request deletes a copy. */
static void clean_moved(const struct sim_deed *deed)
{
    const struct registry_move *move = registry_past_moves(sim_truth());

    for (const struct registry_move *mirror = registry_mirrors(sim_truth()); mirror != NULL;
         mirror = mirror->next)
        if (mirror_is_left(sim_truth(), mirror) || deed->variant == 0)
            move = mirror;
    if (move != NULL)
        swarm_read(host_a(deed), "POST", "clean-moved",
                   json_pack("{s:s, s:I, s:b}", "unit", move_unit(move), "id", (json_int_t)move->id, "force",
                             move->id % 4 != 0),
                   NULL, NULL);
}

unsigned sim_granted_streams;

/* The client's host misses the header "Upgrade" only after the leader has granted the stream. */
static void on_stream(struct sim_request *request, unsigned status, void *data)
{
    if (status == 400 && memmem(request->reply, request->reply_size, "Upgrade", strlen("Upgrade")) != NULL)
        sim_granted_streams++;
}

/* Only the request: the simulation has no processes for a stream. */
static void open_stream(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed), *body = xasprintf("{\"unit\":\"%s\"}", unit);

    sim_http(host_a(deed), "POST", "/fleet/v1/streams", body, on_stream, NULL);
}

static void clean(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);

    swarm_change(host_a(deed),
                 (struct change){"POST", "clean", json_pack("{s:s}", "unit", unit), .app = app_of(deed)});
}

static void notify(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);

    swarm_change(host_a(deed),
                 (struct change){"PUT", "notices/backup",
                                 .body = json_pack("{s:s, s:b}", "unit", unit, "clear", deed->variant > 5)});
}

static void survey_urls(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed);

    swarm_change(host_a(deed), (struct change){"POST", "urls", .body = json_pack("{s:[s]}", "units", unit)});
}

static void probe_url(const struct sim_deed *deed)
{
    _cleanup_(freep) char *unit = instance_of(deed), *path = xasprintf("urls/%s", unit);

    swarm_change(host_a(deed), (struct change){"POST", path, .body = json_object()});
}

/* The client is no unit's process, so this is refused. */
static void claim(const struct sim_deed *deed)
{
    swarm_change(host_a(deed),
                 (struct change){"PUT", "claims/mesh_key", .body = json_pack("{s:s}", "value", "a")});
}

/* The external scheduler places all its units on random machines. */
static void on_cluster(const json_t *reply, void *data)
{
    json_t *placements = json_array();
    const json_t *unit;
    size_t i;

    json_array_foreach (json_object_get(reply, "units"), i, unit)
        if (streq(swarm_text(unit, "scheduler"), "packer"))
            json_array_append_new(placements,
                                  json_pack("{s:s, s:s}", "unit", swarm_text(unit, "name"), "machine",
                                            sim.hosts[sim_random(swarm.host_count)].name));
    if (json_array_size(placements) > 0 && sim.observer != NULL)
        post(data, "placements",
             json_pack("{s:O, s:s, s:O}", "index", json_object_get(reply, "index"), "scheduler", "packer",
                       "placements", placements));
    json_decref(placements);
}

static void place(const struct sim_deed *deed)
{
    if (swarm.options[XFLEET_SCHEDULER])
        swarm_read(host_a(deed), "GET", "cluster", NULL, on_cluster, host_a(deed));
}

/* ---- machines ---- */

static json_t *availability(const struct sim_host *host, const char *word)
{
    return json_pack("{s:[s], s:s}", "machines", host->machine_id, "availability", word);
}

static void cordon(const struct sim_deed *deed)
{
    post(host_a(deed), "availability", availability(host_b(deed), "cordoned"));
}

static void on_undrain(void *data, bool lost)
{
    if (!lost && sim_leader() != NULL)
        post(sim_leader(), "availability", availability(data, "active"));
}

static void uncordon(const struct sim_deed *deed)
{
    post(host_a(deed), "availability", availability(host_b(deed), "active"));
}

/* Most drains end after a while, so that the cluster keeps machines. */
static void drain(const struct sim_deed *deed)
{
    json_t *body = availability(host_b(deed), "draining");

    if (deed->variant == 0) {
        json_object_set_new(body, "deadlineMs", json_integer(1000));
        swarm.has_deadline = true;
    }
    swarm_pursue(host_a(deed), (struct change){"POST", "availability", .body = body}, GOAL_DRAINED, NULL,
                 host_b(deed));
    if (deed->variant < 5)
        sim_after(deed->ms, SIM_NOBODY, NULL, on_undrain, &sim.hosts[deed->b]);
}

static void metadata(const struct sim_deed *deed)
{
    _cleanup_(freep) char *path = xasprintf("/%s/metadata/role", host_b(deed)->machine_id);
    json_t *body = json_pack("[{s:s, s:s, s:s}]", "op", deed->variant == 0 ? "remove" : "add", "path", path,
                             "value", deed->variant < 3 ? "web" : "db");

    swarm_change(host_a(deed), (struct change){"PATCH", "machines", .body = body});
}

/* ---- settings and credentials ---- */

static const char *const setting_values[SETTING_COUNT][2] = {
    [SETTING_CERTIFICATE_LIFETIME] = {"30d", "1h"},
    [SETTING_DNS_DOMAIN] = {"shop.internal", "fleet.internal"},
    [SETTING_FAILURE_LIMIT_BURST] = {"1", "0"},
    [SETTING_FAILURE_LIMIT_INTERVAL] = {"20s", "1h"},
    [SETTING_FILE_STORE_SIZE] = {"0", "1.5G"},
    [SETTING_HOST_ROLE] = {"admin", "admin"}, /* Simulated clusters are insecure. */
    [SETTING_PRIVATE_PORTS] = {"yes", "no"},
    [SETTING_REBALANCE_MOVES_PER_HOUR] = {"3600", "0"},
    [SETTING_SERVICE_NETWORK] = {"10.99.0.0/24", "10.98.0.0/24"},
    [SETTING_STICKY_STATE] = {"no", "yes"},
    [SETTING_VOTERS] = {"3", "5"},
    [SETTING_VOTERS_GRACE] = {"12s", "5min"},
    [SETTING_VOTERS_SPREAD_BY] = {"role", "hostname"},
};

static void set(const struct sim_deed *deed)
{
    const enum setting_id id = (enum setting_id)(deed->mask % SETTING_COUNT);
    const char *value = setting_values[id][deed->variant < 4 ? 0 : 1];

    sim_note(host_a(deed), "client: %s = %s", settings_row(id)->name, value);
    swarm_change(host_a(deed),
                 (struct change){"PATCH", "settings",
                                 .body = json_pack("{s:{s:s}}", "settings", settings_row(id)->name, value)});
}

/* An insecure cluster refuses these. They must still be answered, and change nothing else. */
static void rotate_authority(const struct sim_deed *deed)
{
    post(host_a(deed), "authority", json_pack("{s:s}", "action", "rotate"));
}

static void create_token(const struct sim_deed *deed)
{
    post(host_a(deed), "join-tokens", json_object());
}

static void revoke_token(const struct sim_deed *deed)
{
    swarm_change(host_a(deed), (struct change){"DELETE", .path = "join-tokens/0123456789abcdef"});
}

static void create_certificate(const struct sim_deed *deed)
{
    post(host_a(deed), "client-certificates", json_pack("{s:s, s:s}", "name", "ci", "role", "viewer"));
}

static void revoke_certificate(const struct sim_deed *deed)
{
    swarm_change(host_a(deed), (struct change){"DELETE", .path = "client-certificates/ci"});
}

/* A removed machine is away like a lost one. */
static void remove_machine(const struct sim_deed *deed)
{
    if (sim.calm)
        return;
    swarm.trouble_ms = UINT64_MAX;
    (deed->mask % 2 == 0 ? deed_remove_machine : deed_leave)(deed);
}

/* ---- the table ---- */

const struct command swarm_commands[] = {
    {{"apply", 24, apply}, "POST units", 1},
    {{"apply-again", 4, apply_again}, "POST units", 3},
    {{"apply-all-at-once", 4, apply_at_once}, "POST units", 6},
    {{"apply-file", 16, apply_file}, "POST files", 3},
    {{"rename", 1, rename_file}, "POST units", 0},
    {{"release", 1, release}, "POST releases", 0},
    {{"dry-run", 2, dry_run}, "POST units", 8},
    {{"start-replace", 4, replace}, "POST units", 5},
    {{"put", 3, put}, "PUT units/", 8},
    {{"start", 6, start}, "POST units", 2},
    {{"stop", 4, stop}, "POST units", 4},
    {{"load", 2, load}, "POST units", 8},
    {{"unload", 3, unload}, "POST units", 5},
    {{"destroy", 3, destroy}, "POST units", 5},
    {{"delete", 2, delete_unit}, "DELETE units/", 8},
    {{"restart", 6, restart}, "POST units", 3},
    {{"scale", 6, scale}, "POST units", 2},
    {{"order", 2, order}, "POST orders", 8},
    {{"pause", 4, pause_rollout}, "POST rollouts", 3},
    {{"resume", 12, resume}, "POST rollouts", 2},
    {{"rollback", 6, rollback}, "POST rollouts", 3},
    {{"set-credential", 10, swarm_set_credential}, "PUT credentials/", 2},
    {{"remove-credential", 3, swarm_remove_credential}, "DELETE credentials/", 3},
    {{"rebalance", 6, rebalance}, "POST rebalance", 4},
    {{"move", 6, move_home}, "POST homes", 2},
    {{"clean", 2, clean}, "POST clean", 6},
    {{"move-state", 1, move_state}, "POST moves", 0},
    {{"cancel-move", 1, move_state}, "POST moves", 0},
    {{"take-over", 1, move_state}, "POST moves", 0},
    {{"clean-moved", 1, clean_moved}, "POST clean-moved", 0},
    {{"restore-data", 1, restore}, "POST restores", 0},
    {{"notify", 2, notify}, "PUT notices/", 6},
    {{"claim", 1, claim}, "PUT claims/", 16},
    {{"place", 4, place}, "POST placements", 1},
    {{"cordon", 3, cordon}, "POST availability", 4},
    {{"uncordon", 3, uncordon}, "POST availability", 2},
    {{"drain", 14, drain}, "POST availability", 2},
    {{"metadata", 4, metadata}, "PATCH machines", 4},
    {{"confirm-lost", 3, deed_confirm_lost}, "POST confirm-lost", 6},
    {{"remove-machine", 3, remove_machine}, "DELETE machines/", 6},
    {{"promote", 2, deed_prefer}, "POST members", 10},
    {{"transfer-leadership", 6, deed_transfer}, "POST leadership", 3},
    {{"set", 6, set}, "PATCH settings", 4},
    {{"rotate-authority", 1, rotate_authority}, "POST authority", 20},
    {{"join-token", 1, create_token}, "POST join-tokens", 20},
    {{"revoke-token", 1, revoke_token}, "DELETE join-tokens/", 20},
    {{"client-cert", 1, create_certificate}, "POST client-certificates", 20},
    {{"revoke-cert", 1, revoke_certificate}, "DELETE client-certificates/", 20},
    {{"reboot-machines", 1, swarm_reboot}, "POST reboots", 0},
    {{"exec", 2, open_stream}, "POST streams", 0},
    {{"probe-url", 1, probe_url}, "POST urls/", 16},
    {{"survey-urls", 1, survey_urls}, "POST urls", 16},
};
const size_t swarm_command_count = ARRAY_SIZE(swarm_commands);

static bool has_command(const char *route)
{
    /* It changes several apps at once, so it has seeds of its own (releases.c). */
    if (streq(route, "POST rollbacks"))
        return true;
    for (size_t i = 0; i < swarm_command_count; i++)
        if (streq(swarm_commands[i].route, route))
            return true;
    return false;
}

char *sim_swarm_missing_command(void)
{
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++) {
        _cleanup_(freep) char *name =
            xasprintf("%s %s%s", route.method->name, route.resource, route.item ? "/" : "");

        if ((route.method->kind == API_CHANGE || route.method->kind == API_ORDER) && !has_command(name))
            return xasprintf("%s has no row in the table 'swarm_commands' of tests/sim/swarm/commands.c",
                             name);
    }
    for (unsigned i = 0; i < SETTING_COUNT; i++)
        if (setting_values[i][0] == NULL)
            return xasprintf("%s has no row in the table 'setting_values' of tests/sim/swarm/commands.c",
                             settings_row((enum setting_id)i)->name);
    return NULL;
}
