/* SPDX-License-Identifier: Apache-2.0 */
/* /homes and /clean, and what the API says about units with local state. */
#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/scheduler/checks/checks.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/move/moves.h"
#include "tests/unit/support/api-world.h"

#define DB "db.service"
#define WITH_STATE(directory, more)                                                                     \
    "\"options\":[" OPTION("Service", "ExecStart", "/bin/true") "," OPTION("Service", "StateDirectory", \
                                                                           directory) more "]"
#define AND(name, value)     "," OPTION("X-Fleet", name, value)
#define LAUNCHED(options)    "{\"desiredState\":\"launched\"," options "}"
#define BATCH(name, options) "{\"units\":[{\"name\":\"" name "\",\"desiredState\":\"launched\"," options "}]}"
#define MOVE(state, id)      "{\"unit\":\"" DB "\",\"state\":\"" state "\",\"machineID\":\"" id "\"}"
#define PG_TO_A              "{\"unit\":\"pg.service\",\"state\":\"copied\",\"machineID\":\"" ID_A "\"}"
#define CLEAN                "{\"unit\":\"" DB "\"}"
#define HAS(data)            "{\"stateDirectories\":{\"/var/lib/db\":" data "}}"
#define HAS_NOTHING          "{\"stateDirectories\":{}}"

static struct world *begin(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    set_setting(world, "sticky_state", "yes");
    put(world, DB, LAUNCHED(WITH_STATE("db", "")), 201);
    has_started(world, DB);
    return world;
}

/* Sends a request for which the leader asks a machine. */
static void post(struct world *world, const char *path, const char *body, const char *reply)
{
    ask_raw(world, &(struct ask){"POST", path, .body = body, .content_type = "application/json",
                                 .content_type_count = 1});
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, reply, "the session has ended");
}

static const char *home_of(const struct world *world, const char *name)
{
    const struct registry_home *home = registry_recorded_home(world->registry, name);

    return home != NULL ? home->machine_id : "";
}

static void test_a_move_checks_what_the_new_home_has(void **state)
{
    struct world *world = begin(state);

    post(world, V1 "/homes", MOVE("copied", ID_B), HAS_NOTHING);
    assert_error(world, 409, "beta lacks the state of db.service: copy /var/lib/db there first");
    post(world, V1 "/homes", MOVE("empty", ID_B), HAS("true"));
    assert_error(world, 409, "beta already has /var/lib/db");
    post(world, V1 "/homes", MOVE("empty", ID_B), NULL);
    assert_error(world, 409, "cannot check the new home");
    post(world, V1 "/homes", MOVE("empty", ID_A), HAS("true"));
    assert_error(world, 409, "db.service has its state on alpha");
    assert_string_equal(home_of(world, DB), ID_A);
    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("true"));
    assert_int_equal(world->status, 200);
    assert_get(world, V1 "/homes", "machineID=" ID_B,
               "{\"homes\":[{\"destroyed\":false,\"directories\":[\"db\"],\"hostname\":\"beta\","
               "\"ifLost\":\"restore a backup on another machine, and run: fleetctl move db.service MACHINE "
               "--copied; without a backup, start the unit without its state: fleetctl move db.service "
               "--empty\","
               "\"machineID\":\"" ID_B "\",\"unit\":\"db.service\"}],\"leftOut\":0}");
    post(world, V1 "/homes", MOVE("empty", ""), HAS_NOTHING);
    assert_string_equal(home_of(world, DB), ID_A);
}

#define IMPORT(id) "{\"unit\":\"new.service\",\"state\":\"imported\",\"machineID\":\"" id "\"}"

static void test_an_import_gives_a_home_only_to_a_unit_without_one(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/homes", IMPORT("cccc"));
    assert_int_equal(world->status, 404);
    for (int i = 0; i < 2; i++) { /* A failed copy is repeated. */
        ask(world, "POST", V1 "/homes", IMPORT(ID_B));
        assert_int_equal(world->status, 200);
    }
    ask(world, "POST", V1 "/homes", IMPORT(ID_A));
    assert_error(world, 409, "new.service has its home on beta");
    assert_string_equal(home_of(world, "new.service"), ID_B);
    ask(world, "POST", V1 "/homes", MOVE("imported", ID_B));
    assert_int_equal(world->status, 409);
    ask(world, "POST", V1 "/homes", MOVE("imported", ID_A));
    assert_error(world, 409, "db.service is on a machine already");
    assert_string_equal(home_of(world, DB), ID_A);
}

static void test_moves_that_are_refused(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/homes", CLEAN);
    assert_error(world, 400, "\\\"state\\\" must be");
    ask(world, "POST", V1 "/homes", MOVE("copied", ""));
    assert_int_equal(world->status, 400);
    ask(world, "POST", V1 "/homes", MOVE("empty", "cccc"));
    assert_error(world, 404, "machine cccc does not exist");
    ask(world, "POST", V1 "/homes", "{\"unit\":\"x.service\",\"state\":\"empty\"}");
    assert_error(world, 404, "unit x.service does not exist");
    put(world, "x.service", LAUNCHED(WITH_STATE("x", AND("Sticky", "no"))), 201);
    has_started(world, "x.service");
    ask(world, "POST", V1 "/homes", "{\"unit\":\"x.service\",\"state\":\"empty\"}");
    assert_error(world, 409, "x.service is not sticky");
}

