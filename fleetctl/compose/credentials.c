/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/credentials.h"

#include <fcntl.h>

#include "base/file.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/secrets.h"
#include "fleetctl/convert/variables.h"
#include "fleetctl/output/output.h"
#include "protocol/base64.h"
#include "units/files/manifest.h"

/* The value in base64; NULL: this computer has none, or an empty one. */
static const char *read_value(struct compose *c, const struct project_credential *credential)
{
    _cleanup_(strbuf_done) struct strbuf value = {0};
    int r = 0;

    if (credential->file != NULL)
        r = file_read_at(AT_FDCWD, credential->file, FILE_REGULAR, (size_t)CREDENTIAL_SIZE_MAX, &value.text,
                         &value.size);
    else
        strbuf_add(&value, credential->value ?: "");
    if (r < 0 && r != -ENOENT)
        c->result = err_set(&c->err, -EIO, "cannot read the secret %s: %s", credential->file, strerror(-r));
    return value.size > 0 ? project_keep(&c->project, base64_from_bytes(value.text, value.size)) : NULL;
}

/* Why this computer does not have the value; NULL: it has. */
static const char *find_gap(struct compose *c, const struct project_credential *credential)
{
    if (credential->unset != NULL)
        return project_text(&c->project, "the variable %s is not set", credential->unset);
    if (read_value(c, credential) != NULL)
        return NULL;
    return credential->file != NULL ? project_text(&c->project, "%s is missing or empty", credential->file)
                                    : "it is external or empty";
}

static const char *record_of(struct project *p, const struct project_credential *credential)
{
    const char *text = project_text(p, "%s %s", name_map_name(credential), credential->outline);
    char hash[FILE_HASH_SIZE];

    file_hash(text, strlen(text), hash);
    return project_text(p, "%.16s", hash);
}

static bool is_set(const json_t *stored, const struct project_credential *credential)
{
    return streq(ctl_api_text(ctl_api_find(stored, "name", name_map_name(credential)), "state"), "set");
}

/* A stored credential that is made of the variable may have another value than its default. */
static bool may_take_default(const struct project *p, const json_t *stored, const char *variable)
{
    NAME_MAP_FOREACH (struct project_credential, other, &p->credentials)
        if (streq(other->unset ?: "", variable) && is_set(stored, other))
            return false;
    return true;
}

static bool is_password(const struct project_credential *credential)
{
    if (credential->unset == NULL || credential->target[0] == '/')
        return true;
    return password_is_name(credential->unset) || password_is_name(credential->target);
}

static struct edit_secret describe(struct compose *c, const json_t *stored,
                                   const struct project_credential *credential)
{
    struct project *p = &c->project;
    const char *unset = credential->unset;

    return (struct edit_secret){.unit = compose_unit_name(credential->service),
                                .service = credential->service->node->key,
                                .target = credential->target,
                                .place = project_where(p, credential->at),
                                .gap = find_gap(c, credential),
                                .unset = unset,
                                .record = record_of(p, credential),
                                .is_password = is_password(credential),
                                .is_expected = unset != NULL || credential->file != NULL,
                                .has_default = unset != NULL && read_value(c, credential) != NULL &&
                                               may_take_default(p, stored, unset),
                                .has_outline = !streq(credential->outline, "***"),
                                .is_stored = is_set(stored, credential)};
}

void compose_credentials_find(struct compose *c)
{
    struct project *p = &c->project;
    const json_t *stored = name_map_count(&p->credentials) > 0 ? compose_stored_credentials(c) : NULL;

    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials) {
        const char *name = name_map_name(credential);

        *NAME_MAP_ENSURE(&c->edit.secrets, name, struct edit_secret) = describe(c, stored, credential);
        if (!is_set(stored, credential))
            name_set_add(&c->missing, name);
        JSON_FOREACH (unit, json_object_get(ctl_api_find(stored, "name", name), "outdated"))
            print_warning("the credential %s has changed since its service started: unless this release "
                          "restarts that, run fleetctl restart %s",
                          name, json_string_value(unit) ?: "");
    }
}

/* ---- comparing ---- */

