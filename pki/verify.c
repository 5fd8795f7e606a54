/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies chains of certificates. GnuTLS checks signatures and constraints of each path. This file finds the
 * paths and checks clusters and end dates, so that the message can name the problem. GnuTLS would use the
 * clock of the process, and refuse certificates that begin in the future. */
#include <config.h>

#include "pki/private.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/hex.h"
#include "pki/known.h"

#define VERIFY_FLAGS                                                                 \
    (GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS | \
     GNUTLS_VERIFY_DISABLE_CRL_CHECKS | GNUTLS_VERIFY_DO_NOT_ALLOW_X509_V1_CA_CRT |  \
     GNUTLS_PROFILE_TO_VFLAGS(GNUTLS_PROFILE_HIGH))

static unsigned check_below(gnutls_x509_crt_t *path, size_t count, gnutls_x509_crt_t root)
{
    gnutls_x509_crt_t trusted[1] = {root};
    gnutls_x509_trust_list_t list;
    unsigned status = GNUTLS_CERT_INVALID;

    if (gnutls_x509_trust_list_init(&list, 1) < 0)
        return status;
    if (gnutls_x509_trust_list_add_cas(list, trusted, 1, 0) != 1 ||
        gnutls_x509_trust_list_verify_crt(list, path, count, VERIFY_FLAGS, &status, NULL) < 0)
        status = GNUTLS_CERT_INVALID;
    gnutls_x509_trust_list_deinit(list, 0);
    return status;
}

bool pki_is_signed_by(gnutls_x509_crt_t certificate, gnutls_x509_crt_t authority)
{
    return check_below(&certificate, 1, authority) == 0;
}

static bool same_cluster(const struct pki_link *a, const struct pki_link *b)
{
    return memcmp(a->info.name.cluster_id, b->info.name.cluster_id, PKI_CLUSTER_ID_SIZE) == 0;
}

static bool signs(const struct pki_link *above, const struct pki_link *below)
{
    return memcmp(below->info.issuer, above->info.key_id, PKI_KEY_ID_SIZE) == 0;
}

static int open_chain(struct pki_links *chain, const struct pki_blob *blobs, size_t count, struct err *err)
{
    if (count == 0)
        return err_set(err, -EKEYREJECTED, "there is no certificate");
    if (count > PKI_CHAIN_MAX)
        return err_set(err, -EKEYREJECTED, "there are %zu certificates, the limit is %u", count,
                       PKI_CHAIN_MAX);
    if (pki_links_open(chain, blobs, count, err) < 0)
        return -EKEYREJECTED;
    if (chain->items[0].info.name.kind == PKI_AUTHORITY)
        return err_set(err, -EKEYREJECTED, "the certificate is a CA's, not a machine's or client's");
    for (size_t i = 1; i < count; i++)
        if (chain->items[i].info.name.kind != PKI_AUTHORITY ||
            !same_cluster(&chain->items[i], &chain->items[0]))
            return err_set(err, -EKEYREJECTED, "the chain has a certificate that cannot have signed it");
    return 0;
}

/* A search through all paths from the first certificate to a root of its cluster. At most this many are
 * tried; valid chains have two or three. */
#define PATHS_MAX 16u

struct search {
    const struct pki_links *chain, *roots;
    uint64_t now_ms;
    unsigned paths;
    const struct pki_link *path[PKI_CHAIN_MAX + 1];
    const struct pki_link *root; /* The end of the path if r is 0. */
    int r;                       /* The best result so far: 0, -EKEYEXPIRED or -EKEYREJECTED. */
    uint64_t end_ms;             /* For 0 and -EKEYEXPIRED: when the path expires. */
    bool authority_ended;
    unsigned status; /* Why GnuTLS refused the path. */
};

static unsigned check_path(const struct search *search, size_t count, const struct pki_link *root)
{
    gnutls_x509_crt_t path[PKI_CHAIN_MAX];

    for (size_t i = 0; i < count; i++)
        path[i] = search->path[i]->certificate;
    return check_below(path, count, root->certificate);
}

static void try_path(struct search *search, size_t count, const struct pki_link *root)
{
    const struct pki_link *first_to_end = search->path[0];
    unsigned status;

    search->paths++;
    status = check_path(search, count, root);
    if (status != 0) {
        search->status |= status;
        return;
    }
    search->path[count] = root;
    for (size_t i = 1; i <= count; i++)
        if (search->path[i]->info.not_after_ms < first_to_end->info.not_after_ms)
            first_to_end = search->path[i];
    search->root = root;
    search->end_ms = first_to_end->info.not_after_ms;
    search->authority_ended = first_to_end != search->path[0];
    search->r = search->now_ms < search->end_ms ? 0 : -EKEYEXPIRED;
}

static void search_from(struct search *search, size_t count)
{
    const struct pki_link *last = search->path[count - 1];

    for (size_t i = 0; i < search->roots->count && search->r != 0 && search->paths < PATHS_MAX; i++)
        if (signs(&search->roots->items[i], last) && same_cluster(&search->roots->items[i], last))
            try_path(search, count, &search->roots->items[i]);
    for (size_t i = 1; i < search->chain->count && search->r != 0 && search->paths < PATHS_MAX; i++) {
        const struct pki_link *next = &search->chain->items[i];
        bool used = !signs(next, last);

        for (size_t j = 1; j < count && !used; j++)
            used = memcmp(search->path[j]->info.key_id, next->info.key_id, PKI_KEY_ID_SIZE) == 0;
        if (used)
            continue;
        search->path[count] = next;
        search_from(search, count + 1);
    }
}