static void test_clean_forgets_the_home_only_after_the_state_is_gone(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/clean", CLEAN);
    assert_error(world, 409, "db.service is started: stop it first");
    ask(world, "DELETE", V1 "/units/" DB, NULL);
    post(world, V1 "/clean", CLEAN, NULL);
    assert_error(world, 504, "outcome unknown");
    assert_string_equal(home_of(world, DB), ID_A);
    put(world, "other.service", LAUNCHED(WITH_STATE("db/inner", "")), 201);
    has_started(world, "other.service");
    ask(world, "POST", V1 "/clean", CLEAN);
    assert_error(world, 409, "db.service shares its state directory with other.service");
    ask(world, "DELETE", V1 "/units/other.service", NULL);
    post(world, V1 "/clean", CLEAN, "{}");
    assert_has(world, "\"directories\":[\"db\"]");
    assert_string_equal(home_of(world, DB), "");
}

static void test_clean_does_not_claim_to_delete_unknown_directories(void **state)
{
    struct world *world = begin(state);

    put(world, "brief.service", LAUNCHED(WITH_STATE("brief", "")), 201);
    place(world, "brief.service", ID_A);
    ask(world, "DELETE", V1 "/units/brief.service", NULL);
    ask(world, "POST", V1 "/clean", "{\"unit\":\"brief.service\"}");
    assert_error(world, 409, "brief.service was destroyed, and no StateDirectory= of it is known");
    ask(world, "POST", V1 "/clean", "{\"unit\":\"brief.service\",\"directories\":[\"dpkg\"]}");
    assert_error(world, 409, "brief.service has no state directory or volume");
    assert_string_equal(home_of(world, "brief.service"), ID_A);
    put(world, "brief.service", "{\"desiredState\":\"inactive\"," WITH_STATE("brief", "") "}", 201);
    post(world, V1 "/clean", "{\"unit\":\"brief.service\"}", "{}");
    assert_has(world, "\"directories\":[\"brief\"]");
    assert_string_equal(home_of(world, "brief.service"), "");
}

static void test_clean_spares_the_state_of_global_units_and_of_fleet(void **state)
{
    struct world *world = begin(state);

    ask(world, "DELETE", V1 "/units/" DB, NULL);
    put(world, "all.service", LAUNCHED(WITH_STATE("db", AND("Global", "yes"))), 201);
    fake_scheduler_report(&world->scheduler, "all.service", ID_A, "active", true);
    ask(world, "POST", V1 "/clean", CLEAN);
    assert_error(world, 409, "db.service shares its state directory with all.service");
    put(world, DB, LAUNCHED(WITH_STATE("fleet", "")), 201);
    has_started(world, DB);
    ask(world, "DELETE", V1 "/units/" DB, NULL);
    ask(world, "POST", V1 "/clean", CLEAN);
    assert_error(world, 409, "db.service shares /var/lib/fleet with fleet itself");
}

static void test_directories_are_split_as_systemd_does(void **state)
{
    static const struct {
        const char *value, *directories;
        bool has_others;
    } cases[] = {
        {"a\tb:link \\\n  \"c d\"/", "a|b|c d", false},
        {"'my old data' b", "my old data|b", false},
        {"my\302\240data", "my\302\240data", false},
        {"my\\ data", "", true},
        {"'my old data", "", true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
        _cleanup_(requirements_freep) struct requirements *r = NULL;
        _cleanup_(freep) char *found = NULL;

        unit_file_add(file, "Service", "StateDirectory", cases[i].value);
        r = requirements_new(file, DB);
        found = strlist_join(&r->state.directories, "|");
        assert_string_equal(found, cases[i].directories);
        assert_int_equal(r->state.has_others, cases[i].has_others);
    }
}

static void test_the_setting_gives_a_stopped_unit_a_home(void **state)
{
    struct world *world = begin(state);

    set_setting(world, "sticky_state", "no");
    put(world, "x.service", LAUNCHED(WITH_STATE("x", "")), 201);
    has_started(world, "x.service");
    put(world, "x.service", "{\"desiredState\":\"loaded\"}", 204);
    assert_string_equal(home_of(world, "x.service"), "");
    set_setting(world, "sticky_state", "yes");
    assert_string_equal(home_of(world, "x.service"), ID_A);
}

static void test_start_first_is_refused(void **state)
{
    struct world *world = begin(state);

    put(world, "x.service", LAUNCHED(WITH_STATE("x", AND("UpdateOrder", "start-first"))), 400);
    assert_has(world, "cannot have UpdateOrder=start-first");
    assert_has(world, "SharedState=yes");
    put(world, "y.service",
        LAUNCHED(WITH_STATE("y", AND("UpdateOrder", "start-first") AND("SharedState", "yes"))), 201);
    has_started(world, "y.service");
    assert_string_equal(home_of(world, "y.service"), ID_A);
    ask(world, "POST", V1 "/units", BATCH("x.service", WITH_STATE("x", AND("UpdateOrder", "start-first"))));
    assert_has(world, "cannot have UpdateOrder=start-first");
    put(world, "x.service", LAUNCHED(WITH_STATE("x", AND("UpdateOrder", "start-first") AND("Sticky", "yes"))),
        400);
    put(world, "x.service", LAUNCHED(WITH_STATE("x", AND("Global", "yes") AND("Sticky", "yes"))), 400);
    put(world, "x.service", LAUNCHED(WITH_STATE("x", AND("UpdateOrder", "start-first") AND("Sticky", "no"))),
        201);
}

static void test_apply_refuses_a_revision_that_does_not_fit_the_home(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/units",
        "{\"units\":[{\"name\":\"" DB
        "\",\"apply\":true,\"desiredState\":\"launched\"," WITH_STATE("db", AND("MachineID", "beta")) "}]}");
    assert_has(world, "its home, alpha, does not have MachineID=beta");
}

