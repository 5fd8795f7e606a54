/* SPDX-License-Identifier: Apache-2.0 */
/* Law 46: after "rollback APP/", each service that the release has changed has its earlier revision, no other
 * unit has changed, and no failed revision is chosen.
 *
 * The model sees which user's command each commit belongs to, the unit files after it, and the states of the
 * rollouts. It reads nothing of the registry's record of releases. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/releases.h"

#define STAYS_MAX    (4 * RELEASES_COMMANDS_MAX)
#define MODEL_MAX    (2 * RELEASES_COMMANDS_MAX) /* A command with two requests may make two releases. */
#define NO_STAY      SIZE_MAX
#define HISTORY_SIZE 10u /* Up to this revision, a history has forgotten none. */

struct sim_release_counts sim_release_counts;

/* The time during which a unit has one file. */
struct stay {
    unsigned file;
    unsigned life; /* It grows each time that the unit is created. */
    unsigned first_revision;
    unsigned faulted_revision; /* A fault had paused this one at the last commit; 0: none. */
    bool was_healthy, had_failure;
    bool is_automatic;
};

struct model_unit {
    struct stay stays[STAYS_MAX];
    size_t count;
    bool exists;
    unsigned lives;
    /* As of the last commit: */
    unsigned revision;
    uint64_t generation;
    bool is_rolling;
};

struct model_release {
    size_t command;
    bool has_changed[ROLE_COUNT];
    size_t earlier[ROLE_COUNT], own[ROLE_COUNT]; /* Stays. */
    unsigned stack[MODEL_MAX];                   /* The releases that are in effect after this one. */
    size_t depth;
};

struct asked {
    struct user_command command;
    const struct sim_host *leader;
    unsigned changes; /* 'model.changes' when it was sent. */
    unsigned made;    /* The number of a rollback's release; 0: it is not committed. */
    bool is_answered;
};

/* What a rollback must do. */
struct expectation {
    size_t stays[ROLE_COUNT]; /* NO_STAY: the unit does not change. */
    unsigned returns_to;
    bool changes, is_impossible;
    bool is_back; /* A unit of the release is back already. */
    bool skips_failure;
};

static struct {
    struct model_unit units[ROLE_COUNT];
    struct model_release releases[MODEL_MAX + 1]; /* By number. Number 0 is the empty beginning. */
    unsigned count;
    struct asked asked[RELEASES_COMMANDS_MAX];
    unsigned changes; /* How many commits have changed a unit's file or a rollout. */
    uint64_t version;
} model;

unsigned releases_law_count(void)
{
    return model.count;
}

/* ---- the model ---- */

static unsigned file_in(const char *text)
{
    const char *mark = strstr(text, RELEASES_FILE);

    return mark != NULL ? (unsigned)strtoul(mark + strlen(RELEASES_FILE), NULL, 10) : 0;
}

/* 0: the unit does not exist. */
static unsigned stored_file(enum role role)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), releases_units[role]);

    return unit != NULL ? file_in(registry_wanted_content(unit)->text) : 0;
}

static unsigned model_file(enum role role)
{
    const struct model_unit *unit = &model.units[role];

    return unit->exists ? unit->stays[unit->count - 1].file : 0;
}

static bool has_failed(const struct stay *stay)
{
    return stay->had_failure && !stay->was_healthy;
}

/* Notes what has become of the rollouts of the unit's present file. */
static void watch_rollouts(enum role role)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), releases_units[role]);
    struct stay *stay;

    if (unit == NULL || !model.units[role].exists)
        return;
    stay = &model.units[role].stays[model.units[role].count - 1];
    for (const struct registry_revision *at = unit->revisions; at < unit->revisions + unit->revision_count;
         at++) {
        if (at->number < stay->first_revision || file_in(at->content->text) != stay->file)
            continue;
        stay->was_healthy |= at->healthy;
        stay->had_failure |= at->state == ROLLOUT_FAILED;
        stay->had_failure |= at->state == ROLLOUT_REPLACED && at->number == stay->faulted_revision;
        stay->had_failure |= at->state == ROLLOUT_DONE && at->failed.count > 0;
        if (at->number == stay->faulted_revision || at == registry_newest_revision(unit))
            stay->faulted_revision = rollout_is_paused_by_fault(at) ? at->number : 0;
    }
}

