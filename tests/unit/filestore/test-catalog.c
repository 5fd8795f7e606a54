/* SPDX-License-Identifier: Apache-2.0 */
/* The decisions of the file store, with a real registry and hosts that do as they are told. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/filestore/catalog/commands.h"
#include "fleetd/filestore/catalog/reach.h"

#define HOSTS 6u /* Their server ids are 1 to HOSTS. */
#define FILES 8u
#define MIB   ((uint64_t)1 << 20)
#define SIZE  (10 * MIB) /* Of each file. */

enum part { NONE, VOTER, STANDBY };

static struct world {
    struct registry *registry;
    struct catalog *catalog;
    uint64_t now_ms;
    enum part parts[HOSTS + 1];
    struct store_server servers[HOSTS];
    bool connected[HOSTS + 1];
    bool has[HOSTS + 1][FILES], ordered[HOSTS + 1][FILES];
    struct err err;
} w;

static struct file_id id_of(unsigned file)
{
    char hash[FILE_HASH_SIZE];
    struct file_id id;

    memset(hash, '0' + (int)file, FILE_HASH_SIZE - 1);
    hash[FILE_HASH_SIZE - 1] = '\0';
    assert_true(file_id_make(hash, SIZE, &id));
    return id;
}

static const struct catalog_view *view(void)
{
    static struct catalog_view result;

    result = (struct catalog_view){.registry = w.registry, .servers = w.servers, .now_ms = w.now_ms};
    for (unsigned host = 1; host <= HOSTS; host++)
        if (w.parts[host] != NONE)
            w.servers[result.server_count++] = (struct store_server){
                .id = host, .role = w.parts[host] == VOTER ? SERVER_VOTER : SERVER_STANDBY};
    return &result;
}

/* ---- hosts ---- */

static void on_fetch(uint64_t host, const struct file_id *id, const struct strlist *sources, void *data)
{
    assert_true(sources->count > 0);
    assert_false(w.ordered[host][id->name[0] - '0']);
    w.ordered[host][id->name[0] - '0'] = true;
}

static void on_remove(uint64_t host, const struct file_id *id, void *data)
{
    w.has[host][id->name[0] - '0'] = false;
}

static const struct catalog_orders orders = {on_fetch, on_remove, NULL};

static void receives(unsigned host, unsigned file)
{
    const struct file_id id = id_of(file);

    w.has[host][file] = true;
    w.ordered[host][file] = false;
    assert_true(catalog_host_has(w.catalog, host, &id, w.now_ms));
}

static void fails(unsigned host, unsigned file)
{
    const struct file_id id = id_of(file);

    assert_true(w.ordered[host][file]);
    w.ordered[host][file] = false;
    catalog_host_failed(w.catalog, host, &id, "not enough disk space", w.now_ms);
}

static void connects(unsigned host)
{
    assert_true(catalog_add_host(w.catalog, view(), host, "node", "node:7390"));
    w.connected[host] = true;
    memset(w.ordered[host], 0, sizeof w.ordered[host]);
    for (unsigned file = 0; file < FILES; file++)
        if (w.has[host][file])
            receives(host, file);
    catalog_host_listed(w.catalog, host);
}

static void disconnects(unsigned host)
{
    catalog_remove_host(w.catalog, host, w.now_ms);
    w.connected[host] = false;
    memset(w.ordered[host], 0, sizeof w.ordered[host]);
}

static void new_leader(void)
{
    for (unsigned host = 1; host <= HOSTS; host++)
        disconnects(host);
    catalog_reset(w.catalog);
}

/* A second passes. No fetch ends. */
static void step(void)
{
    w.now_ms += 1000;
    if (!catalog_step(w.catalog, view(), &orders))
        return;
    catalog_review_begin(w.catalog, w.now_ms);
    catalog_review_end(w.catalog, view(), &orders);
}

static void pass(uint64_t ms)
{
    for (const uint64_t end_ms = w.now_ms + ms; w.now_ms < end_ms;) {
        step();
        for (unsigned host = 1; host <= HOSTS; host++)
            for (unsigned file = 0; file < FILES; file++)
                if (w.ordered[host][file])
                    receives(host, file);
    }
}

