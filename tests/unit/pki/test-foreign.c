/* SPDX-License-Identifier: Apache-2.0 */
/* The leader reads the certificates in credentials, and a unit on any machine may have written them. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "pki/foreign.h"
#include "pki/private.h"
#include "tests/unit/support/pki-forge.h"

#define KIB ((size_t)1024)

static void add_pem(struct strbuf *text, const char *label, const void *der, size_t size)
{
    const gnutls_datum_t datum = pki_datum(der, size);
    gnutls_datum_t pem;

    assert_int_equal(gnutls_pem_base64_encode2(label, &datum, &pem), 0);
    strbuf_add_bytes(text, pem.data, pem.size);
    gnutls_free(pem.data);
}

/* 'padding' is the size of an extension without a meaning. */
static void add_certificate(struct strbuf *text, const struct pki_key *key, const char *name, size_t padding)
{
    _cleanup_(certificate_freep) gnutls_x509_crt_t certificate = NULL;
    _cleanup_(freep) void *zeros = xcalloc(1, padding);
    gnutls_datum_t der;

    assert_int_equal(gnutls_x509_crt_init(&certificate), 0);
    gnutls_x509_crt_set_version(certificate, 3);
    gnutls_x509_crt_set_serial(certificate, "\1", 1);
    gnutls_x509_crt_set_activation_time(certificate, 946684800);
    gnutls_x509_crt_set_expiration_time(certificate, 2000000000);
    gnutls_x509_crt_set_dn(certificate, "CN=site", NULL);
    gnutls_x509_crt_set_key(certificate, key->key);
    gnutls_x509_crt_set_subject_alt_name(certificate, GNUTLS_SAN_DNSNAME, name, strlen(name),
                                         GNUTLS_FSAN_SET);
    gnutls_x509_crt_set_extension_by_oid(certificate, "1.2.3.4.5", zeros, padding, 0);
    assert_int_equal(gnutls_x509_crt_sign2(certificate, certificate, key->key, GNUTLS_DIG_SHA512, 0), 0);
    assert_int_equal(gnutls_x509_crt_export2(certificate, GNUTLS_X509_FMT_DER, &der), 0);
    add_pem(text, "CERTIFICATE", der.data, der.size);
    gnutls_free(der.data);
}

static void add_key(struct strbuf *text, const struct pki_key *key, bool as_pkcs8)
{
    gnutls_datum_t pem;
    const int r = as_pkcs8 ? gnutls_x509_privkey_export2_pkcs8(key->key, GNUTLS_X509_FMT_PEM, NULL,
                                                               GNUTLS_PKCS_PLAIN, &pem)
                           : gnutls_x509_privkey_export2(key->key, GNUTLS_X509_FMT_PEM, &pem);

    assert_int_equal(r, 0);
    strbuf_add_bytes(text, pem.data, pem.size);
    gnutls_free(pem.data);
}

/* Empties the text. */
static bool has_key(struct strbuf *text)
{
    _cleanup_(foreign_certificate_done) struct foreign_certificate certificate = {0};

    assert_true(foreign_certificate_read(text->text, text->size, &certificate));
    strbuf_done(text);
    return certificate.has_key;
}

static void test_only_its_own_key_counts(void **state)
{
    static const struct {
        gnutls_pk_algorithm_t algorithm;
        unsigned bits;
    } kinds[] = {{GNUTLS_PK_ECDSA, 256}, {GNUTLS_PK_ECDSA, 384}, {GNUTLS_PK_RSA, 1024}};

    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        _cleanup_(pki_key_freep) struct pki_key *own = forge_key(kinds[i].algorithm, kinds[i].bits),
                                                *other = forge_key(kinds[i].algorithm, kinds[i].bits);
        struct strbuf text = {0};

        add_certificate(&text, own, "a.test", 1);
        assert_false(has_key(&text));
        for (unsigned as_pkcs8 = 0; as_pkcs8 < 2; as_pkcs8++) {
            add_key(&text, own, as_pkcs8);
            add_certificate(&text, own, "a.test", 1);
            assert_true(has_key(&text));
            add_certificate(&text, own, "a.test", 1);
            add_certificate(&text, other, "ca.test", 1);
            add_key(&text, own, as_pkcs8);
            assert_true(has_key(&text));
            add_certificate(&text, own, "a.test", 1);
            add_key(&text, other, as_pkcs8);
            assert_false(has_key(&text));
        }
    }
}

