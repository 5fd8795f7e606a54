/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/listeners.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/http/sockets.h"
#include "fleetd/http/tls_proxy.h"
#include "fleetd/journal/message_ids.h"

/* A TCP address of the configuration. */
struct tcp_place {
    const char *key; /* The option's name. */
    bool plain;      /* Without TLS, even if the cluster has an authority. */
    enum pki_role role;
    char *address; /* "": none. */
    int fd;
};

struct listeners {
    uv_loop_t *loop;
    struct http_server *server; /* NULL: it is being closed. */
    bool insecure;
    struct tls_proxy *tls_proxy;         /* For TCP with TLS; NULL: not needed yet. */
    struct tls_credentials *credentials; /* NULL: none yet. */
    void (*done)(void *data);
    void *done_data;
    struct strlist passed; /* The paths and addresses of the passed sockets. */

    char *path; /* The Unix socket of 'api_socket'; "": none, or a passed one. */
    int path_fd;
    dev_t path_device; /* Identify the socket's file. */
    ino_t path_inode;

    struct tcp_place api, http, metrics; /* 'api_listen', 'api_http_listen', 'metrics_listen'. */
};

struct listeners *listeners_new(uv_loop_t *loop, struct http_server *server, bool insecure)
{
    struct listeners *l = NEW0(struct listeners);

    l->loop = loop;
    l->server = server;
    l->insecure = insecure;
    l->path = xstrdup("");
    l->path_fd = -1;
    l->api = (struct tcp_place){
        .key = "api_listen", .plain = insecure, .role = PKI_ROLE_ADMIN, .address = xstrdup(""), .fd = -1};
    l->http = (struct tcp_place){.key = "api_http_listen", .plain = true, .address = xstrdup(""), .fd = -1};
    l->metrics = (struct tcp_place){
        .key = "metrics_listen", .plain = true, .role = PKI_ROLE_NONE, .address = xstrdup(""), .fd = -1};
    return l;
}

void listeners_end(struct listeners *l)
{
    l->server = NULL;
}

static void on_front_closed(void *data)
{
    struct listeners *l = data;
    void (*done)(void *) = l->done;
    void *done_data = l->done_data;

    tls_credentials_unref(l->credentials);
    strlist_done(&l->passed);
    free(l->path);
    free(l->api.address);
    free(l->http.address);
    free(l->metrics.address);
    free(l);
    done(done_data);
}

void listeners_close(struct listeners *l, void (*done)(void *data), void *data)
{
    l->server = NULL;
    l->done = done;
    l->done_data = data;
    if (l->tls_proxy != NULL)
        tls_proxy_close(l->tls_proxy, on_front_closed, l);
    else
        on_front_closed(l);
}

/* ---- TCP: with TLS through the proxy, without TLS directly ---- */

static void on_arrival(int fd, const struct peer *peer, void *data)
{
    struct listeners *l = data;

    if (l->server != NULL)
        http_server_adopt(l->server, fd, peer);
    else
        close(fd);
}

void listeners_set_credentials(struct listeners *l, struct tls_credentials *credentials)
{
    tls_credentials_unref(l->credentials);
    l->credentials = tls_credentials_ref(credentials);
    if (l->tls_proxy != NULL)
        tls_proxy_set_credentials(l->tls_proxy, credentials);
}

/* Owns 'fd', even on failure. */
static int tcp_add(struct listeners *l, int fd, bool plain, struct err *err)
{
    if (plain)
        return http_server_add(l->server, fd, err);
    if (l->tls_proxy == NULL) {
        l->tls_proxy = tls_proxy_new(l->loop, on_arrival, l);
        if (l->credentials != NULL)
            tls_proxy_set_credentials(l->tls_proxy, l->credentials);
    }
    tls_proxy_add(l->tls_proxy, fd);
    return 0;
}

/* ---- sockets from systemd ---- */

