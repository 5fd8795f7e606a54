/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "pki/private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "pki/known.h"

void pki_links_done(struct pki_links *links)
{
    for (size_t i = 0; i < links->count; i++)
        gnutls_x509_crt_deinit(links->items[i].certificate);
}

int pki_links_open(struct pki_links *links, const struct pki_blob *blobs, size_t count, struct err *err)
{
    for (size_t i = 0; i < count; i++) {
        struct pki_link *link = &links->items[i];
        int r = pki_certificate_open(blobs[i].data, blobs[i].size, &link->certificate, &link->info, err);

        if (r < 0)
            return r;
        links->count++;
    }
    return 0;
}

int pki_check_root_count(size_t count, struct err *err)
{
    if (count == 0 || count > PKI_ROOTS_MAX)
        return err_set(err, -EINVAL, "this host trusts %zu CAs; 1 to %u are allowed", count, PKI_ROOTS_MAX);
    return 0;
}

int pki_roots_new(const struct pki_blob *blobs, size_t count, struct pki_roots **ret, struct err *err)
{
    _cleanup_(pki_roots_freep) struct pki_roots *roots = NEW0(struct pki_roots);
    const int r = pki_check_root_count(count, err);

    if (r < 0)
        return r;
    if (pki_links_open(&roots->links, blobs, count, err) < 0)
        return err_prefix(err, -EINVAL, "a trusted CA");
    for (size_t i = 0; i < count; i++)
        if (roots->links.items[i].info.name.kind != PKI_AUTHORITY)
            return err_set(err, -EINVAL, "a trusted certificate is not a CA certificate");
    roots->blobs = blobs;
    roots->known = pki_known_new();
    *ret = TAKE_PTR(roots);
    return 0;
}

void pki_roots_free(struct pki_roots *roots)
{
    if (roots == NULL)
        return;
    pki_links_done(&roots->links);
    pki_known_free(roots->known);
    free(roots);
}
