/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/credentials.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <nettle/memops.h>
#include <utlist.h>

#include "base/alloc.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/state.h"

/* ---- questions ---- */

static struct registry_credential *find(const struct registry *registry, const char *name)
{
    struct registry_credential *credential;

    HASH_FIND_STR(registry->credentials.by_name, name, credential);
    return credential;
}

const struct registry_credential *registry_credential(const struct registry *registry, const char *name)
{
    return find(registry, name);
}

bool registry_has_credentials(const struct registry *registry)
{
    return registry->credentials.by_name != NULL;
}

bool registry_credential_is_set(const struct registry_credential *credential)
{
    return credential != NULL && credential->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET;
}

static bool is_removed(const struct registry_credential *credential)
{
    return credential->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED;
}

static bool is_prefix(const struct registry_credential *credential)
{
    return credential->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_PREFIX;
}

bool registry_credential_has_value(const struct registry_credential *credential, const void *value,
                                   size_t size)
{
    return registry_credential_is_set(credential) && credential->size == size &&
           (size == 0 || memeql_sec(credential->value, value, size) != 0);
}

bool registry_credential_has_scope(const struct registry_credential *credential, const struct strlist *scope)
{
    if (credential == NULL || credential->only_on.count != scope->count)
        return credential == NULL && scope->count == 0;
    for (size_t i = 0; i < scope->count; i++)
        if (!streq(credential->only_on.items[i], scope->items[i]))
            return false;
    return true;
}

/* The order of the scoped credentials differs after a snapshot, so an answer must not depend on it. */
static const struct registry_credential *first_by_name(const struct registry_credential *first,
                                                       const struct registry_credential *other)
{
    return first == NULL || strcmp(other->name, first->name) < 0 ? other : first;
}

const struct registry_credential *registry_credential_withholder(const struct registry *registry,
                                                                 const struct registry_credential *credential,
                                                                 const char *machine_id)
{
    const struct registry_credential *outside = NULL, *lapsed = NULL;

    for (const struct registry_credential *scoped = registry->credentials.scoped; scoped != NULL;
         scoped = scoped->scoped_next) {
        enum scope_state state;

        if (scoped != credential &&
            !(is_prefix(scoped) && credential_matches(scoped->name, credential->name)))
            continue;
        state = scope_state_of(&scoped->only_on, machine_id);
        if (state == SCOPE_OUTSIDE)
            outside = first_by_name(outside, scoped);
        else if (scope_is_lapsed(state))
            lapsed = first_by_name(lapsed, scoped);
    }
    return outside ?: lapsed;
}

const struct registry_credential *registry_denied_credential(const struct registry *registry,
                                                             const struct credential_uses *uses,
                                                             const char *machine_id, bool stays)
{
    const struct registry_credential *denied = NULL;

    for (const struct registry_credential *scoped = registry->credentials.scoped; scoped != NULL;
         scoped = scoped->scoped_next)
        if (credential_uses_have(uses, scoped->name) && !scope_admits(&scoped->only_on, machine_id, stays))
            denied = first_by_name(denied, scoped);
    return denied;
}

const struct registry_credential *registry_lapsed_credential(const struct registry *registry,
                                                             const char *machine_id)
{
    const struct registry_credential *lapsed = NULL;

    for (const struct registry_credential *scoped = registry->credentials.scoped; scoped != NULL;
         scoped = scoped->scoped_next)
        if (scope_is_lapsed(scope_state_of(&scoped->only_on, machine_id)))
            lapsed = first_by_name(lapsed, scoped);
    return lapsed;
}

unsigned registry_compactions_due(const struct registry *registry)
{
    return registry->credentials.compactions_due;
}

/* ---- restarts ---- */

bool credential_restarts(const struct registry_unit *unit)
{
    const struct requirements *wanted = registry_requirements(unit, registry_wanted_content(unit));

    return registry_wanted_state(unit) == UNIT_STATE_LAUNCHED && !wanted->job.run_once &&
           (!wanted->job.ends || wanted->job.remains);
}

