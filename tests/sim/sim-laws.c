/* SPDX-License-Identifier: Apache-2.0 */
/* The laws that must hold at every step of every run. They are checked against the truth (processes,
 * committed commands, bytes that have arrived), never against what fleetd believes. The one exception is a
 * leader's decision that a host is lost.
 *
 *  1. There is one history: at one version, every registry is the same, also after a snapshot and a
 *     restore.
 *  2. An acknowledged change (2xx) is in the history. A refused one (503) is not, and never will be. A
 *     repeated one is there once.
 *  3. A host is declared lost only if no byte of its session has reached the leader's host for a full ttl
 *     (or had not, when the leader stood still), and that leader has led for a full ttl. Messages after
 *     the session's goodbye do not count, because fleetd sends them when it has been told to stop; nor do
 *     messages of a removed host.
 *  4. A unit that is not global never begins to run on one host while it runs on another. There are two
 *     exceptions. With OnDisconnect=keep: one of the hosts was declared lost after it was last told to
 *     have the unit. In a drain: the history hands the unit over from one host to the other. If the new
 *     process was started with OnDisconnect=stop, a person must have confirmed that the other host is
 *     lost. If both processes were, there is only one exception: one of the hosts stood still as a whole
 *     when its lease ended. A lost host that is back keeps the first exception if a new leader only
 *     leaves the unit there until its target has connected.
 *  5. fleetd only starts a unit that was placed on its host. It stops or restarts a process only if, after
 *     the generation for which the process was started, the history has a version that does not want the
 *     unit there, wants another content, wants a restart, wants a lease that the process does not have, or
 *     has removed the host. Contents that differ only in [X-Fleet] are the same. (One exception: a fleetd
 *     that was killed before systemd had answered requests a restart once more.) A lease that one version
 *     has taken and a later one wants again is one that the process does not have.
 *  6. A placed unit is moved only off a host that this term's leader has declared lost, that was removed,
 *     that is being drained or shut down, or that the unit's text does not allow any more; off a host
 *     where the unit has failed, if it has a failure limit or has not been healthy since its move; or, with
 * OnDisconnect=stop, off a host where fleetd has been silent for a ttl.
 *  7. No decision places two conflicting units on one host, or a unit apart from the unit in its MachineOf.
 *  8. A process under a lease has a larger fencing token than earlier ones on other hosts.
 *  9. A copy of a host, of its disk or of its machine id, is accepted only if the host has been silent.
 *     (Then the two share one name, and laws 4 and 8 do not apply to units that ran on either.)
 * 10. The last voter keeps its vote. Another voter that answers loses its vote only if a majority of the
 *     remaining voters answers.
 * 11. A host considers itself removed only if the history has removed it, with its server id; or a copy
 *     that had joined in its place.
 * 12. A rollout updates no more instances at a time than UpdateParallel= says: each must have run for
 *     UpdateWatchSec= before another one follows. It takes no running instance down while that many are
 *     unavailable, as far as the leader was told; not checked for global units. When the faults are over,
 * every rollout ends.
 *
 * 13. The success of a job is final: the host that has noted it does not start this launch of the job again,
 * nor does a host that is told so by a leader whose registry has the success.
 * 14. A launch of a job succeeds twice only if one of the two hosts was given up after it was told to run the
 * job, or is a copy of the other, or if the disk of the first was full.
 * 15. No job is handed over, so law 4 allows a second copy only after a loss. When the faults are over, every
 * job that has a place ends.
 *
 * 16. What systemd refuses because of the host's state is never told as a failure of the unit.
 *
 * 32. No two machines ever have one server id, even if one of them was removed.
 *
 * 49. When the faults are over, each launched service with Restart= runs without any command, unless an
 * operator has stopped it on its host.
 *
 * sim-liar-run.c has laws 17 to 20, and swarm/swarm.h laws 21 to 25. sim_law_converged() checks the state
 * after the faults. */
#include <config.h>

#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/security.h"
#include "tests/sim/sim-laws.h"
#include "units/file.h"

struct asked {
    char *unit, *desired; /* 'desired' NULL: to destroy the unit. */
    uint64_t mark, since_version;
};

struct mark {
    bool refused;
    unsigned applied;
};

struct removal {
    uint64_t server_id;
    UT_hash_handle hh;
};

/* A request in the log, with the version that it has made. */
struct request {
    uint8_t id[REQUEST_ID_SIZE];
    uint64_t version;
    UT_hash_handle hh;
};

