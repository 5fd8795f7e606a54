/* SPDX-License-Identifier: Apache-2.0 */
/* Asks for the proof of a later history. Up to version 2.6.0, a host that refuses a connection shows no
 * proof, and a recovered cluster refuses all hosts with older data. But its leader accepts a connection for
 * joining, and that Welcome has both the history and the proof. The probe ends after the Welcome, which
 * conn_greet.c has checked like any other. */
#include <config.h>

#include "net/conn_state.h"

#define PROBE_PAUSE_MS 1000u

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    conn_close(conn, "the greeting was all that was needed");
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
}

static void on_leader_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_leader_close};
    struct port *port = data;

    if (!port->closing && refusal != NULL && refusal->leader_address[0] != '\0')
        port_dial(port, refusal->leader_address, FLEET__PURPOSE__PURPOSE_JOIN, 0, &callbacks, port);
}

void port_probe_history(struct port *port, const char *address)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};
    const uint64_t now = uv_now(port->loop);

    if (now < port->next_probe_ms)
        return;
    port->next_probe_ms = now + PROBE_PAUSE_MS;
    port_dial(port, address, FLEET__PURPOSE__PURPOSE_JOIN, 0, &callbacks, port);
}
