/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/checksum.h"

#include "fleetctl/convert/data.h"
#include "fleetctl/convert/mounts.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/route.h"
#include "fleetctl/convert/schedule.h"
#include "units/files/manifest.h"

/* These count by their results, or have no effect on a unit. */
#define OTHER_KEYS "build develop env_file environment extends logging profiles volumes"

static void add_tree(struct draft *d, const char *path, const struct node *node)
{
    struct project *p = d->project;
    unsigned index = 0;

    if (node == NULL || (str_has_prefix(node->key, "x-") && !streq(node->key, "x-fleet") &&
                         !matches_any(path, "labels annotations depends_on")))
        return;
    if (d->is_scheduled && streq(path, "x-fleet/" SCHEDULE_KEY)) { /* Only the timer has the times. */
        draft_add_input(d, path, "*");
        return;
    }
    if (node->first == NULL) {
        const char *text = node->kind == NODE_SCALAR ? node->text : node->kind == NODE_LIST ? "[]" : "";

        if (matches_any(path, "labels annotations"))
            text = passwords_mask(p, project_text(p, "%s=%s", node->key, text));
        draft_add_input(d, path, text);
    }
    for (const struct node *child = node->first; child != NULL; child = child->next)
        add_tree(d,
                 project_text(p, "%s/%s", path,
                              node->kind == NODE_MAP ? child->key : project_text(p, "%u", index++)),
                 child);
}

/* Only the word before it may show that a word is a password, so the words are masked together. */
static void add_command(struct draft *d, const char *path, struct node *node)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *text;

    NODE_FOREACH (word, node)
        strlist_add(&words, node_text(p, word));
    text = project_keep(p, strlist_join(&words, " "));
    if (streq(passwords_mask(p, text), text))
        add_tree(d, path, node);
    else
        draft_add_input(d, project_text(p, "%s/%zu words", path, words.count), passwords_mask(p, text));
}

static void add_keys(struct draft *d, const char *prefix, const struct node *map)
{
    for (struct node *child = map->first; child != NULL; child = child->next) {
        const char *path = project_text(d->project, "%s%s", prefix, child->key);

        if (streq(path, "healthcheck"))
            add_keys(d, "healthcheck/", child);
        else if (matches_any(path, "command entrypoint healthcheck/test"))
            add_command(d, path, child);
        else if (!matches_any(path, OTHER_KEYS))
            add_tree(d, path, child);
    }
}

static void add_definition(struct draft *d, const char *kind, const char *name)
{
    const struct node *definition = node_child(node_child(d->project->root, kind), name);

    if (definition != NULL && definition->first != NULL)
        add_tree(d, project_text(d->project, "/%s/%s", kind, name), definition);
}

static void add_mounts(struct draft *d)
{
    struct project *p = d->project;
    struct name_map mounts = {0};

    mounts_list(d, &mounts);
    NAME_MAP_FOREACH (struct mount, m, &mounts) {
        draft_add_input(d, project_text(p, "volumes%s", m->target),
                        project_text(p, "%s:%s%s", m->source, m->is_read_only ? "ro" : "rw", m->options));
        add_definition(d, "volumes", m->source);
    }
    name_map_done(&mounts, NULL);
}

/* The labels of another service, or the old proxy's files, may define a route's protections. */
static void add_routes(struct draft *d)
{
    NAME_MAP_FOREACH (struct route, route, &d->routes)
        for (size_t i = 0; i < route->guard_count; i++)
            draft_add_input(d, project_text(d->project, "route/%s%s", route->host, route->path),
                            strchr(route->guards[i], '=') + 1);
}

/* Viewers see the checksum, so it has only the names of private variables, unless 'is_public'. */
static const char *hash_inputs(struct draft *d, bool is_public)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist lines = {0};
    const size_t count = d->inputs.count;
    char hash[FILE_HASH_SIZE];
    const char *text;

    for (size_t i = 0; i < d->private.own.count; i++) {
        const struct variables_entry *entry = &d->private.own.entries[i];

        if (entry->kind == VARIABLES_VALUE)
            draft_add_input(d, project_text(p, "%s/%s", is_public ? "environment" : "private", entry->name),
                            is_public ? entry->text : "");
    }
    strlist_copy(&lines, &d->inputs);
    while (d->inputs.count > count)
        free(d->inputs.items[--d->inputs.count]);
    strlist_sort(&lines);
    text = project_keep(p, strlist_join(&lines, ""));
    file_hash(text, strlen(text), hash);
    return project_text(p, "%s", hash);
}

void checksum_compute(struct draft *d)
{
    struct project *p = d->project;
    struct node *networks = node_child(d->node, "networks");

    if (!p->is_direct)
        return;
    add_keys(d, "", d->node);
    add_mounts(d);
    add_routes(d);
    NODE_FOREACH (network, networks)
        add_definition(d, "networks", network->key);
    if (networks == NULL)
        add_definition(d, "networks", "default");
    d->public_checksum = hash_inputs(d, true);
    d->checksum = hash_inputs(d, !p->has_private_files);
}
