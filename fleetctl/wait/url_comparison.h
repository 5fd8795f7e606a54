/* SPDX-License-Identifier: Apache-2.0 */
/* Requests the URLs after a command, compares them with ctl->urls_before (url_probe.h), and reports each
 * verdict (url_verdict.h). All URLs are requested side by side, and so share their time. */
#pragma once

#include "fleetctl/wait/outside.h"
#include "fleetctl/wait/rollout.h"

struct compared_url;

/* The caller sets the first six members. */
struct url_comparison {
    struct ctl *ctl;
    enum rollout_kind kind;
    const struct strlist *changed;  /* The units that the command has restarted, started or destroyed. */
    const struct strlist *undoable; /* Those with an earlier revision. Empty: a rollback would not undo it. */
    bool must_serve;                /* Each added URL that does not respond is a failure. */
    struct outside *outside;        /* Gets the added URLs that serve for the first time. */
    struct compared_url *urls;
    size_t count, capacity;
    json_t *rollback_arguments; /* Of the last response to POST /urls. */
};

void url_comparison_done(struct url_comparison *comparison);

/* Adds a URL that the command names. 'routes' is the unit's response to GET /urls/NAME, and 'route' its item.
 */
void url_comparison_add(struct url_comparison *comparison, const char *unit, json_t *routes, json_t *route);

/* Also compares each other URL that has served before the command. Returns an enum ctl_exit. */
int url_comparison_run(struct url_comparison *comparison);

/* For a command that has restarted or reloaded 'units' without goals.h. 'code' is its enum ctl_exit, and is
 * returned, unless the user interrupts the comparison. */
int url_comparison_after_restart(struct ctl *ctl, const struct strlist *units, int code);

/* Prints that a URL is "Published", or only "Routed", because no request was sent for the reason 'unprobed'.
 */
void url_print_route(const json_t *routes, const json_t *route, const char *unprobed);