bool credential_restarts_replicas(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *replica;

    if (registry->level < FEATURE_LEVEL_EXACT_RESTARTS || unit->replicas.desired != UNIT_STATE_LOADED)
        return false;
    for (size_t i = 0; (replica = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (credential_restarts(replica))
            return true;
    return false;
}

void credential_fill_restart(const struct registry *registry, const struct registry_unit *unit,
                             Fleet__UnitChange *change)
{
    change->restart = change->roll = true;
    if (credential_restarts_replicas(registry, unit))
        change->desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    change->file_replicas = unit->replicas.file;
}

bool credential_meets_pause(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct registry_unit *instance;

    if (rollout == NULL || rollout->state != ROLLOUT_PAUSED)
        return false;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        if (instance->content != rollout->content)
            return true;
        for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
             copy = registry_next_copy(copy))
            if (copy->content != NULL && copy->content != rollout->content)
                return true;
    }
    return false;
}

bool credential_has_restarted(const struct registry_credential *credential, const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->revision_count; i++)
        if (unit->revisions[i].restart >= credential->since)
            return true;
    return false;
}

/* ---- lists ---- */

void credential_list_done(struct credential_list *list)
{
    free(list->items);
    *list = (struct credential_list){0};
}

static void list_add(struct credential_list *list, const struct registry_credential *credential)
{
    /* NOLINTNEXTLINE(bugprone-sizeof-expression): the items are pointers. */
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = credential;
}

static int compare_names(const void *a, const void *b)
{
    const struct registry_credential *const *x = a, *const *y = b;

    return strcmp((*x)->name, (*y)->name);
}

static void list_sort_unique(struct credential_list *list)
{
    size_t kept = 0;

    if (list->count > 1)
        qsort(list->items, list->count, sizeof(const struct registry_credential *), compare_names);
    for (size_t i = 0; i < list->count; i++)
        if (kept == 0 || list->items[kept - 1] != list->items[i])
            list->items[kept++] = list->items[i];
    list->count = kept;
}

void registry_list_credentials(const struct registry *registry, struct credential_list *ret)
{
    for (const struct registry_credential *credential = registry->credentials.by_name; credential != NULL;
         credential = credential->hh.next)
        list_add(ret, credential);
    list_sort_unique(ret);
}

void registry_list_prefixes(const struct registry *registry, struct credential_list *ret)
{
    for (const struct registry_credential *scoped = registry->credentials.scoped; scoped != NULL;
         scoped = scoped->scoped_next)
        if (is_prefix(scoped))
            list_add(ret, scoped);
    list_sort_unique(ret);
}

static bool is_given(const struct credential_uses *uses, const struct credential_use *use,
                     const struct registry_credential *credential)
{
    _cleanup_(freep) char *id = credential != NULL ? credential_use_id(uses, use, credential->name) : NULL;

    return id != NULL;
}

/* Adds the removed credentials that match the pattern, or the others. Returns whether there are any. */
static bool add_matches(const struct registry *registry, const struct credential_uses *uses,
                        const struct credential_use *use, bool removed, struct credential_list *ret)
{
    const size_t before = ret->count;

    for (const struct registry_credential *credential = registry->credentials.by_name; credential != NULL;
         credential = credential->hh.next)
        if (is_removed(credential) == removed && !is_prefix(credential) && !route_is_table(credential) &&
            is_given(uses, use, credential))
            list_add(ret, credential);
    return ret->count > before;
}

/* A proxy may start before the first route exists. */
static const struct registry_credential *find_named(const struct registry *registry, const char *name)
{
    static const struct registry_credential no_routes = {
        .name = (char *)CREDENTIAL_ROUTES,
        .state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET,
        .value = (uint8_t *)"",
        .since = 1,
    };
    const struct registry_credential *found = find(registry, name);

    return (found == NULL || is_removed(found)) && registry->level >= FEATURE_LEVEL_NAMES &&
                   streq(name, CREDENTIAL_ROUTES)
               ? &no_routes
               : found;
}

void registry_credentials_for(const struct registry *registry, const struct credential_uses *uses,
                              struct credential_list *ret)
{
    for (size_t i = 0; i < uses->count; i++) {
        const struct credential_use *use = &uses->items[i];

        if (!credential_is_pattern(use->name) && is_given(uses, use, find_named(registry, use->name)))
            list_add(ret, find_named(registry, use->name));
        else if (credential_is_pattern(use->name) && !add_matches(registry, uses, use, false, ret) &&
                 !use->has_default)
            add_matches(registry, uses, use, true, ret);
    }
    list_sort_unique(ret);
}

