/* SPDX-License-Identifier: Apache-2.0 */
/* Cost follows change: a change takes about as many steps (steps.h) in a large cluster as in a small one.
 *
 * With FLEET_TEST_MACHINES=5000, the program instead prints the processor time in a cluster of that size. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/discovery/pings.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "fleetd/scheduler/scenarios/scenario.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/unit/support/steps.h"

#define TTL_MS  10000u
#define REPEATS 10u
#define SERVICE "[Service]\nExecStart=/bin/sleep inf\n[X-Fleet]\n"
#define JOB     "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"

/* A registry and a scheduler, with machines that start at once what they are assigned. */
struct cluster {
    struct registry *registry;
    struct scheduler *scheduler;
    struct effects effects; /* Those that are yet to be carried out. */
    uint64_t now_ms;
    size_t machine_count, silent_count; /* The first machines are silent. */
    size_t placements;
    uint64_t schedule_ms; /* How long a Schedule command takes. */
    double longest_ms;    /* Processor time of one call. */
    double call_ms;
    uint64_t most_steps, call_steps; /* The same in steps. */
};

static double processor_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return 1e3 * (double)now.tv_sec + 1e-6 * (double)now.tv_nsec;
}

/* The leader's loop could do something else now. */
static void end_call(struct cluster *c)
{
    const double now_ms = processor_ms();

    c->longest_ms = now_ms - c->call_ms > c->longest_ms ? now_ms - c->call_ms : c->longest_ms;
    c->call_ms = now_ms;
    c->most_steps = steps - c->call_steps > c->most_steps ? steps - c->call_steps : c->most_steps;
    c->call_steps = steps;
}

static const char *id_of(size_t machine)
{
    static char id[MACHINE_ID_SIZE];

    snprintf(id, sizeof id, "%08x%024zx", (unsigned)(machine * 2654435761u), machine + 1);
    return id;
}

static uint64_t session_of(const char *id)
{
    return strtoull(id + 8, NULL, 16);
}

/* ---- effects ---- */

static void apply(struct cluster *c, Fleet__Command *command)
{
    _cleanup_(registry_changes_done) struct registry_changes changes = {0};
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    registry_apply(c->registry, bytes, size);
    scheduler_registry_touched(c->scheduler);
    registry_changes_take(c->registry, &changes);
    scheduler_registry_changed(c->scheduler, &changes, c->now_ms, &c->effects);
}

/* The machine has carried out what it is to have of the unit. */
static void describe(const struct cluster *c, const char *id, const struct registry_unit *unit,
                     const char *state, Fleet__UnitReport *message)
{
    struct scheduler_part part;

    scheduler_part(c->scheduler, id, unit, &part);
    message->active_state = (char *)(unit->requirements->job.run_once ? "activating" : state);
    message->result = (char *)"done";
    message->hash = (char *)part.hash;
    message->generation = message->asked = part.generation;
    message->launched = true;
}

static void report(struct cluster *c, const char *id, const char *name, const char *state,
                   uint64_t after_share)
{
    const struct registry_unit *unit = registry_unit(c->registry, name);
    Fleet__UnitReport message = FLEET__UNIT_REPORT__INIT, *list[] = {&message};
    _cleanup_(freep) char *hash = NULL; /* It may be that of the report which this one replaces. */

    message.name = (char *)name;
    message.gone = state == NULL;
    message.after_share = after_share;
    if (state != NULL && unit != NULL)
        describe(c, id, unit, state, &message);
    hash = xstrdup(message.hash);
    message.hash = hash;
    scheduler_session_report(c->scheduler, id, session_of(id), list, 1, c->now_ms, &c->effects);
}

static void carry_out(struct cluster *c, struct effect *effect)
{
    if (effect->kind == EFFECT_PROPOSE) {
        if (effect->proposal == PROPOSAL_SCHEDULE) {
            c->placements += effect->command->schedule->n_placements;
            c->now_ms += c->schedule_ms;
        }
        apply(c, effect->command);
        if (effect->proposal != PROPOSAL_MACHINES)
            scheduler_proposal_done(c->scheduler, effect->proposal, 1, true, c->now_ms, &c->effects);
    }
    if (effect->kind != EFFECT_SHARE || session_of(effect->machine_id) <= c->silent_count)
        return;
    for (size_t i = 0; i < effect->removed.count; i++)
        report(c, effect->machine_id, effect->removed.items[i], NULL, effect->share_number + 1);
    for (size_t i = 0; i < effect->names.count; i++)
        report(c, effect->machine_id, effect->names.items[i], "active", effect->share_number + 1);
}

static void settle(struct cluster *c)
{
    for (unsigned round = 0; c->effects.count > 0 || scheduler_deadline_ms(c->scheduler) <= c->now_ms;
         round++) {
        _cleanup_(effects_done) struct effects effects = c->effects;

        assert_in_range(round, 0, 100000);
        end_call(c);
        c->effects = (struct effects){0};
        if (effects.count == 0)
            scheduler_tick(c->scheduler, c->now_ms, &c->effects);
        for (size_t i = 0; i < effects.count; i++) {
            carry_out(c, &effects.items[i]);
            if (effects.items[i].kind == EFFECT_PROPOSE || effects.items[i].kind == EFFECT_SHARE)
                end_call(c);
        }
    }
}

static void advance(struct cluster *c, unsigned seconds)
{
    for (unsigned i = 1; i <= 10 * seconds; i++) {
        c->now_ms += 100;
        for (size_t m = c->silent_count; m < c->machine_count && i % 10 == 0; m++)
            scheduler_session_heard(c->scheduler, id_of(m), m + 1, c->now_ms);
        settle(c);
    }
}

/* ---- what users and machines do ---- */

