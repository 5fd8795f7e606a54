/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/build.h"

#include "fleetctl/builds/recipe.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"

/* An item of a key of "build". A scalar is its own only item. */
struct item {
    struct project *p;
    struct recipe *recipe;
    struct node *parent, *node;
    const char *option;
};

const char *build_placeholder(const struct draft *d)
{
    return project_text(d->project, QUADLET_SENT_DIRECTORY "%s.build", d->name);
}

static void refuse(const struct item *i, const char *what)
{
    project_fail(i->p, i->node->at,
                 "the build of %s: fleet cannot pass %s on to the builder: remove it, or replace build by an "
                 "image in a registry",
                 i->recipe->name, what);
}

static void add_option(const struct item *i, const char *value)
{
    if (value[0] != '\0')
        strlist_take(&i->recipe->options, xasprintf("--%s=%s", i->option, value));
}

static const char *local_path(struct project *p, struct position at, const char *path)
{
    if (str_has_prefix(path, "~/"))
        return project_text(p, "%s%s", variable_get(p, "HOME") ?: "", path + 1);
    return recipe_is_url(path) ? path : project_path(p, project_locate(p, at, path));
}

/* 'path' is a result of local_path(). */
static void check_inside(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};

    if (p->skips_builds) /* Only the builder reads it. */
        return;
    p->read(path, 0, &file);
    project_check_inside(p, path, &file);
}

static void add_text(const struct item *i)
{
    add_option(i, node_text(i->p, i->node));
}

static void add_flag(const struct item *i)
{
    if (node_is_true(i->p, i->node))
        strlist_take(&i->recipe->options, xasprintf("--%s", i->option));
}

static void add_label(const struct item *i)
{
    const char *value, *name = node_pair(i->p, i->parent, i->node, &value);

    add_option(i, project_text(i->p, "%s=%s", name, value ?: ""));
}

static void add_host(const struct item *i)
{
    const char *address, *name = node_pair(i->p, i->parent, i->node, &address);

    add_option(i, address != NULL ? project_text(i->p, "%s:%s", name, address) : name);
}

static void add_named_path(const struct item *i)
{
    const char *path, *name = node_pair(i->p, i->parent, i->node, &path);

    if (path != NULL && str_has_prefix(path, "service:"))
        refuse(i, path);
    else if (path != NULL)
        check_inside(i->p, local_path(i->p, i->node->at, path));
    add_option(i, path != NULL && path[0] != '\0'
                      ? project_text(i->p, "%s=%s", name, local_path(i->p, i->node->at, path))
                      : name);
}

static void add_limit(const struct item *i)
{
    const char *value = i->node->kind == NODE_MAP
                            ? project_text(i->p, "%s:%s", node_get_text(i->p, i->node, "soft"),
                                           node_get_text(i->p, i->node, "hard"))
                            : node_text(i->p, i->node);

    add_option(i, project_text(i->p, "%s=%s", i->node->key, value));
}

/* An argument without a value keeps the default of the Dockerfile. */
static void add_argument(const struct item *i)
{
    const char *value, *name = node_pair(i->p, i->parent, i->node, &value);
    struct err err = {0};

    value = value ?: variable_reveal(i->p, name);
    if (value != NULL && recipe_add_argument(i->recipe, name, value, &err) < 0)
        project_fail(i->p, i->node->at, "%s", err.text);
}

static void add_secret(const struct item *i)
{
    struct project *p = i->p;
    struct node *map = i->node->kind == NODE_MAP ? i->node : NULL;
    const char *source = node_text(p, map != NULL ? node_child(map, "source") : i->node),
               *target = node_get_text(p, map, "target"), *id = target[0] != '\0' ? target : source;
    struct node *definition = node_child(node_child(p->root, "secrets"), source),
                *file = node_get(p, definition, "file");
    const char *variable = node_get_text(p, definition, "environment"), *value = variable_reveal(p, variable),
               *path = file != NULL ? local_path(p, file->at, node_text(p, file)) : "",
               *carrier = project_text(p, "FLEET_BUILD_SECRET_%zu", i->recipe->options.count);

    NODE_FOREACH (key, map)
        if (!matches_any(key->key, "source target x-*"))
            refuse(i, project_text(p, "%s of a secret", key->key));
    if (strpbrk(id, ",\"") != NULL || strpbrk(path, ",\"") != NULL)
        refuse(i, "a comma or quote in a secret's name or path");
    if (file != NULL) {
        check_inside(p, path);
        add_option(i, project_text(p, "id=%s,src=%s", id, path));
    } else if (variable[0] == '\0') {
        project_fail(p, i->node->at,
                     "the build of %s needs the secret %s: give it a file or an environment under the "
                     "top-level key secrets",
                     i->recipe->name, source);
    } else if (value != NULL) {
        add_option(i, project_text(p, "id=%s,env=%s", id, carrier));
        strlist_take(&i->recipe->environment, xasprintf("%s=%s", carrier, value));
    } else if (i->recipe->unset_secret == NULL) {
        i->recipe->unset_secret = xstrdup(variable);
    }
}

