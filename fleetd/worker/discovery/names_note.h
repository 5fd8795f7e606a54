/* SPDX-License-Identifier: Apache-2.0 */
/* Tells this host's programs where fleet-dns is to listen, and for which domain (dns/client/names_conf.h). */
#pragma once

#include "fleetd/config/config.h"

/* 'domain' NULL: it stays what it was. */
void names_note(const struct config *config, const char *domain);

/* Starts fleet-forward if the cluster has service addresses, by the file that data/fleet-forward.path waits
 * for. "": it has none. data/fleetd.service restores the file after a boot, from a copy in the data
 * directory. */
void names_note_network(const struct config *config, const char *network);

/* Whether fleet-forward runs, and would serve any service address at its first connection. */
bool names_forwarder_is_ready(void);