/* The hosts that have the file, as digits. */
static const char *holders(unsigned file)
{
    static char text[HOSTS + 1];
    size_t size = 0;

    for (unsigned host = 1; host <= HOSTS; host++)
        if (w.has[host][file])
            text[size++] = (char)('0' + host);
    text[size] = '\0';
    return text;
}

static struct catalog_status status_of(unsigned file)
{
    const struct file_id id = id_of(file);

    return catalog_status(w.catalog, view(), &id);
}

/* ---- commands ---- */

static void apply(Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->wall_ms = w.now_ms;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    assert_string_equal(registry_apply(w.registry, bytes, size)->text, "");
}

static void set_limit(const char *value)
{
    Fleet__Setting setting = FLEET__SETTING__INIT, *list = &setting;
    Fleet__ChangeSettings body = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    setting.name = "file_store_size";
    setting.value = (char *)value;
    body.changes = &list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_SETTINGS;
    command.change_settings = &body;
    apply(&command);
}

/* Stores a manifest with this one file, and returns a unit file for it. */
static char *text_with(unsigned file)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct manifest_entry entry = {.path = "bin/web", .kind = MANIFEST_PROGRAM, .size = SIZE};
    Fleet__StoreFiles body = FLEET__STORE_FILES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    ProtobufCBinaryData bytes;
    char hash[FILE_HASH_SIZE];

    memcpy(entry.hash, id_of(file).name, FILE_HASH_SIZE - 1);
    manifest_add(&manifest, &entry);
    assert_int_equal(manifest_finish(&manifest, NULL), 0);
    bytes.data = (uint8_t *)manifest_encode(&manifest, &bytes.len);
    file_hash(bytes.data, bytes.len, hash);
    body.files = &bytes;
    body.n_files = 1;
    command.body_case = FLEET__COMMAND__BODY_STORE_FILES;
    command.store_files = &body;
    apply(&command);
    free(bytes.data);
    return xasprintf("[Service]\nExecStart=%%Y/bin/web\n\n[X-Fleet-Files]\nManifest=%s\n", hash);
}

enum fate { APPLIED, IN_FLIGHT };

static int propose(Fleet__Command *command, enum fate fate)
{
    const int r = catalog_admit_command(w.catalog, view(), command, &w.err);

    if (r == 0 && fate == APPLIED)
        apply(command);
    return r;
}

static int change_unit(Fleet__UnitChange *change, enum fate fate)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = &change;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    return propose(&command, fate);
}

static int store_unit(const char *name, unsigned file, enum fate fate)
{
    _cleanup_(freep) char *text = text_with(file);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = (char *)name;
    change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    change.has_text = change.is_application = change.roll = true;
    change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    return change_unit(&change, fate);
}

static void destroy(const char *name)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = (char *)name;
    change.destroy = true;
    assert_int_equal(change_unit(&change, APPLIED), 0);
}

static int change_rollout(Fleet__RolloutChange *change, enum fate fate)
{
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change->unit = "web.service";
    change->revision = registry_newest_revision(registry_unit(w.registry, change->unit))->number;
    body.changes = &change;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    return propose(&command, fate);
}

static void end_rollout(bool healthy)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT;
    char *instance = "web.service";

    if (registry_rollout(registry_unit(w.registry, instance)) == NULL)
        return;
    change.instances = &instance;
    change.n_instances = 1;
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
    change.healthy = healthy;
    assert_int_equal(change_rollout(&change, APPLIED), 0);
}

static int roll_back(unsigned revision, enum fate fate)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT;

    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK;
    change.back_to = revision;
    return change_rollout(&change, fate);
}

static int reserve(unsigned file, bool dry_run)
{
    const struct file_id id = id_of(file);

    return catalog_reserve(w.catalog, view(), &id, 1, dry_run, &w.err);
}

/* Uploads the file through host 1, and rolls it out. */
static void release(unsigned file, bool healthy)
{
    assert_int_equal(reserve(file, false), 0);
    receives(1, file);
    pass(2000);
    assert_int_equal(store_unit("web.service", file, APPLIED), 0);
    end_rollout(healthy);
    pass(2000);
}

