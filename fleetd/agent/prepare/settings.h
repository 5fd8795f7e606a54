/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of a revision on this host: its written unit with the host's drop-ins. A helper has another
 * name than the unit, so systemd would give it none of them. */
#pragma once

#include "fleetd/agent/prepare/step.h"

struct unit_settings {
    struct unit_file *file;    /* Of the revision, with the additions of the steps so far. */
    struct unit_file *present; /* Of the revision that the unit has now; NULL: it has none. */
    char *masks;               /* The first lines of a helper's file (helper_io.h); NULL: none. */
};

/* Waits until systemd has named the drop-ins of a unit that it knows. Fails if one cannot be read. The caller
 * ends *ret in any case. */
enum prepare_result settings_get(struct preparation *p, struct unit_settings *ret);
/* The same without the host's drop-ins. It does not wait. */
enum prepare_result settings_get_own(struct preparation *p, struct unit_settings *ret);
void unit_settings_done(struct unit_settings *settings);

/* The stored unit file with those drop-ins that can be read at once. The caller owns it. */
struct unit_file *settings_peek(const struct preparation *p);

/* The answers to the queries under way will not come. */
void settings_connection_lost(struct agent *agent);
