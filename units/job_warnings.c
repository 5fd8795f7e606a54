/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/job_warnings.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/schedule/schedule.h"
#include "units/xfleet.h"

static const struct unit_option *last_option(const struct unit_file *file, const char *section,
                                             const char *name)
{
    const struct unit_option *found = NULL;

    UNIT_OPTION_FOREACH (option, file, section, name)
        found = option;
    return found;
}

static bool has(const struct unit_file *file, const char *section, const char *name)
{
    return unit_file_last(file, section, name)[0] != '\0';
}

static bool is_yes(const struct unit_file *file, const char *section, const char *name)
{
    return xfleet_is_true(unit_file_last(file, section, name));
}

/* ---- timers ---- */

static bool repeats(const struct unit_file *timer)
{
    return has(timer, "Timer", "OnCalendar") || has(timer, "Timer", "OnUnitActiveSec") ||
           has(timer, "Timer", "OnUnitInactiveSec");
}

/* 'file' is one of the two; the warning is about its line, if the line is there. */
static void check_pair(const struct unit_file *file, const struct unit_file *timer, const char *timer_name,
                       const struct unit_file *service, const char *service_name, struct unit_warnings *ret)
{
    const bool everywhere = is_yes(timer, XFLEET_SECTION, "Global");
    const struct unit_option *remains = last_option(service, "Service", "RemainAfterExit"),
                             *global = last_option(everywhere ? timer : service, XFLEET_SECTION, "Global");

    if (repeats(timer) && is_yes(service, "Service", "RemainAfterExit"))
        unit_warnings_add(
            ret, file == service ? remains->line : 0,
            xasprintf("%s starts %s only once: with RemainAfterExit=yes it stays active after its "
                      "first run",
                      timer_name, service_name),
            xstrdup("remove RemainAfterExit=yes"));
    if (everywhere != is_yes(service, XFLEET_SECTION, "Global"))
        unit_warnings_add(ret, file == (everywhere ? timer : service) ? global->line : 0,
                          xasprintf("%s runs on %s, but %s on %s", timer_name,
                                    everywhere ? "every machine" : "one machine", service_name,
                                    everywhere ? "one" : "every machine"),
                          xstrdup("write Global=yes in both files, or in none"));
}

/* ---- services ---- */

/* Whether the service looks like a batch job, and not like one that sets something up on its machine: nothing
 * waits for it, and it needs much or may take long. */
static bool is_batch(const struct unit_file *file)
{
    static const struct {
        const char *section, *name;
    } no[] = {{"Unit", "Before"},
              {"Unit", "PartOf"},
              {"Unit", "DefaultDependencies"},
              {"Install", "WantedBy"},
              {"Install", "RequiredBy"}},
      yes[] = {{"Service", "TimeoutStartSec"},
               {"Service", "MemoryMax"},
               {"Service", "CPUQuota"},
               {"Service", "Nice"},
               {"Service", "CPUSchedulingPolicy"},
               {"Service", "IOSchedulingClass"},
               {XFLEET_SECTION, "ReserveMemory"},
               {XFLEET_SECTION, "ReserveCPU"},
               {XFLEET_SECTION, "FailureLimitBurst"}};
    bool found = false;

    for (size_t i = 0; i < ARRAY_SIZE(no); i++)
        if (has(file, no[i].section, no[i].name))
            return false;
    for (size_t i = 0; i < ARRAY_SIZE(yes) && !found; i++)
        found = has(file, yes[i].section, yes[i].name);
    return found;
}

static void check_oneshot(const struct unit_file *file, const struct requirements *r,
                          struct unit_warnings *ret)
{
    const struct unit_option *type = last_option(file, "Service", "Type");

    if (type == NULL || !streq(type->value, "oneshot") || r->global ||
        last_option(file, XFLEET_SECTION, "RunOnce") != NULL || is_yes(file, "Service", "RemainAfterExit") ||
        !is_batch(file))
        return;
    unit_warnings_add(
        ret, type->line,
        xstrdup("if this is a job, it runs again when its machine is lost, even if it has succeeded"),
        xstrdup("write RunOnce=yes in [" XFLEET_SECTION "], or RunOnce=no if that is right"));
}

static void check_job(const struct unit_file *file, const struct requirements *r, struct unit_warnings *ret)
{
    UNIT_OPTION_FOREACH (option, file, XFLEET_SECTION, NULL) {
        if (r->job.run_once && str_has_prefix(option->name, "Update"))
            unit_warnings_add(ret, option->line,
                              notation_format(file->notation, "`%s=` has no effect on a job", option->name),
                              xstrdup("a new revision of a job applies at once"));
        if (!r->job.run_once && streq(option->name, "RemoveAfterSec"))
            unit_warnings_add(
                ret, option->line,
                notation_text(file->notation, "`RemoveAfterSec=` has no effect: it applies only to jobs"),
                notation_text(file->notation,
                              "write `RunOnce=yes`, or `ExpireSec=` for a time limit from the first start"));
    }
}

void job_warnings_find(const struct unit_file *file, const char *name, const struct job_surroundings *around,
                       struct unit_warnings *ret)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, name);
    const bool timer = str_has_suffix(name, ".timer");

    if (timer)
        schedule_warnings_find(file, around, ret);
    check_job(file, r, ret);
    if (around->other != NULL && timer)
        check_pair(file, file, name, around->other, around->other_name, ret);
    else if (around->other != NULL)
        check_pair(file, around->other, around->other_name, file, name, ret);
    else if (around->other_name == NULL && !timer)
        check_oneshot(file, r, ret);
}
