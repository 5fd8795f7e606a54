/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_as.h"

#include <ctype.h>
#include <errno.h>

#include "base/alloc.h"
#include "dns/client/names_conf.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/unit_directory.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/files/overlay.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/local_names.h"
#include "units/name.h"
#include "units/prefix/leaks.h"
#include "units/prefix/rewrite.h"
#include "units/quadlet/names.h"
#include "units/requirements.h"
#include "units/text.h"

#define AS_NAME_MAX       32u
#define SEARCHED_SIZE_MAX ((uint64_t)16 << 20)
#define FILE_LEAKS_MAX    10u /* Lines of one file that are printed. */

/* systemd derives the names of these units from their paths. */
static bool has_fixed_name(const char *unit)
{
    static const char *const types[] = {".automount", ".device", ".mount", ".swap"};

    return STR_INDEX(types, strrchr(unit, '.')) >= 0;
}

/* ---- the original ---- */

static void read_uses(struct apply_as *as, const char *name, const struct unit_file *file)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, name);
    struct shared_view *view = &as->view;

    for (size_t i = 0; i < r->credentials.count; i++)
        name_set_add(&as->credentials, r->credentials.items[i].name);
    for (size_t i = 0; i < service_taken_count(&r->service); i++) {
        _cleanup_(freep) char *port = xasprintf("%u", service_taken(&r->service, i)->port);

        name_set_add(&view->ports, port);
    }
    for (size_t i = 0; i < r->publish.count; i++) {
        const struct published_url *url = &r->publish.urls[i];
        _cleanup_(freep) char *text = published_url_text(url);

        name_set_add(&view->urls, strstr(text, "://") + strlen("://"));
    }
}

/* Its names count even where the overlay hides them: a reference to a masked unit must not reach the
 * original. */
static void read_original(struct apply_as *as, const char *path)
{
    const bool is_unit = unit_directory_is_unit(path);
    _cleanup_(freep) char *name = is_unit ? local_names_unit(path) : xstrdup(local_file_name(path));
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    _cleanup_(strlist_done) struct strlist resources = {0};

    if (is_unit && !has_fixed_name(name) && !dropin_files_is_masked(path))
        dropin_files_read_unit(path, name, NULL, &local, NULL);
    else if (local_names_is_companion(path))
        dropin_files_read_quadlet(path, name, &local, NULL);
    if (local == NULL)
        return; /* The second reading reports errors. */
    prefix_names_add(&as->names, name, local->file);
    if (is_unit)
        read_uses(as, name, local->file);
    UNIT_OPTION_FOREACH (option, local->file, NULL, NULL)
        if (prefix_option_counts(local->file, option))
            prefix_list_resources(option, &resources);
    for (size_t i = 0; i < resources.count; i++)
        name_set_add(&as->resources, resources.items[i]);
}

static int read_domain(struct apply_as *as, bool needs_cluster, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const char *domain = NAMES_DOMAIN;
    const int r = as->ctl->api != NULL ? ctl_read(as->ctl, "settings", &reply, err) : 0;

    JSON_FOREACH (setting, json_object_get(reply, "settings"))
        if (streq(ctl_api_text(setting, "name"), "dns_domain"))
            domain = ctl_api_text(setting, "value");
    as->names.domain = xasprintf(".%s", domain);
    return needs_cluster && r != -ENOENT ? r : 0;
}

int apply_as_check_name(const char *name, struct err *err)
{
    const size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-");

    if (name[size] != '\0' || size > AS_NAME_MAX || !islower((unsigned char)name[0]) || name[size - 1] == '-')
        return err_set(err, -EINVAL,
                       "--as: \"%.64s\" cannot begin a DNS name: use up to %u lower-case letters, digits and "
                       "inner dashes, with a letter first",
                       name, AS_NAME_MAX);
    return 0;
}

int apply_as_begin(struct apply_as *as, struct ctl *ctl, const struct strlist *args, bool needs_cluster,
                   struct err *err)
{
    const char *name = ctl->options.as;
    _cleanup_(strlist_done) struct strlist entries = {0};

    if (apply_as_check_name(name, err) < 0)
        return -EINVAL;
    if (args->count != 1 || dropin_files_list(args->items[0], &entries) < 0)
        return err_set(err, -EINVAL, "--as renames a whole application: name one readable directory");
    as->ctl = ctl;
    as->needs_cluster = needs_cluster;
    as->view.prefix = as->names.prefix = xasprintf("%s-", name);
    for (size_t i = 0; i < entries.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", args->items[0], entries.items[i]);

        read_original(as, path);
    }
    overlay_begin(args->items[0], name);
    return read_domain(as, needs_cluster, err);
}

