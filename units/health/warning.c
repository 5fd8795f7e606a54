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

static bool has_dynamic_port(const struct unit_file *file)
{
    return xfleet_is_true(unit_file_last(file, XFLEET_SECTION, "DynamicPort"));
}

/* Whether the service may have the variable, whose name has 'size' bytes. */
static bool may_have_variable(const struct unit_file *file, const char *name, size_t size)
{
    _cleanup_(freep) char *assignment = xasprintf("%.*s=", (int)size, name);

    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].name, "Environment") && strstr(file->options[i].value, assignment) != NULL)
            return true;
    return (has_dynamic_port(file) && str_has_prefix(name, "PORT")) ||
           is_set(file, XFLEET_SECTION, "Needs") || is_set(file, "Service", "EnvironmentFile") ||
           is_set(file, "Service", "PassEnvironment");
}

static char *url_warning(const struct unit_file *file, const char *url, const char **ret_suggestion)
{
    const char *name = strchr(url, '$');
    size_t size;

    if (name == NULL && has_dynamic_port(file)) {
        *ret_suggestion = "write ${PORT} instead of the number";
        return xstrdup("HealthCheck= has a fixed port, but DynamicPort=yes gives each instance another one");
    }
    if (name == NULL)
        return NULL;
    name += name[1] == '{' ? 2 : 1;
    size = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_");
    if (size == 0 || may_have_variable(file, name, size))
        return NULL;
    *ret_suggestion = "set it with Environment=, or use ${PORT} with DynamicPort=yes";
    return xasprintf("HealthCheck= uses $%.*s, which is not set", (int)size, name);
}

char *health_warning(const struct unit_file *file, const struct unit_option *option,
                     const char **ret_suggestion)
{
    static const char *const checks[] = {"HealthCheck", "ExecHealthCheck"}, *const settings[] = {
                                                                                "HealthIntervalSec",
                                                                                "HealthTimeoutSec",
                                                                                "HealthRetries"};
    char *text;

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
    text = streq(option->name, checks[0]) ? url_warning(file, option->value, ret_suggestion) : NULL;
    if (text != NULL)
        return text;
    if (!restarts_after_watchdog(file)) {
        *ret_suggestion = "add Restart=on-failure to [Service]";
        return xstrdup("the service is stopped when its health check fails, and not restarted");
    }
    return NULL;
}