/* The service's own platform chooses among several. */
static void add_platform(const struct item *i)
{
    if (i->recipe->platform != NULL)
        return;
    i->recipe->platform = xstrdup(node_text(i->p, i->node));
    if (i->parent->first != i->parent->last)
        project_fail(
            i->p, i->node->at,
            "fleet builds %s for one of its platforms: choose it with \"platform: %s\" in the service",
            i->recipe->name, i->recipe->platform);
}

static const struct key {
    const char *name, *option;
    void (*add)(const struct item *item);
} keys[] = {
    {"additional_contexts", "build-context", add_named_path},
    {"args", NULL, add_argument},
    {"cache_from", "cache-from", add_text},
    {"extra_hosts", "add-host", add_host},
    {"labels", "label", add_label},
    {"network", "network", add_text},
    {"no_cache", "no-cache", add_flag},
    {"platforms", NULL, add_platform},
    {"pull", "pull", add_flag},
    {"secrets", "secret", add_secret},
    {"shm_size", "shm-size", add_text},
    {"ssh", "ssh", add_named_path},
    {"target", "target", add_text},
    {"ulimits", "ulimit", add_limit},
};

static void add_key(struct project *p, struct recipe *recipe, struct node *node)
{
    for (const struct key *key = keys; key < keys + ARRAY_SIZE(keys); key++)
        if (streq(node->key, key->name)) {
            NODE_FOREACH (child, node)
                key->add(&(struct item){p, recipe, node, child, key->option});
            return;
        }
    if (!matches_any(node->key, "context dockerfile dockerfile_inline tags x-*") &&
        (!matches_any(node->key, "privileged provenance sbom") || !streq(node_text(p, node), "false")))
        refuse(&(struct item){.p = p, .recipe = recipe, .node = node}, node->key);
}

static void list_secret_files(struct project *p, struct strlist *ret)
{
    NODE_FOREACH (definition, node_child(p->root, "secrets"))
        NODE_FOREACH (file, node_child(definition, "file"))
            strlist_add(ret, local_path(p, file->at, node_text(p, file)));
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        NODE_FOREACH (file, node_child(d->node, "env_file"))
            strlist_add(ret, local_path(p, file->at, node_text(p, node_child(file, "path") ?: file)));
}

void build_add_recipe(struct draft *d, struct node *build, const char *context)
{
    struct project *p = d->project;
    struct recipe *recipe = NAME_MAP_ENSURE(p->recipes, build_placeholder(d), struct recipe);
    struct node *map = build->kind == NODE_MAP ? build : NULL;
    const char *file = node_get_text(p, map, "dockerfile"),
               *text = node_get_text(p, map, "dockerfile_inline"),
               *platform = node_get_text(p, d->node, "platform");

    recipe_done(recipe);
    recipe->name = xstrdup(d->node->key);
    recipe->context = xstrdup(context);
    recipe->text = text[0] != '\0' ? xstrdup(text) : NULL;
    recipe->platform = platform[0] != '\0' ? xstrdup(platform) : NULL;
    if (file[0] != '\0')
        recipe->file =
            file[0] == '/' || recipe_is_url(context) ? xstrdup(file) : xasprintf("%s/%s", context, file);
    if (file[0] != '\0' && text[0] != '\0')
        project_fail(p, build->at, "the build of %s has both dockerfile and dockerfile_inline: remove one",
                     recipe->name);
    if (node_child(map, "tags") != NULL)
        draft_note(d, NOTE_REMARK, build->at,
                   "the tags of the build are not set, because fleet pushes no image");
    recipe->is_preview = p->preview != NULL;
    list_secret_files(p, &recipe->secret_files);
    NODE_FOREACH (child, map)
        if (child->kind != NODE_NULL)
            add_key(p, recipe, child);
}
