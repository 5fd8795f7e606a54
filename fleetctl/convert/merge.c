/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/merge.h"

#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/variables.h"

/* ---- two mappings ---- */

void merge_make_map(struct project *p, struct node *node)
{
    if (node->kind != NODE_LIST)
        return;
    NODE_FOREACH (item, node) {
        item->key = node_pair(p, node, item, &item->text);
        item->kind = item->text != NULL ? NODE_SCALAR : NODE_NULL;
        item->is_plain = false;
    }
    node->kind = NODE_MAP;
}

static const char *child_text(struct project *p, const struct node *map, const char *key)
{
    return node_text(p, node_child(map, key));
}

/* The same text for all spellings of a port, or of a mount's path in the container. */
static const char *identity_of(struct project *p, const char *key, const struct node *item)
{
    const char *text = item->text
                           ?: child_text(p, item, node_child(item, "target") != NULL ? "target" : "source"),
               *colon = strchr(text, ':');

    if (streq(key, "ports")) {
        if (item->kind == NODE_MAP)
            text = project_strip(p, ":",
                                 project_text(p, "%s:%s:%s/%s", child_text(p, item, "host_ip"),
                                              child_text(p, item, "published"), text,
                                              child_text(p, item, "protocol")),
                                 "/");
        return project_strip(p, "0.0.0.0:", text, "/tcp");
    }
    if (colon != NULL)
        text = project_keep(p, xstrndup(colon + 1, strcspn(colon + 1, ":")));
    return project_strip(p, streq(key, "secrets") ? "/run/secrets/" : "/", text, "/");
}

/* The base's items come first. A port or mount replaces the base's one with the same identity. */
static void inherit_items(struct project *p, struct node *own, struct node *base)
{
    _cleanup_(name_set_done) struct name_set identities = {0};
    struct node list = {.kind = NODE_LIST, .key = own->key, .at = own->at, .next = own->next};

    NODE_FOREACH (item, own)
        name_set_add(&identities, identity_of(p, own->key, item));
    NODE_FOREACH (item, base)
        if (!matches_any(own->key, "ports volumes devices configs secrets") ||
            !name_set_has(&identities, identity_of(p, own->key, item)))
            node_add_copy(p, &list, item);
    NODE_FOREACH (item, own)
        node_add_copy(p, &list, item);
    *own = list;
}

static void inherit(struct project *p, struct node *map, const struct node *base)
{
    if (!node_expect(p, base, NODE_MAP))
        return;
    for (struct node *from = base->first; from != NULL && p->error == NULL; from = from->next) {
        struct node *own = node_child(map, from->key);

        if (own == NULL) {
            node_add_copy(p, map, from);
            continue;
        }
        own->is_used = false;
        if (own->replaces)
            continue;
        /* A key without a value keeps the base's value, unless it is a variable or a command. */
        if (own->kind == NODE_NULL && !matches_any(map->key ?: "", "environment labels") &&
            !matches_any(own->key, "command entrypoint test")) {
            own->kind = from->kind;
            own->text = from->text;
            own->variable = from->variable;
            own->at = from->at;
        }
        if (matches_any(own->key, MERGED_AS_MAPS)) {
            merge_make_map(p, own);
            merge_make_map(p, from);
        }
        if (own->kind == NODE_MAP && from->kind == NODE_MAP)
            inherit(p, own, from);
        else if (from->kind != own->kind && from->first != NULL &&
                 (own->kind == NODE_MAP || from->kind == NODE_MAP) && own->first != NULL)
            project_fail(p, own->at, "%s is a list in one place, and a mapping in the other: use one form",
                         own->key);
        else if (matches_any(own->key, "env_file dns dns_search tmpfs") ||
                 (from->kind == NODE_LIST && !matches_any(own->key, "command entrypoint test")))
            inherit_items(p, own, from);
    }
}

/* ---- extends and include ---- */

static struct node *load_named(struct project *p, struct node *name)
{
    struct node *root;

    placeholders_fill(p, name, false);
    root = node_load(p, project_locate(p, name->at, node_text(p, name)));

