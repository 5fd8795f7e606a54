/* SPDX-License-Identifier: Apache-2.0 */
/* The hosts' reports, and what they say about a file. */
#include <config.h>

#include <sys/param.h>

#include "base/alloc.h"
#include "base/hash_free.h"
#include "fleetd/filestore/catalog/state.h"

#define KEEPER_PLACES       16u /* Hosts without a part in consensus leave this many places free. */
#define HOST_FILES_MAX      (2 * (size_t)CATALOG_FILES_MAX) /* Unused files stay for a while. */
#define RETRY_MS            1000u
#define RETRY_DOUBLINGS_MAX 5u

/* For hosts without a part in consensus. */
#define CONNECTION_COST 10u /* Its end has all files walked. A report that needs a step at once costs 1. */
#define RELIST_MS       (CATALOG_UNUSED_MS + 10000u) /* The unwanted files are removed by then. */

struct catalog *catalog_new(void)
{
    return NEW0(struct catalog);
}

void catalog_reset(struct catalog *catalog)
{
    while (catalog->files != NULL)
        catalog_forget(catalog, catalog->files);
    for (unsigned i = 0; i < CATALOG_HOSTS_MAX; i++) {
        free(catalog->hosts[i].name);
        free(catalog->hosts[i].address);
    }
    free(catalog->drop_cause);
    HASH_FREE_ALL(catalog->budgets, free);
    *catalog = (struct catalog){0};
}

void catalog_free(struct catalog *catalog)
{
    if (catalog == NULL)
        return;
    catalog_reset(catalog);
    free(catalog);
}

/* ---- what hosts report ---- */

void catalog_remove_host(struct catalog *catalog, uint64_t server_id, uint64_t now_ms)
{
    const int place = catalog_host_place(catalog, server_id);

    if (place < 0)
        return;
    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next) {
        file->holders &= ~host_bit(place);
        file->fetchers &= ~host_bit(place);
        file->failed &= ~host_bit(place);
        file->crowded &= ~host_bit(place);
    }
    if (catalog->hosts[place].file_count > 0)
        catalog->awaited_until_ms = now_ms + CATALOG_AWAIT_MS;
    free(catalog->hosts[place].name);
    free(catalog->hosts[place].address);
    catalog->hosts[place] = (struct catalog_host){0};
    catalog->reviewed_hosts &= ~host_bit(place);
}

static bool is_server(const struct catalog_view *view, uint64_t server_id)
{
    for (size_t i = 0; i < view->server_count; i++)
        if (view->servers[i].id == server_id)
            return true;
    return false;
}

bool catalog_add_host(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id,
                      const char *name, const char *address)
{
    catalog_remove_host(catalog, server_id, view->now_ms);
    if (!is_server(view, server_id) && !catalog_charge(catalog, server_id, CONNECTION_COST, view->now_ms))
        return false;
    if (!catalog->scanned)
        catalog_decide(catalog, view, 0);
    for (unsigned i = is_server(view, server_id) ? 0 : KEEPER_PLACES; i < CATALOG_HOSTS_MAX; i++)
        if (catalog->hosts[i].server_id == 0) {
            catalog->hosts[i] = (struct catalog_host){.server_id = server_id,
                                                      .name = xstrdup(name),
                                                      .address = xstrdup(address),
                                                      .space.capacity = UINT64_MAX};
            catalog->keepers = catalog_roles(catalog, view).keepers;
            return true;
        }
    return false;
}

static bool is_keeper(const struct catalog *catalog, unsigned place)
{
    return (catalog->keepers & host_bit(place)) != 0;
}

/* The host of an upload may have files that a client is about to reserve again, or that are to be removed. So
 * the catalog notes some of them. Returns false for the others. */
static bool note_unwanted(struct catalog_host *host, uint64_t now_ms)
{
    if (host->unwanted_count++ == CATALOG_UNWANTED_MAX)
        host->relist_ms = now_ms + RELIST_MS;
    return host->unwanted_count <= CATALOG_UNWANTED_MAX;
}

