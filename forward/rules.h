/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel is to do with connections to service addresses, as commands of nft(8). Each text is one
 * line, and one transaction.
 *
 * The table "fleet" has a map from each address to a chain, and the chain sends a new connection to one of
 * the instances, at random. A connection to an address of the network that is not in the map is reported and
 * dropped: the client tries again a second later, and by then the address is known (kernel.h).
 *
 * The kernel translates a connection's destination only once, and a container engine publishes a port by such
 * a translation. So for an instance on this host, the chain only rewrites the first packet to the host's
 * address and port. The nat chains of other tables see that packet next, and may translate the connection. If
 * none does, our last nat chain translates it to the destination of the rewritten packet. */
#pragma once

#include <stdbool.h>

#include "base/network.h"
#include "base/str.h"
#include "protocol/fleet.pb-c.h"

#define RULES_LOG_GROUP 7077u /* Of the reports. */

#define RULES_IS_SYN "tcp flags & (syn | ack) == syn" /* The segment begins a connection. */

/* rules_begin() creates and deletes this chain before it deletes anything else (table_watch.h). */
#define RULES_MARKER_CHAIN "marker"

/* The caller owns these texts. rules_begin() makes the table, or renews all of it but the services and the
 * bridges. */
char *rules_begin(const struct network *network);
char *rules_end(const struct network *network);

/* Besides the host and Podman's default bridges, only these interfaces reach private ports. */
char *rules_set_bridges(const struct network *network, const struct strlist *names);
/* nft's spelling of an interface's name; NULL: the name is invalid. */
char *rules_interface(const char *name);

/* The service at record->address has these instances now. 'machine_id' is this machine's. */
char *rules_serve(const struct network *network, const Fleet__ServiceRecord *record, const char *machine_id);
/* No service has the address: for a moment, connections to it are refused without a further report. 'served':
 * it had rules. */
char *rules_refuse(const struct network *network, const char *address, bool served);

/* For a while, a TCP segment to a service address gets a reset if it neither begins a connection nor belongs
 * to a tracked one (resets.h). At other times the kernel resumes such a connection, which may have been idle
 * for days. */
char *rules_reset_untracked(const struct network *network);

/* Lists the addresses that have rules. rules_next_served() finds the next one in the answer, and moves '*at'
 * behind it. NULL: there is none. The caller owns it. */
char *rules_list(const struct network *network);
char *rules_next_served(const struct network *network, const char **at);
