/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the step that give credentials to a container as Podman secrets (state.h).
 *
 * Each value of each unit is a secret of its own, with the driver "shell": Podman stores only a command that
 * prints the credential's file in /run (credentials/values.h). So no secret is ever replaced, and a running
 * container keeps its value. */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include "base/alloc.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/credentials/grant.h"

/* Podman wants some bytes to store, and the driver ignores them. */
#define NO_VALUE "/proc/version"

/* The key of the credential's file; NULL: the cluster has no such credential. The caller owns it. */
static char *key_of(const struct preparation *p, const char *name)
{
    _cleanup_(strlist_done) struct strlist keys = {0};

    written_unit_select(&p->tokens, GRANT_STEP ":", &keys);
    for (size_t i = 0; i < keys.count; i++)
        if (grant_name(keys.items[i]) != NULL && streq(grant_name(keys.items[i]), name))
            return xstrdup(keys.items[i]);
    return NULL;
}

static char *secret_of(const char *key)
{
    char hash[UNIT_HASH_SIZE];

    unit_hash(key, strlen(key), hash);
    return xasprintf("fleet-%.24s", hash);
}

enum prepare_result container_name_secrets(struct preparation *p, struct container_state *state)
{
    const struct strlist *names = &p->requirements->quadlet->secrets;

    strlist_done(&state->secrets);
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *key = key_of(p, names->items[i]),
                              *secret = key != NULL ? secret_of(key) : NULL;

        if (secret == NULL)
            continue;
        container_use(p, OWNED_SECRET, secret);
        strlist_take(&state->secrets, xasprintf("%s=%s", names->items[i], secret));
    }
    return PREPARE_DONE;
}

/* Names of units and credentials have no quote, comma or percent sign. */
static void add_creation(struct unit_file *service, const struct podman_options *options, const char *secret,
                         const char *directory, const char *key)
{
    _cleanup_(freep) char *driver = xasprintf(
        "--driver-opts=lookup=cat '%s/%s',store=cat >/dev/null,delete=true,list=true", directory, key);

    podman_add_command(service, options, "-secret create --driver=shell", NULL,
                       PODMAN_ARGUMENTS(driver, secret, NO_VALUE));
}

enum prepare_result container_make_secrets(struct preparation *p, struct container_state *state)
{
    const struct strlist *names = &p->requirements->quadlet->secrets;
    _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
    enum prepare_result result;
    struct err err = {0};

    if (state->has_secrets || names->count == 0)
        return PREPARE_DONE;
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *key = key_of(p, names->items[i]),
                              *secret = key != NULL ? secret_of(key) : NULL;

        if (key != NULL && grant_since(key) == 0) /* The value comes with the assignment, or is revoked. */
            continue;
        if (secret != NULL && state->task == NULL && owned_add_secret(p->agent, secret, &err) < 0)
            return prepare_fail(p, "%s", err.text);
        if (secret != NULL)
            add_creation(service, &state->options, secret, p->agent->credentials_directory, key);
        podman_add_command(service, &state->options, "secret inspect", "{{.ID}}",
                           PODMAN_ARGUMENTS("--", secret != NULL ? secret : names->items[i]));
    }
    if (unit_file_get(service, "Service", "ExecStart") == NULL)
        return PREPARE_DONE;
    result = container_run(p, state, service, "creating its secrets",
                           "provide its secrets, which must be credentials of the cluster (fleetctl "
                           "set-credential) or secrets of the host's Podman");
    state->has_secrets = result == PREPARE_DONE;
    return result;
}
