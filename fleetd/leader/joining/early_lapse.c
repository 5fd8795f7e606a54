/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/joining/early_lapse.h"

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/state.h"
#include "raftstore/registry/credentials.h"

static void on_stored(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                      void *data)
{
    struct leader *leader = data;

    leader->lapses_in_flight--;
    leader_log_outcome(outcome, result, reason, leader);
}

static void propose_scope(struct leader *leader, const struct registry_credential *credential,
                          const struct strlist *scope)
{
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.name = credential->name;
    body.value = (ProtobufCBinaryData){.len = credential->size, .data = credential->value};
    body.only_on = scope->items;
    body.n_only_on = scope->count;
    body.user = credential->user;
    command.if_term = store_term(leader->store);
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    leader->lapses_in_flight++;
    store_propose(leader->store, &command, on_stored, leader);
}

/* Returns whether the join must wait for this credential. */
static bool lapse(struct leader *leader, const struct registry_credential *credential, const char *machine_id,
                  enum scope_state state, bool may_propose)
{
    _cleanup_(strlist_done) struct strlist scope = {0};

    if (credential->only_on.count == 0 || scope_state_of(&credential->only_on, machine_id) == SCOPE_OUTSIDE)
        return false;
    /* That request may have the scope from before the lapse, or a value that our command would overwrite. */
    if (api_changes_credential(leader->api, credential->name))
        return true;
    strlist_copy(&scope, &credential->only_on);
    /* The command cannot store a scope without a value. */
    if (!registry_credential_is_set(credential) || !scope_lapse(&scope, machine_id, state))
        return false;
    scope_add_twins(&scope);
    if (may_propose)
        propose_scope(leader, credential, &scope);
    return true;
}

int early_lapse_check(struct leader *leader, const Fleet__RegisterMachine *joining, struct err *err)
{
    const struct registry *registry = store_registry(leader->store);
    const enum scope_state state = scope_state_after(registry, joining);
    _cleanup_(credential_list_done) struct credential_list all = {0};
    /* A command has the whole scope, so it would undo the lapse of an earlier one that is not applied yet. */
    const bool may_propose = leader->lapses_in_flight == 0;
    bool waits = false;

    if (registry_level(registry) >= FEATURE_LEVEL_IDENTITY || !scope_is_lapsed(state))
        return 0;
    registry_list_credentials(registry, &all);
    for (size_t i = 0; i < all.count; i++)
        waits |= lapse(leader, all.items[i], joining->machine_id, state, may_propose);
    return waits ? err_set(
                       err, -EAGAIN,
                       "the leader first withdraws the credentials of this machine id's earlier installation")
                 : 0;
}
