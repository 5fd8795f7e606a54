/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/membership/membership.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/api/router.h"
#include "fleetd/http/json.h"
#include "fleetd/journal/fatal.h"
#include "fleetd/membership/founding.h"
#include "fleetd/membership/removal.h"
#include "fleetd/membership/renewal.h"
#include "fleetd/membership/state.h"
#include "fleetd/security/audit.h"
#include "protocol/limits.h"

#define TOKEN_FILE_MAX 4096u
#define BY_HAND_MS     30000u
#define BY_HAND_MS_MAX 600000u
#define TROUBLE_LOG_MS 60000u /* How often the same trouble is logged. */

static void forget_by_hand(struct membership *membership)
{
    explicit_bzero(membership->by_hand.token.secret, sizeof membership->by_hand.token.secret);
    membership->by_hand = (struct by_hand){0};
}

/* ---- answers ---- */

static void reply_json(struct http_request *request, unsigned status, json_t *body)
{
    size_t size;
    _cleanup_(freep) char *text = http_json_print(body, &size);

    json_decref(body);
    http_reply(request, status, "application/json", text, size);
}

static void reply_error(struct http_request *request, unsigned status, const char *text)
{
    reply_json(request, status, json_error(status, text));
}

static void answer_failure(struct membership *membership, unsigned status, const char *text)
{
    struct http_request *request = TAKE_PTR(membership->by_hand.request);

    forget_by_hand(membership);
    if (request != NULL)
        reply_error(request, status, text);
}

void membership_connected(struct membership *membership)
{
    struct http_request *request = TAKE_PTR(membership->by_hand.request);
    char cluster[2 * CLUSTER_ID_SIZE + 1];

    forget_by_hand(membership);
    if (request == NULL)
        return;
    id_to_hex(local_machine_member(membership->machine)->cluster_id, CLUSTER_ID_SIZE, cluster);
    reply_json(request, 200,
               json_pack("{s:s,s:s,s:s,s:i}", "cluster", cluster, "machineID",
                         local_machine_identity(membership->machine)->machine_id, "address",
                         local_machine_address(membership->machine), "machines",
                         (int)(membership->machines > 0 ? membership->machines : 1)));
}

/* ---- founding ---- */

static int found_authority(struct membership *membership, struct err *err)
{
    _cleanup_(pki_key_freep) struct pki_key *key = NULL;
    int r = founding_certify(local_machine_credentials(membership->machine),
                             local_machine_member(membership->machine)->cluster_id,
                             local_machine_registration(membership->machine), wall_ms(),
                             settings_row(SETTING_CERTIFICATE_LIFETIME)->fallback, &key, err);

    /* The key comes before the member file: with that file, this host continues the founding after a
     * crash. */
    return r < 0 ? r : credentials_save_authority(local_machine_credentials(membership->machine), key, err);
}

static int found(struct membership *membership, const char *why, struct err *err)
{
    int r = 0;

    local_machine_found(membership->machine);
    if (!membership->config->insecure)
        r = found_authority(membership, err);
    if (r >= 0)
        r = local_machine_save(membership->machine, err);
    if (r < 0) {
        local_machine_reset(membership->machine);
        return r;
    }
    log_notice("Starting a new cluster (%s)", why);
    return membership->callbacks->on_member(err, membership->data);
}

/* ---- joining ---- */

static void on_client_closed(void *data)
{
}

static void stop_joining(struct membership *membership)
{
    if (membership->join_client != NULL)
        join_client_close(TAKE_PTR(membership->join_client), on_client_closed, NULL);
    pki_blob_done(&membership->request);
}

static const Fleet__RegisterMachine *join_client_machine(void *data)
{
    struct membership *membership = data;

    return local_machine_registration(membership->machine);
}

static const struct pki_blob *join_client_request(void *data)
{
    struct membership *membership = data;

    return &membership->request;
}

static int read_token_file(const char *path, char *text, size_t size, struct err *err)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    ssize_t got = fd < 0 ? -1 : read(fd, text, size - 1);

    if (got < 0)
        return err_set(err, -errno, "join_token_file: cannot read %s: %s", path, strerror(errno));
    text[got] = '\0';
    return 0;
}