    variables_expand(p, root);
    return root;
}

static void extend(struct project *p, struct node *root, struct node *service, unsigned depth)
{
    struct node *extends = node_get(p, service, "extends"), *file = node_child(extends, "file"), *base;
    const char *name = node_text(p, node_child(extends, "service") ?: extends);

    if (extends == NULL || p->error != NULL)
        return;
    if (file != NULL)
        root = load_named(p, file);
    base = node_child(node_get(p, root, "services"), name);
    if (base == NULL || depth > COMPOSE_DEPTH_MAX) {
        project_fail(p, extends->at, "extends names %s, which is not defined, or forms a cycle", name);
        return;
    }
    extend(p, root, base, depth + 1);
    node_clear(extends);
    inherit(p, service, base);
    extends->is_used = true;
}

static void complete(struct project *p, struct node *root, unsigned depth);

/* An included file has its own .env, whose values are defaults. */
static void include(struct project *p, struct node *root, struct node *item, unsigned depth)
{
    struct node *path = node_child(item, "path") ?: item, *files = node_child(item, "env_file"), *included;
    const struct name_map outer = p->variables;
    struct name_map inner = {0};
    struct position at = {0};

    if (path->kind != NODE_SCALAR || node_child(item, "project_directory") != NULL)
        project_fail(p, item->at, "include takes only a single path, and env_file: " FLATTEN);
    if (depth > COMPOSE_DEPTH_MAX)
        project_fail(p, item->at, "include forms a cycle: remove one entry");
    if (p->error != NULL)
        return;
    at.file = project_locate(p, path->at, path->text);
    if (files == NULL)
        variables_read(p, project_locate(p, at, ".env"), false, &inner);
    NODE_FOREACH (file, files)
        if (!variables_read(p, project_locate(p, file->at, node_text(p, file)), false, &inner))
            project_fail(p, file->at, "env_file %s does not exist: create it", node_text(p, file));
    NAME_MAP_FOREACH (struct variable, variable, &outer)
        if (project_spend(p, item->at, sizeof *variable))
            variable_set(&inner, name_map_name(variable), variable->value, variable->at);
    p->variables = inner;
    included = load_named(p, path);
    complete(p, included, depth + 1);
    inherit(p, root, included);
    name_map_done(&p->variables, NULL);
    p->variables = outer;
}

static void complete(struct project *p, struct node *root, unsigned depth)
{
    struct node *includes = node_get(p, root, "include");

    NODE_FOREACH (item, includes)
        include(p, root, item, depth);
    node_clear(includes);
    NODE_FOREACH (service, node_get(p, root, "services"))
        extend(p, root, service, 0);
}

/* ---- the project ---- */

static struct node *load_compose_file(struct project *p, const char *path)
{
    strlist_add(&p->compose_files, path);
    return node_load(p, path);
}

/* Reads the files of COMPOSE_ENV_FILES, or else .env. As in Compose, a "$" in a file finds the variables of
 * the earlier files before the file's own. */
static void read_variables(struct project *p)
{
    struct strlist *files = &p->environment_files;

    strlist_add_split(files, variable_get(p, "COMPOSE_ENV_FILES") ?: "", ',');
    for (size_t i = 0; i < files->count; i++) {
        struct name_map own = {0};

        if (!variables_read(p, files->items[i], false, &own))
            project_fail(p, (struct position){files->items[i], 0},
                         "there is no such file: correct COMPOSE_ENV_FILES, whose paths begin at the Compose "
                         "file's directory");
        NAME_MAP_FOREACH (struct variable, variable, &own)
            variable_set(&p->variables, name_map_name(variable), variable->value, variable->at);
        name_map_done(&own, NULL);
    }
    if (files->count == 0) {
        strlist_add(files, ".env");
        variables_read(p, ".env", false, &p->variables);
    }
}

/* It depends on this computer, so no unit may record it. */
static void note_unmerged(struct project *p, const char *text)
{
    name_set_add(&p->remarks, text);
    name_set_add(&p->omissions, text);
}