/* Asks whether the cluster's credential has the value of the secret, if this computer has that. */
static void compare(struct compose *c, struct edit_secret *secret, const char *credential)
{
    const char *value;
    int r;

    if (secret == NULL || secret->gap != NULL)
        return;
    value = read_value(c, name_map_get(&c->project.credentials, name_map_name(secret)));
    if (c->result < 0)
        return;
    r = c->cluster->has_value(c->ctl, credential, value, &c->err);
    if (r < 0)
        c->result = r;
    else if (r > 0)
        name_set_add(&secret->equal, credential);
}

void compose_credentials_expect(struct compose *c)
{
    NAME_MAP_FOREACH (struct edit_secret, secret, &c->edit.secrets) {
        const char *name = name_map_name(secret);

        if (secret->is_stored && secret->gap == NULL && ctl_api_reads_ahead(c->ctl->api))
            compose_cluster_expect_value(c->ctl, name,
                                         read_value(c, name_map_get(&c->project.credentials, name)));
    }
}

/* Whether the target of 'secret' has the same credential in 'others', a secrets_list(). */
static bool is_among(const struct variable *secret, const struct name_map *others)
{
    const struct variable *other = name_map_get(others, name_map_name(secret));

    return other != NULL && streq(other->value, secret->value);
}

/* A credential that a unit loses may live on in one that it gains. */
static void compare_lost(struct compose *c, const struct compose_unit *old)
{
    struct name_map before = {0}, after = {0};

    secrets_list(&c->project, old->file, &before);
    secrets_list(&c->project, old->successor->file, &after);
    NAME_MAP_FOREACH (struct variable, lost, &before)
        NAME_MAP_FOREACH (struct variable, gained, &after)
            if (!is_among(lost, &after) && !is_among(gained, &before))
                compare(c, name_map_get(&c->edit.secrets, gained->value), lost->value);
    name_map_done(&before, NULL);
    name_map_done(&after, NULL);
}

/* A newer converter may find a secret that a kept unit has as plain text. */
static bool is_used(struct compose *c, const char *name)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        const struct compose_unit *unit = new->is_kept ? compose_stored(c, new->name) : new;

        if (strlist_has(&unit->rules->quadlet->secrets, name))
            return true;
    }
    return str_has_prefix(name, PUBLISH_PASSWORD_PREFIX);
}

/* The original's credential for the same variable or file, best of the same service; NULL: it has none. */
static const char *find_original(struct compose *c, const struct edit_secret *secret)
{
    struct project *p = &c->project;
    const char *prefix = project_prefixed(p, ""),
               *namesake = project_strip(p, prefix, name_map_name(secret), ""),
               *project = project_text(p, "%s-", project_strip(p, prefix, p->name, "")), *found = NULL;

    JSON_FOREACH (credential, compose_stored_credentials(c)) {
        const char *name = ctl_api_text(credential, "name");

        if (!streq(ctl_api_text(credential, "state"), "set") || !str_has_prefix(name, project))
            continue;
        if (streq(name, namesake) || (found == NULL && streq(strchrnul(name, '.'), strchrnul(namesake, '.'))))
            found = name;
    }
    return found;
}

/* The leader names the secrets that a preview has in common with its original, but only when it has them. So
 * a dry run asks for those that are not stored yet. If the user may not ask, the dry run itself says why. */
static void foretell_shared(struct compose *c)
{
    NAME_SET_FOREACH (name, &c->missing) {
        const struct edit_secret *secret = name_map_get(&c->edit.secrets, name->name);
        struct compose_unit *new = name_map_get(&c->edit.after, secret->unit);
        const char *original = secret->gap == NULL ? find_original(c, secret) : NULL,
                   *value = read_value(c, name_map_get(&c->project.credentials, name->name));

        if (original != NULL && c->cluster->has_value(c->ctl, original, value, &(struct err){0}) > 0)
            strlist_add(&new->shared, secret->target);
    }
}