/* Returns the path or address of a socket; NULL if it is no socket, or of another family. */
static char *place_of(int fd, bool *ret_tcp)
{
    union {
        struct sockaddr any;
        struct sockaddr_un un;
        struct sockaddr_in in;
        struct sockaddr_in6 in6;
        struct sockaddr_storage storage;
    } addr = {0};
    socklen_t size = sizeof addr;
    char host[INET6_ADDRSTRLEN];

    if (getsockname(fd, &addr.any, &size) < 0)
        return NULL;
    *ret_tcp = addr.any.sa_family != AF_UNIX;
    switch (addr.any.sa_family) {
    case AF_UNIX:
        if (size <= offsetof(struct sockaddr_un, sun_path))
            return xstrdup("an unnamed Unix socket");
        return addr.un.sun_path[0] == '\0'
                   ? xasprintf("@%.*s", (int)(size - offsetof(struct sockaddr_un, sun_path) - 1),
                               addr.un.sun_path + 1)
                   : xstrndup(addr.un.sun_path, size - offsetof(struct sockaddr_un, sun_path));
    case AF_INET:
        inet_ntop(AF_INET, &addr.in.sin_addr, host, sizeof host);
        return xasprintf("%s:%u", host, ntohs(addr.in.sin_port));
    case AF_INET6:
        inet_ntop(AF_INET6, &addr.in6.sin6_addr, host, sizeof host);
        return xasprintf("[%s]:%u", host, ntohs(addr.in6.sin6_port));
    default: return NULL;
    }
}

static int take_passed(struct listeners *l, int fd, struct err *err)
{
    _cleanup_(closep) int owned = fd;
    _cleanup_(freep) char *place = NULL;
    bool tcp = false;
    int r;

    place = place_of(fd, &tcp);
    if (place == NULL)
        return err_set(err, -ENOTSOCK, "it is neither a Unix nor a TCP socket");
    if (tcp) {
        r = http_check_listening(fd, err);
        if (r >= 0)
            r = tcp_add(l, TAKE_FD(owned), l->insecure, err);
    } else {
        r = http_server_add(l->server, TAKE_FD(owned), err);
    }
    if (r < 0)
        return err_prefix(err, r, "%s", place);
    strlist_add(&l->passed, place);
    return 0;
}

static void log_left_out(const char *name, const char *why)
{
    _cleanup_(freep) char *reason = xasprintf("FLEET_REASON=%s", why);

    log_message(LOG_ERR, log_fields(MESSAGE_SOCKET_LEFT_OUT, reason),
                "The socket \"%s\" that systemd passed cannot serve the API and is ignored: %s", name, why);
}

