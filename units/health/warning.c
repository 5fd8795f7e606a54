/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/warning.h"

#include "base/alloc.h"
#include "base/str.h"
#include "units/xfleet.h"

static bool is_set(const struct unit_file *file, const char *section, const char *name)
{
    return unit_file_last(file, section, name)[0] != '\0';
}

static bool restarts_after_watchdog(const struct unit_file *file)
{
    static const char *const values[] = {"always", "on-failure", "on-abnormal", "on-watchdog"};

    return STR_INDEX(values, unit_file_last(file, "Service", "Restart")) >= 0;
}

static bool may_have_port(const struct unit_file *file)
{
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].name, "Environment") && strstr(file->options[i].value, "PORT") != NULL)
            return true;
    return xfleet_is_true(unit_file_last(file, XFLEET_SECTION, "DynamicPort")) ||
           is_set(file, "Service", "EnvironmentFile") || is_set(file, "Service", "PassEnvironment");
}

char *health_warning(const struct unit_file *file, const struct unit_option *option,
                     const char **ret_suggestion)
{
    static const char *const checks[] = {"HealthCheck", "ExecHealthCheck"}, *const settings[] = {
                                                                                "HealthIntervalSec",
                                                                                "HealthTimeoutSec",
                                                                                "HealthRetries"};

    if (!streq(option->section, XFLEET_SECTION))
        return NULL;
    if (STR_INDEX(settings, option->name) >= 0 && !is_set(file, XFLEET_SECTION, checks[0]) &&
        !is_set(file, XFLEET_SECTION, checks[1])) {
        *ret_suggestion = "add HealthCheck= or ExecHealthCheck=";
        return xasprintf("%s= has no effect without a health check", option->name);
    }
    if (STR_INDEX(checks, option->name) < 0 || option->value[0] == '\0' ||
        option->value != unit_file_last(file, XFLEET_SECTION, option->name))
        return NULL;
    if ((strstr(option->value, "$PORT") != NULL || strstr(option->value, "${PORT") != NULL) &&
        !may_have_port(file)) {
        *ret_suggestion = "add DynamicPort=yes, or write the port's number";
        return xasprintf("%s= uses $PORT, which is not set", option->name);
    }
    if (!restarts_after_watchdog(file)) {
        *ret_suggestion = "add Restart=on-failure to [Service]";
        return xstrdup("the service is stopped when its health check fails, and not restarted");
    }
    return NULL;
}
