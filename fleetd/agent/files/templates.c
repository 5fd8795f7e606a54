/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/templates.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/systemd/call.h"
#include "units/instances.h"
#include "units/name.h"

static struct agent_template *find(const struct agent *agent, const char *name)
{
    return name_map_get(&agent->templates.items, name);
}

/* The template of an instance; NULL: there is none. */
static struct agent_template *find_for(const struct agent *agent, const char *unit)
{
    _cleanup_(freep) char *name = unit_name_template(unit);

    return name != NULL ? find(agent, name) : NULL;
}

static void on_trees_changed(void *data)
{
    struct agent *agent = data;

    agent->templates.changed = true;
    agent_wake(agent);
}

static struct agent_template *get(struct agent *agent, const char *name)
{
    struct agent_template *template = NAME_MAP_ENSURE(&agent->templates.items, name, struct agent_template);

    template->name = name_map_name(template);
    template->trees.wake = on_trees_changed;
    template->trees.data = agent;
    return template;
}

static void forget(struct agent *agent, struct agent_template *template)
{
    agent->prepare.collect_due = true; /* Its credentials. */
    strlist_done(&template->needs);
    if (template->trees.hashes.count > 0)
        agent_wake(agent);
    template_trees_done(&template->trees);
    revision_release(template->wanted);
    revision_release(template->written);
    name_map_remove(&agent->templates.items, template);
}

/* Adds to 'ret' the templates that the unit 'name' with this file needs, each once. */
static void add_needs(const char *name, const struct unit_file *file, struct strlist *ret)
{
    struct strlist instances = {0};

    if (file == NULL)
        return;
    instances_find(file, name, &instances);
    for (size_t i = 0; i < instances.count; i++) {
        _cleanup_(freep) char *template = instances_template(instances.items[i]);

        if (!strlist_has(ret, template))
            strlist_add(ret, template);
    }
    strlist_done(&instances);
}

/* ---- needs ---- */

void agent_templates_add_installed(struct agent *agent, const char *name, const char *text, size_t size)
{
    struct agent_template *template = get(agent, name);

    template->written = revision_get(&agent->revisions, NULL, text, size);
    agent->templates.changed = true;
    add_needs(name, revision_file(template->written), &template->needs);
}

int agent_want_template(struct agent *agent, const char *name, const char *text, size_t size, struct err *err)
{
    _cleanup_(revision_releasep) struct revision *stored = revision_get(&agent->revisions, NULL, text, size);
    _cleanup_(freep) char *rendered = NULL;
    struct agent_template *template;
    size_t rendered_size;
    int r = unit_name_check_stored(name, err);

    if (r >= 0 && !unit_name_is_template(name))
        r = err_set(err, -EINVAL, "it is not a template");
    if (r >= 0 && size > UNIT_FILE_SIZE_MAX)
        r = err_set(err, -E2BIG, "it is %zu bytes, the limit is %d", size, UNIT_FILE_SIZE_MAX);
    if (r < 0)
        return err_prefix(err, r, "template %s", name);
    template = get(agent, name);
    rendered = template_trees_render(&template->trees, agent->trees, text, size, &rendered_size);
    revision_replace(&template->wanted, revision_get(&agent->revisions, NULL, rendered, rendered_size));
    if (!manifest_of_text(text, size, template->manifest))
        template->manifest[0] = '\0';
    strlist_done(&template->needs);
    add_needs(name, revision_file(stored), &template->needs);
    agent->templates.changed = true;
    agent_wake(agent);
    return 0;
}

void agent_templates_adopt_trees(struct agent *agent)
{
    NAME_MAP_FOREACH (struct agent_template, t, &agent->templates.items)
        if (t->written != NULL)
            template_trees_adopt(&t->trees, agent->trees, t->written->text, t->written->size);
}

void agent_templates_add_manifests(const struct agent *agent, const char *name, const struct unit_file *file,
                                   struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    add_needs(name, file, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct agent_template *template = find(agent, names.items[i]);

        if (template != NULL && template->manifest[0] != '\0')
            strlist_add(ret, template->manifest);
        for (size_t j = 0; template != NULL && j < template->needs.count; j++)
            if (!strlist_has(&names, template->needs.items[j]))
                strlist_add(&names, template->needs.items[j]);
    }
}

void agent_templates_update_needs(struct agent *agent, struct local_unit *unit, bool settled)
{
    const bool had = unit->templates.count > 0;

    if (settled) {
        strlist_done(&unit->templates);
        add_needs(unit->name, revision_file(unit->written), &unit->templates);
    }
    add_needs(unit->name, revision_file(unit->wanted), &unit->templates);
    if (unit->pending != NULL && unit->pending->assignment->text.len > 0)
        add_needs(unit->name, unit->pending->file, &unit->templates);
    agent->templates.changed = agent->templates.changed || had || unit->templates.count > 0;
}

bool agent_templates_has_for(const struct agent *agent, const char *unit)
{
    return find_for(agent, unit) != NULL;
}

void agent_templates_job_removed(struct agent *agent, const char *unit)
{
    const struct agent_template *template = find_for(agent, unit);

    if (template == NULL || !template->runs)
        return;
    agent->templates.changed = true;
    agent_wake(agent);
}

