/* SPDX-License-Identifier: Apache-2.0 */
/* Health options that do not do what their author expects. Pure. */
#include <config.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/notation.h"
#include "units/option_warnings.h"
#include "units/options.h"

static bool is_set(const struct unit_file *file, const char *section, const char *name)
{
    return unit_file_last(file, section, name)[0] != '\0';
}

static bool restarts_after_watchdog(const struct unit_file *file)
{
    static const char *const values[] = {"always", "on-failure", "on-abnormal", "on-watchdog"};

    return STR_INDEX(values, unit_file_last(file, "Service", "Restart")) >= 0;
}

/* Whether the service may have the variable, whose name has 'size' bytes. */
static bool may_have_variable(const struct unit_file *file, const struct requirements *r, const char *name,
                              size_t size)
{
    _cleanup_(freep) char *assignment = xasprintf("%.*s=", (int)size, name);

    UNIT_OPTION_FOREACH (option, file, NULL, "Environment")
        if (strstr(option->value, assignment) != NULL)
            return true;
    return (r->service.dynamic && str_has_prefix(name, "PORT")) || r->service.needs.count > 0 ||
           is_set(file, "Service", "EnvironmentFile") || is_set(file, "Service", "PassEnvironment");
}

static char *url_warning(const struct unit_file *file, const struct requirements *r,
                         const char **ret_suggestion)
{
    const char *name = strchr(r->health.url, '$');
    size_t size;

    if (name == NULL && r->service.dynamic) {
        *ret_suggestion = "write ${PORT} instead of the number";
        return notation_text(
            file->notation,
            "`HealthCheck=` has a fixed port, but `DynamicPort=yes` gives each instance another one");
    }
    if (name == NULL)
        return NULL;
    name += name[1] == '{' ? 2 : 1;
    size = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_");
    if (size == 0 || may_have_variable(file, r, name, size))
        return NULL;
    *ret_suggestion = "set it with `Environment=`, or use ${PORT} with `DynamicPort=yes`";
    return notation_format(file->notation, "`HealthCheck=` uses $%.*s, which is not set", (int)size, name);
}

char *health_warning(const struct unit_file *file, const struct requirements *r,
                     const struct unit_option *option, const char **ret_suggestion)
{
    enum xfleet_option kind;
    char *text;

    if (!streq(option->section, XFLEET_SECTION) || !xfleet_find(option->name, &kind))
        return NULL;
    if ((kind == XFLEET_HEALTH_INTERVAL || kind == XFLEET_HEALTH_TIMEOUT || kind == XFLEET_HEALTH_RETRIES) &&
        !health_is_checked(&r->health)) {
        *ret_suggestion = "add `HealthCheck=` or `ExecHealthCheck=`";
        return notation_format(file->notation, "`%s=` has no effect without a health check", option->name);
    }
    if ((kind != XFLEET_HEALTH_CHECK && kind != XFLEET_EXEC_HEALTH_CHECK) || option->value[0] == '\0' ||
        option->value != unit_file_last(file, XFLEET_SECTION, option->name))
        return NULL;
    text = kind == XFLEET_HEALTH_CHECK && r->health.url != NULL ? url_warning(file, r, ret_suggestion) : NULL;
    if (text != NULL)
        return text;
    if (kind == XFLEET_EXEC_HEALTH_CHECK && r->quadlet != NULL) {
        *ret_suggestion = "use `HealthCmd=`" FOR_UNIT_FILES(" in [Container]") ", which runs inside of it";
        return notation_text(file->notation,
                             "`ExecHealthCheck=` runs as root on the host, outside of the container");
    }
    if (!restarts_after_watchdog(file)) {
        *ret_suggestion = "add `Restart=on-failure`" FOR_UNIT_FILES(" to [Service]");
        return xstrdup("the service is stopped when its health check fails, and not restarted");
    }
    return NULL;
}
