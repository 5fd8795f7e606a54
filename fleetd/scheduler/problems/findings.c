/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/findings.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/utf8.h"

struct finding *findings_add(struct findings *findings, enum problem_kind kind, const char *machine_id,
                             char *reason)
{
    GROW(findings->items, findings->capacity, findings->count + 1);
    findings->items[findings->count] = (struct finding){
        .kind = kind,
        .machine_id = machine_id,
        .reason = reason != NULL ? utf8_plain(reason, PROBLEM_REASON_MAX) : NULL,
    };
    free(reason);
    return &findings->items[findings->count++];
}

void findings_add_unknown(struct findings *findings, enum problem_kind kind, const char *machine_id)
{
    findings_add(findings, kind, machine_id, NULL);
}

void findings_done(struct findings *findings)
{
    for (size_t i = 0; i < findings->count; i++) {
        free(findings->items[i].reason);
        free(findings->items[i].advice);
    }
    free(findings->items);
    *findings = (struct findings){0};
}
