/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the unit files that the registry stores (struct registry_content).
 *
 * The leader checks a unit file before it proposes it. But a newer leader may accept a syntax that this
 * version does not know. Such a file counts as empty here. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "raftstore/registry/registry.h"
#include "units/requirements.h"

/* Never NULL. The caller owns the result. */
struct unit_file *registry_content_parse(const struct registry_content *content);

/* requirements_new() for the stored file: 'name' is the unit for specifiers, or NULL. Never NULL. The caller
 * owns the result. */
struct requirements *registry_content_requirements(const struct registry_content *content, const char *name);
/* The same without parsing, if another instance has the same requirements (instances_are_alike()); or NULL.
 */
struct requirements *registry_content_shared(const struct registry_content *content, const char *name);

/* Whether no process would see a difference between the stored file and the unit file 'text'
 * (units/restart.h). False if either cannot be parsed. */
bool registry_content_runs_alike(const struct registry_content *content, const char *text, size_t size);

/* Whether an agent of this cluster may restart the unit when it gets the unit file 'text'. */
bool registry_needs_restart(const struct registry *registry, const struct registry_unit *unit,
                            const char *text, size_t size);
