/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/emptied.h"

#include "fleetctl/quadlet/compose_record.h"

static const struct {
    const char *key, *protection;
} fleet_keys[] = {
    {"PublishAllow", "allow-list"},
    {"PublishPassword", "password"},
    {"RestrictServices", "restriction"},
    {"MirrorIntervalSec", "mirror"},
};

/* A service that runs in this way since an earlier version loses nothing by staying unchanged. */
static void refuse(struct draft *d, const struct node *item, const char *key, const char *protection)
{
    const bool is_unchanged = d->checksum != NULL && record_has(d->stored, RECORD_CHECKSUM, d->checksum);

    draft_add_note(d, is_unchanged ? NOTE_OMISSION : NOTE_BLOCKER, item->at,
                   project_text(d->project,
                                "the variable %s leaves %s empty, so the service has no %s: set the "
                                "variable, or remove the key",
                                item->variable, key, protection));
}

/* An empty item of a list removes nothing while another one holds for all paths. */
static void check_key(struct draft *d, struct node *key, const char *protection)
{
    const struct node *emptied = NULL;

    NODE_FOREACH (item, key) {
        const char *text = item->text ?: "";

        if (text[0] != '\0' && text[0] != '/')
            return;
        if (text[0] == '\0' && item->variable != NULL)
            emptied = item;
    }
    if (emptied != NULL)
        refuse(d, emptied, key->key, protection);
}

/* The routes of an old proxy refuse an empty list of addresses or users themselves. Nothing tells what the
 * missing middleware would do. */
static void check_proxy_settings(struct draft *d, struct node *map)
{
    NODE_FOREACH (item, name_map_count(&d->routes) > 0 ? map : NULL) {
        const char *value = NULL,
                   *name = item->variable != NULL ? node_pair(d->project, map, item, &value) : "";

        if (value == NULL || value[0] != '\0')
            continue;
        if (streq(name, "NETWORK_ACCESS"))
            refuse(d, item, name, "allow-list");
        else if (matches_any(project_lower(d->project, name), "traefik.*.middlewares"))
            draft_note(
                d, NOTE_OMISSION, item->at,
                "the variable %s leaves %s empty: if that is an allow-list or a password, set the variable",
                item->variable, name);
    }
}

void emptied_check(struct draft *d)
{
    for (size_t i = 0; i < ARRAY_SIZE(fleet_keys); i++)
        check_key(d, draft_fleet_key(d, fleet_keys[i].key), fleet_keys[i].protection);
    check_proxy_settings(d, node_child(d->node, "environment"));
    check_proxy_settings(d, node_child(d->node, "labels"));
}
