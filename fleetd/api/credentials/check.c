/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/check.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/credentials.h"
#include "units/credentials/missing.h"

static void warn(struct strlist *warnings, char *text)
{
    if (strlist_has(warnings, text))
        free(text);
    else
        strlist_take(warnings, text);
}

/* Returns where the reason goes: only the first missing credential is explained. */
static struct err *add_missing(struct credential_check *check, const char *name, struct err *err)
{
    const bool is_first = check->missing.count == 0;

    if (check->missing.count < SURVEY_NAMES_MAX && !strlist_has(&check->missing, name))
        strlist_add(&check->missing, name);
    return is_first ? err : NULL;
}

static size_t count_files(const struct credential_uses *uses, const char *name)
{
    size_t count = 0;

    for (size_t i = 0; i < uses->count; i++) {
        _cleanup_(freep) char *id = credential_use_id(uses, &uses->items[i], name);

        count += id != NULL;
    }
    return count;
}

size_t credential_check_size(const struct registry *registry, const struct credential_uses *uses,
                             const char *name, size_t size)
{
    _cleanup_(credential_list_done) struct credential_list list = {0};
    size_t total = name != NULL ? size * count_files(uses, name) : 0;

    registry_credentials_for(registry, uses, &list);
    for (size_t i = 0; i < list.count; i++)
        if (name == NULL || !streq(list.items[i]->name, name))
            total += list.items[i]->size * count_files(uses, list.items[i]->name);
    return total;
}

static bool has_name(const struct credential_uses *uses, const char *name)
{
    for (size_t i = 0; uses != NULL && i < uses->count; i++)
        if (streq(uses->items[i].name, name))
            return true;
    return false;
}

static bool is_supplied(const struct credential_list *supplied, const char *name_or_pattern)
{
    for (size_t i = 0; i < supplied->count; i++)
        if (credential_matches(name_or_pattern, supplied->items[i]->name))
            return true;
    return false;
}

static char *lacking_text(const struct registry *registry, const struct credential_use *use,
                          const struct survey_result *result)
{
    const struct registry_machine *machine = registry_machine(registry, result->first_lacking);
    _cleanup_(freep) char *others =
        result->lacking > 1 ? xasprintf(" and %zu more", result->lacking - 1) : xstrdup("");

    return xasprintf("credential %s is neither in the cluster nor on the host of %s%s: there the unit %s "
                     "without it (to add it: fleetctl set-credential %s)",
                     use->name, machine != NULL ? machine->hostname : result->first_lacking, others,
                     use->is_secret ? "fails" : "starts",
                     credential_is_pattern(use->name) ? "NAME" : use->name);
}

/* 'is_strict': the unit is refused if no host has the credential. */
static int check_on_hosts(struct credential_check *check, const struct credential_use *use, bool is_strict,
                          struct strlist *warnings, struct err *err)
{
    _cleanup_(freep) char *asked = xasprintf("%s%s", use->is_secret ? QUADLET_SECRET_PREFIX : "", use->name);
    struct survey_result result;

    if (check->survey == NULL) {
        if (check->unknown.count < SURVEY_NAMES_MAX && !strlist_has(&check->unknown, asked))
            strlist_add(&check->unknown, asked);
        return 0;
    }
    result = survey_result(check->survey, asked);
    if (is_strict && use->is_secret && result.having + result.unknown == 0)
        return err_set(
            add_missing(check, use->name, err), -EINVAL,
            "unknown credential %s in Secret=: neither the cluster nor Podman on any host has it; add "
            "it with \"fleetctl set-credential %s\"",
            use->name, use->name);
    if (is_strict && result.having + result.unknown == 0)
        return err_set(
            add_missing(check, use->name, err), -EINVAL,
            "unknown credential %s: neither the cluster nor any host's credential store has it; add "
            "it with \"fleetctl set-credential %s\", or give its path on the host "
            "(LoadCredential=%s:/etc/credstore/%s)",
            use->name, use->name, use->id, use->name);
    if (result.lacking > 0)
        warn(warnings, lacking_text(check->registry, use, &result));
    else if (result.having == 0)
        warn(warnings, xasprintf("credential %s is not in the cluster, and no machine has said whether its "
                                 "host has it",
                                 use->name));
    return 0;
}

static int check_limits(const struct registry *registry, const struct credential_uses *uses, struct err *err)
{
    const size_t size = credential_check_size(registry, uses, NULL, 0);

    if (uses->too_many)
        return err_set(err, -E2BIG, "it has more than %u lines for credentials: use ImportCredential=PREFIX*",
                       CREDENTIAL_USES_MAX);
    if (size > CREDENTIALS_UNIT_MAX)
        return err_set(err, -E2BIG, "its credentials have %zu bytes together, systemd's limit is %u", size,
                       CREDENTIALS_UNIT_MAX);
    return 0;
}

int credential_check_unit(struct credential_check *check, const struct credential_uses *uses,
                          const struct credential_uses *stored, bool is_new, struct strlist *warnings,
                          struct err *err)
{
    _cleanup_(credential_list_done) struct credential_list supplied = {0};
    int r = is_new ? check_limits(check->registry, uses, err) : 0;

    if (r < 0)
        return r;
    registry_credentials_for(check->registry, uses, &supplied);
    for (size_t i = 0; i < supplied.count; i++) {
        const struct registry_credential *credential = supplied.items[i];
        _cleanup_(freep) char *why = NULL;

        if (registry_credential_is_set(credential))
            continue;
        why = credential_missing_text(credential->name, (enum credential_state)credential->state);
        if (is_new)
            r = err_set(add_missing(check, credential->name, err), -EINVAL, "%s", why);
        else
            warn(warnings, TAKE_PTR(why));
    }
    for (size_t i = 0; i < uses->count; i++) {
        const struct credential_use *use = &uses->items[i];

        if (!use->has_default && !is_supplied(&supplied, use->name))
            r = check_on_hosts(check, use,
                               is_new && !credential_is_pattern(use->name) && !has_name(stored, use->name),
                               warnings, err)
                    ?: r;
    }
    return r;
}
