/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/contacts/namespaces.h"

#include <errno.h>
#include <inttypes.h>
#include <net/route.h>
#include <sys/stat.h>

#include <systemd/sd-login.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/str.h"
#include "fleetd/agent/cgroup_root.h"

#define PREFIX_MIN 8u /* A shorter one stands for a default route, as that of a VPN. */

FILE *namespace_open(const struct net_namespace *namespace, const char *table)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%d/net/%s", (int)namespace->pid, table);

    return fopen(path, "re");
}

static void add_subnet(struct net_namespace *namespace, const struct subnet *subnet, const char *flags)
{
    if ((strtoul(flags, NULL, 16) & RTF_GATEWAY) != 0 || subnet->network.prefix < PREFIX_MIN)
        return;
    GROW(namespace->subnets, namespace->subnet_capacity, namespace->subnet_count + 1);
    namespace->subnets[namespace->subnet_count++] = *subnet;
}

/* A line is "INTERFACE DESTINATION GATEWAY FLAGS REFERENCES USE METRIC MASK ...", with addresses as numbers
 * in the host's byte order. */
static void read_ipv4_subnets(struct net_namespace *namespace)
{
    _cleanup_(fclosep) FILE *table = namespace_open(namespace, "route");
    char line[256], first[9], flags[5], mask[9];
    struct subnet subnet = {.network.family = AF_INET};

    while (table != NULL && fgets(line, sizeof line, table) != NULL) {
        uint32_t bytes;

        if (sscanf(line, "%15s %8[0-9A-F] %*s %4s %*s %*s %*s %8s", subnet.interface, first, flags, mask) !=
            4)
            continue;
        bytes = (uint32_t)strtoul(first, NULL, 16);
        memcpy(subnet.network.bytes, &bytes, sizeof bytes);
        subnet.network.prefix = (unsigned)__builtin_popcountl(strtoul(mask, NULL, 16));
        add_subnet(namespace, &subnet, flags);
    }
}

/* A line is "DESTINATION PREFIX SOURCE PREFIX GATEWAY METRIC REFERENCES USE FLAGS INTERFACE". Each interface
 * has the same link-local and multicast routes. */
static void read_ipv6_subnets(struct net_namespace *namespace)
{
    _cleanup_(fclosep) FILE *table = namespace_open(namespace, "ipv6_route");
    char line[256], first[33], prefix[3], flags[9];
    struct subnet subnet = {.network.family = AF_INET6};

    while (table != NULL && fgets(line, sizeof line, table) != NULL) {
        _cleanup_(freep) char *address = NULL;

        if (sscanf(line, "%32s %2s %*s %*s %*s %*s %*s %*s %8s %15s", first, prefix, flags,
                   subnet.interface) != 4 ||
            strlen(first) != 2 * sizeof subnet.network.bytes)
            continue;
        for (size_t i = 0; i < sizeof subnet.network.bytes; i++)
            subnet.network.bytes[i] =
                (uint8_t)strtoul((char[]){first[2 * i], first[2 * i + 1], '\0'}, NULL, 16);
        subnet.network.prefix = (unsigned)strtoul(prefix, NULL, 16);
        address = network_address(&subnet.network, 0);
        if (network_address_scope(address) == ADDRESS_HOST)
            add_subnet(namespace, &subnet, flags);
    }
}

static void read_subnets(struct net_namespace *namespace)
{
    read_ipv4_subnets(namespace);
    read_ipv6_subnets(namespace);
}

/* In "snmp", a line of names such as "Tcp: ... OutSegs ..." comes before that of their values. */
bool namespace_has_sent(const struct net_namespace *namespace)
{
    _cleanup_(fclosep) FILE *table = namespace_open(namespace, "snmp");
    _cleanup_(fclosep) FILE *table6 = namespace_open(namespace, "snmp6");
    char line[2048], count[21];

    while (table != NULL && fgets(line, sizeof line, table) != NULL)
        if ((sscanf(line, "Tcp: %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %20[0-9]", count) == 1 ||
             sscanf(line, "Udp: %*s %*s %*s %20[0-9]", count) == 1) &&
            !streq(count, "0"))
            return true;
    while (table6 != NULL && fgets(line, sizeof line, table6) != NULL)
        if (sscanf(line, "Udp6OutDatagrams %20[0-9]", count) == 1)
            return !streq(count, "0");
    return false;
}

const struct subnet *namespace_subnet_of(const struct net_namespace *namespace, const char *address)
{
    const struct subnet *best = NULL;

    for (size_t i = 0; i < namespace->subnet_count; i++) {
        const struct subnet *subnet = &namespace->subnets[i];

        if (network_has(&subnet->network, address) &&
            (best == NULL || subnet->network.prefix > best->network.prefix))
            best = subnet;
    }
    return best;
}

/* Each namespace has its own files in /proc/PID/net. The link ns/net would need CAP_SYS_PTRACE. 0: the
 * process has ended. */
static ino_t identify(pid_t pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%d/net/route", (int)pid);
    struct stat st;

    return stat(path, &st) == 0 ? st.st_ino : 0;
}

