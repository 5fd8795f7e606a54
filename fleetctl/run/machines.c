/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/machines.h"

#include <errno.h>

#include "base/cleanup.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/container.h"
#include "fleetctl/run/output.h"

/* --parallel only makes jobs wait. */
static bool is_parallel(const struct unit_option *option)
{
    return streq(option->name, "MaxPer") && str_has_prefix(option->value, "cluster=");
}

/* The probe is no job: a machine that is busy with other jobs still fits, and the job waits there. */
static json_t *probe_options(const char *name, const struct unit_file *file)
{
    static const char *const left_out[] = {"RunOnce", "RemoveAfterSec", "MachineID", "StandardInputData"};
    _cleanup_(unit_file_freep) struct unit_file *probe = unit_file_new();

    for (size_t i = 0; i < file->count; i++)
        if (STR_INDEX(left_out, file->options[i].name) < 0 && !is_parallel(&file->options[i]))
            unit_file_add(probe, file->options[i].section, file->options[i].name, file->options[i].value);
    if (quadlet_stored_name(probe) != NULL)
        run_container_name(probe, name);
    return cluster_units_write_options(probe);
}

static int explain(struct ctl *ctl, const char *probe, const struct unit_file *file, json_t **ret,
                   struct err *err)
{
    _cleanup_(json_decrefp)
        json_t *create = json_pack("[{s:s, s:s, s:b, s:o}]", "name", probe, "desiredState", "inactive",
                                   "ifAbsent", 1, "options", probe_options(probe, file)),
               *destroy = json_pack("[{s:s, s:b}]", "name", probe, "destroy", 1),
               *generations = json_object();
    int r = change_post(ctl->api, create, generations, err);

    if (r < 0)
        return r;
    r = ctl_api_get(ctl->api, "explain", probe, ret, err);
    if (change_post(ctl->api, destroy, generations, NULL) < 0)
        print_warning("the inactive unit %s may be left over: remove it with fleetctl destroy", probe);
    return r;
}

/* Whether only a failure keeps the command from the machine: neither the options nor a drain exclude it. */
static bool is_missed(struct ctl *ctl, const json_t *verdict)
{
    const json_t *machine = ctl_machine(ctl, ctl_api_text(verdict, "machineID"));

    return !json_is_false(json_object_get(verdict, "allowed")) &&
           ctl_api_text(machine, "availability")[0] == '\0' &&
           !streq(ctl_api_text(machine, "state"), "ready");
}

int run_machines_choose(struct ctl *ctl, const char *probe, const struct unit_file *file, json_t *ids,
                        size_t *ret_missed, struct err *err)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;
    size_t missed = 0;
    const int r = explain(ctl, probe, file, &answer, err);

    if (r < 0)
        return r;
    JSON_FOREACH (verdict, json_object_get(answer, "machines")) {
        const char *reason = ctl_api_text(verdict, "reason");

        if (reason[0] == '\0') {
            json_array_append(ids, json_object_get(verdict, "machineID"));
            continue;
        }
        missed += is_missed(ctl, verdict);
        print_error("Leaving out %s: %s", ctl_hostname(ctl, ctl_api_text(verdict, "machineID")), reason);
    }
    if (json_array_size(ids) == 0)
        return err_set(err, -ENOENT, "it fits on no machine");
    *ret_missed = missed;
    return 0;
}

static bool is_lost(const json_t *machines, const char *id)
{
    const json_t *machine = ctl_api_find(machines, "id", id);
    const char *state = ctl_api_text(machine, "state");

    return machine == NULL || streq(state, "lost") || streq(state, "missing");
}

void run_machines_find_lost(struct ctl *ctl, const struct strlist *jobs, struct strlist *lost)
{
    _cleanup_(json_decrefp) json_t *machines = NULL;

    if (ctl_read_all(ctl, "machines?lost=yes", "machines", false, &machines, NULL) < 0)
        return;
    for (size_t i = 0; i < jobs->count; i++) {
        _cleanup_(freep) char *id = run_output_instance(jobs->items[i]);

        if (is_lost(machines, id))
            strlist_add(lost, jobs->items[i]);
    }
}
