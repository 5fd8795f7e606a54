/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/journal_streams.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>

#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/unix_diag.h>
#include <netinet/tcp.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"

#define PAUSE_MS 2 /* Between two looks. */
/* The kernel makes a long list in several steps. If a socket is closed meanwhile, another one may be left
 * out. So what is unread comes from several lists. */
#define LISTS      2u
#define ANSWER_MAX 32768u
#define SYNC_S     2u /* A disk may be slow. */

/* A connection to journald whose other end is closed, and which journald has not closed yet. */
struct connection {
    uint64_t cookie; /* The kernel gives each socket another one. */
    uint32_t inode;
};

struct unread {
    struct connection *items;
    size_t count, capacity;
};

struct look {
    const char *directory, *identifier;
    char *path;       /* Of the socket. */
    dev_t device;     /* Of all sockets. */
    uint32_t own;     /* The inode of our own connection. */
    bool is_accepted; /* journald has accepted it, and so all earlier ones. */
    struct unread unread;
};

static void take_socket(struct look *look, const struct nlmsghdr *header)
{
    const struct unix_diag_msg *socket = NLMSG_DATA(header);
    struct rtattr *attribute = (struct rtattr *)(socket + 1);
    int size = (int)NLMSG_PAYLOAD(header, sizeof *socket);
    bool is_journald = false;
    uint32_t peer = 0; /* A socket that no process has open any more has no inode. */

    for (; RTA_OK(attribute, size); attribute = RTA_NEXT(attribute, size))
        if (attribute->rta_type == UNIX_DIAG_PEER)
            memcpy(&peer, RTA_DATA(attribute), sizeof peer);
        else if (attribute->rta_type == UNIX_DIAG_NAME)
            is_journald = RTA_PAYLOAD(attribute) >= strlen(look->path) &&
                          strncmp(RTA_DATA(attribute), look->path, RTA_PAYLOAD(attribute)) == 0;
    if (socket->udiag_ino == look->own)
        look->is_accepted = peer != 0;
    if (!is_journald || peer != 0)
        return;
    GROW(look->unread.items, look->unread.capacity, look->unread.count + 1);
    look->unread.items[look->unread.count++] = (struct connection){
        (uint64_t)socket->udiag_cookie[1] << 32 | socket->udiag_cookie[0], socket->udiag_ino};
}

static int ask(int netlink)
{
    struct {
        struct nlmsghdr header;
        struct unix_diag_req body;
    } request = {
        .header = {.nlmsg_len = sizeof request,
                   .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                   .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
        .body = {.sdiag_family = AF_UNIX,
                 .udiag_states = 1u << TCP_ESTABLISHED,
                 .udiag_show = UDIAG_SHOW_NAME | UDIAG_SHOW_PEER},
    };

    return send(netlink, &request, sizeof request, 0) < 0 ? -errno : 0;
}

/* Reads the list of all connected sockets of the host. */
static int look_around(int netlink, struct look *look)
{
    _Alignas(struct nlmsghdr) char answer[ANSWER_MAX];
    int r = ask(netlink);

    look->unread.count = 0;
    while (r >= 0) {
        const ssize_t size = recv(netlink, answer, sizeof answer, 0);
        unsigned left = size > 0 ? (unsigned)size : 0;

        if (size <= 0)
            return size < 0 ? -errno : -ENOTSUP;
        for (const struct nlmsghdr *header = (const struct nlmsghdr *)answer; NLMSG_OK(header, left);
             header = NLMSG_NEXT(header, left)) {
            if (header->nlmsg_type == NLMSG_DONE)
                return 0;
            if (header->nlmsg_type == NLMSG_ERROR)
                return -ENOTSUP;
            take_socket(look, header);
        }
    }
    return r;
}

static void add_all(struct unread *to, const struct unread *from)
{
    GROW(to->items, to->capacity, to->count + from->count);
    for (size_t i = 0; i < from->count; i++)
        to->items[to->count++] = from->items[i];
}

static bool has(const struct unread *unread, uint64_t cookie)
{
    for (size_t i = 0; i < unread->count; i++)
        if (unread->items[i].cookie == cookie)
            return true;
    return false;
}

/* Whether the connection is certainly that of another service, which may have written so much that journald
 * reads it for minutes. journald notes for itself whose each connection is. If a version of systemd has no
 * such note, or another form of it, the other service is awaited, too. */
static bool is_of_another(const struct look *look, const struct connection *connection)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@:";
    static const char key[] = "IDENTIFIER=";
    _cleanup_(freep) char *path = xasprintf("%s/streams/%lu:%lu", look->directory,
                                            (unsigned long)look->device, (unsigned long)connection->inode);
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    char line[1024];

    if (look->identifier[strspn(look->identifier, plain)] != '\0') /* It would be escaped there. */
        return false;
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (str_has_prefix(line, key)) {
            line[strcspn(line, "\n")] = '\0';
            return !streq(line + strlen(key), look->identifier);
        }
    return false;
}

