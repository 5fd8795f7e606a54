/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-clean deletes state directories for "fleetctl clean", which fleetd's sandbox forbids. It deletes
 * nothing unless all of them pass the checks. fleetd passes its error message on to the user. */
#include <config.h>

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "transfer/site.h"
#include "transfer/trees/state_tree.h"
#include "units/local_state/rules.h"

static int handle_all(char *const *names, bool only_check, struct err *err)
{
    int r = 0;

    for (; *names != NULL && r >= 0; names++)
        r = state_directory_is_valid(*names)
                ? state_tree_delete("/var/lib", *names, only_check, err)
                : err_set(err, -EINVAL, "\"%.64s\" is not a state directory", *names);
    return r;
}

/* Prints the id and the path of each copy that it deletes. 'keeps_last': the unit has no present data, and is
 * to keep some. */
static int delete_displaced_at(const struct site *site, bool keeps_last, bool only_check, struct err *err)
{
    _cleanup_(closedirp) DIR *parent = site->parent >= 0 ? directory_open_at(site->parent, ".", 0) : NULL;
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", site->parent), *place = realpath(link, NULL);

    if (parent == NULL)
        return 0;
    DIRECTORY_FOREACH (entry, parent) {
        const uint64_t id = str_has_prefix(entry->d_name, SITE_WORK_PREFIX)
                                ? strtoull(entry->d_name + strlen(SITE_WORK_PREFIX), NULL, 10)
                                : 0;
        _cleanup_(freep) char *name = site_work_name(site, id), *path = NULL;
        const char *kept = NULL;
        _cleanup_(closep) int work = streq(name, entry->d_name) ? site_open_kept(site, id, &kept) : -1,
                              copy = site_open_at(work, kept);

        if (copy < 0)
            continue;
        if (keeps_last)
            return err_set(
                err, -EBUSY,
                "it is empty, so %s beside it may be the only copy: restore the data, or use --what=state",
                name);
        path = xasprintf("/proc/self/fd/%d", copy);
        if (state_tree_check_unused(path, err) < 0 ||
            (!only_check && state_tree_delete_at(work, kept, err) < 0))
            return -EIO;
        if (!only_check)
            (void)unlinkat(site->parent, name, AT_REMOVEDIR); /* A mirror may have more in it. */
        printf("%" PRIu64 " %s/%s\n", id, place ?: "..", name);
    }
    return 0;
}

/* No restore can have used a site that cannot be located, such as a volume with a driver. */
static int delete_displaced(char *const *names, bool only_spare, bool only_check, struct err *err)
{
    for (; *names != NULL; names++) {
        _cleanup_(site_done) struct site site = {.name = *names, .parent = -1}, other = {.parent = -1};
        bool keeps_last;

        if (!state_directory_is_valid(*names) || site_find_data(&site, NULL) < 0)
            continue;
        (void)site_find_other_place(&site, &other, NULL);
        keeps_last = only_spare && !site_has_entries(site.parent, site.data);
        if (delete_displaced_at(&site, keeps_last, only_check, err) < 0 ||
            delete_displaced_at(&other, keeps_last, only_check, err) < 0)
            return site_blame(&site, -EIO, err);
    }
    return 0;
}

int main(int argc, char **argv)
{
    const char *verb = argc > 1 ? argv[1] : "";
    const bool only_check = str_has_prefix(verb, "check-");
    const char *what = only_check ? strchr(verb, '-') + 1 : verb;
    const bool is_volume = argc == 3 && streq(verb, "check-volume");
    const bool only_spare = streq(what, "spare-displaced"),
               is_displaced = only_spare || streq(what, "displaced");
    struct err err = {0};
    struct rlimit files;
    int r;

    if (!is_volume && !is_displaced && !streq(verb, "check") && !streq(verb, "delete")) {
        fprintf(stderr, "usage: %s check|delete|[check-][spare-]displaced NAME... | check-volume PATH\n",
                argv[0]);
        return 2;
    }
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) /* For deep trees. */
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    if (is_displaced)
        r = delete_displaced(argv + 2, only_spare, only_check, &err);
    else
        r = is_volume ? state_tree_check_unused(argv[2], &err) : handle_all(argv + 2, true, &err);
    if (r >= 0 && streq(verb, "delete"))
        r = handle_all(argv + 2, false, &err);
    if (r < 0)
        fprintf(stderr, "%s\n", err_text(&err, r));
    return r < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
