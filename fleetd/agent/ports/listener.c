/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/listener.h"

#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "fleetd/agent/cgroup_root.h"
#include "fleetd/agent/ports/port_probe.h"
#include "units/privacy.h"

#define TCP_LISTEN_STATE      0x0a
#define UDP_UNCONNECTED_STATE 0x07
#define ROOT_GROUP_ID         1 /* Old kernels name it for all sockets if the controller net_cls is in use. */
#define GROUP_DEPTH_MAX       16
#define REPLY_SIZE            32768

struct listening {
    uid_t uid;
    uint64_t group; /* The inode of its control group; 0: unknown. */
    unsigned port;
    bool is_loopback;
};

struct listenings {
    struct listening *items;
    size_t count, capacity;
};

static void add(struct listenings *found, struct listening listening)
{
    GROW(found->items, found->capacity, found->count + 1);
    found->items[found->count++] = listening;
}

/* ---- sockets ---- */

static bool is_loopback(const struct inet_diag_msg *reply)
{
    struct in6_addr address;

    memcpy(&address, reply->id.idiag_src, sizeof address);
    if (reply->idiag_family == AF_INET)
        return address.s6_addr[0] == IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(&address) ||
           (IN6_IS_ADDR_V4MAPPED(&address) && address.s6_addr[12] == IN_LOOPBACKNET);
}

static void add_reply(struct nlmsghdr *header, unsigned port, struct listenings *found)
{
    struct inet_diag_msg *reply = NLMSG_DATA(header);
    int left = (int)(header->nlmsg_len - NLMSG_LENGTH(sizeof *reply));
    uint64_t group = 0;

    for (struct rtattr *item = (struct rtattr *)(reply + 1); RTA_OK(item, left); item = RTA_NEXT(item, left))
        if (item->rta_type == INET_DIAG_CGROUP_ID && RTA_PAYLOAD(item) == sizeof group)
            memcpy(&group, RTA_DATA(item), sizeof group);
    if (port == 0 || ntohs(reply->id.idiag_sport) == port)
        add(found, (struct listening){reply->idiag_uid, group != ROOT_GROUP_ID ? group : 0,
                                      ntohs(reply->id.idiag_sport), is_loopback(reply)});
}

/* sock_diag(7). The port 0 stands for all. */
static bool ask_kernel(uint8_t family, uint8_t protocol, unsigned port, struct listenings *found)
{
    const struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } query = {
        {.nlmsg_len = sizeof query,
         .nlmsg_type = SOCK_DIAG_BY_FAMILY,
         .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
        {.sdiag_family = family,
         .sdiag_protocol = protocol,
         .idiag_states = 1u << (protocol == IPPROTO_TCP ? TCP_LISTEN_STATE : UDP_UNCONNECTED_STATE),
         .id.idiag_sport = htons((uint16_t)port)},
    };
    _cleanup_(closep) int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    _cleanup_(freep) struct nlmsghdr *buffer = xmalloc(REPLY_SIZE);
    ssize_t size;

    if (fd < 0 || send(fd, &query, sizeof query, 0) < 0)
        return false;
    while ((size = recv(fd, buffer, REPLY_SIZE, MSG_DONTWAIT)) > 0)
        for (struct nlmsghdr *header = buffer; NLMSG_OK(header, (size_t)size);
             header = NLMSG_NEXT(header, size)) {
            if (header->nlmsg_type != SOCK_DIAG_BY_FAMILY) /* The end, or an error. Both begin with a code. */
                return *(const int *)NLMSG_DATA(header) == 0;
            add_reply(header, port, found);
        }
    return false;
}

/* For a sandbox without AF_NETLINK. A line is "N: ADDRESS:PORT ADDRESS:PORT STATE QUEUES TIMER RETRIES UID
 * ...". Listening sockets come first, so the many connections of a busy host are not read. */
static bool read_table(const char *path, unsigned port, struct listenings *found)
{
    _cleanup_(fclosep) FILE *table = fopen(path, "re");
    char line[512], local[8], state[4], uid[12];

    if (table == NULL || fgets(line, sizeof line, table) == NULL)
        return false;
    while (fgets(line, sizeof line, table) != NULL &&
           sscanf(line, "%*s %*[^:]:%4s %*s %2s %*s %*s %*s %11s", local, state, uid) == 3 &&
           strtoul(state, NULL, 16) == TCP_LISTEN_STATE)
        if (strtoul(local, NULL, 16) == port)
            add(found, (struct listening){.uid = (uid_t)strtoul(uid, NULL, 10), .port = port});
    return true;
}

/* ---- control groups ---- */

struct group_search {
    const char *service;
    uint64_t group;
    bool is_roots;    /* The socket is. */
    bool is_strict;   /* Only the service's own group counts. */
    bool has_service; /* The service's group was seen. */
};

static bool is_container(const char *name)
{
    return (str_has_prefix(name, "libpod") || str_has_prefix(name, "docker")) &&
           !str_has_suffix(name, ".service") && !str_has_suffix(name, ".slice");
}