static bool refuses_setuid(const struct registry *registry)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;

    registry_fill_move_query(registry, registry_open_moves(registry), &task, &query);
    return query.move->refuses_setuid;
}

static void test_a_move_refuses_setuid_files_of_an_untrusted_source(void **state)
{
    struct world *world = begin(state);
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.id = move_reaches(world, DB, ID_B, MOVE_COPYING);
    assert_false(refuses_setuid(world->registry));
    set_setting(world, "host_role", "none");
    assert_true(refuses_setuid(world->registry));

    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    body.phase = MOVE_DISCARDING;
    world_apply(world, &command);
    body.phase = MOVE_FAILED;
    world_apply(world, &command);
    body.id = body.phase = 0;
    body.unit = (char *)DB;
    body.to = (char *)ID_B;
    body.allows_setuid = true;
    assert_int_equal(level_of_command(&command), FEATURE_LEVEL_ALLOW_SETUID);
    world_apply(world, &command);
    assert_false(refuses_setuid(world->registry));
}

static void rename_on_beta(struct world *world)
{
    ask(world, "DELETE", V1 "/units/" DB, NULL);
    put(world, "pg.service", LAUNCHED(WITH_STATE("db", "")), 201);
    place(world, "pg.service", ID_B);
}

static void test_put_stops_no_unit_for_a_file_that_cannot_run(void **state)
{
    struct world *world = begin(state);

    put(world, DB, LAUNCHED(WITH_STATE("db", AND("MachineMetadata", "role=none"))), 400);
    assert_has(world, "db.service would be stopped");
    put(world, DB, LAUNCHED(WITH_STATE("db", AND("MachineID", "beta"))), 400);
    put(world, DB, LAUNCHED(WITH_STATE("db more", "")), 201);
    move_reaches(world, DB, ID_B, MOVE_COPYING);
    put(world, DB, LAUNCHED(WITH_STATE("db", "")), 409);
    assert_has(world, "is being moved");
}

static void test_all_units_of_an_uninstalled_copy_go_back(void **state)
{
    struct world *world = begin(state);

    put(world, "side.service", LAUNCHED(WITH_STATE("side", AND("MachineOf", DB))), 201);
    has_started(world, "side.service");
    move_reaches(world, DB, ID_B, MOVE_INSTALLING);
    assert_string_equal(home_of(world, "side.service"), ID_B);
    post(world, V1 "/homes", MOVE("copied", ID_A), HAS("true"));
    assert_string_equal(home_of(world, "side.service"), ID_A);
}

static void test_a_restored_move_starts_no_unit_without_its_copy(void **state)
{
    struct world *world = begin(state);

    put(world, "side.service", LAUNCHED(WITH_STATE("side", AND("MachineOf", DB))), 201);
    has_started(world, "side.service");
    move_reaches(world, DB, ID_B, MOVE_INSTALLING);
    ((struct registry_move *)registry_open_moves(world->registry))->is_restored = true;
    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("false"));
    assert_int_equal(world->status, 200);
    assert_int_equal(registry_open_moves(world->registry)->phase, MOVE_INSTALLING);
    post(world, V1 "/homes", MOVE("copied", ID_A), HAS("true"));
    assert_int_equal(registry_open_moves(world->registry)->phase, MOVE_DISCARDING);
    assert_string_equal(registry_recorded_home(world->registry, "side.service")->rival_id, ID_B);
}

