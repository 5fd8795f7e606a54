/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/source.h"

#include <sys/random.h>
#include <sys/stat.h>
#include <sys/utsname.h>

#include "base/hex.h"
#include "base/utf8.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/apply_as.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/compose/credentials.h"
#include "fleetctl/compose/guards/guards.h"
#include "fleetctl/compose/image_volumes.h"
#include "fleetctl/compose/notation.h"
#include "fleetctl/compose/notes.h"
#include "fleetctl/compose/places.h"
#include "fleetctl/compose/read_ahead.h"
#include "fleetctl/compose/removals.h"
#include "fleetctl/compose/survey.h"
#include "fleetctl/compose/trial.h"
#include "fleetctl/compose/volumes.h"
#include "fleetctl/convert/load.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/files/confinement.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/local_names.h"

#define LEVEL_COMPOSE    14
#define LEVEL_ALL_PORTS  15
#define LEVEL_SUCCESSORS 15 /* Also for OnCalendar. */

/* ---- arguments ---- */

/* "app.yaml" may also stand for the unit file app.yaml.service. */
static bool is_compose_file(const char *arg)
{
    _cleanup_(freep) char *unit = local_names_path(arg);
    struct stat st;

    return (str_has_suffix(arg, ".yaml") || str_has_suffix(arg, ".yml")) &&
           (stat(arg, &st) < 0 || !S_ISDIR(st.st_mode)) && (streq(unit, arg) || !local_names_has_file(unit));
}

bool compose_is_named(const struct strlist *args)
{
    for (size_t i = 0; i < args->count; i++)
        if (is_compose_file(args->items[i]))
            return true;
    return false;
}

static int read_arguments(struct compose *c, const struct strlist *args, struct err *err)
{
    struct project *p = &c->project;
    const char *directory = project_strip(p, "./", args->items[0], basename(args->items[0]));

    c->arguments = p->preview != NULL ? project_text(p, " --as=%s", p->preview) : "";
    for (size_t i = 0; i < args->count; i++) {
        const char *path = project_strip(p, "./", args->items[i], "");

        if (!is_compose_file(args->items[i]) || !str_has_prefix(path, directory) ||
            (path[0] == '/' && directory[0] != '/') ||
            (i > 0 && streq(basename(path), basename(args->items[0]))))
            return err_set(err, -EINVAL,
                           "%s needs a command of its own: name one Compose file, and after it only files in "
                           "its directory that override it",
                           path);
        if (i > 0)
            name_set_add(&p->merged, path + strlen(directory));
        c->arguments = project_text(p, "%s %s", c->arguments, project_keep(p, ssh_quote(args->items[i])));
    }
    c->arguments++;
    return p->preview != NULL ? apply_as_check_name(p->preview, err) : 0;
}

/* ---- reading ---- */

static const struct unit_file *find_stored(struct project *p, const char *name)
{
    const struct compose_unit *unit = compose_stored(CONTAINER_OF(p, struct compose, project), name);

    return unit != NULL ? unit->file : NULL;
}

static int read_stored_file(struct project *p, const struct unit_file *unit, const char *path,
                            struct strbuf *ret)
{
    struct compose *c = CONTAINER_OF(p, struct compose, project);
    struct err err = {0};
    const int r = c->result ?: c->cluster->read_file(c->ctl, unit, path, ret, &err);

    if (r < 0 && r != -EACCES && c->result == 0)
        c->result = err_set(&c->err, r, "%s", err_text(&err, r));
    return r;
}

static int make_salt(struct project *p, struct err *err)
{
    uint8_t bytes[sizeof p->salt / 2];

    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes)
        return err_set(err, -EIO, "cannot get random bytes: %m");
    id_to_hex(bytes, sizeof bytes, p->salt);
    return 0;
}

static bool has_credential(struct project *p, const char *name)
{
    const json_t *stored = compose_stored_credentials(CONTAINER_OF(p, struct compose, project));

    return streq(ctl_api_text(ctl_api_find(stored, "name", name), "state"), "set");
}

/* Without a cluster, the file is judged for a new one. */
static bool knows_all_ports(struct project *p)
{
    _cleanup_(json_decrefp) json_t *level =
        compose_get(CONTAINER_OF(p, struct compose, project), "level", NULL);

    return level == NULL || ctl_api_number(level, "level") >= LEVEL_ALL_PORTS;
}

/* Reports the findings of these guards, unless the edit is incomplete. */
static void judge(struct compose *c, enum guards_phase phase)
{
    _cleanup_(findings_done) struct findings findings = {0};

    if (c->result == 0)
        guards_judge(&c->edit, phase, &findings);
    compose_report(c, &findings);
}

/* Prints its notes, with the name of each variable that a placeholder stands for. Returns whether the result
 * can be applied. */
