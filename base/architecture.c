/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/architecture.h"

#include <sys/utsname.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

/* Other architectures have one name everywhere. */
static const struct architecture {
    const char *name;
    const char *kernel; /* The beginning of "uname -m". */
    const char *wider;  /* An architecture that also runs these programs. */
} architectures[] = {
    {"amd64", "x86_64", ""}, {"arm64", "aarch64", ""},       {"386", "i686", "amd64"},
    {"arm", "arm", "arm64"}, {"loong64", "loongarch64", ""}, {"mips64le", "mips64", ""},
};

static struct architecture find(const char *name)
{
    for (size_t i = 0; i < ARRAY_SIZE(architectures); i++)
        if (streq(name, architectures[i].name) || str_has_prefix(name, architectures[i].kernel))
            return architectures[i];
    return (struct architecture){name, name, ""};
}

const char *architecture_name(const char *name)
{
    return find(name).name;
}

const char *architecture_of_host(void)
{
    static struct utsname host;

    if (host.machine[0] == '\0')
        (void)uname(&host);
    return find(host.machine).name;
}

bool architecture_runs_here(const char *name)
{
    const struct architecture wanted = find(name);
    _cleanup_(freep) char *emulator = xasprintf("/proc/sys/fs/binfmt_misc/qemu-%s", wanted.kernel);

    return streq(wanted.name, architecture_of_host()) || streq(wanted.wider, architecture_of_host()) ||
           access(emulator, F_OK) == 0;
}
