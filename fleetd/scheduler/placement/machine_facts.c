/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/machine_facts.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/fit.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/feature_level.h"

static struct plan_denial denied_credential(const void *registry, const struct requirements *requirements,
                                            const char *machine, bool stays)
{
    const struct registry_credential *denied =
        registry_denied_credential(registry, &requirements->credentials, machine, stays);

    if (denied == NULL)
        return (struct plan_denial){0};
    return (struct plan_denial){denied->name, scope_is_lapsed(scope_state_of(&denied->only_on, machine))};
}

struct plan_machine machine_facts_of(const struct registry *registry, const struct registry_machine *machine,
                                     struct plan_label *labels)
{
    for (size_t i = 0; i < machine->label_count; i++)
        labels[i] = (struct plan_label){machine->labels[i].key, machine->labels[i].value};
    return (struct plan_machine){.id = machine->id,
                                 .hostname = machine->hostname,
                                 .labels = labels,
                                 .label_count = machine->label_count,
                                 .reports_devices = registry_level(registry) >= FEATURE_LEVEL_DEVICES,
                                 .denied_credential = denied_credential,
                                 .credential_data = registry};
}

struct plan_machine *machine_facts_new(const struct registry *registry, struct plan_label **ret_labels,
                                       size_t *ret_count)
{
    const struct registry_machine *const *machines = registry_machines(registry, ret_count);
    struct plan_machine *facts = xcalloc(*ret_count, sizeof *facts);
    size_t label_count = 0, used = 0;

    for (size_t i = 0; i < *ret_count; i++)
        label_count += machines[i]->label_count;
    *ret_labels = xcalloc(label_count, sizeof **ret_labels);
    for (size_t i = 0; i < *ret_count; i++) {
        facts[i] = machine_facts_of(registry, machines[i], *ret_labels + used);
        used += machines[i]->label_count;
    }
    return facts;
}

/* The plan has nothing on a lost machine, so this asks the unit's own rules. */
bool machine_may_have_run(const struct registry *registry, const struct registry_unit *unit,
                          const struct registry_machine *machine)
{
    _cleanup_(freep) struct plan_label *labels = xcalloc(machine->label_count, sizeof *labels);
    const struct plan_machine facts = machine_facts_of(registry, machine, labels);

    if (!unit->requirements->global)
        return registry_copy_on(unit, machine->id) != NULL;
    return unit->desired == UNIT_STATE_LAUNCHED && fit_has_metadata(&facts, unit->requirements);
}
