/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/job.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "units/text.h"

static void read_time(struct job_rules *job, const char *option, const char *value, uint64_t min,
                      uint64_t *ret)
{
    _cleanup_(freep) char *quoted = text_quote(value);

    if ((duration_parse(value, ret, NULL) < 0 || *ret < min) && job->wrong == NULL)
        job->wrong = xasprintf("%s=%s: it is a time as 1h 30min", option, quoted);
}

/* A wrong word must not make a service of a job: that would run again elsewhere. */
static void read_run_once(struct job_rules *job, const char *value)
{
    static const char *const no[] = {"", "no", "false", "0", "off", "n", "f"};
    bool is_known = xfleet_is_true(value);

    job->run_once = is_known;
    for (size_t i = 0; i < ARRAY_SIZE(no); i++)
        is_known = is_known || strcasecmp(value, no[i]) == 0;
    if (!is_known && job->wrong == NULL) {
        _cleanup_(freep) char *quoted = text_quote(value);

        job->wrong = xasprintf("RunOnce=%s: it is yes or no", quoted);
    }
}

bool job_read(struct job_rules *job, enum xfleet_option option, const char *value)
{
    _cleanup_(freep) char *joined = xfleet_join_lines(value);

    if (option == XFLEET_RUN_ONCE) {
        read_run_once(job, joined);
    } else if (option == XFLEET_EXPIRE) {
        read_time(job, "ExpireSec", joined, 1, &job->expire_ms);
    } else if (option == XFLEET_REMOVE_AFTER) {
        job->is_removed = true;
        read_time(job, "RemoveAfterSec", joined, 0, &job->remove_after_ms);
    } else {
        return false;
    }
    return true;
}

/* The last value of one of systemd's options; "": there is none. */
static const char *service_option(const struct unit_file *file, const char *name)
{
    const char *value = "";

    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].section, "Service") && streq(file->options[i].name, name))
            value = file->options[i].value;
    return value;
}

static bool has_section(const struct unit_file *file, const char *name)
{
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].section, name))
            return true;
    return false;
}

void job_read_service(struct job_rules *job, const struct unit_file *file)
{
    job->ends = streq(service_option(file, "Type"), "oneshot");
    if (!job->run_once)
        return;
    if (has_section(file, "Timer"))
        job->unfit = "RunOnce=yes belongs in the file of the service that the timer starts";
    else if (!job->ends)
        job->unfit = "RunOnce=yes is only for services that end by themselves: set Type=oneshot in [Service]";
    else if (xfleet_is_true(service_option(file, "RemainAfterExit")))
        job->unfit = "RunOnce=yes cannot be used with RemainAfterExit=yes: a job that has succeeded leaves"
                     " its machine";
}

void job_done(struct job_rules *job)
{
    free(TAKE_PTR(job->wrong));
}

int job_check(const struct job_rules *job, bool global, struct err *err)
{
    if (job->wrong != NULL)
        return err_set(err, -EINVAL, "%s", job->wrong);
    if (job->unfit != NULL)
        return err_set(err, -EINVAL, "%s", job->unfit);
    if (job->run_once && global)
        return err_set(err, -EINVAL,
                       "RunOnce cannot be used with Global: for one run on every machine, start the service"
                       " by a global timer");
    return 0;
}
