/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/machine_facts.h"

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"

static const char *denied_credential(const void *registry, const struct requirements *requirements,
                                     const char *machine)
{
    const struct registry_credential *denied =
        registry_denied_credential(registry, &requirements->credentials, machine);

    return denied != NULL ? denied->name : NULL;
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
        facts[i] = (struct plan_machine){.id = machines[i]->id,
                                         .hostname = machines[i]->hostname,
                                         .labels = *ret_labels + used,
                                         .label_count = machines[i]->label_count,
                                         .denied_credential = denied_credential,
                                         .credential_data = registry};
        for (size_t j = 0; j < machines[i]->label_count; j++)
            (*ret_labels)[used++] =
                (struct plan_label){machines[i]->labels[j].key, machines[i]->labels[j].value};
    }
    return facts;
}
