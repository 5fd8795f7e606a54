/* SPDX-License-Identifier: Apache-2.0 */
/* The swarm's credentials, and law 29: no machine gets a value for a unit that it is not assigned. Units
 * import "work.*". The credential "work.a" is never removed, so no unit waits for a user. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/credentials/change.h"
#include "protocol/base64.h"
#include "raftstore/registry/credentials.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/swarm.h"

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's --wrap chooses this name. */
int __wrap_credential_change_check_access(const struct api_request *request, struct err *err);

/* Simulated clusters are insecure. */
int __wrap_credential_change_check_access(const struct api_request *request, struct err *err)
{
    return 0;
}
/* NOLINTEND(bugprone-reserved-identifier) */

/* ---- commands ---- */

/* A command about a credential may restart or move every app. */
static void on_changed(const json_t *reply, void *data)
{
    for (unsigned i = 0; i < swarm.app_count; i++)
        swarm.apps[i].requests.count++;
}

static void send_change(const struct sim_deed *deed, const char *method, const char *path, json_t *body)
{
    on_changed(NULL, NULL);
    swarm_change(host_a(deed), (struct change){method, path, body, .answered = on_changed});
}

/* All machines but one, or all. */
static json_t *draw_scope(const struct sim_deed *deed, uint64_t *chance)
{
    const bool leaves_one_out = swarm_draw(chance, 3) > 0;
    json_t *ids = json_array();

    for (unsigned i = 0; i < swarm.host_count && leaves_one_out; i++)
        if (i != deed->b)
            json_array_append_new(ids, json_string(sim.hosts[i].machine_id));
    return ids;
}

void swarm_set_credential(const struct sim_deed *deed)
{
    uint64_t chance = deed->mask;
    const unsigned number = (unsigned)swarm_draw(&chance, 4);
    const bool no_restart = swarm_draw(&chance, 4) == 0;
    const char *path = swarm_draw(&chance, 2) == 0 ? "credentials/work.a" : "credentials/work.b";
    _cleanup_(freep) char *value = xasprintf(VALUE_PREFIX "%u%s%s", number, strchr(path, '.'),
                                             no_restart ? NO_RESTART_SUFFIX : ""),
                          *text = base64_from_bytes(value, strlen(value));
    json_t *body = json_pack("{s:s, s:b}", "value", text, "noRestart", no_restart);

    if (swarm_draw(&chance, 4) == 0)
        json_object_set_new(body, "onlyOn", draw_scope(deed, &chance));
    if (json_object_get(body, "onlyOn") != NULL && swarm_draw(&chance, 3) == 0) {
        json_object_del(body, "value");
        path = "credentials/work.*";
    }
    sim_note(host_a(deed), "client: sets %s", credential_is_pattern(path) ? "the limit of work.*" : value);
    send_change(deed, "PUT", path, body);
}

void swarm_remove_credential(const struct sim_deed *deed)
{
    if (registry_credential(sim_truth(), "work.a") != NULL)
        send_change(deed, "DELETE",
                    deed->mask % 2 == 0 ? "credentials/work.b" : "credentials/work.b?force=yes", NULL);
}

/* ---- the law ---- */

static bool is_assigned(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct registry_copy *copy = unit != NULL ? registry_copy_on(unit, host->machine_id) : NULL;

    return copy != NULL && copy->content != NULL && unit->desired != UNIT_STATE_INACTIVE;
}

static bool has_exec_prepare(const Fleet__ShareUnit *message)
{
    static const char line[] = "\nExecPrepare=";

    return message->text.len > 0 && memmem(message->text.data, message->text.len, line, strlen(line)) != NULL;
}

static bool leaves_out(const struct registry_credential *credential, const struct sim_host *host)
{
    return credential != NULL && credential->only_on.count > 0 &&
           !strlist_has(&credential->only_on, host->machine_id);
}

/* Returns the number of values. 'prepares': the machine is to run the unit's ExecPrepare= ahead. */
static size_t check_unit(const struct registry *registry, const struct sim_host *host,
                         const Fleet__ShareUnit *message, bool prepares)
{
    size_t count = 0;

    for (size_t i = 0; i < message->n_credentials; i++) {
        const struct registry_credential *credential =
            registry_credential(registry, message->credentials[i]->name);

        if (message->credentials[i]->value.len == 0)
            continue;
        if (!prepares && !is_assigned(registry_unit(registry, message->name), host))
            sim_fail("law 29: %s gets credential %s for %s, which it is not assigned", host->name,
                     credential->name, message->name);
        if (leaves_out(credential, host) || (str_has_prefix(credential->name, "work.") &&
                                             leaves_out(registry_credential(registry, "work.*"), host)))
            sim_fail("law 29: %s gets credential %s, which is only for other machines", host->name,
                     credential->name);
        count += !streq(credential->name, CREDENTIAL_ROUTES); /* The table has no VALUE_PREFIX. */
    }
    return count;
}

static size_t count_values(const Fleet__SessionDown *message)
{
    const size_t size = fleet__session_down__get_packed_size(message);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);
    const uint8_t *at = bytes;
    size_t count = 0;

    fleet__session_down__pack(message, bytes);
    for (; (at = memmem(at, size - (size_t)(at - bytes), VALUE_PREFIX, strlen(VALUE_PREFIX))) != NULL; at++)
        count++;
    return count;
}

void swarm_check_credentials(const struct registry *registry, const struct sim_host *host,
                             const Fleet__SessionDown *message)
{
    const Fleet__Share *share =
        message->message_case == FLEET__SESSION_DOWN__MESSAGE_SHARE ? message->share : NULL;
    size_t explained = 0;

    if (!registry_has_credentials(registry))
        return;
    for (size_t i = 0; share != NULL && i < share->n_units; i++)
        explained += check_unit(registry, host, share->units[i], false);
    for (size_t i = 0; share != NULL && i < share->n_prepare; i++)
        explained += check_unit(registry, host, share->prepare[i], has_exec_prepare(share->prepare[i]));
    if (count_values(message) != explained)
        sim_fail("law 29: %s gets the value of a credential outside of its assignments", host->name);
}
