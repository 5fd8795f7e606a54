/* SPDX-License-Identifier: Apache-2.0 */
/* Proofs that a host has an authority's key. */
#include <config.h>

#include "pki/private.h"

#include <errno.h>
#include <string.h>

int pki_prove(const struct pki_key *authority_key, const void *text, size_t text_size, struct pki_blob *ret,
              struct err *err)
{
    gnutls_datum_t datum = pki_datum(text, text_size), signature = {0};
    gnutls_privkey_t key;
    int r = gnutls_privkey_init(&key);

    if (r < 0)
        return pki_gnutls_error(r, "cannot sign", err);
    r = gnutls_privkey_import_x509(key, authority_key->key, 0);
    if (r >= 0)
        r = gnutls_privkey_sign_data2(key, GNUTLS_SIGN_ECDSA_SHA256, 0, &datum, &signature);
    gnutls_privkey_deinit(key);
    if (r < 0)
        return pki_gnutls_error(r, "cannot sign", err);
    pki_blob_take(&signature, ret);
    return 0;
}

static bool has_signed(gnutls_x509_crt_t certificate, const gnutls_datum_t *text, const gnutls_datum_t *proof)
{
    _cleanup_(pubkey_freep) gnutls_pubkey_t key = NULL;

    return gnutls_pubkey_init(&key) >= 0 && gnutls_pubkey_import_x509(key, certificate, 0) >= 0 &&
           gnutls_pubkey_verify_data2(key, GNUTLS_SIGN_ECDSA_SHA256, 0, text, proof) >= 0;
}

/* The root that has certified this authority; NULL: none has. */
static const struct pki_link *find_certifier(const struct pki_link *authority, const struct pki_links *roots)
{
    for (size_t i = 0; i < roots->count; i++) {
        const struct pki_link *root = &roots->items[i];

        if (memcmp(root->info.name.cluster_id, authority->info.name.cluster_id, PKI_CLUSTER_ID_SIZE) == 0 &&
            memcmp(root->info.key_id, authority->info.issuer, PKI_KEY_ID_SIZE) == 0 &&
            pki_is_signed_by(authority->certificate, root->certificate))
            return root;
    }
    return NULL;
}

/* The authority has signed the proof. It may be the root itself. */
static int accept_signer(const struct pki_link *authority, const struct pki_link *root, uint64_t now_ms,
                         struct pki_info *ret, struct err *err)
{
    if (now_ms >= authority->info.not_after_ms || now_ms >= root->info.not_after_ms)
        return err_set(err, -EKEYEXPIRED, "the CA that signed its proof has expired");
    *ret = authority->info;
    memcpy(ret->root, root->info.key_id, PKI_KEY_ID_SIZE);
    return 0;
}

int pki_roots_verify_proof(const struct pki_roots *roots, const struct pki_blob *proof,
                           const struct pki_blob *text, const struct pki_blob *others, size_t other_count,
                           uint64_t now_ms, struct pki_info *ret, struct err *err)
{
    const gnutls_datum_t signature = pki_datum(proof->data, proof->size),
                         datum = pki_datum(text->data, text->size);

    if (roots == NULL)
        return pki_check_root_count(0, err);
    if (proof->size == 0 || proof->size > PKI_PROOF_MAX || other_count > PKI_CHAIN_MAX)
        return err_set(err, -EKEYREJECTED, "its proof of the CA's key is malformed");
    for (size_t i = 0; i < roots->links.count; i++)
        if (has_signed(roots->links.items[i].certificate, &datum, &signature))
            return accept_signer(&roots->links.items[i], &roots->links.items[i], now_ms, ret, err);
    for (size_t i = 0; i < other_count; i++) {
        _cleanup_(pki_links_done) struct pki_links other = {0};
        const struct pki_link *authority = &other.items[0], *root;

        if (pki_links_open(&other, &others[i], 1, NULL) < 0 || authority->info.name.kind != PKI_AUTHORITY ||
            !has_signed(authority->certificate, &datum, &signature))
            continue;
        root = find_certifier(authority, &roots->links);
        if (root != NULL)
            return accept_signer(authority, root, now_ms, ret, err);
    }
    return err_set(err, -EKEYREJECTED, "it does not prove that it has the CA's key");
}

int pki_verify_proof(const void *proof, size_t proof_size, const void *text, size_t text_size,
                     const struct pki_blob *others, size_t other_count, const struct pki_blob *roots,
                     size_t root_count, uint64_t now_ms, struct pki_info *ret, struct err *err)
{
    _cleanup_(pki_links_done) struct pki_links links = {0};
    const int r = pki_check_root_count(root_count, err);

    if (r < 0)
        return r;
    /* A joining host takes its root from the peer's certificates, so that root may be no authority. */
    for (size_t i = 0; i < root_count; i++) {
        struct pki_link *link = &links.items[links.count];

        if (pki_certificate_open(roots[i].data, roots[i].size, &link->certificate, &link->info, NULL) < 0)
            continue;
        if (link->info.name.kind == PKI_AUTHORITY)
            links.count++;
        else
            gnutls_x509_crt_deinit(link->certificate);
    }
    return pki_roots_verify_proof(
        &(struct pki_roots){.links = links}, &(struct pki_blob){(uint8_t *)proof, proof_size},
        &(struct pki_blob){(uint8_t *)text, text_size}, others, other_count, now_ms, ret, err);
}
