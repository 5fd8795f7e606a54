/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prepare/protection.h"

#include <fnmatch.h>

#include "units/systemd_option.h"
#include "units/xfleet.h"

/* The options that ExecPrepare= does not get. All others pass, also those of a future systemd. */
static const char *const lifecycle[] = {
    /* The unit's commands, and how systemd supervises them. */
    "ExecCondition", "ExecReload*", "ExecStart*", "ExecStop*", "Type", "ExitType", "RemainAfterExit",
    "Restart*", "SuccessExitStatus", "Timeout*", "RuntimeMaxSec", "RuntimeRandomizedExtraSec", "Watchdog*",
    "*Kill*", "SendSIG*", "FailureAction", "RebootArgument", "StartLimit*",
    /* Things that the running revision holds. */
    "BusName", "FileDescriptorStore*", "LUOSession", "OpenFile", "PIDFile", "Sockets", "Standard*", "TTY*",
    "USBFunction*", "Utmp*",
    /* The reason of a failure is read from the journal. */
    "LogFilterPatterns", "LogLevelMax", "LogNamespace", NULL};

/* The options that confine nothing: the user, and the input of a command. */
static const char *const identity[] = {"User",
                                       "Group",
                                       "SupplementaryGroups",
                                       "DynamicUser",
                                       "*Environment",
                                       "EnvironmentFile",
                                       "*Credential",
                                       "*CredentialEncrypted",
                                       "ExecSearchPath",
                                       "WorkingDirectory",
                                       "UMask",
                                       "SyslogIdentifier",
                                       "StateDirectory*",
                                       "CacheDirectory*",
                                       "LogsDirectory*",
                                       "RuntimeDirectory*",
                                       "ConfigurationDirectory*",
                                       NULL};

static bool is_among(const char *const *patterns, const char *name)
{
    while (*patterns != NULL && fnmatch(*patterns, name, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

/* Sockets, mounts and swaps run commands, too, with the options of their own section. */
static bool is_for_processes(const struct unit_option *option)
{
    static const char *const others[] = {"Socket", "Mount", "Swap"};

    if (STR_INDEX(others, option->section) < 0)
        return streq(option->section, "Service");
    return systemd_option_exists("Service", option->name) ||
           !systemd_option_exists(option->section, option->name);
}

bool prepare_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    if (streq(option->section, "Unit"))
        return streq(option->name, "JoinsNamespaceOf");
    if (streq(option->name, "RootDirectory") || streq(option->name, "RootImage")) /* As for ExecStartPre=. */
        return is_for_processes(option) &&
               !xfleet_is_true(unit_file_last(settings, "Service", "RootDirectoryStartOnly"));
    return is_for_processes(option) && !is_among(lifecycle, option->name);
}

/* systemd's own "+" would leave RootDirectory=, PrivateNetwork= and the limits of the control group. */
bool prepare_lifted_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    return is_for_processes(option) && is_among(identity, option->name);
}

bool prepare_legacy_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    return streq(option->section, "Service") &&
           (is_among(identity, option->name) || streq(option->name, "NoNewPrivileges"));
}

/* The first option that a plain command gets, but none under 'other'; NULL: there is none. */
static const char *find_withheld(const struct unit_file *settings,
                                 bool (*other)(const struct unit_file *, const struct unit_option *))
{
    static const char *const harmless[] = {"NotifyAccess", "Slice"}; /* fleet adds them. */

    for (size_t i = 0; i < settings->count; i++) {
        const struct unit_option *option = &settings->options[i];

        if (prepare_inherits(settings, option) && !other(settings, option) &&
            STR_INDEX(harmless, option->name) < 0)
            return option->name;
    }
    return NULL;
}

bool prepare_is_confined(const struct unit_file *settings)
{
    return find_withheld(settings, prepare_lifted_inherits) != NULL ||
           xfleet_is_true(unit_file_last(settings, "Service", "DynamicUser"));
}

const char *prepare_legacy_omits(const struct unit_file *settings)
{
    return find_withheld(settings, prepare_legacy_inherits);
}

/* A service with Delegate= runs containers, and "ip netns" keeps a namespace in a mount. */
static bool may_mount(const struct unit_file *file)
{
    UNIT_OPTION_FOREACH (option, file, "Service", NULL)
        if (streq(option->name, "Delegate") ||
            (str_has_prefix(option->name, "Exec") &&
             (strstr(option->value, "mount") != NULL || strstr(option->value, "netns") != NULL)))
            return true;
    return false;
}

bool prepare_protects_files(const char *name, const struct unit_file *file,
                            const struct requirements *requirements)
{
    static const char *const root[] = {"", "0", "root"};
    const char *private_mounts = unit_file_last(file, "Service", "PrivateMounts");

    return str_has_suffix(name, ".service") && requirements->quadlet == NULL && !may_mount(file) &&
           STR_INDEX(root, unit_file_last(file, "Service", "User")) >= 0 &&
           (private_mounts[0] == '\0' || xfleet_is_true(private_mounts));
}
