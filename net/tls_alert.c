/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/tls_alert.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <gnutls/gnutls.h>

#include "base/cleanup.h"

/* fleetd uses these two alerts only for this. */
#define ALERT_INSECURE   GNUTLS_A_INSUFFICIENT_SECURITY
#define ALERT_NO_CLUSTER GNUTLS_A_CERTIFICATE_UNOBTAINABLE

/* fleet's own alerts, from numbers that TLS has not assigned. Each names twice the time of the one before. */
#define ALERT_BUSY_FIRST 224
#define ALERT_BUSY_LAST  230
#define ALERT_NOT_LEADER 231
#define BUSY_MS_MIN      (TLS_BUSY_MS_MAX >> (ALERT_BUSY_LAST - ALERT_BUSY_FIRST))

static const struct {
    int alert;
    const char *text;
} texts[] = {
    {GNUTLS_A_CERTIFICATE_EXPIRED,
     "the other side says that this host's certificate or its CA has expired; or its clock is wrong"},
    {GNUTLS_A_UNKNOWN_CA,
     "the other side does not know the CA of this host's certificate: it belongs to another cluster"},
    {GNUTLS_A_CERTIFICATE_REQUIRED, "the other side requires a certificate of its cluster, and this host has "
                                    "none: it must join with a token"},
    {GNUTLS_A_ACCESS_DENIED, "the other side does not accept this kind of certificate"},
    {GNUTLS_A_BAD_CERTIFICATE,
     "the other side says that this host's certificate is damaged or not a fleet certificate"},
    {GNUTLS_A_DECRYPT_ERROR, "the other side says that a signature of this host is wrong"},
    {GNUTLS_A_NO_APPLICATION_PROTOCOL, "the other side does not offer this protocol: it has another version, "
                                       "or this is not fleetd's cluster port"},
    {GNUTLS_A_PROTOCOL_VERSION, "the other side does not use TLS 1.3"},
    {ALERT_INSECURE, "the other side does not use TLS, and this host requires it: insecure = true must be "
                     "set on all hosts of a "
                     "cluster or on none"},
    {ALERT_NO_CLUSTER, "the other side is in no cluster yet"},
    {ALERT_NOT_LEADER, "the other side does not lead"},
};

static void write_record(int alert, uint8_t ret[TLS_ALERT_RECORD_SIZE])
{
    /* The record: type alert, version "TLS 1.2" as in all records, a length of two bytes, level fatal, the
     * alert. */
    const uint8_t record[TLS_ALERT_RECORD_SIZE] = {21, 3, 3, 0, 2, GNUTLS_AL_FATAL, (uint8_t)alert};

    memcpy(ret, record, sizeof(record));
}

void tls_alert_record(enum tls_no_tls why, uint8_t ret[TLS_ALERT_RECORD_SIZE])
{
    write_record(why == TLS_NO_TLS_INSECURE ? ALERT_INSECURE : ALERT_NO_CLUSTER, ret);
}

void tls_alert_not_leader_record(uint8_t ret[TLS_ALERT_RECORD_SIZE])
{
    write_record(ALERT_NOT_LEADER, ret);
}

uint64_t tls_alert_busy_ms(int alert)
{
    if (alert == ALERT_NOT_LEADER)
        return TLS_NOT_LEADER_MS;
    if (alert < ALERT_BUSY_FIRST || alert > ALERT_BUSY_LAST)
        return 0;
    return (uint64_t)BUSY_MS_MIN << (alert - ALERT_BUSY_FIRST);
}

uint64_t tls_alert_busy_record(uint64_t ms, uint8_t ret[TLS_ALERT_RECORD_SIZE])
{
    int alert = ALERT_BUSY_FIRST;

    while (alert < ALERT_BUSY_LAST && tls_alert_busy_ms(alert) < ms)
        alert++;
    write_record(alert, ret);
    return tls_alert_busy_ms(alert);
}

int tls_alert_of_error(int r)
{
    switch (r) {
    case -EKEYEXPIRED: return GNUTLS_A_CERTIFICATE_EXPIRED;
    case -EKEYREJECTED: return GNUTLS_A_UNKNOWN_CA;
    case -EBADMSG: return GNUTLS_A_BAD_CERTIFICATE;
    case -EACCES: return GNUTLS_A_ACCESS_DENIED;
    default: return GNUTLS_A_INTERNAL_ERROR;
    }
}

void tls_alert_text(int alert, char *text, size_t size)
{
    const char *name;

    if (tls_alert_busy_ms(alert) >= BUSY_MS_MIN) {
        snprintf(text, size, "the other side is busy, because too many hosts connect at once");
        return;
    }
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        if (texts[i].alert == alert) {
            snprintf(text, size, "%s", texts[i].text);
            return;
        }
    name = gnutls_alert_get_name((gnutls_alert_description_t)alert);
    snprintf(text, size, "the other side closed the connection with TLS alert %d (%s)", alert,
             name != NULL ? name : "unknown");
}