/* NULL: the file has no override file, or an empty one. */
static struct node *load_override(struct project *p, const char *file_name)
{
    static const char *const suffixes[] = {"yml", "yaml"};
    const char *dot = strrchr(file_name, '.') ?: strchr(file_name, '\0');
    const char *const stems[] = {project_text(p, "%.*s", (int)(dot - file_name), file_name), "compose",
                                 "docker-compose"};
    const size_t count = matches_any(stems[0], "compose docker-compose") ? ARRAY_SIZE(stems) : 1;

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < ARRAY_SIZE(suffixes); j++) {
            const char *name = project_text(p, "%s.override.%s", stems[i], suffixes[j]);
            _cleanup_(project_file_done) struct project_file file = {0};

            if (!project_read(p, name, false, &file))
                continue;
            if (p->is_direct) {
                if (!name_set_has(&p->merged, name))
                    note_unmerged(p, project_text(p, "%s is not merged: to merge it, name it after %s", name,
                                                  file_name));
                return NULL;
            }
            name_set_add(
                &p->warnings,
                project_text(p, "%s is merged, as by docker compose: to leave it out, rename it", name));
            return load_compose_file(p, name);
        }
    return NULL;
}

/* Fills p->merged. Returns whether COMPOSE_FILE counts: it must begin with the converted file. */
static bool list_merged(struct project *p, const char *file_name)
{
    const char *separator = variable_get(p, "COMPOSE_PATH_SEPARATOR") ?: "";
    _cleanup_(strlist_done) struct strlist paths = {0};

    strlist_add_split(&paths, variable_get(p, "COMPOSE_FILE") ?: "",
                      *(separator[0] != '\0' ? separator : ":"));
    if (p->is_direct && paths.count > 1 + name_set_count(&p->merged))
        note_unmerged(p, "COMPOSE_FILE is ignored: to merge its files, name them in the command");
    if (paths.count == 0 || p->is_direct)
        return false;
    if (!streq(project_strip(p, "./", paths.items[0], ""), file_name) &&
        !streq(paths.items[0], project_text(p, "%s/%s", p->real_directory, file_name))) {
        name_set_add(
            &p->warnings,
            project_text(
                p, "COMPOSE_FILE is ignored, because it does not begin with %s: to merge its files, " FLATTEN,
                file_name));
        return false;
    }
    for (size_t i = 1; i < paths.count; i++)
        name_set_add(&p->merged, paths.items[i]);
    return true;
}

void merge_read_project(struct project *p, const char *file_name)
{
    const struct position at = {file_name, 0};
    _cleanup_(freep) struct node **overrides = NULL;
    struct node *name;
    size_t count = 0;
    bool is_listed;

    read_variables(p);
    is_listed = list_merged(p, file_name);
    p->root = load_compose_file(p, file_name);
    overrides = xcalloc(name_set_count(&p->merged) + 1, sizeof(struct node *));
    if (!is_listed)
        overrides[count++] = load_override(p, file_name);
    NAME_SET_FOREACH (path, &p->merged)
        if (p->error == NULL)
            overrides[count++] = load_compose_file(p, path->name);
    name = node_get(p, p->root, "name");
    for (size_t i = 0; i < count; i++)
        name = node_get(p, overrides[i], "name") ?: name;
    variables_expand(p, name);
    placeholders_fill(p, name, false);
    p->name = variable_get(p, "COMPOSE_PROJECT_NAME") ?: name != NULL ? node_text(p, name) : p->name;
    variable_set(&p->variables, "COMPOSE_PROJECT_NAME", p->name, at);
    p->docker_name = docker_project_name(p, p->name);
    p->name = project_prefixed(p, project_label(p, project_text(p, "%.100s", p->name)));
    variables_expand(p, p->root);
    complete(p, p->root, 0);
    for (size_t i = 0; i < count; i++) {
        if (!node_expect(p, overrides[i], NODE_MAP))
            continue;
        variables_expand(p, overrides[i]);
        complete(p, overrides[i], 0);
        inherit(p, overrides[i], p->root);
        p->root = overrides[i];
    }
    node_get(p, p->root, "name"); /* inherit() has marked it as unused. */
}
