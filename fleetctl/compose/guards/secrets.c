/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of secrets: each has a value, and no service gets another one or none without the user's word. A
 * database keeps the password with which it has created its data. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/convert/secrets.h"
#include "fleetctl/convert/variables.h"
#include "fleetctl/quadlet/compose_record.h"

static struct finding about(const struct edit_secret *secret, const char *what, const char *remedy)
{
    return (struct finding){.severity = SEVERITY_ERROR,
                            .unit = secret->unit,
                            .option = "Secret",
                            .value = name_map_name(secret),
                            .what = what,
                            .remedy = remedy};
}

/* ---- secrets that the cluster lacks ---- */

/* The services that get a secret from one line of the file. */
struct missing_line {
    const struct edit_secret *first;
    struct sharers sharers;
    const char *also;
};

static const char *advise_value(struct guard *g, const struct missing_line *line)
{
    const struct edit_secret *secret = line->first;
    const char *others = line->also != NULL ? ", and likewise for the other services" : "";

    if (!secret->is_password)
        return guard_text(g, "set it in .env or in the environment, or write ${%s:-DEFAULT}", secret->unset);
    if (secret->unset == NULL)
        return guard_text(g, "provide it, or run fleetctl set-credential %s%s", name_map_name(secret),
                          others);
    return guard_text(g, "provide it, write ${%s:-} if it may be empty, or run fleetctl set-credential %s%s",
                      secret->unset, name_map_name(secret), others);
}

static const char *describe_missing(struct guard *g, const struct edit_secret *secret)
{
    const char *fate = secret->has_default ? "gets a default or empty password" : "has no value";

    return guard_text(g, "%s %s, because %s", secret->target, fate, secret->gap);
}

static void check_missing(struct guard *g, const struct missing_line *line)
{
    const struct edit_secret *secret = line->first;
    struct finding finding = about(secret, describe_missing(g, secret), NULL);

    finding.also = line->also;
    /* A cluster that was not asked may have the password. */
    if (secret->has_default || (secret->is_password && g->edit->is_offline))
        finding.severity = SEVERITY_WARNING;
    else
        finding.remedy = advise_value(g, line);
    guard_add(g, finding);
}

void guard_missing_secrets(struct guard *g)
{
    struct name_map lines = {0};

    NAME_MAP_FOREACH (struct edit_secret, secret, &g->edit->secrets) {
        struct missing_line *line;

        if (secret->is_stored || secret->gap == NULL)
            continue;
        line = NAME_MAP_ENSURE(&lines, guard_text(g, "%s: %s", secret->place, describe_missing(g, secret)),
                               struct missing_line);
        if (line->first == NULL)
            line->first = secret;
        else
            line->also = project_share(g->texts, &line->sharers, secret->service);
    }
    NAME_MAP_FOREACH (struct missing_line, line, &lines)
        check_missing(g, line);
    name_map_done(&lines, NULL);
}

/* ---- secrets that the cluster has ---- */

static void check_value(struct guard *g, const struct edit_secret *secret)
{
    const char *name = name_map_name(secret);
    struct finding finding =
        about(secret, guard_text(g, "%s differs from the cluster's credential %s", secret->target, name),
              "to keep that, give the same value, or a variable that is not set; to replace it, use "
              "--update-credentials, after you have changed the password in any database");

    finding.overruled_by = CONSENT_UPDATE_CREDENTIALS;
    if (edit_secret_differs(secret))
        guard_add(g, finding);
}

/* Whether the public part of the secret is not that with which its unit was applied. */
static bool has_new_outline(struct guard *g, const struct edit_secret *secret)
{
    const struct compose_unit *new = name_map_get(&g->edit->after, secret->unit);
    struct name_map stored = {0};
    bool had_target;

    if (!secret->has_outline || new == NULL || !record_has(new->stored, RECORD_SECRET, NULL))
        return false;
    secrets_list(g->texts, new->stored, &stored);
    had_target = name_map_get(&stored, secret->target) != NULL;
    name_map_done(&stored, NULL);
    return had_target && !record_has(new->stored, RECORD_SECRET, secret->record);
}

