/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/reconnects.h"

#define MS_PER_MACHINE 1u /* About the leader's time for one TLS handshake. */
#define GROWTH_MS      2000u

/* Each session counts as growth once in a term. Only after this many have ended, as in a network partition,
 * do they count again. */
#define MASS_SESSIONS 32u

#define STORM_MS_PER_MACHINE 100u  /* The time for one TLS handshake with 1 % of a processor. */
#define STORM_GROWTH_MS      4000u /* The longest pause of a host that was turned away. */

uint64_t reconnects_spread_ms(size_t machine_count, uint64_t ttl_ms)
{
    const uint64_t spread_ms = (uint64_t)machine_count * MS_PER_MACHINE;

    return spread_ms < ttl_ms / 2 ? spread_ms : ttl_ms / 2;
}

void reconnects_begin(struct reconnects *reconnects, size_t expected, uint64_t spread_ms, uint64_t now_ms)
{
    *reconnects = (struct reconnects){.spread_end_ms = now_ms + spread_ms,
                                      .expected = expected,
                                      .storm_end_ms = now_ms + expected * STORM_MS_PER_MACHINE,
                                      .checked_ms = now_ms};
}

/* Whether many machines are still on their way to a new leader. */
static bool storm_goes_on(struct reconnects *reconnects, bool port_busy, size_t session_count,
                          uint64_t now_ms)
{
    if (session_count + MASS_SESSIONS > reconnects->expected)
        reconnects->storm_end_ms = 0;
    if (now_ms >= reconnects->storm_end_ms)
        return false;
    if (session_count > reconnects->most_sessions)
        reconnects->grown_ms = now_ms;
    /* Rebooted hosts keep the port busy until they are admitted, which needs time that is not excused. */
    return (port_busy && now_ms >= reconnects->refused_ms + GROWTH_MS) ||
           now_ms < reconnects->grown_ms + STORM_GROWTH_MS;
}

uint64_t reconnects_excused_ms(struct reconnects *reconnects, bool port_busy, size_t session_count,
                               uint64_t now_ms)
{
    const uint64_t since_ms = reconnects->checked_ms;
    uint64_t until_ms =
        storm_goes_on(reconnects, port_busy, session_count, now_ms) ? now_ms : reconnects->spread_end_ms;

    reconnects->checked_ms = now_ms;
    if (port_busy && session_count > reconnects->most_sessions)
        reconnects->grown_ms = now_ms;
    if (session_count > reconnects->most_sessions ||
        (!port_busy && session_count + MASS_SESSIONS <= reconnects->most_sessions))
        reconnects->most_sessions = session_count;
    if (port_busy && reconnects->grown_ms != 0 && reconnects->grown_ms + GROWTH_MS > until_ms)
        until_ms = reconnects->grown_ms + GROWTH_MS;
    if (until_ms > now_ms)
        until_ms = now_ms;
    return until_ms > since_ms ? until_ms - since_ms : 0;
}