void apply_as_done(struct apply_as *as)
{
    prefix_names_done(&as->names);
    name_set_done(&as->resources);
    name_set_done(&as->seen);
    name_set_done(&as->credentials);
    name_set_done(&as->view.urls);
    name_set_done(&as->view.ports);
    free(as->view.own_ports);
}

/* ---- leaks ---- */

/* Takes over 'text'. */
static void report(struct apply_as *as, const char *path, unsigned line, char *text, bool is_error)
{
    _cleanup_(freep) char *own = text, *message = xasprintf("%s: line %u: %s", path, line, own);

    as->has_failed |= is_error;
    if (name_set_add(&as->seen, message))
        (is_error ? print_error : print_warning)("%s", message);
}

static char *find_shared(const struct apply_as *as, const char *line, bool is_in_container,
                         bool *ret_is_certain)
{
    _cleanup_(freep) char *text = shared_find(&as->view, line, is_in_container, ret_is_certain);

    return text != NULL ? xasprintf("%s in %s/", text, as->ctl->options.as) : NULL;
}

/* 'line' is one that the original has, too. The message must not quote it. */
static void check_password(struct apply_as *as, const char *path, unsigned number, const char *line)
{
    if (password_is_in_text(line))
        report(as, path, number,
               xasprintf("the copy gets the original's password in this line: if that is not meant, override "
                         "it in %s/",
                         as->ctl->options.as),
               false);
}

/* A drop-in of the overlay is written for this application alone, so what it shares is meant. */
static void check_option(struct apply_as *as, const struct local_file *local,
                         const struct unit_option *option)
{
    const unsigned part = option->line / LOCAL_FILE_PART_LINES, line = option->line % LOCAL_FILE_PART_LINES;
    const char *name = as->ctl->options.as;
    _cleanup_(freep) char *path =
                              part > 0 ? xstrdup(local->parts.items[part - 1]) : overlay_find(local->path),
                          *below = xasprintf("%s/", name),
                          *upper = local_file_template_path(local->path, below);
    const bool is_upper = str_has_prefix(path, upper), is_meant = is_upper && part > 0 &&
                                                                  !streq(option->name, "Publish") &&
                                                                  !streq(option->name, "PublishRedirect");
    _cleanup_(strlist_done) struct strlist resources = {0};
    _cleanup_(freep) char *leak = prefix_leak_in_option(&as->names, option);
    bool is_certain = true;

    if (!is_upper && (str_has_prefix(option->name, "Exec") || streq(option->name, "Environment")))
        check_password(as, path, line, option->value);
    prefix_list_resources(option, &resources);
    for (size_t i = 0; i < resources.count && leak == NULL; i++) {
        const char *resource = resources.items[i];

        if (name_set_has(&as->resources, resource) ||
            (!is_upper && strstr(resource, as->names.prefix) == NULL))
            leak = xasprintf("the original application uses %s, too: in %s%s.d/%s.conf, write an empty %s=, "
                             "and then one with another value",
                             resource, upper, local_file_name(local->path), name, option->name);
    }
    if (leak == NULL && (str_has_prefix(option->name, "Exec") || streq(option->name, "Environment")))
        leak = find_shared(as, option->value, streq(option->section, "Container"), &is_certain);
    if (leak != NULL && (is_certain || !is_meant))
        report(as, path, line, TAKE_PTR(leak), is_certain && !is_meant);
    else if (!is_upper && prefix_host_path(option) != NULL)
        report(as, path, line,
               xasprintf("the original application uses %s, too: if that has its passwords, addresses or "
                         "data, override %s= in %s",
                         prefix_host_path(option), option->name, upper),
               false);
}

static void rewrite_and_check(struct apply_as *as, const char *name, struct local_file *local)
{
    prefix_rewrite(&as->names, name, local->file);
    UNIT_OPTION_FOREACH (option, local->file, NULL, NULL) {
        struct unit_option in_effect = *option;

        in_effect.value = prefix_value_in_effect(local->file, option);
        if (prefix_option_counts(local->file, option))
            check_option(as, local, &in_effect);
        free(in_effect.value);
    }
}

static bool is_comment(const char *line)
{
    line += strspn(line, " \t");
    return line[0] == '#' || line[0] == ';' || str_has_prefix(line, "//") || str_has_prefix(line, "-- ");
}

