/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/scopes.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"

/* Snapshots and the log have these texts. */
static const char *const suffixes[] = {
    [SCOPE_INSIDE] = "",
    [SCOPE_LAPSED_IN_USE] = ":in-use",
    [SCOPE_LAPSED] = ":lapsed",
};

static enum scope_state state_of_suffix(const char *suffix)
{
    if (suffix[0] == '\0')
        return SCOPE_INSIDE;
    return streq(suffix, suffixes[SCOPE_LAPSED_IN_USE]) ? SCOPE_LAPSED_IN_USE : SCOPE_LAPSED;
}

bool scope_is_twin(const struct strlist *scope, size_t index)
{
    const char *entry = scope->items[index];

    return index + 1 < scope->count && str_has_prefix(scope->items[index + 1], entry) &&
           scope->items[index + 1][strlen(entry)] == ':';
}

static char **find_entry(const struct strlist *scope, const char *machine_id)
{
    const size_t size = strlen(machine_id);

    for (size_t i = 0; i < scope->count; i++)
        if (strncmp(scope->items[i], machine_id, size) == 0 && strcspn(scope->items[i], ":") == size &&
            !scope_is_twin(scope, i))
            return &scope->items[i];
    return NULL;
}

enum scope_state scope_state_of(const struct strlist *scope, const char *machine_id)
{
    char *const *entry = find_entry(scope, machine_id);

    if (entry == NULL)
        return scope->count == 0 ? SCOPE_INSIDE : SCOPE_OUTSIDE;
    return state_of_suffix(*entry + strlen(machine_id));
}

enum scope_state scope_read_entry(const char *entry, char ret_machine_id[MACHINE_ID_SIZE])
{
    const size_t size = strcspn(entry, ":");

    snprintf(ret_machine_id, MACHINE_ID_SIZE, "%.*s", (int)size, entry);
    return state_of_suffix(entry + size);
}

void scope_add_twins(struct strlist *scope)
{
    char id[MACHINE_ID_SIZE];

    for (size_t i = 0; i < scope->count && scope->count < CREDENTIAL_SCOPE_MAX; i++)
        if (scope_read_entry(scope->items[i], id) == SCOPE_LAPSED_IN_USE && !strlist_has(scope, id))
            strlist_add(scope, id);
    strlist_sort(scope);
}

void scope_set(struct strlist *scope, const char *machine_id, enum scope_state state)
{
    char **entry = find_entry(scope, machine_id);

    assert(state != SCOPE_OUTSIDE);
    if (entry == NULL)
        return;
    if (entry > scope->items && scope_is_twin(scope, (size_t)(entry - scope->items) - 1)) {
        strlist_remove(scope, machine_id);
        entry = find_entry(scope, machine_id);
    }
    free(*entry);
    *entry = xasprintf("%s%s", machine_id, suffixes[state]); /* All ids have one length: the order stays. */
}

bool scope_lapse(struct strlist *scope, const char *machine_id, enum scope_state state)
{
    if (find_entry(scope, machine_id) == NULL || scope_state_of(scope, machine_id) >= state)
        return false;
    scope_set(scope, machine_id, state);
    return true;
}

enum scope_state scope_state_after(const struct registry *registry, const Fleet__RegisterMachine *command)
{
    const struct registry_machine *known = registry_machine(registry, command->machine_id);

    /* Only a join brings another key. An insecure cluster has neither keys nor values. */
    if (!command->joins || command->key.len != FINGERPRINT_SIZE)
        return SCOPE_INSIDE;
    if (known == NULL || !known->registered)
        return SCOPE_LAPSED;
    if (memcmp(known->key, command->key.data, FINGERPRINT_SIZE) == 0)
        return SCOPE_INSIDE;
    /* A host that lies about its boot keeps a unit waiting, and still gets no value. */
    if (known->awaited || (known->boot_id[0] != '\0' && streq(known->boot_id, command->boot_id)))
        return SCOPE_LAPSED_IN_USE;
    return SCOPE_LAPSED;
}

bool scope_admits(const struct strlist *scope, const char *machine_id, bool stays)
{
    const enum scope_state state = scope_state_of(scope, machine_id);

    return state == SCOPE_INSIDE || (stays && state == SCOPE_LAPSED_IN_USE);
}
