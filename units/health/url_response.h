/* SPDX-License-Identifier: Apache-2.0 */
/* What a copy has responded to fleet's request for one published URL, and what that means at that time
 * (docs/design/rollouts.md). The copy's machine keeps the time, so a change of leader takes none. Pure. */
#pragma once

#include "units/time_to_serve.h"

/* These stand in the place of an HTTP status. */
#define URL_STATUS_NONE      0u /* No request has ended yet. */
#define URL_STATUS_TIMED_OUT 1u
#define URL_STATUS_REFUSED   2u
#define URL_STATUS_CLOSED    3u /* The connection has ended without an HTTP response. */
#define URL_STATUS_LOOP      4u /* The redirects do not end. */
/* Only of a TCP URL: */
#define URL_STATUS_ACCEPTED 5u /* An instance has accepted the connection. */
#define URL_STATUS_STRANGER 6u /* Another program than the proxy has the entry host's port. */

#define URL_STATUS_UNAVAILABLE 503u
#define URL_STATUS_MAX         999u

#define URL_RESPONSE_MAX_MS                                                        \
    60000u /* For a URL with its redirects. The proxy lets a visitor wait as long. \
            */
#define URL_RESPONSE_SLOW_MS 500u
#define URL_PAUSE_MAX_MS     30000u /* Between two requests. So an outage is found without a visitor. */

struct url_response {
    uint16_t status;
    bool is_late;    /* It is no page, and the time to serve is over. */
    bool is_slow;    /* It took more than URL_RESPONSE_SLOW_MS. */
    bool is_stale;   /* The leader has asked for a newer one, which is on its way. */
    bool has_served; /* This or an earlier response since the start of the copy was served. */
};

/* From the best to the worst. */
enum url_standing {
    URL_PASSED,   /* It is served, or its 503 has outlasted a warm-up: that is a maintenance page. */
    URL_UNASKED,  /* There is no response yet. */
    URL_WARMING,  /* The response is that of a program that starts. */
    URL_ERRORING, /* It is an error, but the copy has time left. */
    URL_FAILED,
};

bool url_status_is_served(unsigned status); /* 200 to 499, or URL_STATUS_ACCEPTED */
bool url_status_is_page(unsigned status);   /* 200 to 399 */
/* "responds with 500", or "gives no response within a minute". The caller owns the text. */
char *url_status_text(unsigned status);

bool url_response_equals(struct url_response a, struct url_response b);
enum url_standing url_response_standing(struct url_response response);
/* Whether a new copy with this standing keeps its rollout waiting. 'is_proven': another copy of its revision
 * has passed, so this one may warm up while the rollout goes on. */
bool url_standing_holds_up(enum url_standing standing, bool is_proven);

/* After how long a response with this status is late. */
uint64_t url_patience_ms(struct time_to_serve time, unsigned status);
/* The pause before the next request. The URL has given no page for 'age_ms'. */
uint64_t url_pause_ms(struct time_to_serve time, struct url_response last, uint64_t age_ms);