/* ---- installing ---- */

/* Whether the template's name is free. If the host has its own template of this name, that one is used. */
static bool is_free(struct agent *agent, struct agent_template *template)
{
    struct host_unit host_unit = host_unit_find(agent->links, agent->directory, template->name, agent->user);

    if (host_unit.path != NULL && !template->refused)
        log_notice("%s: this host has a template of this name itself, %s: its units use that one%s",
                   template->name, host_unit.path,
                   host_unit_is_same(host_unit.path, revision_file(template->wanted))
                       ? ""
                       : ", which differs from the cluster's");
    template->refused = host_unit.path != NULL;
    host_unit_done(&host_unit);
    return !template->refused;
}

static int write_and_link(struct agent *agent, const struct agent_template *template, const char *link,
                          struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", agent->directory, template->name);
    int r;

    agent_renew_directory(agent);
    r = agent_files_write(agent->directory_fd, template->name, template->wanted->text, template->wanted->size,
                          false, err);
    if (r < 0)
        return r;
    if (agent_files_is(agent->directory_fd, template->name, link))
        return 0;
    r = file_make_directory(agent->links);
    if (r >= 0 && symlink(path, link) < 0)
        r = -errno;
    return r < 0 ? err_set(err, r, "cannot create the link %s: %s", link, strerror(-r)) : 0;
}

static void install(struct agent *agent, struct agent_template *template)
{
    _cleanup_(freep) char *link = xasprintf("%s/%s", agent->links, template->name);
    struct err err = {0};

    if (agent_files_is(agent->directory_fd, template->name, link) &&
        agent_files_mean_the_same(agent->directory_fd, template->name, revision_file(template->wanted)))
        return;
    if (write_and_link(agent, template, link, &err) < 0) {
        log_warn("%s: cannot install this template: %s", template->name, err.text);
        return;
    }
    log_info("%s: template %s", template->name, template->written != NULL ? "updated" : "installed");
    agent->templates.stale = agent->templates.stale || template->written != NULL;
    agent->prepare.collect_due = true;
    revision_replace(&template->written, TAKE_PTR(template->wanted));
}

/* Writes a template's file again that somebody has changed or removed (compare edited_files.h). */
static void undo_edit(struct agent *agent, struct agent_template *template)
{
    struct err err = {0};
    int r;

    agent_renew_directory(agent);
    r = agent_files_write(agent->directory_fd, template->name, template->written->text,
                          template->written->size, false, &err);
    if (r >= 0)
        agent_edit_log(agent, template->name, "submit", "");
    else if (!template->edit_reported)
        log_warn("%s: this template was changed on this host: %s", template->name, err_text(&err, r));
    template->edit_reported = r < 0;
    agent->templates.stale = agent->templates.stale || r >= 0;
}

static void check_edited_files(struct agent *agent)
{
    NAME_MAP_FOREACH (struct agent_template, t, &agent->templates.items)
        if (t->written != NULL && agent_files_compare(agent->directory_fd, t->name, t->written->text,
                                                      t->written->size, &t->file_id) != AGENT_CONTENT_SAME)
            undo_edit(agent, t);
    agent->templates.check_edits = false;
}

/* Reloads systemd by marking a unit that needs templates as outdated, so that one reload serves all. If
 * all such units are busy, the end of a call leads here again. */
static void reload(struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL && agent->templates.stale;
         unit = unit->hh.next) {
        if (unit->work.busy || !unit->link.exists || unit->desired <= AGENT_DESIRED_ABSENT ||
            unit->templates.count == 0)
            continue;
        unit->link.stale = AGENT_STALE_YES;
        agent->templates.stale = false;
        agent_unit_mark_dirty(agent, unit);
    }
}

/* ---- removing ---- */

static void remove_files(struct agent *agent, struct agent_template *template)
{
    struct err err = {0};

    agent_files_unlink(agent->links, agent->directory, template->name);
    if (agent_files_remove(agent->directory_fd, template->name, &err) < 0)
        log_warn("%s: %s", template->name, err.text);
    else
        log_info("%s: template removed", template->name);
    forget(agent, template);
}

/* Whether systemd has made the unit of the template. An instance with a file of its own is not. */
static bool is_made_by_systemd(const struct agent *agent, const struct agent_template *template,
                               const char *unit)
{
    return template != NULL && agent_find(agent, unit) == NULL &&
           !host_unit_exists(agent->links, agent->directory, unit, agent->user);
}

static void end_instance(struct agent *agent, const char *instance, bool runs)
{
    if (runs)
        systemd_send(agent, systemd_new_job(agent, "StopUnit", instance), systemd_ignore_reply, NULL, 0);
    else
        systemd_reset_failed(agent, instance);
}

static void check_instance(struct agent *agent, const char *unit, enum active_state active, bool has_job)
{
    struct agent_template *template = find_for(agent, unit);
    const bool up = !active_state_is_down(active);

    if (!is_made_by_systemd(agent, template, unit))
        return;
    template->runs = template->runs || up || has_job;
    if (template->needed || has_job) /* The signal of the job's end leads here again. */
        return;
    if (up)
        log_info("%s: stopping, because no unit here needs its template any more", unit);
    if (active != ACTIVE_STATE_INACTIVE)
        end_instance(agent, unit, up);
}

