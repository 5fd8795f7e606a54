/* SPDX-License-Identifier: Apache-2.0 */
/* This host's part in the cluster: the port for other hosts, and its copy of the cluster's data, if it keeps
 * one. It also keeps data of different histories apart (docs/design/consensus.md §10). */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "net/cluster_port.h"
#include "protocol/history.h"

struct cluster;
struct parts;

struct identity;

struct cluster *cluster_new(const struct parts *parts);
void cluster_free(struct cluster *cluster);

int cluster_listen(struct cluster *cluster, struct err *err); /* Opens the port. */
struct port *cluster_port(const struct cluster *cluster);
/* This host is a member: opens its session to the leader, and its copy of the data. */
int cluster_enter(struct cluster *cluster, struct err *err);

/* Takes over what the host is now (and empties it), and follows a change of its addresses. */
void cluster_refresh_identity(struct cluster *cluster, struct identity *fresh);

/* The leader's data are of this history. False: this host must not follow that leader. */
bool cluster_follow_history(struct cluster *cluster, const struct cluster_history *history);
/* The leader says that this host has no part in consensus. */
void cluster_retire(struct cluster *cluster);
/* Once a second. fleetd exits, to start again, if this host is to discard its copy of the data, or if the
 * disk has room for one again. */
void cluster_tick(struct cluster *cluster);

void cluster_set_stopping(struct cluster *cluster); /* Consensus goes on until cluster_close_store(). */
void cluster_close_store(struct cluster *cluster, void (*done)(void *data), void *data);
void cluster_close_port(struct cluster *cluster, void (*done)(void *data), void *data);
