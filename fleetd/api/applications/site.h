/* SPDX-License-Identifier: Apache-2.0 */
/* Whether an application's URLs serve: "verdict" and "why" of each item of "urls", and "site" for all. */
#pragma once

#include <jansson.h>

/* Judges an ApplicationStatus (docs/api) by the members "state", "reason", "stopped", "instanceCount" and
 * "probe" of its URLs, and by their "outage" with "reason" and "yieldsToProbe", which it removes. The best of
 * a probe's "tries" (url_probes.h) replaces them and its "idleHosts" (proxies.h). Pure. */
void application_judge_site(json_t *status);
