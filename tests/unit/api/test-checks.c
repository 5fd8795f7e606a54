/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the table of checks: each check meets its fault on every way that gives a unit a new file. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/checks/checks.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/unit/support/api-world.h"
#include "units/name.h"

#define X           "x.service"
#define XS          "x@.service"
#define RUNS        "[Service]\nExecStart=/bin/true\n"
#define FLEET       "[X-Fleet]\n"
#define STATE(name) RUNS "StateDirectory=" name "\n"
#define CONTAINER(file, name) \
    "[Container]\nImage=localhost/i\nContainerName=" name "\n[X-Fleet-Quadlet]\nFile=" file ".container\n"
#define MIRRORED   FLEET "MirrorIntervalSec=30s\n"
#define WITH_STATE FLEET "RollbackWithState=yes\n"
#define REPLICAS   RUNS FLEET "Replicas=2\n"

struct fault {
    const char *check;
    const char *verdicts; /* For each way: R refuses, W warns, and "-" says nothing. For a stored unit, R is
                             the problem cluster-unfit. */
    const char *unit;
    const char *good, *bad; /* The present file, and the one that each way brings. */
    const char *said;
    void (*prepare)(struct world *world); /* Called when the unit runs with its present file. */
    const char *other;                    /* The file of other.service, which is of another application. */
};

/* Stores a file past all checks. The unit has been healthy with its present one. */
static void store(struct world *world, const char *name, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    _cleanup_(api_text_done) struct api_text stored = {0};
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    api_text_set(&stored, file);
    requirements = requirements_new(file, name);
    change.name = (char *)name;
    change.has_text = change.was_healthy = true;
    change.text = (ProtobufCBinaryData){.len = stored.size, .data = (uint8_t *)stored.text};
    if (!requirements->global || !unit_name_is_template(name))
        change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    change.set = name[0] == 'x' ? 1 : 2;
    change.directory = (char *)(name[0] == 'x' ? "/x" : "/other");
    api_change_describe(world->registry, requirements, &change);
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    world_apply(world, &command);
}

static void is_moving(struct world *world)
{
    move_reaches(world, X, ID_B, MOVE_COPYING);
}

static void takes_step(struct world *world, enum point_phase to)
{
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.id = registry_points(world->registry)->id;
    body.from = registry_points(world->registry)->phase;
    body.to = to;
    body.leak = (char *)"a proxy has not confirmed";
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    world_apply(world, &command);
}

static void is_updating(struct world *world)
{
    ask_json(world, "POST", V1 "/units",
             json_pack("{s:[{s:s, s:b, s:o}]}", "units", "name", X, "apply", 1, "options",
                       options_of(STATE("x") "Nice=2\n" WITH_STATE)));
    assert_non_null(registry_open_points(world->registry));
}

static void has_failed_update(struct world *world)
{
    is_updating(world);
    for (enum point_phase phase = POINT_COPYING; phase <= POINT_TRYING; phase++)
        takes_step(world, phase);
    takes_step(world, POINT_RETURN_STOPPING);
    assert_int_equal(registry_points(world->registry)->outcome, POINT_FAILED);
}

static void has_moved(struct world *world)
{
    move_reaches(world, X, ID_B, MOVE_DONE);
}

static void has_moved_back(struct world *world)
{
    has_moved(world);
    move_reaches(world, X, ID_A, MOVE_DONE);
}

static void is_restored(struct world *world)
{
    registry_renew(world->registry,
                   &(struct registry_renewal){.machine_id = ID_A,
                                              .server_id = 1,
                                              .cluster_id = (const uint8_t *)"restored cluster"});
}

static void is_full(struct world *world)
{
    world->scheduler.no_machine = "x.service would be stopped, because all is full";
    world->scheduler.no_other_machine = "all is full";
}

static void has_only_its_machine(struct world *world)
{
    world->scheduler.no_other_machine = "all is full";
}

static void shares_its_port(struct world *world)
{
    ((struct registry_unit *)registry_unit(world->registry, XS))->shares_ports = true;
    place(world, "x@2.service", ID_A);
}

static void is_scaled_up(struct world *world)
{
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" XS "\",\"replicas\":6}]}");
}

static void has_destroyed_other(struct world *world)
{
    ask(world, "DELETE", V1 "/units/other.service", NULL);
}

static void has_host_that_tells(struct world *world)
{
    world->machine_level = FEATURE_LEVEL;
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    world->host_response = "{\"data:rows\":true}";
    world->mute = ID_A;
}