static void format_time(uint64_t ms, char *text, size_t size)
{
    const time_t seconds = (time_t)(ms / 1000);
    struct tm tm;

    if (gmtime_r(&seconds, &tm) != NULL)
        strftime(text, size, "%Y-%m-%d %H:%M:%S UTC", &tm);
}

static int report_expired(const struct search *search, struct err *err)
{
    char ended[64] = "", now[64] = "";

    format_time(search->end_ms, ended, sizeof(ended));
    format_time(search->now_ms, now, sizeof(now));
    return err_set(err, -EKEYEXPIRED, "the %s expired on %s, and this host's clock shows %s",
                   search->authority_ended ? "CA that signed the certificate" : "certificate", ended, now);
}

static int report_rejected(const struct search *search, struct err *err)
{
    const struct pki_link *leaf = &search->chain->items[0];
    char cluster[2 * PKI_CLUSTER_ID_SIZE + 1];
    bool known = false;

    for (size_t i = 0; i < search->roots->count; i++)
        known = known || same_cluster(leaf, &search->roots->items[i]);
    id_to_hex(leaf->info.name.cluster_id, PKI_CLUSTER_ID_SIZE, cluster);
    if (!known)
        return err_set(err, -EKEYREJECTED, "the certificate belongs to another cluster, %s", cluster);
    if (search->status & GNUTLS_CERT_SIGNATURE_FAILURE)
        return err_set(err, -EKEYREJECTED, "the signature of the certificate is wrong");
    if (search->status != 0)
        return err_set(err, -EKEYREJECTED, "the certificate is not valid (GnuTLS status %#x)",
                       search->status);
    return err_set(err, -EKEYREJECTED,
                   "the certificate is signed by a CA of this cluster that this host does not trust, or no "
                   "longer trusts");
}

static int verify(const struct pki_links *chain, const struct pki_links *roots, uint64_t now_ms,
                  struct pki_info *ret, uint64_t *ret_end_ms, struct err *err)
{
    struct search search = {.chain = chain, .roots = roots, .now_ms = now_ms, .r = -EKEYREJECTED};

    search.path[0] = &chain->items[0];
    search_from(&search, 1);
    if (search.r == -EKEYEXPIRED)
        return report_expired(&search, err);
    if (search.r < 0)
        return report_rejected(&search, err);
    *ret = chain->items[0].info;
    memcpy(ret->root, search.root->info.key_id, PKI_KEY_ID_SIZE);
    *ret_end_ms = search.end_ms;
    return 0;
}

static bool is_among(const struct pki_blob *blob, const struct pki_blob *others, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (others[i].size == blob->size && memcmp(others[i].data, blob->data, blob->size) == 0)
            return true;
    return false;
}

int pki_roots_verify(const struct pki_roots *roots, const struct pki_blob *chain, size_t chain_count,
                     uint64_t now_ms, struct pki_info *ret, struct err *err)
{
    _cleanup_(pki_links_done) struct pki_links links = {0};
    uint64_t end_ms = 0;
    int r;

    if (roots == NULL)
        return pki_check_root_count(0, err);
    /* A machine sends its roots last. No path needs a copy of a trusted root, and parsing it is expensive. */
    while (chain_count > 1 && chain_count <= PKI_CHAIN_MAX &&
           is_among(&chain[chain_count - 1], roots->blobs, roots->links.count))
        chain_count--;
    if (pki_known_find(roots->known, chain, chain_count, now_ms, ret))
        return 0;
    r = open_chain(&links, chain, chain_count, err);
    if (r >= 0)
        r = verify(&links, &roots->links, now_ms, ret, &end_ms, err);
    if (r >= 0) /* At an earlier time, another path may have been valid. */
        pki_known_add(roots->known, chain, chain_count, now_ms, end_ms, ret);
    return r;
}

int pki_verify(const struct pki_blob *chain, size_t chain_count, const struct pki_blob *roots,
               size_t root_count, uint64_t now_ms, struct pki_info *ret, struct err *err)
{
    _cleanup_(pki_roots_freep) struct pki_roots *opened = NULL;
    const int r = pki_roots_new(roots, root_count, &opened, err);

    return r < 0 ? r : pki_roots_verify(opened, chain, chain_count, now_ms, ret, err);
}

int pki_verify_pinned(const struct pki_blob *chain, size_t chain_count, const uint8_t pin[PKI_PIN_SIZE],
                      uint64_t now_ms, struct pki_info *ret, size_t *ret_root, struct err *err)
{
    _cleanup_(pki_links_done) struct pki_links links = {0};
    int r;

    r = open_chain(&links, chain, chain_count, err);
    if (r < 0)
        return r;
    for (size_t i = 1; i < links.count; i++) {
        if (memcmp(links.items[i].info.fingerprint, pin, PKI_PIN_SIZE) != 0)
            continue;
        const struct pki_links root = {.items = {links.items[i]}, .count = 1};

        r = verify(&links, &root, now_ms, ret, &(uint64_t){0}, err);
        if (r == 0 && ret_root != NULL)
            *ret_root = i;
        return r;
    }
    return err_set(err, -EKEYREJECTED, "the expected CA is not in the chain");
}
