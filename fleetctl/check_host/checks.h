/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of "fleetctl check-host": from the facts to a verdict for each. Pure. A check is "ok" only if
 * the facts show that; without them it is "unchecked". */
#pragma once

#include "fleetctl/check_host/facts.h"

#define NAMESAKES   "%s and %s have the same name up to the first dot, so fleet-dns knows only one of them"
#define SYSTEMD_MIN 252
/* systemd-machine-id-setup would take the old ID from D-Bus's copy. */
#define NEW_ID "rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup, and reboot"

#define CHECK_OK        "ok"
#define CHECK_UNCHECKED "unchecked"
#define CHECK_WARNING   "warning" /* fleet works, but one of its features does not. */
#define CHECK_UNFIT     "unfit"

/* Returns an array of {"name", "state", "message", "remedy", "watched"}, always with the same names. Only a
 * check that is ok has an empty remedy. fleet-host reports only watched checks to the cluster. */
json_t *checks_run(const struct host_facts *facts);
