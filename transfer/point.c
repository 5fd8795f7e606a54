/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/point.h"

#include <fcntl.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "transfer/inventories/condition.h"
#include "transfer/rounds/shadow.h"
#include "transfer/users.h"

#define LAST_PASS_MAX_MS (10 * 60000u)

/* The sites that have data, and no complete copy yet. */
struct pass {
    struct site **sites;
    struct shadow *shadows;
    size_t count;
};

static void pass_done(struct pass *pass)
{
    for (size_t i = 0; i < pass->count; i++) {
        closep(&pass->shadows[i].data);
        closep(&pass->shadows[i].copy);
        free((char *)pass->shadows[i].roster_path);
        roster_done(&pass->shadows[i].roster);
    }
    free(pass->sites);
    free(pass->shadows);
}

static int fail(const char *action, struct err *err)
{
    return err_set(err, -EIO, "cannot %s: %s", action, strerror(errno));
}

static char *roster_path_of(const struct site *site)
{
    return xasprintf(MOVES_DIRECTORY "/%" PRIu64 ".%" PRIx64, site->move_id, scan_hash(site->name));
}

static bool has_copy(const struct site *site, const char *name)
{
    _cleanup_(closep) int work = site_find_work(site, site->move_id), copy = site_open_at(work, name);

    return copy >= 0;
}

/* Returns the descriptor of the data. -ENOENT: there is none, and none is required. */
static int open_data(struct site *site, struct err *err)
{
    const int fd = site_open_source(site, err);

    if (fd == -EBUSY || fd == -ELOOP || fd == -ENOTDIR || fd == -ENOTSUP)
        return err_set(err, fd,
                       "it is a link, or has a mount or a driver, so no copy can take its place: leave it "
                       "out with RollbackExclude=");
    return fd;
}

/* ---- the copy ---- */

static int add_site(struct pass *pass, struct site *site, int data, struct err *err)
{
    struct shadow *shadow = &pass->shadows[pass->count];
    _cleanup_(closep) int work = site_open_work(site, site->move_id, err);

    pass->sites[pass->count++] = site;
    *shadow = (struct shadow){.name = site->name,
                              .data = data,
                              .copy = site_open_at(work, SITE_PARTIAL),
                              .roster_path = roster_path_of(site)};
    if (work < 0)
        return work;
    if (shadow->copy >= 0)
        return 0;
    (void)unlink(shadow->roster_path);
    shadow->copy = site_begin_copy(site, work, err);
    return shadow->copy < 0 ? -EIO : 0;
}

/* The rosters' files go first, because this process may end in the middle of the pass. */
static int begin_pass(struct pass *pass, struct site *sites, size_t count, struct err *err)
{
    uint64_t digest;
    int r;

    pass->sites = xcalloc(count, sizeof *pass->sites);
    pass->shadows = xcalloc(count, sizeof *pass->shadows);
    for (struct site *site = sites; site < sites + count; site++) {
        _cleanup_(closep) int data = open_data(site, err);

        if (data < 0 && data != -ENOENT)
            return site_blame(site, data, err);
        if (data < 0 && site_discard(site, err) < 0)
            return site_blame(site, -EIO, err);
        if (data >= 0 && !has_copy(site, SITE_COMPLETE) && add_site(pass, site, TAKE_FD(data), err) < 0)
            return site_blame(site, -EIO, err);
    }
    r = shadows_survey(pass->shadows, pass->count, &digest, err);
    for (size_t i = 0; i < pass->count; i++)
        (void)unlink(pass->shadows[i].roster_path);
    return r;
}

static int sync_copies(const struct pass *pass, struct err *err)
{
    for (size_t i = 0; i < pass->count; i++)
        if (syncfs(pass->shadows[i].copy) < 0)
            return site_blame(pass->sites[i], fail("write to the disk", err), err);
    return 0;
}

/* 'running' is as in struct users_search. */
static int check_sites(const struct pass *pass, const struct strlist *running, struct err *err)
{
    const struct users_search search = {.only_writers = true, .running = running};

    for (size_t i = 0; i < pass->count; i++) {
        struct err why = {0};
        const int r = users_check(pass->shadows[i].data, &search, &why);

        if (r < 0)
            (void)err_set(err, r, "%s%s", why.text,
                          r == -EBUSY ? ", and does not stop with the application: end that process" : "");
        if (r < 0 || condition_check(pass->sites[i], err) < 0)
            return site_blame(pass->sites[i], -EBUSY, err);
    }
    return 0;
}

