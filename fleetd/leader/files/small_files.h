/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a manifest and its small files to a machine that asks for them (docs/design/files.md). */
#pragma once

#include "fleetd/leader/state.h"

/* For downlink_callbacks.on_files_request. */
bool small_files_send(struct leader *leader, const char *machine_id, const char *hash);
