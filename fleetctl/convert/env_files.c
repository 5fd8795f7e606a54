/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/env_files.h"

#include <errno.h>

#include "base/utf8.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/secrets.h"
#include "units/files/private_paths.h"
#include "units/quadlet/values.h"

#define REMARK_MAX 1000u

/* It depends on this computer, so each command prints it, and no unit records it. */
static void remark(struct project *p, const char *text)
{
    text = project_keep(p, utf8_plain(text, REMARK_MAX));
    name_set_add(&p->remarks, text);
    name_set_add(&p->omissions, text);
}

/* The name of a file, which is the same on each computer. */
static const char *plain_path(struct project *p, const char *path)
{
    return project_strip(p, "./", project_strip(p, project_text(p, "%s/", p->real_directory), path, ""), "");
}

/* The position in the service's list of files, from 1; 0: it is none of them. */
static size_t rank_of(const struct draft *d, const char *path)
{
    size_t rank = d->private.paths.count;

    path = plain_path(d->project, path);
    while (rank > 0 && !streq(d->private.paths.items[rank - 1], path))
        rank--;
    return rank;
}

/* ---- the cluster's values ---- */

/* Returns false if the user may not read the unit's private file. */
static bool read_stored(struct project *p, const struct unit_file *unit, struct variables_file *ret)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    const char *path = private_variables_path(unit);
    const int r = path != NULL ? p->read_stored_file(p, unit, path, &text) : 0;

    variables_file_parse(text.text ?: "", ret);
    return r != -EACCES;
}

/* The value in a line Environment=, as versions before 3.3 have written it; NULL: the unit has none. */
static const char *find_public(struct project *p, const struct unit_file *unit, const char *name)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *prefix = xasprintf("%s=", name);
    struct strbuf value = {0};

    if (unit != NULL)
        quadlet_list(unit, "Container", "Environment", &words);
    for (size_t i = words.count; i-- > 0;) {
        if (!str_has_prefix(words.items[i], prefix))
            continue;
        for (const char *c = words.items[i] + strlen(prefix); *c != '\0'; c++) {
            strbuf_add_bytes(&value, c, 1);
            c += strchr("$%", *c) != NULL && c[1] == *c; /* draft_quote() has doubled these. */
        }
        return project_keep(p, strbuf_take(&value));
    }
    return NULL;
}

bool env_files_have_stored(const struct draft *d, const char *name)
{
    return variables_file_get(&d->private.stored, VARIABLES_VALUE, name) != NULL;
}

bool env_files_have_moved(const struct draft *d, const char *name)
{
    const struct variables_file *stored = &d->private.stored;
    const struct variable *variable = name_map_get(&d->environment, name);
    const size_t rank = rank_of(d, variable->at.file);
    const char *path = "";

    for (const struct variables_entry *entry = stored->entries; entry < stored->entries + stored->count;
         entry++)
        if (entry->kind == VARIABLES_FILE)
            path = entry->text;
        else if (streq(entry->name, name))
            return !streq(path, rank > 0 ? d->private.paths.items[rank - 1] : "");
    return false;
}

bool env_files_have_restored(const struct draft *d, const struct variable *variable)
{
    return variable->value ==
           variables_file_get(&d->private.stored, VARIABLES_VALUE, name_map_name(variable));
}

/* The value of a credential that this computer lacks: its outline, with a placeholder for each password. */
static const char *unset_value(struct project *p, const char *name, const char *outline)
{
    const char *placeholder = placeholder_new(p, name, NULL, false);
    struct strbuf value = {0};

    for (const char *mask; (mask = strstr(outline, "***")) != NULL; outline = mask + strlen("***"))
        strbuf_addf(&value, "%.*s%s", (int)(mask - outline), outline, placeholder);
    strbuf_add(&value, outline);
    return project_keep(p, strbuf_take(&value));
}

/* Takes the variables that the stored unit has from a file, unless a later file has them. Returns how many it
 * has, or -1 if it does not know the file. */
static int restore_file(struct draft *d, const char *path)
{
    struct project *p = d->project;
    const struct variables_file *stored = &d->private.stored;
    bool is_inside = false;
    int count = -1;

    for (size_t i = 0; i < stored->count; i++) {
        const struct variables_entry *entry = &stored->entries[i];
        const struct variable *present = name_map_get(&d->environment, entry->name);

        if (entry->kind == VARIABLES_FILE)
            is_inside = streq(entry->text, path);
        count += is_inside;
        if (!is_inside || entry->kind == VARIABLES_FILE ||
            (present != NULL && rank_of(d, present->at.file) > rank_of(d, path)))
            continue;
        variable_set(&d->environment, entry->name,
                     entry->kind == VARIABLES_VALUE ? entry->text : unset_value(p, entry->name, entry->text),
                     (struct position){path, 0});
    }
    return count;
}

/* ---- reading ---- */