/* The sync is done now, so that the stop need not wait for it. */
int point_copy(struct site *sites, size_t count, struct err *err)
{
    _cleanup_(pass_done) struct pass pass = {0};

    if (begin_pass(&pass, sites, count, err) < 0)
        return -EIO;
    for (size_t i = 0; i < count; i++)
        if (has_copy(&sites[i], SITE_COMPLETE))
            return site_blame(&sites[i], err_set(err, -EEXIST, "it has a copy from an earlier stop"), err);
    if (check_sites(&pass, sites[0].units, err) < 0)
        return -EBUSY;
    if (shadows_approach(pass.shadows, pass.count, err) < 0 || sync_copies(&pass, err) < 0)
        return -EIO;
    for (size_t i = 0; i < pass.count; i++)
        roster_save(&pass.shadows[i].roster, pass.shadows[i].roster_path);
    return 0;
}

/* It lasts until the host's next boot. */
static char *mark_path_of(const struct site *site)
{
    _cleanup_(freep) char *roster_path = roster_path_of(site);

    return xasprintf("%s.finished", roster_path);
}

static void forget(const struct site *site)
{
    _cleanup_(freep) char *roster_path = roster_path_of(site), *mark_path = mark_path_of(site);

    (void)unlink(roster_path);
    (void)unlink(mark_path);
}

static int complete(const struct site *site, struct err *err)
{
    _cleanup_(freep) char *mark_path = mark_path_of(site);
    _cleanup_(closep) int work = site_find_work(site, site->move_id),
                          mark = open(mark_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    if (mark < 0)
        return fail("write to " MOVES_DIRECTORY, err);
    return renameat(work, SITE_PARTIAL, work, SITE_COMPLETE) < 0 || fsync(work) < 0
               ? fail("write to the disk", err)
               : 0;
}

/* A return makes each mirror accept the copy, so the data must not be older than a mirror's. */
int point_finish(struct site *sites, size_t count, struct err *err)
{
    _cleanup_(pass_done) struct pass pass = {0};

    if (begin_pass(&pass, sites, count, err) < 0)
        return -EIO;
    if (check_sites(&pass, NULL, err) < 0)
        return -EBUSY;
    if (shadows_finish(pass.shadows, pass.count, LAST_PASS_MAX_MS, err) < 0 || sync_copies(&pass, err) < 0)
        return -EIO;
    for (size_t i = 0; i < pass.count; i++)
        if (complete(pass.sites[i], err) < 0)
            return site_blame(pass.sites[i], -EIO, err);
    return 0;
}

int point_drop(struct site *site, struct err *err)
{
    forget(site);
    return site_discard(site, err);
}

/* ---- the return ---- */

/* The new version may have deleted the data itself. Returns as open_data() does. */
static int open_replaced(struct site *site, struct err *err)
{
    const bool is_required = site->is_required;
    int fd;

    site->is_required = false;
    fd = open_data(site, err);
    site->is_required = is_required;
    return fd;
}

static int refuse_missing(struct err *err)
{
    return err_set(err, -ENODATA, "its copy is gone");
}

/* A migration on two homes is whole only if neither has lost what it had not synced. */
int point_sync(struct site *site, struct err *err)
{
    _cleanup_(freep) char *mark_path = mark_path_of(site);
    _cleanup_(closep) int data = open_replaced(site, &(struct err){0});

    if (has_copy(site, SITE_COMPLETE) && access(mark_path, F_OK) < 0)
        return err_set(err, -ESTALE, "the host has booted during the update, and may have lost a part of it");
    return data >= 0 && syncfs(data) < 0 ? fail("write to the disk", err) : 0;
}

int point_check(struct site *site, struct err *err)
{
    _cleanup_(closep) int data = open_replaced(site, err);

    if (data < 0 && data != -ENOENT)
        return data;
    return has_copy(site, SITE_COMPLETE) || !site->is_required ? 0 : refuse_missing(err);
}

/* A work directory without a copy is that of an exchange that has ended. */
static int check_exchange(struct site *site, struct err *err)
{
    _cleanup_(closep) int data = open_replaced(site, err), work = site_find_work(site, site->move_id);

    if (data < 0 && data != -ENOENT)
        return data;
    if (work < 0)
        return site->is_required ? refuse_missing(err) : 0;
    return data >= 0 && has_copy(site, SITE_COMPLETE) ? site_check_writers(data, NULL, err) : 0;
}

int point_exchange(struct site *sites, size_t count, bool is_newer, struct err *err)
{
    for (size_t i = 0; i < count; i++)
        if (check_exchange(&sites[i], err) < 0)
            return site_blame(&sites[i], -EIO, err);
    for (size_t i = 0; i < count; i++) {
        const int r = is_newer ? condition_replace_data(site_install, &sites[i], false, err)
                               : condition_restore_data(site_install, &sites[i], err);

        if (r < 0)
            return site_blame(&sites[i], r, err);
        forget(&sites[i]);
    }
    return 0;
}
