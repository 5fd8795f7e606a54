/* SPDX-License-Identifier: Apache-2.0 */
/* Reboots this host like "systemctl reboot": through systemd-logind if that runs, which honours the locks of
 * other programs (systemd-inhibit(1)), and otherwise through systemd. fleetd needs no capability for it. */
#pragma once

#include "base/err.h"

/* Blocks, so it is for a thread. Returns 0 if the host is going down, also for an earlier request. -EAGAIN: a
 * program inhibits the reboot. Each error has a text. */
int host_reboot(struct err *err);
