/* SPDX-License-Identifier: Apache-2.0 */
/* leave: removes this host from its cluster, and waits until the host has forgotten its membership. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/unfit.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/members.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"

#define LOOK_MS   200u
#define RETIRE_MS (60 * 1000u) /* Another machine may have to copy all data first. */
#define DEADLINE_MS \
    (2 * 60 * 1000u) /* For units to stop (systemd's own limit is 90 s), and for fleetd to restart. */

/* Reads this host's cluster and machine id from its fleetd. The cluster is "" if it belongs to none. */
static int read_status(struct ctl *ctl, char **ret_cluster, char **ret_machine, struct err *err)
{
    _cleanup_(json_decrefp) json_t *status = NULL;
    int r = ctl_api_call(ctl->api, "GET", "status", NULL, 0, &status, err);

    if (r < 0)
        return r;
    *ret_cluster = xstrdup(ctl_api_text(status, "cluster"));
    *ret_machine = xstrdup(ctl_api_text(status, "machineID"));
    return 0;
}

/* Refuses if there is no other machine: nothing would be left of the cluster. */
static int check_others(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *list = NULL;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", false, &list, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error leaving the cluster");
    if (json_array_size(list) > 1)
        return CTL_EXIT_DONE;
    return ctl_error(
        "This host is the only machine of its cluster, and has the only copy of its data. To delete "
        "the cluster permanently, destroy its units, and then stop fleetd and remove /var/lib/fleet");
}

static int drain(struct ctl *ctl, const char *machine)
{
    _cleanup_(json_decrefp)
        json_t *ids = json_pack("[s]", machine),
               *body = json_pack("{s:O, s:s}", "machines", ids, "availability", "draining"), *reply = NULL;
    _cleanup_(strlist_done) struct strlist units = {0};
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "POST", "availability", body, 0, &reply, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error draining this host");
    JSON_FOREACH (name, json_object_get(reply, "units"))
        if (!ctl_api_contains(json_object_get(reply, "replicated"), name))
            strlist_add(&units, json_string_value(name) != NULL ? json_string_value(name) : "");
    return units.count > 0 ? wait_until_elsewhere(ctl, &units, ids) : CTL_EXIT_DONE;
}

/* Removes this host through its own fleetd. That learns at once that it was removed, and restarts, often
 * before it has answered. So a missing answer is no failure. */
static int remove_host(struct ctl *ctl, const char *machine)
{
    /* Only global units are left, and units whose stop was accepted. */
    _cleanup_(freep) char *path = xasprintf("machines/%s?force=yes", machine);
    struct retry retry = {.limit_ms = ctl->options.deadline_ms != 0 ? ctl->options.deadline_ms : DEADLINE_MS,
                          .pause_ms = LOOK_MS};
    struct err unanswered = {0};
    int outcome = ctl_api_call(ctl->api, "DELETE", path, NULL, 0, NULL, &unanswered);

    if (outcome < 0 && !ctl_api_is_unanswered(outcome))
        return ctl_fail(&unanswered, outcome, "Error leaving the cluster");
    do {
        _cleanup_(freep) char *cluster = NULL, *own = NULL;

        if (read_status(ctl, &cluster, &own, NULL) == 0 && cluster[0] == '\0')
            return CTL_EXIT_DONE;
    } while (retry_wait(&retry, -ETIME) == 0);
    if (outcome < 0)
        return ctl_fail(&unanswered, outcome, "Error leaving the cluster");
    return ctl_error(
        "The machine was removed, but its cleanup has not finished: see systemctl status fleetd");
}

int verb_leave(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(freep) char *cluster = NULL, *machine = NULL;
    struct err err = {0};
    int code, r = read_status(ctl, &cluster, &machine, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error leaving the cluster");
    if (cluster[0] == '\0')
        return ctl_error("This host belongs to no cluster");
    code = check_others(ctl);
    if (code != CTL_EXIT_DONE)
        return code;
    code = drain(ctl, machine);
    if (code != CTL_EXIT_DONE && !ctl->options.force) {
        print_error("This machine stays in the cluster, but accepts no new units until \"fleetctl undrain\". "
                    "To leave anyway, use \"fleetctl leave --force\"");
        return code;
    }
    code = members_retire(ctl, machine, true, RETIRE_MS);
    if (code != CTL_EXIT_DONE) {
        members_retire(ctl, machine, false, 0);
        return code;
    }
    unfit_warn(ctl); /* A machine that is leaving no longer counts, and afterwards it cannot ask. */
    code = remove_host(ctl, machine);
    if (code == CTL_EXIT_DONE)
        printf("This host has left the cluster\n");
    return code;
}
