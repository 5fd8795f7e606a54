/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/reconnects.h"

#define MS_PER_MACHINE 1u /* About the leader's time for one TLS handshake. */
#define GROWTH_MS      2000u

/* Each session counts as growth once in a term. Only after this many have ended, as in a network partition,
 * do they count again. */
#define MASS_SESSIONS 32u

uint64_t reconnects_spread_ms(size_t machine_count, uint64_t ttl_ms)
{
    const uint64_t spread_ms = (uint64_t)machine_count * MS_PER_MACHINE;

    return spread_ms < ttl_ms / 2 ? spread_ms : ttl_ms / 2;
}

void reconnects_begin(struct reconnects *reconnects, uint64_t spread_ms, uint64_t now_ms)
{
    *reconnects = (struct reconnects){.spread_end_ms = now_ms + spread_ms, .checked_ms = now_ms};
}

uint64_t reconnects_excused_ms(struct reconnects *reconnects, bool port_busy, size_t session_count,
                               uint64_t now_ms)
{
    const uint64_t since_ms = reconnects->checked_ms;
    uint64_t until_ms = reconnects->spread_end_ms;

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
