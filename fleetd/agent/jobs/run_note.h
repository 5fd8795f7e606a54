/* SPDX-License-Identifier: Apache-2.0 */
/* One run of a job, or of another service that has runs, that has ended on this host; and its note, a
 * file of one line. fleet-job-done writes the note of a success (job_done.c), fleetd those of all other ends.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "raftstore/registry/runs.h"
#include "units/file.h"
#include "units/name.h"

#define RUN_INVOCATION_SIZE 33 /* 32 hex digits and a NUL. */
#define RUN_LINK_PREFIX     ".succeeded-"
#define RUN_REASON_SIZE     480
#define RUN_NOTE_SIZE       1024 /* Of a note, with its NUL. */

struct agent_run {
    char unit[UNIT_NAME_MAX + 1];
    char invocation[RUN_INVOCATION_SIZE]; /* systemd's InvocationID. */
    enum run_result result;
    uint64_t generation;       /* For which it was started. */
    char hash[UNIT_HASH_SIZE]; /* The content that has run. */
    uint64_t begin_ms, end_ms; /* Of the wall clock; 0: unknown. */
    uint64_t planned_ms;       /* When a timer was to start it; 0: none has. It is not in the note. */
    unsigned exit_status;      /* As a shell says it. */
    uint64_t cpu_usec, memory_peak;
    char reason[RUN_REASON_SIZE]; /* Why it has not succeeded; "": it has. */
    bool is_noted;                /* The leader has noted it. It is not in the note. */
};

/* Whether 'text' has so many lower-case hex digits, and nothing else. */
bool run_note_is_hex(const char *text, size_t digits);

/* Writes the note to 'to'. Returns its length. */
size_t run_note_format(const struct agent_run *run, char to[static RUN_NOTE_SIZE]);

/* The path of a link to the note of a success. It is known before the run, so a condition of the job can test
 * it (placeholder.h). The caller owns it. */
char *run_note_link(const char *directory, const char *unit, uint64_t generation, const char *hash);

/* False: it is no whole note, for example after a power cut. */
bool run_note_parse(const char *text, struct agent_run *ret);