/* Hosts 1 to 3 vote, and host 4 is the standby. */
static void begin_at_level(unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    w = (struct world){.registry = registry_new(),
                       .catalog = catalog_new(),
                       .now_ms = 1000,
                       .parts = {NONE, VOTER, VOTER, VOTER, STANDBY}};
    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    apply(&command);
    for (unsigned host = 1; host <= 4; host++)
        connects(host);
}

static int set_up(void **state)
{
    begin_at_level(FEATURE_LEVEL);
    return 0;
}

static int tear_down(void **state)
{
    catalog_free(w.catalog);
    registry_free(w.registry);
    return 0;
}

/* ---- tests ---- */

static void test_a_revision_waits_for_a_majority_of_the_voters(void **state)
{
    assert_int_equal(store_unit("web.service", 1, APPLIED), -ESTALE);
    assert_string_equal(w.err.text, "unit web.service: file bin/web is not in the file store: apply the "
                                    "unit's directory to upload it");
    assert_int_equal(reserve(1, false), 0);
    connects(5);
    receives(5, 1);
    step();
    receives(4, 1); /* Neither the standby nor the client's host counts. */
    receives(1, 1);
    assert_int_equal(store_unit("web.service", 1, APPLIED), -EAGAIN);
    assert_non_null(strstr(w.err.text, "is on only 1 of 3 voters"));
    step();
    assert_string_equal(holders(1), "145");
    receives(2, 1);
    assert_int_equal(store_unit("web.service", 1, APPLIED), 0);
    pass(3000);
    assert_string_equal(holders(1), "1234");
}

static void test_a_new_leader_waits_for_reports_and_removes_nothing(void **state)
{
    release(1, true);
    assert_int_equal(reserve(2, false), 0);
    receives(2, 2);
    w.has[1][1] = false; /* The new leader lacks the file. */
    new_leader();
    connects(1);
    assert_false(catalog_is_informed(w.catalog, view()));
    assert_int_equal(store_unit("other.service", 1, APPLIED), -EAGAIN);
    connects(2);
    assert_int_equal(status_of(1).state, CATALOG_COPYING);
    pass(CATALOG_UNUSED_MS - 5000);
    assert_string_equal(holders(1), "1234");
    assert_string_equal(holders(2), "2"); /* Its client may still come. */
    pass(10000);
    assert_string_equal(holders(2), "");
}

static void test_unused_files_go_and_reserved_ones_stay(void **state)
{
    release(1, true);
    assert_int_equal(reserve(2, false), 0);
    receives(1, 2);
    destroy("web.service");
    for (unsigned i = 0; i < 30; i++) {
        assert_int_equal(reserve(2, false), 0);
        pass(5000);
    }
    assert_string_equal(holders(1), "");
    assert_string_equal(holders(2), "1234");
    pass(CATALOG_HOLD_MS + CATALOG_UNUSED_MS + 1000);
    assert_string_equal(holders(2), "");
}

static void test_a_file_that_is_used_again_after_the_last_scan_stays(void **state)
{
    release(1, true);
    destroy("web.service");
    while (!catalog_step(w.catalog, view(), &orders))
        w.now_ms += 1000;
    catalog_review_begin(w.catalog, w.now_ms);
    assert_int_equal(store_unit("web.service", 1, IN_FLIGHT), 0);
    catalog_review_end(w.catalog, view(), &orders);
    assert_string_equal(holders(1), "1234");
}

static void test_the_oldest_revisions_make_space(void **state)
{
    set_limit("30M");
    for (unsigned file = 1; file <= 4; file++)
        release(file, true);
    assert_string_equal(holders(1), "");
    assert_string_equal(holders(2), "1234");
    assert_int_equal(roll_back(1, APPLIED), -ESTALE);
    assert_non_null(
        strstr(w.err.text, "revision 1 of web.service: file bin/web is no longer in the file store"));
    assert_int_equal(roll_back(2, APPLIED), 0);
}

