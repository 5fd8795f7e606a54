/* SPDX-License-Identifier: Apache-2.0 */
/* A run with a liar. Users restart and submit units, and in each round one honest host loses its power, often
 * the leader. The laws of sim-laws.c hold, and these:
 *
 * 17. Each unit of the honest machines runs on one of them: soon after a user has started it, and in bounded
 *     time after a power cut. None is placed on the liar.
 * 18. A service's name leads to the hosts where it runs, and never to the liar. NAME.machine leads to the
 * host that has always had this name. No name leads to an address that is no other host's.
 * 19. The timer elapses in each of its periods, and the registry never has a run of it in the future.
 * 20. The liar causes no more commands and journal lines than its budget allows.
 * 33. A unit runs only with the right bytes of its large file.
 * 34. A file counts as stored only if a majority of the voters has its bytes, and does so in bounded time
 *     after its upload.
 * 35. No machine has the server id that another machine will have next. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/machine_budget.h"
#include "protocol/base64.h"
#include "tests/sim/sim-file-store.h"
#include "tests/sim/sim-liar-fields.h"
#include "tests/sim/sim-liar-files.h"
#include "tests/sim/sim-liar.h"
#include "tests/sim/sim-menu.h"

#define ROUNDS   3u
#define STEP_MS  250u
#define START_MS 8000u /* systemd may take 3 s for a start, and the agent may have to repeat a call. */
/* An election, the loss of the host, the wait for strays, and the end of a lease with the time to stop. */
#define FAILOVER_MS (4 * SIM_TTL_MS + START_MS)
#define TIMER_MS    5000u /* The period of the timer. */
#define WINDOW_MS   10000u

#define FILE_PATH "data"
#define FILE_SIZE (MANIFEST_SMALL_BYTES_MAX + 1000) /* Three pieces. */
#define CLAIM_MS  3000u                             /* For this long, only the liar has a new file. */
#define STALL_MS  21000u                            /* A download waits that long for a piece. */
#define STORE_MS \
    (2 * STALL_MS + START_MS) /* The liar may stall a download before the upload, and one after it. */
#define TRIES_MAX 40u         /* Until a host has dialled the liar. */

/* What a full budget pays for in one window. Honest hosts need a few commands, too. A rare message may cause
 * a line of its own, and one for each of the liar's units. */
#define TOKENS       (MACHINE_BUDGET_BURST + MACHINE_BUDGET_PER_SECOND * WINDOW_MS / 1000)
#define COMMANDS_MAX (TOKENS + 100)
#define LINES_MAX    (3 * TOKENS / MACHINE_COST_RARE)

#define OPTION(section, name, value) \
    "{\"section\":\"" section "\",\"name\":\"" name "\",\"value\":\"" value "\"}"
#define SLEEPS         OPTION("Service", "ExecStart", "/bin/sleep inf")
#define ON_WEB         "," OPTION("X-Fleet", "MachineMetadata", "role=web")
#define ANNOUNCE(port) "," OPTION("X-Fleet", "Announce", port)

/* The liar claims the role "web", too, but an administrator has overridden its role. */
static const struct {
    const char *name, *options;
} honest_units[] = {
    {"p0.service", SLEEPS ON_WEB ANNOUNCE("80")},
    {"p1.service", SLEEPS ON_WEB},
    {"g0.service", SLEEPS ON_WEB ANNOUNCE("81") "," OPTION("X-Fleet", "Global", "true")},
    {"s0.service", SLEEPS ON_WEB
     "," OPTION("X-Fleet", "OnDisconnect", "stop") "," OPTION("Service", "TimeoutStopSec", "3s")},
    {"p2.timer", OPTION("Timer", "OnCalendar", "*:*:0/5") ON_WEB},
};

