/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/keep.h"

#include "fleetctl/builds/builds.h"
#include "fleetctl/compose/notes.h"
#include "fleetctl/compose/private_values.h"
#include "fleetctl/compose/programs.h"
#include "fleetctl/compose/reach.h"
#include "fleetctl/convert/preview.h"
#include "fleetctl/convert/secrets.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/files/manifest.h"

static void record_image(struct compose *c, const struct compose_unit *unit)
{
    const json_t *settings = builds_settings(c->ctl, unit->local);

    if (settings != NULL) {
        programs_record_image(&c->project, settings, unit->file);
    } else if (unit->local->image != NULL) { /* It keeps the cluster's image. */
        record_copy(unit->file, RECORD_DATABASE, unit->stored);
        record_copy(unit->file, RECORD_DATA_PATH, unit->stored);
    }
}

static void add_record(struct compose *c, struct compose_unit *unit)
{
    record_add(unit->file, RECORD_CHECKSUM, unit->draft->checksum);
    for (size_t i = 0; i < unit->draft->given.count; i++)
        record_add(unit->file, RECORD_GIVEN, unit->draft->given.items[i]);
    if (c->project.skips_builds && unit->local->image != NULL && unit->draft->stored != NULL)
        UNIT_OPTION_FOREACH (option, unit->draft->stored, XFLEET_SECTION, RECORD_GIVEN)
            if (!strlist_has(&unit->draft->lacking, option->value)) /* It may be a build argument. */
                record_add(unit->file, RECORD_GIVEN, option->value);
    if (unit->draft->is_scheduled)
        record_add(unit->file, RECORD_SCHEDULED, "yes");
    record_image(c, unit);
    private_values_record(unit);
    compose_notes_record(c, unit->file);
    NAME_SET_FOREACH (target, &unit->draft->implied)
        record_add(unit->file, RECORD_IMPLIED, target->name);
    NAME_SET_FOREACH (path, &c->project.merged)
        record_add(unit->file, RECORD_MERGED, path->name);
    NAME_MAP_FOREACH (struct edit_secret, secret, &c->edit.secrets)
        if (streq(secret->unit, unit->name))
            record_add(unit->file, RECORD_SECRET, secret->record);
}

/* Image= has the ID of a built image. */
static bool is_unchanged(const struct compose_unit *old, const struct compose_unit *new)
{
    return old != NULL && old->rules->quadlet != NULL && private_values_match(old, new) &&
           ((quadlet_pulls(old->rules->quadlet) && quadlet_pulls(new->rules->quadlet)) ||
            streq(old->rules->quadlet->image, new->rules->quadlet->image));
}

/* What other services decide of a unit, and what the application cannot work without. */
static const char *describe_ties(struct project *p, const struct compose_unit *unit)
{
    _cleanup_(strlist_done) struct strlist ties = {0};

    strlist_copy(&ties, &unit->rules->state.used);
    UNIT_OPTION_FOREACH (option, unit->file, NULL, NULL) {
        const char *tie = project_text(p, "%s=%.*s", streq(option->name, "WaitsFor") ? "Needs" : option->name,
                                       (int)strcspn(option->value, ":"), option->value);

        if (matches_any(tie, "MachineOf=* Network=* NetworkAlias=* Wants=* RunOnce=* Needs=[!-]*") &&
            !strlist_has(&ties, tie))
            strlist_add(&ties, tie);
    }
    strlist_sort(&ties);
    return project_keep(p, strlist_join(&ties, "\n"));
}

/* Whether another service waits for a service name that the stored unit does not have. */
static bool lacks_name(const struct compose_unit *old, const struct compose_unit *new)
{
    return new->draft->is_awaited && !old->rules->service.announces;
}

/* Whether a host name that the stored unit knows now stands for another service. */
static bool has_stale_name(const struct compose_unit *old, const struct compose_unit *new)
{
    UNIT_OPTION_FOREACH (before, old->file, XFLEET_SECTION, "Needs")
        UNIT_OPTION_FOREACH (after, new->file, XFLEET_SECTION, "Needs")
            if (streq(strchr(before->value, ':') ?: "?", strchrnul(after->value, ':')) &&
                !record_has(new->file, "Needs", before->value))
                return true;
    return false;
}

/* Whether a stored preview is in a service of its original, as one of version 3.2 may be. */
static bool lacks_prefix(struct project *p, const struct compose_unit *old)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    service_add_names(&old->rules->service, old->name, &names);
    for (size_t i = 0; i < names.count; i++)
        if (preview_owns_service(p, names.items[i]) &&
            !str_has_prefix(names.items[i], project_prefixed(p, "")))
            return true;
    return false;
}

/* Two services of a converted application share a credential until one of them gets another value. */
static bool has_other_credential(const struct project *p, const struct draft *d)
{
    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials)
        if (credential->service == d &&
            !streq(secrets_find_stored(d, credential->target) ?: name_map_name(credential),
                   name_map_name(credential)))
            return true;
    return false;
}

static void take_stored(const struct compose_unit *old, struct compose_unit *new)
{
    if (!streq(manifest_of_unit(old->file) ?: "", manifest_of_unit(new->file) ?: ""))
        local_tree_done(&new->local->tree); /* The cluster has the stored unit's files. */
    while (new->file->count > 0)
        unit_option_done(&new->file->options[--new->file->count]);
    UNIT_OPTION_FOREACH (option, old->file, NULL, NULL)
        unit_file_add(new->file, option->section, option->name, option->value);
    quadlet_set_digest(new->file, ""); /* The leader keeps the newest one. */
}

void compose_keep(struct compose *c)
{
    struct project *p = &c->project;
    bool is_edited = false;

    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        new->is_kept = is_unchanged(compose_stored(c, new->name), new) && !c->ctl->options.regenerate &&
                       !has_other_credential(p, new->draft);
        is_edited |= !new->is_kept;
    }
    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before)
        is_edited |= edit_is_orphan(&c->edit, old);
    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        const struct compose_unit *old = compose_stored(c, new->name);

        if (new->is_kept && is_edited &&
            (lacks_name(old, new) || lacks_prefix(p, old) || has_stale_name(old, new) ||
             reach_is_withdrawn(c, old, new) || !streq(describe_ties(p, old), describe_ties(p, new)))) {
            print_error("Service %s is renewed, because other services change its ports or ties",
                        new->service);
            new->is_kept = false;
        }
        if (new->is_kept && lacks_prefix(p, old))
            print_warning("service %s is unchanged, and gets clients of the original until it is renewed: "
                          "fleetctl apply --regenerate %s",
                          new->service, c->arguments);
    }
    reach_explain(c, is_edited);
    private_values_explain(c);
    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after)
        if (new->is_kept)
            take_stored(compose_stored(c, new->name), new);
        else
            add_record(c, new);
}
