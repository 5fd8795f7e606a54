/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/sandbox.h"

#include <fnmatch.h>
#include <linux/capability.h>
#include <stdint.h>

#include "units/systemd_option.h"
#include "units/xfleet.h"

#define CAPABILITY(number) (UINT64_C(1) << (number))

/* ---- processes with the unit's settings ---- */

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

static bool prepare_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    if (streq(option->section, "Unit"))
        return streq(option->name, "JoinsNamespaceOf");
    if (streq(option->name, "RootDirectory") || streq(option->name, "RootImage")) /* As for ExecStartPre=. */
        return is_for_processes(option) &&
               !xfleet_is_true(unit_file_last(settings, "Service", "RootDirectoryStartOnly"));
    return is_for_processes(option) && !is_among(lifecycle, option->name);
}

/* systemd's own "+" would leave RootDirectory=, PrivateNetwork= and the limits of the control group. */
static bool lifted_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    return is_for_processes(option) && is_among(identity, option->name);
}

static bool surge_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    static const char *const names[] = {
        "After", "JoinsNamespaceOf", "Requires", "RequiresMountsFor", "Requisite", "Wants", "WantsMountsFor"};

    return streq(option->section, "Service") ||
           (streq(option->section, "Unit") && STR_INDEX(names, option->name) >= 0);
}

/* A service of another user could write the file, and so choose what root's Podman loads. */
static bool podman_inherits(const struct unit_file *settings, const struct unit_option *option)
{
    static const char *const root[] = {"", "0", "root"};
    const bool is_root = STR_INDEX(root, unit_file_last(settings, "Service", "User")) >= 0 &&
                         !xfleet_is_true(unit_file_last(settings, "Service", "DynamicUser"));

    return streq(option->section, "Service") &&
           (streq(option->name, "Environment") || (is_root && streq(option->name, "EnvironmentFile")));
}

/* ---- all kinds ---- */

static const struct kind {
    /* NULL: the process has none of the unit's settings, and is root with the following limits. */
    bool (*inherits)(const struct unit_file *settings, const struct unit_option *option);
    uint64_t capabilities;
    bool is_read_only;
    bool is_unlimited;
} kinds[] = {
    [PROCESS_PREPARE] = {.inherits = prepare_inherits},
    [PROCESS_PREPARE_LIFTED] = {.inherits = lifted_inherits},
    [PROCESS_SURGE] = {.inherits = surge_inherits},
    [PROCESS_PODMAN] = {.inherits = podman_inherits},
    [PROCESS_RECORDER] = {.is_read_only = true},
    [PROCESS_GATE] = {.is_read_only = true},
    /* A link of root's may lead to any disk. */
    [PROCESS_CLEAN] = {.capabilities = CAPABILITY(CAP_DAC_OVERRIDE) | CAPABILITY(CAP_FOWNER)},
    [PROCESS_QUERY] = {.is_unlimited = true},
    [PROCESS_MOVE] = {.is_unlimited = true},
};

bool sandbox_inherits(enum process_kind kind, const struct unit_file *settings,
                      const struct unit_option *option)
{
    return kinds[kind].inherits != NULL && kinds[kind].inherits(settings, option);
}

bool sandbox_confines(const struct unit_file *settings)
{
    static const char *const harmless[] = {"NotifyAccess", "Slice"}; /* fleet adds them. */

    for (size_t i = 0; i < settings->count; i++) {
        const struct unit_option *option = &settings->options[i];

        if (prepare_inherits(settings, option) && !lifted_inherits(settings, option) &&
            STR_INDEX(harmless, option->name) < 0)
            return true;
    }
    return xfleet_is_true(unit_file_last(settings, "Service", "DynamicUser"));
}

bool sandbox_has_outside_sockets(const struct unit_file *settings)
{
    const char *stored = unit_file_last(settings, "Service", "FileDescriptorStoreMax");

    return unit_file_last(settings, "Service", "PAMName")[0] != '\0' ||
           (stored[0] != '\0' && !streq(stored, "0"));
}

/* A user's systemd has no privileges to take away, and would fail in the attempt. */
static bool has_limits(enum process_kind kind)
{
    return !kinds[kind].is_unlimited && geteuid() == 0;
}

void sandbox_add_limits(struct strbuf *text, enum process_kind kind, const char *writable)
{
    strbuf_add(text, "NoNewPrivileges=yes\n");
    if (!has_limits(kind))
        return;
    strbuf_add(text, "RestrictAddressFamilies=AF_UNIX\nCapabilityBoundingSet=\n");
    for (unsigned number = 0; number <= CAP_LAST_CAP; number++)
        if (kinds[kind].capabilities & CAPABILITY(number))
            strbuf_addf(text, "CapabilityBoundingSet=%u\n", number);
    if (kinds[kind].is_read_only)
        strbuf_addf(text, "ProtectSystem=strict\nReadWritePaths=%s\n", writable);
}

int sandbox_append_limits(sd_bus_message *m, enum process_kind kind)
{
    int r;

    if (!has_limits(kind))
        return 0;
    r = sd_bus_message_append(m, "(sv)", "NoNewPrivileges", "b", true);
    if (r >= 0)
        r = sd_bus_message_append(m, "(sv)", "RestrictAddressFamilies", "(bas)", true, 1, "AF_UNIX");
    if (r >= 0)
        r = sd_bus_message_append(m, "(sv)", "CapabilityBoundingSet", "t", kinds[kind].capabilities);
    if (r >= 0 && kinds[kind].is_read_only)
        r = sd_bus_message_append(m, "(sv)", "ProtectSystem", "s", "strict");
    return r;
}