/* Without a value, nothing can be compared or replaced. */
static void check_outline(struct guard *g, const struct edit_secret *secret)
{
    const char *name = name_map_name(secret);
    struct finding finding = about(secret,
                                   guard_text(g, "%s has changed, but keeps the cluster's value, because %s",
                                              secret->target, secret->gap),
                                   "set all its variables");

    finding.overruled_by = guard_consent_to_loss(g);
    if (finding.overruled_by == CONSENT_FORCE)
        finding.remedy =
            guard_text(g, "%s, or run fleetctl set-credential %s, and use --force", finding.remedy, name);
    if (has_new_outline(g, secret))
        guard_add(g, finding);
    else if (secret->is_expected)
        guard_add(
            g, (struct finding){.severity = SEVERITY_REMARK,
                                .what = guard_text(g, "Credential %s keeps the cluster's value, because %s",
                                                   name, secret->gap)});
}

void guard_changed_secrets(struct guard *g)
{
    NAME_MAP_FOREACH (struct edit_secret, secret, &g->edit->secrets) {
        if (!secret->is_used || !secret->is_stored)
            continue;
        if (secret->gap == NULL)
            check_value(g, secret);
        else
            check_outline(g, secret);
    }
}

void guard_copy_secrets(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after) {
        const char *names = project_keep(g->texts, strlist_join(&new->shared, ", "));

        if (new->shared.count > 0)
            guard_add(
                g, (struct finding){
                       .severity = SEVERITY_WARNING,
                       .unit = new->name,
                       .what = guard_text(g, "the preview has the original's value for %s", names),
                       .remedy = "if it must not use the same databases and accounts, give it other values"});
    }
}

/* ---- secrets that a service loses ---- */

/* Whether the unit gets the value of the old credential from the one that 'present' names. */
static bool gives_value(const struct edit *edit, const struct variable *present, const struct variable *lost)
{
    const struct edit_secret *secret = name_map_get(&edit->secrets, present->value);

    return streq(present->value, lost->value) ||
           (secret != NULL && name_set_has(&secret->equal, lost->value));
}

/* 'before' and 'after' are the secrets_list() of a unit and its successor. That may get the value under a new
 * name, but another old secret with the same value is no substitute. */
static bool keeps_value(const struct edit *edit, const struct name_map *before, const struct name_map *after,
                        const struct variable *old)
{
    NAME_MAP_FOREACH (struct variable, present, after) {
        const struct variable *former = name_map_get(before, name_map_name(present));

        if ((former == NULL || former == old) && gives_value(edit, present, old))
            return true;
    }
    return false;
}

/* Whether the file has another value for the same target. */
static bool is_replaced(const struct edit *edit, const struct name_map *after, const struct variable *old)
{
    const struct variable *present = name_map_get(after, name_map_name(old));
    const struct edit_secret *secret = present != NULL ? name_map_get(&edit->secrets, present->value) : NULL;

    return secret != NULL && secret->gap == NULL;
}

static void check_secrets(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    struct name_map before = {0}, after = {0};

    secrets_list(g->texts, old->file, &before);
    secrets_list(g->texts, new->file, &after);
    NAME_MAP_FOREACH (struct variable, secret, &before) {
        struct finding finding =
            guard_loss(g, new, guard_text(g, "it loses the secret that it has as %s", name_map_name(secret)),
                       "restore it with its value");

        if (is_replaced(g->edit, &after, secret))
            finding.overruled_by |= CONSENT_UPDATE_CREDENTIALS;
        if (!keeps_value(g->edit, &before, &after, secret))
            guard_add(g, finding);
    }
    name_map_done(&before, NULL);
    name_map_done(&after, NULL);
}

void guard_lost_secrets(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (edit_changes(old))
            check_secrets(g, old, old->successor);
}
