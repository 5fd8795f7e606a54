/* SPDX-License-Identifier: Apache-2.0 */
/* The leader renews the hosts' certificates. At the beginning of each session, and after each change, it
 * tells the host which authorities to trust. It asks the host to renew its certificate well before the end,
 * or when another authority issues, and signs the new one. It also moves a rotation of the authority from
 * step to step. Sessions stay open all the time. Only this host's clock counts, which is also in the
 * certificates.
 *
 * Signing blocks the leader's loop. So a host gets one certificate for each time that it was asked, which is
 * at most once a second, and once more at each step of a rotation. Other requests are ignored. */
#pragma once

#include <stdint.h>

#include "pki/pki.h"
#include "protocol/fleet.pb-c.h"

struct certifier;
struct leader;

struct certifier *certifier_new(struct leader *leader);
void certifier_free(struct certifier *certifier);

/* A host's session has opened, or has ended. 'shown' is the host's certificate; NULL: the cluster is
 * insecure. */
void certifier_opened(struct certifier *certifier, const char *machine_id, const struct pki_info *shown);
void certifier_closed(struct certifier *certifier, const char *machine_id);

void certifier_requested(struct certifier *certifier, const char *machine_id,
                         const Fleet__CertificateRequest *request);

/* The machines or authorities in the registry have changed. */
void certifier_update(struct certifier *certifier);
void certifier_tick(struct certifier *certifier); /* Once a second. */
