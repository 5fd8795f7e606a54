/* SPDX-License-Identifier: Apache-2.0 */
/* An entry host's request to its own proxy (HOST_QUESTION_URL). The answer is {"status": N}: the status of
 * the response, or one of the numbers below.
 *
 * A query with routes is a visit of a proxy or a copy on the host. Its status is one of
 * units/health/url_response.h, and "redirected" is true if that is not the first response.
 *
 * A query with 'tcp_proxy' has such a status, too. The host connects to the port, and sends nothing. The
 * connection has reached an instance if a byte arrives, or if it stays open for URL_PROBE_QUIET_MS. */
#pragma once

#include <stdint.h>

#define URL_PROBE_MS       10000u /* The least wait. A proxy tries to reach an instance for some seconds. */
#define URL_PROBE_MIN_MS   100u   /* The least wait of a visit. */
#define URL_PROBE_MAX_MS   60000u /* As long as the add-on's proxy lets a visitor wait. */
#define URL_PROBE_REPLY_MS 5000u  /* Beyond the wait, for the host's reply. */
#define URL_PROBE_QUIET_MS                                                           \
    1500u /* A proxy must end a probe's connection sooner if it reaches no instance. \
           */

/* A proxy may let this source pass PublishAllow=. Only a process of the host can use it. */
#define URL_PROBE_SOURCE "127.70.76.84"

#define URL_PROBE_NO_PROXY  0u /* The proxy has not accepted the request. */
#define URL_PROBE_TIMED_OUT 1u

#define URL_PROBE_TOO_OLD "that requires fleet 3.2.0 or newer on all machines"

/* How long a host waits for the response if it is asked to wait this long. */
static inline uint64_t url_probe_wait_ms(uint64_t asked_ms)
{
    if (asked_ms < URL_PROBE_MS)
        return URL_PROBE_MS;
    return asked_ms < URL_PROBE_MAX_MS ? asked_ms : URL_PROBE_MAX_MS;
}

static inline uint64_t url_visit_wait_ms(uint64_t asked_ms)
{
    if (asked_ms < URL_PROBE_MIN_MS)
        return URL_PROBE_MIN_MS;
    return asked_ms < URL_PROBE_MAX_MS ? asked_ms : URL_PROBE_MAX_MS;
}

#define OUTER_IPV4_KEY      "outer_ipv4" /* The metadata with the address for visitors. */
#define URL_ENTRY_HOSTS_MAX 16u          /* In a response to GET /urls/NAME. */
