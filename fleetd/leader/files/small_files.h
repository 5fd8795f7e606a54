/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a manifest and its small files to a machine that asks for them (docs/design/files.md). */
#pragma once

#include "fleetd/leader/downlink.h"
#include "raftstore/registry/registry.h"

void small_files_send(struct downlink *downlink, const struct registry *registry, const char *machine_id,
                      const Fleet__FilesRequest *request);