static void has_no_network(struct world *world)
{
    set_setting(world, "service_network", "");
}

static void hosts_lack_dig(struct world *world)
{
    world->host_response = "{\"program:dig\":false,\":system\":\"rocky rhel fedora\"}";
}

static void hosts_have_sshd(struct world *world)
{
    world->host_response = "{\"port:22:\":true}";
}

static void hosts_have_podman(struct world *world)
{
    ask(world, "PATCH", V1 "/machines",
        "[{\"op\":\"add\",\"path\":\"/" ID_A "/metadata/podman\",\"value\":{\"value\":\"5.4.2\"}},"
        " {\"op\":\"add\",\"path\":\"/" ID_B "/metadata/podman\",\"value\":{\"value\":\"5.4.2\"}}]");
    assert_true(world->status < 300);
    world->host_response = "{}";
}

static void set_credential(struct world *world, const char *name, const char *value)
{
    Fleet__SetCredential set = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    set.name = (char *)name;
    set.value = (ProtobufCBinaryData){.len = strlen(value), .data = (uint8_t *)value};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &set;
    world_apply(world, &command);
}

static void has_removed_key(struct world *world)
{
    Fleet__RemoveCredential remove = FLEET__REMOVE_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    set_credential(world, "key", "v");
    remove.name = (char *)"key";
    command.body_case = FLEET__COMMAND__BODY_REMOVE_CREDENTIAL;
    command.remove_credential = &remove;
    world_apply(world, &command);
}

static void has_equal_keys(struct world *world)
{
    set_credential(world, "key", "v");
    set_credential(world, "qa-key", "v");
}