static void test_earlier_directories_move_unless_they_are_in_use(void **state)
{
    struct world *world = begin(state);

    put(world, DB, LAUNCHED(WITH_STATE("db old given", "")), 201);
    has_started(world, DB);
    put(world, DB, LAUNCHED(WITH_STATE("db", "")), 201);
    put(world, "heir.service", LAUNCHED(WITH_STATE("given", "")), 201);
    has_started(world, "heir.service");
    for (unsigned back = 0; back < 2; back++) {
        const struct registry_move *move =
            registry_move(world->registry, move_reaches(world, DB, back ? ID_A : ID_B, MOVE_DONE));
        _cleanup_(freep) char *names = strlist_join(&move->group.directories, " ");

        assert_string_equal(names, "db old");
        assert_int_equal(move->group.required_count, 1);
    }
}

/* Checks a rollback to revision 2. Returns the number of its warnings, or an error. */
static int check_rollback(const struct world *world, struct err *err)
{
    _cleanup_(changes_done) struct unit_changes changes;

    changes_init(&changes, WAY_ROLLBACK, world->registry, &world->scheduler, 1);
    changes_add_rollback(&changes, DB, 2);
    return changes_check(&changes, err) ?: (int)changes.items[0].warnings.count;
}

static void test_a_rollback_names_data_that_has_not_moved(void **state)
{
    struct world *world = begin(state);
    struct err err = {0};

    put(world, DB, LAUNCHED(WITH_STATE("db given", "")), 201);
    has_started(world, DB);
    put(world, DB, LAUNCHED(WITH_STATE("db", "")), 201);
    put(world, "heir.service", LAUNCHED(WITH_STATE("given", "")), 201);
    has_started(world, "heir.service");
    assert_int_equal(check_rollback(world, &err), 0);
    move_reaches(world, DB, ID_B, MOVE_DONE);
    assert_true(check_rollback(world, &err) < 0);
    assert_non_null(strstr(err.text, "given, which has not moved"));
    move_reaches(world, DB, ID_A, MOVE_DONE);
    assert_int_equal(check_rollback(world, NULL),
                     2); /* The data may be outdated, and heir.service writes it. */
}

#define JOB_WITH(directory, more) \
    WITH_STATE(directory, "," OPTION("Service", "Type", "oneshot") more AND("RunOnce", "yes"))

static void test_a_job_is_refused_if_the_backup_lacks_its_data(void **state)
{
    struct world *world = begin(state);

    registry_renew(world->registry,
                   &(struct registry_renewal){.machine_id = ID_A,
                                              .server_id = 1,
                                              .cluster_id = (const uint8_t *)"restored cluster"});
    ask(world, "POST", V1 "/units", BATCH("dump.service", JOB_WITH("rows", "")));
    assert_error(world, 400, "unit dump.service: /var/lib/rows may have been on beta");
    ask(world, "POST", V1 "/units", BATCH("known.service", JOB_WITH("db", "")));
    assert_int_equal(world->status, 200);

    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    world->scheduler.lost_owner = ID_B;
    ask(world, "POST", V1 "/units", BATCH("dump.service", JOB_WITH("rows", "")));
    assert_error(world, 400, "unit dump.service: /var/lib/rows was on beta");
    ask(world, "POST", V1 "/units", BATCH("pinned.service", JOB_WITH("rows", AND("MachineID", ID_B))));
    assert_int_equal(world->status, 200);
    ask(world, "POST", V1 "/units", BATCH("rows.service", WITH_STATE("rows", "")));
    assert_int_equal(world->status, 200);
}

static void test_a_renamed_unit_goes_back(void **state)
{
    struct world *world = begin(state);

    move_reaches(world, DB, ID_B, MOVE_INSTALLING);
    rename_on_beta(world);
    post(world, V1 "/homes", PG_TO_A, HAS("true"));
    assert_string_equal(home_of(world, "pg.service"), ID_A);
    assert_int_equal(registry_open_moves(world->registry)->phase, MOVE_DISCARDING);
}

static void test_an_uninstalled_copy_is_not_accepted(void **state)
{
    struct world *world = begin(state);

    move_reaches(world, DB, ID_B, MOVE_INSTALLING);
    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("false"));
    assert_has(world, "is yet to install");
}

static void test_an_outdated_copy_is_not_accepted_after_a_rename(void **state)
{
    struct world *world = begin(state);

    move_reaches(world, DB, ID_B, MOVE_RETIRING);
    rename_on_beta(world);
    post(world, V1 "/homes", PG_TO_A, HAS("true"));
    assert_has(world, "outdated copy");
}

static void test_an_old_copy_stays_while_it_may_be_the_only_one(void **state)
{
    struct world *world = begin(state);
    _cleanup_(freep) char *body =
        xasprintf("{\"unit\":\"" DB "\",\"id\":%" PRIu64 "}", move_reaches(world, DB, ID_B, MOVE_DONE));

    fake_scheduler_report(&world->scheduler, DB, ID_B, "inactive", true);
    world->scheduler.reports[0].report.parsed_result = JOB_RESULT_ERROR;
    ask(world, "POST", V1 "/clean-moved", body);
    assert_error(world, 409, "db.service fails on beta");
    rename_on_beta(world);
    move_reaches(world, "pg.service", ID_A, MOVE_DONE);
    world->scheduler.lost = ID_A;
    ask(world, "POST", V1 "/clean-moved", body);
    assert_error(world, 409, "alpha, the home of pg.service, does not respond");
}

