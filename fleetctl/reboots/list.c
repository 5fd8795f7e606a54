/* SPDX-License-Identifier: Apache-2.0 */
/* list-reboots. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/reboots/follow.h"
#include "fleetctl/verbs.h"

LISTING_TEXT_CELL(cell_hostname, "hostname")
LISTING_TEXT_CELL(cell_state, "state")
LISTING_TEXT_CELL(cell_reason, "reason")
LISTING_TEXT_CELL(cell_user, "user")

static char *cell_machine(struct ctl *ctl, const json_t *entity)
{
    return listing_legend(ctl, ctl_api_text(entity, "machineID"));
}

static char *cell_since(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "since");
}

static char *cell_queued(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "queuedAt");
}

static char *cell_until(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "until");
}

static json_t *to_json(struct ctl *ctl, const json_t *entity)
{
    return json_deep_copy(entity);
}

static const struct listing_field fields[] = {
    {"machine", cell_machine}, {"hostname", cell_hostname}, {"state", cell_state}, {"since", cell_since},
    {"reason", cell_reason},   {"queued", cell_queued},     {"until", cell_until}, {"user", cell_user},
};
static const struct listing reboots = {fields, ARRAY_SIZE(fields), "machine,hostname,state,since,reason",
                                       to_json, "hostname,state,since?,reason"};

int verb_list_reboots(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *queue = NULL;
    struct err err = {0};
    int r = listing_check(ctl, &reboots);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read(ctl, "reboots", &queue, &err);
    if (r == -ENOENT)
        r = err_set(&err, -ENOTSUP, REBOOTS_TOO_OLD);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving reboots");
    r = listing_print(ctl, &reboots, json_object_get(queue, "reboots"));
    if (streq(ctl_api_text(queue, "state"), "halted"))
        print_error(REBOOTS_HALTED);
    return r;
}