static void search_file(struct apply_as *as, const struct local_file *unit,
                        const struct manifest_entry *entry)
{
    const bool is_for_container = quadlet_stored_name(unit->file) != NULL;
    _cleanup_(freep) char *path = local_tree_path(&unit->tree, entry),
                          *key = xasprintf("%d%d%s:%s", is_for_container, as->view.has_own_network,
                                           as->view.own_ports, path),
                          *upper = xasprintf("/%s/%s", as->ctl->options.as, entry->path);
    /* A file of the overlay shares an address on purpose, and a page only links to it. */
    const bool may_share =
        str_has_suffix(path, upper) || text_has_word(".htm .html .md .txt .xml", strrchr(path, '.') ?: path);
    const bool has_variables = !str_has_suffix(path, upper) && str_has_suffix(path, ".env");
    unsigned errors = 0, warnings = 0;
    _cleanup_(strbuf_done) struct strbuf text = {0};
    char *rest;

    if (entry->size == 0 || entry->size > SEARCHED_SIZE_MAX ||
        json_object_get(unit->tree.texts, entry->path) != NULL || !name_set_add(&as->seen, key) ||
        local_tree_load(&unit->tree, entry, &text, NULL) < 0 || strlen(text.text) < text.size)
        return;
    rest = text.text;
    for (unsigned number = 1; rest != NULL && errors < FILE_LEAKS_MAX; number++) {
        const char *line = strsep(&rest, "\n");
        _cleanup_(freep) char *leak = NULL;
        bool is_error = true;

        if (is_comment(line))
            continue;
        if (has_variables)
            check_password(as, path, number, line);
        leak = prefix_leak_in_line(&as->names, line, is_for_container);
        if (leak == NULL) {
            leak = find_shared(as, line, is_for_container, &is_error);
            is_error = is_error && !may_share;
        }
        errors += is_error;
        if (leak != NULL && (is_error || warnings++ < FILE_LEAKS_MAX))
            report(as, path, number, TAKE_PTR(leak), is_error);
    }
}

/* ---- renaming ---- */

/* Returns the Quadlet files that travel with the unit, renamed. */
static json_t *rename_companions(struct apply_as *as, const struct local_file *unit)
{
    json_t *texts = json_object(), *text;
    const char *name;

    json_object_foreach (unit->tree.texts, name, text) {
        _cleanup_(freep) char *path = local_file_template_path(unit->path, name),
                              *renamed = xasprintf("%s%s", as->names.prefix, name), *options = NULL;
        _cleanup_(local_file_freep) struct local_file *source = NULL;
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;
        const char *section = quadlet_section(quadlet_kind_of(name));

        /* Only the source has the lines for a message. */
        if (local_names_is_companion(name) && dropin_files_read_quadlet(path, name, &source, NULL) == 0)
            rewrite_and_check(as, name, source);
        if (unit_file_parse(json_string_value(text), json_string_length(text), &file, NULL) < 0)
            continue; /* The cluster refuses a unit that lacks a file. */
        prefix_rewrite(&as->names, name, file);
        options = unit_file_serialize(file, NULL);
        json_object_set_new_nocheck(texts, renamed,
                                    unit_file_get(file, section, NULL) != NULL
                                        ? json_string_nocheck(options)
                                        : json_sprintf("%s[%s]\n", options, section));
    }
    return texts;
}

static int rename_files(struct apply_as *as, struct local_file *unit, struct err *err)
{
    _cleanup_(json_decrefp) json_t *texts = rename_companions(as, unit);
    int r;

    if (json_object_size(texts) == 0)
        return 0;
    local_tree_done(&unit->tree);
    manifest_set_in_unit(unit->file, NULL);
    r = local_tree_read(unit->path, unit->file, &as->ctl->read_meter, texts, unit->image, &unit->tree, err);
    if (r == 0)
        manifest_set_in_unit(unit->file, unit->tree.hash);
    return r;
}

static void replace(char **text, char *replacement)
{
    free(*text);
    *text = replacement;
}

