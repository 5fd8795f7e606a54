/* SPDX-License-Identifier: Apache-2.0 */
/* Judges copies and revisions by the responses for their published URLs (docs/design/rollouts.md).
 *
 * A revision is on trial from the beginning of its rollout until it is healthy. Its copies must then pass
 * each URL whose site is served (raftstore/registry/sites.h). A copy of another revision never fails by a
 * URL. */
#pragma once

#include "fleetd/scheduler/urls/responses.h"

struct url_verdict {
    enum url_standing standing;      /* The worst one among the URLs that the copy must pass. */
    bool holds_up;                   /* The copy cannot take the place of another one yet. */
    const struct published_url *url; /* With that standing; NULL: all have passed. */
    unsigned status;
};

struct url_verdict urls_judge_copy(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *instance);
/* "https://shop.example.com responds with 500". The caller owns the text. */
char *url_verdict_text(const struct url_verdict *verdict);

/* Whether clients get the copy only if there is no better one. For a copy of a healthy revision, that
 * holds only while it warms up. A later failure may come from its load, which would then break the others. */
bool urls_avoid_copy(const struct scheduler *scheduler, const struct host *host,
                     const struct registry_unit *instance);

/* From the best to the worst. */
enum urls_health {
    URLS_HEALTHY,
    URLS_OPEN, /* A copy has time left to pass. */
    URLS_UNHEALTHY,
};

/* Whether the responses allow the newest revision of the unit or template to count as healthy, so that a
 * rollback may return to it. Each URL that has ever been served counts, also if it failed before. */
enum urls_health urls_health(const struct scheduler *scheduler, const struct registry_unit *unit);
