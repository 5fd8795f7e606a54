/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/priorities.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

int priorities_parse(const char *text, unsigned *ret, struct err *err)
{
    static const char *const names[] = {"emerg",   "alert",  "crit", "err",
                                        "warning", "notice", "info", "debug"};
    const char *dots = strstr(text, "..");
    _cleanup_(freep) char *first = dots != NULL ? xstrndup(text, (size_t)(dots - text)) : NULL;
    const char *const words[] = {first != NULL ? first : "0", dots != NULL ? dots + 2 : text};
    unsigned ends[2], low;

    for (size_t i = 0; i < 2; i++) {
        for (ends[i] = 0; ends[i] < ARRAY_SIZE(names); ends[i]++)
            if (streq(names[ends[i]], words[i]) ||
                (words[i][0] == (char)('0' + ends[i]) && words[i][1] == '\0'))
                break;
        if (ends[i] == ARRAY_SIZE(names))
            return err_set(err, -EINVAL,
                           "--priority: \"%s\" is not a priority (use emerg, alert, crit, err, warning, "
                           "notice, info, debug, 0 to 7, or a range such as err..info)",
                           text);
    }
    low = ends[0] < ends[1] ? ends[0] : ends[1];
    *ret = 0;
    for (unsigned i = low; i <= ends[0] + ends[1] - low; i++)
        *ret |= 1u << i;
    return 0;
}