void listeners_take_passed(struct listeners *l, int first, int count, char *const *names)
{
    for (int i = 0; i < count; i++) {
        struct err err = {0};
        int r = take_passed(l, first + i, &err);

        if (r < 0)
            log_left_out(names[i], err_text(&err, r));
        else
            log_info("The API listens on %s, from systemd's socket \"%s\"",
                     l->passed.items[l->passed.count - 1], names[i]);
    }
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat x, y;

    return streq(a, b) ||
           (stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

static bool is_passed(const struct listeners *l, const char *path)
{
    for (size_t i = 0; i < l->passed.count; i++)
        if (*l->passed.items[i] == '/' && is_same_file(l->passed.items[i], path))
            return true;
    return false;
}

/* ---- the Unix socket ---- */

/* Whether 'path' is the socket that this fleetd has bound. */
static bool is_ours(const struct listeners *l, const char *path)
{
    struct stat st;

    return l->path_fd >= 0 && stat(path, &st) == 0 && st.st_dev == l->path_device &&
           st.st_ino == l->path_inode;
}

static void remove_socket(struct listeners *l)
{
    if (l->path_fd < 0)
        return;
    http_server_remove(l->server, l->path_fd);
    if (is_ours(l, l->path))
        unlink(l->path);
    l->path_fd = -1;
}

static int add_socket(struct listeners *l, const char *path, gid_t group, bool others, struct err *err)
{
    struct stat st;
    int r, fd = http_listen_unix(path, group, others, err);

    if (fd < 0)
        return fd;
    r = lstat(path, &st) < 0 ? err_set(err, -errno, "%s: %m", path) : 0;
    if (r < 0) {
        close(fd);
        return r;
    }
    r = http_server_add(l->server, fd, err);
    if (r < 0)
        return r;
    remove_socket(l);
    l->path_fd = fd;
    l->path_device = st.st_dev;
    l->path_inode = st.st_ino;
    return 0;
}

int listeners_set_socket(struct listeners *l, const char *path, gid_t group, bool others, struct err *err)
{
    bool none = *path == '\0' || is_passed(l, path);
    int r = 0;

    if (none)
        remove_socket(l);
    else if (is_ours(l, path))
        /* Without a group, root's group replaces the old one. */
        r = http_unix_set_access(path, group != HTTP_NO_GROUP ? group : getegid(), others, err);
    else
        r = add_socket(l, path, group, others, err);
    if (r < 0)
        return err_prefix(err, r, "api_socket");
    http_server_set_others(l->server, others);
    free(l->path);
    l->path = xstrdup(none ? "" : path);
    return 0;
}

int listeners_open_for_units(struct listeners *l, const char *path, struct err *err)
{
    const int fd = http_listen_unix(path, HTTP_NO_GROUP, true, err);
    const int r = fd < 0 ? fd : http_server_add(l->server, fd, err);

    if (r >= 0)
        http_server_set_role(l->server, fd, PKI_ROLE_NONE);
    return r;
}

/* ---- TCP ---- */

static int place_open(struct listeners *l, const struct tcp_place *place, const char *address,
                      struct err *err)
{
    int r, fd = listen_tcp(address, err);

    if (fd < 0)
        return fd;
    r = tcp_add(l, fd, place->plain, err);
    return r < 0 ? r : fd;
}

static void place_close(struct listeners *l, struct tcp_place *place)
{
    if (place->fd >= 0 && place->plain)
        http_server_remove(l->server, place->fd);
    else if (place->fd >= 0)
        tls_proxy_remove(l->tls_proxy, place->fd);
    place->fd = -1;
}

/* Opens the new address, and closes the old one. If the old one is in the way (0.0.0.0 and an address of
 * this host), it is closed first, and opened again if the new one still fails. */
static int place_move(struct listeners *l, struct tcp_place *place, const char *address, struct err *err)
{
    int fd = place_open(l, place, address, err);

    if (fd == -EADDRINUSE && place->fd >= 0) {
        place_close(l, place);
        fd = place_open(l, place, address, err);
        if (fd < 0) {
            place->fd = place_open(l, place, place->address, NULL);
            if (place->fd < 0)
                log_error("The API cannot listen on its previous address %s again, and is unavailable there",
                          place->address);
            return fd;
        }
    }
    if (fd < 0)
        return fd;
    place_close(l, place);
    place->fd = fd;
    return 0;
}

static int set_place(struct listeners *l, struct tcp_place *place, const char *address, struct err *err)
{
    int r = 0;

    if (*address == '\0')
        place_close(l, place);
    else if (place->fd < 0 || !streq(address, place->address))
        r = place_move(l, place, address, err);
    if (r < 0)
        return err_prefix(err, r, "%s", place->key);
    free(place->address);
    place->address = xstrdup(address);
    if (place->fd >= 0 && place->plain)
        http_server_set_role(l->server, place->fd, place->role);
    return 0;
}

int listeners_set_address(struct listeners *l, const char *address, struct err *err)
{
    return set_place(l, &l->api, address, err);
}

static bool is_loopback(const char *address)
{
    return str_has_prefix(address, "127.") || str_has_prefix(address, "[::1]:");
}

int listeners_set_http(struct listeners *l, const char *address, enum pki_role role, struct err *err)
{
    bool is_new = !streq(address, l->http.address) || role != l->http.role;
    int r;

    l->http.role = role;
    r = set_place(l, &l->http, address, err);
    if (r >= 0 && is_new && *address != '\0' && !is_loopback(address))
        log_warn("api_http_listen = %s: every client that reaches this address has the role %s, and the "
                 "traffic is not encrypted; use 127.0.0.1 to allow only this host",
                 address, pki_role_name(role));
    return r;
}

int listeners_set_metrics(struct listeners *l, const char *address, struct err *err)
{
    return set_place(l, &l->metrics, address, err);
}

/* ---- questions ---- */

void listeners_each(const struct listeners *l, void (*each)(const char *place, void *data), void *data)
{
    for (size_t i = 0; i < l->passed.count; i++)
        each(l->passed.items[i], data);
    if (l->path_fd >= 0)
        each(l->path, data);
    if (l->api.fd >= 0)
        each(l->api.address, data);
    if (l->http.fd >= 0)
        each(l->http.address, data);
}