static int join_client_token(struct join_token *ret, struct err *err, void *data)
{
    struct membership *membership = data;
    const struct config *config = membership->config;
    char text[TOKEN_FILE_MAX];
    int r;

    if (membership->manual) {
        *ret = membership->by_hand.token;
        return 0;
    }
    if (config->join_token[0] != '\0') {
        r = join_token_parse(config->join_token, ret, err);
        return r < 0 ? err_prefix(err, r, "join_token") : 0;
    }
    if (config->join_token_file[0] == '\0')
        return err_set(err, -ENOENT,
                       "join is set, but neither join_token nor join_token_file (fleetctl join-token, on "
                       "a member, makes one)");
    r = read_token_file(config->join_token_file, text, sizeof text, err);
    if (r >= 0) {
        r = join_token_parse(text, ret, err);
        if (r < 0)
            err_prefix(err, r, "join_token_file: %s", config->join_token_file);
    }
    explicit_bzero(text, sizeof text);
    return r;
}

/* Takes over the certificate. The peer has proved that it belongs to the token's cluster. */
static int take_credentials(struct membership *membership, const Fleet__JoinReply *reply, struct err *err)
{
    const struct local_machine_certificates issued = {reply->chain, reply->roots, reply->n_chain,
                                                      reply->n_roots};

    if (membership->config->insecure)
        return reply->n_chain == 0
                   ? 0
                   : err_set(err, -EKEYREJECTED, "the cluster uses TLS, and this host has insecure = true");
    return local_machine_certify(membership->machine, &issued, reply->cluster_id.data, err);
}

static void give_up(struct membership *membership);

/* This member's certificate had ended: it continues as the same machine, with a new one. */
static void joined_again(struct membership *membership)
{
    log_notice("This host has a new certificate from a join token, and remains the same machine");
    stop_joining(membership);
    membership->manual = false;
    renewal_announce(membership);
}

static int on_admitted(const Fleet__JoinReply *reply, struct err *err, void *data)
{
    struct membership *membership = data;
    struct cluster_history history;
    struct strlist peers = {0};
    int r;

    if (local_machine_is_member(membership->machine) &&
        memcmp(local_machine_member(membership->machine)->cluster_id, reply->cluster_id.data,
               CLUSTER_ID_SIZE) != 0)
        return err_set(err, -EXDEV, "it belongs to a different cluster than this machine");
    r = take_credentials(membership, reply, err);
    if (r < 0)
        return err_prefix(err, r, "cannot use the certificate that the cluster issued");
    membership->machines = reply->machines;
    if (local_machine_is_member(membership->machine)) {
        joined_again(membership);
        return 0;
    }
    if (!history_read(reply->recoveries, &reply->history, &history))
        return err_set(err, -EBADMSG, "its response to the join request is invalid");
    config_add_addresses(&peers, reply->members, reply->n_members);
    if (peers.count == 0)
        return err_set(err, -EBADMSG, "its response names no member of the cluster");
    r = local_machine_join(membership->machine, reply->cluster_id.data, &history, &peers, err);
    strlist_done(&peers);
    if (r < 0)
        fatal(err_text(err, r));
    log_notice("Joined the cluster");
    membership->trouble[0] = '\0';
    stop_joining(membership);
    r = membership->callbacks->on_member(err, membership->data);
    if (r < 0)
        fatal(err_text(err, r));
    membership->callbacks->on_status(membership->data);
    return 0;
}

static void on_trouble(const char *why, bool final, void *data)
{
    struct membership *membership = data;
    uint64_t now = now_ms();
    bool known = streq(membership->trouble, why);

    snprintf(membership->trouble, sizeof membership->trouble, "%s", why);
    if (membership->manual && final) {
        log_warn("Cannot join: %s", why);
        answer_failure(membership, 403, why);
        give_up(membership);
    } else if (!known || now - membership->trouble_ms >= TROUBLE_LOG_MS) {
        membership->trouble_ms = now;
        log_warn("Cannot join yet: %s. Trying again", why);
    }
    membership->callbacks->on_status(membership->data);
}

static int start_joining(struct membership *membership, const struct strlist *addresses, bool manual,
                         struct err *err)
{
    struct join_client_callbacks callbacks = {
        .machine = join_client_machine, .on_admitted = on_admitted, .on_trouble = on_trouble};
    int r;

