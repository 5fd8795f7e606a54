/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/revisions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define DIGITS_MAX 9u

int revisions_parse(const struct ctl_options *o, unsigned *ret, size_t count)
{
    _cleanup_(freep) char *all = strlist_join(&o->revisions, "..");
    const char *p = all;

    for (size_t i = 0; i < count; i++)
        ret[i] = REVISION_NEWEST;
    for (size_t i = 0; i < count; i++) {
        const size_t digits = strspn(p, "0123456789");

        ret[i] = digits <= DIGITS_MAX && digits > 0 ? (unsigned)strtoul(p, NULL, 10) : 0;
        if (ret[i] > 0 && p[digits] == '\0')
            return CTL_EXIT_DONE;
        if (ret[i] == 0 || !str_has_prefix(p + digits, ".."))
            break;
        p += digits + strlen("..");
    }
    return ctl_usage("--revision=%s: expected a number from \"fleetctl history\"%s", all,
                     count > 1 ? ", or two such as 2..4" : "");
}

int revisions_read(struct ctl *ctl, const char *name, unsigned *number, char **ret)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name),
                          *path = xasprintf("history/%s?revision=%u", escaped, *number);
    _cleanup_(json_decrefp) json_t *revision = NULL;
    struct err err = {0};
    const int r = ctl_read(ctl, path, &revision, &err);

    if (r < 0) {
        ctl_fail(&err, r, "Error retrieving unit %s", name);
        return r == -ENOENT && ctl_api_reason(ctl->api)[0] != '\0' ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
    }
    if (json_object_get(revision, "unitFile") == NULL)
        return ctl_error("--revision requires fleet 2.8.0 or newer on the leader");
    *number = (unsigned)ctl_api_number(revision, "revision");
    *ret = xstrdup(ctl_api_text(revision, "unitFile"));
    return CTL_EXIT_DONE;
}
