/* SPDX-License-Identifier: Apache-2.0 */
/* list-members, promote, demote and transfer-leadership: which machines vote, and which one leads. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/members.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"

#define PAUSE_MS         200u /* Between two requests; these verbs are rare. */
#define NOTE_MS          3000u
#define TRANSFER_WAIT_MS 10000u

/* ---- list-members ---- */

static char *cell_machine(struct ctl *ctl, const json_t *entity)
{
    const char *id = ctl_api_text(entity, "machineID");

    return id[0] != '\0' ? ctl_id_legend(ctl, id, "")
                         : xstrdup(""); /* A removed machine may vote a little longer. */
}

static char *cell_role(struct ctl *ctl, const json_t *entity)
{
    const char *role = ctl_api_text(entity, "role");

    return xstrdup(streq(role, "host") ? "" : role);
}

static char *cell_leader(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(ctl_api_flag(entity, "leader") ? "yes" : "no");
}

/* A leaving machine will have no preference. */
static const char *preference_of(const json_t *entity)
{
    return ctl_api_flag(entity, "leaving") ? "leaves" : ctl_api_text(entity, "preference");
}

static char *cell_preference(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(preference_of(entity));
}

/* Returns whether the machine keeps the cluster's data, or may be chosen for that. */
static const char *data_of(const json_t *entity)
{
    const char *role = ctl_api_text(entity, "role"), *preference = preference_of(entity);

    if (streq(role, "voter") || streq(role, "standby"))
        return "kept";
    if (streq(preference, "never") || streq(preference, "leaves"))
        return "never";
    return ctl_api_flag(entity, "untrusted") ? "unpromoted" : "allowed";
}

static char *cell_data(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(data_of(entity));
}

static json_t *member_to_json(struct ctl *ctl, const json_t *entity)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:s, s:s, s:s, s:s}", "machine",
                     ctl_api_text(entity, "machineID"), "hostname", ctl_api_text(entity, "hostname"),
                     "server", ctl_api_text(entity, "serverID"), "address", ctl_api_text(entity, "address"),
                     "role", ctl_api_text(entity, "role"), "leader", ctl_api_flag(entity, "leader"), "state",
                     ctl_api_text(entity, "state"), "preference", preference_of(entity), "spread",
                     ctl_api_text(entity, "value"), "data", data_of(entity));
}

static const struct listing_field fields[] = {
    {"machine", .compute = cell_machine},
    {"hostname", CELL_TEXT, .key = "hostname"},
    {"role", .compute = cell_role},
    {"leader", .compute = cell_leader},
    {"state", CELL_TEXT, .key = "state"},
    {"preference", .compute = cell_preference},
    {"spread", CELL_TEXT, .key = "value"},
    {"address", CELL_TEXT, .key = "address"},
    {"server", CELL_TEXT, .key = "serverID"},
    {"data", .compute = cell_data,
     .remark = "whether the machine has, or may get, the cluster's data and CA key"},
};

const struct listing members_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "machine,hostname,role,leader,state,preference,spread",
    .terminal_fields = "hostname,role,leader,state,preference,spread?",
    .to_json = member_to_json,
    .resource = "members",
    .key = "members",
    .subject = "list of members",
};

/* Explains the field "data", if it is shown. */
static void explain_data(const struct ctl *ctl, bool promoted_only)
{
    if (!isatty(STDOUT_FILENO) || ctl->options.fields == NULL || strstr(ctl->options.fields, "data") == NULL)
        return;
    print_error("Voters and standbys store the cluster's data, including the private key of its certificate "
                "authority: root on these machines has full control of the cluster.");
    if (!promoted_only)
        print_error("Any other machine may be chosen as a replacement, unless the setting host_role is lower "
                    "than admin and all machines run fleet 2.2.0 or newer.");
    else
        print_error("Other machines are chosen only after \"fleetctl promote\", because the setting "
                    "host_role does not make root on them a cluster administrator.");
}

int verb_list_members(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const int code = listing_show_response(ctl, &members_listing, &reply);

    if (code != CTL_EXIT_DONE)
        return code;
    fflush(stdout);
    if (ctl_api_text(reply, "doing")[0] != '\0')
        print_error("Voters: %s", ctl_api_text(reply, "doing"));
    explain_data(ctl, streq(ctl_api_text(reply, "trusted"), "promoted"));
    return CTL_EXIT_DONE;
}

/* ---- waiting ---- */

/* The goal of a wait. */
struct goal {
    const json_t *ids; /* The machines' ids. */
    const char *role; /* The role that all of them should have; NULL: the leader should change from 'from'. */
    const char *from;
};

/* Returns the leader's machine id; "": unknown. Borrowed. */
static const char *leader_of(const json_t *list)
{
    JSON_FOREACH (member, list)
        if (ctl_api_flag(member, "leader"))
            return ctl_api_text(member, "machineID");
    return "";
}

static bool is_reached(const struct goal *goal, const json_t *list)
{
    const char *leader = leader_of(list);

    if (goal->role == NULL)
        return leader[0] != '\0' && !streq(leader, goal->from);
    JSON_FOREACH (id, goal->ids)
        if (!streq(ctl_api_text(ctl_api_find(list, "machineID", json_string_value(id)), "role"), goal->role))
            return false;
    return true;
}

/* Reads the members until the goal is reached, and prints what it waits for. *ret is the last answer.
 * Returns an enum ctl_exit. */