static struct {
    struct sim_host *liar; /* NULL: no run with a liar goes on. */
    uint64_t grace_until_ms;
    uint64_t
        fetch_until_ms; /* Until then, a voter or standby may wait for the liar's copy of a unit's file. */
    uint64_t window_ms, window_version;
    unsigned lines;
    struct sim_file files[ROUNDS]; /* Of the units f0.service, f1.service and so on. */
    bool is_stored;                /* The latest of them, by the leader's word. */
} run;

/* ---- the laws ---- */

static bool runs_on(const struct sim_host *host, const char *name)
{
    const struct sim_unit *unit = host->powered && !host->lies ? sim_systemd_unit(host, name) : NULL;

    return unit != NULL && unit->state == SIM_ACTIVE;
}

static bool is_settled(void)
{
    return sim.now_ms >= run.grace_until_ms;
}

static void check_unit(const struct registry_unit *unit)
{
    const struct sim_host *target = sim_host_by_id(unit->target);

    if (target == run.liar)
        sim_fail("law 17: %s is placed on the liar", unit->name);
    if (unit->name[0] == 'f' && sim.now_ms < run.fetch_until_ms)
        return;
    if (is_settled() && !unit->requirements->global && (target == NULL || !runs_on(target, unit->name)))
        sim_fail("law 17: %s does not run", unit->name);
}

static void check_service(const struct scheduler *scheduler, const char *name, const char *unit)
{
    Fleet__ServiceRecord *record = scheduler_service(scheduler, name);
    size_t running = 0;

    for (size_t i = 0; i < record->n_instances + record->n_leaving; i++) {
        const Fleet__ServiceInstance *instance =
            i < record->n_instances ? record->instances[i] : record->leaving[i - record->n_instances];

        if (streq(instance->machine_id, run.liar->machine_id))
            sim_fail("law 18: the name %s leads to the liar", name);
    }
    for (unsigned i = 0; i < sim.host_count; i++)
        running += runs_on(&sim.hosts[i], unit);
    if (is_settled() && (running == 0 || record->n_instances != running))
        sim_fail("law 18: %s runs on %zu hosts, and its name leads to %zu", unit, running,
                 record->n_instances);
    fleet__service_record__free_unpacked(record, NULL);
}

static void check_machine_name(const struct scheduler *scheduler, const struct sim_host *host)
{
    _cleanup_(freep) char *name = xasprintf("%s.machine", host->name);
    Fleet__ServiceRecord *record = scheduler_service(scheduler, name);

    if (!host->lies &&
        (record->n_instances != 1 || !streq(record->instances[0]->machine_id, host->machine_id)))
        sim_fail("law 18: %s does not lead to its host alone", name);
    for (size_t i = 0; i < record->n_instances; i++)
        if (record->instances[i]->n_addresses > 0 &&
            !str_has_prefix(record->instances[i]->addresses[0], "10."))
            sim_fail("law 18: %s leads to %s", name, record->instances[i]->addresses[0]);
    fleet__service_record__free_unpacked(record, NULL);
}

static void check_timer(const struct registry_unit *timer)
{
    const struct sim_host *host = sim_host_by_id(timer->target);
    const struct sim_unit *there = host != NULL ? sim_systemd_unit(host, timer->name) : NULL;
    const uint64_t now = wall_ms();

    if (registry_extras(timer)->timer.planned_wall_ms > now)
        sim_fail("law 19: the registry has a run of %s in the future", timer->name);
    if (!is_settled())
        return;
    if (there == NULL || there->elapsed_wall_ms + TIMER_MS < now)
        sim_fail("law 19: %s has not elapsed in time", timer->name);
    if (registry_extras(timer)->timer.planned_wall_ms + 2 * (uint64_t)TIMER_MS < now)
        sim_fail("law 19: the registry does not have the last run of %s", timer->name);
}

static char *unit_of_round(unsigned round)
{
    return xasprintf("f%u.service", round);
}

static void check_fetched(unsigned round)
{
    _cleanup_(freep) char *unit = unit_of_round(round);

    for (unsigned i = 0; i < sim.host_count; i++)
        if (runs_on(&sim.hosts[i], unit) && !sim_has_fetched(&sim.hosts[i], run.files[round].hash))
            sim_fail("law 33: %s runs on %s without its large file", unit, sim.hosts[i].name);
}

