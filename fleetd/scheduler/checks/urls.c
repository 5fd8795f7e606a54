/* SPDX-License-Identifier: Apache-2.0 */
/* Checks Publish=: a name and path belong to one service, the cluster can route them, and the proxies can
 * enforce their rules. */
#include <config.h>

#include <errno.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"

#define LINE_BYTES \
    48u /* Of a line in the route table, besides its names: scheme, address, port and blanks. */
/* The rest is for the revisions that a rollout replaces. */
#define TABLE_WITH_RULES_MAX (CREDENTIAL_SIZE_MAX / 4 * 3)

/* The URLs that the cluster has after a change. */
struct owners {
    struct name_map by_place; /* Name and path -> struct owner. */
    size_t url_count;
    size_t table_size; /* An estimate from above. */
    bool has_rules;
    struct name_map guarded; /* Unit -> its struct publish_rules, as a copy that owns nothing. */
};

struct owner {
    const char *unit;
    bool has_scheme[2]; /* By 'is_https'. */
};

static void owners_done(struct owners *owners)
{
    name_map_done(&owners->by_place, NULL);
    name_map_done(&owners->guarded, NULL);
}

static bool is_same_service(const char *unit, const char *other)
{
    _cleanup_(freep) char *a = service_name_of(unit), *b = service_name_of(other);

    return a != NULL && b != NULL && streq(a, b);
}

/* The owner of a URL that a copy (apply --as) wants is usually its original, which must keep that URL. */
static int refuse_taken(const struct published_url *url, const char *owner, bool is_copy, struct err *err)
{
    _cleanup_(freep) char *text = published_url_text(url);

    if (is_copy)
        return err_set(err, -EINVAL, "Publish=%s: it is taken by %s; give the copy its own %s", text, owner,
                       url->entry_port != 0 ? "port" : "name");
    return err_set(err, -EINVAL, "Publish=%s: it is taken by %s; choose another %s, or remove it there", text,
                   owner, url->entry_port != 0 ? "port" : "name or path");
}

/* Adds all URLs, also after an error. */
static int claim(struct owners *owners, const char *unit, const struct publish_rules *rules, bool is_copy,
                 struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < rules->count; i++) {
        const struct published_url *url = &rules->urls[i];
        _cleanup_(freep) char *place = published_url_place(url);
        struct owner *owner = NAME_MAP_ENSURE(&owners->by_place, place, struct owner);

        if (owner->unit == NULL)
            owner->unit = unit;
        else if (r == 0 && !is_same_service(unit, owner->unit))
            r = refuse_taken(url, owner->unit, is_copy, err);
        if (!owner->has_scheme[url->is_https]) {
            owners->url_count++;
            owners->table_size += LINE_BYTES + strlen(place) + strlen(unit) + strlen(url->redirect ?: "");
        }
        owner->has_scheme[url->is_https] = true;
    }
    for (size_t i = 0; i < rules->guard_count; i++)
        owners->table_size +=
            LINE_BYTES + strlen(unit) + strlen(rules->guards[i].path) + strlen(rules->guards[i].value);
    if (rules->guard_count > 0)
        *NAME_MAP_ENSURE(&owners->guarded, unit, struct publish_rules) = *rules;
    owners->has_rules |= publish_rules_used(rules) != 0;
    if (r == 0 && owners->has_rules && owners->table_size > TABLE_WITH_RULES_MAX)
        return err_set(err, -E2BIG,
                       "the cluster's URLs and their rules would take more than %u KiB, which is the limit",
                       TABLE_WITH_RULES_MAX / 1024);
    if (r == 0 && owners->url_count > ROUTES_MAX)
        return err_set(err, -E2BIG, "Publish=: the cluster would have more than %u URLs, which is the limit",
                       ROUTES_MAX);
    return r;
}

/* Adds the stored units whose files the transaction leaves alone. */
static void claim_stored(struct owners *owners, const struct unit_changes *changes)
{
    _cleanup_(strlist_done) struct strlist keys = {0};
    _cleanup_(name_set_done) struct name_set seen = {0};
    const struct registry_unit *instance;

    registry_index_add_keys(changes->registry, INDEX_ROUTES, &keys);
    for (size_t i = 0; i < keys.count; i++)
        REGISTRY_FOREACH (instance, changes->registry, INDEX_ROUTES, keys.items[i]) {
            const struct registry_unit *unit = registry_history_owner(changes->registry, instance);

            if (name_set_add(&seen, unit->name) && changes_leave_file(changes, unit))
                claim(owners, unit->name, &registry_wanted_requirements(unit)->publish, false, NULL);
        }
}