static bool convert(struct compose *c, const char *path)
{
    struct project *p = &c->project;

    compose_load(p, path);
    if (c->result < 0)
        return false;
    if (p->error == NULL && name_map_count(&p->services) == 0)
        project_fail(p, (struct position){p->file_name, 0},
                     "the file has only a proxy: use fleetctl add --now publish instead");
    if (p->error != NULL) {
        print_error("Error: %s", placeholders_show(p, p->error));
        return false;
    }
    compose_notes_print(c);
    NAME_SET_FOREACH (blocker, &p->blockers)
        print_error("Error: %s", placeholders_show(p, blocker->name));
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        NAME_SET_FOREACH (name, &d->note_names)
            compose_list_note(c, name->name, d);
    c->edit.project = p->name;
    compose_credentials_find(c);
    compose_keep_volumes(c);
    judge(c, GUARDS_OF_FILE);
    return name_set_count(&p->blockers) == 0 && !c->source.is_refused && c->result == 0;
}

/* The converter has given a preview its names already. */
static int read_units(struct compose *c, struct apply_request *request)
{
    struct project *p = &c->project;
    const mode_t mask = umask(0);
    const bool is_written = compose_write(p, p->output);
    char *directory = (char *)p->output;

    umask(mask);
    if (!is_written)
        return CTL_EXIT_FAILED;
    return apply_request_read_files(request, &(struct strlist){.items = &directory, .count = 1});
}

static void set_only(struct strlist *list, const char *text)
{
    strlist_done(list);
    strlist_take(list, utf8_plain(text, SIZE_MAX));
}

static void name_application(struct compose *c, struct apply_files *files)
{
    struct project *p = &c->project;
    const char *name = project_strip(p, project_prefixed(p, ""), p->name, "");
    struct utsname host = {0};

    uname(&host);
    c->real_path = project_text(p, "%s/%s", p->real_directory, p->file_name);
    c->place = project_keep(p, checkout_directory_name(c->real_path));
    c->suffix = project_text(p, "/%s%s%s", name, p->preview != NULL ? "/" : "", p->preview ?: "");
    set_only(&files->directories, project_text(p, "%s%s", c->place, c->suffix));
    set_only(&files->origins, project_text(p, "%s:%s/%s%s%s", host.nodename, c->real_path, name,
                                           p->preview != NULL ? " as " : "", p->preview ?: ""));
    strlist_done(&files->real_paths);
    strlist_add(&files->real_paths, p->real_directory);
}

static int make_directory(struct compose *c, struct apply_files *files, struct err *err)
{
    struct project *p = &c->project;
    const char *parent = getenv("TMPDIR") ?: "";
    char *top = project_text(p, "%s/fleet-compose-XXXXXX", parent[0] != '\0' ? parent : "/tmp");

    if (mkdtemp(top) == NULL)
        return err_set(err, -EIO, "cannot create %s: %s; set TMPDIR to another directory", top,
                       strerror(errno));
    strlist_add(&files->shipped, top);
    confinement_allow(top);
    p->output = project_text(p, "%s/", top);
    return 0;
}

static int read_file(struct apply_source *source, struct apply_request *request, const struct strlist *args)
{
    struct compose *c = compose_of(source);
    int code = CTL_EXIT_FAILED;

    c->result = read_arguments(c, args, &c->err) ?: make_salt(&c->project, &c->err);
    if (c->result == 0)
        c->result = make_directory(c, &request->files, &c->err);
    if (c->result == 0 && convert(c, args->items[0]))
        code = read_units(c, request);
    if (c->result < 0)
        ctl_fail(&c->err, c->result, "Error");
    if (code == CTL_EXIT_DONE)
        name_application(c, &request->files);
    return code;
}

/* ---- comparing ---- */

static void add_units(struct compose *c, const struct apply_files *files)
{
    NAME_MAP_FOREACH (struct draft, d, &c->project.services) {
        const struct apply_file *file = apply_files_find(files, compose_unit_name(d));

        *NAME_MAP_ENSURE(&c->edit.after, file->name, struct compose_unit) =
            (struct compose_unit){.name = file->name,
                                  .service = d->node->key,
                                  .file = file->local->file,
                                  .rules = requirements_new(file->local->file, file->name),
                                  .is_own = true,
                                  .stem = d->name,
                                  .stored = d->stored,
                                  .lacking = &d->lacking,
                                  .empty_file = d->private.empty_file,
                                  .variables = &d->environment,
                                  .accesses = &d->accesses,
                                  .draft = d,
                                  .local = file->local};
    }
}

static int compare(struct apply_source *source, struct apply_request *request, json_int_t level,
                   struct err *err)
{
    struct compose *c = compose_of(source);