/* Returns whether the unit has another file now. */
static bool follow_file(enum role role, bool is_automatic)
{
    const struct registry_unit *stored = registry_unit(sim_truth(), releases_units[role]);
    const struct registry_revision *newest = stored != NULL ? registry_newest_revision(stored) : NULL;
    struct model_unit *unit = &model.units[role];
    const bool changes = stored_file(role) != model_file(role);

    if (changes && newest != NULL) {
        if (unit->count == STAYS_MAX)
            sim_fail("law 46: %s changes without end", releases_units[role]);
        unit->lives += !unit->exists;
        unit->stays[unit->count++] = (struct stay){.file = stored_file(role),
                                                   .life = unit->lives,
                                                   .first_revision = newest->number,
                                                   .is_automatic = is_automatic};
    }
    unit->exists = newest != NULL;
    unit->revision = newest != NULL ? newest->number : 0;
    unit->generation = stored != NULL ? stored->generation : 0;
    unit->is_rolling = newest != NULL && newest->state == ROLLOUT_RUNNING;
    return changes;
}

/* 'base' is the release whose stack the new one continues. A rollback of the application is not on it. */
static struct model_release *open_release(const struct user_command *command, unsigned base)
{
    struct model_release *release = &model.releases[model.count];

    if (model.count > 0 && release->command == command->number) {
        sim_release_counts.joined++;
        return release;
    }
    release = &model.releases[++model.count];
    *release = (struct model_release){.command = command->number, .depth = model.releases[base].depth};
    memcpy(release->stack, model.releases[base].stack, sizeof release->stack);
    if (!command->undoes)
        release->stack[release->depth++] = model.count;
    return release;
}

/* 'command' is NULL if the leader has made the change. */
static void follow_files(const struct user_command *command, unsigned base)
{
    struct model_release *release = NULL;

    for (enum role role = 0; role < ROLE_COUNT; role++) {
        const struct model_unit *unit = &model.units[role];
        const size_t earlier = unit->exists ? unit->count - 1 : NO_STAY;

        if (!follow_file(role, command == NULL) || command == NULL)
            continue;
        release = release ?: open_release(command, base);
        if (!release->has_changed[role])
            release->earlier[role] = earlier;
        release->has_changed[role] = true;
        release->own[role] = unit->exists ? unit->count - 1 : NO_STAY;
    }
}

/* ---- what a rollback must do ---- */

/* A stay without a result is judged by the later ones with its file. */
static bool is_usable(const struct model_unit *unit, size_t index)
{
    const struct stay *stay = &unit->stays[index];
    bool has_worked = false, has_broken = false;

    if (stay->was_healthy || stay->had_failure)
        return !has_failed(stay);
    for (const struct stay *later = stay + 1; later < unit->stays + unit->count; later++)
        if (later->file == stay->file) {
            has_worked |= later->was_healthy;
            has_broken |= later->had_failure || later->faulted_revision != 0;
        }
    return has_worked || !has_broken;
}

/* NO_STAY: there is none since the unit was created. */
static size_t find_healthy_before(const struct model_unit *unit, size_t index)
{
    while (index-- > 0 && unit->stays[index].life == unit->lives)
        if (unit->stays[index].was_healthy)
            return index;
    return NO_STAY;
}

static void expect_unit(enum role role, size_t earlier, struct expectation *ret)
{
    const struct model_unit *unit = &model.units[role];
    size_t to;

    if (!unit->exists || earlier == NO_STAY || unit->stays[earlier].life != unit->lives)
        return;
    to = is_usable(unit, earlier) ? earlier : find_healthy_before(unit, earlier);
    if (to == NO_STAY) {
        ret->is_impossible = true;
        return;
    }
    if (unit->stays[to].file == model_file(role)) {
        ret->is_back = true;
        return;
    }
    if (role == ROLE_MIGRATE)
        return;
    ret->stays[role] = to;
    ret->changes = true;
    ret->skips_failure |= to != earlier;
}

static struct expectation expect_nothing(unsigned returns_to)
{
    struct expectation expectation = {.returns_to = returns_to};

    for (enum role role = 0; role < ROLE_COUNT; role++)
        expectation.stays[role] = NO_STAY;
    return expectation;
}

static bool was_undone_automatically(const struct model_release *release, enum role role)
{
    const struct model_unit *unit = &model.units[role];
    const size_t own = release->own[role];

    return unit->exists && release->earlier[role] != NO_STAY && own != NO_STAY && own + 1 < unit->count &&
           unit->stays[own + 1].is_automatic && unit->stays[own].life == unit->lives;
}

static struct expectation expect_undo_of(unsigned number)
{
    const struct model_release *release = &model.releases[number];
    struct expectation expectation = expect_nothing(number - 1);

    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (release->has_changed[role] && was_undone_automatically(release, role))
            expectation.is_back = true;
        else if (release->has_changed[role])
            expect_unit(role, release->earlier[role], &expectation);
    return expectation;
}

