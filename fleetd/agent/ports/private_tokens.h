/* SPDX-License-Identifier: Apache-2.0 */
/* The tokens of the step that closes private ports (private_step.h). */
#pragma once

#define PRIVATE_STEP "private" /* Its tokens are the entries of the list, and the following: */
/* A written unit with Announce= lacks this token if a version before 2.11 has written it. */
#define PRIVATE_CHECKED "checked"
/* The step has run with private_ports=all. */
#define PRIVATE_CHECKED_ALL "checked-all"
/* A revision that is prepared ahead closes no port yet, but needs a host that can. */
#define PRIVATE_AHEAD "ahead"
/* A port in the host's network, such as "tcp/8080". With private_ports=all, it stands for PORTS_SOCKET, and
 * for PORTS_HOST, because the service may run a container by itself. */
#define PRIVATE_PLAIN "plain="
/* Such a port that is closed with any value of the setting. */
#define PRIVATE_ALWAYS "always="
/* Such a port that stays open, because another program has it. */
#define PRIVATE_FOREIGN "foreign="