/* clang-format off */
static const struct fault faults[] = {
    {"open-move", "RRRR-", X, STATE("x"), STATE("x") "Nice=1\n", .said = "is being moved", .prepare = is_moving},
    {"open-point", "RRRR-", X, STATE("x"), STATE("x") "Nice=1\n", .said = "is being updated in one stop", .prepare = is_updating},
    {"restore-point", "RR---", X, STATE("x"), STATE("x") "Nice=1\n" WITH_STATE, .said = "there can be no restore point", .prepare = is_restored},
    {"point-reach", "W----", X, STATE("x"), STATE("x") WITH_STATE "RollbackExclude=volume:y\n", .said = "matches no data"},
    {"migrated-data", "--RR-", X, STATE("x"), STATE("x") "Nice=1\n", .said = "may have migrated", .prepare = has_failed_update},
    {"moved-data", "--R--", X, STATE("x"), STATE("x old"), .said = "which has not moved to beta", .prepare = has_moved},
    {"absent-data", "--WR-", X, STATE("x"), STATE("x old"), .said = "/var/lib/old", .prepare = has_moved_back},
    {"stays-sticky", "--W--", X, STATE("x"), RUNS, .said = "is not sticky"},
    {"other-data", "--R--", X, STATE("x"), STATE("old"), .said = "would give it other data"},
    {"lost-additions", "--W--", X, STATE("x") MIRRORED, STATE("x"), .said = "its data loses its mirror"},
    {"other-form", "--RR-", X, RUNS FLEET "X-ComposeChecksum=1\nX-ComposeScheduled=yes\n", RUNS FLEET "X-ComposeChecksum=2\n", .said = "OnCalendar was added or removed"},
    {"sticky-order", "RRRRR", X, STATE("x"), STATE("x") FLEET "UpdateOrder=start-first\n", .said = "stop-first"},
    {"mirror", "RRW-R", X, STATE("x"), STATE("x") MIRRORED "FailoverMaxLossSec=1min\n", .said = "needs three voters"},
    {"global-template", "RRRR-", XS, REPLICAS, RUNS FLEET "Global=yes\n", .said = "cannot become global"},
    {"spare-machine", "R-W-R", XS, REPLICAS, REPLICAS "UpdateOrder=start-first\nConflicts=x@*\n", .said = "needs a machine without a replica"},
    {"replication", "W-W--", XS, REPLICAS, REPLICAS "ReplicatedState=yes\n", .said = "may share a machine"},
    {"machines", "RRRR-", X, RUNS, RUNS FLEET "MachineMetadata=role=none\n", .said = "no machine has"},
    {"instances", "R-W--", XS, REPLICAS, REPLICAS "Announce=6553%i\n", .said = "65536", .prepare = is_scaled_up},
    {"machine-of-cycle", "RRRRW", X, RUNS, RUNS FLEET "MachineOf=other.service\n", .said = "MachineOf forms a cycle",
     .other = RUNS FLEET "MachineOf=x.service\n"},
    {"lost-data", "RRRR-", X, RUNS, STATE("rows") "Type=oneshot\n", .said = "may have been on beta", .prepare = is_restored},
    {"needs", "RRW--", X, RUNS, RUNS FLEET "Needs=other.service\n", .said = "is not a job", .other = RUNS},
    {"needs-cycle", "RRRRW", X, RUNS FLEET "Announce=80\n", RUNS FLEET "Announce=80\nNeeds=other\n", .said = "Needs forms a cycle",
     .other = RUNS FLEET "Announce=81\nNeeds=x\n"},
    {"url-network", "RRRRR", X, RUNS, RUNS FLEET "Announce=80\nPublish=http://a.test\n", .said = "Publish= needs a service network", .prepare = has_no_network},
    {"urls", "RRRR-", X, RUNS, RUNS FLEET "Announce=80\nPublish=http://a.test\n", .said = "is taken by other.service",
     .other = RUNS FLEET "Announce=81\nPublish=http://a.test\n"},
    {"proxy-rules", "RRRR-", X, RUNS, RUNS FLEET "Announce=80\nPublish=http://a.test\nPublishAllow=192.0.2.1\n", .said = "would ignore this rule",
     .other = RUNS "LoadCredential=fleet.routes\n" FLEET "ProxyRules=password redirect\n"},
    {"entry-ports", "RRW--", X, RUNS, RUNS FLEET "Announce=2222\n", .said = "which the proxies need for Publish=tcp:// of other.service: add DynamicPort=yes",
     .other = RUNS FLEET "Announce=22\nPublish=tcp://a.test:2222\n"},
    {"passwords", "RRW-R", X, RUNS, RUNS FLEET "Announce=80\nPublish=http://a.test\nPublishPassword=staff\n", .said = "publish.password.staff"},
    {"lost-guards", "W-W--", X, RUNS FLEET "Announce=80\nPublish=http://a.test\nPublishAllow=192.0.2.1\n",
     RUNS FLEET "Announce=80\nPublish=http://a.test\n", .said = "removes the PublishAllow="},
    {"addon-version", "RR---", X, RUNS FLEET "AddOn=x 2\n", RUNS FLEET "AddOn=x 1\n", .said = "the older version 1"},
    {"takeover", "R----", X, STATE("x"), STATE("x") "Nice=1\n", .said = "has its data in /var/lib/x"},
    {"copy-urls", "R----", X, RUNS, RUNS FLEET "Announce=80\nPublish=http://a.test/api\n", .said = "the copy would get visitors of other.service",
     .other = RUNS FLEET "Announce=81\nPublish=http://a.test\n"},
    {"copy-secrets", "W----", X, RUNS, RUNS "LoadCredential=qa-key\n", .said = "qa-key equals key", .prepare = has_equal_keys,
     .other = RUNS "LoadCredential=key\n"},
    {"guarded-services", "RRRRW", X, RUNS, RUNS FLEET "Announce=other:80\n", .said = "visitors of its URL would reach both",
     .other = RUNS FLEET "Announce=81\nPublish=http://a.test\n"},
    {"shared-data", "RRRRW", X, RUNS, STATE("rows"), .said = "and both write to it", .other = STATE("rows")},
    {"other-services", "W-W--", X, RUNS, RUNS FLEET "Announce=other:80\n", .said = "clients of that name reach both",
     .other = RUNS FLEET "Announce=81\n"},
    {"foreign-names", "W-W--", X, RUNS, RUNS "Environment=PGHOST=other.fleet.internal\n", .said = "which leads to other.service",
     .other = RUNS FLEET "Announce=81\n"},
    {"left-data", "W-W--", X, RUNS, STATE("rows"), .said = "the destroyed other.service of application other",
     .prepare = has_destroyed_other, .other = STATE("rows")},
    {"shared-networks", "W-W--", X, CONTAINER("x", "x"), CONTAINER("x", "x\nNetwork=app.network"),
     .said = "shares the network app.network", .other = CONTAINER("other", "other\nNetwork=app.network")},
    {"same-credential", "W-W--", X, RUNS, RUNS "LoadCredential=key\n", .said = "shares the credential key",
     .other = RUNS "LoadCredential=key\n"},
    {"ties", "W-W--", X, RUNS, RUNS "Nice=1\n", .said = "other.service of application other (/other) restarts with it",
     .other = "[Unit]\nRequires=x.service\n" RUNS},
    {"schedule", "R-W--", "x.timer", "[Timer]\nOnCalendar=daily\n", "[Timer]\nOnCalendar=2001-01-01\n", .said = "2001"},
    {"in-place", "W-W--", X, RUNS, RUNS "Nice=1\n" FLEET "UpdateOrder=start-first\n", .said = "is updated in place", .prepare = has_only_its_machine},
    {"capacity", "RRRR-", X, RUNS, RUNS "Nice=1\n", .said = "all is full", .prepare = is_full},
    {"shared-port", "W-W--", XS, REPLICAS "Announce=80\n", REPLICAS "Announce=80\nLabels=a=b\n", .said = "share port 80", .prepare = shares_its_port},
    {"global-ports", "W-W--", X, RUNS FLEET "Global=yes\n", RUNS FLEET "Global=yes\nAnnounce=80\n", .said = "starts there anyway",
     .other = RUNS FLEET "Announce=80\n"},
    {"overfills", "W-W--", X, RUNS, RUNS "MemoryMax=2G\n", .said = "overfills alpha"},
    {"foreign-data", "W-W--", X, RUNS, STATE("rows") "Type=oneshot\n" FLEET "MachineID=beta\n", .said = "has the data of other.service",
     .other = STATE("rows")},
    {"found-data", "W----", X, STATE("x"), STATE("x rows"), .said = "/var/lib/rows already has data on beta", .prepare = has_host_that_tells},
    {"second-writers", "W-W--", X, RUNS, STATE("rows"), .said = "also writes to /var/lib/rows"},
    {"renamed-data", "W-W--", X, STATE("x"), STATE("old"), .said = "uses /var/lib/old instead of /var/lib/x, and fleet copies"},
    {"container-names", "W-W--", X, CONTAINER("x", "two"), CONTAINER("x", "one"), .said = "the same ContainerName= as other.service",
     .other = CONTAINER("other", "one")},
    {"credentials", "R-RR-", X, RUNS, RUNS "LoadCredential=key\n", .said = "credential key", .prepare = has_removed_key},
    {"programs", "R----", X, RUNS, RUNS FLEET "RequiresProgram=dig bind9-dnsutils fedora:bind-utils\nMachineMetadata=hostname=alpha\n",
     .said = "alpha lacks dig (there: dnf install bind-utils)", .prepare = hosts_lack_dig},
    {"free-ports", "R----", X, RUNS, RUNS FLEET "Announce=2200\nPublish=tcp://a.test:22\n", .said = "another program listens on that port on alpha, beta",
     .prepare = hosts_have_sshd},
    {"missing-needs", "W-W--", X, RUNS, RUNS FLEET "Needs=nothing\n", .said = "no stored unit"},
    {"service-network", "W----", X, RUNS, RUNS FLEET "Announce=80\nDynamicPort=yes\n", .said = "only in SRV records", .prepare = has_no_network},
    {"older-proxy", "W----", X, CONTAINER("x", "x"), CONTAINER("x", "x") FLEET "RestrictServices=yes\n", .said = "proxies are older",
     .other = RUNS "LoadCredential=fleet.routes\n" FLEET "AddOn=publish 1\n"},
    {"mirror-advice", "W----", X, STATE("x"), STATE("x") "WatchdogSec=5\n" MIRRORED, .said = "longer than WatchdogSec= allows"},
    {"tcp-advice", "W----", X, RUNS, RUNS FLEET "Announce=22\nPublish=tcp://a.test:2222\n", .said = "tcp://a.test:2222 is open to the internet",
     .prepare = hosts_have_sshd},
    {"moving-port", "W----", X, CONTAINER("x", "x\nVolume=d:/d"), CONTAINER("x", "x\nVolume=d:/d\nPublishPort=2222:22") MIRRORED, .said = "Publish=tcp://NAME:2222",
     .prepare = hosts_have_podman},
    {"state-advice", "W----", XS, REPLICAS, STATE("x") FLEET "Replicas=2\n", .said = "instances on one machine share"},
    {"loose-data", "W----", X, RUNS, RUNS "ReadWritePaths=-/var/lib/redis\n", .said = "/var/lib/redis stays behind"},
};
/* clang-format on */