    if (level < LEVEL_COMPOSE && level != APPLY_LEVEL_UNKNOWN)
        return err_set(err, -EPROTO,
                       "a Compose file requires fleet 3.2.0 or newer on all machines (fleetctl list-machines "
                       "shows the older ones)");
    c->edit.knows_successors = level >= LEVEL_SUCCESSORS || level == APPLY_LEVEL_UNKNOWN;
    NAME_MAP_FOREACH (struct draft, d, &c->project.services)
        if (d->is_scheduled && !c->edit.knows_successors)
            return err_set(err, -EPROTO,
                           "OnCalendar of %s requires fleet 3.3.0 or newer on all machines (fleetctl "
                           "list-machines shows the older ones)",
                           d->node->key);
    c->marks = request->repositories.items[0];
    add_units(c, &request->files);
    compose_survey(c);
    judge(c, GUARDS_OF_UNITS);
    source->is_incomplete = c->result < 0;
    if (c->result < 0)
        return err_set(err, c->result, "%s", c->err.text);
    return source->is_refused ? err_set(err, -EINVAL, "nothing was changed") : 0;
}

/* The --force that takes units over, or starts a second project, overrules none of the cluster's checks of
 * data. */
static void complete(struct apply_source *source, struct apply_request *request)
{
    const struct edit *edit = &compose_of(source)->edit;

    compose_expect_volumes(compose_of(source), request->units);
    compose_add_removals(compose_of(source), request);
    if (edit_takes_over(edit)) {
        request->is_strict = true;
        request->may_take_units = true;
    }
    if (name_map_count(&edit->twins) > 0) {
        json_object_del(request->change.more, "allowSharing");
        request->if_refused = "With a second project of one file, no option overrules the cluster's refusal";
    }
}

/* ---- sending ---- */

static json_t *trial_units(struct apply_source *source, const json_t *units)
{
    return compose_credentials_omit(compose_of(source), units);
}

static int store(struct apply_source *source, struct apply_request *request, const json_t *trial,
                 struct err *err)
{
    struct compose *c = compose_of(source);

    JSON_FOREACH (unit, trial)
        if (!streq(ctl_api_text(unit, "action"), "unchanged"))
            name_set_add(&c->released, ctl_api_text(unit, "name"));
    /* The dry run has checked the version, before the restarts for credentials. */
    if (name_set_count(&c->changed) > 0)
        json_object_del(request->change.more, "ifVersion");
    return compose_credentials_store(c, err);
}

static bool print_plan(struct apply_source *source)
{
    const struct compose *c = compose_of(source);

    NAME_SET_FOREACH (name, &c->missing)
        print_line("Credential %s would be set", name->name);
    NAME_SET_FOREACH (name, &c->changed)
        print_line("Credential %s would be changed, which restarts its service", name->name);
    return name_set_count(&c->missing) + name_set_count(&c->changed) > 0;
}

static void tidy(struct apply_source *source)
{
    compose_credentials_tidy(compose_of(source));
}

/* ---- the source ---- */

static void free_source(struct apply_source *source)
{
    struct compose *c = compose_of(source);

    edit_done(&c->edit);
    json_decref(c->credentials);
    name_set_done(&c->missing);
    name_set_done(&c->changed);
    name_set_done(&c->released);
    compose_done(&c->project);
    free(c);
}

static const struct apply_source_type compose_type = {
    .notation = &compose_notation,
    .is_strict = true,
    .why_pruned = compose_why_removed,
    .locate = compose_locate,
    .title = compose_title,
    .cite = compose_cite,
    .read = read_file,
    .compare = compare,
    .complete = complete,
    .trial_units = trial_units,
    .check_trial = compose_check_trial,
    .store = store,
    .print_plan = print_plan,
    .tidy = tidy,
    .free = free_source,
};

struct apply_source *compose_source_new(struct ctl *ctl, const struct compose_cluster *cluster, bool may_pull)
{
    struct compose *c = NEW0(struct compose);

    c->source = (struct apply_source){.type = &compose_type, .ctl = ctl, .notes = json_array()};
    c->ctl = ctl;
    c->cluster = cluster;
    c->may_pull = may_pull;
    c->project = (struct project){.is_direct = true,
                                  .notation = &compose_notation,
                                  .preview = ctl->options.as,
                                  .find_stored = find_stored,
                                  .read_stored_file = read_stored_file,
                                  .has_credential = has_credential,
                                  .read_ahead = compose_read_ahead,
                                  .knows_all_ports = knows_all_ports,
                                  .renews_all = ctl->options.regenerate,
                                  .ask_image = compose_ask_image,
                                  .is_empty = compose_is_empty,
                                  .recipes = builds_recipes(ctl),
                                  .skips_builds = ctl->options.no_build};
    c->edit = (struct edit){
        .merged = &c->project.merged, .is_offline = cluster == NULL, .is_forced = ctl->options.force};
    return &c->source;
}