void compose_credentials_compare(struct compose *c)
{
    NAME_MAP_FOREACH (struct edit_secret, secret, &c->edit.secrets) {
        const char *name = name_map_name(secret);

        secret->is_used = is_used(c, name);
        if (!secret->is_used)
            name_set_remove(&c->missing, name);
        if (!secret->is_used || !secret->is_stored)
            continue;
        compare(c, secret, name);
        if (c->ctl->options.update_credentials && edit_secret_differs(secret))
            name_set_add(&c->changed, name);
    }
    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before)
        if (edit_changes(old))
            compare_lost(c, old);
    if (c->project.preview != NULL && !c->may_pull)
        foretell_shared(c);
}

/* ---- storing ---- */

json_t *compose_credentials_omit(struct compose *c, const json_t *units)
{
    json_t *copy = json_deep_copy(units);

    JSON_FOREACH (unit, copy)
        JSON_FOREACH (option, json_object_get(unit, "options")) {
            const char *name = ctl_api_text(option, "name"), *value = ctl_api_text(option, "value"),
                       *blank = strrchr(value, ' ');

            value += value[0] == '"';
            /* A label restarts the container, too. */
            if (streq(name, "Secret") &&
                name_set_has(&c->missing, project_keep(&c->project, xstrndup(value, strcspn(value, ",")))))
                json_object_set_new(option, "name", json_string("Label"));
            else if (streq(name, "PublishPassword") &&
                     name_set_has(&c->missing, project_text(&c->project, PUBLISH_PASSWORD_PREFIX "%s",
                                                            blank != NULL ? blank + 1 : value)))
                json_object_set_new(option, "name", json_string("X-PublishPassword"));
        }
    return copy;
}

static const json_t *users_of(const json_t *stored, const char *name)
{
    return json_object_get(ctl_api_find(stored, "name", name), "units");
}

/* Each revision brings all current values. So a unit needs no restart for this credential if the release, or
 * a credential that is yet to be changed, gives it a revision. That also holds if an interrupted command is
 * repeated. */
static bool needs_restart(const struct compose *c, const json_t *stored, const char *name)
{
    JSON_FOREACH (unit, users_of(stored, name)) {
        bool gets_revision = name_set_has(&c->released, json_string_value(unit) ?: "");

        NAME_SET_FOREACH (later, &c->changed)
            gets_revision |= ctl_api_contains(users_of(stored, later->name), unit);
        if (!gets_revision)
            return true;
    }
    return false;
}

int compose_credentials_store(struct compose *c, struct err *err)
{
    _cleanup_(json_decrefp) json_t *stored = NULL;
    int r = name_set_count(&c->changed) > 0
                ? ctl_read_all(c->ctl, "credentials", "credentials", false, &stored, err)
                : 0;

    if (r < 0)
        return r;
    NAME_MAP_FOREACH (struct project_credential, credential, &c->project.credentials) {
        const char *name = name_map_name(credential);
        const bool is_new = name_set_has(&c->missing, name);
        _cleanup_(json_decrefp) json_t *body = NULL;

        if (!is_new && !name_set_has(&c->changed, name))
            continue;
        name_set_remove(&c->changed, name);
        body = json_pack("{s:s, s:b, s:b}", "value", read_value(c, credential), "onlyNew", is_new,
                         "noRestart", !is_new && !needs_restart(c, stored, name));
        r = compose_cluster_put_credential(c->ctl, name, body, err);
        if (r < 0)
            return r;
        print_line("Credential %s is %s", name, is_new ? "set" : "changed");
    }
    return 0;
}

void compose_credentials_tidy(struct compose *c)
{
    struct project *p = &c->project;

    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before) {
        const struct quadlet *quadlet =
            old->is_own && (old->successor == NULL || !old->successor->is_kept) ? old->rules->quadlet : NULL;

        for (size_t i = 0; quadlet != NULL && i < quadlet->secrets.count; i++) {
            const char *name = quadlet->secrets.items[i],
                       *path = project_text(p, "credentials/%s", project_keep(p, ctl_api_escape(name)));

            if (name_map_get(&p->credentials, name) != NULL)
                continue;
            /* A service that returns to a preview may have other values. */
            if (p->preview != NULL && ctl_api_call(c->ctl->api, "DELETE", path, NULL, 0, NULL, NULL) == 0)
                print_line("Credential %s is removed", name);
            else
                print_line(
                    "Kept the credential %s for a rollback; to delete it: fleetctl remove-credential %s",
                    name, name);
        }
    }
}
