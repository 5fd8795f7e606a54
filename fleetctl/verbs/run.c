/* SPDX-License-Identifier: Apache-2.0 */
/* run: a command as a transient unit on a machine of the cluster, as systemd-run(1) does on one machine. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/check.h"
#include "fleetctl/run/follow.h"
#include "fleetctl/run/unit.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/wait.h"
#include "units/name.h"
#include "units/requirements.h"

#define BEGIN_MS 10000 /* Without --wait: for the machine that gets the command. */

struct run {
    struct ctl *ctl;
    char *unit;  /* "run-1a2b3c4d.service", or the template "run-1a2b3c4d@.service". */
    char *label; /* "run-1a2b3c4d" */
    struct strlist jobs;
    struct unit_file *file;
    struct run_launch launch;
};

static void run_done(struct run *run)
{
    free(run->unit);
    free(run->label);
    strlist_done(&run->jobs);
    unit_file_free(run->file);
}

/* ---- the command line ---- */

static int refuse(const char *why)
{
    print_error("%s", why);
    return CTL_EXIT_USAGE;
}

static int check_options(const struct ctl_options *o, size_t word_count)
{
    const struct run_options *run = &o->run;
    const bool times = run->times != -1, parallel = run->parallel != -1;

    if (o->units.count > 1)
        return refuse("--unit can be given only once");
    if (word_count == 0 && (!run->wait || o->units.count == 0))
        return refuse("No command given (usage: fleetctl run [OPTION...] COMMAND [ARGUMENT...])");
    if (run->wait && o->no_block)
        return refuse("--wait cannot be used with --no-block");
    if (times && (run->times < 1 || run->times > REPLICAS_MAX)) {
        print_error("--times must be between 1 and %d", REPLICAS_MAX);
        return CTL_EXIT_USAGE;
    }
    if (parallel && (!times || run->parallel < 1))
        return refuse(times ? "--parallel must be at least 1" : "--parallel needs --times");
    return CTL_EXIT_DONE;
}

/* The unit, or the instances of a template. */
static void add_jobs(struct run *run, int times)
{
    const size_t stem_size = strlen(run->unit) - strlen(".service");

    for (int i = 1; i <= times; i++)
        strlist_take(&run->jobs, xasprintf("%.*s%d.service", (int)stem_size, run->unit, i));
    if (times <= 0)
        strlist_add(&run->jobs, run->unit);
}

/* Names the unit as --unit says, or at random, and the jobs. The label is always a new one, so that no older
 * output is taken for this run's. */
static int choose_names(struct run *run, struct err *err)
{
    const struct ctl_options *o = &run->ctl->options;
    const char *given = o->units.count > 0 ? o->units.items[0] : NULL;
    _cleanup_(freep) char *stem = NULL;
    uint32_t random;
    int r;

    if (getrandom(&random, sizeof random, 0) != sizeof random)
        return err_set(err, -errno, "cannot get random numbers: %s", strerror(errno));
    stem =
        given == NULL
            ? xasprintf("run-%08x", random)
            : xstrndup(given, strlen(given) - (str_has_suffix(given, ".service") ? strlen(".service") : 0));
    run->label = given == NULL ? xstrdup(stem) : xasprintf("%s-%08x", stem, random);
    run->unit = xasprintf("%s%s.service", stem, run_unit_is_array(o) ? "@" : "");
    r = unit_name_check_stored(run->unit, err);
    add_jobs(run, o->run.times);
    return r < 0 ? err_prefix(err, r, "--unit=%s", given) : 0;
}

static int read_machine(struct ctl *ctl, json_t *ids)
{
    char *words[] = {ctl->options.machine};

    if (ctl->options.machine == NULL)
        return CTL_EXIT_DONE;
    return machine_read_ids(ctl, &(struct strlist){.items = words, .count = 1}, ids);
}

/* Whether standard input has something for the command: it is no terminal, and not /dev/null. */
static bool has_input(const struct ctl_options *o)
{
    struct stat input, null;

    for (size_t i = 0; i < o->properties.count; i++)
        if (str_has_prefix(o->properties.items[i], "StandardInput"))
            return false;
    return !isatty(STDIN_FILENO) && fstat(STDIN_FILENO, &input) == 0 &&
           !(S_ISCHR(input.st_mode) && stat("/dev/null", &null) == 0 && input.st_rdev == null.st_rdev);
}

/* Whether a value comes from the user, and may be wrong. */
static bool has_values(const struct ctl_options *o)
{
    const struct run_options *run = &o->run;

    return o->properties.count > 0 || run->environment.count > 0 || run->uid != NULL || run->gid != NULL ||
           run->nice != NULL || run->slice != NULL || run->working_directory != NULL;
}

static int make_unit(struct run *run, const struct strlist *command, const char *machine_id, struct err *err)
{
    _cleanup_(freep) char *input = NULL;
    struct run_unit unit = {.options = &run->ctl->options, .command = command, .machine_id = machine_id};
    int r = choose_names(run, err);

    unit.unit = run->unit;
    unit.label = run->label;
    /* A mistake is reported before it reads anything. */
    if (r == 0)
        r = run_unit_new(&unit, &run->file, err);
    if (r == 0 && has_values(unit.options))
        r = run_check(run->file, err);
    if (r < 0 || !has_input(unit.options))
        return r;
    unit_file_free(TAKE_PTR(run->file));
    r = run_unit_read_input(STDIN_FILENO, &input, err);
    unit.input = input;
    return r < 0 ? r : run_unit_new(&unit, &run->file, err);
}

/* ---- the cluster ---- */

