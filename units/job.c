/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/job.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "units/requirements.h"
#include "units/text.h"

#define EXPECTED_TIME "expected a time span such as 1h 30min"

/* An unknown word is an error: as a service, the job would run again elsewhere. */
const char *job_parse_run_once(struct requirements *r, const char *value)
{
    r->job.run_once = xfleet_is_true(value);
    return r->job.run_once || xfleet_is_false(value) ? NULL : "expected yes or no";
}

const char *job_parse_expire(struct requirements *r, const char *value)
{
    return duration_parse(value, &r->job.expire_ms, NULL) < 0 || r->job.expire_ms == 0 ? EXPECTED_TIME : NULL;
}

const char *job_parse_remove_after(struct requirements *r, const char *value)
{
    r->job.is_removed = true;
    return duration_parse(value, &r->job.remove_after_ms, NULL) < 0 ? EXPECTED_TIME : NULL;
}

void job_read_service(struct job_rules *job, const struct unit_file *file)
{
    job->ends = streq(unit_file_last(file, "Service", "Type"), "oneshot");
    job->remains = xfleet_is_true(unit_file_last(file, "Service", "RemainAfterExit"));
    if (!job->run_once)
        return;
    if (unit_file_get(file, "Timer", NULL) != NULL)
        job->unfit = "RunOnce=yes belongs in the file of the service that the timer starts";
    else if (!job->ends)
        job->unfit = "RunOnce=yes is only for services that end by themselves: set Type=oneshot in [Service]";
    else if (job->remains)
        job->unfit = "RunOnce=yes cannot be used with RemainAfterExit=yes: a job that has succeeded leaves"
                     " its machine";
}

int job_check(const struct job_rules *job, bool global, struct err *err)
{
    if (job->unfit != NULL)
        return err_set(err, -EINVAL, "%s", job->unfit);
    if (job->run_once && global)
        return err_set(err, -EINVAL,
                       "RunOnce cannot be used with Global: for one run on every machine, start the service"
                       " by a global timer");
    return 0;
}