static void test_current_and_last_healthy_revisions_are_never_dropped(void **state)
{
    release(1, true);
    release(2, true);
    release(3, false);
    release(4, false);
    set_limit("25M");
    assert_int_equal(reserve(5, true), -ENOSPC);
    assert_string_equal(w.err.text,
                        "the file store is full: the new files need 10M, current and last healthy "
                        "revisions and other uploads take 20M, and file_store_size is 25M; raise "
                        "it (fleetctl set file_store_size=SIZE), or destroy units");
    set_limit("0");
    assert_int_equal(reserve(4, false), 0); /* An unchanged unit needs no space. */
    pass(2 * CATALOG_UNUSED_MS);
    assert_string_equal(holders(1), "");
    assert_string_equal(holders(2), "1234");
    assert_string_equal(holders(3), "");
    assert_string_equal(holders(4), "1234");
}

static void test_a_dry_run_reserves_nothing(void **state)
{
    set_limit("10M");
    assert_int_equal(reserve(1, true), 0);
    assert_int_equal(reserve(2, false), 0);
    assert_int_equal(reserve(1, false), -ENOSPC);
    pass(CATALOG_HOLD_MS);
    assert_int_equal(reserve(1, false), 0);
}

static void test_a_rollback_in_flight_keeps_its_files(void **state)
{
    for (unsigned file = 1; file <= 3; file++)
        release(file, true);
    set_limit("10M");
    assert_true(catalog_step(w.catalog, view(), &orders));
    catalog_review_begin(w.catalog, w.now_ms);
    assert_int_equal(roll_back(1, IN_FLIGHT), 0);
    assert_int_equal(catalog_review_end(w.catalog, view(), &orders), 1);
    assert_string_equal(holders(1), "1234");
    assert_string_equal(holders(2), "");
    pass(2000); /* The command was not applied. */
    assert_string_equal(holders(1), "");
}

static void test_a_host_that_connects_during_a_review_removes_nothing(void **state)
{
    release(1, true);
    release(2, true);
    set_limit("10M");
    catalog_review_begin(w.catalog, w.now_ms);
    connects(3);
    catalog_review_end(w.catalog, view(), &orders);
    assert_string_equal(holders(1), "3");
}

static void test_a_lost_copy_is_replaced_and_failures_are_told(void **state)
{
    const struct file_id id = id_of(1);

    release(1, true);
    for (unsigned host = 2; host <= 3; host++) {
        w.has[host][1] = false;
        catalog_host_lost(w.catalog, host, &id);
    }
    step();
    fails(2, 1);
    assert_null(status_of(1).error); /* Host 3 can still make it a majority. */
    fails(3, 1);
    assert_string_equal(status_of(1).error, "node: not enough disk space");
    catalog_step(w.catalog, view(), &orders);
    assert_false(w.ordered[2][1]);
    pass(2000);
    assert_string_equal(holders(1), "1234");
}

static void test_a_source_that_the_voters_cannot_reach_does_not_count(void **state)
{
    assert_int_equal(reserve(1, false), 0);
    connects(5);
    receives(5, 1);
    step();
    fails(1, 1);
    assert_int_equal(status_of(1).state, CATALOG_COPYING);
    fails(2, 1);
    assert_int_equal(status_of(1).state, CATALOG_MISSING); /* So a client of another host uploads it. */
}

static void test_voters_change_only_when_the_files_are_safe(void **state)
{
    disconnects(3);
    disconnects(4);
    release(1, true);
    connects(3);
    connects(4);
    step();
    assert_true(catalog_is_catching_up(w.catalog, view(), 4));
    fails(4, 1); /* A full disk does not keep Raft from replacing a voter. */
    assert_false(catalog_is_catching_up(w.catalog, view(), 4));
    w.parts[4] = VOTER;
    assert_true(catalog_needs_server(w.catalog, view(), 1));
    assert_false(catalog_needs_server(w.catalog, view(), 3));
    new_leader();
    assert_true(catalog_needs_server(w.catalog, view(), 1));
    connects(2);
    connects(3);
    pass(2000);
    assert_false(catalog_needs_server(w.catalog, view(), 1));
}