static void report_capacity(struct cluster *c, size_t machine, uint64_t other_mib)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;

    capacity.installed_memory = capacity.memory = (8 + machine % 3 * 4) << 30;
    capacity.other_memory = other_mib << 20;
    capacity.cpu = 3200;
    scheduler_set_capacity(c->scheduler, id_of(machine), &capacity, c->now_ms, &c->effects);
}

static void open_session(struct cluster *c, size_t machine)
{
    report_capacity(c, machine, 500 + machine % 97);
    scheduler_session_open(c->scheduler, id_of(machine), machine + 1, NULL, 0, false, false, c->now_ms,
                           &c->effects);
    settle(c);
}

/* The machine calls a new leader, and runs the units that the registry has for it. */
static void reopen_session(struct cluster *c, size_t machine)
{
    const char *const keys[] = {[INDEX_GLOBAL] = "", [INDEX_ON_MACHINE] = id_of(machine)};
    Fleet__UnitReport messages[100], *list[ARRAY_SIZE(messages)];
    const struct registry_unit *unit;
    size_t count = 0;

    for (enum registry_index index = 0; index < ARRAY_SIZE(keys); index++) {
        if (keys[index] == NULL)
            continue;
        REGISTRY_FOREACH (unit, c->registry, index, keys[index]) {
            assert_in_range(count, 0, ARRAY_SIZE(messages) - 1);
            fleet__unit_report__init(list[count] = &messages[count]);
            messages[count].name = unit->name;
            describe(c, id_of(machine), unit, "active", &messages[count++]);
        }
    }
    report_capacity(c, machine, 500 + machine % 97);
    scheduler_session_open(c->scheduler, id_of(machine), machine + 1, list, count, false, false, c->now_ms,
                           &c->effects);
    settle(c);
}

static void register_machine(struct cluster *c, size_t machine, const char *boot_id)
{
    _cleanup_(freep) char *hostname = xasprintf("host%zu", machine), *zone = xasprintf("z%zu", machine % 3);
    Fleet__Label label = FLEET__LABEL__INIT, *labels[] = {&label};
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    label.key = (char *)"zone";
    label.value = zone;
    body.machine_id = (char *)id_of(machine);
    body.hostname = hostname;
    body.metadata = labels;
    body.n_metadata = 1;
    body.level = FEATURE_LEVEL;
    body.boot_id = (char *)boot_id;
    body.joins = registry_machine(c->registry, id_of(machine)) == NULL;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    apply(c, &command);
    open_session(c, machine);
}

static void join(struct cluster *c)
{
    register_machine(c, c->machine_count++, "11111111111111111111111111111111");
}

/* Starts the units PREFIX@N.service for 'count' numbers N; without a text, destroys them. */
static void change_units(struct cluster *c, const char *prefix, size_t first, size_t count, const char *text)
{
    _cleanup_(freep) Fleet__UnitChange *changes = xcalloc(count, sizeof *changes),
                                       **list = xcalloc(count, sizeof(void *));
    _cleanup_(strlist_done) struct strlist names = {0};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    for (size_t i = 0; i < count; i++) {
        strlist_take(&names, xasprintf("%s@%zu.service", prefix, first + i));
        fleet__unit_change__init(list[i] = &changes[i]);
        changes[i].name = names.items[i];
        changes[i].destroy = text == NULL;
        changes[i].has_text = text != NULL;
        changes[i].text = (ProtobufCBinaryData){text != NULL ? strlen(text) : 0, (uint8_t *)text};
        changes[i].desired = text != NULL ? FLEET__DESIRED_STATE__DESIRED_LAUNCHED : 0;
    }
    body.changes = list;
    body.n_changes = count;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    apply(c, &command);
    settle(c);
}

static void apply_template(struct cluster *c, const char *name, const char *text, unsigned replicas)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)name;
    change.has_text = change.roll = true;
    change.text = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    change.file_replicas = replicas > 0 ? replicas + 1 : 0;
    change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    apply(c, &command);
    settle(c);
}

/* Of the first 'count' machines. */
static void set_availability(struct cluster *c, size_t count, Fleet__Availability availability)
{
    _cleanup_(freep) Fleet__MachineChange *changes = xcalloc(count, sizeof *changes),
                                          **list = xcalloc(count, sizeof(void *));
    _cleanup_(strlist_done) struct strlist ids = {0};
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    for (size_t i = 0; i < count; i++) {
        strlist_add(&ids, id_of(i));
        fleet__machine_change__init(list[i] = &changes[i]);
        changes[i].machine_id = ids.items[i];
        changes[i].availability = availability;
    }
    body.changes = list;
    body.n_changes = count;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    apply(c, &command);
    settle(c);
}

static void drain(struct cluster *c, size_t count)
{
    set_availability(c, count, FLEET__AVAILABILITY__AVAILABILITY_DRAINING);
}

static void queue_reboots(struct cluster *c, size_t count, unsigned parallel)
{
    _cleanup_(strlist_done) struct strlist ids = {0};
    Fleet__ChangeReboots body = FLEET__CHANGE_REBOOTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    for (size_t i = 0; i < count; i++)
        strlist_add(&ids, id_of(i));
    body.action = FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE;
    body.machine_ids = ids.items;
    body.n_machine_ids = count;
    body.parallel = parallel;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &body;
    apply(c, &command);
    settle(c);
}

/* A second of the rolling reboot. Machines boot at once. */
static void drive_reboots(struct cluster *c)
{
    const Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;
    struct reboot_orders orders;

    scheduler_drive_reboots(c->scheduler, &(struct reboot_consensus){.leader = ""}, c->now_ms, &orders,
                            &c->effects);
    settle(c);
    for (size_t i = 0; i < orders.machine_ids.count; i++) {
        register_machine(c, session_of(orders.machine_ids.items[i]) - 1, "22222222222222222222222222222222");
        scheduler_set_health(c->scheduler, orders.machine_ids.items[i], &health);
    }
    strlist_done(&orders.machine_ids);
    advance(c, 1);
}