/* These checks need two changes at once, or a change without a rollout. */
static bool has_twin(const struct fault *fault)
{
    return streq(fault->check, "second-writers");
}

static bool is_at_once(const struct fault *fault)
{
    return streq(fault->check, "overfills");
}

static void prepare(struct world *world, const struct fault *fault, enum change_way way)
{
    const char *first = unit_name_is_template(fault->unit) ? "x@1.service" : fault->unit;

    world->booted_wall_ms = UINT64_C(1700000000000);
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    set_setting(world, "sticky_state", "yes");
    set_setting(world, "service_network", "10.96.0.0/16");
    if (fault->other != NULL) {
        store(world, "other.service", fault->other);
        has_started(world, "other.service");
    }
    for (size_t i = 0; i < 1u + has_twin(fault); i++) {
        store(world, i == 0 ? fault->unit : "x2.service", fault->bad);
        store(world, i == 0 ? fault->unit : "x2.service", fault->good);
    }
    if (!registry_unit(world->registry, first)->requirements->global)
        has_started(world, first);
    if (fault->prepare != NULL)
        fault->prepare(world);
    if (way == WAY_STORED && registry_open_points(world->registry) == NULL) /* That refuses any file. */
        store(world, fault->unit, fault->bad);
}

/* The ways without a request. Returns whether the change is refused, and sets what was said. */
static bool check_in_leader(struct world *world, const struct fault *fault, enum change_way way, char **ret)
{
    _cleanup_(changes_done) struct unit_changes changes;
    struct err err = {0};
    int r;

    changes_init(&changes, way, world->registry, &world->scheduler, 1);
    if (way == WAY_STORED)
        changes_add_stored(&changes, registry_unit(world->registry, fault->unit));
    else
        changes_add_rollback(&changes, fault->unit, 0);
    assert_int_equal(changes.count, 1);
    if (way < WAY_ROLLBACK)
        changes.items[0].back_to = NULL;
    r = changes_check(&changes, &err);
    if (way == WAY_STORED && r == 0)
        r = check_fit(world->registry, &world->scheduler, changes.items[0].before, &err);
    *ret = r < 0 ? xstrdup(err.text) : strlist_join(&changes.items[0].warnings, "\n");
    return r < 0;
}

