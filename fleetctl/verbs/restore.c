/* SPDX-License-Identifier: Apache-2.0 */
/* restore and list-backups run the programs with these names of the add-on backup, which do the work. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/addons/job.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/verbs.h"

#define MODEL           "backup-data.service"
#define EXIT_NO_PROGRAM 127 /* As in shells. */

/* ---- restore ---- */

int verb_restore(struct ctl *ctl, const struct strlist *args)
{
    struct ctl_options *o = &ctl->options;
    _cleanup_(strlist_done) struct strlist command = {0};
    _cleanup_(json_decrefp) json_t *model = NULL;
    _cleanup_(closep) int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    struct err err = {0};
    int r;

    if (args->count == 0 && !o->restore.lost && o->restore.databases.count == 0)
        return ctl_usage("Name what to restore: UNIT, APPLICATION/, --database=NAME or --lost");
    r = ctl_api_get(ctl->api, "units", MODEL, &model, &err);
    if (r == -ENOENT)
        return ctl_error("restore needs the add-on backup, which this cluster lacks (fleetctl add backup). "
                         "A file of \"fleetctl backup\" is for \"fleetd --restore FILE\".");
    strlist_add(&command, "restore");
    ctl_options_pass(o, OPTIONS_RESTORE, &command);
    for (size_t i = 0; i < args->count; i++)
        strlist_add(&command, args->items[i]);
    strlist_done(&o->machines); /* --machine is the place of the data, not of the program. */
    if (r >= 0)
        r = addon_job_choose_machine(ctl, &o->machines, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error starting the restore");
    if (!o->dry_run)
        o->run.farewell = "A restore that has begun goes on. To see it: fleetctl list-notices";
    o->run.like = xstrdup(MODEL);
    o->quiet = true;
    dup2(nothing, STDIN_FILENO); /* The pipe would consume the input of a calling script. */
    return verb_run_command(ctl, &command);
}

/* ---- list-backups ---- */

static char *cell_data(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    JSON_FOREACH (name, json_object_get(entity, "directories"))
        strlist_add(&names, json_string_value(name) ?: "");
    if (ctl_api_text(entity, "database")[0] != '\0')
        strlist_take(&names, xasprintf("database:%s", ctl_api_text(entity, "database")));
    return strlist_join(&names, ",");
}

static char *cell_cluster(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(ctl_api_flag(entity, "ownCluster") ? "" : ctl_api_text(entity, "clusterID"));
}

static const struct listing_field fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"snapshot", CELL_TEXT, .key = "snapshot"},
    {"time", CELL_TIME, .key = "time"},
    {"data", .compute = cell_data},
    {"cluster", .compute = cell_cluster, .remark = "only if another one has saved it"},
};

const struct listing backups_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "unit,snapshot,time,data,cluster",
};

/* Returns the exit status of the add-on's program, and its output in *ret if that is JSON. */
static int read_backups(struct ctl *ctl, json_t **ret)
{
    _cleanup_(closep) int output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0),
                          file = memfd_create("backups", MFD_CLOEXEC);
    _cleanup_(strlist_done) struct strlist machines = {0};
    char *program = (char *)"list-backups";
    struct err err = {0};
    const int r = addon_job_choose_machine(ctl, &machines, &err);
    int code;

    if (r < 0)
        return ctl_fail(&err, r, "Error listing the backups");
    if (output < 0 || file < 0 || dup2(file, STDOUT_FILENO) < 0)
        return ctl_error("Error listing the backups: cannot create a file in memory: %s", strerror(errno));
    code = addon_job_run(ctl, (struct run_options){.like = (char *)MODEL}, &machines,
                         &(struct strlist){.items = &program, .count = 1});
    fflush(stdout);
    dup2(output, STDOUT_FILENO);
    *ret = lseek(file, 0, SEEK_SET) == 0 ? json_loadfd(file, 0, NULL) : NULL;
    return code;
}

static void warn_of_unsaved(const struct ctl *ctl, char *arg, const json_t *backups)
{
    JSON_FOREACH (backup, backups)
        if (cluster_units_matches(&(struct strlist){.items = &arg, .count = 1},
                                  ctl_api_text(backup, "name")) ||
            application_has(ctl, arg, ctl_api_text(backup, "name")))
            return;
    print_warning(
        "the repository has no snapshot of %s; fleetctl list-data names the units that a backup saves", arg);
}

int verb_list_backups(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *model = NULL, *all = NULL, *shown = json_array();
    struct err err = {0};
    int r, code = listing_check(ctl, &backups_listing);

    if (code != CTL_EXIT_DONE)
        return code;
    r = ctl_api_get(ctl->api, "units", MODEL, &model, &err);
    if (r == -ENOENT)
        return ctl_error(
            "list-backups needs the add-on backup, which this cluster lacks (fleetctl add backup)");
    if (r < 0)
        return ctl_fail(&err, r, "Error listing the backups");
    code = read_backups(ctl, &all);
    if (code == EXIT_NO_PROGRAM)
        return ctl_error("The add-on backup is too old for this list: run fleetctl apply backup/ with "
                         "fleetctl 3.3.0 or newer");
    if (code != CTL_EXIT_DONE)
        return code == CTL_EXIT_INTERRUPTED ? code : CTL_EXIT_FAILED;
    if (!json_is_array(all))
        return ctl_error("Error listing the backups: the add-on has printed no list");
    JSON_FOREACH (backup, all)
        if (listing_selects_unit(ctl, args, backup))
            json_array_append(shown, backup);
    code = listing_print(ctl, &backups_listing, shown);
    fflush(stdout);
    for (size_t i = 0; i < args->count; i++)
        warn_of_unsaved(ctl, args->items[i], shown);
    return code;
}