/* 'programs' ends with NULL. */
static bool runs_any(pid_t pid, const char *const *programs)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%d/comm", (int)pid);
    char name[32];

    if (file_read_head(path, name, sizeof name) <= 0)
        return false;
    name[strcspn(name, "\n")] = '\0';
    for (; *programs != NULL; programs++)
        if (streq(name, *programs))
            return true;
    return false;
}

/* Such a process only keeps the namespace of a pod. It is outside of the unit, and uses no network. */
static bool only_waits(pid_t pid)
{
    return runs_any(pid, (const char *const[]){"catatonit", "pause", NULL});
}

static bool runs_engine(pid_t pid)
{
    return runs_any(pid, (const char *const[]){"conmon", "docker", "docker-compose", "podman", NULL});
}

static void add_owner(struct name_map *owners, uint64_t number, const char *unit)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, number);
    char **owner = NAME_MAP_ENSURE(owners, key, char *);

    *owner = *owner ?: xstrdup(unit);
}

static const char *find_owner(const struct name_map *owners, uint64_t number)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, number);
    char *const *owner = name_map_get(owners, key);

    return owner != NULL ? *owner : NULL;
}

static void add_group(struct namespaces *all, pid_t pid, const char *unit)
{
    _cleanup_(freep) char *group = NULL, *path = NULL;
    struct stat st;

    if (sd_pid_get_cgroup(pid, &group) < 0)
        return;
    path = xasprintf("%s%s", cgroup_root(), group);
    if (stat(path, &st) == 0)
        add_owner(&all->groups, st.st_ino, unit);
}

/* Root also runs the host's own services, so it stands for no unit. */
static void add_user(struct namespaces *all, pid_t pid, const char *unit)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%d", (int)pid);
    struct stat st;

    if (stat(path, &st) == 0 && st.st_uid != 0)
        add_owner(&all->users, st.st_uid, unit);
}

const char *namespaces_unit_of_group(const struct namespaces *namespaces, uint64_t group)
{
    return find_owner(&namespaces->groups, group);
}

const char *namespaces_unit_of_user(const struct namespaces *namespaces, uid_t uid)
{
    return find_owner(&namespaces->users, uid);
}

static struct net_namespace *ensure_other(struct namespaces *all, ino_t id, pid_t pid, const char *unit)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, (uint64_t)id);
    struct net_namespace *namespace = NAME_MAP_ENSURE(&all->others, key, struct net_namespace);

    if (namespace->pid == 0)
        *namespace = (struct net_namespace){.pid = pid, .unit = xstrdup(unit ?: "")};
    return namespace;
}

static bool is_of_a_user(pid_t pid)
{
    uid_t uid;

    return sd_pid_get_owner_uid(pid, &uid) >= 0 && uid != 0;
}

/* Docker and Podman give a container such a scope, unless it stays in the service that starts it. */
static bool is_container_scope(const char *unit)
{
    if (!str_has_suffix(unit, ".scope") || str_has_prefix(unit, "libpod-conmon-"))
        return false;
    return str_has_prefix(unit, "docker-") || str_has_prefix(unit, "libpod-");
}

static void add_process(struct namespaces *all, const struct name_set *wanted, bool user, ino_t host,
                        pid_t pid)
{
    const ino_t id = identify(pid);
    _cleanup_(freep) char *unit = NULL;
    struct net_namespace *namespace;
    int r;

    if (id == 0 || (id != host && only_waits(pid)) || (id != host && !user && is_of_a_user(pid)))
        return;
    r = user ? sd_pid_get_user_unit(pid, &unit) : sd_pid_get_unit(pid, &unit);
    if (r < 0 && identify(pid) == 0)
        return;
    namespace = id == host ? &all->host : ensure_other(all, id, pid, unit);
    if (unit != NULL && is_container_scope(unit))
        all->has_loose_container = true;
    if (unit == NULL || !name_set_has(wanted, unit))
        return;
    name_set_add(&namespace->wanted, unit);
    name_set_add(&all->with_process, unit);
    if (runs_engine(pid))
        name_set_add(&all->with_engine, unit);
    if (id != host)
        return;
    add_group(all, pid, unit);
    if (!user) /* Otherwise all units have the user of fleetd. */
        add_user(all, pid, unit);
}

int namespaces_find(const struct name_set *wanted, bool user, struct namespaces *ret)
{
    _cleanup_(closedirp) DIR *proc = opendir("/proc");
    const ino_t host = identify(getpid());
    struct namespaces all = {.host.pid = getpid()};

    if (proc == NULL || host == 0)
        return -EIO;
    DIRECTORY_FOREACH (entry, proc) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid > 0)
            add_process(&all, wanted, user, host, pid);
    }
    read_subnets(&all.host);
    NAME_MAP_FOREACH (struct net_namespace, namespace, &all.others)
        read_subnets(namespace);
    *ret = all;
    return 0;
}

static void namespace_done(void *value)
{
    struct net_namespace *namespace = value;

    name_set_done(&namespace->wanted);
    free(namespace->unit);
    free(namespace->subnets);
}

void namespaces_done(struct namespaces *namespaces)
{
    namespace_done(&namespaces->host);
    name_map_done(&namespaces->others, namespace_done);
    name_map_done(&namespaces->groups, freep);
    name_map_done(&namespaces->users, freep);
    name_set_done(&namespaces->with_process);
    name_set_done(&namespaces->with_engine);
}
