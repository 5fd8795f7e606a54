/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the cluster request published URLs through a proxy. A "probe" is a URLProbe of docs/api. */
#pragma once

#include "fleetctl/wait/url_verdict.h"

/* Requests each URL that a change of these units can affect, and keeps the probes in ctl->urls_before.
 * Returns false if the leader cannot do that. */
bool url_probe_before(struct ctl *ctl, const struct strlist *units);
/* The same for the units that use the credential, or that are on these machines. */
void url_probe_before_credential(struct ctl *ctl, const char *credential);
void url_probe_before_drain(struct ctl *ctl, json_t *machine_ids);

/* For a leader that cannot: it then knows that the unit's site has served, even if no command has probed it
 * yet. */
void url_probe_before_change(struct ctl *ctl, const char *unit);

/* POST /urls. 'body' lacks only "waitMs". */
int url_probe_many(struct ctl *ctl, json_t *body, uint64_t wait_ms, json_t **ret, struct err *err);
/* POST /urls/UNIT, which older leaders have, too. */
int url_probe_one(struct ctl *ctl, const char *unit, const char *url, uint64_t wait_ms, json_t **ret,
                  struct err *err);

/* Both take NULL for a URL that was not requested. The status is 0 if it is not known. */
enum url_response url_probe_response(const json_t *probe);
unsigned url_probe_status(const json_t *probe);

/* ctl_api_expect() for url_probe_before(). */
void url_probe_expect_before(struct ctl *ctl, const struct strlist *units);