static bool check_by_request(struct world *world, const struct fault *fault, enum change_way way, char **ret)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/units/%s", fault->unit);
    const bool is_copy = str_has_prefix(fault->check, "copy-");
    json_t *units = json_array();

    for (size_t i = 0; i < 1u + has_twin(fault); i++) {
        const char *name = i == 0 ? fault->unit : "x2.service";

        json_array_append_new(units, way == WAY_ROLLBACK ? json_string(name)
                                                         : json_pack("{s:s, s:b, s:o}", "name", name, "apply",
                                                                     1, "options", options_of(fault->bad)));
    }
    if (way == WAY_POST && (is_copy || streq(fault->check, "takeover")))
        json_object_set_new(json_array_get(units, 0), "folder", json_integer(0));
    if (way == WAY_POST && is_copy)
        ask_json(world, "POST", V1 "/units",
                 json_pack("{s:O, s:[s], s:[s]}", "units", units, "folders", "/other/qa", "origins",
                           "h:/other as qa"));
    else if (way == WAY_POST)
        ask_json(world, "POST", V1 "/units",
                 json_pack("{s:O, s:[s], s:b}", "units", units, "folders", "/new", "allAtOnce",
                           is_at_once(fault)));
    else if (way == WAY_ROLLBACK)
        ask_json(world, "POST", V1 "/rollouts",
                 json_pack("{s:s, s:b, s:O, s:b}", "action", "rollback", "warnings", 1, "units", units,
                           "force", streq(fault->check, "renamed-data")));
    else
        ask_json(world, "PUT", path,
                 json_pack("{s:s, s:o}", "desiredState",
                           strstr(fault->bad, "Global") != NULL ? "" : "launched", "options",
                           options_of(fault->bad)));
    json_decref(units);
    *ret = xstrdup(world->body ?: "");
    return world->status >= 300;
}

/* Returns whether the way has the expected verdict. */
static bool walk(const struct fault *fault, enum change_way way)
{
    _cleanup_(freep) char *said = NULL;
    /* A request would have to upload the file of the network. */
    const bool is_request = way < WAY_AUTOMATIC && !streq(fault->check, "shared-networks");
    void *world;
    uint64_t version;
    bool is_refused;
    char verdict;

    world_setup_newest(&world);
    prepare(world, fault, way);
    version = registry_version(((struct world *)world)->registry);
    is_refused = (is_request ? check_by_request : check_in_leader)(world, fault, way, &said);
    if (is_request)
        assert_int_equal(registry_version(((struct world *)world)->registry) == version, is_refused);
    world_teardown(&world);
    verdict = (char)(strstr(said, fault->said) == NULL ? '-' : is_refused ? 'R' : 'W');
    if (verdict != fault->verdicts[way])
        print_error("%s, way %d: %c instead of %c: %s\n", fault->check, way, verdict, fault->verdicts[way],
                    said);
    return verdict == fault->verdicts[way];
}

