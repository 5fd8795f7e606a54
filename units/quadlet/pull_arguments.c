/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/pull_arguments.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/flags.h"

void quadlet_pull_arguments(const struct unit_file *file, struct strlist *ret)
{
    static const char *const names[] = {"arch", "authfile", "cert-dir",   "creds",  "decryption-key",
                                        "os",   "platform", "tls-verify", "variant"};
    _cleanup_(strlist_done) struct strlist flags = {0};

    quadlet_own_flags(file, &flags);
    for (size_t i = 0; i < flags.count; i++) {
        _cleanup_(freep) char *name = xstrndup(flags.items[i], strcspn(flags.items[i], "="));

        if (STR_INDEX(names, name) >= 0)
            strlist_take(ret, xasprintf("--%s", flags.items[i]));
    }
}
