/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-move carries out one task of a move (protocol/move_task.h), which fleetd's sandbox forbids. fleetd
 * passes its error message on to the leader. */
#include <config.h>

#include <getopt.h>
#include <signal.h>
#include <sys/resource.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/parse.h"
#include "base/times.h"
#include "fleetd/worker/move/launcher.h"
#include "fleetd/worker/move/needs.h"
#include "protocol/move_task.h"
#include "transfer/inventories/condition.h"
#include "transfer/inventories/watcher.h"
#include "transfer/point.h"
#include "transfer/privileges.h"
#include "transfer/programs.h"
#include "transfer/rounds/round.h"
#include "transfer/rounds/slots.h"
#include "transfer/transfer.h"
#include "units/local_state/rules.h"

#define FIRST_NAME 3     /* Among the arguments that are no options. */
#define SEARCH_MS  2000u /* For each kind of search. A user's request waits for the checks. */

/* The fields of HostRequest and MoveTask with these names. */
struct options {
    bool refuses_setuid, forces, is_dry_run, needs_both_slots;
    uint64_t mirror_id, tag, generation;
    struct strlist units, needs, lacking;
};

static void options_done(struct options *options)
{
    strlist_done(&options->units);
    strlist_done(&options->needs);
    strlist_done(&options->lacking);
}

static bool options_read(struct options *options, int argc, char **argv)
{
    static const struct option known[] = {
        {"refuse-setuid", no_argument, NULL, 's'},
        {"force", no_argument, NULL, 'f'},
        {"dry-run", no_argument, NULL, 'd'},
        {"unit", required_argument, NULL, 'u'},
        {"need", required_argument, NULL, 'n'},
        {"lacking", required_argument, NULL, 'l'},
        {"mirror", required_argument, NULL, 'm'},
        {"tag", required_argument, NULL, 't'},
        {"generation", required_argument, NULL, 'g'},
        {"both-slots", no_argument, NULL, 'b'},
        {0},
    };

    for (;;)
        switch (getopt_long(argc, argv, "", known, NULL)) {
        case 's': options->refuses_setuid = true; break;
        case 'f': options->forces = true; break;
        case 'b': options->needs_both_slots = true; break;
        case 'd': options->is_dry_run = true; break;
        case 'u': strlist_add(&options->units, optarg); break;
        case 'n': strlist_add(&options->needs, optarg); break;
        case 'l': strlist_add(&options->lacking, optarg); break;
        case 'm': options->mirror_id = strtoull(optarg, NULL, 10); break;
        case 't': options->tag = strtoull(optarg, NULL, 10); break;
        case 'g': options->generation = strtoull(optarg, NULL, 10); break;
        case -1: return true;
        default: return false;
        }
}

/* These searches only spare the user a copy in vain: those of the last pass count. */
static int check_source(struct site *sites, size_t count, struct err *err)
{
    size_t found = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int fd = site_open_source(&sites[i], err);

        if (fd < 0 && fd != -ENOENT)
            return site_blame(&sites[i], fd, err);
        if (condition_check(&sites[i], err) < 0)
            return site_blame(&sites[i], -ESTALE, err);
        if (fd >= 0 && site_check_other_writers(&sites[i], fd, now_ms() + SEARCH_MS / count, err) < 0)
            return site_blame(&sites[i], -EBUSY, err);
        if (fd >= 0 && sites[i].refuses_setuid && privileges_check(fd, now_ms() + SEARCH_MS / count, err) < 0)
            return site_blame(&sites[i], -EPERM, err);
        found += fd >= 0;
    }
    return found > 0 ? 0 : err_set(err, -ENOENT, "the unit has no state there; --empty moves it without");
}

/* After a restore of the cluster, the move may have ended long ago. Then only the data itself shows that. */
static int install(struct site *sites, size_t count, bool is_mirrored, struct err *err)
{
    const struct site *missing = NULL;
    bool is_installed = false, has_ended = false;

    for (size_t i = 0; i < count; i++) {
        const int r = condition_replace_data(site_install, &sites[i], is_mirrored, err);

        if (r < 0)
            return site_blame(&sites[i], r, err);
        if (r != SITE_INSTALLED && sites[i].is_required)
            missing = &sites[i];
        is_installed = is_installed || r == SITE_INSTALLED;
        has_ended = has_ended || r == SITE_HAS_DATA;
    }
    if (is_installed ? missing == NULL : has_ended)
        return 0;
    return site_blame(missing, err_set(err, -ENODATA, "its copy is gone"), err);
}

