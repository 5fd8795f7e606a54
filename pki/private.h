/* SPDX-License-Identifier: Apache-2.0 */
/* What the sources of pki/ share. */
#pragma once

#include <gnutls/abstract.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "pki/pki.h"
#include "pki/roots.h"

struct pki_key {
    gnutls_x509_privkey_t key;
};

static inline void certificate_freep(gnutls_x509_crt_t *certificate)
{
    if (*certificate != NULL)
        gnutls_x509_crt_deinit(*certificate);
}

static inline void request_freep(gnutls_x509_crq_t *request)
{
    if (*request != NULL)
        gnutls_x509_crq_deinit(*request);
}

static inline void pubkey_freep(gnutls_pubkey_t *key)
{
    if (*key != NULL)
        gnutls_pubkey_deinit(*key);
}

static inline gnutls_datum_t pki_datum(const void *bytes, size_t size)
{
    return (gnutls_datum_t){.data = (unsigned char *)bytes, .size = size};
}

/* Sets GnuTLS's text for an error that is nobody's fault, and returns -EIO. */
int pki_gnutls_error(int code, const char *what, struct err *err);

/* Takes over a datum of gnutls_*_export2(), and wipes the original. */
void pki_blob_take(gnutls_datum_t *datum, struct pki_blob *ret);

/* Whether the public key is ECDSA on P-256. -EKEYREJECTED: it is not. */
int pki_check_key_kind(gnutls_pubkey_t key, struct err *err);

/* Opens a certificate and does all checks of pki_read(). Freed by certificate_freep(). */
int pki_certificate_open(const void *der, size_t size, gnutls_x509_crt_t *ret, struct pki_info *ret_info,
                         struct err *err);

struct pki_link {
    gnutls_x509_crt_t certificate;
    struct pki_info info;
};

struct pki_links {
    struct pki_link items[PKI_CHAIN_MAX];
    size_t count;
};

/* Opens at most PKI_CHAIN_MAX certificates. pki_links_done() frees them, also after a failure. */
int pki_links_open(struct pki_links *links, const struct pki_blob *blobs, size_t count, struct err *err);
void pki_links_done(struct pki_links *links);

struct pki_roots {
    struct pki_links links;
    const struct pki_blob *blobs;
    struct pki_known *known; /* known.h */
};

/* -EINVAL: a host cannot trust that many authorities. */
int pki_check_root_count(size_t count, struct err *err);

/* Whether 'authority' has signed 'certificate' directly. Does not check when they end. */
bool pki_is_signed_by(gnutls_x509_crt_t certificate, gnutls_x509_crt_t authority);

/* Opens a request, and checks its kind of key and its signature. Freed by request_freep(). */
int pki_request_open(const void *der, size_t size, gnutls_x509_crq_t *ret, struct err *err);
