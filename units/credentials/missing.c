/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/credentials/missing.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/credentials/uses.h"

char *credential_readmit_command(const char *name, const char *machine)
{
    const char *quote = credential_is_pattern(name) ? "'" : "";

    return xasprintf("fleetctl set-credential %s%s%s --readmit=%s", quote, name, quote, machine);
}

char *credential_lapsed_text(const char *name, const char *machine)
{
    _cleanup_(freep) char *command = credential_readmit_command(name, machine);

    return xasprintf(
        "credential %s is limited to an earlier installation of %s, which has joined with a new key "
        "(if you trust this host: %s)",
        name, machine, command);
}

char *credential_missing_text(const char *name, enum credential_state state)
{
    switch (state) {
    case CREDENTIAL_REMOVED:
        return xasprintf("credential %s is missing: it was removed (to add it: fleetctl set-credential %s)",
                         name, name);
    case CREDENTIAL_NOT_RESTORED:
        return xasprintf("credential %s is missing: the restored backup had no value for it (to add it: "
                         "fleetctl set-credential %s)",
                         name, name);
    case CREDENTIAL_NOT_ALLOWED:
        return xasprintf("credential %s is limited to other machines (set-credential --only-on)", name);
    case CREDENTIAL_LAPSED:
        return xasprintf(
            "credential %s is limited to an earlier installation of this machine (set-credential --readmit)",
            name);
    default: return xasprintf("credential %s is missing: the leader has not sent it to this machine", name);
    }
}