struct laws laws;

static struct request *requests;
static struct removal *removals;
static uint64_t *digests; /* The registry's digest at each version; 0: not known yet. */
static size_t digest_capacity;
static struct asked *asked;
static size_t asked_count, asked_capacity;
static struct mark *marks;
static size_t mark_capacity;

void sim_laws_begin(void)
{
    laws = (struct laws){.truth = registry_new()};
    sim_history_begin();
    requests = NULL;
    removals = NULL;
    asked = NULL;
    marks = NULL;
    digests = NULL;
    asked_count = asked_capacity = mark_capacity = digest_capacity = 0;
}

void sim_laws_end(void)
{
    struct request *request, *next_request;
    struct removal *removal, *next_removal;

    HASH_ITER (hh, removals, removal, next_removal) {
        HASH_DEL(removals, removal);
        free(removal);
    }
    HASH_ITER (hh, requests, request, next_request) {
        HASH_DEL(requests, request);
        free(request);
    }
    for (size_t i = 0; i < asked_count; i++) {
        free(asked[i].unit);
        free(asked[i].desired);
    }
    free(asked);
    free(marks);
    free(digests);
    sim_history_end();
    registry_free(laws.truth);
}

const struct registry *sim_truth(void)
{
    return laws.truth;
}

uint64_t sim_truth_version(void)
{
    return registry_version(laws.truth);
}

unsigned sim_original_index(const struct sim_host *host)
{
    return sim_host_by_id(host->machine_id)->index;
}

/* ---- law 1 ---- */

static uint64_t checksum_text(uint64_t digest, const char *text)
{
    do
        digest = (digest ^ (uint8_t)*text) * 0x100000001b3u;
    while (*text++ != '\0');
    return digest;
}

static uint64_t digest_of(struct registry *registry)
{
    size_t unit_count, machine_count;
    const struct registry_unit *const *units = registry_units(registry, &unit_count);
    const struct registry_machine *const *machines = registry_machines(registry, &machine_count);
    uint64_t digest = 0xcbf29ce484222325u;

    for (size_t i = 0; i < unit_count; i++) {
        digest = checksum_text(digest, units[i]->name);
        digest = checksum_text(digest, units[i]->content->hash);
        digest = checksum_text(digest, units[i]->target);
        digest = checksum_text(digest, units[i]->reason);
        for (const struct registry_copy *copy = registry_first_copy(units[i]); copy != NULL;
             copy = registry_next_copy(copy)) {
            digest = checksum_text(digest, copy->machine_id);
            digest = checksum_text(digest, copy->content != NULL ? copy->content->hash : "");
            digest = (digest ^ copy->generation << 8 ^ copy->role << 1 ^ units[i]->excused ^
                      (uint64_t)units[i]->is_arriving << 7) *
                     31;
        }
        for (size_t j = 0; j < units[i]->revision_count; j++) {
            digest = checksum_text(digest, units[i]->revisions[j].content->hash);
            digest = (digest ^ units[i]->revisions[j].number << 8 ^ units[i]->revisions[j].state) * 31;
        }
        digest = (digest ^ units[i]->generation << 8 ^ units[i]->token << 32 ^ units[i]->desired) * 31;
    }
    for (size_t i = 0; i < machine_count; i++) {
        digest = checksum_text(digest, machines[i]->id);
        digest = checksum_text(digest, machines[i]->cluster_address);
        digest = (digest ^ machines[i]->server_id ^ (uint64_t)machines[i]->availability << 56 ^
                  (uint64_t)machines[i]->vote << 58 ^ (uint64_t)machines[i]->leaving << 60 ^
                  (uint64_t)machines[i]->registered << 61 ^ (uint64_t)machines[i]->lost << 62) *
                 31;
        for (size_t j = 0; j < machines[i]->label_count; j++) {
            digest = checksum_text(digest, machines[i]->labels[j].key);
            digest = checksum_text(digest, machines[i]->labels[j].value);
        }
    }
    return digest | 1;
}

void sim_law_applied(const struct sim_host *host, struct registry *registry)
{
    uint64_t version = registry_version(registry) - laws.restored_version, digest = digest_of(registry);

    if (version >= digest_capacity) {
        size_t old = digest_capacity;

        GROW(digests, digest_capacity, version + 1);
        memset(digests + old, 0, (digest_capacity - old) * sizeof *digests);
    }
    if (digests[version] == 0)
        digests[version] = digest;
    else if (digests[version] != digest)
        sim_fail("law 1: %s has another registry at version %llu than others had",
                 host != NULL ? host->name : "the truth", (unsigned long long)version);
}