static void begin_cluster(struct cluster *c, size_t machines)
{
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    *c = (struct cluster){.registry = registry_new(), .now_ms = 1000000, .call_ms = processor_ms()};
    c->scheduler = scheduler_new(c->registry, TTL_MS);
    level.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    apply(c, &command);
    scheduler_lead(c->scheduler, 1, c->now_ms, &c->effects);
    while (c->machine_count < machines)
        join(c);
}

static void end_cluster(struct cluster *c)
{
    scheduler_free(c->scheduler);
    registry_free(c->registry);
}

/* ---- the kinds of units ---- */

static const struct kind {
    const char *name, *text;
    bool waits;
} kinds[] = {
    {"plain", SERVICE, false},
    {"reserving", SERVICE "ReserveMemory=100M\nReserveCPU=10%\n", false},
    {"metadata", SERVICE "MachineMetadata=zone=z1\n", false},
    {"conflicts", SERVICE "Conflicts=%p@*\n", false},
    {"spread", SERVICE "MaxPer=machine=1\nSpreadBy=zone\nReserveMemory=50M\n", false},
    {"gathered", SERVICE "GatherBy=zone\n", false},
    {"announcing", SERVICE "Announce=http:2%i\n", false},
    {"pinned", SERVICE "MachineID=host%i\n", false},
    {"following", SERVICE "MachineOf=plain0@%i.service\n", false},
    {"leased", SERVICE "OnDisconnect=stop\n", false},
    {"job", JOB "ReserveMemory=10M\n", false},
    {"nowhere", SERVICE "MachineMetadata=zone=none\n", true},
    {"large", SERVICE "ReserveMemory=100G\n", true},
    {"strayed", SERVICE "MachineID=%p-%i\n", true},
    {"queued", JOB "MachineMetadata=zone=none\n", true},
};

/* Gives the cluster two units of each kind for each machine, as instances of templates of this size. */
static void add_kind(struct cluster *c, const struct kind *kind, size_t size)
{
    const size_t before = c->placements;

    for (size_t i = 0; i < 2 * c->machine_count / size; i++) {
        _cleanup_(freep) char *prefix = xasprintf("%s%zu", kind->name, i);

        change_units(c, prefix, 0, size, kind->text);
    }
    if (kind->waits)
        assert_int_equal(c->placements, before);
    else if (!streq(kind->name, "announcing")) /* Its ports are used up in a small cluster. */
        assert_int_equal(c->placements - before, 2 * c->machine_count);
}

/* ---- the changes ---- */

static void start_units(struct cluster *c, const struct kind *kind, unsigned i)
{
    _cleanup_(freep) char *prefix = xasprintf("new-%s", kind->name),
                          *name = xasprintf("%s@%u.service", prefix, i);

    change_units(c, prefix, i, 1, kind->text);
    if (!streq(kind->name, "announcing"))
        assert_int_equal(registry_unit(c->registry, name)->target[0] == '\0', kind->waits);
}

static void destroy_unit(struct cluster *c, unsigned i)
{
    change_units(c, "reserving0", i, 1, NULL);
}

static void report_unit(struct cluster *c, unsigned i)
{
    report(c, registry_unit(c->registry, "plain1@0.service")->target, "plain1@0.service",
           i % 2 == 0 ? "inactive" : "active", 0);
    settle(c);
}

static void report_global(struct cluster *c, unsigned i)
{
    report(c, id_of(i), "global@0.service", "reloading", 0);
    settle(c);
}

static void send_heartbeat(struct cluster *c, unsigned i)
{
    scheduler_session_heard(c->scheduler, id_of(i), i + 1, c->now_ms);
    settle(c);
}

static void gain_memory(struct cluster *c, unsigned i)
{
    report_capacity(c, i, 100);
    settle(c);
}

static void ask_status(struct cluster *c, unsigned i)
{
    _cleanup_(freep) char *name = xasprintf("spread0@%u.service", i);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_new(c->scheduler, name);

    assert_int_equal(status->outcome, OUTCOME_ACTIVE);
}

static void start_template(struct cluster *c, unsigned i)
{
    _cleanup_(freep) char *name = xasprintf("app%u@.service", i);
    const size_t before = c->placements;

    apply_template(c, name, SERVICE "Replicas=3\n", 3);
    assert_int_equal(c->placements - before, 3);
}

static const struct change {
    const char *name;
    void (*make)(struct cluster *c, unsigned i);
} changes[] = {
    {"destroy", destroy_unit},     {"report", report_unit},      {"report of a global unit", report_global},
    {"heartbeat", send_heartbeat}, {"more memory", gain_memory}, {"status", ask_status},
    {"template", start_template},
};

#define CHANGES (ARRAY_SIZE(kinds) + ARRAY_SIZE(changes))

static const char *change_name(size_t change)
{
    return change < ARRAY_SIZE(kinds) ? kinds[change].name : changes[change - ARRAY_SIZE(kinds)].name;
}

static void make_change(struct cluster *c, size_t change, unsigned i)
{
    if (change < ARRAY_SIZE(kinds))
        start_units(c, &kinds[change], i);
    else
        changes[change - ARRAY_SIZE(kinds)].make(c, i);
}

struct costs {
    uint64_t filling; /* For each machine. */
    uint64_t changes[CHANGES];
};

static struct costs costs_of(size_t machines)
{
    struct costs costs;
    struct cluster c;
    uint64_t begin = steps;

    begin_cluster(&c, machines);
    change_units(&c, "global", 0, 1, SERVICE "Global=true\n");
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
        add_kind(&c, &kinds[i], 20);
    costs.filling = (steps - begin) / machines;
    advance(&c, 2);
    for (size_t change = 0; change < CHANGES; change++) {
        make_change(&c, change, REPEATS); /* The first one of a kind may look at each machine. */
        begin = steps;
        for (unsigned i = 0; i < REPEATS; i++)
            make_change(&c, change, i);
        costs.changes[change] = (steps - begin) / REPEATS;
    }
    end_cluster(&c);
    return costs;
}

