/* SPDX-License-Identifier: Apache-2.0 */
/* The registered machines as constraints/ compares them. */
#pragma once

#include "constraints/plan.h"
#include "raftstore/registry/registry.h"

/* What the machines are, in the registry's order; the caller adds whether they are alive. The caller frees
 * the array and *ret_labels, to which the machines point. The texts are borrowed from the registry. */
struct plan_machine *machine_facts_new(const struct registry *registry, struct plan_label **ret_labels,
                                       size_t *ret_count);

/* The same for one machine. 'labels' gets its labels. */
struct plan_machine machine_facts_of(const struct registry *registry, const struct registry_machine *machine,
                                     struct plan_label *labels);

/* Whether a machine that does not respond may run this unit. */
bool machine_may_have_run(const struct registry *registry, const struct registry_unit *unit,
                          const struct registry_machine *machine);