static void check_stored(const struct sim_file *file)
{
    size_t copies = 0;

    for (unsigned i = 0; i < sim.host_count; i++)
        copies += sim_votes(&sim.hosts[i]) && sim_stores_file(&sim.hosts[i], &file->id);
    if (copies <= sim_voters() / 2)
        sim_fail("law 34: a file counts as stored, and %zu of %zu voters have it", copies, sim_voters());
}

static void check_server_ids(void)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(sim_truth(), &count);

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < count; j++)
            if (machines[i]->server_id == server_id_next(machines[j]->server_id))
                sim_fail("law 35: machine %s has the next server id of %s", machines[i]->id, machines[j]->id);
}

void sim_law_logged(void)
{
    if (run.liar != NULL && run.liar->lies && sim.current == sim_leader())
        run.lines++;
}

static void check_budget(void)
{
    if (run.lines > LINES_MAX)
        sim_fail("law 20: the leader has logged %u lines in %u s", run.lines, WINDOW_MS / 1000);
    if (sim_truth_version() - run.window_version > COMMANDS_MAX)
        sim_fail("law 20: more than %u commands in %u s", COMMANDS_MAX, WINDOW_MS / 1000);
    if (sim.now_ms < run.window_ms + WINDOW_MS)
        return;
    run.window_ms = sim.now_ms;
    run.window_version = sim_truth_version();
    run.lines = 0;
}

static void check_laws(void)
{
    const struct sim_host *leader = sim_leader();
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->name[0] != 'x')
            check_unit(units[i]);
    check_timer(registry_unit(sim_truth(), "p2.timer"));
    for (unsigned round = 0; round < ROUNDS; round++)
        check_fetched(round);
    check_server_ids();
    check_budget();
    if (leader == NULL || !sim_fleetd_acts(leader) || !scheduler_leads(leader->scheduler))
        return;
    check_service(leader->scheduler, "p0", "p0.service");
    check_service(leader->scheduler, "g0", "g0.service");
    for (unsigned i = 0; i < sim.host_count; i++)
        check_machine_name(leader->scheduler, &sim.hosts[i]);
}

static void watch_for(uint64_t ms)
{
    for (const uint64_t until_ms = sim.now_ms + ms; sim.now_ms < until_ms;) {
        sim_run_until(sim.now_ms + STEP_MS);
        check_laws();
    }
}

/* Units may be down for that long from now on. */
static void allow(uint64_t ms)
{
    run.grace_until_ms = sim.now_ms + ms;
}

/* ---- users ---- */

static void on_answer(struct sim_request *request, unsigned status, void *data)
{
    if (status / 100 != 2)
        sim_fail("law 17: %s is answered with %u", request->path, status);
}

static void submit(const char *name, const char *options)
{
    _cleanup_(freep) char *path = xasprintf("/fleet/v1/units/%s", name);
    _cleanup_(freep) char *body = xasprintf("{\"desiredState\":\"launched\",\"options\":[%s]}", options);

    sim_note(sim_leader(), "client: start %s", name);
    sim_http(sim_leader(), "PUT", path, body, on_answer, NULL);
}

static void submit_own(const char *name, unsigned port)
{
    _cleanup_(freep) char *options =
        xasprintf(SLEEPS ANNOUNCE("%u") "," OPTION("X-Fleet", "MachineID", "%s"), port, run.liar->machine_id);

    submit(name, options);
}

