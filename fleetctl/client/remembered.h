/* SPDX-License-Identifier: Apache-2.0 */
/* Remembered clusters: the files ~/.config/fleet/clusters/NAME.conf, by which fleetctl finds a cluster
 * without an option. fleetctl(1) has their syntax. */
#pragma once

#include "base/err.h"
#include "base/str.h"

/* All zero is an empty one. */
struct remembered {
    char *name;
    char *id;             /* "cluster" of GET /status. NULL: setup was about to create it on the only host. */
    struct strlist hosts; /* Each is [USER@]HOST[:PORT], for ssh. */
    struct strlist untrusted; /* Further hosts, through which no command may go. */
    struct strlist machines;  /* "HOST ID HOSTNAME" for each of these hosts that setup has reached. */
};

/* Reads the cluster 'name', or the only one if 'name' is NULL. Returns 1, or 0 if there is no such file.
 * Fails if there are several to choose from, or if the name or the file is wrong. The caller ends *ret in any
 * case. */
int remembered_read(const char *name, struct remembered *ret, struct err *err);
void remembered_done(struct remembered *cluster);

/* Waits for a lock, so that two runs of setup do not both create the cluster of one name. Returns its
 * descriptor. */
int remembered_lock(struct err *err);

/* Creates or replaces the file atomically. */
int remembered_write(const struct remembered *cluster, struct err *err);

/* Records which machine a host is, in place of what was known. */
void remembered_identify(struct remembered *cluster, const char *host, const char *id, const char *hostname);

/* Whether each host's machine is recorded. */
bool remembered_knows_machines(const struct remembered *cluster);

/* Takes out the hosts that one of the words names, and appends them to 'removed'. A word is a machine's ID,
 * its beginning, a host name or an address. If a word is a whole ID, only IDs count for a recorded machine:
 * its successor may have its name. */
void remembered_remove(struct remembered *cluster, const struct strlist *words, struct strlist *removed);

/* Stores the host that later commands try first. It is only a hint, so errors are ignored. */
void remembered_prefer(const char *name, const char *host);

/* Moves that host to the front of cluster->hosts. */
void remembered_sort(struct remembered *cluster);

/* Appends the names of all remembered clusters, sorted. */
void remembered_list(struct strlist *ret);

/* The path of the cluster's file. The caller owns it. */
char *remembered_path(const char *name);
