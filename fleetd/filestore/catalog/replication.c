/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which hosts fetch and remove files, and which servers must stay meanwhile. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/filestore/catalog/state.h"

#define SCAN_MS   30000u /* The registry's units are walked this often at most, unless a decision needs it. */
#define REVIEW_MS 250u   /* The least time between two reviews. */

/* Open orders of one host. A host that catches up leaves places for the files that a client waits for. */
#define FETCHES_MAX          32u
#define CATCH_UP_FETCHES_MAX 16u
#define CATCH_UP_BYTES_MAX   ((uint64_t)16 * 1024 * 1024)

enum urgency { URGENCY_UPLOAD, URGENCY_NEEDED, URGENCY_OLD, URGENCY_COUNT };

/* ---- fetching ---- */

static enum urgency urgency_of(const struct catalog_file *file, uint64_t now_ms)
{
    if (now_ms < file->held_until_ms)
        return URGENCY_UPLOAD;
    return file_is_old(file) ? URGENCY_OLD : URGENCY_NEEDED;
}

static bool is_busy(const struct catalog_host *host, enum urgency urgency)
{
    if (urgency == URGENCY_UPLOAD)
        return host->fetching >= FETCHES_MAX;
    return host->fetching >= CATCH_UP_FETCHES_MAX || host->fetching_bytes >= CATCH_UP_BYTES_MAX;
}

/* Each host begins with another source. */
static void add_sources(const struct catalog *catalog, uint64_t holders, unsigned place, struct strlist *ret)
{
    for (unsigned i = 1; i < CATALOG_HOSTS_MAX; i++) {
        const unsigned source = (place + i) % CATALOG_HOSTS_MAX;

        if ((holders & host_bit(source)) != 0)
            strlist_add(ret, catalog->hosts[source].address);
    }
}

/* Any other host may claim a file and then send it slowly, so voters and standbys come first. */
static void order_fetch(struct catalog *catalog, struct catalog_file *file, unsigned place,
                        const struct catalog_orders *orders)
{
    _cleanup_(strlist_done) struct strlist sources = {0};

    add_sources(catalog, file->holders & catalog->keepers, place, &sources);
    add_sources(catalog, file->holders & ~catalog->keepers, place, &sources);
    catalog_set_fetcher(catalog, file, place, true);
    orders->fetch(catalog->hosts[place].server_id, &file->id, &sources, orders->data);
}

static void order_fetches(struct catalog *catalog, const struct catalog_roles *roles, enum urgency urgency,
                          uint64_t now_ms, const struct catalog_orders *orders)
{
    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next) {
        uint64_t lacking = roles->listed & ~file->holders & ~file->fetchers & ~file->crowded;

        if (!file->kept || file->holders == 0 || urgency_of(file, now_ms) != urgency)
            continue;
        if (now_ms < file->retry_ms)
            lacking &= ~file->failed;
        for (; lacking != 0; lacking &= lacking - 1) {
            const unsigned place = (unsigned)__builtin_ctzll(lacking);

            if (!is_busy(&catalog->hosts[place], urgency))
                order_fetch(catalog, file, place, orders);
        }
    }
}

/* ---- removing ---- */

/* The hosts that are to remove their copies. */
static uint64_t surplus_of(const struct catalog_file *file, const struct catalog_roles *roles,
                           uint64_t now_ms)
{
    if (!file->kept && (file_is_old(file) || now_ms - file->wanted_ms >= CATALOG_UNUSED_MS))
        return file->holders;
    if (!file->kept)
        return file->holders & roles->claiming;
    /* The host of an upload, or a former voter, stays a source as long as a host may be reading from it. A
     * crowded voter keeps its copy while the majority needs that. */
    if (is_majority(file->holders & roles->voters & ~file->crowded, roles->voter_count) &&
        file->fetchers == 0)
        return file->holders & (~roles->keepers | file->crowded);
    return 0;
}

bool catalog_step(struct catalog *catalog, const struct catalog_view *view,
                  const struct catalog_orders *orders)
{
    const struct catalog_roles roles = catalog_roles(catalog, view);

    catalog->changed = false;
    catalog->keepers = roles.keepers;
    catalog_forget_full_budgets(catalog, view->now_ms);
    if (catalog->scanned && catalog->files == NULL)
        return false;
    catalog_decide(catalog, view, SCAN_MS);
    for (enum urgency urgency = 0; urgency < URGENCY_COUNT; urgency++)
        order_fetches(catalog, &roles, urgency, view->now_ms, orders);
    if (catalog->reviews > 0 && view->now_ms - catalog->review_ms < REVIEW_MS)
        return false;
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (file->pinned_until != 0 || surplus_of(file, &roles, view->now_ms) != 0)
            return true;
    return false;
}

