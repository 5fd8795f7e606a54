/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/guards/guards.h"

#include "fleetctl/compose/guards/guard.h"

static const struct {
    const char *name;
    enum guards_phase phase;
    void (*check)(struct guard *g);
} guards[] = {
    {"missing-secrets", GUARDS_OF_FILE, guard_missing_secrets},
    {"volume-files", GUARDS_OF_FILE, guard_volume_files},

    {"claims", GUARDS_OF_UNITS, guard_claims},
    {"twins", GUARDS_OF_UNITS, guard_twins},
    {"orphans", GUARDS_OF_UNITS, guard_orphans},
    {"schedules", GUARDS_OF_UNITS, guard_schedules},
    {"inputs", GUARDS_OF_UNITS, guard_inputs},
    {"protections", GUARDS_OF_UNITS, guard_protections},
    {"mounts", GUARDS_OF_UNITS, guard_mounts},
    {"databases", GUARDS_OF_UNITS, guard_databases},
    {"placement", GUARDS_OF_UNITS, guard_placement},
    {"left-data", GUARDS_OF_UNITS, guard_left_data},
    {"writers", GUARDS_OF_UNITS, guard_writers},
    {"preview-ports", GUARDS_OF_UNITS, guard_preview_ports},
    {"proxy-ports", GUARDS_OF_UNITS, guard_proxy_ports},
    {"changed-secrets", GUARDS_OF_UNITS, guard_changed_secrets},
    {"lost-secrets", GUARDS_OF_UNITS, guard_lost_secrets},
    {"copy-secrets", GUARDS_OF_UNITS, guard_copy_secrets},
    {"access", GUARDS_OF_UNITS, guard_access},
    {"restriction", GUARDS_OF_UNITS, guard_restriction},
};

void guards_judge(const struct edit *edit, enum guards_phase phase, struct findings *ret)
{
    struct project texts = {0};

    for (size_t i = 0; i < ARRAY_SIZE(guards); i++) {
        struct guard g = {.name = guards[i].name, .edit = edit, .texts = &texts, .findings = ret};

        if (guards[i].phase == phase)
            guards[i].check(&g);
    }
    strlist_done(&texts.texts);
}

const char *guards_name(size_t index)
{
    return index < ARRAY_SIZE(guards) ? guards[index].name : NULL;
}
