/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/record.h"

#include <errno.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"

#define LEVEL_RECORD     15
#define STATUS_FORBIDDEN 403u

int record_exists(struct ctl *ctl, bool *ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    const int r = ctl_read(ctl, "level", &level, err);

    /* The oldest leaders have no levels, and those of 3.2 do not tell them to a releaser. */
    if (r < 0 && r != -ENOENT && ctl_api_status(ctl->api) != STATUS_FORBIDDEN)
        return r;
    *err = (struct err){0};
    *ret = ctl_api_number(level, "level") >= LEVEL_RECORD;
    return 0;
}

int record_read(struct ctl *ctl, const char *id, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(id ?: ""),
                          *resource = xasprintf("releases%s%s", id != NULL ? "?application=" : "", escaped);

    return ctl_read_all(ctl, resource, "releases", true, ret, err);
}

char *record_cell_commit(struct ctl *ctl, const json_t *entity)
{
    const char *commit = ctl_api_text(entity, "commit");
    _cleanup_(freep) char *shown = NULL;

    if (commit[strspn(commit, "0123456789abcdef")] == '\0')
        shown = listing_hash(ctl, commit);
    else
        shown = xstrdup(commit); /* A client can state any text. */
    return xasprintf("%s%s", shown, shown[0] != '\0' && ctl_api_flag(entity, "dirty") ? "-dirty" : "");
}

/* The API has the names of other users, and keeps "uid 0" for scripts. */
char *record_cell_user(struct ctl *ctl, const json_t *entity)
{
    static const char root[] = "uid 0 on ";
    const char *user = ctl_api_text(entity, "user");

    return isatty(STDOUT_FILENO) && str_has_prefix(user, root) ? xasprintf("root on %s", user + strlen(root))
                                                               : xstrdup(user);
}