static void test_a_key_without_its_public_part_counts(void **state)
{
    _cleanup_(pki_key_freep) struct pki_key *edwards = forge_key(GNUTLS_PK_EDDSA_ED25519, 256),
                                            *key = forge_key(GNUTLS_PK_ECDSA, 256);
    /* RFC 5915: the version, the secret number and the curve. */
    static const char bare[] = "\x30\x31\x02\x01\x01\x04\x20"
                               "thirty-two bytes of a secret key"
                               "\xa0\x0a\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
    struct strbuf text = {0};

    add_certificate(&text, edwards, "a.test", 1);
    add_key(&text, edwards, true);
    assert_true(has_key(&text));
    add_certificate(&text, key, "a.test", 1);
    add_pem(&text, "EC PRIVATE KEY", bare, sizeof bare - 1);
    assert_true(has_key(&text));
}

/* Puts the header of a DER element before the content. All sizes here take two bytes. */
static void add_element(struct strbuf *der, uint8_t tag, struct strbuf *content)
{
    strbuf_add_bytes(der, (uint8_t[]){tag, 0x82, content->size >> 8, content->size & 0xff}, 4);
    strbuf_add_bytes(der, content->text, content->size);
    strbuf_done(content);
}

static void add_integer(struct strbuf *der, size_t size)
{
    struct strbuf content = {0};

    while (content.size < size)
        strbuf_add_bytes(&content, "\x55", 1);
    add_element(der, 0x02, &content);
}

/* PKCS #8 leaves out the public part of a DSA key, so an import computes it. */
static void add_dsa_key(struct strbuf *text, size_t size)
{
    struct strbuf numbers = {0}, algorithm = {0}, secret = {0}, info = {0}, der = {0};

    add_integer(&numbers, size);
    add_integer(&numbers, size);
    strbuf_add_bytes(&numbers, "\x02\x01\x03", 3);
    strbuf_add_bytes(&algorithm, "\x06\x07\x2a\x86\x48\xce\x38\x04\x01", 9);
    add_element(&algorithm, 0x30, &numbers);
    add_integer(&secret, size);
    strbuf_add_bytes(&info, "\x02\x01\x00", 3);
    add_element(&info, 0x30, &algorithm);
    add_element(&info, 0x04, &secret);
    add_element(&der, 0x30, &info);
    add_pem(text, "PRIVATE KEY", der.text, der.size);
    strbuf_done(&der);
}

/* The import of this key takes several seconds. */
static void test_no_key_is_imported(void **state)
{
    _cleanup_(pki_key_freep) struct pki_key *key = forge_key(GNUTLS_PK_ECDSA, 256);
    struct strbuf text = {0};
    clock_t begin;

    add_certificate(&text, key, "a.test", 1);
    add_dsa_key(&text, 4 * KIB);
    begin = clock();
    assert_false(has_key(&text));
    assert_in_range((clock() - begin) / (CLOCKS_PER_SEC / 1000), 0, 500);
}

static void test_a_huge_certificate_is_not_parsed(void **state)
{
    _cleanup_(pki_key_freep) struct pki_key *key = forge_key(GNUTLS_PK_ECDSA, 256);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct foreign_certificate certificate;

    add_certificate(&text, key, "a.test", 32 * KIB);
    assert_false(foreign_certificate_read(text.text, text.size, &certificate));
}

static void test_names(void **state)
{
    static const struct {
        const char *own, *asked;
        bool covers;
    } cases[] = {
        {"A.test", "a.test", true},        {"a.test", "b.a.test", false},
        {"*.a.test", "b.a.test", true},    {"*.a.test", "a.test", false},
        {"*.a.test", "c.b.a.test", false}, {"*.a.test", "*.a.test", true},
        {"a.test", "A.TEST", true},        {"*", "a", false},
    };
    _cleanup_(pki_key_freep) struct pki_key *key = forge_key(GNUTLS_PK_ECDSA, 256);

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(foreign_certificate_done) struct foreign_certificate certificate = {0};
        _cleanup_(strbuf_done) struct strbuf text = {0};

        add_certificate(&text, key, cases[i].own, 1);
        assert_true(foreign_certificate_read(text.text, text.size, &certificate));
        assert_int_equal(foreign_certificate_covers(&certificate, cases[i].asked), cases[i].covers);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_its_own_key_counts),
        cmocka_unit_test(test_a_key_without_its_public_part_counts),
        cmocka_unit_test(test_no_key_is_imported),
        cmocka_unit_test(test_a_huge_certificate_is_not_parsed),
        cmocka_unit_test(test_names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