static int rename_unit(struct apply_as *as, struct apply_file *file, struct err *err)
{
    struct local_file *unit = file->local;
    int r;

    if (has_fixed_name(file->name))
        return err_set(err, -EINVAL,
                       "a unit of this type cannot be renamed: mask it by a link to /dev/null in %s/",
                       as->ctl->options.as);
    rewrite_and_check(as, file->name, unit);
    for (size_t i = 0; i < unit->tree.manifest.count; i++)
        search_file(as, unit, &unit->tree.manifest.entries[i]);
    replace(&file->name, xasprintf("%s%s", as->names.prefix, file->name));
    for (size_t i = 0; i < file->links.count; i++)
        replace(&file->links.items[i], xasprintf("%s%s", as->names.prefix, file->links.items[i]));
    if (prefix_names_match(&as->names.units, file->name))
        return err_set(err, -EINVAL,
                       "the original application has a unit %s, too: choose another name for --as",
                       file->name);
    r = unit_name_check(file->name, err);
    if (r == 0)
        r = rename_files(as, unit, err);
    local_file_update_hash(unit);
    return r < 0 ? r : local_file_check(unit, file->name, err);
}

/* A unit of the staging application, before it is renamed. */
struct member {
    struct requirements *requirements;
    struct strlist ties; /* Its own name, and those of its MachineOf=. */
};

static void set_view(struct shared_view *view, const struct member *members, size_t count,
                     const struct member *own)
{
    const struct quadlet *quadlet = own->requirements->quadlet;
    struct strbuf ports = {0};

    for (const struct member *other = members; other < members + count; other++) {
        const struct service_rules *service = &other->requirements->service;
        bool is_tied = false;

        for (size_t i = 0; i < own->ties.count; i++)
            is_tied |= strlist_has(&other->ties, own->ties.items[i]);
        for (size_t i = 0; i < service_taken_count(service) && is_tied; i++)
            strbuf_addf(&ports, "%u ", service_taken(service, i)->port);
    }
    replace(&view->own_ports, strbuf_take(&ports));
    view->has_own_network = quadlet != NULL && !strlist_has(&quadlet->networks, "host");
}

/* Another application may generate a credential for the copy, under a name without the prefix. A credential
 * of the original never counts, nor one that the copy sets itself, or that exists with the prefix. */
static int find_own_credentials(struct apply_as *as, const struct member *members, size_t count,
                                struct err *err)
{
    _cleanup_(json_decrefp) json_t *stored = NULL;

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < members[i].requirements->credentials.count; j++) {
            const char *name = members[i].requirements->credentials.items[j].name;
            _cleanup_(freep) char *renamed = xasprintf("%s%s", as->names.prefix, name);
            bool is_own = prefix_is_word_of(as->ctl->options.as, name) && !credential_is_pattern(name) &&
                          !name_set_has(&as->credentials, name);

            for (size_t k = 0; k < count && is_own; k++)
                is_own = !credential_uses_may_set(&members[k].requirements->credentials, name);
            if (is_own && stored == NULL && as->needs_cluster &&
                ctl_read_all(as->ctl, "credentials", "credentials", false, &stored, err) < 0)
                return -EIO;
            if (is_own && ctl_api_find(stored, "name", renamed) == NULL)
                name_set_add(&as->names.own_credentials, name);
        }
    return 0;
}

int apply_as_rename(struct apply_as *as, struct apply_files *files)
{
    const char *name = as->ctl->options.as;
    _cleanup_(freep) struct member *members = xcalloc(files->count, sizeof *members);
    struct err why = {0};

    if (files->directories.count != 1) {
        print_error("--as renames a whole application: name a directory with unit files");
        return -EINVAL;
    }
    replace(&files->directories.items[0], xasprintf("%s/%s", files->directories.items[0], name));
    replace(&files->origins.items[0], xasprintf("%s as %s", files->origins.items[0], name));
    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];

        prefix_names_add(&as->names, file->name, file->local->file);
        members[i].requirements = requirements_new(file->local->file, file->name);
        strlist_copy(&members[i].ties, &members[i].requirements->machine_of);
        strlist_add(&members[i].ties, file->name);
    }
    if (find_own_credentials(as, members, files->count, &why) < 0) {
        print_error("Error retrieving the names of credentials: %s", why.text);
        as->has_failed = true;
    }
    for (size_t i = 0; i < files->count; i++) {
        struct local_file *unit = files->items[i].local;
        struct err err = {0};
        int r;

        set_view(&as->view, members, files->count, &members[i]);
        r = rename_unit(as, &files->items[i], &err);
        replace(&unit->path, overlay_find(unit->path));
        if (r < 0)
            print_error("%s: %s", unit->path, err_text(&err, r));
        as->has_failed |= r < 0;
    }
    for (size_t i = 0; i < files->count; i++) {
        requirements_free(members[i].requirements);
        strlist_done(&members[i].ties);
    }
    return as->has_failed ? -EINVAL : 0;
}