/* ---- law 2 ---- */

static struct mark *mark_of(uint64_t mark)
{
    size_t old = mark_capacity;

    if (mark >= mark_capacity) {
        GROW(marks, mark_capacity, mark + 1);
        memset(marks + old, 0, (mark_capacity - old) * sizeof *marks);
    }
    return &marks[mark];
}

static void check_mark(const struct history *history)
{
    const struct version *last = &history->versions[history->count - 1];

    if (last->mark == 0 || (history->count > 1 && last[-1].mark == last->mark))
        return;
    if (mark_of(last->mark)->refused)
        sim_fail("law 2: the change %llu of %s was refused, and is done all the same",
                 (unsigned long long)last->mark, history->unit);
    if (++mark_of(last->mark)->applied > 1)
        sim_fail("law 2: the change %llu of %s is done twice", (unsigned long long)last->mark, history->unit);
}

/* A request that is in the log twice changes the registry only once. */
static void check_request(const Fleet__Command *command, const struct registry_result *result)
{
    struct request *request;

    if (command->request_id.len != REQUEST_ID_SIZE)
        return;
    HASH_FIND(hh, requests, command->request_id.data, REQUEST_ID_SIZE, request);
    if (request != NULL && result->version != request->version)
        sim_fail("law 2: a request that was repeated is carried out twice");
    if (request != NULL)
        return;
    request = NEW0(struct request);
    memcpy(request->id, command->request_id.data, REQUEST_ID_SIZE);
    request->version = result->version;
    HASH_ADD(hh, requests, id, REQUEST_ID_SIZE, request);
}

uint64_t sim_law_asked(const char *unit, uint64_t mark, const char *desired)
{
    GROW(asked, asked_capacity, asked_count + 1);
    asked[asked_count] = (struct asked){xstrdup(unit), xstrdup(desired), mark, registry_version(laws.truth)};
    return asked_count++;
}

static bool matches_request(const struct version *version, const struct asked *question)
{
    if (question->desired == NULL)
        return !version->exists;
    return version->exists && streq(unit_state_to_string(version->desired), question->desired) &&
           (question->mark == 0 || question->mark == version->mark);
}

void sim_law_answered(uint64_t ticket, unsigned status)
{
    const struct asked *question = &asked[ticket];
    const struct history *history = sim_history_of(question->unit);
    ssize_t i = sim_history_index(history, question->since_version);
    bool found = false;

    for (i = i < 0 ? 0 : i; i < (ssize_t)history->count; i++)
        found = found || matches_request(&history->versions[i], question);
    if (status / 100 == 2 && !found)
        sim_fail("law 2: the change %llu of %s was acknowledged, and is not done",
                 (unsigned long long)question->mark, question->unit);
    if (status != 503 || question->mark == 0)
        return;
    mark_of(question->mark)->refused = true;
    if (mark_of(question->mark)->applied > 0)
        sim_fail("law 2: the change %llu of %s was done, and is refused all the same",
                 (unsigned long long)question->mark, question->unit);
}

/* ---- law 3 ---- */

/* Whether the host was removed, and booted since: it cannot report any more what it had. */
static bool is_another_boot(const struct sim_host *host)
{
    const struct registry_removed *removed = registry_removed(laws.truth, host->machine_id);

    return removed != NULL && !streq(removed->boot_id, host->boot_id);
}

static struct sim_host *check_silence(struct sim_host *leader, const char *machine_id, const char *what)
{
    struct sim_host *host = sim_host_by_id(machine_id);
    uint64_t silent_ms, led_ms, ttl_ms;
    bool late;

    assert(host != NULL);
    silent_ms = sim.now_ms - sim_net_heard_ms(leader->index, host->index);
    led_ms = sim.now_ms - leader->leads_since_ms;
    /* The host was silent for a ttl, and its first new bytes have not been read yet: they have just
     * arrived, or arrived while the leader stood still. */
    late = sim_net_gap_ms(leader->index, host->index) == sim.now_ms;
    late = late || (sim_net_gap_ms(leader->index, host->index) >= leader->froze_ms &&
                    (leader->frozen_until_ms == sim.now_ms || leader->suspended_until_ms == sim.now_ms));
    late = late || is_another_boot(host) || host->lies; /* The leader may refuse the sessions of a liar. */
    ttl_ms = sim_least_ms(leader, leader->read_ttl_ms);
    if ((silent_ms < ttl_ms && !late) || led_ms < ttl_ms)
        sim_fail("law 3: %s is declared %s, but it was heard %llu ms ago, and %s has led for %llu ms",
                 host->name, what, (unsigned long long)silent_ms, leader->name, (unsigned long long)led_ms);
    return host;
}