/* The machines of this world are older ones, which cannot look at their old copies. */
static void test_the_home_is_asked_before_an_old_copy_is_deleted(void **state)
{
    struct world *world = begin(state);
    _cleanup_(freep) char *body =
        xasprintf("{\"unit\":\"" DB "\",\"id\":%" PRIu64 "}", move_reaches(world, DB, ID_B, MOVE_DONE));

    post(world, V1 "/clean-moved", body, HAS_NOTHING);
    assert_error(world, 409, "beta lacks /var/lib/db, so the old copy on alpha may be the only one");
    post(world, V1 "/clean-moved", body, HAS("false"));
    assert_error(world, 409, "beta has no data in /var/lib/db");
    post(world, V1 "/clean-moved", body, NULL);
    assert_error(world, 409, "cannot check the new home");
    post(world, V1 "/clean-moved", body, HAS("true"));
    assert_string_equal(world->asked[0].machine_id, ID_A);
    unit_answers(world, "{}", NULL);
    assert_null(registry_past_moves(world->registry));
}

#define RESTORE(id, machine, more) "{\"unit\":\"" DB "\",\"id\":" id ",\"machineID\":\"" machine "\"" more "}"
#define KEPT                       ",\"kept\":[\"db\"]"
#define ID_NEW                     "cccccccccccccccccccccccccccccccc"
#define FIRST_ID                   "1800000000001"
#define SECOND_ID                  "1800000000002"
#define DISPLACED_DB               "\"displaced\":1,\"displacedCopies\":[{\"id\":" FIRST_ID ",\"path\":\"/var/lib/x\"}]"

static struct world *begin_with_restore(void **state)
{
    struct world *world = *state;

    world->machine_level = FEATURE_LEVEL;
    begin(state);
    ask(world, "POST", V1 "/restores", RESTORE(FIRST_ID, ID_A, KEPT));
    assert_has(world, "\"settled\":true");
    return world;
}

static void test_a_restore_is_recorded_once_with_its_machine(void **state)
{
    static const struct {
        const char *body;
        unsigned status;
        const char *text;
    } refused[] = {
        {RESTORE("7", ID_A, KEPT), 400, "a restore needs an id of its own, with at least 13 digits"},
        {RESTORE(SECOND_ID, ID_A, ",\"undoes\":" SECOND_ID), 400, "a restore needs an id of its own"},
        {RESTORE(SECOND_ID, "cccc", KEPT), 404, "machine cccc does not exist"},
        {RESTORE(SECOND_ID, ID_A, ",\"kept\":[\"other\"]"), 409,
         "the group of db.service has no state directory or volume"},
        {"{\"unit\":\"x.service\",\"id\":" SECOND_ID "}", 409, "x.service is no sticky unit with a home"},
    };
    struct world *world = begin_with_restore(state);

    for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
        ask(world, "POST", V1 "/restores", refused[i].body);
        assert_error(world, refused[i].status, refused[i].text);
    }
    ask(world, "POST", V1 "/restores", RESTORE(FIRST_ID, ID_A, KEPT));
    assert_null(registry_past_moves(world->registry)->next);
    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("true"));
    ask(world, "GET", V1 "/data", NULL);
    assert_has(world, "\"restores\":[{\"id\":" FIRST_ID ",\"machineID\":\"" ID_A "\"}]");
    ask(world, "POST", V1 "/moves", "{\"unit\":\"" DB "\",\"kept\":" FIRST_ID "}");
    assert_error(world, 409,
                 "a restore has kept that copy, so run: fleetctl restore --undo=" FIRST_ID " db.service");

    ask(world, "POST", V1 "/restores", RESTORE(SECOND_ID, ID_A, KEPT ",\"undoes\":" FIRST_ID));
    assert_has(world, "\"settled\":false");
    ask(world, "GET", V1 "/data", NULL);
    assert_has(world, "\"restores\":[{\"id\":" SECOND_ID ",\"machineID\":\"" ID_B "\"}]");
}

static void test_a_restore_has_a_record_for_each_keeper(void **state)
{
    struct world *world = begin_with_restore(state);

    ask(world, "POST", V1 "/restores", RESTORE(SECOND_ID, ID_B, KEPT ",\"keptOnTarget\":true"));
    ask(world, "POST", V1 "/restores", RESTORE(SECOND_ID, ID_B, KEPT));
    ask(world, "GET", V1 "/data", NULL);
    assert_has(world, "{\"id\":" SECOND_ID ",\"machineID\":\"" ID_B "\"},{\"id\":" SECOND_ID
                      ",\"machineID\":\"" ID_A "\"}]");
}

