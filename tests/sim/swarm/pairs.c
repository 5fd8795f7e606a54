/* SPDX-License-Identifier: Apache-2.0 */
/* A seed with two unrelated applications that have the usual names. Their users apply, prune, roll back and
 * destroy, often at the same moment, and the leader changes. law-pairs.c has the law. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/base64.h"
#include "raftstore/registry/applications.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/pairs.h"
#include "units/prefix/rewrite.h"

#define DEEDS_MAX 16u
#define HOSTS     3u
#define START_MS  8000u /* By then all hosts have joined. */
#define END_MS    20000u
#define LOOK_MS   250u

#define DRAW(chance, list) ((list)[swarm_draw(chance, ARRAY_SIZE(list))])

enum { WEB, DB, ROLE_COUNT };

/* The last name of each role provides the service by the name of its port. */
static const char *const unit_names[ROLE_COUNT][3] = {{"web.service", "web@.service", "www.service"},
                                                      {"db.service", "db@.service", "data.service"}};

struct directory {
    const char *name, *as, *data;
    unsigned units[ROLE_COUNT]; /* Indexes into unit_names. */
    bool has_containers, has_credential;
};

struct deed {
    const struct action *action;
    uint64_t at_ms, chance;
    struct directory *directory;
    bool is_copy; /* With --as. */
    bool prunes, forces;
};

struct action {
    const char *name;
    void (*act)(struct deed *deed);
};

static struct {
    struct directory directories[2];
    struct deed deeds[DEEDS_MAX];
    size_t count;
    unsigned round;
    bool has_db_host; /* Both databases ask for the one host with that role. */
} pair;

/* ---- unit files ---- */

/* The application's name in its files and its URL. The caller owns it. */
static char *owner_of(const struct deed *deed)
{
    return xasprintf("%s%s", deed->directory->name, deed->is_copy ? "-copy" : "");
}

static char *path_of(const struct deed *deed)
{
    return xasprintf("/srv/%s%s%s", deed->directory->name, deed->is_copy ? "/" : "",
                     deed->is_copy ? deed->directory->as : "");
}

static void add_program(struct strbuf *text, const struct directory *directory, unsigned role, bool fails)
{
    const char *name = unit_names[role][directory->units[role]], *program = fails ? SIM_FALSE : "/bin/work";
    const bool is_container = role == DB && directory->has_containers;

    if (is_container)
        strbuf_addf(text, "[Container]\nImage=" SIM_IMAGE "\nExec=%s\nVolume=%s:/data\n", program,
                    directory->data);
    else
        strbuf_addf(text, "ExecStart=%s\n", program);
    if (role == DB && !is_container)
        strbuf_addf(text, "StateDirectory=%s\n", directory->data);
    if (directory->has_credential)
        strbuf_addf(text, "%s=db\n", is_container ? "Secret" : "LoadCredential");
    if (is_container)
        strbuf_addf(text, "[" QUADLET_SECTION "]\n" QUADLET_FILE_OPTION "=%.*s.container\n",
                    (int)strcspn(name, "."), name);
}

static struct unit_file *draw_file(struct deed *deed, unsigned role)
{
    static const char *const ports[ROLE_COUNT][3] = {{"web:80", "http:80", "80"},
                                                     {"db:5432", "sql:5432", "5432"}};
    const unsigned index = deed->directory->units[role];
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(freep) char *owner = owner_of(deed);
    struct unit_file *file;

    strbuf_addf(&text, "[Service]\nEnvironment=" PAIRS_OWNER "%s ROUND=%u\n", owner, ++pair.round);
    add_program(&text, deed->directory, role, swarm_draw(&deed->chance, 8) == 0);
    strbuf_addf(&text, "[X-Fleet]\nUpdateWatchSec=1s\nAnnounce=%s\n",
                ports[role][index == 2 ? 0 : swarm_draw(&deed->chance, 3)]);
    if (role == DB && pair.has_db_host)
        strbuf_addf(&text, "MachineMetadata=role=db\n");
    if (index == 1)
        strbuf_addf(&text, "Replicas=%u\n", role == WEB ? 2 : 1);
    if (swarm_draw(&deed->chance, 2) == 0)
        strbuf_addf(&text, "UpdateOnFailure=rollback\n");
    if (role == WEB || swarm_draw(&deed->chance, 4) > 0) /* Two units with one port never meet. */
        strbuf_addf(&text, "DynamicPort=yes\n");
    if (role == WEB && swarm_draw(&deed->chance, 2) == 0)
        strbuf_addf(&text, "Publish=http://%s.test\n", owner);
    if (role == WEB && swarm_draw(&deed->chance, 2) == 0)
        strbuf_addf(&text, "Needs=db\n");
    if (unit_file_parse(text.text, strlen(text.text), &file, NULL) < 0)
        sim_fail("a drawn unit file is not valid");
    return file;
}

