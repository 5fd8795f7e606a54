/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/credentials.h"

#include <fcntl.h>

#include "base/file.h"
#include "fleetctl/compose/record.h"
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

static int put(struct compose *c, const char *name, const json_t *body, struct err *err)
{
    const char *path =
        project_text(&c->project, "credentials/%s", project_keep(&c->project, ctl_api_escape(name)));
    const int r =
        ctl_api_check_private(c->ctl->api, err) ?: ctl_api_call(c->ctl->api, "PUT", path, body, 0, NULL, err);

    return r < 0 ? err_prefix(err, r, "credential %s", name) : 0;
}

static bool has_value(struct compose *c, const char *name, const struct project_credential *credential)
{
    struct err err = {0};
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:s, s:b}", "trialValue", read_value(c, credential), "onlyNew", true);
    const int r = c->result < 0 ? 0 : put(c, name, body, &err);

    if (r < 0 && r != -EEXIST)
        c->result = err_set(&c->err, r, "%s", err.text);
    return r != -EEXIST;
}

const char *compose_credential_record(struct project *p, const struct project_credential *credential)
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

void compose_credentials_find(struct compose *c)
{
    struct project *p = &c->project;
    _cleanup_(json_decrefp) json_t *stored =
        name_map_count(&p->credentials) > 0 ? compose_get(c, "credentials", "credentials") : NULL;

    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials) {
        const char *name = name_map_name(credential), *gap = find_gap(c, credential),
                   *unset = credential->unset;
        const bool is_secret = unset == NULL || password_is_name(unset) ||
                               password_is_name(credential->target) || credential->target[0] == '/',
                   has_default = unset != NULL && read_value(c, credential) != NULL &&
                                 may_take_default(p, stored, unset);

        JSON_FOREACH (unit, json_object_get(ctl_api_find(stored, "name", name), "outdated"))
            print_warning("the credential %s has changed since its service started: unless this release "
                          "restarts that, run fleetctl restart %s",
                          name, json_string_value(unit) ?: "");
        if (c->result < 0 || is_set(stored, credential))
            continue;
        name_set_add(&c->missing, name);
        if (gap != NULL)
            compose_object_at(
                c, credential->service, credential->at, has_default || (is_secret && c->is_offline),
                project_text(p, "%s %s, because %s", credential->target,
                             has_default ? "gets a default or empty password" : "has no value", gap),
                is_secret
                    ? project_text(
                          p, "provide it, %sor run fleetctl set-credential %s",
                          unset != NULL ? project_text(p, "write ${%s:-} if it may be empty, ", unset) : "",
                          name)
                    : project_text(p, "set it in .env or in the environment, or write ${%s:-DEFAULT}",
                                   unset));
    }
}

static void compare(struct compose *c, const struct project_credential *credential)
{
    struct project *p = &c->project;
    const struct draft *d = credential->service;
    const char *name = name_map_name(credential), *gap = find_gap(c, credential);

    if (gap == NULL && has_value(c, name, credential))
        return;
    if (gap == NULL && c->ctl->options.update_credentials)
        name_set_add(&c->changed, name);
    else if (gap == NULL)
        compose_object_at(
            c, d, credential->at, false,
            project_text(p, "%s differs from the cluster's credential %s", credential->target, name),
            "to keep that, give the same value, or a variable that is not set; to replace it, use "
            "--update-credentials, after you have changed the password in any database");
    else if (record_has(d->stored, RECORD_SECRET, NULL) &&
             secrets_find_stored(d, credential->target) != NULL && !streq(credential->outline, "***") &&
             !record_has(d->stored, RECORD_SECRET, compose_credential_record(p, credential)))
        compose_object_at(
            c, d, credential->at, c->ctl->options.force && !c->takes_over,
            project_text(p, "%s has changed, but keeps the cluster's value, because %s", credential->target,
                         gap),
            project_text(p, "set all its variables, or run fleetctl set-credential %s, and use --force",
                         name));
    else if (credential->unset != NULL || credential->file != NULL)
        print_error("Credential %s keeps the cluster's value, because %s", name, gap);
}

/* Whether the unit still gets one of its old 'secrets', or the allowed replacement. It may get the value
 * under a new name, but another old secret with the same value is no substitute. */
static bool keeps_value(struct compose *c, const struct compose_unit *unit, const struct name_map *secrets,
                        const struct variable *secret)
{
    struct name_map present = {0};
    bool keeps = false;

    secrets_list(&c->project, unit->file, &present);
    NAME_MAP_FOREACH (struct variable, new, &present) {
        const struct project_credential *credential = name_map_get(&c->project.credentials, new->value);
        const struct variable *old = name_map_get(secrets, name_map_name(new));

        if (!keeps && (old == NULL || old == secret))
            keeps =
                streq(new->value, secret->value) || (credential != NULL && find_gap(c, credential) == NULL &&
                                                     ((c->ctl->options.update_credentials && old == secret) ||
                                                      has_value(c, secret->value, credential)));
    }
    name_map_done(&present, NULL);
    return keeps;
}

/* A newer converter may find a secret that a kept unit has as plain text. */
static bool is_used(struct compose *c, const struct project_credential *credential)
{
    const char *name = name_map_name(credential);

    NAME_MAP_FOREACH (struct compose_unit, unit, &c->after)
        if (strlist_has(&(unit->is_kept ? compose_stored(c, unit->name) : unit)->rules->quadlet->secrets,
                        name))
            return true;
    return str_has_prefix(name, PUBLISH_PASSWORD_PREFIX);
}

void compose_credentials_guard(struct compose *c)
{
    struct project *p = &c->project;

    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials)
        if (!is_used(c, credential))
            name_set_remove(&c->missing, name_map_name(credential));
        else if (!name_set_has(&c->missing, name_map_name(credential)))
            compare(c, credential);
    NAME_MAP_FOREACH (struct compose_unit, old, &c->before) {
        struct name_map secrets = {0};

        if (old->successor == NULL || old->successor->is_kept)
            continue;
        secrets_list(p, old->file, &secrets);
        NAME_MAP_FOREACH (struct variable, secret, &secrets)
            if (!keeps_value(c, old->successor, &secrets, secret))
                compose_object_to_loss(
                    c, old->successor,
                    project_text(p, "it loses the secret that it has as %s", name_map_name(secret)),
                    "restore it with its value");
        name_map_done(&secrets, NULL);
    }
}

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
        r = put(c, name, body, err);
        if (r < 0)
            return r;
        print_line("Credential %s is %s", name, is_new ? "set" : "changed");
    }
    return 0;
}

void compose_credentials_tidy(struct compose *c)
{
    struct project *p = &c->project;

    NAME_MAP_FOREACH (struct compose_unit, old, &c->before) {
        const struct quadlet *quadlet =
            old->is_own && (old->successor == NULL || !old->successor->is_kept) ? old->rules->quadlet : NULL;

        for (size_t i = 0; quadlet != NULL && i < quadlet->secrets.count; i++) {
            const char *name = quadlet->secrets.items[i],
                       *path = project_text(p, "credentials/%s", project_keep(p, ctl_api_escape(name)));

            if (name_map_get(&p->credentials, name) != NULL)
                continue;
            /* "destroy --purge" finds only the credentials that a unit names. */
            if (p->preview != NULL && ctl_api_call(c->ctl->api, "DELETE", path, NULL, 0, NULL, NULL) == 0)
                print_line("Credential %s is removed", name);
            else
                print_line(
                    "Kept the credential %s for a rollback; to delete it: fleetctl remove-credential %s",
                    name, name);
        }
    }
}
