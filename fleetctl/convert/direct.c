/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/direct.h"

#include "fleetctl/convert/merge.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/secrets.h"
#include "units/service.h"

/* Compose ignores such a key, and the user would believe in a mirror that does not exist. */
static void refuse_misplaced(struct project *p, const struct node *map, bool is_service)
{
    for (const struct node *child = map->first; child != NULL; child = child->next)
        if (str_has_prefix(child->key, "x-") && str_distance(child->key, "x-fleet") <= 1 &&
            !(is_service && streq(child->key, "x-fleet")))
            project_fail(p, child->at,
                         "%s has no effect here: write x-fleet as a key of a service, or choose another name",
                         child->key);
        else if (!matches_any(child->key, "x-* services"))
            refuse_misplaced(p, child, false);
}

void direct_prepare_project(struct project *p)
{
    if (!p->is_direct || p->error != NULL || p->root == NULL)
        return;
    node_sort(node_child(p->root, "services"));
    refuse_misplaced(p, p->root, false);
    placeholders_fill(p, node_child(p->root, "volumes"), false);
    placeholders_fill(p, node_child(p->root, "networks"), false);
    for (struct node *kind = p->root->first; kind != NULL; kind = kind->next)
        for (struct node *one = kind->first; one != NULL && matches_any(kind->key, "configs secrets");
             one = one->next)
            for (struct node *key = one->first; key != NULL; key = key->next)
                placeholders_fill(p, key, streq(key->key, "content"));
}

void direct_prepare_service(struct project *p, struct node *service)
{
    if (!p->is_direct)
        return;
    refuse_misplaced(p, service, true);
    if (p->skips_builds)
        node_clear(node_child(node_child(service, "build"), "args"));
    for (struct node *key = service->first; key != NULL; key = key->next) {
        if (streq(key->key, "x-fleet") || !matches_any(key->key, "environment develop x-*"))
            placeholders_fill(p, key, matches_any(key->key, "command entrypoint healthcheck"));
        if (matches_any(key->key, MERGED_AS_MAPS))
            merge_make_map(p, key);
    }
    node_sort(service);
}

static void list_variables(struct draft *d, const struct node *node)
{
    strlist_add_split(&d->given, node->given ?: "", ' ');
    strlist_add_split(&d->lacking, node->lacking ?: "", ' ');
    for (const struct node *child = node->first; child != NULL; child = child->next)
        list_variables(d, child);
}

void direct_find_stored(struct draft *d)
{
    struct project *p = d->project;

    if (!p->is_direct)
        return;
    if (strlen(d->name) > SERVICE_NAME_MAX)
        project_fail(p, d->node->at,
                     "%s is longer than the %d characters of a name in DNS: shorten the name of the project "
                     "or of the service",
                     d->name, SERVICE_NAME_MAX);
    /* The cluster has both forms while one takes over from the other. */
    d->stored =
        p->find_stored(p, project_text(p, "%s%s.service", d->name, d->has_replicas ? "@" : ""))
            ?: p->find_stored(p, project_text(p, "%s%s.service", d->name, d->has_replicas ? "" : "@"));
    secrets_list(p, d->stored, &d->stored_secrets);
    list_variables(d, d->node);
}

/* The path or share that has a volume's data; NULL: Podman has it. */
static const char *find_outer_place(struct project *p, struct draft *volume)
{
    const char *device = node_get_text(p, volume->node, "driver_opts.device");

    return volume->name == NULL ? name_map_name(volume) : strchr(device, '/') != NULL ? device : NULL;
}

void direct_check_results(struct project *p)
{
    NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
        const char *place = p->preview != NULL && volume->writer != NULL ? find_outer_place(p, volume) : NULL;

        if (place != NULL && !matches_any(place, project_text(p, "*/%s", p->preview)))
            draft_note(volume->writer, NOTE_BLOCKER, volume->writer->node->at,
                       "the preview would write to %s, as the original does: use a plain named volume, or a "
                       "path with the directory %s",
                       place, p->preview);
    }
    NAME_MAP_FOREACH (struct project_file, file, &p->files) {
        const char *left =
            name_set_count(&p->blockers) == 0 ? strstr(file->content.text ?: "", PLACEHOLDER_PREFIX) : NULL;

        if (left != NULL)
            project_fail(
                p, (struct position){p->file_name, 0},
                "%.*s is secret or not set, and only the value of a variable or a command may have it",
                (int)strspn(left, WORD_CHARACTERS), left);
    }
}