/* ---- commands ---- */

static void post(struct deed *deed, const char *path, json_t *body)
{
    pairs_post(&sim.hosts[swarm_draw(&deed->chance, HOSTS)], path, body, deed->forces);
}

static void apply(struct deed *deed)
{
    struct directory *directory = deed->directory;
    _cleanup_(prefix_names_done) struct prefix_names names = {.prefix = xasprintf("%s-", directory->as),
                                                              .domain = xstrdup(".fleet.internal")};
    _cleanup_(freep) char *path = path_of(deed),
                          *origin = deed->is_copy ? xasprintf("%s as %s", directory->name, directory->as)
                                                  : xstrdup(directory->name);
    struct unit_file *files[ROLE_COUNT];
    json_t *units = json_array();

    for (unsigned role = 0; role < ROLE_COUNT; role++) {
        if (swarm_draw(&deed->chance, 4) == 0)
            directory->units[role] = (unsigned)swarm_draw(&deed->chance, 3);
        files[role] = draw_file(deed, role);
        prefix_names_add(&names, unit_names[role][directory->units[role]], files[role]);
    }
    for (unsigned role = 0; role < ROLE_COUNT; role++) {
        const char *name = unit_names[role][directory->units[role]];

        if (deed->is_copy)
            prefix_rewrite(&names, name, files[role]);
        json_array_append_new(units, json_pack("{s:s+, s:b, s:i, s:s, s:o}", "name",
                                               deed->is_copy ? names.prefix : "", name, "apply", 1, "folder",
                                               0, "desiredState", "launched", "options",
                                               swarm_options_of(files[role])));
        unit_file_free(files[role]);
    }
    post(deed, "units",
         json_pack("{s:o, s:[s], s:[s], s:b, s:b}", "units", units, "folders", path, "origins", origin,
                   "prune", deed->prunes, "allowSharing", deed->forces));
}

/* The names of the application's units, as fleetctl finds them for "NAME/". */
static void list_units(const struct deed *deed, struct strlist *ret)
{
    _cleanup_(freep) char *path = path_of(deed);
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    for (size_t i = 0; i < count; i++)
        if (streq(application_directory(units[i]->directory) ?: "", path))
            strlist_add(ret, units[i]->name);
}

static void roll_back(struct deed *deed)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    list_units(deed, &names);
    if (names.count > 0)
        post(deed, "rollouts",
             json_pack("{s:s, s:b, s:[s]}", "action", "rollback", "warnings", 1, "units",
                       names.items[swarm_draw(&deed->chance, names.count)]));
}

static void destroy(struct deed *deed)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    json_t *units = json_array();

    list_units(deed, &names);
    for (size_t i = 0; i < names.count; i++)
        json_array_append_new(units, json_pack("{s:s, s:b}", "name", names.items[i], "destroy", 1));
    post(deed, "units", json_pack("{s:o}", "units", units));
}

static void change_leader(struct deed *deed)
{
    if (sim_leader() != NULL)
        sim_member_transfer(sim_leader(), NULL);
}

/* ---- the plan ---- */

