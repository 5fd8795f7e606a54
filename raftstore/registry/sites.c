/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/sites.h"

#include <errno.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"
#include "units/health/url_response.h"

#define SITE_FIELDS(F) F(schemes), F(dropped_wall_ms), F(served), F(pages)

static struct registry_site *find_site(const struct registry *registry, const struct published_url *url)
{
    _cleanup_(freep) char *place = published_url_place(url);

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

/* A URL that replaces one with the other scheme has that one's record, until it has its own. */
static uint32_t bit_of(const struct registry_site *site, const struct published_url *url)
{
    const uint32_t own = 1u << url->is_https;

    return (site->schemes & own) != 0 ? own : 1u << !url->is_https;
}

struct site_state registry_site_state(const struct registry *registry, const struct registry_unit *unit,
                                      const struct published_url *url)
{
    const struct registry_site *site = registry_site(registry, registry_history_owner(registry, unit), url);

    if (site == NULL)
        return (struct site_state){0};
    return (struct site_state){
        .has_served = true,
        .is_served = (site->served & bit_of(site, url)) != 0,
        .is_page = (site->pages & bit_of(site, url)) != 0,
    };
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

static const struct published_url *find_url(const struct registry_unit *unit, const char *text)
{
    const struct publish_rules *rules = &registry_wanted_requirements(unit)->publish;

    for (size_t i = 0; i < rules->count; i++) {
        _cleanup_(freep) char *own = published_url_text(&rules->urls[i]);

        if (streq(own, text))
            return &rules->urls[i];
    }
    return NULL;
}

/* The copies of the unit are judged by the site. */
static void set_state(struct registry *registry, const struct registry_unit *unit, struct registry_site *site,
                      uint32_t served, uint32_t pages)
{
    const struct registry_unit *instance;

    if (served == site->served && pages == site->pages)
        return;
    site->served = served;
    site->pages = pages;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        strlist_add(&registry->changes.units, instance->name);
}

void registry_sites_record(struct registry *registry, struct registry_unit *unit,
                           const Fleet__Served *message)
{
    const struct published_url *url = find_url(unit, message->url);
    _cleanup_(freep) char *place = url != NULL ? published_url_place(url) : NULL;
    struct registry_site *site;
    struct site_state before;
    uint32_t bit;

    if (url == NULL)
        return;
    before = registry_site_state(registry, unit, url);
    bit = 1u << url->is_https;
    site = store(registry, place, unit->name, message->hash);
    site->schemes |= bit;
    set_state(registry, unit, site,
              site->served | (before.is_served || url_status_is_served(message->status) ? bit : 0),
              site->pages | (before.is_page || url_status_is_page(message->status) ? bit : 0));
    if (streq(message->hash, registry_wanted_content(unit)->hash) &&
        !strlist_has(&registry_extras(unit)->served_urls, message->url))
        strlist_add(&registry_change_extras(unit)->served_urls, message->url);
    if (name_map_count(&registry->sites) > SITES_MAX)
        forget_longest_dropped(registry);
}

/* A site that fails keeps its page: a repair that gives 404 has lost it, too. */
void registry_sites_note_before(struct registry *registry, const Fleet__Served *message)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, message->unit);
    const struct published_url *url = unit != NULL ? find_url(unit, message->url) : NULL;
    struct registry_site *site;

    if (url == NULL)
        return;
    if (url_status_is_served(message->status))
        registry_sites_record(registry, unit, message);
    site = (struct registry_site *)registry_site(registry, unit, url);
    if (site == NULL || url_status_is_page(message->status))
        return;
    if (url_status_is_served(message->status))
        set_state(registry, unit, site, site->served, site->pages & ~bit_of(site, url));
    else
        set_state(registry, unit, site, site->served & ~bit_of(site, url), site->pages);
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
