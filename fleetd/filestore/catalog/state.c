/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/catalog/state.h"

#include "base/alloc.h"

static const struct budget_rate host_rate = {.burst = 200, .refill_ms = 20000};

int catalog_host_place(const struct catalog *catalog, uint64_t server_id)
{
    for (unsigned i = 0; server_id != 0 && i < CATALOG_HOSTS_MAX; i++)
        if (catalog->hosts[i].server_id == server_id)
            return (int)i;
    return -1;
}

unsigned catalog_voters(const struct catalog_view *view)
{
    unsigned count = 0;

    for (size_t i = 0; i < view->server_count; i++)
        count += view->servers[i].role == SERVER_VOTER;
    return count;
}

struct catalog_roles catalog_roles(const struct catalog *catalog, const struct catalog_view *view)
{
    struct catalog_roles roles = {.voter_count = catalog_voters(view)};

    for (size_t i = 0; i < view->server_count; i++) {
        const int place = catalog_host_place(catalog, view->servers[i].id);

        if (place < 0 || view->servers[i].role == SERVER_SPARE)
            continue;
        roles.keepers |= host_bit(place);
        if (view->servers[i].role == SERVER_VOTER)
            roles.voters |= host_bit(place);
        if (catalog->hosts[place].listed)
            roles.listed |= host_bit(place);
        if (catalog->hosts[place].space.claimed != 0)
            roles.claiming |= host_bit(place);
    }
    return roles;
}

struct catalog_file *catalog_find(const struct catalog *catalog, const struct file_id *id)
{
    struct catalog_file *file;

    HASH_FIND_STR(catalog->files, id->name, file);
    return file;
}

struct catalog_file *catalog_get(struct catalog *catalog, const struct file_id *id, uint64_t now_ms)
{
    struct catalog_file *file = catalog_find(catalog, id);

    if (file == NULL) {
        file = NEW0(struct catalog_file);
        file->id = *id;
        file->wanted_ms = now_ms;
        HASH_ADD_STR(catalog->files, id.name, file);
    }
    return file;
}

void catalog_forget(struct catalog *catalog, struct catalog_file *file)
{
    HASH_DEL(catalog->files, file);
    free(file->error);
    free(file);
}

void catalog_set_holder(struct catalog *catalog, struct catalog_file *file, unsigned place, bool holds)
{
    if (((file->holders & host_bit(place)) != 0) == holds)
        return;
    file->holders ^= host_bit(place);
    if (holds)
        catalog->hosts[place].file_count++;
    else
        catalog->hosts[place].file_count--;
}

void catalog_set_fetcher(struct catalog *catalog, struct catalog_file *file, unsigned place, bool fetches)
{
    struct catalog_host *host = &catalog->hosts[place];

    if (((file->fetchers & host_bit(place)) != 0) == fetches)
        return;
    file->fetchers ^= host_bit(place);
    if (fetches) {
        host->fetching++;
        host->fetching_bytes += file->id.size;
    } else {
        host->fetching--;
        host->fetching_bytes -= file->id.size;
    }
}

bool catalog_charge(struct catalog *catalog, uint64_t server_id, uint32_t cost, uint64_t now_ms)
{
    struct catalog_budget *budget;

    HASH_FIND(hh, catalog->budgets, &server_id, sizeof server_id, budget);
    if (budget == NULL) {
        budget = NEW0(struct catalog_budget);
        budget->server_id = server_id;
        HASH_ADD(hh, catalog->budgets, server_id, sizeof server_id, budget);
    }
    return budget_take(&budget->tokens, host_rate, cost, now_ms);
}

void catalog_forget_full_budgets(struct catalog *catalog, uint64_t now_ms)
{
    struct catalog_budget *budget, *next;

    HASH_ITER (hh, catalog->budgets, budget, next)
        if (budget_is_full(&budget->tokens, now_ms)) {
            HASH_DEL(catalog->budgets, budget);
            free(budget);
        }
}