    if (!membership->config->insecure) {
        callbacks.token = join_client_token;
        callbacks.request = join_client_request;
        r = credentials_request(local_machine_credentials(membership->machine), &membership->request, err);
        if (r < 0)
            return r;
    }
    local_machine_prepare_join(membership->machine);
    membership->manual = manual;
    membership->trouble[0] = '\0';
    membership->join_client =
        join_client_new(membership->loop, membership->port, addresses, &callbacks, membership);
    return 0;
}

/* ---- by configuration ---- */

static int begin(struct membership *membership, struct err *err)
{
    _cleanup_(freep) char *why = NULL;

    if (membership->config->bootstrap && member_is_superseded(membership->config->data_dir, &why))
        log_warn("Ignoring bootstrap = true: %s. To create a new cluster, run \"fleetctl init\"", why);
    else if (membership->config->bootstrap)
        return found(membership, "bootstrap = true", err);
    if (membership->config->join.count > 0)
        return start_joining(membership, &membership->config->join, false, err);
    return 0;
}

void membership_reconsider(struct membership *membership, const struct strlist *changed)
{
    struct err err = {0};
    int r;

    if (local_machine_is_member(membership->machine) || membership->manual ||
        (!strlist_has(changed, "bootstrap") && !strlist_has(changed, "join")))
        return;
    stop_joining(membership);
    r = begin(membership, &err);
    if (r < 0)
        fatal(err_text(&err, r));
    membership->callbacks->on_status(membership->data);
}

int membership_start(struct membership *membership, struct port *port, struct router *router,
                     struct listeners *listeners, struct err *err)
{
    bool is_member;
    int r;

    membership->port = port;
    membership->router = router;
    membership->listeners = listeners;
    r = local_machine_load(membership->machine, &is_member, err);
    if (r < 0)
        return r;
    if (!is_member)
        return begin(membership, err);
    if (!local_machine_member(membership->machine)->removed)
        return membership->callbacks->on_member(err, membership->data);
    removal_resume(membership);
    return 0;
}

/* ---- by hand ---- */

static bool is_path(const struct http_request *request, const char *name)
{
    const char *path = request->path;

    if (str_has_prefix(path, "/fleet/v1/"))
        path += strlen("/fleet/v1/");
    else if (str_has_prefix(path, "/v1-alpha/"))
        path += strlen("/v1-alpha/");
    return streq(path, name);
}

/* Whether a member may join again: its certificate has ended, or its authority is not trusted any more, so it
 * has no session. */
static bool may_join_again(const struct membership *membership, const struct http_request *request)
{
    return is_path(request, "join") && !membership->config->insecure &&
           !worker_is_connected(membership->worker);
}

/* Whether this host may found or join a cluster now. Otherwise answers the request. */
static bool may_change(struct membership *membership, struct http_request *request)
{
    char cluster[2 * CLUSTER_ID_SIZE + 1];
    _cleanup_(freep) char *text = NULL;

    if (!streq(request->method, "POST")) {
        reply_error(request, 405, "only POST supported against this resource");
    } else if (request->caller->kind != ACCESS_LOCAL) {
        reply_error(request, 403, "init and join are accepted only on the host's own socket");
    } else if (local_machine_member(membership->machine)->removed) {
        reply_error(
            request, 409,
            "this host was removed from its cluster, and is still stopping its units: try again soon");
    } else if (local_machine_is_member(membership->machine) && !may_join_again(membership, request)) {
        id_to_hex(local_machine_member(membership->machine)->cluster_id, CLUSTER_ID_SIZE, cluster);
        text = xasprintf("this host is a member of cluster %s already", cluster);
        reply_error(request, 409, text);
    } else if (membership->stopping) {
        reply_error(request, 503, "fleetd is stopping");
    } else if (membership->by_hand.request != NULL) {
        reply_error(request, 409, "this host is already joining a cluster");
    } else {
        return true;
    }
    return false;
}

static int read_init(const json_t *body, unsigned *ret_voters, struct err *err)
{
    uint64_t voters;
    int r = http_json_get_count(body, "voters", 0, &voters, err);

    if (r >= 0 && voters != 0 && (voters > SETTING_VOTERS_MAX || voters % 2 == 0))
        r = err_set(err, -EINVAL, "voters: 1, 3, 5 or 7");
    if (r >= 0)
        *ret_voters = (unsigned)voters;
    return r;
}