void catalog_review_begin(struct catalog *catalog, uint64_t now_ms)
{
    catalog->reviews++;
    catalog->review_ms = now_ms;
    for (unsigned i = 0; i < CATALOG_HOSTS_MAX; i++)
        if (catalog->hosts[i].server_id != 0)
            catalog->reviewed_hosts |= host_bit(i);
}

static char *describe_cause(const struct catalog *catalog, const struct catalog_file *file,
                            const struct catalog_roles *roles)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *list = NULL;

    if (majority_has_space(file, roles->voters, roles->voter_count))
        return xstrdup("stay within file_store_size");
    for (uint64_t voters = file->crowded & roles->voters; voters != 0; voters &= voters - 1)
        strlist_add(&names, catalog->hosts[__builtin_ctzll(voters)].name);
    list = strlist_join(&names, " and ");
    return xasprintf("make space on %s", list);
}

static void note_drop(struct catalog *catalog, struct catalog_file *file, const struct catalog_roles *roles)
{
    file->is_drop_untold = true;
    catalog->drop_cause = catalog->drop_cause ?: describe_cause(catalog, file, roles);
}

size_t catalog_review_end(struct catalog *catalog, const struct catalog_view *view,
                          const struct catalog_orders *orders)
{
    const struct catalog_roles roles = catalog_roles(catalog, view);
    size_t dropped = 0;

    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (file->pinned_until <= catalog->reviews)
            file->pinned_until = 0;
    catalog_decide(catalog, view, 0);
    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next) {
        /* A host that has connected after the barrier began may come from a newer leader. */
        uint64_t surplus = surplus_of(file, &roles, view->now_ms) & catalog->reviewed_hosts;

        if (surplus != 0 && !file->kept && file_is_old(file)) {
            note_drop(catalog, file, &roles);
            dropped++;
        }
        for (; surplus != 0; surplus &= surplus - 1) {
            const unsigned place = (unsigned)__builtin_ctzll(surplus);

            catalog_set_holder(catalog, file, place, false);
            orders->remove(catalog->hosts[place].server_id, &file->id, orders->data);
        }
    }
    return dropped;
}

/* ---- changes of the voters ---- */

/* An old file is kept only at the step after its first report. The way back must outlast that moment. */
static bool may_be_kept(const struct catalog_file *file)
{
    return file->kept || file->rank == RANK_WAY_BACK || (file_is_old(file) && file->holders == 0);
}

bool catalog_needs_server(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id)
{
    const int place = catalog_host_place(catalog, server_id);
    const uint64_t self = place >= 0 ? host_bit(place) : 0;
    const bool listed = place >= 0 && catalog->hosts[place].listed;
    struct catalog_roles roles = catalog_roles(catalog, view);

    if (!catalog->scanned)
        catalog_decide(catalog, view, 0);
    for (size_t i = 0; i < view->server_count; i++)
        roles.voter_count -= view->servers[i].id == server_id && view->servers[i].role == SERVER_VOTER;
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next) {
        /* A file that no host has reported may be lost, and must not hold up the voters forever. */
        const bool may_have = listed ? (file->holders & self) != 0
                                     : file->holders != 0 || view->now_ms < catalog->awaited_until_ms;

        if (!majority_has_space(file, roles.voters & ~self, roles.voter_count))
            continue; /* The other voters would never fetch it. */
        if (may_have && may_be_kept(file) &&
            !is_majority(file->holders & roles.voters & ~self, roles.voter_count))
            return true;
    }
    return false;
}

bool catalog_is_catching_up(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id)
{
    const int place = catalog_host_place(catalog, server_id);
    const uint64_t self = place >= 0 ? host_bit(place) : 0;
    bool awaits_reports;

    if (!catalog->scanned)
        catalog_decide(catalog, view, 0);
    awaits_reports = view->now_ms < catalog->awaited_until_ms && !catalog_is_informed(catalog, view);
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (file->kept && view->now_ms >= file->held_until_ms && (file->holders != 0 || awaits_reports) &&
            ((file->holders | file->failed | file->crowded) & self) == 0)
            return true;
    return false;
}