size_t sim_pairs_plan(uint64_t seed)
{
    static const struct action applies = {"apply", apply}, rolls_back = {"rollback", roll_back},
                               destroys = {"destroy", destroy}, leads = {"new-leader", change_leader};
    static const struct action *const actions[] = {&applies,    &applies,    &applies,  &applies, &applies,
                                                   &rolls_back, &rolls_back, &destroys, &leads};
    static const uint64_t pauses_ms[] = {0, 0, 3, 300, 3000, 8000, 8000};
    uint64_t chance = seed * 0x2545f4914f6cdd1du, at_ms = 0;
    const bool has_containers = swarm_draw(&chance, 2) == 0, has_one_copy_name = swarm_draw(&chance, 2) == 0;
    const uint64_t copies_of_4 = swarm_draw(&chance, 4);

    memset(&pair, 0, sizeof pair);
    for (unsigned i = 0; i < 2; i++) {
        struct directory *directory = &pair.directories[i];

        directory->name = i == 0 ? "shop" : "blog";
        directory->as = has_one_copy_name || i == 0 ? "staging" : "test";
        directory->data = swarm_draw(&chance, 3) > 0 ? "data" : directory->name;
        directory->has_containers = has_containers != (swarm_draw(&chance, 8) == 0);
        directory->has_credential = swarm_draw(&chance, 2) == 0;
        for (unsigned role = 0; role < ROLE_COUNT; role++)
            directory->units[role] = (unsigned)swarm_draw(&chance, 3);
    }
    pair.has_db_host = swarm_draw(&chance, 3) > 0;
    pair.count = 4 + swarm_draw(&chance, DEEDS_MAX - 3);
    for (size_t i = 0; i < pair.count; i++) {
        struct deed *deed = &pair.deeds[i];

        deed->action = i < 2 ? &applies : DRAW(&chance, actions);
        deed->at_ms = at_ms += DRAW(&chance, pauses_ms);
        deed->directory = &pair.directories[i < 2 ? i : swarm_draw(&chance, 2)];
        deed->is_copy = swarm_draw(&chance, 4) < copies_of_4;
        deed->prunes = deed->action == &applies && swarm_draw(&chance, 2) == 0;
        deed->forces = deed->action == &applies && swarm_draw(&chance, 16) == 0;
        deed->chance = swarm_draw(&chance, UINT64_MAX);
    }
    return pair.count;
}

char *sim_pairs_describe(size_t index)
{
    const struct deed *deed = &pair.deeds[index];

    return xasprintf("%3zu. %6.3f %s%s%s%s%s %s/", index, (double)deed->at_ms / 1000, deed->action->name,
                     deed->prunes ? " --prune" : "", deed->forces ? " --force" : "",
                     deed->is_copy ? " --as=" : "", deed->is_copy ? deed->directory->as : "",
                     deed->directory->name);
}

/* ---- the run ---- */

static void on_deed(void *data, bool lost)
{
    struct deed *deed = data;
    _cleanup_(freep) char *text = sim_pairs_describe((size_t)(deed - pair.deeds));

    if (lost)
        return;
    sim_note(NULL, "--- %s", text);
    deed->action->act(deed);
}

static void set_up(void)
{
    static const char *const paths[] = {"credentials/db", "credentials/staging-db", "credentials/test-db"};
    _cleanup_(freep) char *value = base64_from_bytes(VALUE_PREFIX, strlen(VALUE_PREFIX));

    sim.hosts[0].role = "db";
    sim.hosts[1].role = sim.hosts[2].role = NULL;
    for (unsigned i = 0; i < HOSTS; i++)
        sim_power_on(&sim.hosts[i]);
    sim_run_until(START_MS);
    json_decref(swarm_ask(
        "PATCH", "settings",
        json_pack("{s:{s:s, s:s}}", "settings", "service_network", "10.96.0.0/16", "sticky_state", "yes")));
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        json_decref(swarm_ask("PUT", paths[i], json_pack("{s:s}", "value", value)));
}

bool sim_pairs_run(uint64_t seed, const uint8_t *mask)
{
    jmp_buf fails;

    sim.fails = &fails;
    sim_pairs_plan(seed);
    sim_begin(seed, HOSTS + 1, HOSTS);
    sim.sparing = sim.members_leave = sim.has_podman = sim.calm = sim.hosts[HOSTS].is_copy = true;
    pairs_law_begin();
    if (setjmp(fails) != 0)
        return false; /* The run's memory is not freed: its state is broken. */
    set_up();
    for (size_t i = 0; i < pair.count; i++)
        if (mask == NULL || mask[i])
            sim_after(pair.deeds[i].at_ms, SIM_NOBODY, NULL, on_deed, &pair.deeds[i]);
    for (const uint64_t end_ms = sim.now_ms + pair.deeds[pair.count - 1].at_ms + END_MS;
         sim.now_ms < end_ms;) {
        sim_run_until(sim.now_ms + LOOK_MS);
        pairs_law_look();
    }
    sim_end();
    pairs_law_end();
    return true;
}