/* Searches in sorted lists and heaps take some more steps. */
static void test_a_change_costs_the_same_in_a_large_cluster(void **state)
{
    const struct costs small = costs_of(40), large = costs_of(640);

    print_message("for each machine: %ju and %ju steps\n", (uintmax_t)small.filling,
                  (uintmax_t)large.filling);
    for (size_t i = 0; i < CHANGES; i++)
        print_message("%s: %ju and %ju steps\n", change_name(i), (uintmax_t)small.changes[i],
                      (uintmax_t)large.changes[i]);
    assert_in_range(large.filling, 1, 3 * small.filling);
    for (size_t i = 0; i < CHANGES; i++)
        assert_in_range(large.changes[i], 1, 2 * small.changes[i]);
}

/* Steps for each session of a new leader. In the meantime, units wait for leases and for their machines. */
static uint64_t session_cost(size_t machines, const char *text)
{
    struct cluster c;
    uint64_t begin, cost;

    begin_cluster(&c, machines);
    change_units(&c, "a", 0, 4 * machines, text);
    advance(&c, 2);
    scheduler_lead(c.scheduler, 2, c.now_ms, &c.effects);
    advance(&c, 2);
    for (size_t m = 0; m < machines / 2; m++)
        open_session(&c, m);
    begin = steps;
    for (size_t i = 0; i < REPEATS; i++)
        open_session(&c, machines / 2 + i);
    cost = (steps - begin) / REPEATS;
    end_cluster(&c);
    return cost;
}

static void test_a_session_costs_the_same_in_a_large_cluster(void **state)
{
    static const char *const texts[] = {SERVICE "MachineID=%p-%i\n", SERVICE "MachineOf=b@%i.service\n",
                                        SERVICE "OnDisconnect=stop\n"};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        const uint64_t small = session_cost(40, texts[i]), large = session_cost(320, texts[i]);

        print_message("%ju and %ju steps\n", (uintmax_t)small, (uintmax_t)large);
        assert_in_range(large, 1, 2 * small);
    }
}

/* The units of lost machines keep their previous copies for as long as the machines stay lost. */
static uint64_t start_cost_after_loss(size_t machines)
{
    struct cluster c;
    uint64_t begin, cost;

    begin_cluster(&c, machines);
    change_units(&c, "a", 0, 10 * machines, SERVICE);
    c.silent_count = machines / 5;
    advance(&c, 14);
    assert_int_equal(c.placements, 10 * (machines + c.silent_count));
    change_units(&c, "b", 0, 1, SERVICE); /* The first one may look at each machine. */
    begin = steps;
    change_units(&c, "b", 1, 1, SERVICE);
    cost = steps - begin;
    end_cluster(&c);
    return cost;
}

static void test_a_start_costs_the_same_after_a_large_loss(void **state)
{
    assert_in_range(start_cost_after_loss(200), 1, 2 * start_cost_after_loss(10));
}

/* ---- what has overloaded other schedulers ---- */

/* Each blocked unit reserves another amount, so no two are in one class. They are more than the planner has
 * rankings. */
static void add_blocked_units(struct cluster *c, const char *kind)
{
    scheduler_set_placing(c->scheduler, false, c->now_ms, &c->effects);
    for (size_t i = 0; i < 270; i++) {
        _cleanup_(freep) char *text = xasprintf("%sReserveMemory=%zuM\n", kind, 100000 + i);

        change_units(c, "blocked", i, 1, text);
    }
    scheduler_set_placing(c->scheduler, true, c->now_ms, &c->effects);
}

static void add_blocked_services(struct cluster *c)
{
    add_blocked_units(c, SERVICE);
}

static void add_blocked_jobs(struct cluster *c)
{
    add_blocked_units(c, JOB);
}

static void add_globals(struct cluster *c)
{
    change_units(c, "global", 0, 10, SERVICE "Global=true\nReserveMemory=10M\n");
}

static void add_crashing_units(struct cluster *c)
{
    change_units(c, "crashing", 0, 4 * c->machine_count, SERVICE "FailureLimitBurst=1000\n");
}

static void add_drained_machines(struct cluster *c)
{
    drain(c, c->machine_count / 2);
}

static void finish_new_drain(struct cluster *c)
{
    add_drained_machines(c);
    advance(c, 3);
}

static void start_plain_unit(struct cluster *c, unsigned i)
{
    start_units(c, &kinds[0], i);
}

static void break_session(struct cluster *c, unsigned i)
{
    scheduler_session_closed(c->scheduler, id_of(i), i + 1, c->now_ms, &c->effects);
    settle(c);
    open_session(c, i);
}

static void crash_unit(struct cluster *c, unsigned i)
{
    _cleanup_(freep) char *name = xasprintf("crashing@%u.service", i);

    report(c, registry_unit(c->registry, name)->target, name, "failed", 0);
    settle(c);
}

static const struct overload {
    const char *name;
    void (*prepare)(struct cluster *c);
    void (*make)(struct cluster *c, unsigned i);
} overloads[] = {
    {"a heartbeat beside blocked services", add_blocked_services, send_heartbeat},
    {"more memory beside blocked services", add_blocked_services, gain_memory},
    {"a destroyed unit beside blocked services", add_blocked_services, destroy_unit},
    {"a broken session beside blocked services", add_blocked_services, break_session},
    {"a start beside blocked jobs", add_blocked_jobs, start_plain_unit},
    {"a destroyed unit beside blocked jobs", add_blocked_jobs, destroy_unit},
    {"a broken session beside global units", add_globals, break_session},
    {"a start beside drained machines", finish_new_drain, start_plain_unit},
    {"a crash", add_crashing_units, crash_unit},
};

