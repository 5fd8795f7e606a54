/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/membership/renewal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/membership/state.h"
#include "net/tls_credentials.h"

int renewal_apply(struct membership *membership, struct err *err)
{
    _cleanup_(tls_credentials_unrefp) struct tls_credentials *credentials = NULL;
    const struct credentials *own = local_machine_credentials(membership->machine);
    int r;

    if (!credentials_complete(own))
        return 0;
    r = tls_credentials_new(own->key, own->chain, own->chain_count, own->roots, own->root_count, &credentials,
                            err);
    if (r < 0)
        return err_prefix(err, r, "%s", own->directory);
    port_set_credentials(membership->port, credentials);
    if (!membership->stopping) /* While fleetd stops, the listeners close before the session to the leader. */
        listeners_set_credentials(membership->listeners, credentials);
    return 0;
}

void renewal_announce(struct membership *membership)
{
    struct err err = {0};
    int r = renewal_apply(membership, &err);

    if (r < 0)
        log_error("Cannot use the new certificate: %s", err_text(&err, r));
    local_machine_describe(membership->machine);
    worker_announce(membership->worker);
}

static void request_certificate(struct membership *membership)
{
    Fleet__CertificateRequest body = FLEET__CERTIFICATE_REQUEST__INIT;
    struct pki_blob request = {0};
    struct err err = {0};
    int r = credentials_request(local_machine_credentials(membership->machine), &request, &err);

    if (r < 0) {
        log_error("This host cannot ask for a new certificate: %s", err_text(&err, r));
        return;
    }
    body.request = (ProtobufCBinaryData){.len = request.size, .data = request.data};
    uplink_send(worker_uplink(membership->worker),
                SESSION_UP(CERTIFICATE_REQUEST, .certificate_request = &body));
    pki_blob_done(&request);
}

void renewal_on_credentials(struct membership *membership, const Fleet__Credentials *message)
{
    struct err err = {0};
    int r;

    if (!credentials_complete(local_machine_credentials(membership->machine)) || message->n_roots == 0 ||
        message->n_roots > PKI_ROOTS_MAX)
        return;
    r = local_machine_trust(membership->machine, message->roots, message->n_roots, &err);
    if (r < 0)
        log_error("Cannot store the trusted CAs: %s", err_text(&err, r));
    else if (r > 0)
        renewal_announce(membership);
    if (message->renew)
        request_certificate(membership);
}

void renewal_on_certificate(struct membership *membership, const Fleet__Certificate *message)
{
    const struct local_machine_certificates issued = {message->chain, message->roots, message->n_chain,
                                                      message->n_roots};
    struct err err = {0};
    int r;

    if (message->error[0] != '\0') {
        log_error("The leader refuses to renew this host's certificate: %s", message->error);
        return;
    }
    if (message->n_chain > PKI_CHAIN_MAX || message->n_roots > PKI_ROOTS_MAX)
        return;
    r = local_machine_certify(membership->machine, &issued,
                              local_machine_member(membership->machine)->cluster_id, &err);
    if (r < 0) {
        log_error("Rejected the new certificate: %s", err_text(&err, r));
        return;
    }
    log_message(LOG_INFO, log_fields(MESSAGE_RENEWED), "This host has a new certificate");
    renewal_announce(membership);
}