static void every_check_meets_its_fault_on_every_way(void **state)
{
    unsigned wrong = 0;

    assert_null(check_row(ARRAY_SIZE(faults)));
    for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
        assert_non_null(check_row(i));
        assert_string_equal(check_row(i)->name, faults[i].check);
        for (enum change_way way = 0; way < WAY_COUNT; way++)
            wrong += !walk(&faults[i], way);
    }
    assert_int_equal(wrong, 0);
}

/* The table's faults of these two rows are not those that depend on the cluster. */
static void a_stored_unit_is_unfit_for_too_few_machines_or_no_network(void **state)
{
    struct world *world = *state;
    struct err err = {0};

    store(world, XS, STATE("x") FLEET "Replicas=9\nReplicatedState=yes\nMaxPer=machine=1\n");
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" XS "\",\"replicas\":9}]}");
    assert_int_equal(check_fit(world->registry, &world->scheduler, registry_unit(world->registry, XS), &err),
                     -EINVAL);
    assert_non_null(strstr(err.text, "it replicates its data on 9 machines"));

    store(world, X, CONTAINER("x", "x") FLEET "Needs=db\nRestrictServices=yes\n");
    set_setting(world, "service_network", "10.96.0.0/16");
    assert_int_equal(check_fit(world->registry, &world->scheduler, registry_unit(world->registry, X), &err),
                     0);
    has_no_network(world);
    assert_int_equal(check_fit(world->registry, &world->scheduler, registry_unit(world->registry, X), &err),
                     -EINVAL);
    assert_non_null(strstr(err.text, "needs a service network"));
}

static void applies(struct world *world, const char *name, const char *text, unsigned status)
{
    ask_json(world, "POST", V1 "/units",
             json_pack("{s:[{s:s, s:b, s:s, s:o}]}", "units", "name", name, "apply", 1, "desiredState",
                       "launched", "options", options_of(text)));
    assert_int_equal(world->status, status);
}

#define SITE(url) RUNS FLEET "Announce=80\nPublish=" url "\n"
#define VISITORS  "the copy would get visitors of "

/* The application shop has shop.service, and its copy pr-1 has pr-1-new.service. */
static const struct branch {
    const char *name, *original, *copy;
    unsigned status;
    const char *said; /* NULL: nothing about a copy. */
} branches[] = {
    {"its own name", SITE("http://shop.test"), SITE("http://pr-1.shop.test"), 200, NULL},
    {"a name that nobody has", SITE("http://shop.test"), SITE("http://12.shop.test"), 200, NULL},
    {"the same URL", SITE("http://shop.test"), SITE("http://shop.test"), 400,
     "it is taken by shop.service; give the copy its own name"},
    {"a path below", SITE("http://shop.test"), SITE("http://shop.test/api"), 400, VISITORS "shop.service"},
    {"a path above", SITE("http://shop.test/api"), SITE("http://SHOP.test"), 400, VISITORS},
    {"another scheme", SITE("https://shop.test"), SITE("http://shop.test/api"), 400, VISITORS},
    {"its second URL", SITE("http://shop.test"), SITE("http://pr-1.test\nPublish=http://shop.test/a"), 400,
     VISITORS},
    {"a redirect", SITE("http://shop.test/a"), SITE("http://pr-1.test\nPublishRedirect=shop.test"), 400,
     VISITORS},
    {"the name of a redirect", SITE("http://shop.test\nPublishRedirect=www"), SITE("http://www.shop.test/a"),
     400, VISITORS},
    {"a name of a wildcard", SITE("http://*.shop.test"), SITE("http://api.shop.test"), 400, VISITORS},
    {"its own name below a wildcard", SITE("http://*.shop.test"), SITE("http://api-pr-1.shop.test"), 200,
     NULL},
    {"the name of another copy", SITE("http://*.shop.test"), SITE("http://pr-12.shop.test"), 400, VISITORS},
    {"its name in the domain", SITE("http://shop.pr-1"), SITE("http://shop.pr-1/api"), 400, VISITORS},
    {"its name as the path", SITE("http://shop.test"), SITE("http://shop.test/pr-1"), 400, VISITORS},
    {"the name of the original", SITE("http://pr-1.test"), SITE("http://pr-1.test/api"), 400, VISITORS},
    {"a TCP port", SITE("tcp://git.test:2222"), SITE("tcp://pr-1.test:2222"), 400,
     "by shop.service; give the copy its own port"},
    {"the name of a TCP port", SITE("tcp://git.test:2222"), SITE("tcp://git.test:2223"), 400, VISITORS},
    {"its own TCP port", SITE("tcp://git.test:2222"), SITE("tcp://pr-1.test:2223"), 200, NULL},
    {"a service", RUNS FLEET "Announce=25\n", RUNS FLEET "Announce=25\nServiceAlias=shop\n", 400,
     "the copy would join the service shop of shop.service"},
    {"a secret under another name", RUNS "LoadCredential=key\n", RUNS "LoadCredential=pr-1-equal\n", 200,
     "the copy has secrets of its original (pr-1-equal equals key)"},
    {"the secret of a job", RUNS "Type=oneshot\nLoadCredential=key\n" FLEET "RunOnce=yes\n",
     RUNS "LoadCredential=pr-1-equal\n", 200, "pr-1-equal equals key"},
    {"its own secret", RUNS "LoadCredential=key\n", RUNS "LoadCredential=pr-1-other\n", 200, NULL},
    {"a secret that the original does not use", RUNS, RUNS "LoadCredential=pr-1-equal\n", 200, NULL},
};

