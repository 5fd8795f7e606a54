/* SPDX-License-Identifier: Apache-2.0 */
/* One run of setup, and what its phases share. A host is an index into the arrays. Functions that return
 * false have printed the reason. */
#pragma once

#include "fleetctl/client/remembered.h"
#include "fleetctl/ctl.h"
#include "fleetctl/setup/plan.h"
#include "fleetctl/setup/session.h"

#define SETUP_SETTLE_MS 60000u /* For an election, a change of the voters, or a machine's first session. */
#define SETUP_POLL_MS   500u

struct setup {
    struct ctl *ctl;
    struct remembered cluster;
    struct strlist destinations;
    struct sessions sessions;
    struct packages packages;
    struct survey *hosts;  /* The plan's input. */
    struct survey *latest; /* See setup_refresh(). */
    size_t count;
    struct setup_plan plan;
};

/* Prints each line of 'text' on stderr, after 'name'. */
void setup_relay(const char *name, const char *text);

/* Waits for all requests, and prints the errors of this host's step. Returns whether it has succeeded. */
bool setup_finish(struct setup *s, size_t host);
#define SETUP_STEP(s, host, ...) \
    (SESSION_REQUEST(&(s)->sessions.items[host], __VA_ARGS__), setup_finish(s, host))

void setup_survey(struct setup *s, struct survey *into);

/* Surveys all hosts into 'latest' until there is a contact without a dissenter, and returns it; NULL after an
 * error. */
const struct survey *setup_refresh(struct setup *s);

/* Writes the cluster's file, with the members in 'latest' and the silent hosts. Without a contact, it records
 * that the first host is about to create the cluster. */
bool setup_remember(struct setup *s, const struct survey *contact);

/* Runs check-host, and repeats it for 'patience_ms' while the host is unfit. 'member' may be NULL. Adds the
 * warnings to 'warnings', unless that is NULL: text -> array of host names. */
bool setup_check_host(struct setup *s, size_t host, const char *member, uint64_t patience_ms,
                      json_t *warnings);

/* The phases (changes.c, verdict.c). After a successful change, 'latest' has a contact. */
bool setup_change(struct setup *s);
bool setup_verify(struct setup *s);