/* After another rollback, a release that is undone already does not count. */
static struct expectation expect_newest(void)
{
    const struct model_release *newest = &model.releases[model.count];
    struct expectation expectation;

    for (size_t depth = newest->depth; depth-- > 0;) {
        expectation = expect_undo_of(newest->stack[depth]);
        if (newest->stack[depth] == model.count || expectation.changes || expectation.is_impossible ||
            !expectation.is_back)
            return expectation;
    }
    expectation = expect_nothing(0);
    expectation.is_impossible = true;
    return expectation;
}

static struct expectation expect_return(unsigned returns_to)
{
    struct expectation expectation = expect_nothing(returns_to);

    expectation.is_impossible = returns_to > model.count;
    for (enum role role = 0; role < ROLE_COUNT && returns_to <= model.count; role++) {
        const struct model_release *wanted = &model.releases[returns_to];
        unsigned first = returns_to + 1;
        size_t earlier;

        while (first <= model.count && !model.releases[first].has_changed[role])
            first++;
        if (first > model.count)
            continue;
        earlier = model.releases[first].earlier[role];
        expect_unit(role, earlier, &expectation);
        /* The user has asked for a release that has failed. */
        if (wanted->has_changed[role] && earlier != NO_STAY && wanted->own[role] == earlier &&
            model.units[role].exists && model.units[role].stays[earlier].life == model.units[role].lives)
            expectation.is_impossible |= !is_usable(&model.units[role], earlier);
    }
    return expectation;
}

static struct expectation expect(const struct user_command *command)
{
    return command->returns_to > 0 ? expect_return(command->returns_to) : expect_newest();
}

/* ---- the law ---- */

static void check_unit(enum role role, size_t expected)
{
    const struct model_unit *unit = &model.units[role];
    const struct registry_unit *stored = registry_unit(sim_truth(), releases_units[role]);
    const unsigned file = expected != NO_STAY ? unit->stays[expected].file : model_file(role);

    if (stored_file(role) != file)
        sim_fail("law 46: after the rollback, %s has file %u, not file %u; before, it had file %u",
                 releases_units[role], stored_file(role), file, model_file(role));
    if (expected == NO_STAY && stored != NULL &&
        (stored->generation != unit->generation ||
         registry_newest_revision(stored)->number != unit->revision))
        sim_fail("law 46: the rollback has changed %s, which is no part of it", releases_units[role]);
}

static void count_rollback(const struct asked *asked, const struct expectation *expectation)
{
    bool is_rolling = false;

    for (enum role role = 0; role < ROLE_COUNT; role++)
        is_rolling |= model.units[role].is_rolling;
    sim_release_counts.rollbacks++;
    sim_release_counts.to_number += asked->command.returns_to > 0;
    sim_release_counts.further_back +=
        asked->command.returns_to == 0 && expectation->returns_to + 1 < model.count;
    sim_release_counts.past_failure += expectation->skips_failure;
    sim_release_counts.during_rollout += is_rolling;
    sim_release_counts.new_leader += asked->leader != sim_leader();
}

/* Returns the release to which the rollback has returned. */
static unsigned check_rollback(struct asked *asked)
{
    const struct expectation expectation = expect(&asked->command);

    if (asked->made != 0)
        sim_fail("law 46: rollback %zu is carried out twice", asked->command.number);
    if (asked->command.if_newest != 0 && asked->command.if_newest != model.count)
        sim_fail("law 46: rollback %zu was meant for release %u, and has met release %u",
                 asked->command.number, asked->command.if_newest, model.count);
    if (expectation.is_impossible || !expectation.changes)
        sim_fail("law 46: rollback %zu should have changed nothing", asked->command.number);
    for (enum role role = 0; role < ROLE_COUNT; role++)
        check_unit(role, expectation.stays[role]);
    count_rollback(asked, &expectation);
    asked->made = model.count + 1;
    return expectation.returns_to;
}

/* The leader's rollback, and a user's of one unit, take a file that has not failed each time. */
static void check_other_rollback(bool is_automatic)
{
    unsigned count = 0;

    for (enum role role = 0; role < ROLE_COUNT; role++) {
        const struct model_unit *unit = &model.units[role];
        bool may_work = false;

        if (stored_file(role) == model_file(role))
            continue;
        for (size_t i = 0; i < unit->count; i++)
            may_work |= unit->stays[i].file == stored_file(role) && !has_failed(&unit->stays[i]);
        if (!may_work)
            sim_fail("law 46: %s goes back to file %u, which has failed", releases_units[role],
                     stored_file(role));
        count++;
    }
    sim_release_counts.automatic += is_automatic && count > 0;
    sim_release_counts.together += is_automatic && count > 1;
}