static void apply_directory(struct world *world, bool is_copy, const char *text, bool is_forced)
{
    ask_json(world, "POST", V1 "/units",
             json_pack("{s:[{s:s, s:b, s:s, s:i, s:o}], s:[s], s:[s], s:b}", "units", "name",
                       is_copy ? "pr-1-new.service" : "shop.service", "apply", 1, "desiredState", "launched",
                       "folder", 0, "options", options_of(text), "folders",
                       is_copy ? "./shop/pr-1" : "./shop", "origins",
                       is_copy ? "ci:/job/shop as pr-1" : "desk:/shop", "allowSharing", is_forced));
}

static void try_branch(struct world *world, const struct branch *branch)
{
    _cleanup_(freep) char *edited = xasprintf("%s[Service]\nNice=1\n", branch->copy);
    uint64_t version;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    set_setting(world, "service_network", "10.96.0.0/16");
    world->host_response = "{}"; /* No other program has a TCP port. */
    set_credential(world, "key", "v");
    set_credential(world, "pr-1-equal", "v");
    set_credential(world, "pr-1-other", "w");
    apply_directory(world, false, branch->original, false);
    assert_int_equal(world->status, 200);

    version = registry_version(world->registry);
    apply_directory(world, true, branch->copy, false);
    if (world->status != branch->status ||
        (strstr(world->body, branch->said ?: "the copy") != NULL) != (branch->said != NULL))
        fail_msg("%s: %u %s", branch->name, world->status, world->body);
    assert_int_equal(registry_version(world->registry) == version, branch->status != 200);
    if (strstr(world->body, "--force") == NULL)
        return;

    /* The remedy works, and is needed only once. */
    apply_directory(world, true, branch->copy, true);
    assert_int_equal(world->status, 200);
    assert_has(world, branch->said);
    apply_directory(world, true, edited, false);
    assert_int_equal(world->status, 200);
}

static void a_copy_shares_nothing_without_a_word(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(branches); i++) {
        void *world;

        world_setup_newest(&world);
        try_branch(world, &branches[i]);
        world_teardown(&world);
    }
}

static void a_stored_cycle_refuses_no_stop(void **state)
{
    static const char *const members[] = {"\"restart\":true", "\"stop\":true",
                                          "\"desiredState\":\"launched\"", "\"desiredState\":\"inactive\""};
    struct world *world = *state;

    store(world, X, RUNS FLEET "Announce=80\nNeeds=other\nMachineOf=other.service\n");
    store(world, "other.service", RUNS FLEET "Announce=81\nNeeds=x\nMachineOf=x.service\n");
    applies(world, X, RUNS FLEET "Announce=80\nNeeds=other\nMachineOf=other.service\n", 200);
    for (size_t i = 0; i < ARRAY_SIZE(members); i++) {
        _cleanup_(freep) char *body = xasprintf("{\"units\":[{\"name\":\"" X "\",%s}]}", members[i]);

        ask(world, "POST", V1 "/units", body);
        assert_int_equal(world->status, 200);
    }
}

