/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/source.h"

#include <sys/stat.h>
#include <sys/utsname.h>

#include "base/utf8.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/apply_as.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/compose/credentials.h"
#include "fleetctl/compose/guards/guards.h"
#include "fleetctl/compose/messages.h"
#include "fleetctl/compose/survey.h"
#include "fleetctl/compose/volumes.h"
#include "fleetctl/convert/load.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/local_names.h"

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

static const struct unit_file *find_stored(struct project *p, const char *name)
{
    const struct compose_unit *unit = compose_stored((struct compose *)p, name);

    return unit != NULL ? unit->file : NULL;
}

/* The cluster does not get the --force that starts a second project, so its advice would not work. */
static char *reword(const char *message, void *data)
{
    struct compose *c = data;

    return compose_reword(
        project_strip(&c->project, "", message,
                      name_map_count(&c->edit.twins) > 0 ? "; to allow it, use fleetctl apply --force" : ""),
        &c->project);
}

static const char *locate(struct compose *c, const struct finding *finding)
{
    struct project *p = &c->project;
    const struct project_credential *credential =
        finding->value != NULL ? name_map_get(&p->credentials, finding->value) : NULL;

    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (streq(compose_unit_name(d), finding->unit ?: ""))
            return project_text(p, "%s: service %s",
                                project_where(p, credential != NULL ? credential->at : d->node->at),
                                d->node->key);
    return p->file_name;
}

/* Prints the findings of these guards. One that the user has overruled is a warning without its remedy. */
static void judge(struct compose *c, enum guards_phase phase)
{
    const struct ctl_options *options = &c->ctl->options;
    const unsigned consents = (options->force ? CONSENT_FORCE : 0) | (options->prune ? CONSENT_PRUNE : 0) |
                              (options->update_credentials ? CONSENT_UPDATE_CREDENTIALS : 0);
    const size_t first = c->findings.count;

    if (c->result == 0)
        guards_judge(&c->edit, phase, &c->findings);
    for (size_t i = first; i < c->findings.count; i++) {
        const struct finding *finding = &c->findings.items[i];

        if (finding_refuses(finding, consents))
            print_error("Error: %s: %s: %s", locate(c, finding), finding->what, finding->remedy);
        else if (finding->severity == SEVERITY_REMARK)
            print_error("%s", finding->what);
        else if ((finding->overruled_by & consents & CONSENT_UPDATE_CREDENTIALS) == 0)
            print_warning("%s: %s", locate(c, finding), finding->what);
        c->is_refused |= finding_refuses(finding, consents);
    }
}

/* Prints its notes. Returns whether the result can be applied. */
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
        print_error("Error: %s", p->error);
        return false;
    }
    NAME_SET_FOREACH (remark, &p->remarks)
        print_error("%s", remark->name);
    NAME_SET_FOREACH (warning, &p->warnings)
        print_warning("%s", warning->name);
    NAME_SET_FOREACH (blocker, &p->blockers)
        print_error("Error: %s", blocker->name);
    c->edit.project = p->name;
    compose_credentials_find(c);
    compose_keep_volumes(c);
    judge(c, GUARDS_OF_FILE);
    return name_set_count(&p->blockers) == 0 && !c->is_refused && c->result == 0;
}

/* The converter has given a preview its names already. */
static int read_units(struct compose *c, struct apply_files *files)
{
    struct project *p = &c->project;
    const mode_t mask = umask(0);
    const bool is_written = compose_write(p, p->output);
    char *directory = (char *)p->output;

    umask(mask);
    if (!is_written)
        return -EIO;
    return apply_files_read(files, c->ctl, &(struct strlist){.items = &directory, .count = 1});
}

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
                                  .draft = d,
                                  .local = file->local};
    }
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

struct compose *compose_new(struct ctl *ctl, const struct compose_cluster *cluster)
{
    struct compose *c = NEW0(struct compose);

    c->ctl = ctl;
    c->cluster = cluster;
    c->project = (struct project){.is_direct = true,
                                  .preview = ctl->options.as,
                                  .find_stored = find_stored,
                                  .recipes = builds_recipes(ctl),
                                  .skips_builds = ctl->options.no_build};
    c->edit = (struct edit){
        .merged = &c->project.merged, .is_offline = cluster == NULL, .is_forced = ctl->options.force};
    return c;
}

int compose_read(struct compose *c, struct apply_files *files, const struct strlist *args)
{
    struct project *p = &c->project;
    const char *parent = getenv("TMPDIR") ?: "";
    char *top;
    int r;

    c->result = read_arguments(c, args, &c->err);
    top = project_text(p, "%s/fleet-compose-XXXXXX", parent[0] != '\0' ? parent : "/tmp");
    if (c->result == 0 && mkdtemp(top) == NULL)
        c->result = err_set(&c->err, -EIO, "cannot create %s: %s; set TMPDIR to another directory", top,
                            strerror(errno));
    r = c->result;
    if (r == 0) {
        strlist_add(&files->shipped, top);
        p->output = project_text(p, "%s/", top);
        output_set_rewriter(reword, c);
        r = convert(c, args->items[0]) ? read_units(c, files) : -EINVAL;
    }
    if (c->result < 0)
        ctl_fail(&c->err, c->result, "Error");
    if (r == 0)
        name_application(c, files);
    return r;
}

void compose_free(struct compose *c)
{
    if (c == NULL)
        return;
    output_set_rewriter(NULL, NULL);
    edit_done(&c->edit);
    findings_done(&c->findings);
    name_set_done(&c->missing);
    name_set_done(&c->changed);
    name_set_done(&c->released);
    compose_done(&c->project);
    free(c);
}

int compose_compare(struct compose *c, const struct apply_files *files, const char *marks, struct err *err)
{
    c->marks = marks;
    add_units(c, files);
    compose_survey(c);
    judge(c, GUARDS_OF_UNITS);
    if (c->result < 0)
        return err_set(err, c->result, "%s", c->err.text);
    return c->is_refused ? err_set(err, -EINVAL, "nothing was changed") : 0;
}

void compose_add_orphans(const struct compose *c, json_t *units)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before)
        if (edit_is_orphan(&c->edit, old))
            json_array_append_new(units, json_pack("{s:s, s:b}", "name", old->name, "destroy", 1));
}

bool compose_print_credentials(const struct compose *c)
{
    NAME_SET_FOREACH (name, &c->missing)
        print_line("Credential %s would be set", name->name);
    NAME_SET_FOREACH (name, &c->changed)
        print_line("Credential %s would be changed, which restarts its service", name->name);
    return name_set_count(&c->missing) + name_set_count(&c->changed) > 0;
}