/* An entry of env_file. */
struct source {
    struct position at;
    const char *path;
    bool is_optional, is_recorded; /* The unit records whether it has existed. */
    bool exists, has_variables;
};

static struct source read_source(struct draft *d, struct node *item)
{
    struct project *p = d->project;
    struct node *map = item->kind == NODE_MAP ? item : NULL, *required = node_get(p, map, "required");
    struct source source = {.at = item->at,
                            .path =
                                project_locate(p, item->at, node_text(p, node_get(p, map, "path") ?: item)),
                            .is_optional = required != NULL && !node_is_true(p, required),
                            .is_recorded = required != NULL};

    source.exists =
        variables_read(p, source.path, streq(node_get_text(p, map, "format"), "raw"), &d->environment);
    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        source.has_variables |= variable->at.file == source.path;
    if (rank_of(d, source.path) == 0)
        strlist_add(&d->private.paths, plain_path(p, source.path));
    return source;
}

static void refuse_missing(struct draft *d, const struct source *source)
{
    if (d->private.is_unknown)
        draft_note(
            d, NOTE_BLOCKER, source->at,
            "env_file %s has no values here, and only an operator can read those of the cluster: use an "
            "operator's certificate",
            source->path);
    else if (d->stored != NULL && private_variables_path(d->stored) == NULL && d->project->has_private_files)
        draft_note(
            d, NOTE_BLOCKER, source->at,
            "env_file %s does not exist, and the cluster does not know which values are from it: create "
            "it, or have it applied once with --regenerate",
            source->path);
    else
        draft_note(d, NOTE_BLOCKER, source->at, "env_file %s does not exist: create it" AND_CONVERT_AGAIN,
                   source->path);
}

/* A file without a variable counts as missing: a CI job creates one only to satisfy Compose. */
static void complete_source(struct draft *d, const struct source *source)
{
    struct project *p = d->project;
    const int restored = source->has_variables ? -1 : restore_file(d, plain_path(p, source->path));
    const bool is_given = d->private.is_unknown ? source->has_variables : source->exists || restored >= 0;

    if (restored > 0)
        remark(p,
               project_text(p, "Service %s keeps the cluster's values of %s, because that file %s",
                            d->node->key, source->path, source->exists ? "has no variable" : "is missing"));
    if (restored < 0 && source->exists && !source->has_variables)
        d->private.empty_file = source->path;
    if (source->is_recorded)
        strlist_add(is_given ? &d->given : &d->lacking, project_strip(p, "./", source->path, ""));
    if (is_given)
        return;
    name_set_add(&d->private.absent, plain_path(p, source->path));
    if (!source->is_optional)
        refuse_missing(d, source);
}

/* The cluster's values come last, so that no file can copy one into a variable that a message would show. */
void env_files_read(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(freep) struct source *sources = NULL;
    size_t count = 0, capacity = 0;

    d->private.is_unknown = !read_stored(p, d->stored, &d->private.stored);
    if (d->private.is_unknown)
        remark(p, project_text(
                      p, "Service %s is not compared by its env_file, whose values only an operator can read",
                      d->node->key));
    NODE_FOREACH (item, node_get(p, d->node, "env_file")) {
        GROW(sources, capacity, count + 1);
        sources[count++] = read_source(d, item);
    }
    for (size_t i = 0; i < count; i++)
        complete_source(d, &sources[i]);
    NAME_MAP_FOREACH (struct variable, variable, &d->environment) {
        variable->is_private = true;
        name_set_add(&d->private.names, name_map_name(variable));
    }
}

/* A variable that was private stays so, because another computer may have it from its shell. */
bool env_files_supply(const struct draft *d, const struct node *item, const char *name, const char *text)
{
    _cleanup_(strlist_done) struct strlist used = {0};

    if (name[0] == '\0' || name[strspn(name, WORD_CHARACTERS ".-[]")] != '\0') /* No env_file can have it. */
        return false;
    strlist_add_split(&used, item->given ?: "", ' ');
    strlist_add_split(&used, item->lacking ?: "", ' ');
    if (text == NULL || strstr(text, PLACEHOLDER_PREFIX) != NULL)
        strlist_add(&used, name);
    for (size_t i = 0; i < used.count; i++)
        if (name_set_has(&d->private.names, used.items[i]))
            return true;
    return used.count > 0 && env_files_have_stored(d, name);
}

/* ---- gaps ---- */

static bool has_credential(struct draft *d, const char *name)
{
    return secrets_find_stored(d, name) != NULL ||
           (password_is_name(name) && d->project->has_credential(d->project, secrets_new_name(d, name)));
}

/* Whether the value is built from one of the 'kept' variables, and so lacks a part. */
static bool lacks_part(const struct variable *variable, const struct strlist *kept)
{
    for (size_t i = 0; i < kept->count; i++)
        if (matches_any(kept->items[i], variable->inputs ?: ""))
            return true;
    return false;
}

