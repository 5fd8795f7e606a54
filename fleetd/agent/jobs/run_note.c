/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_note.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"

#define HEADER        "fleet-run 1 "
#define LINK_UNIT_MAX 180u /* The end of the unit's name that fits into a file name. */

bool run_note_is_hex(const char *text, size_t digits)
{
    return strspn(text, "0123456789abcdef") == digits && text[digits] == '\0';
}

/* RESULT INVOCATION GENERATION HASH BEGIN END STATUS CPU MEMORY UNIT [REASON]. The result is its number in
 * enum run_result, which is also the number in fleet.proto. */
size_t run_note_format(const struct agent_run *run, char to[static RUN_NOTE_SIZE])
{
    int size =
        snprintf(to, RUN_NOTE_SIZE,
                 HEADER "%d %s %" PRIu64 " %s %" PRIu64 " %" PRIu64 " %u %" PRIu64 " %" PRIu64 " %s %s\n",
                 (int)run->result, run->invocation, run->generation, run->hash, run->begin_ms, run->end_ms,
                 run->exit_status, run->cpu_usec, run->memory_peak, run->unit, run->reason);

    return size < RUN_NOTE_SIZE ? (size_t)size : RUN_NOTE_SIZE - 1;
}

char *run_note_link(const char *directory, const char *unit, uint64_t generation, const char *hash)
{
    return xasprintf("%s/" RUN_LINK_PREFIX "%" PRIu64 "-%s-%s", directory, generation, hash,
                     unit + strlen(unit) - strnlen(unit, LINK_UNIT_MAX));
}

bool run_note_parse(const char *text, struct agent_run *ret)
{
    struct agent_run run = {0};
    size_t size = strlen(text);
    int result, n, end = 0;

    n = sscanf(text,
               HEADER "%d %32s %" SCNu64 " %40s %" SCNu64 " %" SCNu64 " %u %" SCNu64 " %" SCNu64 " %256s%n",
               &result, run.invocation, &run.generation, run.hash, &run.begin_ms, &run.end_ms,
               &run.exit_status, &run.cpu_usec, &run.memory_peak, run.unit, &end);
    if (n != 10 || text[end] != ' ' || text[size - 1] != '\n' || result <= RUN_NONE ||
        result >= RUN_RESULT_COUNT || !run_note_is_hex(run.invocation, RUN_INVOCATION_SIZE - 1) ||
        !run_note_is_hex(run.hash, UNIT_HASH_SIZE - 1))
        return false;
    run.result = (enum run_result)result;
    snprintf(run.reason, sizeof run.reason, "%.*s", (int)(size - 2 - (size_t)end), text + end + 1);
    *ret = run;
    return true;
}
