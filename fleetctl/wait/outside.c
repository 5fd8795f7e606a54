/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/outside.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/network.h"
#include "base/times.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/output.h"
#include "protocol/url_probe.h"
#include "units/publish.h"

#define WAIT_MS      3500u /* The kernel sends a lost SYN again after one second, and after three. */
#define ATTEMPTS_MAX ((size_t)URL_ENTRY_HOSTS_MAX * OUTSIDE_PORTS_MAX)

static size_t add_port(unsigned ports[OUTSIDE_PORTS_MAX], size_t count, unsigned port)
{
    for (size_t i = 0; i < count; i++)
        if (ports[i] == port)
            return count;
    if (count < OUTSIDE_PORTS_MAX)
        ports[count++] = port;
    return count;
}

/* A site with HTTPS needs port 80, too: for the challenge of its certificate, and for the redirect. */
size_t outside_ports(const struct strlist *urls, unsigned ports[OUTSIDE_PORTS_MAX])
{
    size_t count = 0;

    if (urls->count == 0)
        return add_port(ports, add_port(ports, 0, 80), 443);
    for (size_t i = 0; i < urls->count; i++) {
        const char *url = urls->items[i];

        if (str_has_prefix(url, PUBLISH_TCP_PREFIX))
            count = add_port(ports, count, (unsigned)strtoul(strrchr(url, ':') + 1, NULL, 10));
        else
            count = add_port(ports, count, 80);
        if (str_has_prefix(url, "https:"))
            count = add_port(ports, count, 443);
    }
    return count;
}

static void add_once(struct strlist *list, char *text)
{
    if (!strlist_has(list, text))
        strlist_add(list, text);
    free(text);
}

char *outside_describe(const struct outside_attempt *attempts, size_t count, const struct strlist *urls)
{
    _cleanup_(strlist_done) struct strlist hosts = {0}, ports = {0};
    _cleanup_(freep) char *host_names = NULL, *port_names = NULL;
    const struct outside_attempt *first = NULL;
    struct strbuf text = {0};

    for (size_t i = 0; i < count; i++) {
        if (attempts[i].error == 0)
            continue;
        first = first ?: &attempts[i];
        add_once(&hosts, xasprintf("%s (%s)", attempts[i].hostname, attempts[i].address));
        add_once(&ports, xasprintf("%u", attempts[i].port));
    }
    if (first == NULL)
        return NULL;
    host_names = strlist_join(&hosts, ", ");
    port_names = strlist_join(&ports, ", ");
    strbuf_addf(&text,
                "visitors may not reach %s%s: this computer cannot connect to %s: %s. Allow TCP port%s %s "
                "from everywhere, in your provider's firewall and in the hosts' own",
                urls->count > 0 ? urls->items[0] : "the proxies", urls->count > 1 ? " and other URLs" : "",
                host_names, strerror(first->error), ports.count > 1 ? "s" : "", port_names);
    if (network_address_is_private(first->address))
        strbuf_addf(&text,
                    ". %s is private: if visitors use another address, run fleetctl setup root@ADDRESS",
                    first->address);
    return strbuf_take(&text);
}

/* Returns the socket that is connecting, or a negative errno. */
static int begin(const struct outside_attempt *attempt)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    _cleanup_(freep) char *port = xasprintf("%u", attempt->port);
    _cleanup_(closep) int fd = -1;
    struct addrinfo *found;
    int r = 0;

    if (getaddrinfo(attempt->address, port, &hints, &found) != 0)
        return -EINVAL;
    fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || (connect(fd, found->ai_addr, found->ai_addrlen) < 0 && errno != EINPROGRESS))
        r = -errno;
    freeaddrinfo(found);
    return r < 0 ? r : TAKE_FD(fd);
}

/* The sockets connect side by side, so it costs nothing to wait for them in turn. */
static void try_all(struct outside_attempt *attempts, size_t count)
{
    const uint64_t end_ms = now_ms() + WAIT_MS;
    int sockets[ATTEMPTS_MAX];

    for (size_t i = 0; i < count; i++)
        sockets[i] = begin(&attempts[i]);
    for (size_t i = 0; i < count; i++) {
        const int left_ms = (int)(end_ms - MIN(end_ms, now_ms()));
        socklen_t size = sizeof attempts[i].error;

        attempts[i].error = sockets[i] < 0 ? -sockets[i] : ETIMEDOUT;
        if (sockets[i] < 0)
            continue;
        if (poll(&(struct pollfd){.fd = sockets[i], .events = POLLOUT}, 1, left_ms) > 0)
            getsockopt(sockets[i], SOL_SOCKET, SO_ERROR, &attempts[i].error, &size);
        close(sockets[i]);
    }
}

void outside_done(struct outside *outside)
{
    json_decref(outside->entry_hosts);
    strlist_done(&outside->urls);
}

void outside_add(struct outside *outside, const json_t *routes, const char *url)
{
    json_decref(outside->entry_hosts);
    outside->entry_hosts = json_incref(json_object_get(routes, "entryHosts"));
    if (url != NULL)
        strlist_add(&outside->urls, url);
}

void outside_look(const struct outside *outside)
{
    const struct strlist *urls = &outside->urls;
    struct outside_attempt attempts[ATTEMPTS_MAX];
    unsigned ports[OUTSIDE_PORTS_MAX];
    const size_t port_count = outside_ports(urls, ports);
    _cleanup_(freep) char *warning = NULL;
    size_t count = 0;

    JSON_FOREACH (host, outside->entry_hosts) {
        const char *address = ctl_api_text(host, "address");

        /* The cluster must not direct this computer to its own services, or to those of its link. */
        if (network_address_scope(address) != ADDRESS_HOST)
            continue;
        for (size_t i = 0; i < port_count && count < ATTEMPTS_MAX; i++)
            attempts[count++] =
                (struct outside_attempt){ctl_api_text(host, "hostname"), address, ports[i], 0};
    }
    fflush(stdout);
    try_all(attempts, count);
    warning = outside_describe(attempts, count, urls);
    if (warning != NULL)
        print_warning("%s", warning);
}
