/* SPDX-License-Identifier: Apache-2.0 */
/* What a host needs for TLS: its key, its certificates, and the authorities (roots) that it trusts.
 * Immutable, with a reference count that works in any thread. With a new certificate the host creates new
 * credentials, and existing connections keep the old ones. */
#pragma once

#include <gnutls/gnutls.h>

#include "pki/pki.h"
#include "pki/roots.h"

struct tls_credentials;

/* The chain begins with a machine's own certificate. The roots are sent, too, so that a joining host finds
 * the authority of its token. Everything is copied.
 *
 * -EKEYREJECTED: the key does not fit the certificate, the certificate is not a machine's, or a root is no
 * authority of its cluster; -EBADMSG: a certificate is damaged; -E2BIG: more than PKI_CHAIN_MAX certificates.
 * An expired certificate is accepted, because the clock may be wrong. */
int tls_credentials_new(const struct pki_key *key, const struct pki_blob *chain, size_t chain_count,
                        const struct pki_blob *roots, size_t root_count, struct tls_credentials **ret,
                        struct err *err);

/* For a client that has no certificate and trusts no authority, but knows a pin. */
struct tls_credentials *tls_credentials_new_nobody(void);

struct tls_credentials *tls_credentials_ref(struct tls_credentials *credentials);
void tls_credentials_unref(struct tls_credentials *credentials); /* NULL does nothing. */

static inline void tls_credentials_unrefp(struct tls_credentials **credentials)
{
    tls_credentials_unref(*credentials);
}

/* What the own certificate says, NULL if there is none; and the trusted authorities. Valid as long as the
 * reference. */
const struct pki_info *tls_credentials_own(const struct tls_credentials *credentials);
const struct pki_blob *tls_credentials_roots(const struct tls_credentials *credentials, size_t *ret_count);
/* The same authorities, parsed; NULL: there are none. */
const struct pki_roots *tls_credentials_parsed_roots(const struct tls_credentials *credentials);

/* Whether these roots still trust a certificate or an authority that was verified before, maybe with other
 * roots: a root has issued it, or it led to a root. The issuer may have become a root only later, because an
 * authority can certify the next one. */
bool tls_credentials_vouch(const struct tls_credentials *credentials, const struct pki_info *verified);

/* For tls_session.c. */
gnutls_certificate_credentials_t tls_credentials_gnutls(const struct tls_credentials *credentials);