static void test_a_dry_run_asks_the_machines_and_forgets_nothing(void **state)
{
    struct world *world = begin_with_restore(state);
    const uint64_t id = registry_past_moves(world->registry)->id;

    for (int is_dry = 1; is_dry >= 0; is_dry--) {
        _cleanup_(freep) char *body = xasprintf("{\"unit\":\"" DB "\",\"id\":%" PRIu64 ",\"dryRun\":%s}", id,
                                                is_dry ? "true" : "false");

        post(world, V1 "/clean-moved", body, HAS("true"));
        assert_int_equal(world->asked[0].request.is_dry_run, is_dry);
        unit_answers(world, "{}", NULL);
        assert_int_equal(world->status, 200);
        assert_int_equal(registry_move(world->registry, id) != NULL, is_dry);
    }
}

static void test_the_deletion_of_the_state_ends_the_record_of_a_restore(void **state)
{
    struct world *world = begin_with_restore(state);

    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("true"));
    ask(world, "DELETE", V1 "/units/" DB, NULL);
    for (int is_dry = 1; is_dry >= 0; is_dry--) {
        _cleanup_(freep) char *body =
            xasprintf("{\"unit\":\"" DB "\",\"displaced\":true,\"dryRun\":%s}", is_dry ? "true" : "false");

        ask_raw(world, &(struct ask){"POST", V1 "/clean", .body = body});
        assert_int_equal(world->asked[0].request.is_dry_run, is_dry);
        unit_answers(world, "{}", NULL);
        assert_int_equal(world->asked[0].request.is_dry_run, is_dry);
        unit_answers(world, "{" DISPLACED_DB "}", NULL);
        assert_has(world, "\"machineID\":\"" ID_A "\",\"path\":\"/var/lib/x\",\"restoreID\":" FIRST_ID);
        assert_int_equal(registry_past_moves(world->registry) != NULL, is_dry);
        assert_string_equal(home_of(world, DB), is_dry ? ID_B : "");
    }
}

static void test_a_command_does_not_name_a_machine_by_a_shared_name(void **state)
{
    struct world *world = begin(state);

    assert_string_equal(registry_machine_argument(world->registry, ID_B), "beta");
    add_machine(world, ID_NEW, "beta", "10.0.0.3", 3);
    assert_string_equal(registry_machine_argument(world->registry, ID_B), ID_B);
    remove_machine(world, ID_B);
    assert_string_equal(registry_machine_argument(world->registry, ID_B), ID_B);
    assert_string_equal(registry_machine_argument(world->registry, ID_NEW), "beta");
}

/* moby#26445 */
static void test_warnings(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/units", BATCH("a@.service", WITH_STATE("a", AND("Replicas", "2"))));
    assert_has(world, "instances on one machine share its StateDirectory=");
    ask(world, "POST", V1 "/units", BATCH("b@.service", WITH_STATE("b-%i", AND("Replicas", "2"))));
    assert_lacks(world, "warnings");
    ask(world, "POST", V1 "/units",
        BATCH("x.service",
              WITH_STATE("x", "") "},{\"name\":\"y.service\",\"desiredState\":\"launched\"," WITH_STATE("x",
                                                                                                        "")));
    assert_has(world, "x.service also writes to /var/lib/x");
    set_setting(world, "sticky_state", "no");
    ask(world, "POST", V1 "/units", BATCH("c.service", WITH_STATE("c", "")));
    assert_has(world, "its StateDirectory= stays behind");
    ask(world, "POST", V1 "/units", BATCH("d.service", WITH_STATE("d", AND("Sticky", "no"))));
    assert_lacks(world, "warnings");
}

static void test_a_renamed_directory_is_named(void **state)
{
    struct world *world = begin(state);

    ask(world, "POST", V1 "/units", BATCH(DB, WITH_STATE("db log", "")));
    assert_lacks(world, "warnings");
    ask(world, "POST", V1 "/units", BATCH(DB, WITH_STATE("pg log", "")));
    assert_has(world, "it uses /var/lib/pg instead of /var/lib/db, and fleet copies no data");
    ask(world, "POST", V1 "/units", BATCH(DB, WITH_STATE("pg log", "")));
    assert_lacks(world, "warnings");

    /* The home remembers the directory with which the unit has run. */
    ask(world, "DELETE", V1 "/units/" DB, NULL);
    ask(world, "POST", V1 "/units", BATCH(DB, WITH_STATE("new", "")));
    assert_has(world, "it uses /var/lib/new instead of /var/lib/db");

    ask(world, "POST", V1 "/units", BATCH("a@.service", WITH_STATE("a-%i", AND("Replicas", "2"))));
    ask(world, "POST", V1 "/units", BATCH("a@.service", WITH_STATE("%p-%i", AND("Replicas", "2"))));
    assert_lacks(world, "warnings");
    ask(world, "POST", V1 "/units", BATCH("a@.service", WITH_STATE("b-%i", AND("Replicas", "2"))));
    assert_has(world, "a@1.service uses /var/lib/b-1 instead of /var/lib/a-1");
}

