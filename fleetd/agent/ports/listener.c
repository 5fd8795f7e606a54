/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/listener.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "fleetd/agent/cgroup_root.h"
#include "fleetd/agent/ports/socket_list.h"

#define GROUP_DEPTH_MAX 16

/* ---- sockets ---- */

static bool ask_kernel(uint8_t family, unsigned port, struct socket_list *found)
{
    return socket_list_ask(found, family, IPPROTO_TCP, 1u << TCP_LISTEN, port);
}

/* For a sandbox without AF_NETLINK. A line is "N: ADDRESS:PORT ADDRESS:PORT STATE QUEUES TIMER RETRIES UID
 * ...". Listening sockets come first, so the many connections of a busy host are not read. */
static bool read_table(const char *path, unsigned port, struct socket_list *found)
{
    _cleanup_(fclosep) FILE *table = fopen(path, "re");
    char line[512], local[8], state[4], uid[12];

    if (table == NULL || fgets(line, sizeof line, table) == NULL)
        return false;
    while (fgets(line, sizeof line, table) != NULL &&
           sscanf(line, "%*s %*[^:]:%4s %*s %2s %*s %*s %*s %11s", local, state, uid) == 3 &&
           strtoul(state, NULL, 16) == TCP_LISTEN)
        if (strtoul(local, NULL, 16) == port)
            socket_list_add(found, &(struct owned_socket){.uid = (uid_t)strtoul(uid, NULL, 10)});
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

static bool is_strangers(const struct owned_socket *listening, const char *service)
{
    struct group_search search = {
        .service = service, .group = listening->group, .is_roots = listening->uid == 0};

    if (search.group != 0 && service != NULL && search_below(AT_FDCWD, cgroup_root(), false, 0, &search))
        return false;
    /* Without the group, the user decides. A service of root's may have become any user. */
    return search.has_service || (!search.is_roots && geteuid() != 0 && listening->uid != geteuid());
}

/* Without the socket's group, it may be that of a service that runs. */
static bool is_outside(const struct owned_socket *listening, const char *service)
{
    struct group_search search = {.service = service, .group = listening->group, .is_strict = true};

    if (search_below(AT_FDCWD, cgroup_root(), false, 0, &search))
        return false;
    return listening->group != 0 || !search.has_service;
}

static enum listener find_listener(unsigned port, const char *service,
                                   bool (*is_foreign)(const struct owned_socket *, const char *))
{
    _cleanup_(socket_list_done) struct socket_list found = {0};
    const bool is_known = ask_kernel(AF_INET, port, &found) || read_table("/proc/self/net/tcp", port, &found);
    enum listener result;

    if (!ask_kernel(AF_INET6, port, &found))
        read_table("/proc/self/net/tcp6", port, &found);
    result = found.count == 0 && is_known ? LISTENER_NONE : LISTENER_OWN;
    for (size_t i = 0; i < found.count && result == LISTENER_OWN; i++)
        if (is_foreign(&found.items[i], service))
            result = LISTENER_STRANGER;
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
