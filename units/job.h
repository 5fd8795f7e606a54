/* SPDX-License-Identifier: Apache-2.0 */
/* Units that do their work and end: the options RunOnce=, ExpireSec= and RemoveAfterSec= of [X-Fleet]
 * (fleet.unit(5)). Plain data: fleetd/scheduler/ decides. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "units/file.h"
#include "units/xfleet.h"

struct job_rules {
    bool run_once;            /* The unit is a job: once it has succeeded, it is not started again. */
    bool ends;                /* The unit is a service with Type=oneshot: its command ends by itself. */
    bool remains;             /* It has RemainAfterExit=yes. */
    uint64_t expire_ms;       /* The unit is destroyed this long after its first start; 0: it is not. */
    bool is_removed;          /* The unit has RemoveAfterSec=. */
    uint64_t remove_after_ms; /* The unit is destroyed this long after its last run has ended. */
    const char *unfit;        /* Why the unit cannot be a job; NULL: it can. Static. */
};

/* Parsers for the table in options.h. */
const char *job_parse_run_once(struct requirements *r, const char *value);
const char *job_parse_expire(struct requirements *r, const char *value);
const char *job_parse_remove_after(struct requirements *r, const char *value);

/* Reads what systemd's options say of the job. Called after all of [X-Fleet]. */
void job_read_service(struct job_rules *job, const struct unit_file *file);

/* Refuses units that cannot be a job: -EINVAL. */
int job_check(const struct job_rules *job, bool global, struct err *err);
