/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which hosts may join the cluster, and registers them (join_server.h has their connections). */
#pragma once

#include "fleetd/leader/joining/join_server.h"

struct leader;

struct join_server *leader_join_server_new(struct leader *leader);