/* ---- changes ---- */

static struct registry_credential *add(struct registry *registry, const char *name)
{
    struct registry_credential *credential = NEW0(struct registry_credential);

    credential->name = xstrdup(name);
    credential->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED;
    credential->user = xstrdup("");
    HASH_ADD_KEYPTR(hh, registry->credentials.by_name, credential->name, strlen(name), credential);
    return credential;
}

/* 'value' NULL: it has none from now on. The caller sets the state. */
static void set_value(struct registry *registry, struct registry_credential *credential,
                      const ProtobufCBinaryData *value)
{
    if (credential->value != NULL)
        explicit_bzero(credential->value, credential->size);
    free(credential->value);
    registry->credentials.bytes -= credential->size;
    credential->size = value != NULL ? value->len : 0;
    credential->value = value != NULL ? xmemdup(value->data, value->len) : NULL;
    registry->credentials.bytes += credential->size;
}

static void set_scope(struct registry *registry, struct registry_credential *credential, char *const *ids,
                      size_t count)
{
    if (credential->only_on.count > 0)
        DL_DELETE2(registry->credentials.scoped, credential, scoped_prev, scoped_next);
    strlist_done(&credential->only_on);
    for (size_t i = 0; i < count; i++)
        strlist_add(&credential->only_on, ids[i]);
    strlist_sort(&credential->only_on);
    if (count > 0)
        DL_APPEND2(registry->credentials.scoped, credential, scoped_prev, scoped_next);
}

static void forget(struct registry *registry, struct registry_credential *credential)
{
    HASH_DEL(registry->credentials.by_name, credential);
    set_value(registry, credential, NULL);
    set_scope(registry, credential, NULL, 0);
    free(credential->name);
    free(credential->user);
    free(credential);
}

static struct registry_credential *find_removed(const struct registry *registry)
{
    struct registry_credential *credential = registry->credentials.by_name;

    while (credential != NULL && !is_removed(credential))
        credential = credential->hh.next;
    return credential;
}

/* The revisions of an open rollout may need the credential even if the unit's own does not. */
static bool may_need(const struct registry_unit *unit, const char *name)
{
    return registry_rollout(unit) != NULL || credential_uses_have(&unit->requirements->credentials, name) ||
           (quadlet_pulls(unit->requirements->quadlet) && credential_matches(name, QUADLET_REGISTRY_AUTH));
}

