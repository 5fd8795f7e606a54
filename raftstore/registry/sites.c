/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/sites.h"

#include <errno.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"

#define SITE_FIELDS(F) F(schemes), F(dropped_wall_ms)

static char *place_of(const struct published_url *url)
{
    return xasprintf("%s%s", url->name, url->path);
}

static struct registry_site *find_site(const struct registry *registry, const struct published_url *url)
{
    _cleanup_(freep) char *place = place_of(url);

    return name_map_get(&registry->sites, place);
}

const struct registry_site *registry_site(const struct registry *registry, const struct registry_unit *unit,
                                          const struct published_url *url)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;
    const struct registry_site *site = find_site(registry, url);

    if (site == NULL || (site->schemes & 1u << url->is_https) != 0)
        return site;
    for (size_t i = 0; i < rules->count; i++)
        if (rules->urls[i].is_https != url->is_https && find_site(registry, &rules->urls[i]) == site)
            return NULL;
    return site;
}

static void site_done(void *data)
{
    struct registry_site *site = data;

    free(site->hash);
    free(site->unit);
}

static void forget(struct registry *registry, struct registry_site *site)
{
    site_done(site);
    name_map_remove(&registry->sites, site);
}

static bool is_dropped(const struct registry_site *site)
{
    return site->unit[0] == '\0';
}

static void forget_longest_dropped(struct registry *registry)
{
    struct registry_site *oldest = name_map_first(&registry->sites);

    NAME_MAP_FOREACH (struct registry_site, site, &registry->sites)
        if (is_dropped(site) && (!is_dropped(oldest) || site->dropped_wall_ms < oldest->dropped_wall_ms))
            oldest = site;
    forget(registry, oldest);
}

static struct registry_site *store(struct registry *registry, const char *place, const char *unit,
                                   const char *hash)
{
    struct registry_site *site = NAME_MAP_ENSURE(&registry->sites, place, struct registry_site);

    registry_set_string(&site->unit, unit);
    if (site->hash == NULL || hash[0] != '\0')
        registry_set_string(&site->hash, hash);
    return site;
}

void registry_sites_record(struct registry *registry, struct registry_unit *unit,
                           const Fleet__Served *message)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;

    for (size_t i = 0; i < rules->count; i++) {
        _cleanup_(freep) char *text = published_url_text(&rules->urls[i]), *place = place_of(&rules->urls[i]);

        if (!streq(text, message->url))
            continue;
        store(registry, place, unit->name, message->hash)->schemes |= 1u << rules->urls[i].is_https;
        if (streq(message->hash, registry_wanted_content(unit)->hash) &&
            !strlist_has(&registry_extras(unit)->served_urls, text))
            strlist_add(&registry_change_extras(unit)->served_urls, text);
    }
    if (name_map_count(&registry->sites) > SITES_MAX)
        forget_longest_dropped(registry);
}

/* Another unit of the same command may have taken a site already. */
static void drop(struct registry *registry, const char *unit, const struct publish_rules *rules)
{
    for (size_t i = 0; i < rules->count; i++) {
        struct registry_site *site = find_site(registry, &rules->urls[i]);

        if (site != NULL && (is_dropped(site) || streq(site->unit, unit))) {
            registry_set_string(&site->unit, "");
            site->dropped_wall_ms = registry->wall_ms;
        }
    }
}

static void take(struct registry *registry, const char *unit, const struct publish_rules *rules)
{
    for (size_t i = 0; i < rules->count; i++) {
        struct registry_site *site = find_site(registry, &rules->urls[i]);

        if (site != NULL && is_dropped(site) && registry->wall_ms > site->dropped_wall_ms + SITE_KEPT_MS)
            forget(registry, site);
        else if (site != NULL)
            registry_set_string(&site->unit, unit);
    }
}

/* Saves parsing the file. */
static bool may_publish(const struct registry_content *content)
{
    return content != NULL && strstr(content->text, "Publish") != NULL;
}

void registry_sites_note_change(struct registry *registry, struct registry_unit *unit,
                                const struct registry_revision *newest, const struct registry_content *next)
{
    const struct registry_content *last = newest != NULL ? newest->content : NULL;

    if (next == last)
        return;
    if (unit->extras != NULL)
        strlist_done(&unit->extras->served_urls);
    if (may_publish(last))
        drop(registry, unit->name, &registry_requirements(unit, last)->publish);
    if (may_publish(next))
        take(registry, unit->name, &registry_requirements(unit, next)->publish);
}

void registry_write_sites(const struct registry *registry, struct snapshot_writer *writer)
{
    NAME_MAP_FOREACH (struct registry_site, site, &registry->sites) {
        Fleet__SnapshotSite message = FLEET__SNAPSHOT_SITE__INIT;

        COPY_FIELDS(SITE_FIELDS, &message, site);
        message.place = (char *)name_map_name(site);
        message.hash = site->hash;
        message.unit = site->unit;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_site(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotSite *message = record->site;
    struct registry_site *site;

    if (name_map_get(&registry->sites, message->place) != NULL)
        return err_set(err, -EBADMSG, "the snapshot lists a site twice");
    site = store(registry, message->place, message->unit, message->hash);
    COPY_FIELDS(SITE_FIELDS, site, message);
    return 0;
}

void registry_sites_clear(struct registry *registry)
{
    name_map_done(&registry->sites, site_done);
}