static void test_names_that_leave_var_lib_are_never_deleted(void **state)
{
    static const char *const bad[] = {"", ".", "..", "/etc", "a/../..", "a//b", "private", "private/x", "%H"};

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(state_directory_is_valid(bad[i]));
    assert_true(state_directory_is_valid("a/.b"));
}

static void test_the_homes_of_destroyed_units_are_bounded(void **state)
{
    struct world *world = begin(state);

    for (unsigned i = 0; i <= ORPHAN_HOMES_MAX; i++) {
        _cleanup_(freep) char *name = xasprintf("u%u.service", i), *path = xasprintf(V1 "/units/%s", name);

        put(world, name, LAUNCHED(WITH_STATE("%N", "")), 201);
        place(world, name, ID_B);
        ask(world, "DELETE", path, NULL);
    }
    assert_string_equal(home_of(world, "u0.service"), "");
    assert_string_equal(home_of(world, "u1.service"), ID_B);
    assert_string_equal(home_of(world, DB), ID_A);
}

static void test_a_move_says_that_the_old_home_is_gone(void **state)
{
    struct world *world = begin(state);

    post(world, V1 "/homes", MOVE("copied", ID_B), HAS("true"));
    assert_lacks(world, "oldHomeIsGone");
    remove_machine(world, ID_B);
    post(world, V1 "/homes", MOVE("copied", ID_A), HAS("true"));
    assert_has(world, "\"oldHomeIsGone\":true");
}

/* Only beta has the data 'name'. Returns whether the hosts were asked. */
static bool posts_with_data(struct world *world, const char *body, const char *name)
{
    _cleanup_(freep) char *response = xasprintf("{\"data:%s\":true}", name);
    bool asks;

    ask_raw(world, &(struct ask){"POST", V1 "/units", .body = body});
    asks = world->asked_count > 0;
    while (world->asked_count > 0)
        unit_answers(world, streq(world->asked[0].machine_id, ID_B) ? response : "{}", NULL);
    assert_int_equal(world->status, 200);
    return asks;
}

#define PACKAGED(more) \
    "\"options\":[" OPTION("Service", "User", "mysql") "," OPTION("Install", "WantedBy", "x.target") more "]"

static void test_a_packaged_service_is_asked_for_sticky(void **state)
{
    struct world *world = *state;

    world->machine_level = FEATURE_LEVEL;
    begin(state);
    assert_true(posts_with_data(world, BATCH("a.service", PACKAGED("")), "/var/lib/mysql"));
    assert_has(world, "/var/lib/mysql stays behind if the unit moves to another machine: add Sticky=yes");
    assert_true(
        posts_with_data(world, BATCH("b.service", PACKAGED("")), "/usr/lib/systemd/system/b.service"));
    assert_has(world, "its package's directories stays behind");
    assert_true(posts_with_data(world, BATCH("c.service", PACKAGED("")), "/var/lib/other"));
    assert_lacks(world, "stays behind");
    assert_false(posts_with_data(world, BATCH("d.service", PACKAGED(AND("Sticky", "no"))), "/var/lib/mysql"));
}

static void test_hosts_are_asked_before_a_first_start(void **state)
{
    struct world *world = *state;

    world->machine_level = FEATURE_LEVEL;
    begin(state);
    assert_true(posts_with_data(world, BATCH("a.service", WITH_STATE("a", "")), "a"));
    assert_has(world, "/var/lib/a already has data on beta, but the unit may start on another machine");
    assert_has(world, "\"missesData\":true");
    assert_null(registry_binding(world->registry, registry_unit(world->registry, "a.service")));
    assert_true(posts_with_data(world, BATCH("b.service", WITH_STATE("b", "")), "other"));
    assert_lacks(world, "warnings");

    /* The user has chosen a machine. */
    assert_true(posts_with_data(world, BATCH("c.service", WITH_STATE("c", AND("MachineID", "beta"))), "c"));
    assert_lacks(world, "already has");
    assert_true(posts_with_data(world, BATCH("d.service", WITH_STATE("d", AND("MachineID", "alpha"))), "d"));
    assert_has(world, "already has data on beta");
    assert_lacks(world, "missesData");
    place(world, "c.service", ID_B);
    assert_true(
        posts_with_data(world, BATCH("e.service", WITH_STATE("e", AND("MachineOf", "c.service"))), "e"));
    assert_lacks(world, "already has");

    /* A stored unit starts, and a template gets a further replica. */
    put(world, "f.service", "{\"desiredState\":\"inactive\"," WITH_STATE("f", "") "}", 201);
    assert_true(
        posts_with_data(world, "{\"units\":[{\"name\":\"f.service\",\"desiredState\":\"launched\"}]}", "f"));
    assert_has(world, "missesData");
    assert_true(posts_with_data(world, BATCH("g@.service", WITH_STATE("g-%i", AND("Replicas", "1"))), "g-2"));
    assert_lacks(world, "already has");
    assert_true(posts_with_data(world, "{\"units\":[{\"name\":\"g@.service\",\"replicas\":2}]}", "g-2"));
    assert_has(world, "fleetctl move g@2.service beta --copied");

    /* Known data, and units that are not sticky, cost no query. */
    assert_false(posts_with_data(world, BATCH("h.service", WITH_STATE("db", AND("MachineOf", DB))), "db"));
    assert_false(posts_with_data(world, BATCH("i.service", WITH_STATE("i", AND("Sticky", "no"))), "i"));
}

