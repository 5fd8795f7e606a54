/* SPDX-License-Identifier: Apache-2.0 */
/* init and join: found a cluster, or join one, through the socket of a host that belongs to none. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/check_host/member.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/rebalance_hint.h"
#include "pki/pki.h"

#define DEADLINE_MS    30000u
#define GRACE_MS       5000u /* For fleetd's own answer at the deadline, which has the reason. */
#define TOKEN_FILE_MAX 4096u
#define STANDBYS       1 /* These two are as in raftstore/voters.h. */
#define VOTERS_MAX     7

static uint64_t deadline_of(const struct ctl *ctl)
{
    return ctl->options.deadline_ms != 0 ? ctl->options.deadline_ms : DEADLINE_MS;
}

static const char *short_of(const struct ctl *ctl, const char *cluster, char shortened[12])
{
    snprintf(shortened, 12, "%.8s...", cluster);
    return ctl->options.full ? cluster : shortened;
}

/* ---- init ---- */

int verb_init(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *body = json_object(), *reply = NULL;
    char shortened[12];
    struct err err = {0};
    int r;

    if (ctl->options.voters != 0)
        json_object_set_new(body, "voters", json_integer(ctl->options.voters));
    r = ctl_api_call(ctl->api, "POST", "init", body, DEADLINE_MS + GRACE_MS, &reply, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error creating a cluster");
    print_line("Started cluster %s; this host (%s) is its first machine",
               short_of(ctl, ctl_api_text(reply, "cluster"), shortened), ctl_api_text(reply, "machineID"));
    print_error("To add a host, copy the output of \"fleetctl join-token\" to a file there, and run:");
    print_error("  fleetctl join %s --token-file FILE",
                *ctl_api_text(reply, "address") != '\0' ? ctl_api_text(reply, "address") : "THIS-HOST");
    return CTL_EXIT_DONE;
}

/* ---- join ---- */

/* Reads the token from a file: on the command line, all users of this computer could read it. */
static int read_token(const char *path, char token[TOKEN_FILE_MAX], struct err *err)
{
    bool is_stdin = streq(path, "-");
    _cleanup_(closep) int fd = is_stdin ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t size = fd < 0 ? -errno : file_read_all(fd, token, TOKEN_FILE_MAX - 1);

    if (size < 0)
        return err_set(err, (int)size, "cannot read the token from %s: %s",
                       is_stdin ? "standard input" : path, strerror((int)-size));
    token[size] = '\0';
    token[strcspn(token, "\r\n")] = '\0';
    if (token[0] == '\0')
        return err_set(err, -EINVAL, "there is no token in %s", is_stdin ? "standard input" : path);
    return 0;
}

static bool is_token_shown(const struct ctl *ctl, const struct strlist *args)
{
    for (size_t i = 0; i < args->count; i++)
        if (str_has_prefix(args->items[i], JOIN_TOKEN_PREFIX))
            return true;
    return ctl->options.token_file != NULL && str_has_prefix(ctl->options.token_file, JOIN_TOKEN_PREFIX);
}

/* Root on a voter or standby has the CA's key in any case. So host_role begins to matter with the next
 * machine. */
static void hint_at_host_role(struct ctl *ctl, json_int_t machines)
{
    _cleanup_(json_decrefp) json_t *members = NULL;

    if (machines > VOTERS_MAX + STANDBYS + 1 ||
        ctl_api_call(ctl->api, "GET", "members", NULL, 0, &members, NULL) < 0)
        return;
    if (machines == ctl_api_number(members, "voters") + STANDBYS + 1 &&
        json_object_get(members, "trusted") == NULL)
        print_error("The cluster now has a machine that keeps no data, but root on every machine is an "
                    "administrator. To limit that, run on a voter: fleetctl set host_role=none");
}

int verb_join(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *body = json_object(), *addresses = json_array(), *reply = NULL;
    char token[TOKEN_FILE_MAX] = "", shortened[12];
    struct err err = {0};
    json_int_t machines;
    int r;

    if (is_token_shown(ctl, args))
        return ctl_usage(
            "fleetctl join: --token-file takes a file name, not the token: all users of this host "
            "can read the command line");
    if (ctl->options.token_file != NULL) {
        r = read_token(ctl->options.token_file, token, &err);
        if (r < 0)
            return ctl_fail(&err, r, "Error joining");
    }
    for (size_t i = 0; i < args->count; i++) {
        _cleanup_(freep) char *address = member_with_port(args->items[i]);

        json_array_append_new(addresses, json_string(address));
    }
    json_object_set(body, "addresses", addresses);
    if (token[0] != '\0' && json_object_set_new(body, "token", json_string(token)) < 0)
        return ctl_error("Error joining: the token is not valid UTF-8");
    explicit_bzero(token, sizeof token);
    json_object_set_new(body, "timeoutMS", json_integer((json_int_t)deadline_of(ctl)));
    r = ctl_api_call(ctl->api, "POST", "join", body, deadline_of(ctl) + GRACE_MS, &reply, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error joining");
    machines = ctl_api_number(reply, "machines");
    print_line("Joined cluster %s as machine %s; the cluster now has %d machine%s",
               short_of(ctl, ctl_api_text(reply, "cluster"), shortened), ctl_api_text(reply, "machineID"),
               (int)machines, machines == 1 ? "" : "s");
    fflush(stdout);
    if (ctl->options.token_file != NULL) /* An insecure cluster has neither tokens nor roles. */
        hint_at_host_role(ctl, machines);
    rebalance_hint(ctl);
    return CTL_EXIT_DONE;
}
