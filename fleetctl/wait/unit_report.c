/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/unit_report.h"

#include "base/str.h"
#include "fleetctl/client/api.h"

/* Whether systemd has refused the start: the job has ended so that the unit is not "failed". If the job
 * itself "failed", the unit is "failed", too, unless it triggers another unit that is not loaded. (A
 * service that is not "failed" after such a job was reset with reset-failed.) */
static bool is_refusal(const char *result, const char *name)
{
    static const char *const refusals[] = {"dependency", "assert", "unsupported", "invalid"};
    static const char *const triggers[] = {".socket", ".path", ".timer", ".automount"};

    if (STR_INDEX(refusals, result) >= 0)
        return true;
    for (size_t i = 0; i < ARRAY_SIZE(triggers); i++)
        if (str_has_suffix(name, triggers[i]))
            return streq(result, "failed");
    return false;
}

bool unit_report_has_failed(const json_t *state)
{
    const char *active = ctl_api_text(state, "systemdActiveState"), *result = ctl_api_text(state, "result");

    return streq(active, "failed") || streq(result, "error") ||
           (streq(active, "inactive") && is_refusal(result, ctl_api_text(state, "name")));
}

bool unit_report_is_failed_job(const json_t *unit)
{
    const char *result = ctl_api_text(unit, "result");

    return json_object_get(unit, "desiredState") != NULL &&
           (streq(result, "failed") || streq(result, "expired"));
}
