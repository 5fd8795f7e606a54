/* SPDX-License-Identifier: Apache-2.0 */
/* The host's record of when it was last assigned each sticky unit and its data. A cluster that was restored
 * from a backup learns from it where the newest data is. The record is in files_directory, because that
 * outlives a reboot and the host's membership. */
#pragma once

#include <uv.h>

#include "protocol/fleet.pb-c.h"

void data_uses_record(uv_loop_t *loop, const char *directory, const Fleet__ShareUnit *units, size_t count);
/* Records that this host is no longer the unit's home. */
void data_uses_leave(uv_loop_t *loop, const char *directory, const Fleet__DataUse *left);
void data_uses_report(const char *directory, Fleet__SessionOpen *open);