static int wait_until(struct ctl *ctl, const struct goal *goal, uint64_t wait_ms, json_t **ret)
{
    struct retry retry = {.limit_ms = wait_ms, .pause_ms = PAUSE_MS};
    _cleanup_(freep) char *said = xstrdup("");

    for (;;) {
        struct err err = {0};
        const char *doing;
        json_t *reply = NULL;
        int r = ctl_api_call(ctl->api, "GET", "members", NULL, 0, &reply, &err);

        /* The leader may change during a request, but this host's fleetd is not expected to restart. */
        if (ctl_api_is_transient(r) && r != -ENOTCONN && retry_wait(&retry, r) == 0)
            continue;
        if (r < 0)
            return ctl_fail(&err, r, "Error retrieving list of members");
        json_decref(*ret);
        *ret = reply;
        if (is_reached(goal, json_object_get(reply, "members")))
            return CTL_EXIT_DONE;
        doing = ctl_api_text(reply, "doing");
        if (retry_elapsed_ms(&retry) >= NOTE_MS && doing[0] != '\0' && !streq(said, doing)) {
            print_error("Waiting: %s", doing);
            free(said);
            said = xstrdup(doing);
        }
        if (retry_wait(&retry, -ETIME) < 0)
            return ctl_error("timed out waiting for the change%s%s (it continues; see fleetctl list-members)",
                             doing[0] != '\0' ? ": " : "", doing);
    }
}

/* ---- leaving ---- */

int members_retire(struct ctl *ctl, const char *machine_id, bool leaves, uint64_t wait_ms)
{
    _cleanup_(json_decrefp) json_t *ids = json_pack("[s]", machine_id),
                                   *body = json_pack("{s:O, s:b}", "machines", ids, "leaving", leaves),
                                   *reply = NULL;
    const struct goal goal = {.ids = ids, .role = "host"};
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "POST", "members", body, 0, NULL, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error removing the machine from the voters");
    return leaves ? wait_until(ctl, &goal, wait_ms, &reply) : CTL_EXIT_DONE;
}

/* ---- promote, demote ---- */

static int set_preference(struct ctl *ctl, const struct strlist *args, const char *preference,
                          const char *role, const char *what)
{
    _cleanup_(json_decrefp) json_t *ids = json_array(), *body = NULL, *reply = NULL;
    const struct goal goal = {.ids = ids, .role = role};
    struct err err = {0};
    int code = machine_read_ids(ctl, args, ids), r;

    if (code != CTL_EXIT_DONE)
        return code;
    if (ctl->options.automatic)
        preference = "automatic";
    body = json_pack("{s:O, s:s}", "machines", ids, "preference", preference);
    r = ctl_api_call(ctl->api, "POST", "members", body, 0, NULL, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error changing the voters");
    if (ctl->options.automatic)
        what = "gets its role automatically";
    else if (!ctl->options.no_block)
        code = wait_until(ctl, &goal,
                          ctl->options.deadline_ms > 0 ? ctl->options.deadline_ms : WAIT_DEFAULT_MS, &reply);
    if (code == CTL_EXIT_DONE)
        machine_print_each(ctl, ids, what);
    return code;
}

int verb_promote(struct ctl *ctl, const struct strlist *args)
{
    return set_preference(ctl, args, "voter", "voter",
                          ctl->options.no_block ? "will become a voter" : "is a voter");
}

int verb_demote(struct ctl *ctl, const struct strlist *args)
{
    return set_preference(ctl, args, "never", "host",
                          ctl->options.no_block ? "will become a non-voter" : "is a non-voter");
}

/* ---- transfer-leadership ---- */

static int say_leader(struct ctl *ctl, const char *id, const char *how)
{
    _cleanup_(json_decrefp) json_t *ids = json_pack("[s]", id);

    machine_print_each(ctl, ids, how);
    return CTL_EXIT_DONE;
}

/* Waits for the end of the transfer, if one is necessary. 'to' NULL: to any machine. */
static int finish_transfer(struct ctl *ctl, const char *from, const char *to)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const struct goal goal = {.from = from};
    uint64_t wait_ms = ctl->options.deadline_ms > 0 ? ctl->options.deadline_ms : TRANSFER_WAIT_MS;
    const char *leader;
    int code;

    if (ctl->options.no_block)
        return say_leader(ctl, from, "is transferring the leadership");
    code = wait_until(ctl, &goal, wait_ms, &reply);
    leader = leader_of(json_object_get(reply, "members"));
    if (code != CTL_EXIT_DONE)
        return code;
    say_leader(ctl, leader, "is now the leader");
    return to == NULL || streq(to, leader) ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}

int verb_transfer_leadership(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *ids = json_array(), *reply = NULL, *body = NULL;
    const char *from, *to;
    struct err err = {0};
    int code = machine_read_ids(ctl, args, ids), r;

    if (code != CTL_EXIT_DONE)
        return code;
    to = json_string_value(json_array_get(ids, 0));
    r = ctl_api_call(ctl->api, "GET", "members", NULL, 0, &reply, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving list of members");
    from = leader_of(json_object_get(reply, "members"));
    if (to != NULL && streq(from, to))
        return say_leader(ctl, to, "is already the leader");
    body = json_pack("{s:s, s:s*}", "from", from, "to", to);
    r = ctl_api_call(ctl->api, "POST", "leadership", body, 0, NULL, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error transferring leadership");
    return finish_transfer(ctl, from, to);
}