static void a_revision_that_waits_for_its_rollout_counts_in_a_cycle(void **state)
{
    struct world *world = *state;

    applies(world, X, RUNS, 200);
    applies(world, X, RUNS FLEET "MachineOf=other.service\n", 200);
    assert_int_equal(registry_unit(world->registry, X)->requirements->machine_of.count, 0);
    applies(world, "other.service", RUNS FLEET "MachineOf=x.service\n", 400);
}

static void replicas_form_no_cycle(void **state)
{
    struct world *world = *state;

    applies(world, XS, REPLICAS "MachineOf=y@%i.service\n", 200);
    applies(world, "y@.service", REPLICAS "MachineOf=x@%i.service\n", 400);
    assert_has(world, "y@1.service waits for x@1.service for y@1.service");
}

static void a_port_with_a_specifier_hides_no_cycle(void **state)
{
    struct world *world = *state;

    applies(world, XS, REPLICAS "Announce=80%i\n", 200);
    applies(world, XS, REPLICAS "Announce=80%i\nNeeds=y\n", 200);
    applies(world, "y.service", RUNS FLEET "Announce=81\nNeeds=x\n", 400);
    assert_has(world, "y waits for x for y");
    applies(world, "y@.service", REPLICAS "Announce=81%i\nNeeds=x\n", 400);
    assert_has(world, "y waits for x for y");
}

static void a_mirror_that_cannot_work_is_refused(void **state)
{
    struct world *world = *state;

    set_setting(world, "sticky_state", "yes");
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    applies(world, X, STATE("x") MIRRORED, 400);
    assert_has(world, "a mirror needs two machines that fit the unit, and there is only one");
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    add_machine(world, "cccccccccccccccccccccccccccccccc", "gamma", "10.0.0.3", 3);
    applies(world, X, RUNS MIRRORED, 400);
    assert_has(world, "needs a sticky unit: give it a StateDirectory= or a named volume");
    applies(world, X, STATE("x") MIRRORED "FailoverMaxLossSec=45s\n", 400);
    assert_has(world, "FailoverMaxLossSec=45s cannot be kept");
    applies(world, X, STATE("x") MIRRORED "FailoverMaxLossSec=1min\n", 200);
    assert_has(world,
               "loses the writes of up to 1min; and the unit stops, with those tied to it, while its host "
               "reaches no leader for 9s");
    applies(world, "y.service", RUNS "TimeoutStopSec=30\n" FLEET "MachineOf=" X "\n", 400);
    assert_has(world, "FailoverMaxLossSec=1min cannot be kept");
    applies(world, "slow.service", STATE("x/logs") "TimeoutStopSec=30\n", 200);
    assert_has(world,
               "slow.service shares the lease of x.service, so FailoverMaxLossSec=1min cannot be kept");
    applies(world, "all.service", RUNS "ReadWritePaths=-/var/lib/x/\n" FLEET "Global=yes\n", 200);
    assert_has(world, "cannot have its lease, because it is global");
    applies(world, "pinned.service", RUNS "BindPaths=%S/x:/mnt\n" FLEET "MachineID=" ID_A "\n", 200);
    assert_has(world, "stays behind in a failover, because it has MachineID=");
}

static void an_unused_home_does_not_hide_older_data(void **state)
{
    struct world *world = *state;

    set_setting(world, "sticky_state", "yes");
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    applies(world, "other.service", STATE("rows"), 200);
    place(world, "other.service", ID_A);
    applies(world, X, STATE("rows") FLEET "MachineID=beta\n", 200);
    place(world, X, ID_B);
    ask(world, "DELETE", V1 "/units/" X, NULL);
    assert_int_equal(registry_recorded_home(world->registry, X)->stage, HOME_NEW);
    applies(world, X, STATE("rows"), 200);
    assert_has(world, "has the data of other.service on alpha");
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_check_meets_its_fault_on_every_way),
        cmocka_unit_test(a_copy_shares_nothing_without_a_word),
        NEWEST(a_stored_unit_is_unfit_for_too_few_machines_or_no_network),
        NEWEST(a_stored_cycle_refuses_no_stop),
        NEWEST(a_revision_that_waits_for_its_rollout_counts_in_a_cycle),
        NEWEST(replicas_form_no_cycle),
        NEWEST(a_port_with_a_specifier_hides_no_cycle),
        NEWEST(a_mirror_that_cannot_work_is_refused),
        NEWEST(an_unused_home_does_not_hide_older_data),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
