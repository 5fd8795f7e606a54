/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/owned.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/directory.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/containers/disk.h"

static struct owned_thing *find(const struct agent *agent, const char *kind, const char *name)
{
    struct owned_thing *thing;

    DL_FOREACH (agent->podman.owned, thing)
        if (str_has_prefix(thing->token, kind) && streq(thing->token + strlen(kind), name))
            break;
    return thing;
}

static struct owned_thing *add(struct agent *agent, const char *kind, const char *name)
{
    struct owned_thing *thing = NEW0(struct owned_thing);

    thing->token = xasprintf("%s%s", kind, name);
    DL_APPEND(agent->podman.owned, thing);
    agent->prepare.collect_due = true;
    return thing;
}

static void thing_free(struct agent *agent, struct owned_thing *thing)
{
    DL_DELETE(agent->podman.owned, thing);
    strlist_done(&thing->names);
    free(thing->token);
    free(thing);
}

static int save(const struct agent *agent, const struct owned_thing *thing, struct err *err)
{
    _cleanup_(freep) char *text = strlist_join(&thing->names, "\n");

    return podman_file_write(agent->podman.owned_directory, thing->token, text, strlen(text), err);
}

static bool is_token(const char *name)
{
    return str_has_prefix(name, OWNED_IMAGE) || str_has_prefix(name, OWNED_SECRET) ||
           str_has_prefix(name, OWNED_NETWORK);
}

void owned_load(struct agent *agent)
{
    _cleanup_(closedirp) DIR *dir = opendir(agent->podman.owned_directory);

    DIRECTORY_FOREACH (entry, dir) {
        const char *token = entry->d_name;
        _cleanup_(freep) char *text = podman_file_read(agent->podman.owned_directory, token);
        struct owned_thing *thing;
        struct stat st;

        if (text == NULL || !is_token(token))
            continue;
        thing = add(agent, "", token);
        strlist_add_split(&thing->names, text, '\n');
        if (fstatat(dirfd(dir), token, &st, 0) == 0)
            thing->pulled_wall_ms = (uint64_t)st.st_mtime * 1000;
    }
}

void owned_done(struct agent *agent)
{
    while (agent->podman.owned != NULL)
        thing_free(agent, agent->podman.owned);
}

int owned_add_secret(struct agent *agent, const char *name, struct err *err)
{
    struct owned_thing *thing = find(agent, OWNED_SECRET, name);

    if (thing == NULL)
        thing = add(agent, OWNED_SECRET, name);
    thing->is_leaving = false; /* It is made again after the removal. */
    return save(agent, thing, err);
}

int owned_add_network(struct agent *agent, const char *name, struct err *err)
{
    const struct owned_thing *thing = find(agent, OWNED_NETWORK, name) ?: add(agent, OWNED_NETWORK, name);

    return thing->is_leaving ? -EAGAIN : save(agent, thing, err);
}

static void add_name(struct owned_thing *thing, const char *name)
{
    if (!strlist_has(&thing->names, name))
        strlist_add(&thing->names, name);
}

/* Whether a user of Podman has used the tag on this host before the pull. */
static bool is_foreign_tag(const struct agent *agent, const char *tag, const char *listing)
{
    const struct owned_thing *holder;
    char id[IMAGE_ID_SIZE];

    if (!image_find_tag(listing, tag, id))
        return false;
    holder = find(agent, OWNED_IMAGE, id);
    return holder == NULL || !strlist_has(&holder->names, tag);
}

void owned_note_pull(struct agent *agent, const struct image *image, const char *listing)
{
    struct owned_thing *thing = find(agent, OWNED_IMAGE, image->id);
    struct err err = {0};

    if (thing == NULL && image_is_listed(listing, image->id, NULL))
        return;
    if (thing == NULL)
        thing = add(agent, OWNED_IMAGE, image->id);
    thing->due_ms = 0;
    thing->pulled_wall_ms = wall_ms();
    agent->prepare.collect_due = true;
    for (size_t i = 0; i < image->tags.count; i++)
        if (!is_foreign_tag(agent, image->tags.items[i], listing))
            add_name(thing, image->tags.items[i]);
    for (size_t i = 0; i < image->digests.count; i++)
        add_name(thing, image->digests.items[i]);
    if (save(agent, thing, &err) < 0)
        log_warn("%s: the image may stay on this host when no unit needs it any more", err.text);
}

/* The instances of a template share the hash, but each may have its own source. */
static char *origin_name(const char *hash, const char *source)
{
    return xasprintf("%s %s", hash, source);
}

void owned_note_revision(struct agent *agent, const char *id, const char *hash, const char *source)
{
    _cleanup_(freep) char *origin = origin_name(hash, source);
    struct owned_thing *thing = find(agent, OWNED_IMAGE, id);
    struct err err = {0};

    if (thing == NULL || strlist_has(&thing->names, origin))
        return;
    add_name(thing, hash);
    add_name(thing, origin);
    if (save(agent, thing, &err) < 0)
        log_warn("%s: a rollback may have to load the image again", err.text);
}

const char *owned_image_of_revision(const struct agent *agent, const char *hash, const char *source)
{
    _cleanup_(freep) char *origin = origin_name(hash, source);

    for (const struct owned_thing *thing = agent->podman.owned; thing != NULL; thing = thing->next)
        if (!thing->is_leaving && strlist_has(&thing->names, origin))
            return thing->token + strlen(OWNED_IMAGE);
    return NULL;
}

void owned_forget(struct agent *agent, struct owned_thing *thing)
{
    podman_file_remove(agent->podman.owned_directory, thing->token);
    thing_free(agent, thing);
}

static bool has_digest(const struct owned_thing *thing, const char *token, const char *kind)
{
    return str_has_prefix(token, kind) && strlist_has(&thing->names, token + strlen(kind));
}

enum owned_use owned_use_of(const struct owned_thing *thing, const struct strlist *used)
{
    enum owned_use use = OWNED_UNUSED;

    for (size_t i = 0; i < used->count; i++) {
        if (streq(used->items[i], thing->token) || has_digest(thing, used->items[i], KEPT_DIGEST))
            return OWNED_NEEDED;
        if (has_digest(thing, used->items[i], OLD_DIGEST))
            use = OWNED_HISTORY;
    }
    return use;
}

static bool may_yield(const struct owned_thing *thing, uint64_t now_ms, uint64_t now_wall_ms)
{
    if (!str_has_prefix(thing->token, OWNED_IMAGE) || (thing->due_ms == 0 && !thing->is_history))
        return false;
    return now_ms >= thing->spared_ms && now_wall_ms - thing->pulled_wall_ms >= OWNED_IMAGE_DELAY_MS;
}

static bool yields_before(const struct owned_thing *a, const struct owned_thing *b)
{
    return a->is_history != b->is_history ? b->is_history : a->pulled_wall_ms < b->pulled_wall_ms;
}

struct owned_thing *owned_first_to_yield(const struct agent *agent, uint64_t now_ms, uint64_t now_wall_ms)
{
    struct owned_thing *first = NULL;

    for (struct owned_thing *thing = agent->podman.owned; thing != NULL; thing = thing->next)
        if (may_yield(thing, now_ms, now_wall_ms) && (first == NULL || yields_before(thing, first)))
            first = thing;
    return first;
}
