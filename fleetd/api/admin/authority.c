/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /authority: the cluster's authority, the progress of its rotation, and the decisions of an
 * administrator about it. Private keys never appear here. */
#include <config.h>

#include <errno.h>

#include "base/hex.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/security/authority.h"
#include "raftstore/registry/rotation.h"

/* ---- reading ---- */

static const char *stage_of(const struct registry_authorities *authorities)
{
    static const char *const words[] = {
        [ROTATION_STEADY] = "steady",
        [ROTATION_SPREADING] = "spreading",
        [ROTATION_REISSUING] = "reissuing",
    };

    return words[registry_rotation(authorities)];
}

static json_t *awaited_json(const struct api_request *request, const uint8_t issuing_key[FINGERPRINT_SIZE])
{
    const struct registry *registry = api_registry(request);
    json_t *list = json_array();
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++) {
        json_t *json;

        if (!rotation_awaits(registry_authorities(registry), issuing_key, machines[i]))
            continue;
        json = json_object();
        http_json_set_text(json, "machineID", machines[i]->id);
        http_json_set_text(json, "hostname", machines[i]->hostname);
        http_json_set_text(json, "state", api_machine_state(api_scheduler(request), machines[i]));
        json_array_append_new(list, json);
    }
    return list;
}

int api_authority_get(struct api_request *request, struct err *err)
{
    const struct registry_authorities *authorities = registry_authorities(api_registry(request));
    const struct registry_authority *issuing = &authorities->issuing;
    char fingerprint[2 * FINGERPRINT_SIZE + 1];
    struct pki_info info;
    json_t *json;
    int r;

    if (issuing->certificate == NULL)
        return api_answer_error(request, 404, "the cluster is insecure: it has no certificate authority");
    r = pki_read(issuing->certificate, issuing->certificate_size, &info, err);
    if (r < 0)
        return r;
    id_to_hex(issuing->fingerprint, FINGERPRINT_SIZE, fingerprint);
    json = json_object();
    http_json_set_text(json, "fingerprint", fingerprint);
    http_json_set_count(json, "expires", info.not_after_ms);
    if (authority_expires_soon(info.not_after_ms, api_wall_ms(request->api)))
        json_object_set_new(json, "expiresSoon", json_true());
    http_json_set_text(json, "stage", stage_of(authorities));
    http_json_set_nonzero(json, "since", authorities->since_wall_ms);
    http_json_set_array(json, "waiting", awaited_json(request, info.key_id));
    return api_answer_json(request, json);
}

/* ---- changing ---- */

static int propose(struct api_request *request, Fleet__RotationStep step, Fleet__Authority *authority)
{
    Fleet__RotateAuthority body = FLEET__ROTATE_AUTHORITY__INIT;

    body.step = step;
    body.authority = authority;
    return api_propose(request, &body.base, api_authority_get);
}

/* Refuses a rotation while the server of a removed machine takes part in consensus. That machine may be
 * the reason for the rotation, and would still receive the new key. */
static int check_removed_are_out(const struct api_request *request, struct err *err)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = request->api->backend.servers(servers, RAFT_SERVERS_MAX, request->api->data);

    for (size_t i = 0; i < count; i++) {
        const struct registry_removed *removed =
            registry_removed_server(api_registry(request), servers[i].id);

        if (removed != NULL)
            return err_set(err, -EEXIST,
                           "machine %s (%s) was removed but is still a Raft member, so it would get the new "
                           "CA key; retry when \"fleetctl list-members\" no longer lists it",
                           removed->machine_id, removed->hostname);
    }
    return 0;
}

static int begin(struct api_request *request, struct err *err)
{
    Fleet__Authority next;
    int r = check_removed_are_out(request, err);

    if (r >= 0)
        r = authority_next(api_registry(request), api_wall_ms(request->api), &next, err);
    if (r < 0)
        return r;
    r = propose(request, FLEET__ROTATION_STEP__ROTATION_STEP_BEGIN, &next);
    authority_next_done(&next);
    return r;
}

/* Finds a machine that the rotation waits for, and that is connected: it will be ready in a moment. */
static const struct registry_machine *find_ready(const struct api_request *request)
{
    const struct registry *registry = api_registry(request);
    const struct registry_authority *issuing = &registry_authorities(registry)->issuing;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    struct pki_info info;

    if (pki_read(issuing->certificate, issuing->certificate_size, &info, NULL) < 0)
        return NULL;
    for (size_t i = 0; i < count; i++)
        if (rotation_awaits(registry_authorities(registry), info.key_id, machines[i]) &&
            scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_READY)
            return machines[i];
    return NULL;
}

/* Continues without the machines that are away. Only they need a new join token to return. */
static int force(struct api_request *request)
{
    enum registry_rotation now = registry_rotation(registry_authorities(api_registry(request)));
    const struct registry_machine *ready = find_ready(request);

    if (now == ROTATION_STEADY)
        return api_answer_error(request, 409, "the certificate authority is not being rotated");
    if (ready != NULL)
        return api_answer_error(
            request, 409,
            "machine %s (%s) is reachable and is completing its step of the rotation; retry shortly",
            ready->id, ready->hostname);
    return propose(request,
                   now == ROTATION_SPREADING ? FLEET__ROTATION_STEP__ROTATION_STEP_ISSUE
                                             : FLEET__ROTATION_STEP__ROTATION_STEP_FINISH,
                   NULL);
}

int api_authority_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *action;
    const struct http_json_member members[] = {{"action", .text = &action}};
    const int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    if (r < 0)
        return r;
    if (!registry_is_secure(api_registry(request)))
        return api_answer_error(request, 400, "the cluster is insecure: it has no certificate authority");
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_authority_get);
    if (streq(action, "rotate"))
        return begin(request, err);
    if (streq(action, "force"))
        return force(request);
    if (streq(action, "cancel"))
        return propose(request, FLEET__ROTATION_STEP__ROTATION_STEP_CANCEL, NULL);
    return api_answer_error(request, 400, "action must be rotate, force or cancel, not \"%s\"", action);
}
