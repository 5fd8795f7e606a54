/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/notices.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/utf8.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/state.h"
#include "units/grants.h"
#include "units/name.h"

#define NOTICE_FIELDS(F) F(severity), F(ttl_ms), F(wall_ms), F(good_wall_ms)

const struct unit_notices *registry_notices_of(const struct registry *registry, const char *unit)
{
    return name_map_get(&registry->notices.by_unit, unit);
}

const struct name_map *registry_notices(const struct registry *registry)
{
    return &registry->notices.by_unit;
}

const struct registry_notice *registry_notice(const struct registry *registry, const char *unit,
                                              const char *topic)
{
    const struct unit_notices *notices = registry_notices_of(registry, unit);

    for (size_t i = 0; notices != NULL && i < notices->count; i++)
        if (streq(notices->items[i]->topic, topic))
            return notices->items[i];
    return NULL;
}

bool notice_is_from_proxy(const struct registry *registry, const struct registry_notice *notice)
{
    const struct registry_unit *author = registry_unit(registry, notice->author);

    return author != NULL && !streq(notice->author, notice->unit) && notice->ttl_ms == NOTICE_PROXY_TTL_MS &&
           route_table_is_loaded_by(author);
}

bool notice_has_lapsed(const struct registry *registry, const struct registry_notice *notice,
                       uint64_t wall_ms)
{
    return notice_is_overdue(notice, wall_ms) && notice_is_from_proxy(registry, notice);
}

int registry_check_notice(const struct registry *registry, const Fleet__Notice *message, struct err *err)
{
    const struct unit_notices *notices = registry_notices_of(registry, message->unit);

    if (!notice_topic_is_valid(message->topic))
        return err_set(err, -EINVAL, "%s", NOTICE_TOPIC_RULE);
    if (message->severity >= SEVERITY_COUNT || strlen(message->author) > UNIT_NAME_MAX)
        return err_set(err, -EINVAL, "the notice has an invalid severity or author");
    if (registry_unit(registry, message->unit) == NULL)
        return err_set(err, -ENOENT, "unit %.255s does not exist", message->unit);
    if (message->author[0] != '\0' && registry_unit(registry, message->author) == NULL)
        return err_set(err, -ENOENT, "unit %s does not exist", message->author);
    if (message->removed || registry_notice(registry, message->unit, message->topic) != NULL)
        return 0;
    if (registry->notices.count == NOTICES_MAX || (notices != NULL && notices->count == NOTICES_PER_UNIT_MAX))
        return err_set(
            err, -ENOSPC,
            "a unit may have %u notices, and the cluster %u: remove some (fleetctl notify --clear)",
            NOTICES_PER_UNIT_MAX, NOTICES_MAX);
    return 0;
}

/* ---- changes ---- */

static struct registry_notice *add(struct registry *registry, const Fleet__Notice *message)
{
    struct unit_notices *notices =
        NAME_MAP_ENSURE(&registry->notices.by_unit, message->unit, struct unit_notices);
    struct registry_notice *notice = NEW0(struct registry_notice);
    size_t at = notices->count++;

    COPY_FIELDS(NOTICE_FIELDS, notice, message);
    notice->unit = xstrdup(message->unit);
    notice->topic = xstrdup(message->topic);
    notice->text = utf8_plain(message->text, NOTICE_TEXT_MAX);
    notice->author = xstrdup(message->author);
    registry_copy_id(notice->machine_id, message->machine_id);
    for (; at > 0 && strcmp(notices->items[at - 1]->topic, notice->topic) > 0; at--)
        notices->items[at] = notices->items[at - 1];
    notices->items[at] = notice;
    ++*NAME_MAP_ENSURE(&registry->notices.by_author, notice->author, size_t);
    registry->notices.count++;
    return notice;
}

static void notice_free(struct registry *registry, struct registry_notice *notice)
{
    size_t *sent = name_map_get(&registry->notices.by_author, notice->author);

    if (--*sent == 0)
        name_map_remove(&registry->notices.by_author, sent);
    registry->notices.count--;
    free(notice->unit);
    free(notice->topic);
    free(notice->text);
    free(notice->author);
    free(notice);
}

/* Removes the notices with this topic and this author; NULL matches all. 'notices' may be NULL. */
static void forget(struct registry *registry, struct unit_notices *notices, const char *topic,
                   const char *author)
{
    size_t kept = 0;

    if (notices == NULL)
        return;
    for (size_t i = 0; i < notices->count; i++) {
        struct registry_notice *notice = notices->items[i];

        if (streq(topic ?: notice->topic, notice->topic) && streq(author ?: notice->author, notice->author))
            notice_free(registry, notice);
        else
            notices->items[kept++] = notice;
    }
    if (kept < notices->count)
        strlist_add(&registry->changes.units, name_map_name(notices));
    notices->count = kept;
    if (kept == 0)
        name_map_remove(&registry->notices.by_unit, notices);
}

int registry_apply_notice(struct registry *registry, const Fleet__Notice *command)
{
    const struct registry_notice *old = registry_notice(registry, command->unit, command->topic);
    const uint64_t good_wall_ms = old != NULL ? old->good_wall_ms : 0;
    struct registry_notice *notice;
    struct err err = {0};
    const int r = registry_check_notice(registry, command, &err);

    if (r < 0)
        return registry_refuse(registry, r, "%s", err.text);
    registry->version++;
    forget(registry, name_map_get(&registry->notices.by_unit, command->unit), command->topic, NULL);
    if (command->removed)
        return 0;
    notice = add(registry, command);
    notice->wall_ms = registry->wall_ms;
    notice->good_wall_ms = notice->severity == SEVERITY_INFO ? registry->wall_ms : good_wall_ms;
    strlist_add(&registry->changes.units, command->unit);
    return 0;
}

void registry_notices_note_destroy(struct registry *registry, const char *unit)
{
    forget(registry, name_map_get(&registry->notices.by_unit, unit), NULL, NULL);
    if (name_map_get(&registry->notices.by_author, unit) == NULL)
        return;
    NAME_MAP_FOREACH (struct unit_notices, notices, &registry->notices.by_unit)
        forget(registry, notices, NULL, unit);
}

void registry_notices_clear(struct registry *registry)
{
    NAME_MAP_FOREACH (struct unit_notices, notices, &registry->notices.by_unit)
        for (size_t i = 0; i < notices->count; i++)
            notice_free(registry, notices->items[i]);
    name_map_done(&registry->notices.by_unit, NULL);
}

/* ---- snapshots ---- */

void registry_write_notices(const struct registry *registry, struct snapshot_writer *writer)
{
    NAME_MAP_FOREACH (struct unit_notices, notices, &registry->notices.by_unit)
        for (size_t i = 0; i < notices->count; i++) {
            struct registry_notice *notice = notices->items[i];
            Fleet__Notice message = FLEET__NOTICE__INIT;

            COPY_FIELDS(NOTICE_FIELDS, &message, notice);
            message.unit = notice->unit;
            message.topic = notice->topic;
            message.text = notice->text;
            message.author = notice->author;
            message.machine_id = notice->machine_id;
            snapshot_write(writer, &message.base);
        }
}

int registry_restore_notice(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__Notice *message = record->notice;

    if (message->removed || registry_check_notice(registry, message, NULL) < 0 ||
        registry_notice(registry, message->unit, message->topic) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid notice");
    add(registry, message);
    return 0;
}
