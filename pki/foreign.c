/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "pki/foreign.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "pki/private.h"

#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define PEM_END   "-----END CERTIFICATE-----"
#define NAMES_MAX 1000u

/* A number of a public key that the file of its private key repeats. */
struct public_part {
    struct pki_blob number; /* Empty: the file has no such number, as with Ed25519. */
    size_t key_size_min;    /* A shorter key omits the number. */
};

static void public_part_done(struct public_part *part)
{
    pki_blob_done(&part->number);
}

/* The modulus of RSA, or the x coordinate of ECDSA. */
static struct public_part read_public_part(gnutls_x509_crt_t certificate)
{
    _cleanup_(pubkey_freep) gnutls_pubkey_t key = NULL;
    struct public_part part = {0};
    gnutls_datum_t number = {0};
    gnutls_ecc_curve_t curve;

    if (gnutls_pubkey_init(&key) < 0 || gnutls_pubkey_import_x509(key, certificate, 0) < 0)
        return part;
    if (gnutls_pubkey_get_pk_algorithm(key, NULL) != GNUTLS_PK_ECDSA)
        gnutls_pubkey_export_rsa_raw2(key, &number, NULL, GNUTLS_EXPORT_FLAG_NO_LZ);
    else if (gnutls_pubkey_export_ecc_raw2(key, &curve, &number, NULL, GNUTLS_EXPORT_FLAG_NO_LZ) >= 0)
        /* The point is optional (RFC 5915, section 3). With it, a key has three numbers. */
        part.key_size_min = 3 * (size_t)gnutls_ecc_curve_get_size(curve);
    if (number.data != NULL)
        pki_blob_take(&number, &part.number);
    return part;
}

/* Only compares bytes. An import computes with the key's numbers, which takes seconds for a key of 16 KiB. */
static bool has_key(gnutls_x509_crt_t certificate, const gnutls_datum_t *text)
{
    static const char *const labels[] = {"PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"};
    _cleanup_(public_part_done) struct public_part part = read_public_part(certificate);

    for (size_t i = 0; i < ARRAY_SIZE(labels); i++) {
        _cleanup_(pki_blob_done) struct pki_blob key = {0};
        gnutls_datum_t der = {0};

        if (gnutls_pem_base64_decode2(labels[i], text, &der) < 0)
            continue;
        pki_blob_take(&der, &key);
        if (part.number.size == 0 || key.size < part.key_size_min ||
            memmem(key.data, key.size, part.number.data, part.number.size) != NULL)
            return true;
    }
    return false;
}

static int compare_names(const void *a, const void *b)
{
    return strcasecmp(*(const char *const *)a, *(const char *const *)b);
}

static void read_names(gnutls_x509_crt_t certificate, struct strlist *names)
{
    for (unsigned i = 0; i < NAMES_MAX; i++) {
        char name[256] = "";
        size_t size = sizeof name - 1;
        const int type = gnutls_x509_crt_get_subject_alt_name(certificate, i, name, &size, NULL);

        if (type == GNUTLS_SAN_DNSNAME)
            strlist_add(names, name);
        else if (type < 0 && type != GNUTLS_E_SHORT_MEMORY_BUFFER)
            break;
    }
    if (names->count > 1)
        qsort(names->items, names->count, sizeof *names->items, compare_names);
}

/* The PEM block of the first certificate; empty if there is none, or if it is too large. */
static gnutls_datum_t find_block(const char *text, size_t size)
{
    const char *begin = size > 0 ? memmem(text, size, PEM_BEGIN, strlen(PEM_BEGIN)) : NULL;
    const char *end =
        begin != NULL ? memmem(begin, size - (size_t)(begin - text), PEM_END, strlen(PEM_END)) : NULL;

    if (end == NULL || (size_t)(end - begin) > FOREIGN_CERTIFICATE_MAX)
        return pki_datum(NULL, 0);
    return pki_datum(begin, (size_t)(end - begin) + strlen(PEM_END));
}

bool foreign_certificate_read(const void *text, size_t size, struct foreign_certificate *ret)
{
    _cleanup_(certificate_freep) gnutls_x509_crt_t certificate = NULL;
    const gnutls_datum_t datum = pki_datum(text, size), block = find_block(text, size);
    time_t begin, end;

    if (block.size == 0 || gnutls_x509_crt_init(&certificate) < 0 ||
        gnutls_x509_crt_import(certificate, &block, GNUTLS_X509_FMT_PEM) < 0)
        return false;
    begin = gnutls_x509_crt_get_activation_time(certificate);
    end = gnutls_x509_crt_get_expiration_time(certificate);
    if (begin < 0 || end <= 0)
        return false;
    *ret = (struct foreign_certificate){.begin_wall_ms = (uint64_t)(begin < end ? begin : end) * 1000,
                                        .end_wall_ms = (uint64_t)end * 1000,
                                        .has_key = has_key(certificate, &datum)};
    read_names(certificate, &ret->names);
    return true;
}

void foreign_certificate_done(struct foreign_certificate *certificate)
{
    strlist_done(&certificate->names);
    *certificate = (struct foreign_certificate){0};
}

static bool has_name(const struct strlist *names, const char *name)
{
    return names->count > 0 &&
           bsearch(&name, names->items, names->count, sizeof *names->items, compare_names) != NULL;
}

bool foreign_certificate_covers(const struct foreign_certificate *certificate, const char *name)
{
    const char *domain = strchr(name, '.');
    _cleanup_(freep) char *wildcard = domain != NULL ? xasprintf("*%s", domain) : NULL;

    return has_name(&certificate->names, name) ||
           (wildcard != NULL && has_name(&certificate->names, wildcard));
}