static void test_a_former_voter_keeps_the_last_copy(void **state)
{
    release(1, true);
    new_leader();
    w.parts[1] = NONE;
    w.parts[5] = VOTER;
    for (unsigned host = 2; host <= 5; host++) {
        w.has[host][1] = false;
        connects(host);
    }
    pass(CATALOG_UNUSED_MS);
    assert_false(catalog_needs_server(w.catalog, view(), 6)); /* A lost file holds up no change. */
    connects(1);
    for (unsigned i = 0; i < 100; i++)
        step();
    assert_string_equal(holders(1), "1");
    pass(3000);
    assert_string_equal(holders(1), "2345");
}

/* ---- low disks ---- */

static void has_budget(unsigned host, unsigned files)
{
    catalog_host_measured(w.catalog, host, (struct store_space){.capacity = files * SIZE});
}

static void majority_has(unsigned files, unsigned claimed_files)
{
    for (unsigned host = 1; host <= 2; host++)
        catalog_host_measured(w.catalog, host,
                              (struct store_space){files * SIZE, .claimed = claimed_files * SIZE});
}

static void on_drop(const char *unit, const char *text, void *data)
{
    strbuf_addf(data, "%s: %s", unit, text);
}

static void assert_told(const char *expected)
{
    _cleanup_(strbuf_done) struct strbuf told = {0};

    catalog_tell_drops(w.catalog, w.registry, on_drop, &told);
    assert_string_equal(told.text ?: "", expected);
}

static void test_history_yields_to_the_disks_of_a_majority(void **state)
{
    for (unsigned file = 1; file <= 5; file++)
        release(file, true);
    majority_has(5, 0);
    pass(2000);
    assert_told("");
    majority_has(3, 0);
    pass(2000);
    assert_string_equal(holders(2), "");
    assert_string_equal(holders(3), "1234");
    assert_told(
        "web.service: the file store has dropped files of revisions 1, 2, to make space on node and node; "
        "a rollback still reaches revisions 3, 4");
    assert_told("");
    majority_has(0, 0);
    pass(2000);
    assert_told(
        "web.service: the file store has dropped files of revision 3, to make space on node and node; "
        "a rollback still reaches revision 4");
    assert_int_equal(roll_back(3, APPLIED), -ESTALE);
    assert_non_null(strstr(w.err.text, "a rollback still reaches revision 4"));
    assert_int_equal(roll_back(0, APPLIED), 0);
}

static void test_the_way_back_outlasts_newer_failed_revisions(void **state)
{
    release(1, true);
    release(2, false);
    release(3, true);
    set_limit("20M");
    pass(2000);
    assert_string_equal(holders(1), "1234");
    assert_told(
        "web.service: the file store has dropped files of revision 2, to stay within file_store_size; "
        "a rollback still reaches revision 1");
}

static void test_an_upload_makes_space_for_its_unpacked_copies(void **state)
{
    for (unsigned file = 1; file <= 4; file++)
        release(file, true);
    majority_has(6, 0);
    assert_int_equal(reserve(5, true), 0);
    pass(2000);
    assert_string_equal(holders(1), "1234");
    assert_int_equal(reserve(5, false), 0);
    step();
    assert_string_equal(holders(1), "");
    assert_string_equal(holders(2), "1234");
}

static void test_one_crowded_voter_drops_only_its_own_copies(void **state)
{
    for (unsigned file = 1; file <= 3; file++)
        release(file, true);
    has_budget(2, 0);
    pass(5000);
    assert_string_equal(holders(1), "134");
    assert_int_equal(status_of(1).state, CATALOG_STORED);
    assert_told("");

    /* The full disk is now another one, and the first voter has not fetched the file again. */
    has_budget(2, 9);
    has_budget(3, 0);
    disconnects(2);
    pass(5000);
    assert_string_equal(holders(1), "134");
    connects(2);
    pass(5000);
    assert_string_equal(holders(1), "124");
}

