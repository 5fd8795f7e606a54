/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/tls_proxy_state.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"

#define SWEEP_MS 1000u

void tls_proxy_sweep_start(struct tls_proxy *tls_proxy)
{
    if (!tls_proxy->sweeping && !tls_proxy->stopping)
        uv_timer_start(&tls_proxy->sweep, tls_proxy->on_sweep, SWEEP_MS, SWEEP_MS);
    tls_proxy->sweeping = true;
}

void tls_proxy_hand_over(struct tls_proxy *tls_proxy, struct tls_proxy_client *client)
{
    uv_mutex_lock(&tls_proxy->lock);
    DL_APPEND(tls_proxy->clients, client);
    uv_mutex_unlock(&tls_proxy->lock);
    uv_async_send(&tls_proxy->reports);
}

void tls_proxy_log_refused(const struct tls_proxy_conn *conn, const char *why)
{
    _cleanup_(freep) char *peer = NULL, *reason = NULL, *left = NULL;
    uint64_t left_out;

    if (!audit_allows(&conn->tls_proxy->refusals, now_ms(), &left_out))
        return;
    peer = xasprintf("FLEET_PEER=%s", conn->peer.text);
    reason = xasprintf("FLEET_REASON=%s", why);
    left = left_out > 0 ? xasprintf(" (%llu earlier refusals were not logged)", (unsigned long long)left_out)
                        : xstrdup("");
    log_message(LOG_NOTICE, log_fields(MESSAGE_API_TURNED_AWAY, peer, reason),
                "Refused the remote API client at %s: %s%s", conn->peer.text, why, left);
}