/* The copy may be older than one of the directories. The leader has told the user so. */
static int take_over(struct site *sites, size_t count, struct err *err)
{
    struct transfer_progress result = {0};
    const int r = slots_take(sites, count, err);

    for (size_t i = 0; i < count; i++)
        sites[i].is_required = false;
    if (r < 0 || install(sites, count, r > 0, err) < 0)
        return -EIO;
    (void)condition_digest(sites, count, &result.digest,
                           NULL); /* Without one, the units only cannot return. */
    transfer_publish(&result);
    return 0;
}

/* A site that fails does not hold up the others. Returns the first failure. */
static int for_each(int (*task)(struct site *, struct err *), struct site *sites, size_t count,
                    struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < count; i++)
        if (task(&sites[i], r == 0 ? err : &(struct err){0}) < 0 && r == 0)
            r = site_blame(&sites[i], -EIO, err);
    return r;
}

static int digest(struct site *sites, size_t count, struct err *err)
{
    struct transfer_progress result = {0};
    const int r =
        for_each(site_find_data, sites, count, err) ?: condition_digest(sites, count, &result.digest, err);

    transfer_publish(&result);
    return r;
}

static int examine(struct site *sites, size_t count, uint64_t generation, struct err *err)
{
    const int r = condition_examine(sites, count, generation, err);

    if (r >= 0)
        transfer_publish(&(struct transfer_progress){.condition = (uint64_t)r});
    return r;
}

/* Deletes nothing unless all old copies pass the checks. */
static int purge(const struct options *options, struct site *sites, size_t count, struct err *err)
{
    const bool is_mirror = options->mirror_id != 0 && options->mirror_id == sites[0].move_id;

    if (is_mirror && slots_check_spare(sites, count, err) < 0)
        return -EBUSY;
    if (!options->forces && for_each(site_check_old, sites, count, err) < 0)
        return -EBUSY;
    if (options->is_dry_run)
        return 0;
    return (is_mirror ? slots_delete(sites, count, err) : 0) ?: for_each(site_purge, sites, count, err);
}

/* An old home has no further use for its shadows. */
static bool ends_mirror(enum move_task task, const struct site *site)
{
    if (task == MOVE_TASK_RETIRE)
        return site->mirror_id != 0;
    return site->mirror_id == site->move_id && site->mirror_id != 0 &&
           (task == MOVE_TASK_DISCARD || task == MOVE_TASK_UNDO);
}

static int run(enum move_task task, const struct options *options, struct site *sites, size_t count,
               struct err *err)
{
    if (task >= MOVE_TASK_SEND_ROUND && task != MOVE_TASK_DIGEST && !move_task_is_of_point(task) &&
        options->mirror_id == 0)
        return err_set(err, -EINVAL, "the task needs a mirror");
    if (ends_mirror(task, &sites[0]) && slots_delete(sites, count, err) < 0)
        return -EIO;
    switch (task) {
    case MOVE_TASK_CHECK_SOURCE: return rsync_check(err) ?: check_source(sites, count, err);
    case MOVE_TASK_CHECK_TARGET:
        return rsync_check(err) ?: options->forces ? 0 : for_each(site_check_target, sites, count, err);
    case MOVE_TASK_SEND: return transfer_send(sites, count, false, err);
    case MOVE_TASK_SEND_REST: return transfer_send(sites, count, true, err);
    case MOVE_TASK_RECEIVE: return transfer_receive(sites, count, err);
    case MOVE_TASK_INSTALL: return install(sites, count, options->mirror_id != 0, err);
    case MOVE_TASK_RETIRE: return for_each(site_retire, sites, count, err);
    case MOVE_TASK_DISCARD: return for_each(site_discard, sites, count, err);
    case MOVE_TASK_UNDO: return for_each(site_undo, sites, count, err);
    case MOVE_TASK_PURGE: return purge(options, sites, count, err);
    case MOVE_TASK_SEND_ROUND: return round_send(sites, count, options->forces, err);
    case MOVE_TASK_RECEIVE_ROUND: return round_receive(sites, count, options->tag, options->forces, err);
    case MOVE_TASK_LOOK: return round_describe_copy(sites, count, options->forces, err);
    case MOVE_TASK_TAKE_OVER: return take_over(sites, count, err);
    case MOVE_TASK_BECOME_MIRROR: return slots_adopt(sites, count, err);
    case MOVE_TASK_EXAMINE: return examine(sites, count, options->generation, err);
    case MOVE_TASK_DIGEST: return digest(sites, count, err);
    case MOVE_TASK_TRIM: return slots_trim(sites, count, err);
    case MOVE_TASK_COPY_POINT: return point_copy(sites, count, err);
    case MOVE_TASK_FINISH_POINT: return point_finish(sites, count, err);
    case MOVE_TASK_SYNC_POINT: return for_each(point_sync, sites, count, err);
    case MOVE_TASK_CHECK_POINT: return for_each(point_check, sites, count, err);
    case MOVE_TASK_EXCHANGE_POINT: return point_exchange(sites, count, options->forces, err);
    case MOVE_TASK_DROP_POINT: return for_each(point_drop, sites, count, err);
    default: return err_set(err, -EINVAL, "this version does not know the task");
    }
}