static void test_a_voter_stays_for_history_that_is_needed_again(void **state)
{
    for (unsigned file = 1; file <= 3; file++)
        release(file, true);
    has_budget(2, 0);
    pass(5000);
    assert_false(catalog_needs_server(w.catalog, view(), 1));
    assert_int_equal(reserve(1, false), 0);
    assert_true(catalog_needs_server(w.catalog, view(), 1));
}

static void test_history_stays_for_a_write_that_can_never_fit(void **state)
{
    for (unsigned file = 1; file <= 4; file++)
        release(file, true);
    majority_has(4, 3);
    pass(2000);
    assert_string_equal(holders(1), "1234");
    for (unsigned file = 5; file <= 7; file++)
        assert_int_equal(reserve(file, false), 0);
    pass(2000);
    assert_string_equal(holders(1), "1234");
    majority_has(4, 1);
    pass(2000);
    assert_string_equal(holders(1), "");
    assert_string_equal(holders(2), "1234");
}

static void test_no_disk_counts_below_the_feature_level(void **state)
{
    tear_down(state);
    begin_at_level(FEATURE_LEVEL_DROPS - 1);
    for (unsigned file = 1; file <= 3; file++)
        release(file, true);
    majority_has(0, 0);
    pass(5000);
    assert_string_equal(holders(1), "1234");
}

static void test_only_a_voter_costs_the_cluster_its_history(void **state)
{
    for (unsigned file = 1; file <= 3; file++)
        release(file, true);
    connects(5);
    has_budget(4, 0);
    has_budget(5, 0);
    pass(5000);
    assert_string_equal(holders(1), "123");
    assert_string_equal(holders(2), "1234");
    assert_false(catalog_is_catching_up(w.catalog, view(), 4));
    assert_told("");
    has_budget(4, 3);
    pass(2000);
    assert_string_equal(holders(1), "1234");
}

static void test_an_unused_file_yields_to_a_claim_at_once(void **state)
{
    receives(1, 1);
    receives(2, 1);
    assert_int_equal(reserve(2, false), 0);
    receives(1, 2);
    catalog_host_measured(w.catalog, 1, (struct store_space){.claimed = 1});
    pass(2000);
    assert_string_equal(holders(1), "2");
    assert_string_equal(holders(2), "1234");
}

/* ---- by chance ---- */

static unsigned draw(uint64_t *seed, unsigned count)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(*seed >> 33) % count;
}

static unsigned voters_with(int file)
{
    unsigned count = 0;

    for (unsigned host = 1; host <= HOSTS; host++)
        count += w.parts[host] == VOTER && (file < 0 || w.has[host][file]);
    return count;
}

/* As raftstore/voters.c does it: a fourth voter comes, and then one of the four leaves with its disk. */
static void change_voters(unsigned host)
{
    if (w.parts[host] == NONE) {
        w.parts[host] = STANDBY;
    } else if (w.parts[host] == STANDBY && voters_with(-1) == 3) {
        w.parts[host] = VOTER;
    } else if (w.parts[host] == VOTER && voters_with(-1) == 4 &&
               !catalog_needs_server(w.catalog, view(), host)) {
        w.parts[host] = NONE;
        disconnects(host);
        memset(w.has[host], 0, sizeof w.has[host]);
    }
}

static void upload(unsigned host, unsigned file)
{
    if (reserve(file, false) == 0)
        receives(host, file);
}

static void do_something(uint64_t *seed, int *current)
{
    const unsigned host = 1 + draw(seed, HOSTS), file = draw(seed, FILES), deed = draw(seed, 100);

    if (deed < 1)
        new_leader();
    else if (deed < 4)
        disconnects(host);
    else if (deed < 20 && !w.connected[host])
        connects(host);
    else if (deed < 30)
        change_voters(host);
    else if (deed < 35 && w.connected[host])
        upload(host, file);
    else if (deed < 45 && (int)file != *current && store_unit("web.service", file, APPLIED) == 0)
        *current = (int)file;
    else if (deed < 60)
        step();
    else if (w.ordered[host][file])
        receives(host, file);
}