void sim_law_hung(struct sim_host *leader, const char *machine_id)
{
    laws.hosts[check_silence(leader, machine_id, "hung")->index].hung_term = store_term(leader->store);
}

void sim_law_lost(struct sim_host *leader, const char *machine_id)
{
    struct sim_host *host = check_silence(leader, machine_id, "lost");

    laws.hosts[host->index].lost_ms = sim.now_ms;
    laws.hosts[host->index].lost_term = store_term(leader->store);
}

/* ---- law 9 ---- */

/* The host that is on, and whose boot is the one in the registry. */
static const struct sim_host *find_boot(const struct registry_machine *machine)
{
    for (unsigned i = 0; machine != NULL && i < sim.host_count; i++)
        if (sim.hosts[i].powered && streq(sim.hosts[i].boot_id, machine->boot_id))
            return &sim.hosts[i];
    return NULL;
}

/* Called before the command is applied. */
static void check_boot(const Fleet__RegisterMachine *machine)
{
    const struct registry_machine *known = registry_machine(laws.truth, machine->machine_id);
    const struct sim_host *there = find_boot(known);
    unsigned at = sim.current->index;

    if (known == NULL || !known->registered)
        laws.hosts[sim_host_by_id(machine->machine_id)->index].joined_version =
            registry_version(laws.truth) + 1;
    if (there == NULL || streq(there->boot_id, machine->boot_id))
        return;
    laws.hosts[sim_original_index(there)].doubled = true;
    sim_note(sim.current, "a copy of %s is taken in",
             sim_original_index(there) == there->index ? there->name : "it");
    if (at != there->index && sim.now_ms - sim_net_heard_ms(at, there->index) < SIM_PAUSE_MS &&
        sim.now_ms - sim_net_pause_ms(at, there->index) > 10000)
        sim_fail("law 9: a copy of %s is taken in, though that is heard", there->name);
}

/* ---- law 11 ---- */

/* Called before the command is applied. */
static void note_removal(const Fleet__RemoveMachine *command)
{
    const struct registry_machine *machine = registry_machine(laws.truth, command->machine_id);
    struct removal *removal;

    if (machine == NULL || !machine->registered)
        return;
    sim_note(sim_host_by_id(machine->id), "is a member no more");
    laws.hosts[sim_host_by_id(machine->id)->index].removed_version = registry_version(laws.truth) + 1;
    HASH_FIND(hh, removals, &machine->server_id, sizeof machine->server_id, removal);
    if (removal != NULL)
        return;
    removal = NEW0(struct removal);
    removal->server_id = machine->server_id;
    HASH_ADD(hh, removals, server_id, sizeof removal->server_id, removal);
}

void sim_law_removed(const struct sim_host *host, const struct member *member)
{
    const struct registry_machine *machine = registry_machine(laws.truth, host->machine_id);
    bool is_member = machine != NULL && machine->server_id == member->server_id;
    const struct removal *removal;

    HASH_FIND(hh, removals, &member->server_id, sizeof member->server_id, removal);
    /* A copy may have joined in the host's place, and been removed. */
    if (removal == NULL && (is_member || laws.hosts[sim_original_index(host)].removed_version == 0))
        sim_fail("law 11: %s takes itself for removed, and was not", host->name);
}

/* ---- law 32 ---- */

static void check_server_ids(void)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(laws.truth, &count);

    for (size_t i = 0; i < count; i++) {
        const struct registry_removed *removed = registry_removed_server(laws.truth, machines[i]->server_id);
        const char *other = removed != NULL ? removed->machine_id : NULL;

        for (size_t j = 0; j < i; j++)
            if (machines[j]->server_id == machines[i]->server_id)
                other = machines[j]->id;
        if (other != NULL && !machines[i]->awaited)
            sim_fail("law 32: machines %s and %s have one server id", machines[i]->id, other);
    }
}

/* ---- committed commands ---- */