/* Removes the connections that journald has closed since, and those of other services. */
static void remove_read(struct unread *unread, const struct look *look)
{
    size_t kept = 0;

    for (size_t i = 0; i < unread->count; i++)
        if (has(&look->unread, unread->items[i].cookie) && !is_of_another(look, &unread->items[i]))
            unread->items[kept++] = unread->items[i];
    unread->count = kept;
}

/* journald may refuse a connection: it accepts it, and closes it at once. */
static bool is_refused(int own)
{
    struct pollfd fd = {.fd = own};

    return poll(&fd, 1, PAUSE_MS) > 0;
}

static int wait_until_accepted(int netlink, int own, struct look *look, uint64_t until_ms)
{
    int r = look_around(netlink, look);

    while (r >= 0 && !look->is_accepted && !is_refused(own))
        r = now_ms() < until_ms ? look_around(netlink, look) : -EAGAIN;
    return r;
}

static int wait_until_read(int netlink, struct look *look, uint64_t until_ms)
{
    struct unread unread = {0};
    int r = 0;

    for (unsigned i = 0; i < LISTS && r >= 0; i++) {
        r = look_around(netlink, look);
        add_all(&unread, &look->unread);
    }
    remove_read(&unread, look);
    while (r >= 0 && unread.count > 0) {
        poll(NULL, 0, PAUSE_MS);
        r = now_ms() < until_ms ? look_around(netlink, look) : -EAGAIN;
        remove_read(&unread, look);
    }
    free(unread.items);
    return r;
}

/* Returns a connection that carries nothing, and leaves no trace. journald accepts connections one after the
 * other. */
static int connect_to_journald(struct look *look)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct stat st;

    snprintf(address.sun_path, sizeof address.sun_path, "%s", look->path);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0 || fstat(fd, &st) < 0)
        return -errno;
    look->own = (uint32_t)st.st_ino;
    look->device = st.st_dev;
    return TAKE_FD(fd);
}

int journal_streams_wait(const char *directory, const char *identifier, uint64_t until_ms)
{
    _cleanup_(freep) char *path = xasprintf("%s/stdout", directory);
    struct look look = {.directory = directory, .identifier = identifier, .path = path};
    _cleanup_(closep) int netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    _cleanup_(closep) int own = netlink < 0 ? -errno : connect_to_journald(&look);
    int r = own < 0 ? own : wait_until_accepted(netlink, own, &look, until_ms);

    if (r >= 0)
        r = wait_until_read(netlink, &look, until_ms);
    free(look.unread.items);
    return r;
}

/* Has journald store everything that it has received, as "journalctl --sync" does. It answers when it has
 * nothing left to read: not while any service writes all the time. */
static int synchronize(void)
{
    /* One call by varlink: an object of JSON and a NUL each way. */
    static const char request[] = "{\"method\":\"io.systemd.Journal.Synchronize\"}";
    const struct sockaddr_un address = {.sun_family = AF_UNIX,
                                        .sun_path = "/run/systemd/journal/io.systemd.journal"};
    const struct timeval timeout = {.tv_sec = SYNC_S};
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char answer[256];
    ssize_t size;

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) < 0 ||
        connect(fd, (const struct sockaddr *)&address, sizeof address) < 0 ||
        send(fd, request, sizeof request, MSG_NOSIGNAL) < 0)
        return -errno;
    do {
        size = recv(fd, answer, sizeof answer, 0);
        if (size <= 0)
            return size < 0 ? -errno : -ECONNRESET;
    } while (memchr(answer, '\0', (size_t)size) == NULL);
    return 0;
}

int journal_sync(const char *identifier)
{
    const int r = journal_streams_wait(JOURNAL_DIRECTORY, identifier, now_ms() + SYNC_S * 1000);

    return r == 0 || r == -EAGAIN ? r : synchronize();
}
