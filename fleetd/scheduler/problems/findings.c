/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/findings.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"

#define REASON_END_SIZE 200u

/* A reason ends with its remedy, so a long one loses its middle. */
static char *shorten(const char *reason)
{
    _cleanup_(freep) char *plain = utf8_plain(reason, SIZE_MAX), *start = NULL;
    const char *end;

    if (strlen(plain) <= PROBLEM_REASON_MAX)
        return TAKE_PTR(plain);
    end = plain + strlen(plain) - REASON_END_SIZE;
    while (((unsigned char)*end & 0xc0) == 0x80) /* It is within a character. */
        end++;
    start = utf8_plain(plain, PROBLEM_REASON_MAX - REASON_END_SIZE);
    return xasprintf("%s%s", start, end);
}

struct finding *findings_add(struct findings *findings, enum problem_kind kind, const char *machine_id,
                             char *reason)
{
    GROW(findings->items, findings->capacity, findings->count + 1);
    findings->items[findings->count] = (struct finding){
        .kind = kind,
        .machine_id = machine_id,
        .reason = reason != NULL ? shorten(reason) : NULL,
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
        strlist_done(&findings->items[i].parts);
    }
    free(findings->items);
    *findings = (struct findings){0};
}