static uint64_t overload_cost(size_t machines, const struct overload *overload)
{
    struct cluster c;
    uint64_t begin, cost;

    begin_cluster(&c, machines);
    change_units(&c, "reserving0", 0, 2 * machines, SERVICE "ReserveMemory=100M\n");
    overload->prepare(&c);
    advance(&c, 2);
    overload->make(&c, REPEATS); /* The first one may look at each machine. */
    begin = steps;
    for (unsigned i = 0; i < REPEATS; i++)
        overload->make(&c, i);
    cost = (steps - begin) / REPEATS;
    end_cluster(&c);
    return cost;
}

static void test_an_overload_costs_the_same_in_a_large_cluster(void **state)
{
    size_t growing = 0;

    for (size_t i = 0; i < ARRAY_SIZE(overloads); i++) {
        const uint64_t small = overload_cost(20, &overloads[i]), large = overload_cost(160, &overloads[i]);

        print_message("%s: %ju and %ju steps\n", overloads[i].name, (uintmax_t)small, (uintmax_t)large);
        growing += large > 2 * small;
    }
    assert_int_equal(growing, 0);
}

/* The most steps of one call of a new leader, until it has moved the units of the machines that do not call.
 */
static uint64_t longest_call_of_new_leader(size_t machines)
{
    struct cluster c;

    begin_cluster(&c, machines);
    change_units(&c, "global", 0, 1, SERVICE "Global=true\n");
    change_units(&c, "waiting", 0, 1, SERVICE "MachineMetadata=zone=none\n");
    change_units(&c, "a", 0, 100 * machines, SERVICE);
    c.silent_count = machines / 4;
    end_call(&c);
    c.most_steps = c.placements = 0;
    scheduler_lead(c.scheduler, 1, c.now_ms, &c.effects);
    settle(&c);
    for (size_t m = c.silent_count; m < c.machine_count; m++)
        open_session(&c, m);
    advance(&c, 12);
    assert_in_range(c.placements, 100 * c.silent_count, SIZE_MAX);
    end_cluster(&c);
    return c.most_steps;
}

/* A leader that stands still for long is deposed, and then its successor does the same. */
static void test_no_call_of_a_new_leader_grows_with_the_cluster(void **state)
{
    const uint64_t small = longest_call_of_new_leader(24), large = longest_call_of_new_leader(80);

    print_message("%ju and %ju steps\n", (uintmax_t)small, (uintmax_t)large);
    assert_in_range(large, 1, 2 * small);
}

/* A plan is made in slices, and the last one is made, too: also behind many units that fit nowhere. */
static void test_a_large_plan_is_finished(void **state)
{
    struct cluster c;

    begin_cluster(&c, 3);
    scheduler_set_placing(c.scheduler, false, c.now_ms, &c.effects);
    change_units(&c, "a", 0, 2000, SERVICE "MachineID=%p-%i\n");
    change_units(&c, "b", 0, 2000, SERVICE "MachineID=%p-%i\n");
    change_units(&c, "c", 0, 2000, SERVICE);
    scheduler_set_placing(c.scheduler, true, c.now_ms, &c.effects);
    settle(&c);
    assert_int_equal(c.placements, 2000);
    end_cluster(&c);
}

static bool is_placed(const struct cluster *c, const char *name)
{
    return registry_unit(c->registry, name)->target[0] != '\0';
}

/* Units change on both sides of the slice that was read, and some follow units that are read later. */
static void test_a_new_leader_reads_its_plan_in_slices(void **state)
{
    struct cluster c;
    size_t before;

    begin_cluster(&c, 5);
    change_units(&c, "a", 0, 50, SERVICE "MachineOf=z@%i.service\n");
    change_units(&c, "m", 0, 4100, SERVICE);
    change_units(&c, "z", 0, 50, SERVICE);
    advance(&c, 2);
    before = c.placements;
    scheduler_check_plans(true);
    scheduler_lead(c.scheduler, 2, c.now_ms, &c.effects);
    assert_true(scheduler_is_loading(c.scheduler));
    change_units(&c, "a", 50, 1, SERVICE);
    assert_false(scheduler_is_loading(c.scheduler));
    scheduler_lead(c.scheduler, 3, c.now_ms, &c.effects);
    change_units(&c, "m", 999, 1, NULL);
    for (size_t m = 0; m < c.machine_count; m++)
        open_session(&c, m);
    assert_true(is_placed(&c, "a@50.service"));
    assert_int_equal(c.placements - before, 1);
    scheduler_check_plans(false);
    end_cluster(&c);
}

/* No session opens while the plan is loading. Other systems have taken such a pause for the loss of all
 * hosts. */
static void test_loading_is_no_silence_of_the_machines(void **state)
{
    struct cluster c;

    begin_cluster(&c, 5);
    change_units(&c, "a", 0, 4100, SERVICE);
    scheduler_lead(c.scheduler, 1, c.now_ms, &c.effects);
    while (scheduler_is_loading(c.scheduler))
        scheduler_tick(c.scheduler, c.now_ms += TTL_MS / 2, &c.effects);
    c.silent_count = 1;
    for (size_t m = c.silent_count; m < c.machine_count; m++)
        open_session(&c, m);
    advance(&c, 8);
    assert_int_equal(scheduler_machine_state(c.scheduler, id_of(0)), MACHINE_EXPECTED);
    advance(&c, 3);
    assert_int_equal(scheduler_machine_state(c.scheduler, id_of(0)), MACHINE_LOST);
    end_cluster(&c);
}

static size_t count_lost(const struct cluster *c)
{
    size_t count = 0;

    for (size_t m = 0; m < c->machine_count; m++)
        count += scheduler_machine_state(c->scheduler, id_of(m)) == MACHINE_LOST;
    return count;
}

