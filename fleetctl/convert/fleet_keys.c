/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/fleet_keys.h"

#include "fleetctl/convert/access.h"
#include "fleetctl/convert/mounts.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/preview.h"
#include "fleetctl/convert/schedule.h"
#include "units/options.h"
#include "units/quadlet/quadlet.h"

#define ACT_OUTSIDE "Exec* May* AddOn OverrideHostUnit ProxyRules RequiresProgram"

static bool is_known(const char *key)
{
    enum xfleet_option option;

    return streq(key, SCHEDULE_KEY) || (xfleet_find(key, &option) && streq(xfleet_row(option)->name, key));
}

/* NULL: no key is similar. */
static const char *find_similar(struct project *p, const char *key)
{
    if (str_distance(key, SCHEDULE_KEY) <= 2 || matches_any(project_lower(p, key), "cron* schedule"))
        return SCHEDULE_KEY;
    return xfleet_resembles(key);
}

void fleet_keys_check(struct draft *d)
{
    struct project *p = d->project;
    struct node *map = node_get(p, d->node, "x-fleet");

    NODE_FOREACH (key, node_expect(p, map, NODE_MAP) ? map : NULL) {
        const char *similar = find_similar(p, key->key);

        if (!is_known(key->key))
            project_fail(p, key->at, "x-fleet of %s has the unknown key %s: %s", d->node->key, key->key,
                         similar != NULL ? project_text(p, "did you mean %s?", similar)
                                         : "see fleet.unit(5)");
        else if (key->kind == NODE_MAP)
            project_fail(p, key->at, "%s of %s needs a value or a list, not a mapping", key->key,
                         d->node->key);
        else if (matches_any(key->key, ACT_OUTSIDE))
            draft_note(d, NOTE_WARNING, key->at,
                       "%s acts outside of the container: keep that only if you trust the file", key->key);
    }
}

/* Whether a word names the service: "db", "shop-db" or "shop-db.service". In a preview, the original's name
 * means the preview's service. */
static bool is_named(struct project *p, const struct draft *d, const char *word)
{
    const char *stem = project_strip(p, "", project_strip(p, "", word, ".container"), ".service");

    return streq(word, d->node->key) || streq(project_prefixed(p, stem), d->name);
}

/* NULL: the word names no service of this project. */
static struct draft *find_service(struct project *p, const char *word)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (is_named(p, d, word))
            return d;
    return NULL;
}

static void list_words(struct project *p, struct node *key, struct strlist *ret)
{
    NODE_FOREACH (item, key)
        xfleet_split_words(node_text(p, item), ret);
}

void fleet_keys_tie(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    list_words(d->project, draft_fleet_key(d, "MachineOf"), &words);
    for (size_t i = 0; i < words.count; i++) {
        struct draft *other = find_service(d->project, words.items[i]);

        if (other == NULL && strchr(words.items[i], '.') == NULL)
            project_fail(
                d->project, d->node->at,
                "MachineOf of %s names %s, which is no service of this file: for another unit, add .service",
                d->node->key, words.items[i]);
        else if (other == NULL)
            draft_add(d, d->node->at, IN_FLEET, "MachineOf", words.items[i]);
        else if (other->has_replicas || other->is_global || d->is_global)
            project_fail(d->project, d->node->at,
                         "MachineOf of %s names %s, but one of them has no single machine: remove that key",
                         d->node->key, words.items[i]);
        else
            draft_colocate(other, d);
    }
}

bool fleet_keys_need(const struct draft *d, const struct draft *other)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    list_words(d->project, draft_fleet_key(d, "Needs"), &words);
    for (size_t i = 0; i < words.count; i++) {
        *strchrnul(words.items[i], ':') = '\0';
        if (is_named(d->project, other, words.items[i] + (words.items[i][0] == '-')))
            return true;
    }
    return false;
}

unsigned fleet_keys_count_needs(const struct draft *d)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    list_words(d->project, draft_fleet_key(d, "Needs"), &words);
    list_words(d->project, draft_fleet_key(d, "WaitsFor"), &words);
    return (unsigned)words.count;
}

/* Also removes the comments that offer the option. */
static void remove_lines(struct draft *d, const char *option)
{
    _cleanup_(name_set_done) struct name_set lines = name_set_take(&d->lines[IN_FLEET]);

    NAME_SET_FOREACH (line, &lines)
        if (!str_has_prefix(line->name + (line->name[0] == '#'), project_text(d->project, "%s=", option)))
            name_set_add(&d->lines[IN_FLEET], line->name);
}