static int run_command(int argc, char **argv)
{
    _cleanup_(options_done) struct options options = {0};
    const size_t count = options_read(&options, argc, argv) && argc - optind > FIRST_NAME
                             ? (size_t)(argc - optind - FIRST_NAME)
                             : 0;
    char *const *const words = argv + optind;
    _cleanup_(freep) struct site *sites = xcalloc(count, sizeof *sites);
    _cleanup_(strlist_done) struct strlist mountpoints = {0};
    uint64_t task, id, required;
    struct err err = {0};
    int r = 0;

    if (count == 0 || parse_uint64(words[0], 0, MOVE_TASK_COUNT, &task) < 0 ||
        parse_uint64(words[1], 0, UINT64_MAX, &id) < 0 || parse_uint64(words[2], 0, count, &required) < 0) {
        (void)fprintf(stderr, "usage: %s TASK MOVE-ID REQUIRED-COUNT [OPTION...] -- NAME...\n", argv[0]);
        return 2;
    }
    for (size_t i = 0; i < count; i++) {
        sites[i] =
            (struct site){words[FIRST_NAME + i], id, i < required, options.refuses_setuid, .parent = -1};
        sites[i].units = &options.units;
        sites[i].mirror_id = options.mirror_id;
        sites[i].needs_both_slots = options.needs_both_slots;
        sites[i].home_lacks_data = strlist_has(&options.lacking, sites[i].name);
        if (!state_directory_is_valid(sites[i].name))
            r = err_set(&err, -EINVAL, "\"%.64s\" is not a state directory", sites[i].name);
    }
    if (r >= 0 && !(task == MOVE_TASK_CHECK_TARGET && options.forces)) /* That task looks at no data. */
        site_ask_mountpoints(sites, count, &mountpoints);
    for (size_t i = 0; i < count && mountpoints.count > 0; i++)
        sites[i].mountpoints = &mountpoints;
    if (r >= 0)
        r = needs_check(&options.needs, &err) ?: run((enum move_task)task, &options, sites, count, &err);
    if (r < 0)
        (void)fprintf(stderr, "%s\n", err_text(&err, r));
    for (size_t i = 0; i < count; i++)
        site_done(&sites[i]);
    return r < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    const char *mode = argc == 3 ? argv[1] : "";
    struct err err = {0};
    struct rlimit files;
    int r = 0;

    (void)signal(SIGPIPE, SIG_IGN);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) /* For deep trees, and many tasks. */
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    disk_claims_use(DISK_CLAIMS_DIRECTORY);
    if (streq(mode, LAUNCHER_OPTION))
        r = launcher_serve(argv, run_command, &err);
    else if (streq(mode, WATCHER_OPTION))
        r = watcher_run(argv[0], argv[2], &err);
    else if (streq(mode, WATCHER_END_OPTION))
        r = watcher_end(argv[2], &err);
    else
        return run_command(argc, argv);
    if (r < 0)
        (void)fprintf(stderr, "%s\n", err_text(&err, r));
    return r < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