#define EXPECTS(name, directory) \
    BATCH(name, "\"expectedData\":[\"" directory "\"]," WITH_STATE(directory, ""))

static void test_expected_data_that_no_machine_has_is_named(void **state)
{
    struct world *world = *state;

    world->machine_level = FEATURE_LEVEL;
    begin(state);
    assert_true(posts_with_data(world, EXPECTS("a.service", "a"), "other"));
    assert_has(world, "\"absentData\":[\"a\"]");
    assert_true(posts_with_data(world, EXPECTS("b.service", "b"), "b"));
    assert_lacks(world, "absentData");
    assert_false(posts_with_data(
        world, BATCH("c.service", "\"expectedData\":[\"db\"]," WITH_STATE("db", AND("MachineOf", DB))),
        "other"));
    assert_lacks(world, "absentData");
    assert_true(
        posts_with_data(world, BATCH("d.service", "\"expectedData\":[\"x\"]," WITH_STATE("d", "")), "d"));
    assert_lacks(world, "absentData");
    ask_raw(world, &(struct ask){"POST", V1 "/units", .body = BATCH("e.service", "\"expectedData\":[1]")});
    assert_error(world, 400, "unable to decode body: unit 1: expectedData must be a list of strings");
}

static void test_many_replicas_cost_one_small_query(void **state)
{
    struct world *world = *state;

    world->machine_level = FEATURE_LEVEL;
    begin(state);
    ask_raw(world, &(struct ask){"POST", V1 "/units",
                                 .body = BATCH("g@.service", WITH_STATE("g-%i", AND("Replicas", "500")))});
    assert_int_equal(world->asked_count, 2);
    assert_int_equal(world->asked[0].request.n_state_directories, 16);
    unit_answers(world, NULL, "it has not responded");
    unit_answers(world, "[]", NULL);
    assert_int_equal(world->status, 200);
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        NEWEST(test_a_move_checks_what_the_new_home_has),
        NEWEST(test_the_home_is_asked_before_an_old_copy_is_deleted),
        NEWEST(test_moves_that_are_refused),
        NEWEST(test_an_import_gives_a_home_only_to_a_unit_without_one),
        NEWEST(test_clean_forgets_the_home_only_after_the_state_is_gone),
        NEWEST(test_clean_does_not_claim_to_delete_unknown_directories),
        NEWEST(test_clean_spares_the_state_of_global_units_and_of_fleet),
        cmocka_unit_test(test_directories_are_split_as_systemd_does),
        NEWEST(test_the_setting_gives_a_stopped_unit_a_home),
        NEWEST(test_start_first_is_refused),
        NEWEST(test_apply_refuses_a_revision_that_does_not_fit_the_home),
        NEWEST(test_a_renamed_directory_is_named),
        NEWEST(test_put_stops_no_unit_for_a_file_that_cannot_run),
        NEWEST(test_a_move_refuses_setuid_files_of_an_untrusted_source),
        NEWEST(test_all_units_of_an_uninstalled_copy_go_back),
        NEWEST(test_a_restored_move_starts_no_unit_without_its_copy),
        NEWEST(test_earlier_directories_move_unless_they_are_in_use),
        NEWEST(test_a_rollback_names_data_that_has_not_moved),
        NEWEST(test_a_job_is_refused_if_the_backup_lacks_its_data),
        NEWEST(test_a_renamed_unit_goes_back),
        NEWEST(test_an_uninstalled_copy_is_not_accepted),
        NEWEST(test_an_outdated_copy_is_not_accepted_after_a_rename),
        NEWEST(test_an_old_copy_stays_while_it_may_be_the_only_one),
        NEWEST(test_hosts_are_asked_before_a_first_start),
        NEWEST(test_expected_data_that_no_machine_has_is_named),
        NEWEST(test_a_packaged_service_is_asked_for_sticky),
        NEWEST(test_many_replicas_cost_one_small_query),
        NEWEST(test_a_move_says_that_the_old_home_is_gone),
        NEWEST(test_a_restore_is_recorded_once_with_its_machine),
        NEWEST(test_a_restore_has_a_record_for_each_keeper),
        NEWEST(test_a_dry_run_asks_the_machines_and_forgets_nothing),
        NEWEST(test_the_deletion_of_the_state_ends_the_record_of_a_restore),
        NEWEST(test_a_command_does_not_name_a_machine_by_a_shared_name),
        NEWEST(test_warnings),
        NEWEST(test_names_that_leave_var_lib_are_never_deleted),
        NEWEST(test_the_homes_of_destroyed_units_are_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
