/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/url_response.h"

#include <sys/param.h>

#include "base/alloc.h"

/* A rollout would pause if it waited for a maintenance page until its progress deadline. */
#define WARM_UP_MAX_MS (30u * 60 * 1000)

#define PAUSE_MIN_MS      50u
#define HURRIED_PAUSE_MS  500u /* A rollout may wait for the next response. */
#define HURRY_MS          300000u
#define LATE_PAUSE_MIN_MS 1000u

/* For a copy that has served, and may now fail because of its load. A rollout waits only a second for the
 * response that takes a single failure back. */
#define RELAPSE_PAUSE_MIN_MS 250u
#define RELAPSE_PAUSE_MAX_MS 10000u

bool url_status_is_served(unsigned status)
{
    return status == URL_STATUS_ACCEPTED || (status >= 200 && status < 500);
}

bool url_status_is_page(unsigned status)
{
    return status >= 200 && status < 400;
}

char *url_status_text(unsigned status)
{
    switch (status) {
    case URL_STATUS_NONE: return xstrdup("has not responded yet");
    case URL_STATUS_TIMED_OUT: return xstrdup("gives no response within a minute");
    case URL_STATUS_REFUSED: return xstrdup("refuses the connection");
    case URL_STATUS_CLOSED: return xstrdup("closes the connection without an HTTP response");
    case URL_STATUS_LOOP: return xstrdup("redirects in a loop");
    default: return xasprintf("responds with %u", status);
    }
}

bool url_response_equals(struct url_response a, struct url_response b)
{
    return a.status == b.status && a.is_late == b.is_late && a.is_slow == b.is_slow &&
           a.is_stale == b.is_stale && a.has_served == b.has_served;
}

/* A proxy would turn the first three into 502, 503 or 504. */
static bool means_not_yet(unsigned status)
{
    switch (status) {
    case URL_STATUS_TIMED_OUT:
    case URL_STATUS_REFUSED:
    case URL_STATUS_CLOSED: return true;
    default: return status >= 502 && status <= 504;
    }
}

enum url_standing url_response_standing(struct url_response response)
{
    if (url_status_is_served(response.status))
        return URL_PASSED;
    if (response.status == URL_STATUS_NONE)
        return URL_UNASKED;
    if (response.is_late)
        return response.status == URL_STATUS_UNAVAILABLE ? URL_PASSED : URL_FAILED;
    return means_not_yet(response.status) ? URL_WARMING : URL_ERRORING;
}

bool url_standing_holds_up(enum url_standing standing, bool is_proven)
{
    if (standing == URL_UNASKED || standing == URL_WARMING)
        return !is_proven;
    return standing != URL_PASSED;
}

uint64_t url_patience_ms(struct time_to_serve time, unsigned status)
{
    if (url_status_is_served(status))
        return MIN(time.ms, TIME_TO_SERVE_DEFAULT_MS);
    if (status == URL_STATUS_UNAVAILABLE)
        return MIN(time.ms, WARM_UP_MAX_MS);
    return time_to_serve_with_status(time, status == URL_STATUS_LOOP ? 500 : status);
}

static uint64_t within(uint64_t ms, uint64_t least_ms, uint64_t most_ms)
{
    return MIN(MAX(ms, least_ms), most_ms);
}

uint64_t url_pause_ms(struct time_to_serve time, struct url_response last, uint64_t age_ms)
{
    const unsigned status = last.status;
    const uint64_t patience_ms = url_patience_ms(time, status);
    uint64_t ms;

    if (url_status_is_page(status))
        return URL_PAUSE_MAX_MS;
    if (url_status_is_served(status))
        ms = within(age_ms, LATE_PAUSE_MIN_MS, URL_PAUSE_MAX_MS);
    else if (last.has_served)
        ms = within(age_ms / 2, RELAPSE_PAUSE_MIN_MS, RELAPSE_PAUSE_MAX_MS);
    else if (age_ms >= patience_ms)
        ms = within((age_ms - patience_ms) / 4, LATE_PAUSE_MIN_MS, URL_PAUSE_MAX_MS);
    else
        ms = within(age_ms / 8, PAUSE_MIN_MS, age_ms < HURRY_MS ? HURRIED_PAUSE_MS : 4 * HURRIED_PAUSE_MS);
    /* The verdict needs a response from the end of the time to serve. */
    return age_ms < patience_ms ? MIN(ms, patience_ms - age_ms) : ms;
}