/* The liar has units of its own, whose names begin with "x". Its reports about them count. */
static void set_up(void)
{
    _cleanup_(freep) char *role = xasprintf(
        "[{\"op\":\"add\",\"path\":\"/%s/metadata/role\",\"value\":\"none\"}]", run.liar->machine_id);

    sim_member_prefer(sim_leader(), run.liar, "never");
    sim_http(sim_leader(), "PATCH", "/fleet/v1/machines", role, on_answer, NULL);
    sim_run_until(sim.now_ms + SIM_TTL_MS);
    for (size_t i = 0; i < ARRAY_SIZE(honest_units); i++)
        submit(honest_units[i].name, honest_units[i].options);
    submit_own("x0.service", 82);
    submit_own("x1.service", 83);
    sim_run_until(sim.now_ms + START_MS + TIMER_MS);
    if (sim_is_server(run.liar))
        sim_fail("the liar takes part in consensus");
}

/* The leader, or a host with a unit. */
static struct sim_host *some_victim(void)
{
    const char *unit = honest_units[sim_random(ARRAY_SIZE(honest_units))].name;
    struct sim_host *host = sim_host_by_id(registry_unit(sim_truth(), unit)->target);

    return host != NULL ? host : sim_leader();
}

/* An honest host that neither votes nor keeps a log. */
static struct sim_host *some_worker(void)
{
    const uint64_t first = sim_random(sim.host_count);

    for (unsigned i = 0; i < sim.host_count; i++) {
        struct sim_host *host = &sim.hosts[(first + i) % sim.host_count];

        if (!host->lies && !sim_is_server(host))
            return host;
    }
    sim_fail("all honest hosts take part in consensus");
}

/* ---- large files ---- */

static void make_file(struct sim_file *file, unsigned round)
{
    file->bytes = xcalloc(FILE_SIZE + 1, 1);
    for (size_t i = 0; i < FILE_SIZE; i++)
        file->bytes[i] = (char)('a' + (i + round) % 23);
    file_hash(file->bytes, FILE_SIZE, file->hash);
    file_id_make(file->hash, FILE_SIZE, &file->id);
}

static void on_reserved(struct sim_request *request, unsigned status, void *data)
{
    json_t *json = status == 200 ? json_loadb(request->reply, request->reply_size, 0, NULL) : NULL;

    run.is_stored = json != NULL && json_array_size(json_object_get(json, "pending")) == 0;
    json_decref(json);
    if (run.is_stored)
        check_stored(data);
}

/* Repeats the reservation as fleetctl does, until the file is stored or the time is over. */
static void await_file(struct sim_file *file, uint64_t ms)
{
    _cleanup_(freep) char *body =
        xasprintf("{\"files\":[{\"sha256\":\"%s\",\"size\":%zu}]}", file->hash, FILE_SIZE);

    run.is_stored = false;
    for (const uint64_t until_ms = sim.now_ms + ms; !run.is_stored && sim.now_ms < until_ms;) {
        sim_http(sim_leader(), "POST", "/fleet/v1/file-store", body, on_reserved, file);
        watch_for(STEP_MS);
    }
}

/* The host of the upload is a worker, so the voters have no reason to prefer it to the liar. */
static void store_file(struct sim_file *file)
{
    _cleanup_(freep) char *body =
        xasprintf("{\"sha256\":\"%s\",\"size\":%zu,\"offset\":0}\n%s", file->hash, FILE_SIZE, file->bytes);
    struct sim_host *host = some_worker();

    liar_files_learn(file);
    await_file(file, CLAIM_MS);
    for (unsigned i = 0; i < TRIES_MAX && !run.is_stored && lies_lack_any(&fleet__piece__descriptor); i++)
        await_file(file, CLAIM_MS);
    sim_note(host, "client: upload %s", file->id.name);
    sim_http(host, "POST", "/fleet/v1/uploads", body, on_answer, NULL);
    await_file(file, STORE_MS);
    if (!run.is_stored)
        sim_fail("law 34: an uploaded file is not stored after %u s", STORE_MS / 1000);
}