/* Called before the change. The machines of the credential's units must hear of it. */
static void begin_change(struct registry *registry, struct registry_credential *credential, const char *user,
                         bool discards_value)
{
    credential->wall_ms = registry->wall_ms;
    registry_set_string(&credential->user, user);
    if (discards_value && registry_credential_is_set(credential))
        registry->credentials.compactions_due = CREDENTIAL_COMPACTIONS;
    for (const struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        if (may_need(unit, credential->name)) {
            strlist_add(&registry->changes.units, unit->name);
            strlist_add(&registry->changes.credential_users, unit->name);
        }
}

/* The leader may have checked the command before a join that the log has before it. So a lapsed entry of
 * 'before' stays lapsed, unless the command readmits the machine. */
static void keep_lapsed(struct strlist *scope, const struct strlist *before,
                        const Fleet__SetCredential *command)
{
    const struct strlist readmitted = {.items = command->readmitted, .count = command->n_readmitted};
    char id[MACHINE_ID_SIZE];

    for (size_t i = 0; i < before->count; i++) {
        const enum scope_state state = scope_read_entry(before->items[i], id);

        if (!strlist_has(&readmitted, id))
            scope_lapse(scope, id, state);
    }
}

/* 'command' NULL: the credential has no scope from now on. */
static void change_scope(struct registry *registry, struct registry_credential *credential,
                         const Fleet__SetCredential *command)
{
    _cleanup_(strlist_done) struct strlist before = {0};

    strlist_copy(&before, &credential->only_on);
    set_scope(registry, credential, command != NULL ? command->only_on : NULL,
              command != NULL ? command->n_only_on : 0);
    if (command != NULL && registry->level >= FEATURE_LEVEL_IDENTITY)
        keep_lapsed(&credential->only_on, &before, command);
    if (!registry_credential_has_scope(credential, &before))
        registry->changes.everything = true; /* Other machines may fit its units now. */
}

void registry_credentials_lapse(struct registry *registry, const char *machine_id, enum scope_state state)
{
    for (struct registry_credential *scoped = registry->credentials.scoped; scoped != NULL;
         scoped = scoped->scoped_next) {
        if (!scope_lapse(&scoped->only_on, machine_id, state))
            continue;
        if (registry->level < FEATURE_LEVEL_IDENTITY) /* Only a restore gets here. */
            scope_add_twins(&scoped->only_on);
        registry->changes.everything = true;
    }
}

int registry_check_credential(const struct registry *registry, const char *name, size_t size, size_t machines,
                              struct err *err)
{
    const struct registry_credential *old = find(registry, name);
    const int r = size > 0 ? credential_name_check(name, err) : credential_name_or_prefix_check(name, err);

    if (r < 0)
        return r;
    if (size > CREDENTIAL_SIZE_MAX)
        return err_set(err, -E2BIG, "the value is larger than the limit of %u KiB",
                       CREDENTIAL_SIZE_MAX / 1024);
    if (machines > CREDENTIAL_SCOPE_MAX)
        return err_set(err, -E2BIG, "a credential can be limited to at most %u machines",
                       CREDENTIAL_SCOPE_MAX);
    if (old == NULL && HASH_COUNT(registry->credentials.by_name) >= CREDENTIALS_MAX &&
        find_removed(registry) == NULL)
        return err_set(err, -ENOSPC, "the cluster has %u credentials, which is the limit: remove some",
                       CREDENTIALS_MAX);
    if (registry->credentials.bytes - (old != NULL ? old->size : 0) + size > CREDENTIALS_BYTES_MAX)
        return err_set(err, -ENOSPC, "all credentials together would exceed the limit of %u MiB: remove some",
                       CREDENTIALS_BYTES_MAX / 1024 / 1024);
    return 0;
}

/* A prefix exists only while it has a scope. */
static void settle_prefix(struct registry *registry, struct registry_credential *prefix)
{
    prefix->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_PREFIX;
    registry_note(registry, prefix->only_on.count > 0 ? EVENT_CREDENTIAL_SET : EVENT_CREDENTIAL_REMOVED, "",
                  "", "the limit of %s", prefix->name);
    if (prefix->only_on.count == 0)
        forget(registry, prefix);
}

int registry_apply_set_credential(struct registry *registry, const Fleet__SetCredential *command)
{
    struct registry_credential *credential = find(registry, command->name);
    const bool is_new = !registry_credential_has_value(credential, command->value.data, command->value.len);
    struct err err = {0};
    int r = registry_check_credential(registry, command->name, command->value.len, command->n_only_on, &err);

    if (r < 0)
        return registry_refuse(registry, r, "%s", err.text);
    if (command->restarts != NULL)
        r = registry_apply_change_units(registry, command->restarts);
    else
        registry->version++;
    if (r < 0)
        return r;
    if (credential == NULL && HASH_COUNT(registry->credentials.by_name) >= CREDENTIALS_MAX)
        forget(registry, find_removed(registry));
    if (credential == NULL)
        credential = add(registry, command->name);
    begin_change(registry, credential, command->user, is_new);
    change_scope(registry, credential, command);
    if (credential_is_pattern(credential->name)) {
        settle_prefix(registry, credential);
        return 0;
    }
    if (is_new) {
        set_value(registry, credential, &command->value);
        credential->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET;
        credential->version++;
        credential->since = registry->version;
    }
    registry_note(registry, EVENT_CREDENTIAL_SET, "", "", "%s, version %u%s", credential->name,
                  credential->version, is_new ? "" : ", for other machines");
    return 0;
}

static bool has_all_credentials(const struct registry *registry, const struct registry_unit *unit)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    registry_credentials_for(registry, &unit->requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count; i++)
        if (!registry_credential_is_set(needed.items[i]))
            return false;
    return true;
}

