/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the step that give credentials to a container as Podman secrets (state.h).
 *
 * Each value of each unit is a secret of its own, with the driver "shell": Podman stores only a command that
 * prints the credential's file in /run (credentials/values.h). So no secret is ever replaced, and a running
 * container keeps its value.
 *
 * A private variable that does not fit on a line of Podman's --env-file is such a secret, too. Its command
 * prints a part of the unit's file (protocol/variables_file.h). */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include "base/alloc.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/owned.h"
#include "fleetd/agent/credentials/grant.h"
#include "protocol/variables_file.h"
#include "units/files/private_paths.h"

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

/* Sets the state's 'long_values' and 'long_lookups'. Returns false if the unit's file is unreadable. */
static bool name_long_values(struct preparation *p, struct container_state *state, const char *path)
{
    _cleanup_(variables_file_done) struct variables_file file = {0};
    _cleanup_(freep) char *text =
        p->written.directory != NULL ? podman_file_read(p->written.directory, path) : NULL;

    if (text == NULL || !variables_file_parse(text, &file))
        return false;
    for (size_t i = 0; i < file.count; i++) {
        const struct variables_entry *entry = &file.entries[i];
        _cleanup_(freep) char *lookup = NULL, *secret = NULL;

        if (entry->kind != VARIABLES_VALUE || entry->first_line == 0)
            continue;
        /* A comma would end Podman's option, so the range of lines is not sed's. */
        lookup = xasprintf("head -n %u '%s/%s' | tail -n +%u | cut -c %zu- | base64 -d", entry->last_line,
                           p->written.directory, path, entry->first_line, strlen(VARIABLES_ENCODED) + 1);
        secret = secret_of(lookup);
        container_use(p, OWNED_SECRET, secret);
        strlist_take(&state->long_values, xasprintf("%s,type=env,target=%s", secret, entry->name));
        strlist_take(&state->long_lookups, TAKE_PTR(lookup));
    }
    return true;
}

enum prepare_result container_name_secrets(struct preparation *p, struct container_state *state)
{
    const struct strlist *names = &p->requirements->quadlet->secrets;
    const char *path = private_variables_path(p->file);

    strlist_done(&state->secrets);
    strlist_done(&state->long_values);
    strlist_done(&state->long_lookups);
    if (path != NULL && !name_long_values(p, state, path))
        return prepare_fail(p, "%s is missing or damaged: apply the Compose file with --regenerate", path);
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

/* Names of units, credentials and services have no quote, comma or percent sign. */
static int add_creation(struct unit_file *service, struct preparation *p, const struct container_state *state,
                        const char *secret, const char *lookup, struct err *err)
{
    _cleanup_(freep) char *driver =
        xasprintf("--driver-opts=lookup=%s,store=cat >/dev/null,delete=true,list=true", lookup);

    podman_add_command(service, &state->options, "-secret create --driver=shell", NULL,
                       PODMAN_ARGUMENTS(driver, secret, NO_VALUE));
    return state->task == NULL ? owned_add_secret(p->agent, secret, err) : 0;
}

static void add_check(struct unit_file *service, const struct container_state *state, const char *secret)
{
    podman_add_command(service, &state->options, "secret inspect", "{{.ID}}", PODMAN_ARGUMENTS("--", secret));
}

enum prepare_result container_make_secrets(struct preparation *p, struct container_state *state)
{
    const struct strlist *names = &p->requirements->quadlet->secrets;
    _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
    enum prepare_result result;
    struct err err = {0};

    if (state->has_secrets)
        return PREPARE_DONE;
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *key = key_of(p, names->items[i]),
                              *secret = key != NULL ? secret_of(key) : NULL,
                              *lookup = xasprintf("cat '%s/%s'", p->agent->credentials_directory, key ?: "");

        if (key != NULL && grant_since(key) == 0) /* The value comes with the assignment, or is revoked. */
            continue;
        if (secret != NULL && add_creation(service, p, state, secret, lookup, &err) < 0)
            return prepare_fail(p, "%s", err.text);
        add_check(service, state, secret ?: names->items[i]);
    }
    for (size_t i = 0; i < state->long_lookups.count; i++) {
        _cleanup_(freep) char *secret = secret_of(state->long_lookups.items[i]);

        if (add_creation(service, p, state, secret, state->long_lookups.items[i], &err) < 0)
            return prepare_fail(p, "%s", err.text);
        add_check(service, state, secret);
    }
    if (unit_file_get(service, "Service", "ExecStart") == NULL)
        return PREPARE_DONE;
    result = container_run(p, state, service, "creating its secrets",
                           "provide its secrets, which must be credentials of the cluster (fleetctl "
                           "set-credential) or secrets of the host's Podman");
    state->has_secrets = result == PREPARE_DONE;
    return result;
}
