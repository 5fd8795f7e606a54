/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/run_journals.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/units/runs.h"
#include "raftstore/registry/machine_names.h"

/* The journals of at most so many runs are read together: each makes the search slower. */
#define RUNS_ASKED_MAX 256u

static bool is_known(const struct registry_run *run)
{
    static const uint8_t none[INVOCATION_SIZE];

    return memcmp(run->invocation, none, INVOCATION_SIZE) != 0;
}

static void add_run(struct api_hosts *hosts, const char *unit, const struct registry_run *run)
{
    struct asked_run *asked;

    GROW(hosts->runs, hosts->run_capacity, hosts->run_count + 1);
    asked = &hosts->runs[hosts->run_count++];
    *asked = (struct asked_run){.unit = unit};
    snprintf(asked->machine_id, sizeof asked->machine_id, "%s", run->machine_id);
    memcpy(asked->invocation, run->invocation, INVOCATION_SIZE);
}

/* The wanted run; NULL: the cluster does not know it. 'present' is the run that goes on, or NULL. */
static const struct registry_run *find_run(const struct registry_unit *unit,
                                           const struct registry_run *present, int64_t wanted)
{
    const size_t count = unit->runs.count + (present != NULL);

    if (wanted < 0) {
        if ((uint64_t)-wanted > count)
            return NULL;
        wanted += (int64_t)count;
        return (size_t)wanted < unit->runs.count ? &unit->runs.items[wanted] : present;
    }
    if (present != NULL && present->number == wanted)
        return present;
    return wanted <= UINT32_MAX ? registry_run(unit, (uint32_t)wanted) : NULL;
}

/* The invocation ID of a run whose machine was lost is not recorded. Its entries are those of the unit on
 * that machine between the run's begin and end. Only operators may read by time: the machine may have a
 * service of its own with this name. */
static void choose_period(struct api_hosts *hosts, const struct registry_unit *unit,
                          const struct registry_run *run)
{
    const struct registry_run *before = registry_run(unit, run->number - 1);
    Fleet__JournalSearch *search = &hosts->search;
    uint64_t begin_wall_ms = run->begin_wall_ms;

    if (before != NULL && streq(before->machine_id, run->machine_id) && before->end_wall_ms > begin_wall_ms)
        begin_wall_ms = before->end_wall_ms;
    if (search->since_usec < begin_wall_ms * 1000)
        search->since_usec = begin_wall_ms * 1000;
    if (search->until_usec == 0 || search->until_usec > run->end_wall_ms * 1000)
        search->until_usec = run->end_wall_ms * 1000;
    snprintf(hosts->run_machine_id, sizeof hosts->run_machine_id, "%s", run->machine_id);
}

static int choose_one(struct api_hosts *hosts, const struct registry_unit *unit, struct err *err)
{
    struct registry_run present;
    const bool runs =
        unit->target[0] != '\0' && api_run_goes_on(hosts->request, unit, unit->target, &present);
    const struct registry_run *run = find_run(unit, runs ? &present : NULL, hosts->run);
    const struct registry_machine *machine;

    if (unit->requirements->global)
        return err_set(err, -EINVAL, "unit %s runs on every machine, so its runs have no numbers",
                       unit->name);
    if (run == NULL && unit->runs.count == 0)
        return err_set(err, -ENOENT, "unit %s has not run yet, or is not a job", unit->name);
    if (run == NULL)
        return err_set(err, -ENOENT, "unit %s: only runs %u to %u are recorded", unit->name,
                       unit->runs.items[0].number, unit->runs.all + runs);
    machine = registry_machine(api_registry(hosts->request), run->machine_id);
    if (machine == NULL || !machine->registered)
        return err_set(err, -ENOENT, "unit %s: run %u was on %s, which has left the cluster", unit->name,
                       run->number, registry_machine_name(api_registry(hosts->request), run->machine_id));
    hosts->run = run->number;
    if (!is_known(run) && run->result == RUN_INTERRUPTED && run->begin_wall_ms != 0 &&
        api_admit(hosts->request, PKI_ROLE_OPERATOR, &(struct err){0}) == 0) {
        choose_period(hosts, unit, run);
        return 0;
    }
    if (!is_known(run))
        return err_set(err, -ENOENT, "unit %s: no journal entries of run %u on %s are known%s%s", unit->name,
                       run->number, machine->hostname, run->reason[0] != '\0' ? ": " : "", run->reason);
    add_run(hosts, hosts->units.items[0], run);
    return 0;
}

/* Adds the last runs of a unit that is on no machine any more. */
static void add_last(struct api_hosts *hosts, const char *name, size_t most)
{
    const struct registry_unit *unit = registry_unit(api_registry(hosts->request), name);

    if (unit == NULL || unit->target[0] != '\0' || unit->requirements->global)
        return;
    for (size_t i = unit->runs.count > most ? unit->runs.count - most : 0; i < unit->runs.count; i++)
        if (is_known(&unit->runs.items[i]))
            add_run(hosts, name, &unit->runs.items[i]);
}

int run_journals_choose(struct api_hosts *hosts, struct err *err)
{
    const size_t share = RUNS_ASKED_MAX / hosts->units.count;

    if (hosts->run != 0)
        return choose_one(hosts, registry_unit(api_registry(hosts->request), hosts->units.items[0]), err);
    if (api_query(hosts->request, "machineID")[0] != '\0')
        return 0;
    for (size_t i = 0; i < hosts->units.count; i++)
        add_last(hosts, hosts->units.items[i], share > 0 ? share : 1);
    return 0;
}

bool run_journals_has(const struct api_hosts *hosts, const char *unit, const char *machine_id)
{
    for (size_t i = 0; i < hosts->run_count; i++)
        if (streq(hosts->runs[i].unit, unit) &&
            (machine_id == NULL || streq(hosts->runs[i].machine_id, machine_id)))
            return true;
    return false;
}

size_t run_journals_take(const struct api_hosts *hosts, const char *machine_id, ProtobufCBinaryData *ret)
{
    size_t count = 0;

    for (size_t i = 0; i < hosts->run_count; i++)
        if (streq(hosts->runs[i].machine_id, machine_id))
            ret[count++] = (ProtobufCBinaryData){.len = INVOCATION_SIZE, .data = hosts->runs[i].invocation};
    return count;
}