bool catalog_host_has(struct catalog *catalog, uint64_t server_id, const struct file_id *id, uint64_t now_ms)
{
    const int place = catalog_host_place(catalog, server_id);
    struct catalog_file *file = catalog_find(catalog, id);
    const bool is_wanted = file != NULL && (file->kept || file->rank != RANK_UNUSED);

    if (place < 0 ||
        (!is_keeper(catalog, place) && !is_wanted && !note_unwanted(&catalog->hosts[place], now_ms)))
        return true;
    if (catalog->hosts[place].file_count >= HOST_FILES_MAX ||
        (HASH_COUNT(catalog->files) >= 2 * HOST_FILES_MAX && file == NULL))
        return false;
    file = catalog_get(catalog, id, now_ms);
    catalog_set_holder(catalog, file, place, true);
    catalog_set_fetcher(catalog, file, place, false);
    file->failed &= ~host_bit(place);
    if (is_keeper(catalog, place) || (is_wanted && catalog_charge(catalog, server_id, 1, now_ms))) {
        file->retry_ms = 0; /* There is a new source. */
        file->failures = 0;
        catalog->changed = true;
    }
    return true;
}

void catalog_host_listed(struct catalog *catalog, uint64_t server_id)
{
    const int place = catalog_host_place(catalog, server_id);

    if (place < 0)
        return;
    catalog->hosts[place].listed = true;
    catalog->changed = catalog->changed || is_keeper(catalog, place);
}

void catalog_host_lost(struct catalog *catalog, uint64_t server_id, const struct file_id *id)
{
    const int place = catalog_host_place(catalog, server_id);
    struct catalog_file *file = catalog_find(catalog, id);

    if (place < 0 || file == NULL)
        return;
    catalog_set_holder(catalog, file, place, false);
    catalog->changed = catalog->changed || is_keeper(catalog, place);
}

void catalog_host_failed(struct catalog *catalog, uint64_t server_id, const struct file_id *id,
                         const char *reason, uint64_t now_ms)
{
    const int place = catalog_host_place(catalog, server_id);
    struct catalog_file *file = catalog_find(catalog, id);

    if (place < 0 || file == NULL || (file->fetchers & host_bit(place)) == 0)
        return;
    catalog_set_fetcher(catalog, file, place, false);
    file->failed |= host_bit(place);
    if (file->retry_ms <= now_ms) /* The failures of several hosts in one round count once. */
        file->retry_ms = now_ms + ((uint64_t)RETRY_MS << MIN(file->failures, RETRY_DOUBLINGS_MAX));
    file->failures++;
    free(file->error);
    file->error = xasprintf("%s: %.400s", catalog->hosts[place].name, reason);
    catalog->changed = true;
}

/* The next regular step follows it, so a report causes no work. */
void catalog_host_measured(struct catalog *catalog, uint64_t server_id, struct store_space space)
{
    const int place = catalog_host_place(catalog, server_id);

    if (place < 0)
        return;
    catalog->hosts[place].space = space;
}

/* ---- questions ---- */

bool catalog_host_must_relist(const struct catalog *catalog, uint64_t server_id, uint64_t now_ms)
{
    const int place = catalog_host_place(catalog, server_id);

    return place >= 0 && catalog->hosts[place].relist_ms != 0 && now_ms >= catalog->hosts[place].relist_ms;
}

bool catalog_has_changed(const struct catalog *catalog)
{
    return catalog->changed;
}

bool catalog_is_informed(const struct catalog *catalog, const struct catalog_view *view)
{
    const struct catalog_roles roles = catalog_roles(catalog, view);

    return is_majority(roles.voters & roles.listed, roles.voter_count);
}

bool catalog_find_missing(const struct catalog *catalog, const struct catalog_view *view,
                          struct name_set *ret)
{
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (file->rank == RANK_NEEDED && (file->holders & catalog->keepers) == 0) {
            _cleanup_(freep) char *hash = xstrndup(file->id.name, FILE_HASH_SIZE - 1);

            name_set_add(ret, hash);
        }
    return catalog_is_informed(catalog, view);
}

struct catalog_status catalog_status(const struct catalog *catalog, const struct catalog_view *view,
                                     const struct file_id *id)
{
    const struct catalog_roles roles = catalog_roles(catalog, view);
    const struct catalog_file *file = catalog_find(catalog, id);
    struct catalog_status status = {.state = CATALOG_MISSING};

    if (file == NULL)
        return status;
    status.copies = hosts_count(file->holders & roles.voters);
    if (!is_majority(roles.voters & (~file->failed | file->fetchers), roles.voter_count))
        status.error = file->error;
    if (is_majority(file->holders & roles.voters, roles.voter_count))
        status.state = CATALOG_STORED;
    else if ((file->holders & roles.keepers) != 0 || (file->holders != 0 && status.error == NULL))
        status.state = CATALOG_COPYING;
    return status;
}