/* Returns whether the variable has got a value. The guards name the credentials that stay. */
static bool fill_gap(struct draft *d, struct variable *variable, const struct strlist *kept)
{
    struct project *p = d->project;
    const char *name = name_map_name(variable), *value = placeholders_resolve(p, variable->value).value,
               *stored = variables_file_get(&d->private.stored, VARIABLES_VALUE, name);
    const bool is_from_file = rank_of(d, variable->at.file) > 0;

    if (value != NULL && (value[0] != '\0' || !is_from_file) && !lacks_part(variable, kept))
        return false;
    if (stored == NULL && is_from_file)
        stored = find_public(p, d->stored, name);
    if (stored != NULL && stored[0] != '\0') {
        variable->value = stored;
        return true;
    }
    if (variable->value[0] == '\0' && has_credential(d, name))
        variable->value =
            unset_value(p, name, variables_file_get(&d->private.stored, VARIABLES_OUTLINE, name) ?: "***");
    return false;
}

void env_files_fill_gaps(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist kept = {0};

    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        if (p->is_direct && variable->is_private && fill_gap(d, variable, &kept)) {
            strlist_add(&kept, name_map_name(variable));
            while (strlist_has(&d->lacking, name_map_name(variable)))
                strlist_remove(&d->lacking, name_map_name(variable));
        }
    if (kept.count > 0)
        remark(p, project_text(
                      p,
                      "Service %s keeps the cluster's %s, which %s empty or incomplete here; to unset a "
                      "variable, remove its line",
                      d->node->key,
                      project_text(p, "%s of %s", kept.count == 1 ? "value" : "values",
                                   project_keep(p, strlist_join(&kept, ", "))),
                      kept.count == 1 ? "is" : "are"));
}

/* ---- writing ---- */

bool env_files_add(struct draft *d, const struct variable *variable, enum variables_kind kind,
                   const char *text)
{
    if (variable->is_private)
        variables_file_add(&d->private.own, kind, name_map_name(variable), text);
    return variable->is_private && d->project->has_private_files;
}

/* Adds the variables of the file with this rank. */
static void add_group(const struct draft *d, size_t rank, struct variables_file *file)
{
    for (size_t i = 0; i < d->private.own.count; i++) {
        const struct variables_entry *entry = &d->private.own.entries[i];
        const struct variable *variable = name_map_get(&d->environment, entry->name);

        if (rank_of(d, variable->at.file) == rank)
            variables_file_add(file, entry->kind, entry->name, entry->text);
    }
}

static void note_public(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < d->private.own.count; i++)
        if (d->private.own.entries[i].kind == VARIABLES_VALUE && d->private.own.entries[i].text[0] != '\0')
            strlist_add(&names, d->private.own.entries[i].name);
    if (names.count == 0)
        return;
    remark(p,
           project_text(
               p, "Service %s has values of its env_file in its unit, where every viewer can read them%s: %s",
               d->node->key,
               p->is_direct ? " until all machines have fleet 3.3.0" : "; make each secret a credential",
               project_keep(p, strlist_join(&names, ", "))));
}

void env_files_write(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(variables_file_done) struct variables_file file = {0};
    const char *path = project_text(p, VARIABLES_DIRECTORY "/%s.env", d->node->key);
    struct project_file *written;

    if (!p->has_private_files) {
        note_public(d);
        return;
    }
    add_group(d, 0, &file);
    for (size_t i = 0; i < d->private.paths.count; i++) {
        if (!name_set_has(&d->private.absent, d->private.paths.items[i]))
            variables_file_add(&file, VARIABLES_FILE, "", d->private.paths.items[i]);
        add_group(d, i + 1, &file);
    }
    if (file.count == 0)
        return;
    file.salt = xstrdup(d->private.stored.salt ?: p->salt);
    written = NAME_MAP_ENSURE(&p->files, path, struct project_file);
    written->mode = 0600;
    strbuf_add(&written->content, project_keep(p, variables_file_encode(&file)));
    if (written->content.size > VARIABLES_FILE_MAX)
        project_fail(p, d->node->at,
                     "the variables of env_file exceed %zu KiB: mount large values as files, or use secrets",
                     VARIABLES_FILE_MAX / 1024);
    draft_add(d, d->node->at, IN_OWN, "EnvironmentFile", project_text(p, "./%s", path));
}

void env_files_list_shared(struct draft *d, const struct unit_file *original, struct strlist *ret)
{
    _cleanup_(variables_file_done) struct variables_file theirs = {0};

    if (d->private.own.count > 0)
        read_stored(d->project, original, &theirs);
    for (size_t i = 0; i < d->private.own.count; i++) {
        const struct variables_entry *entry = &d->private.own.entries[i];
        const char *value = variables_file_get(&theirs, VARIABLES_VALUE, entry->name)
                                ?: find_public(d->project, original, entry->name);

        if (entry->kind == VARIABLES_VALUE && entry->text[0] != '\0' && streq(entry->text, value ?: ""))
            strlist_add(ret, entry->name);
    }
}
