/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/dropin_rule.h"

#include <errno.h>
#include <string.h>

#include "base/str.h"
#include "units/file.h"

/* docs/design/agent.md gives the reason for each. */
static const char *const allowed[] = {
    "After",    "BindsTo",     "ConditionPathExists", "Environment", "FinalKillSignal",
    "KillMode", "SendSIGKILL", "TimeoutStopSec",      "TimeoutSec",  "Wants",
};

int dropin_rule_check(const char *text, size_t size, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    int r;

    /* fleet's parser and systemd's differ at these, also in comments. */
    if (memchr(text, '\r', size) != NULL || memchr(text, '\0', size) != NULL ||
        memmem(text, size, "\\\n", 2) != NULL || memmem(text, size, "\\ \n", 3) != NULL)
        return err_set(err, -EINVAL, "a drop-in must not have a continued line or a control character");
    r = unit_file_parse(text, size, &file, err);
    if (r >= 0)
        r = unit_file_check(file, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < file->count; i++)
        if (STR_INDEX(allowed, file->options[i].name) < 0)
            return err_set(err, -EPERM, "fleet must not add %s= to a unit", file->options[i].name);
    return 0;
}