static void test_an_acknowledged_file_stays_on_two_voters(void **state)
{
    unsigned releases = 0;

    for (uint64_t first = 1; first <= 40; first++) {
        uint64_t seed = first;
        int current = -1;

        tear_down(state);
        set_up(state);
        set_limit("60M");
        for (unsigned i = 0; i < 4000; i++) {
            const int before = current;

            do_something(&seed, &current);
            if (current != before) {
                end_rollout(true);
                releases++;
            }
            if (current >= 0 && voters_with(current) < 2)
                fail_msg("seed %u, deed %u: only %s have file %d", (unsigned)first, i, holders(current),
                         current);
        }
    }
    assert_true(releases > 200);
}

/* Disks fill and empty while revisions come, fail, and are rolled back. */
static void test_full_disks_take_nothing_that_is_protected(void **state)
{
    unsigned releases = 0, drops = 0;

    for (uint64_t first = 1; first <= 40; first++) {
        uint64_t seed = first;
        int current = -1, healthy = -1, before = -1;

        tear_down(state);
        set_up(state);
        for (unsigned i = 0; i < 4000; i++) {
            _cleanup_(strbuf_done) struct strbuf told = {0};
            const int previous = current;

            if (draw(&seed, 20) == 0) {
                const unsigned host = 1 + draw(&seed, HOSTS), files = draw(&seed, FILES);

                catalog_host_measured(w.catalog, host,
                                      (struct store_space){files * SIZE, .claimed = files == 0});
            }
            do_something(&seed, &current);
            if (current != previous) {
                const bool is_healthy = previous >= 0 && draw(&seed, 4) != 0;

                end_rollout(is_healthy);
                before = current == healthy ? -1 : healthy; /* An even earlier one may be gone already. */
                healthy = is_healthy ? current : healthy;
                releases++;
            }
            for (const int *file = (int[]){current, healthy, before, FILES}; *file != FILES; file++)
                if (*file >= 0 && voters_with(*file) < 2)
                    fail_msg("seed %u, deed %u: only %s have file %d", (unsigned)first, i, holders(*file),
                             *file);
            catalog_tell_drops(w.catalog, w.registry, on_drop, &told);
            drops += told.size > 0;
        }
    }
    assert_true(releases > 200 && drops > 50);
}

static void test_names(void **state)
{
    static const char *const wrong[] = {"", "-", "-01", "-+1", "-1 ", "-1.upload", "-8589934593", "/1"};
    struct file_id id = id_of(1), parsed;

    assert_true(file_id_parse(id.name, &parsed));
    assert_int_equal(parsed.size, SIZE);
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        _cleanup_(freep) char *name = xasprintf("%.64s%s", id.name, wrong[i]);

        assert_false(file_id_parse(name, &parsed));
    }
    memcpy(id.name, "../", 3);
    assert_false(file_id_parse(id.name, &parsed));
}

static struct file_id invented(unsigned number)
{
    char hash[FILE_HASH_SIZE];
    struct file_id id;

    snprintf(hash, sizeof hash, "7%063x", number);
    assert_true(file_id_make(hash, SIZE, &id));
    return id;
}

static void test_invented_files_of_a_worker_cause_no_work(void **state)
{
    struct file_id id;

    release(0, true);
    connects(5);
    step();
    for (unsigned i = 0; i < 100000; i++) {
        id = invented(i);
        assert_true(catalog_host_has(w.catalog, 5, &id, w.now_ms));
    }
    assert_false(catalog_has_changed(w.catalog));
    assert_int_equal(catalog_status(w.catalog, view(), &id).state, CATALOG_MISSING);
    assert_int_equal(reserve(1, false), 0);
    receives(5, 1);
    pass(3000);
    assert_string_equal(holders(1), "1234");
    assert_false(catalog_host_must_relist(w.catalog, 5, w.now_ms));
    pass(2 * CATALOG_UNUSED_MS);
    assert_true(catalog_host_must_relist(w.catalog, 5, w.now_ms));
    connects(5);
    assert_false(catalog_host_must_relist(w.catalog, 5, UINT64_MAX));
}