/* A tick gives up the machines with 500 units, and the next one follows at once. */
static void test_machines_that_fall_silent_together_are_lost_in_slices(void **state)
{
    struct cluster c;

    begin_cluster(&c, 80);
    change_units(&c, "a", 0, 50 * c.machine_count, SERVICE);
    advance(&c, 1);
    c.silent_count = 25;
    advance(&c, TTL_MS / 1000 - 1);
    assert_int_equal(count_lost(&c), 0);
    c.now_ms += 1000;
    for (size_t lost = 0; lost < c.silent_count;) {
        assert_in_range(scheduler_detection_ms(c.scheduler), 0, c.now_ms);
        scheduler_tick(c.scheduler, c.now_ms, &c.effects);
        lost = lost + 10 < c.silent_count ? lost + 10 : c.silent_count;
        assert_int_equal(count_lost(&c), lost);
    }
    assert_true(scheduler_detection_ms(c.scheduler) > c.now_ms);
    settle(&c);
    assert_int_equal(c.placements, 50 * (c.machine_count + c.silent_count));
    end_cluster(&c);
}

/* Other schedulers have let such units sleep for ever. Nomad did when only CPU became free. */
static void test_waiting_units_wake_up(void **state)
{
    static const char *const texts[] = {SERVICE "ReserveCPU=2000%\n", SERVICE "ReserveMemory=5G\n",
                                        SERVICE "Conflicts=%p@*\n", SERVICE "MaxPer=machine=1\n",
                                        SERVICE "Announce=http:80\n"};
    struct cluster c;

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        begin_cluster(&c, 1);
        change_units(&c, "a", 0, 4, texts[i]);
        assert_false(is_placed(&c, "a@1.service"));
        change_units(&c, "a", 0, 1, NULL);
        assert_true(is_placed(&c, "a@1.service"));
        set_availability(&c, 1, FLEET__AVAILABILITY__AVAILABILITY_CORDONED);
        change_units(&c, "a", 1, 1, NULL);
        assert_false(is_placed(&c, "a@2.service"));
        set_availability(&c, 1, FLEET__AVAILABILITY__AVAILABILITY_ACTIVE);
        assert_true(is_placed(&c, "a@2.service"));
        assert_false(is_placed(&c, "a@3.service"));
        join(&c);
        assert_true(is_placed(&c, "a@3.service"));
        end_cluster(&c);
    }
}

/* ---- drains, rollouts and reboots ---- */

static size_t count_on_first(const struct cluster *c, size_t machines)
{
    size_t count = 0;

    for (size_t m = 0; m < machines; m++)
        count += registry_index_count(c->registry, INDEX_ON_MACHINE, id_of(m));
    return count;
}

static void finish_drain(struct cluster *c)
{
    advance(c, 3);
    assert_int_equal(count_on_first(c, c->machine_count / 2), 0);
}

static void add_handovers(struct cluster *c)
{
    change_units(c, "a", 0, 10 * c->machine_count, SERVICE);
    advance(c, 2);
    drain(c, c->machine_count / 2);
    assert_in_range(registry_index_count(c->registry, INDEX_HANDOVER, ""), 5 * c->machine_count, SIZE_MAX);
}

static void add_staying_units(struct cluster *c)
{
    for (size_t i = 0; i < 6; i++) {
        _cleanup_(freep) char *prefix = xasprintf("pinned%zu", i);

        change_units(c, prefix, 0, c->machine_count / 2, SERVICE "MachineID=host%i\n");
    }
    add_drained_machines(c);
}

static void add_waiting_replicas(struct cluster *c)
{
    apply_template(c, "leased@.service", SERVICE "OnDisconnect=stop\nUpdateWatchSec=0\n",
                   6 * (unsigned)c->machine_count);
    advance(c, 2);
    add_drained_machines(c);
}

static void roll_global(struct cluster *c, const char *options)
{
    _cleanup_(freep) char *text = xasprintf(SERVICE "Global=true\n%s", options);

    apply_template(c, "global.service", SERVICE "Global=true\nUpdateWatchSec=0\n", 0);
    advance(c, 1);
    apply_template(c, "global.service", text, 0);
}

static void begin_global_rollout(struct cluster *c)
{
    roll_global(c, "UpdateWatchSec=1h\n");
}

/* The sessions open a millisecond apart, and so the handovers end. */
static void change_leader(struct cluster *c)
{
    scheduler_lead(c->scheduler, 1, c->now_ms, &c->effects);
    advance(c, 2);
    for (size_t m = 0; m < c->machine_count; m++, c->now_ms++)
        reopen_session(c, m);
    for (unsigned i = 0; i < 1000; i++, c->now_ms++)
        settle(c);
}

static void change_leader_and_finish_drain(struct cluster *c)
{
    change_leader(c);
    finish_drain(c);
}

static void finish_rollout(struct cluster *c, const char *name)
{
    for (unsigned i = 0; i < 100 && registry_rollout(registry_unit(c->registry, name)) != NULL; i++)
        advance(c, 1);
    assert_null(registry_rollout(registry_unit(c->registry, name)));
    assert_true(registry_newest_revision(registry_unit(c->registry, name))->healthy);
}

static void roll_global_in_tenths(struct cluster *c)
{
    roll_global(c, "UpdateWatchSec=0\nUpdateParallel=10%\n");
    finish_rollout(c, "global.service");
}

static void roll_replicas_start_first(struct cluster *c)
{
    const unsigned count = c->machine_count < REPLICAS_MAX ? (unsigned)c->machine_count : REPLICAS_MAX;

    apply_template(c, "web@.service", SERVICE "UpdateWatchSec=0\n", count);
    finish_rollout(c, "web@.service");
    apply_template(c, "web@.service",
                   "[Service]\nExecStart=/bin/sleep "
                   "1d\n[X-Fleet]\nUpdateWatchSec=2s\nUpdateParallel=50%\nUpdateOrder=start-first\n",
                   count);
    finish_rollout(c, "web@.service");
}