static size_t count_routes(const struct registry_credential *table)
{
    size_t count = 0;

    for (size_t i = 0; registry_credential_is_set(table) && i < table->size; i++)
        count += table->value[i] == '\n';
    return count;
}

/* A larger table must not keep a proxy with many certificates from starting. */
static int check_room(const struct registry *registry, const struct owners *owners, struct err *err)
{
    const struct registry_unit *unit;

    if (!owners->has_rules &&
        owners->url_count <= count_routes(registry_credential(registry, CREDENTIAL_ROUTES)))
        return 0;
    REGISTRY_FOREACH (unit, registry, INDEX_PROXIES, "") {
        const int r = check_credentials_fit(registry, &unit->requirements->credentials, CREDENTIAL_ROUTES,
                                            owners->table_size, err);

        if (r < 0)
            return err_prefix(err, r, "Publish=: the route table would not fit into %s", unit->name);
    }
    return 0;
}

/* The rule that would hold for a part of 'place', a name and path, if another service did not have it; or
 * NULL. */
static const struct publish_guard *find_bypassed(const struct publish_rules *rules, const char *place)
{
    const char *path = strchr(place, '/');

    for (const struct published_url *url = rules->urls; url < rules->urls + rules->count; url++) {
        if (url->redirect != NULL || url->entry_port != 0 || strlen(url->name) != (size_t)(path - place) ||
            !str_has_prefix(place, url->name) || !published_path_is_within(path, url->path))
            continue;
        for (size_t i = 0; i < rules->guard_count; i++)
            if (published_path_is_within(path, rules->guards[i].path) ||
                published_path_is_within(rules->guards[i].path, path))
                return &rules->guards[i];
    }
    return NULL;
}

static void warn_of_gap(struct unit_changes *changes, const struct publish_rules *rules, const char *place,
                        const char *other)
{
    const char *unit = name_map_name(rules);
    struct unit_change *change = changes_find(changes, unit) ?: changes_find(changes, other);
    const struct publish_guard *guard = change != NULL ? find_bypassed(rules, place) : NULL;

    if (guard != NULL && !is_same_service(unit, other))
        change_warn(
            change,
            "%s=%s of %s does not protect %s, which %s serves without a rule: give that unit one, too",
            proxy_rule_option(guard->kind), guard->path, unit, place, other);
}

/* A rule holds only for its own service, although its author may have meant the whole name. */
static void warn_of_gaps(struct unit_changes *changes, const struct owners *owners)
{
    NAME_MAP_FOREACH (const struct publish_rules, rules, &owners->guarded)
        NAME_MAP_FOREACH (const struct owner, owner, &owners->by_place)
            if (name_map_get(&owners->guarded, owner->unit) == NULL)
                warn_of_gap(changes, rules, name_map_name(owner), owner->unit);
}

int check_url_network(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    return change->requirements->publish.count > 0 ? check_require_network(changes, "Publish=", err) : 0;
}

int check_urls(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(owners_done) struct owners owners = {0};
    bool is_new = false;

    CHANGES_FOREACH (change, changes) {
        int r = 0;

        if (change->requirements == NULL || change->requirements->publish.count == 0)
            continue;
        if (owners.url_count == 0)
            claim_stored(&owners, changes);
        if (route_table_is_displaced_by(registry_credential(changes->registry, CREDENTIAL_ROUTES)))
            r = err_set(err, -EINVAL,
                        "Publish= needs the name of your credential " CREDENTIAL_ROUTES
                        " for the route table; store the value under another name, and remove this one");
        if (r >= 0)
            r = claim(&owners, change->name, &change->requirements->publish, change->is_prefixed, err);
        *culprit = change;
        if (r < 0)
            return r;
        is_new |= change_is_new(change);
    }
    warn_of_gaps(changes, &owners);
    return is_new ? check_room(changes->registry, &owners, err) : 0;
}

/* ---- rules ---- */

/* "PublishAllow=". The caller owns the text. */
static char *first_option(unsigned rules)
{
    const enum proxy_rule rule = (enum proxy_rule)__builtin_ctz(rules);

    return rule == PROXY_RULE_TCP ? xstrdup("Publish=" PUBLISH_TCP_PREFIX)
                                  : xasprintf("%s=", proxy_rule_option(rule));
}