static void note_version(const char *name)
{
    const struct registry_unit *unit = registry_unit(laws.truth, name);
    struct history *history = sim_history_of(name);
    struct version *version;
    const char *mark;

    if (history->count > 0 && history->versions[history->count - 1].version == registry_version(laws.truth))
        return; /* The list of changes may name a unit twice. */
    GROW(history->versions, history->capacity, history->count + 1);
    version = &history->versions[history->count++];
    *version = (struct version){.version = registry_version(laws.truth), .exists = unit != NULL};
    if (unit != NULL) {
        version->desired = unit->desired;
        version->handover = registry_in_handover(unit);
        version->stops = sim_unit_stops(unit);
        version->restart = unit->restart;
        version->launch = unit->runs.launch;
        sim_note_job(history, unit);
        sim_note_content(unit->content->hash, unit->content->text);
        version->rules = sim_rules(unit->content->hash, name);
        history->is_global = version->rules->global;
        history->has_needs |= version->rules->service.needs.count + version->rules->service.jobs.count > 0;
        history->is_job = version->rules->job.run_once;
        memcpy(version->target, unit->target, sizeof version->target);
        memcpy(version->hash, unit->content->hash, sizeof version->hash);
        mark = strstr(unit->content->text, "MARK=");
        version->mark = mark != NULL ? strtoull(mark + strlen("MARK="), NULL, 10) : 0;
    }
    check_mark(history);
}

/* Jobs that have finished since the backup run again. A host that has not joined yet is like a lost one: it
 * keeps the units that it got after the backup (docs/guide/recovery.md). */
void sim_law_restored(struct registry *registry)
{
    registry_free(laws.truth);
    laws.truth = registry;
    laws.restored_version = registry_version(registry);
    memset(digests, 0, digest_capacity * sizeof *digests);
    for (struct history *history = sim_first_history(); history != NULL; history = history->hh.next) {
        history->done_launch = history->success_launch = history->begun_launch = 0;
        if (registry_is_lost_version(registry, history->rolled))
            history->rolled = 0;
        note_version(history->unit);
    }
    for (unsigned i = 0; i < sim.host_count; i++)
        laws.hosts[i].lost_ms = sim.now_ms;
    sim_note_places();
}

void sim_law_committed(const uint8_t *bytes, size_t size, uint64_t term)
{
    const struct registry_result *result;
    struct registry_changes changes;
    uint32_t length;
    Fleet__Command *command;
    bool applied;

    memcpy(&length, bytes, sizeof length);
    command = fleet__command__unpack(NULL, ntohl(length), bytes + sizeof length);
    assert(command != NULL);
    if (command->body_case == FLEET__COMMAND__BODY_SCHEDULE)
        sim_check_schedule(command->schedule, term);
    for (size_t i = 0; command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS &&
                       i < command->change_rollouts->n_changes;
         i++)
        sim_check_rollout(command->change_rollouts->changes[i]);
    if (command->body_case == FLEET__COMMAND__BODY_RECORD_RUNS)
        sim_note_runs(command->record_runs);
    if (command->body_case == FLEET__COMMAND__BODY_REGISTER_MACHINE)
        check_boot(command->register_machine);
    if (command->body_case == FLEET__COMMAND__BODY_REMOVE_MACHINE)
        note_removal(command->remove_machine);
    result = registry_apply(laws.truth, bytes, size);
    applied = result->status == 0;
    assert(registry_find_outdated(laws.truth) == NULL);
    check_request(command, result);
    if (command->body_case == FLEET__COMMAND__BODY_REGISTER_MACHINE)
        check_server_ids();
    sim_note_places();
    sim_law_applied(NULL, laws.truth);
    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_METADATA ||
        (command->body_case == FLEET__COMMAND__BODY_SET_CREDENTIAL && command->set_credential->n_only_on > 0))
        laws.metadata_version = registry_version(laws.truth);
    registry_changes_take(laws.truth, &changes);
    for (size_t i = 0; i < changes.units.count; i++)
        note_version(changes.units.items[i]);
    registry_changes_done(&changes);
    if (command->body_case == FLEET__COMMAND__BODY_SCHEDULE && applied)
        for (size_t i = 0; i < command->schedule->n_placements; i++)
            sim_check_new_place(command->schedule->placements[i], command->schedule);
    if (sim.observer != NULL && sim.observer->applied != NULL)
        sim.observer->applied(command);
    fleet__command__free_unpacked(command, NULL);
    if (sim.observer != NULL && sim.observer->committed != NULL)
        sim.observer->committed();
}
