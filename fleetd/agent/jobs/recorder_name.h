/* SPDX-License-Identifier: Apache-2.0 */
/* The name of a job's recorder (recorder.h). It has a hash of the job's name, because that name may already
 * be as long as systemd allows. */
#pragma once

#include <stdio.h>
#include <string.h>

#include "units/file.h"

#define RECORDER_PREFIX "fleet-job-done-"
#define RECORDER_SHARED RECORDER_PREFIX "shared.service" /* See shared_recorder.h. */

struct recorder_name {
    char text[sizeof RECORDER_PREFIX + UNIT_HASH_SIZE + sizeof ".service"];
};

static inline struct recorder_name recorder_name(const char *job)
{
    struct recorder_name name;
    char hash[UNIT_HASH_SIZE];

    unit_hash(job, strlen(job), hash);
    snprintf(name.text, sizeof name.text, RECORDER_PREFIX "%s.service", hash);
    return name;
}
