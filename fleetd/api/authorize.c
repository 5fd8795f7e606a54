/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/authorize.h"

#include "base/cleanup.h"
#include "protocol/limits.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/security.h"

_Static_assert(CLIENT_NAME_BYTES == PKI_ID_SIZE && CLIENT_SERIAL_BYTES == PKI_SERIAL_SIZE &&
                   FINGERPRINT_SIZE == PKI_FINGERPRINT_SIZE && CLIENT_ROLE_SCHEDULER == PKI_ROLE_SCHEDULER &&
                   CLIENT_ROLE_RELEASER == PKI_ROLE_RELEASER,
               "what a certificate says fits the registry");

enum access_certificate api_certificate(const struct registry *registry, const struct access_caller *caller,
                                        uint64_t wall_ms)
{
    const struct registry_client *client = registry_client(registry, caller->serial);

    if (client == NULL || !streq(client->name, caller->name) || client->role != (uint32_t)caller->role ||
        !access_has_certificate(caller, client->fingerprint))
        return ACCESS_CERTIFICATE_UNKNOWN;
    if (client->revoked)
        return ACCESS_CERTIFICATE_REVOKED;
    return wall_ms >= client->expires_wall_ms ? ACCESS_CERTIFICATE_EXPIRED : ACCESS_CERTIFICATE_VALID;
}

enum access_certificate api_certificate_here(const struct registry *registry, uint64_t leader_id,
                                             const struct access_caller *caller, uint64_t wall_ms)
{
    enum access_certificate found;

    if (!registry_is_secure(registry))
        return ACCESS_CERTIFICATE_UNCHECKED; /* This registry has no certificates. */
    found = api_certificate(registry, caller, wall_ms);
    return found == ACCESS_CERTIFICATE_UNKNOWN && leader_id == 0 ? ACCESS_CERTIFICATE_UNCHECKED : found;
}

enum pki_role api_host_role(const struct registry *registry, const struct store_server *servers, size_t count,
                            const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);

    if (machine == NULL || !machine->registered)
        return PKI_ROLE_NONE;
    for (size_t i = 0; i < count; i++)
        if (servers[i].id == machine->server_id &&
            (servers[i].role == SERVER_VOTER || servers[i].role == SERVER_STANDBY) &&
            peers_machine_of_server(registry, servers[i].id) == machine)
            return PKI_ROLE_ADMIN;
    return (enum pki_role)registry_setting_number(registry, SETTING_HOST_ROLE);
}

/* Whether the machine was removed from the cluster. Its session may still be open, because it is stopping
 * units. The registry remembers only the latest removals, so the scheduler is asked, too. */
static bool is_removed(const struct api *api, const struct registry *registry, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);

    if (machine != NULL && machine->registered)
        return false;
    return registry_removed(registry, machine_id) != NULL ||
           scheduler_awaits_removed(api->backend.scheduler(api->data), machine_id);
}

/* The leader has the data, whatever other machine an older version has given its server id. So an
 * administrator can remove that machine. */
static enum pki_role role_of_via(const struct api *api, const struct registry *registry, const char *via)
{
    struct store_server servers[RAFT_SERVERS_MAX];

    if (api->backend.machine_id != NULL && streq(api->backend.machine_id(api->data), via))
        return PKI_ROLE_ADMIN;
    return api_host_role(registry, servers, api->backend.servers(servers, RAFT_SERVERS_MAX, api->data), via);
}

/* The revision that the registry has for the unit on this machine, or NULL. The machine's reports do not
 * count. */
static const struct registry_content *content_on(const struct api_request *request,
                                                 const struct registry_unit *unit)
{
    const struct registry_copy *copy = registry_copy_on(unit, request->via);
    const bool is_wanted = scheduler_leads(api_scheduler(request)) &&
                           scheduler_machine_wants(api_scheduler(request), request->via, unit);

    if (copy != NULL && copy->content != NULL && (is_wanted || !unit->requirements->global))
        return copy->content;
    return is_wanted ? unit->content : NULL;
}

const struct requirements *api_caller_requirements(const struct api_request *request)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, request->caller.unit);
    const struct registry_content *content = unit != NULL ? content_on(request, unit) : NULL;

    return content != NULL ? registry_requirements(unit, content) : NULL;
}

/* request->name is the credential, the topic or the key. */
static int admit_unit(const struct api_request *request, struct err *err)
{
    const struct requirements *r = api_caller_requirements(request);
    const char *lacks = "option for this request";
    bool has = false;

    if (r == NULL)
        return err_set(err, -EACCES, "the cluster does not run %s on this machine", request->caller.unit);
    switch (request->grant) {
    case GRANT_NONE: break;
    case GRANT_CREDENTIAL:
        has = registry_level(api_registry(request)) >= FEATURE_LEVEL_NAMES &&
              credential_uses_may_set(&r->credentials, request->name);
        lacks = "MaySetCredential= for this credential";
        break;
    case GRANT_NOTICE:
        has = grants_may_notify(&r->grants, request->name);
        lacks = "MayNotify= for this topic";
        break;
    case GRANT_PROBLEMS:
        has = r->grants.reads_problems;
        lacks = "MayRead=problems";
        break;
    case GRANT_DATA:
        has = r->grants.reads_data;
        lacks = "MayRead=data";
        break;
    case GRANT_MACHINES:
        has = r->grants.reads_machines;
        lacks = "MayRead=machines";
        break;
    case GRANT_METRICS:
        has = r->grants.reads_metrics;
        lacks = "MayRead=metrics";
        break;
    case GRANT_CLAIM:
        has = strlist_has(&r->grants.claims, request->name);
        lacks = "MayClaim= for this key";
        break;
    }
    return has ? 0
               : err_set(err, -EACCES, "unit %s has no %s; add it to [X-Fleet]", request->caller.unit, lacks);
}

int api_admit(const struct api_request *request, enum pki_role needed, struct err *err)
{
    const struct api *api = request->api;
    const struct registry *registry = api_registry(request);
    struct access_facts facts = {
        .secure = api->backend.secure(api->data), .via = "", .via_role = PKI_ROLE_ADMIN};
    uint64_t now = api_wall_ms(api);

    if (request->via != NULL) {
        if (is_removed(api, registry, request->via))
            return err_set(err, -EACCES,
                           "this machine was removed from the cluster, so its requests are refused");
        if (needed == PKI_ROLE_NONE)
            return admit_unit(request, err);
        facts.via = registry_machine_name(registry, request->via);
        facts.via_role = role_of_via(api, registry, request->via);
    }
    facts.certificate =
        request->via == NULL
            ? api_certificate_here(registry, api->backend.leader_id(api->data), &request->caller, now)
            : api_certificate(registry, &request->caller, now);
    return access_check(&request->caller, &facts, needed != PKI_ROLE_NONE ? needed : PKI_ROLE_OPERATOR, err);
}

int api_admit_scheduler(const struct api_request *request, const char *scheduler, struct err *err)
{
    const struct access_caller *caller = &request->caller;

    if (caller->role != PKI_ROLE_SCHEDULER || (scheduler != NULL && streq(scheduler, caller->name)))
        return 0;
    return err_set(err, -EACCES,
                   "client %s has the role scheduler, which covers only units with Scheduler=%s",
                   caller->name, caller->name);
}