/* The rules among 'used' that a unit would ignore with these requirements. */
static unsigned ignored_by(const struct requirements *r, unsigned used)
{
    for (size_t i = 0; i < r->credentials.count; i++)
        if (streq(r->credentials.items[i].name, CREDENTIAL_ROUTES))
            return used & ~r->publish.served;
    return 0;
}

/* Each revision counts that runs, or that a rollout is still to bring. */
static unsigned ignored_by_unit(const struct registry_unit *unit, unsigned used)
{
    unsigned ignored =
        ignored_by(unit->requirements, used) | ignored_by(registry_wanted_requirements(unit), used);

    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL)
            ignored |= ignored_by(registry_requirements(unit, copy->content), used);
    return ignored;
}

static int check_running_proxies(const struct unit_changes *changes, unsigned used, struct err *err)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, changes->registry, INDEX_PROXIES, "") {
        const unsigned ignored = ignored_by_unit(unit, used);
        _cleanup_(freep) char *option = ignored != 0 ? first_option(ignored) : NULL;

        if (ignored != 0)
            return err_set(err, -EINVAL,
                           "%s: %s loads the route table, and would ignore this rule; first apply the "
                           "current proxies (fleetctl add publish), or see ProxyRules= in fleet.unit(5)",
                           option, unit->name);
    }
    return 0;
}

/* A rule and a proxy that ignores it never meet, whichever comes first. */
int check_proxy_rules(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    unsigned used = 0;
    bool has_claimed = false;

    CHANGES_FOREACH (change, changes) {
        const unsigned own =
            change->requirements != NULL ? publish_rules_used(&change->requirements->publish) : 0;

        *culprit = change;
        if ((own & ~used) != 0 && check_running_proxies(changes, own, err) < 0)
            return -EINVAL;
        used |= own;
    }
    CHANGES_FOREACH (change, changes) {
        _cleanup_(freep) char *option = NULL;
        unsigned ignored;

        if (change->requirements == NULL || ignored_by(change->requirements, ~0u) == 0)
            continue;
        if (!has_claimed)
            used |= route_rules_claimed(changes->registry);
        has_claimed = true;
        ignored = ignored_by(change->requirements, used);
        option = ignored != 0 ? first_option(ignored) : NULL;
        *culprit = change;
        if (ignored != 0)
            return err_set(err, -EINVAL,
                           "it loads the route table, and would ignore the %s of other units; use the "
                           "current proxies (fleetctl add publish), or see ProxyRules= in fleet.unit(5)",
                           option);
    }
    return 0;
}

/* Since version 2, the add-on knows the source ports that mark a restricted container. */
int check_older_proxy(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *unit;

    if (!change->requirements->service.is_restricted)
        return 0;
    REGISTRY_FOREACH (unit, changes->registry, INDEX_PROXIES, "") {
        const struct addon_rules *addon = &unit->requirements->addon;

        if (streq(addon->name ?: "", "publish") && addon->version < 2 &&
            changes_find(changes, unit->name) == NULL)
            return err_set(err, -EINVAL,
                           "RestrictServices=: the cluster's proxies are older, and let it pass each "
                           "PublishAllow= that lists its host; update them: fleetctl apply publish/");
    }
    return 0;
}

int check_passwords(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct publish_rules *rules = &change->requirements->publish;

    for (size_t i = 0; i < rules->guard_count; i++) {
        _cleanup_(freep) char *name = xasprintf(PUBLISH_PASSWORD_PREFIX "%s", rules->guards[i].value);

        if (rules->guards[i].kind == PROXY_RULE_PASSWORD &&
            !registry_credential_is_set(registry_credential(changes->registry, name)))
            return err_set(err, -EINVAL,
                           "PublishPassword= needs the credential %s, or no visitor could log in; store "
                           "lines USER:PASSWORD with \"fleetctl set-credential %s\"",
                           name, name);
    }
    return 0;
}

/* The author of a file sees its values, but a user who rolls back does not. */
int check_lost_guards(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *unit = change->before;
    _cleanup_(freep) char *lost = NULL;

    if (unit != NULL && change->requirements->publish.count > 0)
        lost = publish_name_lost_guards(&registry_wanted_requirements(unit)->publish,
                                        &change->requirements->publish, change->back_to != NULL);
    return lost == NULL
               ? 0
               : err_set(err, -EINVAL, "this revision %s; to keep that protection, apply a file that has it",
                         lost);
}
