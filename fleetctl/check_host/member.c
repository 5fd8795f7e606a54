/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/check_host/member.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <time.h>

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define DEFAULT_PORT "7390"
#define WAIT_S       5
#define ALPN_JOIN    "fleet-join/1" /* The one protocol that needs no certificate of the client. */

char *member_with_port(const char *address)
{
    const char *bracket = strrchr(address, ']'), *colon = strrchr(address, ':');

    if (colon == NULL || (bracket != NULL && colon < bracket))
        return xasprintf("%s:" DEFAULT_PORT, address);
    return xstrdup(address);
}

static void read_certificate(const gnutls_datum_t *der, struct member_facts *facts)
{
    gnutls_x509_crt_t certificate;
    struct pki_info info;

    if (pki_read(der->data, der->size, &info, NULL) < 0 || gnutls_x509_crt_init(&certificate) < 0)
        return;
    memcpy(facts->machine_id, info.name.id, sizeof facts->machine_id);
    facts->is_out_of_date = gnutls_x509_crt_import(certificate, der, GNUTLS_X509_FMT_DER) >= 0 &&
                            (time(NULL) < gnutls_x509_crt_get_activation_time(certificate) ||
                             time(NULL) > gnutls_x509_crt_get_expiration_time(certificate));
    gnutls_x509_crt_deinit(certificate);
}

static void shake_hands(int fd, struct member_facts *facts)
{
    const gnutls_datum_t protocol = {(unsigned char *)ALPN_JOIN, strlen(ALPN_JOIN)}, *chain;
    gnutls_certificate_credentials_t credentials;
    gnutls_session_t session;
    unsigned count;

    if (gnutls_certificate_allocate_credentials(&credentials) < 0)
        return;
    if (gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL) >= 0) {
        gnutls_transport_set_int(session, fd);
        gnutls_handshake_set_timeout(session, WAIT_S * 1000);
        if (gnutls_set_default_priority(session) >= 0 &&
            gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials) >= 0 &&
            gnutls_alpn_set_protocols(session, &protocol, 1, 0) >= 0 && gnutls_handshake(session) >= 0 &&
            (chain = gnutls_certificate_get_peers(session, &count)) != NULL)
            read_certificate(chain, facts);
        gnutls_deinit(session);
    }
    gnutls_certificate_free_credentials(credentials);
}

/* The caller owns the text. */
static char *ip_of(const struct sockaddr *address, socklen_t size)
{
    char ip[NI_MAXHOST] = "";

    getnameinfo(address, size, ip, sizeof ip, NULL, 0, NI_NUMERICHOST);
    return xstrdup(ip);
}

static int try_address(const struct addrinfo *found, struct member_facts *facts)
{
    _cleanup_(closep) int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    _cleanup_(freep) char *own_ip = NULL;
    const struct timeval wait = {.tv_sec = WAIT_S};
    struct sockaddr_storage own;
    socklen_t size = sizeof own;

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) < 0 ||
        connect(fd, found->ai_addr, found->ai_addrlen) < 0 ||
        getsockname(fd, (struct sockaddr *)&own, &size) < 0)
        return errno == EINPROGRESS ? -ETIMEDOUT : -errno;
    facts->ip = ip_of(found->ai_addr, found->ai_addrlen);
    own_ip = ip_of((struct sockaddr *)&own, size);
    facts->is_this_host = streq(own_ip, facts->ip) || str_has_prefix(facts->ip, "127.");
    shake_hands(fd, facts);
    return 0;
}

void member_try(const char *address, struct member_facts *ret)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    _cleanup_(freep) char *copy = member_with_port(address);
    char *host = copy, *port = strrchr(copy, ':');
    struct addrinfo *all;
    int r;

    *ret = (struct member_facts){.address = xstrdup(copy)};
    *port++ = '\0';
    if (host[0] == '[' && str_has_suffix(host, "]")) {
        port[-2] = '\0';
        host++;
    }
    r = getaddrinfo(host, port, &hints, &all);
    if (r != 0) {
        ret->error = xstrdup(gai_strerror(r));
        return;
    }
    for (const struct addrinfo *found = all; found != NULL && ret->ip == NULL; found = found->ai_next)
        r = try_address(found, ret);
    freeaddrinfo(all);
    if (r < 0)
        ret->error = xstrdup(strerror(-r));
}

void member_facts_done(struct member_facts *facts)
{
    free(facts->address);
    free(facts->error);
    free(facts->ip);
}