/* Each word is [-]NAME[:ALIAS]. */
static void add_names(struct draft *d, struct node *key)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist words = {0};

    list_words(p, key, &words);
    for (size_t i = 0; i < words.count; i++) {
        const char *word = words.items[i], *start = word + (word[0] == '-'), *end = strchrnul(start, ':'),
                   *name = project_text(p, "%.*s", (int)(end - start), start);
        const struct draft *other = find_service(p, name);

        if (streq(key->key, "ServiceAlias") || (other == NULL && preview_owns_service(p, name))) {
            draft_add(d, key->at, IN_FLEET, key->key, preview_rename(d, key->key, word));
            continue;
        }
        if (other != NULL && streq(key->key, "WaitsFor"))
            name = other->name;
        else if (other != NULL)
            name = project_text(p, "%s%s%s", other->name,
                                streq(key->key, "Needs") || !other->has_replicas ? "" : "@*",
                                streq(key->key, "Needs") && !other->is_job ? "" : ".service");
        else if (p->preview != NULL && streq(key->key, "Needs"))
            draft_note(d, NOTE_WARNING, key->at,
                       "the preview reaches %s, as the original does: give it other data there", name);
        draft_add(d, key->at, IN_FLEET, key->key,
                  project_text(p, "%.*s%s%s", (int)(start - word), word, name, end));
    }
}

/* The volume of the file that has this key, or else this name in Podman; NULL: there is none. */
static const char *find_volume(struct project *p, const char *word)
{
    const char *by_name = NULL;

    NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
        const char *stored = volume->name != NULL ? project_text(p, "systemd-%s", volume->name) : NULL;

        NAME_SET_FOREACH (line, &volume->lines[IN_OWN])
            if (str_has_prefix(line->name, "VolumeName="))
                stored = line->name + strlen("VolumeName=");
        if (stored != NULL && streq(name_map_name(volume), word))
            return stored;
        if (stored != NULL && (streq(stored, word) || streq(volume->docker_name ?: "", word)))
            by_name = stored;
    }
    return by_name;
}

/* A word is volume:NAME, a directory, or a service. A relative directory with data has become a volume. */
static void add_excluded(struct draft *d, struct node *key)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist words = {0};

    list_words(p, key, &words);
    for (size_t i = 0; i < words.count; i++) {
        const char *word = words.items[i], *volume = NULL;
        const struct draft *other = find_service(p, word);

        if (str_has_prefix(word, QUADLET_VOLUME_PREFIX))
            volume = find_volume(p, word + strlen(QUADLET_VOLUME_PREFIX));
        else if (word[0] == '.')
            volume = find_volume(p, mounts_clean_path(p, word, ".."));
        if (volume != NULL)
            word = project_text(p, QUADLET_VOLUME_PREFIX "%s", volume);
        else if (other != NULL)
            word = other->name;
        else if (word[0] != '/')
            project_fail(p, key->at,
                         "RollbackExclude of %s names %s, which no service of this file is or mounts: write "
                         "SERVICE, volume:NAME, or the source of a bind mount",
                         d->node->key, word);
        draft_add(d, key->at, IN_FLEET, key->key, word);
    }
}

static void add_values(struct draft *d, struct node *key)
{
    NODE_FOREACH (item, key) {
        const char *value = node_text(d->project, item);

        if (passwords_are_in(d->project, value, strlen(value)))
            draft_note(d, NOTE_BLOCKER, item->at, "%s would show a password to every viewer: remove it",
                       key->key);
        else if (value[0] != '\0')
            draft_add(d, item->at, IN_FLEET, key->key, preview_rename(d, key->key, value));
    }
}

void fleet_keys_write(struct draft *d)
{
    const bool announces = draft_fleet_key(d, "Announce") != NULL;

    if (announces)
        remove_lines(d, "OptionalPorts");
    NODE_FOREACH (key, node_child(d->node, "x-fleet")) {
        size_t first;

        if (matches_any(key->key, "MachineOf Replicas " SCHEDULE_KEY) ||
            (streq(key->key, "Publish") && (!announces || d->is_offline)))
            continue;
        if (!matches_any(key->key, "Needs WaitsFor"))
            remove_lines(d, key->key);
        first = name_set_count(&d->lines[IN_FLEET]);
        if (streq(key->key, "RollbackExclude"))
            add_excluded(d, key);
        else if (matches_any(key->key, "Needs WaitsFor ServiceAlias Conflicts Replaces"))
            add_names(d, key);
        else
            add_values(d, key);
        if (matches_any(key->key, ACT_OUTSIDE))
            access_mark(d, IN_FLEET, first, key->at, key->key);
    }
}