/* Not while a newer revision waits for its files: the file names an older tree then. */
static bool has_old_trees(const struct agent_template *template)
{
    return template->written != NULL && template->wanted == NULL && template_trees_has_old(&template->trees);
}

static void drop_old_trees(struct agent *agent, struct agent_template *template)
{
    size_t size;
    _cleanup_(freep) char *text =
        template_trees_drop_old(&template->trees, template->written->text, template->written->size, &size);
    struct err err = {0};

    revision_replace(&template->written, revision_get(&agent->revisions, NULL, text, size));
    if (agent_files_write(agent->directory_fd, template->name, text, size, false, &err) < 0)
        log_warn("%s: %s", template->name, err.text);
    agent->templates.stale = agent->prepare.collect_due = true;
    agent_wake(agent);
}

static void remove_unused(struct agent *agent)
{
    NAME_MAP_FOREACH (struct agent_template, template, &agent->templates.items)
        if (template->written != NULL && !template->needed && !template->runs)
            remove_files(agent, template);
        else if (!template->runs && has_old_trees(template))
            drop_old_trees(agent, template);
}

static void on_instances(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct systemd_row row;

    call->agent->templates.asking = false;
    if (call->agent->templates.changed) /* The list is outdated. */
        return;
    if (error != NULL || sd_bus_message_enter_container(m, 'a', SYSTEMD_ROW) < 0)
        return;
    while (systemd_read_row(m, &row) > 0)
        check_instance(call->agent, row.id, active_state_from_string(row.active_state), row.job_id != 0);
    remove_unused(call->agent);
}

static void list_instances(struct agent *agent, const struct strlist *patterns)
{
    sd_bus_message *m = systemd_new_call(agent, "ListUnitsByPatterns", "");

    if (m != NULL) {
        sd_bus_message_open_container(m, 'a', "s"); /* States: any. */
        sd_bus_message_close_container(m);
        sd_bus_message_open_container(m, 'a', "s");
        for (size_t i = 0; i < patterns->count; i++)
            sd_bus_message_append(m, "s", patterns->items[i]);
        sd_bus_message_close_container(m);
    }
    systemd_send(agent, m, on_instances, NULL, 0);
}

/* Asks systemd for the instances of all templates. */
static void ask_instances(struct agent *agent)
{
    struct strlist patterns = {0};

    if (agent->templates.asking)
        return;
    NAME_MAP_FOREACH (struct agent_template, t, &agent->templates.items) {
        const char *behind = strchr(t->name, '@') + 1;
        char *pattern = xasprintf("%.*s*%s", (int)(behind - t->name), t->name, behind);

        for (char *p = pattern; (p = strchr(p, '\\')) != NULL;)
            *p = '?'; /* A backslash would escape the next character. */
        strlist_take(&patterns, pattern);
        t->runs = false;
    }
    agent->templates.asking = true;
    list_instances(agent, &patterns);
    strlist_done(&patterns);
}

/* ---- the step ---- */

/* Marks these templates, and those that their instances need. */
static void mark_needed(struct agent *agent, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++) {
        struct agent_template *template = find(agent, names->items[i]);

        if (template == NULL || template->needed)
            continue;
        template->needed = true;
        mark_needed(agent, &template->needs);
    }
}

static void find_needed(struct agent *agent)
{
    bool is_unknown = false; /* A unit's desired state is unknown: keep all templates. */

    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        is_unknown = is_unknown || unit->desired == AGENT_DESIRED_UNKNOWN;
    NAME_MAP_FOREACH (struct agent_template, t, &agent->templates.items)
        t->needed = is_unknown;
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        mark_needed(agent, &unit->templates);
    agent->templates.changed = is_unknown;
}

static void install_and_remove(struct agent *agent)
{
    bool must_ask = false;

    find_needed(agent);
    NAME_MAP_FOREACH (struct agent_template, template, &agent->templates.items) {
        if (template->needed && template->manifest[0] != '\0' &&
            !template_trees_has(&template->trees, template->manifest))
            continue; /* The previous revision stays until the files are there. */
        if (template->needed && template->wanted != NULL &&
            (template->written != NULL || is_free(agent, template)))
            install(agent, template);
        revision_replace(&template->wanted, NULL);
        if (template->written != NULL && (!template->needed || has_old_trees(template)))
            must_ask = true;
        else if (!template->needed)
            forget(agent, template);
    }
    if (must_ask)
        ask_instances(agent);
}

void agent_templates_step(struct agent *agent)
{
    if (agent->templates.changed && agent->links != NULL)
        install_and_remove(agent);
    if (agent->templates.check_edits)
        check_edited_files(agent);
    if (agent->templates.stale)
        reload(agent);
}

void agent_templates_done(struct agent *agent)
{
    NAME_MAP_FOREACH (struct agent_template, template, &agent->templates.items)
        forget(agent, template);
}