/* The last value of an option of a stored unit; "": there is none. */
static const char *stored_option(const json_t *unit, const char *name)
{
    const char *value = "";
    const json_t *option;
    size_t i;

    json_array_foreach (json_object_get(unit, "options"), i, option) {
        if (streq(ctl_api_text(option, "name"), name))
            value = ctl_api_text(option, "value");
    }
    return value;
}

/* Reads what "run" has stored before. */
static int find_earlier(struct run *run, struct err *err)
{
    const char *given = run->ctl->options.units.items[0];
    const size_t size = strlen(given) - (str_has_suffix(given, ".service") ? strlen(".service") : 0);
    _cleanup_(json_decrefp) json_t *unit = NULL;
    int r;

    run->unit = xasprintf("%.*s.service", (int)size, given);
    r = ctl_api_get(run->ctl->api, "units", run->unit, &unit, err);
    if (r == -ENOENT && strchr(given, '@') == NULL) { /* It may be an array. */
        free(run->unit);
        run->unit = xasprintf("%.*s@.service", (int)size, given);
        r = ctl_api_get(run->ctl->api, "units", run->unit, &unit, err);
    }
    if (r < 0)
        return err_prefix(err, r, "%s", given);
    run->label = xstrdup(stored_option(unit, "SyslogIdentifier"));
    if (run->label[0] == '\0')
        return err_set(err, -EINVAL, "%s was not created by \"fleetctl run\"", run->unit);
    snprintf(run->launch.hash, sizeof run->launch.hash, "%s", ctl_api_text(unit, "hash"));
    add_jobs(run, atoi(stored_option(unit, "Replicas")));
    run->ctl->options.run.keep =
        run->ctl->options.run.keep || stored_option(unit, "RemoveAfterSec")[0] == '\0';
    return 0;
}

static int create(struct run *run, json_t *generations, struct err *err)
{
    _cleanup_(json_decrefp) json_t *changes =
        json_pack("[{s:s, s:s, s:b, s:o}]", "name", run->unit, "desiredState", "launched", "ifAbsent", 1,
                  "options", cluster_units_write_options(run->file));
    _cleanup_(json_decrefp) json_t *replies = json_array();
    struct change_request c = {.units = changes, .replies = replies};
    const int r = change_send(run->ctl->api, &c, err);

    if (ctl_api_is_unanswered(r))
        return err_prefix(err, r, "if the request arrived, the command runs as unit %s", run->unit);
    change_collect(replies, "generation", generations);
    snprintf(run->launch.hash, sizeof run->launch.hash, "%s",
             ctl_api_text(json_array_get(replies, 0), "hash"));
    run->launch.version = c.version;
    return r;
}

/* Removes the unit, and does not wait until the machines have. If that fails, RemoveAfterSec= removes it. A
 * unit that another user has replaced or started again stays. */
static void remove_unit(const struct run *run)
{
    _cleanup_(json_decrefp)
        json_t *changes = json_pack("[{s:s, s:b, s:s, s:I}]", "name", run->unit, "destroy", 1, "ifHash",
                                    run->launch.hash, "ifLaunchedBy", run->launch.version),
               *generations = json_object();
    struct err err = {0};

    change_post(run->ctl->api, changes, generations, &err);
}

static int wait_for_end(const struct run *run)
{
    const struct run_follow follow = {
        .ctl = run->ctl, .unit = run->unit, .label = run->label, .jobs = &run->jobs, .launch = &run->launch};
    bool ended;
    int code = run_follow(&follow, &ended);

    if (ended && !run->ctl->options.run.keep)
        remove_unit(run);
    return code;
}

/* Without --wait: says where the command runs, or why it does not run yet. Of an array, its first job. */
static int say_begun(const struct run *run, const json_t *generations)
{
    _cleanup_(json_decrefp)
        json_t *body = json_pack("{s:[s], s:s, s:i, s:O}", "units", run->jobs.items[0], "until", "placed",
                                 "timeoutMs", BEGIN_MS, "generations", generations),
               *reply = NULL;
    struct err err = {0};
    const json_t *unit;

    if (ctl_api_call(run->ctl->api, "POST", "wait", body, BEGIN_MS, &reply, &err) < 0)
        return CTL_EXIT_DONE; /* It is stored, and will run. */
    unit = json_array_get(json_object_get(reply, "units"), 0);
    if (unit != NULL && ctl_api_text(unit, "machineID")[0] == '\0')
        print_error("Waiting for a machine: %s", ctl_api_text(unit, "reason"));
    return CTL_EXIT_DONE;
}

int verb_run_command(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(run_done) struct run run = {.ctl = ctl};
    _cleanup_(json_decrefp) json_t *generations = json_object(), *ids = json_array();
    struct ctl_options *o = &ctl->options;
    const int failed = o->run.wait || o->run.pipe ? RUN_EXIT_FAILED : CTL_EXIT_FAILED;
    struct err err = {0};
    int code, r;

    o->run.wait = o->run.wait || o->run.pipe;
    code = check_options(o, args->count);
    if (code == CTL_EXIT_DONE && read_machine(ctl, ids) != CTL_EXIT_DONE)
        code = failed;
    if (code != CTL_EXIT_DONE)
        return code;
    if (args->count == 0) {
        r = find_earlier(&run, &err);
    } else {
        r = make_unit(&run, args, json_string_value(json_array_get(ids, 0)), &err);
        if (r == 0)
            r = create(&run, generations, &err);
    }
    if (r < 0) {
        ctl_fail(&err, r, "Error running the command");
        return failed;
    }
    if (!o->quiet)
        print_error("Running as unit: %s", run.unit);
    if (o->run.wait)
        return wait_for_end(&run);
    return o->no_block ? CTL_EXIT_DONE : say_begun(&run, generations);
}