/* Whether root's processes in this group listen on behalf of services: systemd, and container engines. */
static bool is_manager(const char *name)
{
    return streq(name, "init.scope") || str_has_suffix(name, ".socket") || strstr(name, "docker") != NULL ||
           strstr(name, "podman") != NULL || strstr(name, "containerd") != NULL;
}

/* Whether the group is below 'name', and counts as the service's. Outside of these only slices
 * are searched, in which only root can make a group. */
static bool search_below(int parent, const char *name, bool is_inside, unsigned depth,
                         struct group_search *search)
{
    _cleanup_(closedirp) DIR *dir = depth < GROUP_DEPTH_MAX ? directory_open_at(parent, name, 0) : NULL;

    if (dir == NULL)
        return false;
    DIRECTORY_FOREACH (entry, dir) {
        const char *child = entry->d_name;
        /* systemd puts "_" before a name that could be one of the kernel's. */
        const bool is_service = streq(child + (child[0] == '_'), search->service),
                   is_agent = is_container(child) || (search->is_roots && is_manager(child)),
                   counts = is_inside || is_service || (is_agent && !search->is_strict);

        if (entry->d_type != DT_DIR)
            continue;
        search->has_service = search->has_service || is_service;
        if ((counts && entry->d_ino == search->group) ||
            ((counts || str_has_suffix(child, ".slice")) &&
             search_below(dirfd(dir), child, counts, depth + 1, search)))
            return true;
    }
    return false;
}

/* Returns NULL if the sandbox hides it. */
static char *own_service(void)
{
    _cleanup_(fclosep) FILE *file = fopen("/proc/self/cgroup", "re");
    _cleanup_(strlist_done) struct strlist parts = {0};
    char line[1024];

    while (file != NULL && fgets(line, sizeof line, file) != NULL)
        if (str_has_prefix(line, "0::")) {
            line[strcspn(line, "\n")] = '\0';
            strlist_add_split(&parts, line, '/');
        }
    for (size_t i = 0; i < parts.count; i++)
        if (str_has_suffix(parts.items[i], ".service"))
            return xstrdup(parts.items[i] + (parts.items[i][0] == '_'));
    return NULL;
}

static bool is_strangers(const struct listening *listening, const char *service)
{
    struct group_search search = {
        .service = service, .group = listening->group, .is_roots = listening->uid == 0};

    if (search.group != 0 && service != NULL && search_below(AT_FDCWD, cgroup_root(), false, 0, &search))
        return false;
    /* Without the group, the user decides. A service of root's may have become any user. */
    return search.has_service || (!search.is_roots && geteuid() != 0 && listening->uid != geteuid());
}

/* Without the socket's group, it may be that of a service that runs. */
static bool is_outside(const struct listening *listening, const char *service)
{
    struct group_search search = {.service = service, .group = listening->group, .is_strict = true};

    if (search_below(AT_FDCWD, cgroup_root(), false, 0, &search))
        return false;
    return listening->group != 0 || !search.has_service;
}

static enum listener find_listener(unsigned port, const char *service,
                                   bool (*is_foreign)(const struct listening *, const char *))
{
    struct listenings found = {0};
    const bool is_known =
        ask_kernel(AF_INET, IPPROTO_TCP, port, &found) || read_table("/proc/self/net/tcp", port, &found);
    enum listener result;

    if (!ask_kernel(AF_INET6, IPPROTO_TCP, port, &found))
        read_table("/proc/self/net/tcp6", port, &found);
    result = found.count == 0 && is_known ? LISTENER_NONE : LISTENER_OWN;
    for (size_t i = 0; i < found.count && result == LISTENER_OWN; i++)
        if (is_foreign(&found.items[i], service))
            result = LISTENER_STRANGER;
    free(found.items);
    return result;
}

enum listener port_listener(unsigned port, const char *service)
{
    _cleanup_(freep) char *own = service == NULL ? own_service() : NULL;

    return find_listener(port, service != NULL ? service : own, is_strangers);
}

enum listener port_listener_exactly(unsigned port, const char *service)
{
    return find_listener(port, service, is_outside);
}

/* A program that only sends datagrams, such as a logger, has a port of the kernel's choice. */
static unsigned find_other(const char *service, uint8_t protocol, const struct strlist *known)
{
    struct listenings found = {0};
    const unsigned offset = protocol == IPPROTO_UDP ? OPEN_PORT_UDP : 0;
    const struct client_ports clients =
        protocol == IPPROTO_UDP ? port_client_range() : (struct client_ports){0};
    unsigned port = 0;

    (void)ask_kernel(AF_INET, protocol, 0, &found);
    (void)ask_kernel(AF_INET6, protocol, 0, &found);
    for (const struct listening *item = found.items; item < found.items + found.count && port == 0; item++) {
        _cleanup_(freep) char *number = xasprintf("%u", item->port + offset);

        if (item->port >= clients.low && item->port <= clients.high)
            continue;
        if (item->group != 0 && !item->is_loopback && !strlist_has(known, number) &&
            !is_outside(item, service))
            port = item->port + offset;
    }
    free(found.items);
    return port;
}

unsigned port_find_other(const char *service, const struct strlist *known)
{
    return find_other(service, IPPROTO_TCP, known) ?: find_other(service, IPPROTO_UDP, known);
}
