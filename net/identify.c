/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/identify.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"

#define PATIENCE_MS (365ull * 24 * 3600 * 1000)

struct identify {
    struct conn *conn;
    uint64_t server_id;
    char machine_id[sizeof(((struct port_identity *)NULL)->machine_id)]; /* "": any. */
    enum identify_result result;
    uint8_t boot_id[BOOT_ID_SIZE];
    struct identify_details details;
    void (*done)(enum identify_result result, const uint8_t *boot_id, void *data);
    void *data;
};

static void read_welcome(struct identify *identify, const struct conn *conn, const Fleet__Welcome *welcome)
{
    if (welcome->server_id != identify->server_id ||
        (identify->machine_id[0] != '\0' && !streq(welcome->machine_id, identify->machine_id)) ||
        conn_check_key(conn, welcome->server_id, NULL) < 0) {
        identify->result = IDENTIFY_OTHER;
    } else if (welcome->boot_id.len != BOOT_ID_SIZE) {
        identify->result = IDENTIFY_OLD;
    } else {
        identify->result = IDENTIFY_THERE;
        memcpy(identify->boot_id, welcome->boot_id.data, BOOT_ID_SIZE);
        identify->details.wall_ms = welcome->wall_ms;
    }
    if (welcome->caller_expired)
        strcpy(identify->details.trouble,
               "it refuses the handshake, because by its clock the leader's certificate has expired");
}

static void read_end(struct identify *identify, const struct conn *conn, const char *reason)
{
    struct identify_details *details = &identify->details;
    const struct pki_info *peer = conn_peer_info(conn);
    _cleanup_(freep) char *end = NULL;

    details->has_connected = conn_has_connected(conn);
    details->has_key = peer != NULL && streq(peer->name.id, identify->machine_id) &&
                       conn_check_key(conn, identify->server_id, NULL) >= 0;
    if (!details->has_key)
        return;
    if (identify->result == IDENTIFY_NOBODY) {
        snprintf(details->trouble, sizeof details->trouble, "it does not complete the handshake: %s", reason);
    } else if (peer->not_after_ms <= wall_ms()) {
        end = wall_format(peer->not_after_ms);
        snprintf(details->trouble, sizeof details->trouble,
                 "by the leader's clock, its certificate expired at %s", end);
    }
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    read_welcome(data, conn, welcome);
    conn_close(conn, "identification is complete");
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
}

/* A refusal also says who answers. The peer may be too old for PURPOSE_IDENTIFY, or expect another server. */
static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct identify *identify = data;

    if (refusal != NULL && identify->result == IDENTIFY_NOBODY)
        read_welcome(identify, conn, refusal);
    read_end(identify, conn, reason);
    identify->done(identify->result, identify->result == IDENTIFY_THERE ? identify->boot_id : NULL,
                   identify->data);
    free(identify);
}

struct identify *identify_start(struct port *port, const char *address, uint64_t server_id,
                                const char *machine_id,
                                void (*done)(enum identify_result result, const uint8_t *boot_id, void *data),
                                void *data)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};
    struct identify *identify = NEW0(struct identify);

    identify->server_id = server_id;
    if (machine_id != NULL)
        snprintf(identify->machine_id, sizeof identify->machine_id, "%s", machine_id);
    identify->result = IDENTIFY_NOBODY;
    identify->done = done;
    identify->data = data;
    identify->conn =
        port_dial(port, address, FLEET__PURPOSE__PURPOSE_IDENTIFY, server_id, &callbacks, identify);
    return identify;
}

void identify_set_patient(struct identify *identify)
{
    conn_set_patience(identify->conn, PATIENCE_MS);
}

const struct identify_details *identify_details(const struct identify *identify)
{
    return &identify->details;
}

void identify_cancel(struct identify *identify)
{
    conn_close(identify->conn, "identification was cancelled");
}
