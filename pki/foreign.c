/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "pki/foreign.h"

#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "pki/private.h"

#define PEM_BEGIN   "-----BEGIN CERTIFICATE-----"
#define NAMES_MAX   1000u
#define KEY_ID_SIZE 32u

static bool has_key(gnutls_x509_crt_t certificate, const gnutls_datum_t *text)
{
    uint8_t wanted[KEY_ID_SIZE], found[KEY_ID_SIZE];
    size_t wanted_size = sizeof wanted, found_size = sizeof found;
    gnutls_x509_privkey_t key;
    bool is_read;

    if (gnutls_x509_privkey_init(&key) < 0)
        return false;
    is_read = gnutls_x509_privkey_import(key, text, GNUTLS_X509_FMT_PEM) >= 0 &&
              gnutls_x509_privkey_get_key_id(key, GNUTLS_KEYID_USE_SHA256, found, &found_size) >= 0 &&
              gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256, wanted, &wanted_size) >= 0;
    gnutls_x509_privkey_deinit(key);
    return is_read && memcmp(wanted, found, KEY_ID_SIZE) == 0;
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
            return;
    }
}

bool foreign_certificate_read(const void *text, size_t size, struct foreign_certificate *ret)
{
    _cleanup_(certificate_freep) gnutls_x509_crt_t certificate = NULL;
    const gnutls_datum_t datum = pki_datum(text, size);
    time_t begin, end;

    if (size == 0 || memmem(text, size, PEM_BEGIN, strlen(PEM_BEGIN)) == NULL ||
        gnutls_x509_crt_init(&certificate) < 0 ||
        gnutls_x509_crt_import(certificate, &datum, GNUTLS_X509_FMT_PEM) < 0)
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

bool foreign_certificate_covers(const struct foreign_certificate *certificate, const char *name)
{
    for (size_t i = 0; i < certificate->names.count; i++) {
        const char *own = certificate->names.items[i];

        if (str_has_prefix(own, "*.") ? strcasecmp(own + 1, strchrnul(name, '.')) == 0
                                      : strcasecmp(own, name) == 0)
            return true;
    }
    return false;
}