static void add_nothing(struct cluster *c)
{
}

static const struct upheaval {
    const char *name;
    void (*prepare)(struct cluster *c);
    void (*make)(struct cluster *c);
} upheavals[] = {
    {"a new leader during a drain", add_handovers, change_leader_and_finish_drain},
    {"a new leader, and units that cannot leave", add_staying_units, change_leader},
    {"a new leader, and replicas that wait to leave", add_waiting_replicas, change_leader},
    {"a new leader during the rollout of a global unit", begin_global_rollout, change_leader},
    {"the rollout of a global unit", add_nothing, roll_global_in_tenths},
    {"a rollout that starts first", add_nothing, roll_replicas_start_first},
};

/* Steps for each machine. */
static uint64_t upheaval_cost(size_t machines, const struct upheaval *upheaval)
{
    struct cluster c;
    uint64_t begin, cost;

    begin_cluster(&c, machines);
    upheaval->prepare(&c);
    begin = steps;
    upheaval->make(&c);
    cost = (steps - begin) / machines;
    end_cluster(&c);
    return cost;
}

static void test_an_upheaval_costs_the_same_for_each_machine(void **state)
{
    size_t growing = 0;

    for (size_t i = 0; i < ARRAY_SIZE(upheavals); i++) {
        const uint64_t small = upheaval_cost(50, &upheavals[i]), large = upheaval_cost(400, &upheavals[i]);

        print_message("%s: %ju and %ju steps\n", upheavals[i].name, (uintmax_t)small, (uintmax_t)large);
        growing += large > 2 * small;
    }
    assert_int_equal(growing, 0);
}

static void cordon_all(struct cluster *c)
{
    set_availability(c, c->machine_count, FLEET__AVAILABILITY__AVAILABILITY_CORDONED);
}

static void queue_all(struct cluster *c)
{
    queue_reboots(c, c->machine_count, 1);
}

static uint64_t longest_call(size_t machines, void (*make)(struct cluster *c))
{
    struct cluster c;

    begin_cluster(&c, machines);
    change_units(&c, "a", 0, 50 * machines, SERVICE);
    advance(&c, 2);
    end_call(&c);
    c.most_steps = 0;
    c.schedule_ms = 100; /* So the handovers of one slice end before those of the next. */
    make(&c);
    end_call(&c);
    end_cluster(&c);
    return c.most_steps;
}

static void test_no_call_grows_with_a_change_of_many_machines(void **state)
{
    static void (*const makes[])(struct cluster * c) = {finish_new_drain, cordon_all, queue_all};

    for (size_t i = 0; i < ARRAY_SIZE(makes); i++) {
        const uint64_t small = longest_call(40, makes[i]), large = longest_call(160, makes[i]);

        print_message("%ju and %ju steps\n", (uintmax_t)small, (uintmax_t)large);
        assert_in_range(large, 1, 2 * small);
    }
}

static size_t count_waiting(const struct cluster *c, const char *prefix, size_t count)
{
    size_t waiting = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *name = xasprintf("%s@%zu.service", prefix, i);
        _cleanup_(scheduler_status_freep) struct scheduler_status *status =
            scheduler_status_brief(c->scheduler, name);

        waiting += status->outcome == OUTCOME_WAITING;
    }
    return waiting;
}

/* The first slice of the drain has only units that cannot leave. Until the plan is complete, no unit counts
 * as one that fits nowhere else. */
static void test_a_drain_gets_past_units_that_stay(void **state)
{
    struct cluster c;

    begin_cluster(&c, 3);
    change_units(&c, "a", 0, 30, SERVICE);
    change_units(&c, "pinned", 0, 600, SERVICE "MachineID=host0\n");
    scheduler_set_placing(c.scheduler, false, c.now_ms, &c.effects);
    drain(&c, 2);
    assert_int_equal(count_waiting(&c, "a", 30), 20);
    scheduler_set_placing(c.scheduler, true, c.now_ms, &c.effects);
    advance(&c, 3);
    assert_int_equal(count_on_first(&c, 2), 600);
    assert_int_equal(count_waiting(&c, "a", 30) + count_waiting(&c, "pinned", 600), 0);
    end_cluster(&c);
}

/* Steps for each rebooted machine. Each second also costs a look at all machines and at the queue. */
static uint64_t reboot_cost(size_t machines)
{
    const size_t count = 5;
    struct cluster c;
    uint64_t begin, cost;

    begin_cluster(&c, machines);
    change_units(&c, "a", 0, 30 * machines, SERVICE);
    advance(&c, 2);
    queue_reboots(&c, count, count);
    begin = steps;
    for (unsigned i = 0; i < 30 && registry_reboots_open(c.registry) > 0; i++)
        drive_reboots(&c);
    cost = (steps - begin) / count;
    for (size_t m = 0; m < count; m++)
        assert_int_equal(registry_reboot(c.registry, id_of(m))->state, REBOOT_DONE);
    end_cluster(&c);
    return cost;
}

static void test_a_reboot_costs_the_same_in_a_large_cluster(void **state)
{
    const uint64_t small = reboot_cost(20), large = reboot_cost(160);

    print_message("%ju and %ju steps\n", (uintmax_t)small, (uintmax_t)large);
    assert_in_range(large, 1, 2 * small);
}