static void on_init(struct membership *membership, struct http_request *request, const json_t *body)
{
    struct err err = {0};
    int r = read_init(body, &membership->voters, &err);

    if (r < 0) {
        reply_error(request, 400, err_text(&err, r));
        return;
    }
    stop_joining(membership); /* A request by hand comes before the configuration. */
    membership->by_hand.request = request;
    membership->by_hand.deadline_ms = now_ms() + BY_HAND_MS;
    r = found(membership, "by hand", &err);
    if (r < 0 && local_machine_is_member(membership->machine))
        fatal(err_text(&err, r));
    if (r < 0)
        answer_failure(membership, 500, err_text(&err, r));
    membership->callbacks->on_status(membership->data);
}

static int read_addresses(const json_t *body, struct strlist *ret, struct err *err)
{
    const json_t *list;
    int r = http_json_get_array(body, "addresses", &list, err);

    if (r < 0)
        return r;
    if (json_array_size(list) == 0 || json_array_size(list) > CONFIG_JOIN_MAX)
        return err_set(err, -EINVAL, "%zu addresses are given: 1 to %u are needed", json_array_size(list),
                       CONFIG_JOIN_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *address = json_string_value(json_array_get(list, i));

        if (address == NULL)
            return err_set(err, -EINVAL, "an address is not a string");
        r = config_check_address(address, err);
        if (r < 0)
            return r;
        strlist_add(ret, address);
    }
    return 0;
}

static int read_join(const struct membership *membership, const json_t *body, struct strlist *ret_addresses,
                     struct by_hand *ret, struct err *err)
{
    const char *token;
    uint64_t timeout_ms;
    int r = read_addresses(body, ret_addresses, err);

    if (r >= 0)
        r = http_json_get_string(body, "token", &token, err);
    if (r >= 0)
        r = http_json_get_count(body, "timeoutMS", BY_HAND_MS, &timeout_ms, err);
    if (r < 0)
        return r;
    if (membership->config->insecure && token[0] != '\0')
        return err_set(
            err, -EINVAL,
            "a token is given, but \"insecure = true\" is set in this host's fleet.conf: remove that line");
    if (!membership->config->insecure) {
        if (token[0] == '\0')
            return err_set(err, -EINVAL, "a join token is needed (fleetctl join-token, on a member)");
        r = join_token_parse(token, &ret->token, err);
        if (r < 0)
            return r;
    }
    ret->deadline_ms = now_ms() + (timeout_ms < BY_HAND_MS_MAX ? timeout_ms : BY_HAND_MS_MAX);
    return 0;
}

static void on_join(struct membership *membership, struct http_request *request, const json_t *body)
{
    struct strlist addresses = {0};
    struct by_hand by_hand = {.request = request, .joined = true};
    struct err err = {0};
    int r = read_join(membership, body, &addresses, &by_hand, &err);

    if (r < 0) {
        reply_error(request, 400, err_text(&err, r));
    } else {
        stop_joining(membership);
        membership->by_hand = by_hand;
        r = start_joining(membership, &addresses, true, &err);
        if (r < 0)
            answer_failure(membership, 500, err_text(&err, r));
    }
    explicit_bzero(&by_hand, sizeof by_hand);
    strlist_done(&addresses);
    membership->callbacks->on_status(membership->data);
}

bool membership_request(struct membership *membership, struct http_request *request)
{
    static const struct {
        const char *name;
        void (*begin)(struct membership *membership, struct http_request *request, const json_t *body);
    } kinds[] = {{"init", on_init}, {"join", on_join}};

    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        _cleanup_(http_json_decrefp) json_t *body = NULL;
        struct err err = {0};
        int r;

        if (!is_path(request, kinds[i].name))
            continue;
        if (!router_admits(membership->router, request, PKI_ROLE_ADMIN) || !may_change(membership, request))
            return true;
        r = http_json_parse_object(request->body, request->body_size, &body, &err);
        if (r < 0) {
            err_prefix(&err, r, "unable to decode body");
            reply_error(request, 400, err_text(&err, r));
        } else {
            audit_change(&(struct audit_event){.caller = request->caller,
                                               .peer = request->peer,
                                               .method = request->method,
                                               .path = request->path,
                                               .outcome = "begun"});
            kinds[i].begin(membership, request, body);
        }
        return true;
    }
    return false;
}