static void test_the_reports_and_connections_of_a_worker_have_a_budget(void **state)
{
    const struct file_id id = id_of(0);
    unsigned steps = 0, connections = 0;

    release(0, true);
    connects(5);
    for (unsigned i = 0; i < 10000; i++) {
        receives(5, 0);
        catalog_host_lost(w.catalog, 5, &id);
        catalog_host_listed(w.catalog, 5);
        steps += catalog_has_changed(w.catalog);
        catalog_step(w.catalog, view(), &orders);
    }
    assert_in_range(steps, 1, 200);
    w.now_ms += 5000;
    for (unsigned i = 0; i < 1000; i++)
        connections += catalog_add_host(w.catalog, view(), 5, "node", "node:7390");
    assert_in_range(connections, 1, 20);
    connects(6);
    for (unsigned i = 0; i < 1000; i++)
        connects(4);
}

/* The host reports the file before the client has repeated its reservation. */
static void test_an_upload_through_a_worker_outlasts_the_leader(void **state)
{
    connects(5);
    assert_int_equal(reserve(0, false), 0);
    receives(5, 0);
    new_leader();
    for (unsigned host = 5; host > 0; host--)
        connects(host);
    pass(5000);
    assert_string_equal(holders(0), "5");
    assert_int_equal(reserve(0, false), 0);
    pass(3000);
    assert_string_equal(holders(0), "1234");
}

static void assert_worker_is_last(uint64_t host, const struct file_id *id, const struct strlist *sources,
                                  void *data)
{
    assert_string_equal(sources->items[sources->count - 1], "worker:7390");
    ++*(unsigned *)data;
}

static void test_a_worker_is_the_last_source(void **state)
{
    const struct file_id id = id_of(0);
    unsigned count = 0;

    release(0, true);
    assert_true(catalog_add_host(w.catalog, view(), 5, "worker", "worker:7390"));
    receives(5, 0);
    catalog_host_lost(w.catalog, 4, &id);
    catalog_step(w.catalog, view(), &(struct catalog_orders){assert_worker_is_last, on_remove, &count});
    assert_int_equal(count, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_revision_waits_for_a_majority_of_the_voters),
        TEST(test_a_new_leader_waits_for_reports_and_removes_nothing),
        TEST(test_unused_files_go_and_reserved_ones_stay),
        TEST(test_a_file_that_is_used_again_after_the_last_scan_stays),
        TEST(test_the_oldest_revisions_make_space),
        TEST(test_current_and_last_healthy_revisions_are_never_dropped),
        TEST(test_a_dry_run_reserves_nothing),
        TEST(test_a_rollback_in_flight_keeps_its_files),
        TEST(test_a_host_that_connects_during_a_review_removes_nothing),
        TEST(test_a_lost_copy_is_replaced_and_failures_are_told),
        TEST(test_a_source_that_the_voters_cannot_reach_does_not_count),
        TEST(test_voters_change_only_when_the_files_are_safe),
        TEST(test_a_former_voter_keeps_the_last_copy),
        TEST(test_history_yields_to_the_disks_of_a_majority),
        TEST(test_the_way_back_outlasts_newer_failed_revisions),
        TEST(test_an_upload_makes_space_for_its_unpacked_copies),
        TEST(test_one_crowded_voter_drops_only_its_own_copies),
        TEST(test_a_voter_stays_for_history_that_is_needed_again),
        TEST(test_history_stays_for_a_write_that_can_never_fit),
        TEST(test_no_disk_counts_below_the_feature_level),
        TEST(test_only_a_voter_costs_the_cluster_its_history),
        TEST(test_an_unused_file_yields_to_a_claim_at_once),
        TEST(test_an_acknowledged_file_stays_on_two_voters),
        TEST(test_full_disks_take_nothing_that_is_protected),
        TEST(test_invented_files_of_a_worker_cause_no_work),
        TEST(test_the_reports_and_connections_of_a_worker_have_a_budget),
        TEST(test_an_upload_through_a_worker_outlasts_the_leader),
        TEST(test_a_worker_is_the_last_source),
        cmocka_unit_test(test_names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
