/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "unit-legacy": a revision runs without a protection, because it has legacy rules
 * (units/legacy.h). */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "raftstore/registry/registry.h"

/* Appends a warning for each rule that matters where the unit has this content, with the line to write.
 * 'with_dropins' includes a rule that matters only if a host has drop-ins for the unit. */
void legacy_add_warnings(const struct registry *registry, const struct registry_unit *unit,
                         const struct registry_content *content, bool with_dropins, struct strlist *to);

/* Returns whether the unit has the problem. A template has it for all its instances. 'out' may be NULL. */
bool problems_find_legacy(const struct registry *registry, const struct registry_unit *unit,
                          struct findings *out);