/* Ends an attempt by hand, and continues as the configuration says. */
static void give_up(struct membership *membership)
{
    struct err err = {0};
    int r;

    if (!membership->manual)
        return;
    stop_joining(membership);
    membership->manual = false;
    r = local_machine_is_member(membership->machine) ? 0 : begin(membership, &err);
    if (r < 0)
        log_error("%s", err_text(&err, r));
    membership->callbacks->on_status(membership->data);
}

void membership_client_gone(struct membership *membership, struct http_request *request)
{

    if (membership->by_hand.request != request)
        return;
    forget_by_hand(membership);
    if (!membership->stopping)
        give_up(membership);
}

/* Joins again by the configuration after the certificate has ended, if there is a token. The leader renews
 * it if there is a session, and no certificate helps if this host's clock is wrong. */
static void join_again_if_ended(struct membership *membership)
{
    const struct config *config = membership->config;
    struct err err = {0};

    if (!local_machine_is_member(membership->machine) || local_machine_member(membership->machine)->removed ||
        membership->join_client != NULL || worker_is_connected(membership->worker) ||
        uplink_clock(worker_uplink(membership->worker)) == UPLINK_CLOCK_SUSPECT ||
        !credentials_ended(local_machine_credentials(membership->machine), wall_ms()) ||
        config->join.count == 0 || (config->join_token[0] == '\0' && config->join_token_file[0] == '\0'))
        return;
    if (start_joining(membership, &config->join, false, &err) < 0)
        log_warn("%s", err.text);
}

void membership_tick(struct membership *membership)
{
    const struct by_hand *by_hand = &membership->by_hand;
    const struct uplink *uplink = worker_uplink(membership->worker);
    /* A removed host has no uplink. */
    const char *trouble =
        membership->join_client == NULL && uplink != NULL ? uplink_trouble(uplink) : membership->trouble;
    _cleanup_(freep) char *text = NULL;

    join_again_if_ended(membership);
    if (by_hand->request == NULL || now_ms() < by_hand->deadline_ms)
        return;
    if (local_machine_is_member(membership->machine) && membership->join_client == NULL)
        text = xasprintf("this host is a member now, but has no session to a leader yet: %s", trouble);
    else
        text =
            xasprintf("no usable response in time%s%s", trouble[0] != '\0' ? "; last error: " : "", trouble);
    answer_failure(membership, 504, text);
    give_up(membership);
}

/* ---- status, end ---- */

unsigned membership_founding_voters(const struct membership *membership)
{
    return membership->voters;
}

void membership_describe(const struct membership *membership, char *to, size_t size)
{

    if (membership->join_client == NULL)
        snprintf(to, size,
                 "waiting: this host belongs to no cluster (fleetctl init makes one, fleetctl join HOST:PORT "
                 "--token-file FILE joins one)");
    else
        snprintf(to, size, "joining a cluster%s%s", membership->trouble[0] != '\0' ? ": " : "",
                 membership->trouble);
}

void membership_close(struct membership *membership, void (*done)(void *data), void *data)
{

    pki_blob_done(&membership->request);
    if (membership->join_client != NULL)
        join_client_close(TAKE_PTR(membership->join_client), done, data);
    else
        done(data);
}

struct membership *membership_new(uv_loop_t *loop, const struct config *config, struct local_machine *machine,
                                  struct worker *worker, const struct membership_callbacks *callbacks,
                                  void *data)
{
    struct membership *membership = NEW0(struct membership);

    membership->loop = loop;
    membership->config = config;
    membership->machine = machine;
    membership->worker = worker;
    membership->callbacks = callbacks;
    membership->data = data;
    return membership;
}

void membership_set_stopping(struct membership *membership)
{
    membership->stopping = true;
}

void membership_free(struct membership *membership)
{
    if (membership == NULL)
        return;
    pki_blob_done(&membership->request);
    forget_by_hand(membership);
    free(membership);
}
