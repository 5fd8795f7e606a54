/* SPDX-License-Identifier: Apache-2.0 */
/* What stops while the machines of a request reboot. The leader checks each machine again at its turn. */
#pragma once

#include <jansson.h>

#include "base/str.h"
#include "fleetd/api/request.h"

struct reboot_preview;

/* Borrows 'request' and 'machine_ids' for its lifetime. */
struct reboot_preview *reboot_preview_new(const struct api_request *request,
                                          const struct strlist *machine_ids, bool allows_downtime);
void reboot_preview_free(struct reboot_preview *preview);

/* Makes one trial plan at most, and returns whether the preview is complete. All machines must exist. */
bool reboot_preview_step(struct reboot_preview *preview);

/* Sets "stops" and "unchecked" in 'answer'. Returns NULL, or why the request needs "allowDowntime"; the
 * caller owns the text. */
char *reboot_preview_describe(const struct reboot_preview *preview, json_t *answer);
