/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/membership/removal.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/journal/fatal.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/membership/state.h"
#include "fleetd/worker/shutdown/stand_in.h"

static void on_uplink_closed(void *data)
{
}

static void stop_share(struct membership *membership)
{
    struct err err = {0};
    int r = agent_want(worker_agent(membership->worker), NULL, 0, NULL, 0, true, &err);

    if (r < 0)
        log_error("Cannot stop the cluster's units on this host: %s", err_text(&err, r));
}

void removal_begin(struct membership *membership)
{
    struct err err = {0};
    int r;

    if (local_machine_member(membership->machine)->removed)
        return;
    local_machine_set_removed(membership->machine);
    r = local_machine_save(membership->machine, &err);
    if (r < 0) /* The leader will tell it again. */
        log_warn("%s", err_text(&err, r));
    stand_in_forget();
    log_message(LOG_WARNING, log_fields(MESSAGE_REMOVED),
                "This host was removed from its cluster: stopping the cluster's units here");
    worker_disconnect(membership->worker, on_uplink_closed, NULL);
    stop_share(membership);
    membership->callbacks->on_status(membership->data);
}

void removal_resume(struct membership *membership)
{
    log_warn("This host was removed from its cluster: still stopping the cluster's units here");
    stop_share(membership);
}

void removal_tick(struct membership *membership)
{
    struct err err = {0};
    int r;

    if (!local_machine_member(membership->machine)->removed ||
        agent_unit_count(worker_agent(membership->worker)) > 0)
        return;
    r = member_forget(membership->config->data_dir, &err);
    if (r >= 0 && membership->config->bootstrap) /* The next fleetd would found a cluster of its own. */
        r = member_supersede(membership->config->data_dir, "this host was removed from its cluster", &err);
    if (r < 0)
        fatal(err_text(&err, r));
    log_notice("This host belongs to no cluster any more: fleetd restarts");
    _exit(EXIT_SUCCESS); /* Restart=always. Nothing is half done: there is nothing left to do. */
}

void removal_describe(const struct membership *membership, char *to, size_t size)
{
    snprintf(to, size, "removed from its cluster: %zu units are still to be stopped here",
             agent_unit_count(worker_agent(membership->worker)));
}
