/* SPDX-License-Identifier: Apache-2.0 */
/* The stand-in (fleet-stand-in.service, stand_in.c) is a small program that answers on the cluster port while
 * fleetd does not run, so that the leader does not take this host for lost. This is fleetd's part of it.
 *
 * When a leader has accepted this host, fleetd writes a note: the options that the stand-in needs, in the
 * grammar of fleet.conf. The configuration itself may be the reason why fleetd does not start. A reboot
 * removes the note, so a host that no leader has heard since then has no stand-in.
 *
 * The stand-in gives the port back to any process that reads the boot id (STAND_IN_BOOT_ID_FILE). It holds a
 * lease on that file (F_SETLEASE in fcntl(2)), so the kernel lets the reader wait until the port is free.
 * Every version of fleetd reads the boot id before it opens the port. */
#pragma once

#include "fleetd/config/config.h"
#include "fleetd/machine/local_machine.h"

#define STAND_IN_NOTE         "/run/fleet/stand-in.conf"
#define STAND_IN_BOOT_ID_FILE "/run/fleet/boot-id"

void stand_in_note(const struct config *config, const struct local_machine *machine);
void stand_in_forget(void);

/* Makes the stand-in give the port back, and waits for that. */
void stand_in_dismiss(void);
