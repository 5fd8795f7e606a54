/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the network namespaces of this host by their processes in /proc. It needs no capability. Blocks. */
#pragma once

#include <net/if.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/name_map.h"
#include "base/name_set.h"
#include "base/network.h"

/* A network that an interface reaches without a router. */
struct subnet {
    struct network network;
    char interface[IF_NAMESIZE];
};

struct net_namespace {
    pid_t pid;              /* One of its processes. */
    struct name_set wanted; /* Those of the caller's units that have a process in it. */
    char *unit;             /* That of any process; "": it has none. NULL in the host's namespace. */
    struct subnet *subnets;
    size_t subnet_count, subnet_capacity;
};

/* {0} is empty. */
struct namespaces {
    struct net_namespace host;
    struct name_map others; /* struct net_namespace */
    /* char *: a wanted unit with a process in 'host', by the inode of its control group, and by its user. */
    struct name_map groups, users;
    struct name_set with_process; /* The wanted units that have one. */
    struct name_set with_engine;  /* Those that run a program of Docker or Podman. */
    bool has_loose_container;     /* A container runs outside of all services. */
};

/* 'user': the units belong to the user's service manager. Otherwise the users' own containers are left out,
 * because none is on a bridge of the host. Returns a negative errno if /proc cannot be read. */
int namespaces_find(const struct name_set *wanted, bool user, struct namespaces *ret);
void namespaces_done(struct namespaces *namespaces);

/* The wanted unit that has this control group; NULL: none has. */
const char *namespaces_unit_of_group(const struct namespaces *namespaces, uint64_t group);
/* A wanted unit with a process of this user in the host's network; NULL: none has one, or the user is root.
 */
const char *namespaces_unit_of_user(const struct namespaces *namespaces, uid_t uid);
/* The smallest one that has the address; NULL: none has. */
const struct subnet *namespace_subnet_of(const struct net_namespace *namespace, const char *address);
/* Whether it has ever sent anything by TCP or UDP. */
bool namespace_has_sent(const struct net_namespace *namespace);
/* Opens a table such as "tcp" (proc_net(5)). NULL: its process has ended, or the kernel has no such table. */
FILE *namespace_open(const struct net_namespace *namespace, const char *table);