static struct asked *find_asked(const char *user, const char *message)
{
    return user[0] != '\0' ? &model.asked[strtoul(message, NULL, 10)] : NULL;
}

static void on_applied(const Fleet__Command *command)
{
    const bool is_step = command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    const bool is_new = registry_version(sim_truth()) != model.version;
    struct asked *asked = NULL;
    unsigned base = model.count;

    model.version = registry_version(sim_truth());
    if (!is_new)
        return;
    if (is_step)
        asked = find_asked(command->change_rollouts->user, command->change_rollouts->message);
    else if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS)
        asked = find_asked(command->change_units->user, command->change_units->message);
    model.changes += is_step || asked != NULL;
    for (enum role role = 0; role < ROLE_COUNT; role++)
        watch_rollouts(role);
    if (asked != NULL && asked->command.undoes)
        base = check_rollback(asked);
    else if (is_step)
        check_other_rollback(asked == NULL);
    follow_files(asked != NULL ? &asked->command : NULL, base);
}

void releases_law_asked(const struct user_command *command)
{
    model.asked[command->number] =
        (struct asked){.command = *command, .leader = sim_leader(), .changes = model.changes};
}

static bool may_have_forgotten(void)
{
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (model.units[role].revision > HISTORY_SIZE)
            return true;
    return false;
}

/* Nothing has changed since the request, so the model knows what the leader has seen. */
static void check_no_change(const struct user_command *command, unsigned status, const json_t *reply)
{
    const struct expectation expectation = expect(command);
    const bool is_outdated = command->if_newest != 0 && command->if_newest != model.count;

    if (status == 200 && (expectation.changes || expectation.is_impossible))
        sim_fail("law 46: rollback %zu reports that it has nothing to do: %s", command->number,
                 swarm_text(reply, "reason"));
    if (status != 200 && !expectation.is_impossible && !is_outdated && !may_have_forgotten())
        sim_fail("law 46: rollback %zu is refused without a cause: %s", command->number,
                 swarm_text(json_object_get(reply, "error"), "message"));
    sim_release_counts.already_back += streq(swarm_text(reply, "result"), "already-back");
}

void releases_law_answered(const struct user_command *command, unsigned status, const json_t *reply,
                           bool is_retry)
{
    struct asked *asked = &model.asked[command->number];
    const json_int_t number = json_integer_value(json_object_get(reply, "releaseNumber"));

    asked->is_answered = true;
    if (number != asked->made)
        sim_fail("law 46: rollback %zu has made release %u, and reports %d with status %u", command->number,
                 asked->made, (int)number, status);
    sim_release_counts.retried += is_retry && asked->made != 0;
    sim_release_counts.overtaken +=
        status == 409 && command->if_newest != 0 && command->if_newest != model.count;
    if (asked->made == 0 && asked->changes == model.changes)
        check_no_change(command, status, reply);
}

/* The database creates its data. Otherwise its next revision would miss it. */
static void on_began(const struct sim_host *host, const struct sim_unit *process)
{
    if (!streq(process->name, releases_units[ROLE_DB]))
        return;
    sim_file_write(&sim.hosts[host->index], "", SIM_VOLUMES "/rows", "");
    sim_file_write(&sim.hosts[host->index], "", SIM_DIRECTORIES "/rows", "");
}

void releases_law_begin(void)
{
    static const struct sim_observer observer = {.began = on_began, .applied = on_applied};

    memset(&model, 0, sizeof model);
    sim.observer = &observer;
}

/* The processes of a service whose rollout has succeeded have the file of the model. */
static void check_processes(enum role role)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), releases_units[role]), *instance;

    if (unit == NULL || role == ROLE_MIGRATE || !registry_newest_revision(unit)->healthy)
        return;
    for (size_t i = 0; (instance = registry_rollout_instance(sim_truth(), unit, i)) != NULL; i++)
        for (unsigned host = 0; host < sim.host_count; host++) {
            const struct sim_unit *process = sim_systemd_unit(&sim.hosts[host], instance->name);

            if (process != NULL && process->running && file_in(sim_process_text(process)) != model_file(role))
                sim_fail("law 46: %s runs file %u on %s, not file %u", instance->name,
                         file_in(sim_process_text(process)), sim.hosts[host].name, model_file(role));
        }
}

void releases_law_end(void)
{
    for (enum role role = 0; role < ROLE_COUNT; role++)
        check_processes(role);
    for (size_t i = 0; i < RELEASES_COMMANDS_MAX; i++)
        sim_release_counts.unanswered += model.asked[i].made != 0 && !model.asked[i].is_answered;
}