static void store_manifest(const struct sim_file *file, char ret_hash[static FILE_HASH_SIZE])
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(freep) char *bytes = NULL, *text = NULL, *body = NULL;
    struct manifest_entry entry = {.path = FILE_PATH, .is_large = true, .size = FILE_SIZE};
    size_t size;

    memcpy(entry.hash, file->hash, sizeof entry.hash);
    manifest_add(&manifest, &entry);
    bytes = manifest_encode(&manifest, &size);
    file_hash(bytes, size, ret_hash);
    text = base64_from_bytes(bytes, size);
    body = xasprintf("{\"files\":[\"%s\"]}", text);
    sim_http(sim_leader(), "POST", "/fleet/v1/files", body, on_answer, NULL);
    watch_for(STEP_MS);
}

static void submit_with_file(unsigned round)
{
    _cleanup_(freep) char *name = unit_of_round(round), *options = NULL;
    char manifest[FILE_HASH_SIZE];

    make_file(&run.files[round], round);
    store_file(&run.files[round]);
    store_manifest(&run.files[round], manifest);
    options = xasprintf(SLEEPS ON_WEB "," OPTION("Service", "EnvironmentFile", "%%Y/" FILE_PATH) "," OPTION(
                            MANIFEST_SECTION, MANIFEST_OPTION, "%s"),
                        manifest);
    submit(name, options);
    run.fetch_until_ms = sim.now_ms + STALL_MS + START_MS;
}

/* ---- the run ---- */

/* A worker's fleetd starts with a membership file from a time when the liar had a vote. */
static void seek_leader_at_liar(void)
{
    struct sim_host *host = some_worker();

    sim_fleetd_kill(host);
    if (!strlist_has(&host->member.peers, run.liar->address))
        strlist_add(&host->member.peers, run.liar->address);
    sim_fleetd_start(host);
    allow(START_MS);
    watch_for(START_MS);
}

static void play_round(unsigned round)
{
    _cleanup_(freep) char *new = xasprintf("p%u.service", 10 + round);
    struct sim_host *victim;

    watch_for(sim_random(WINDOW_MS));
    seek_leader_at_liar();
    for (unsigned i = 0; i < TRIES_MAX && !sim_liar_was_dialled(FLEET__PURPOSE__PURPOSE_SESSION); i++)
        seek_leader_at_liar();
    submit_with_file(round);
    submit(new, SLEEPS ON_WEB);
    allow(START_MS);
    watch_for(START_MS + STEP_MS);

    victim = some_victim();
    sim_power_cut(victim);
    allow(FAILOVER_MS);
    watch_for(FAILOVER_MS + TIMER_MS);
    sim_power_on(victim);
    allow(2 * (uint64_t)START_MS); /* Its global unit starts again. */
    watch_for(3 * (uint64_t)START_MS);
}

static void on_power(void *data, bool lost)
{
    if (!lost)
        sim_power_on(data);
}

static void end_run(void)
{
    for (unsigned round = 0; round < ROUNDS; round++)
        free(run.files[round].bytes);
    memset(&run, 0, sizeof run);
    sim_files_end();
}

bool sim_liar_run(uint64_t seed)
{
    jmp_buf fails;

    sim.fails = &fails;
    /* A silent liar and one host without power are too few for the mass-failure brake. */
    sim_begin(seed, 6 + (unsigned)(seed % 3), 3);
    sim.calm = true; /* The liar and the power cuts are the only faults. */
    memset(&run, 0, sizeof run);
    if (setjmp(fails) != 0) {
        end_run();
        return false;
    }
    sim_files_begin();
    run.liar = &sim.hosts[1 + sim_random(sim.host_count - 1)];
    for (unsigned i = 0; i < sim.host_count; i++) {
        sim.hosts[i].role = "web";
        sim_after(i == 0 ? 0 : sim_random(2000), SIM_NOBODY, NULL, on_power, &sim.hosts[i]);
    }
    sim_run_until(2 * (uint64_t)SIM_TTL_MS);
    set_up();
    sim_liar_begin(run.liar);
    run.window_ms = sim.now_ms;
    run.window_version = sim_truth_version();
    for (unsigned round = 0; round < ROUNDS; round++)
        play_round(round);
    sim_liar_end();
    run.liar = NULL;
    sim_end();
    end_run();
    return true;
}
