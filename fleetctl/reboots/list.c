/* SPDX-License-Identifier: Apache-2.0 */
/* list-reboots. */
#include <config.h>

#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/reboots/follow.h"
#include "fleetctl/verbs.h"

static const struct listing_field fields[] = {
    {"machine", CELL_MACHINE, .key = "machineID"}, {"hostname", CELL_TEXT, .key = "hostname"},
    {"state", CELL_TEXT, .key = "state"},          {"since", CELL_TIME, .key = "since"},
    {"reason", CELL_TEXT, .key = "reason"},        {"queued", CELL_TIME, .key = "queuedAt"},
    {"until", CELL_TIME, .key = "until"},          {"user", CELL_TEXT, .key = "user"},
};

const struct listing reboots_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "machine,hostname,state,since,reason",
    .terminal_fields = "hostname,state,since?,reason",
    .resource = "reboots",
    .key = "reboots",
    .subject = "reboots",
    .too_old = REBOOTS_TOO_OLD,
};

int verb_list_reboots(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *queue = NULL;
    const int code = listing_show_response(ctl, &reboots_listing, &queue);

    if (streq(ctl_api_text(queue, "state"), "halted"))
        print_error(REBOOTS_HALTED);
    return code;
}
