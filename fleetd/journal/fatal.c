/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/journal/fatal.h"

#include <stdlib.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/err.h"
#include "base/log.h"
#include "base/utf8.h"
#include "fleetd/journal/message_ids.h"

void fatal(const char *why)
{
    _cleanup_(freep) char *reason = xasprintf("FLEET_REASON=%s", why), *plain = utf8_plain(why, ERR_TEXT_MAX);

    log_message(LOG_CRIT, log_fields(MESSAGE_FATAL, reason), "fleetd must stop: %s. Units keep running", why);
    sd_notifyf(0, "STATUS=Failed: %s", plain);
    /* Without any clean-up: nothing that is half done may be finished, or be told to another host. */
    _exit(EXIT_FAILURE);
}