/* Steps for each machine, if a client waits for a global unit and the machines report one after the other. */
static uint64_t global_wait_cost(size_t machines)
{
    char awaited[MACHINE_ID_SIZE] = "";
    struct cluster c;
    uint64_t cost = 0;

    begin_cluster(&c, machines);
    c.silent_count = machines;
    change_units(&c, "global", 0, 1, SERVICE "Global=true\n");
    for (size_t m = 0; m <= machines; m++) {
        const uint64_t begin = steps;

        assert_int_equal(
            scheduler_global_waits(c.scheduler, registry_unit(c.registry, "global@0.service"), awaited),
            m < machines);
        cost += steps - begin;
        if (m < machines)
            report(&c, awaited, "global@0.service", "active", 0);
        settle(&c);
    }
    end_cluster(&c);
    return cost / machines;
}

static void test_a_wait_for_a_global_unit_looks_at_each_machine_once(void **state)
{
    assert_in_range(global_wait_cost(160), 1, 2 * global_wait_cost(20));
}

static void test_pings_reach_all_machines_at_a_bounded_rate(void **state)
{
    struct cluster c;
    size_t total = 0;

    begin_cluster(&c, 750);
    change_units(&c, "web", 0, 1, SERVICE "Global=yes\nAnnounce=80\n");
    for (const uint64_t end_ms = c.now_ms + 3000; c.now_ms < end_ms;
         c.now_ms = scheduler_pings_due_ms(c.scheduler)) {
        _cleanup_(strlist_done) struct strlist ids = {0};

        scheduler_ping_round(c.scheduler, NULL, 0, c.now_ms, &ids);
        assert_in_range(ids.count, 0, 500);
        for (size_t i = 0; i < ids.count; i++)
            scheduler_session_heard(c.scheduler, ids.items[i], session_of(ids.items[i]), c.now_ms);
        total += ids.count;
    }
    assert_int_equal(total, 4 * 750);
    end_cluster(&c);
}

/* ---- processor time ---- */

static void print_time(struct cluster *c, const char *what, unsigned count)
{
    static double begin_ms;

    end_call(c);
    printf("%-24s %10.3f ms, at most %6.1f ms at a time\n", what, (c->call_ms - begin_ms) / count,
           c->longest_ms);
    fflush(stdout);
    begin_ms = c->call_ms;
    c->longest_ms = 0;
}

static void plan_loss(struct cluster *c, size_t machine)
{
    struct scenario scenario = {0};

    name_set_add(&scenario.lost, id_of(machine));
    scenario_outcome_free(scheduler_try_scenario(c->scheduler, &scenario));
    name_set_done(&scenario.lost);
    end_call(c);
}

static void print_times(size_t machines)
{
    struct cluster c;

    begin_cluster(&c, machines);
    print_time(&c, "joining", 1);
    change_units(&c, "global", 0, 1, SERVICE "Global=true\n");
    print_time(&c, "global", 1);
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        add_kind(&c, &kinds[i], machines / 5);
        print_time(&c, kinds[i].name, 1);
    }
    for (unsigned i = 0; i < 10; i++) {
        _cleanup_(freep) char *name = xasprintf("web%u@.service", i);

        apply_template(&c, name, SERVICE "SpreadBy=zone\nReserveMemory=20M\n", (unsigned)machines / 5);
    }
    advance(&c, 4);
    print_time(&c, "replicas", 1);
    advance(&c, 12);
    print_time(&c, "a second of the survey", 12);
    advance(&c, 10);
    print_time(&c, "an idle second", 10);
    for (size_t m = 0; m < 100; m++)
        plan_loss(&c, m);
    print_time(&c, "plan of a loss", 100);
    for (size_t change = 0; change < CHANGES; change++) {
        for (unsigned i = 0; i < 100; i++)
            make_change(&c, change, i);
        print_time(&c, change_name(change), 100);
    }
    registry_snapshot_free(c.registry, registry_snapshot_new(c.registry));
    print_time(&c, "snapshot", 1);
    join(&c);
    print_time(&c, "one more machine", 1);
    set_availability(&c, 1, FLEET__AVAILABILITY__AVAILABILITY_DRAINING);
    advance(&c, 3);
    print_time(&c, "drain", 1);
    c.silent_count = machines / 10;
    advance(&c, 14);
    print_time(&c, "a tenth is lost", 1);
    scheduler_lead(c.scheduler, 1, c.now_ms, &c.effects);
    settle(&c);
    print_time(&c, "new leader", 1);
    for (size_t m = c.silent_count; m < c.machine_count; m++)
        open_session(&c, m);
    print_time(&c, "all sessions", 1);
    end_cluster(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_change_costs_the_same_in_a_large_cluster),
        cmocka_unit_test(test_a_session_costs_the_same_in_a_large_cluster),
        cmocka_unit_test(test_a_start_costs_the_same_after_a_large_loss),
        cmocka_unit_test(test_an_overload_costs_the_same_in_a_large_cluster),
        cmocka_unit_test(test_no_call_of_a_new_leader_grows_with_the_cluster),
        cmocka_unit_test(test_waiting_units_wake_up),
        cmocka_unit_test(test_a_new_leader_reads_its_plan_in_slices),
        cmocka_unit_test(test_loading_is_no_silence_of_the_machines),
        cmocka_unit_test(test_machines_that_fall_silent_together_are_lost_in_slices),
        cmocka_unit_test(test_a_large_plan_is_finished),
        cmocka_unit_test(test_an_upheaval_costs_the_same_for_each_machine),
        cmocka_unit_test(test_no_call_grows_with_a_change_of_many_machines),
        cmocka_unit_test(test_a_drain_gets_past_units_that_stay),
        cmocka_unit_test(test_a_reboot_costs_the_same_in_a_large_cluster),
        cmocka_unit_test(test_a_wait_for_a_global_unit_looks_at_each_machine_once),
        cmocka_unit_test(test_pings_reach_all_machines_at_a_bounded_rate),
    };
    const char *machines = getenv("FLEET_TEST_MACHINES");

    if (machines == NULL)
        return cmocka_run_group_tests(tests, NULL, NULL);
    print_times(strtoul(machines, NULL, 10));
    return 0;
}
