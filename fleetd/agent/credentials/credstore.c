/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/credentials/credstore.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/directory.h"
#include "units/credentials/uses.h"

/* systemd.exec(5), LoadCredential=. The system's own credentials are not among them, because systemd hides
 * /run/credentials from a service with a sandbox. */
static const char *const directories[] = {
    "/etc/credstore",           "/etc/credstore.encrypted",     "/run/credstore",
    "/run/credstore.encrypted", "/usr/local/lib/credstore",     "/usr/local/lib/credstore.encrypted",
    "/usr/lib/credstore",       "/usr/lib/credstore.encrypted",
};

static bool directory_may_have(const char *path, const char *name_or_pattern)
{
    _cleanup_(closedirp) DIR *directory = opendir(path);

    if (directory == NULL)
        return errno != ENOENT && errno != ENOTDIR;
    DIRECTORY_FOREACH (entry, directory)
        if (entry->d_name[0] != '.' && credential_matches(name_or_pattern, entry->d_name))
            return true;
    return false;
}

bool credstore_may_have(const char *name_or_pattern)
{
    for (size_t i = 0; i < ARRAY_SIZE(directories); i++)
        if (directory_may_have(directories[i], name_or_pattern))
            return true;
    return false;
}