/* A proxy would go on serving a removed certificate. So the route table counts as new, which restarts the
 * proxies, unless one of them could not start again. */
static void outdate_proxies(struct registry *registry, const char *removed)
{
    struct registry_credential *table = find(registry, CREDENTIAL_ROUTES);
    const struct registry_unit *unit;
    bool was_used = false;

    REGISTRY_FOREACH (unit, registry, INDEX_PROXIES, "") {
        if (!credential_restarts(unit))
            continue;
        if (!has_all_credentials(registry, unit))
            return;
        was_used |= credential_uses_have(&unit->requirements->credentials, removed);
    }
    if (was_used && route_is_table(table)) {
        begin_change(registry, table, ROUTE_TABLE_WRITER, false);
        table->since = registry->version;
    }
}

int registry_apply_remove_credential(struct registry *registry, const Fleet__RemoveCredential *command)
{
    struct registry_credential *credential = find(registry, command->name);

    if (credential == NULL || is_removed(credential))
        return registry_refuse(registry, -ENOENT, "credential %s does not exist", command->name);
    registry->version++;
    begin_change(registry, credential, command->user, true);
    change_scope(registry, credential, NULL);
    if (is_prefix(credential)) {
        settle_prefix(registry, credential);
        return 0;
    }
    set_value(registry, credential, NULL);
    credential->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED;
    registry_note(registry, EVENT_CREDENTIAL_REMOVED, "", "", "%s", credential->name);
    outdate_proxies(registry, credential->name);
    return 0;
}

int registry_apply_compact_log(struct registry *registry)
{
    registry->version++;
    if (registry->credentials.compactions_due > 0)
        registry->credentials.compactions_due--;
    return 0;
}

void registry_credentials_drop_values(struct registry *registry)
{
    for (struct registry_credential *credential = registry->credentials.by_name; credential != NULL;
         credential = credential->hh.next)
        if (registry_credential_is_set(credential)) {
            set_value(registry, credential, NULL);
            credential->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_RESTORED;
        }
}

void registry_credentials_clear(struct registry *registry)
{
    while (registry->credentials.by_name != NULL)
        forget(registry, registry->credentials.by_name);
}

/* ---- snapshots ---- */

#define CREDENTIAL_FIELDS(F) F(state), F(version), F(since), F(wall_ms)

void registry_write_credentials(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_credential *credential = registry->credentials.by_name; credential != NULL;
         credential = credential->hh.next) {
        Fleet__SnapshotCredential message = FLEET__SNAPSHOT_CREDENTIAL__INIT;

        COPY_FIELDS(CREDENTIAL_FIELDS, &message, credential);
        message.name = credential->name;
        message.user = credential->user;
        message.only_on = credential->only_on.items;
        message.n_only_on = credential->only_on.count;
        if (writer->with_values)
            message.value = message_bytes(credential->value, credential->size);
        else if (registry_credential_is_set(credential))
            message.state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_RESTORED;
        snapshot_write(writer, &message.base);
    }
}

static bool has_valid_state(const Fleet__SnapshotCredential *message)
{
    if (credential_is_pattern(message->name))
        return message->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_PREFIX && message->n_only_on > 0;
    return (unsigned)message->state <= FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_RESTORED;
}

int registry_restore_credential(struct registry *registry, const Fleet__SnapshotRecord *record,
                                struct err *err)
{
    const Fleet__SnapshotCredential *message = record->credential;
    struct registry_credential *credential;

    if (find(registry, message->name) != NULL ||
        HASH_COUNT(registry->credentials.by_name) >= CREDENTIALS_MAX || !has_valid_state(message) ||
        registry_check_credential(registry, message->name, message->value.len, message->n_only_on, NULL) < 0)
        return err_set(err, -EBADMSG, "the snapshot has an invalid credential");
    credential = add(registry, message->name);
    COPY_FIELDS(CREDENTIAL_FIELDS, credential, message);
    if (registry_credential_is_set(credential))
        set_value(registry, credential, &message->value);
    set_scope(registry, credential, message->only_on, message->n_only_on);
    registry_set_string(&credential->user, message->user);
    return 0;
}
