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
#include "base/hex.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/check.h"
#include "fleetctl/run/container.h"
#include "fleetctl/run/follow.h"
#include "fleetctl/run/machines.h"
#include "fleetctl/run/model.h"
#include "fleetctl/run/unit.h"
#include "fleetctl/streams/exec.h"
#include "fleetctl/verbs.h"
#include "protocol/console.h"
#include "protocol/pipe.h"
#include "units/name.h"
#include "units/requirements.h"

#define BEGIN_MS       10000 /* Without --wait: for the machine that gets the command. */
#define LEVEL_PIPES    8     /* The feature level at which all machines have the relay. */
#define LEVEL_STREAMS  12
#define LEVEL_CONSOLES 15

struct run {
    struct ctl *ctl;
    char *unit;  /* "run-1a2b3c4d.service", or the template "run-1a2b3c4d@.service". */
    char *label; /* "run-1a2b3c4d" */
    struct strlist jobs;
    struct unit_file *file;
    struct run_launch launch;
    bool per_machine;           /* See machines.h. */
    size_t missed;              /* Machines that --all leaves out only because they do not respond. */
    char pipe_id[PIPE_ID_SIZE]; /* "": the output goes through the journal. */
    bool has_streams;
    struct run_model model;   /* Of --like. */
    bool has_default_streams; /* --like implies --pipe, or a terminal. */
    bool is_console;          /* The job waits, and the command is run as by "exec". */
};

static void run_done(struct run *run)
{
    free(run->unit);
    free(run->label);
    strlist_done(&run->jobs);
    unit_file_free(run->file);
    run_model_done(&run->model);
}

/* ---- the command line ---- */

/* Whether the user waits for a command that was started earlier. */
static bool attaches(const struct ctl_options *o, size_t word_count)
{
    return word_count == 0 && o->run.wait && o->units.count > 0;
}

static int check_options(const struct run *self, size_t word_count)
{
    const struct ctl_options *o = &self->ctl->options;
    const struct run_options *run = &o->run;
    const bool times = run->times != -1, parallel = run->parallel != -1,
               per_machine = run_unit_is_per_machine(o);

    if (o->units.count > 1)
        return ctl_usage("--unit can be given only once");
    if (word_count == 0 && run->like == NULL && !attaches(o, word_count))
        return ctl_usage("No command given (usage: fleetctl run [OPTION...] COMMAND [ARGUMENT...])");
    if (run->like == NULL && (o->tty || run->entrypoint != NULL))
        return ctl_usage("--%s needs --like=CONTAINER", o->tty ? "tty" : "entrypoint");
    if (o->tty && !self->has_default_streams)
        return ctl_usage("--tty cannot be used with --wait, --pipe, --no-block, --times or several machines");
    if (run->wait && o->no_block)
        return ctl_usage("--wait cannot be used with --no-block");
    if (times && (run->times < 1 || run->times > REPLICAS_MAX))
        return ctl_usage("--times must be between 1 and %d", REPLICAS_MAX);
    if (parallel && !times && !per_machine)
        return ctl_usage("--parallel needs --times, --all or several --machine options");
    if (parallel && run->parallel < 1)
        return ctl_usage("--parallel must be at least 1");
    if (o->all && o->machines.count > 0)
        return ctl_usage("--all cannot be used with --machine");
    if (per_machine && times)
        return ctl_usage("--times cannot be used with --all or several --machine options");
    if (per_machine && run->pipe)
        return ctl_usage(
            "--pipe connects to one command, and cannot be used with --all or several --machine options");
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
    run->unit = xasprintf("%s%s.service", stem, run_unit_is_array(o) || run->per_machine ? "@" : "");
    r = unit_name_check_stored(run->unit, err);
    if (!run->per_machine)
        add_jobs(run, o->run.times);
    return r < 0 ? err_prefix(err, r, "--unit=%s", given) : 0;
}

/* One job for each of the machines in 'ids'; for --all, for each machine that fits. */
static int add_machine_jobs(struct run *run, json_t *ids, struct err *err)
{
    const int stem_size = (int)(strlen(run->unit) - strlen(".service"));
    _cleanup_(freep) char *probe = xasprintf("%s.service", run->label);
    const int r =
        run->ctl->options.all ? run_machines_choose(run->ctl, probe, run->file, ids, &run->missed, err) : 0;

    JSON_FOREACH (id, ids)
        strlist_take(&run->jobs, xasprintf("%.*s%s.service", stem_size, run->unit, json_string_value(id)));
    return r;
}

/* Whether standard input has something for the command: it is no terminal, and not /dev/null. */
static bool has_input(const struct ctl_options *o)
{
    struct stat input, null;

    for (size_t i = 0; i < o->properties.count; i++)
        if (str_has_prefix(run_unit_property_name(o->properties.items[i]), "StandardInput"))
            return false;
    return !isatty(STDIN_FILENO) && fstat(STDIN_FILENO, &input) == 0 &&
           !(S_ISCHR(input.st_mode) && stat("/dev/null", &null) == 0 && input.st_rdev == null.st_rdev);
}

/* Whether a value for systemd comes from the user, and may be wrong. */
static bool has_values(const struct ctl_options *o)
{
    const struct run_options *run = &o->run;

    for (size_t i = 0; i < o->properties.count; i++)
        if (!str_has_prefix(o->properties.items[i], "X-Fleet."))
            return true;
    return run->environment.count > 0 || run->uid != NULL || run->gid != NULL || run->nice != NULL ||
           run->slice != NULL || run->working_directory != NULL;
}

/* Says, also with --quiet, that --pipe works like --wait. */
static void warn_of_journal(const char *why, bool stores_input)
{
    if (!isatty(STDOUT_FILENO))
        print_warning("%s: the output goes through the journal, which drops empty lines and trailing "
                      "blanks, and mixes in standard error",
                      why);
    if (stores_input)
        print_warning("%s: the input is stored in the unit file, which other users can read", why);
}

/* Gives the job a relay, if that is possible. Returns 0 and why it is not, or fails like ctl_api_call(). */
static int choose_pipe(struct run *run, const char **ret_why_not, struct err *err)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    uint8_t random[PIPE_ID_BYTES];
    int r;

    if (run_unit_is_array(&run->ctl->options)) {
        *ret_why_not = "--pipe cannot pass bytes with --times";
        return 0;
    }
    r = ctl_api_call(run->ctl->api, "GET", "level", NULL, 0, &level, err);
    if (r < 0 && r != -ENOENT)
        return r;
    if (ctl_api_number(level, "level") < LEVEL_PIPES) {
        *ret_why_not = "--pipe needs fleet 2.8.0 on all machines";
        return 0;
    }
    if (getrandom(random, sizeof random, 0) != sizeof random)
        return err_set(err, -errno, "cannot get random numbers: %s", strerror(errno));
    id_to_hex(random, sizeof random, run->pipe_id);
    run->has_streams = ctl_api_number(level, "level") >= LEVEL_STREAMS;
    return 0;
}

/* Returns 0 and why the container cannot have a terminal, or NULL if it can. Fails like ctl_api_call(). */
static int find_console_obstacle(struct run *run, const char **ret, struct err *err)
{
    json_int_t level;
    const int r = apply_request_read_level(run->ctl, &level, err);

    if (r == 0 && level < LEVEL_CONSOLES)
        *ret =
            "--tty needs fleet 3.3.0 or newer on all machines (fleetctl list-machines shows the older ones)";
    if (!run_container_can_wait(run->model.file))
        *ret = "--tty needs a container with its own process namespace: use --pipe, or fleetctl exec";
    return r;
}

/* As with "docker compose run", a container gets a terminal if the user has one, and has not chosen. */
static int choose_console(struct run *run, struct err *err)
{
    struct ctl_options *o = &run->ctl->options;
    const bool is_implied = run->has_default_streams && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    const char *obstacle = NULL;
    int r;

    if (!o->tty && !is_implied)
        return 0;
    r = find_console_obstacle(run, &obstacle, err);
    if (r == 0 && obstacle != NULL && o->tty)
        return err_set(err, -EINVAL, "%s", obstacle);
    run->is_console = obstacle == NULL;
    o->run.pipe = !run->is_console;
    return r;
}

static int read_model(struct run *run, const struct strlist *command, struct err *err)
{
    const struct ctl_options *o = &run->ctl->options;
    const int r = run_model_read(run->ctl, o->run.like, &run->model, err);

    if (r < 0 || run_model_is_container(&run->model))
        return r ?: choose_console(run, err);
    if (o->tty || o->run.entrypoint != NULL)
        return err_set(err, -EINVAL, "%s is no container, so --%s cannot be used", run->model.name,
                       o->tty ? "tty" : "entrypoint");
    if (command->count == 0)
        return err_set(err, -EINVAL, "%s is no container, so --like needs a command", run->model.name);
    return 0;
}

static int make_unit(struct run *run, const struct strlist *command, const char *machine_id, struct err *err)
{
    _cleanup_(freep) char *input = NULL;
    struct run_unit unit = {.options = &run->ctl->options, .command = command, .machine_id = machine_id};
    const char *why_no_pipe = NULL;
    int r = choose_names(run, err);

    if (r == 0 && unit.options->run.like != NULL)
        r = read_model(run, command, err);
    if (r == 0 && unit.options->run.pipe)
        r = choose_pipe(run, &why_no_pipe, err);
    unit.model = run->model.file != NULL ? &run->model : NULL;
    unit.is_console = run->is_console;
    unit.unit = run->unit;
    unit.label = run->label;
    unit.pipe_id = run->pipe_id[0] != '\0' ? run->pipe_id : NULL;
    unit.pipes_input = has_input(unit.options);
    /* A mistake is reported before it reads anything. */
    if (r == 0)
        r = run_unit_new(&unit, &run->file, err);
    if (r == 0 && has_values(unit.options))
        r = run_check(run->file, err);
    if (r == 0 && !unit.options->force && run_like_may_meet(run->file, &run->model))
        print_warning(
            "%s is %s, and its next start may open its volumes beside the command; to prevent that, first "
            "stop it and any timer of it",
            run->model.name, run->model.activity == MODEL_CRASHING ? "crashing" : "waiting");
    if (r == 0 && unit.pipe_id == NULL && !run->is_console && has_input(unit.options))
        r = run_unit_read_input(STDIN_FILENO, &input, err);
    if (r == 0 && why_no_pipe != NULL)
        warn_of_journal(why_no_pipe, input != NULL);
    if (r < 0 || input == NULL)
        return r;
    unit_file_free(TAKE_PTR(run->file));
    unit.input = input;
    return run_unit_new(&unit, &run->file, err);
}

/* ---- the cluster ---- */

/* The last value of an option of a stored unit; "": there is none. */
static const char *stored_option(const json_t *unit, const char *name)
{
    const char *value = "";

    JSON_FOREACH (option, json_object_get(unit, "options")) {
        if (streq(ctl_api_text(option, "name"), name))
            value = ctl_api_text(option, "value");
    }
    return value;
}

/* Finds the jobs of an earlier command for several machines. *ret is one of them. */
static int find_machine_jobs(struct run *run, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *prefix = xstrndup(run->unit, strlen(run->unit) - strlen(".service"));
    _cleanup_(json_decrefp) json_t *units = NULL;
    const int r = ctl_read_all(run->ctl, "units", "units", false, &units, err);

    JSON_FOREACH (unit, units) {
        if (!str_has_prefix(ctl_api_text(unit, "name"), prefix) ||
            !streq(stored_option(unit, "MachineID"), "%i"))
            continue;
        if (!run->per_machine)
            *ret = json_incref(unit);
        run->per_machine = true;
        strlist_add(&run->jobs, ctl_api_text(unit, "name"));
    }
    return r < 0 ? r : run->per_machine ? 0 : err_set(err, -ENOENT, "unit does not exist");
}

/* Reads what "run" has stored before. */
static int find_earlier(struct run *run, struct err *err)
{
    const char *given = run->ctl->options.units.items[0];
    const size_t size = strlen(given) - (str_has_suffix(given, ".service") ? strlen(".service") : 0);
    _cleanup_(json_decrefp) json_t *unit = NULL;
    int r;

    run->per_machine = false;
    run->unit = xasprintf("%.*s.service", (int)size, given);
    r = ctl_api_get(run->ctl->api, "units", run->unit, &unit, err);
    if (r == -ENOENT && strchr(given, '@') == NULL) { /* It may be an array. */
        free(run->unit);
        run->unit = xasprintf("%.*s@.service", (int)size, given);
        r = ctl_api_get(run->ctl->api, "units", run->unit, &unit, err);
    }
    if (r == -ENOENT && str_has_suffix(run->unit, "@.service"))
        r = find_machine_jobs(run, &unit, err);
    if (r < 0)
        return err_prefix(err, r, "%s", given);
    if (str_has_prefix(stored_option(unit, "StandardError"), "file:" PIPE_DIRECTORY "/"))
        return err_set(err, -EINVAL, "%s was started with --pipe: only that fleetctl gets its output",
                       run->unit);
    if (stored_option(unit, "LogNamespace")[0] != '\0')
        return err_set(err, -EINVAL, "%s has LogNamespace=: --wait cannot read its output", run->unit);
    if (run->ctl->options.run.pipe)
        warn_of_journal("the command was started without --pipe", false);
    run->label = xstrdup(stored_option(unit, "SyslogIdentifier"));
    if (run->label[0] == '\0')
        return err_set(err, -EINVAL, "%s was not created by \"fleetctl run\"", run->unit);
    snprintf(run->launch.hash, sizeof run->launch.hash, "%s", ctl_api_text(unit, "hash"));
    if (!run->per_machine)
        add_jobs(run, atoi(stored_option(unit, "Replicas")));
    run->ctl->options.run.keep =
        run->ctl->options.run.keep || stored_option(unit, "RemoveAfterSec")[0] == '\0';
    return 0;
}

/* The units that are stored for the command. */
static struct strlist stored_names(struct run *run)
{
    return run->per_machine ? run->jobs : (struct strlist){.items = &run->unit, .count = 1};
}

static json_t *new_units(struct run *run)
{
    _cleanup_(json_decrefp) json_t *options = cluster_units_write_options(run->file);
    const struct strlist names = stored_names(run);
    json_t *changes = json_array();

    for (size_t i = 0; i < names.count; i++)
        json_array_append_new(changes,
                              json_pack("{s:s, s:s, s:b, s:O}", "name", names.items[i], "desiredState",
                                        "launched", "ifAbsent", 1, "options", options));
    return changes;
}

static int create(struct run *run, json_t *generations, struct err *err)
{
    _cleanup_(json_decrefp) json_t *changes = new_units(run), *replies = json_array();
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

/* Removes or only stops units, and does not wait until the machines have. A unit that another user has
 * replaced or started again stays. */
static int end_units(const struct run *run, char *const *names, size_t count, bool destroy)
{
    _cleanup_(json_decrefp) json_t *changes = json_array(), *generations = json_object();

    for (size_t i = 0; i < count; i++) {
        json_t *change = json_pack("{s:s, s:s, s:I}", "name", names[i], "ifHash", run->launch.hash,
                                   "ifLaunchedBy", run->launch.version);

        json_object_set_new(change, destroy ? "destroy" : "desiredState",
                            destroy ? json_true() : json_string("inactive"));
        json_array_append_new(changes, change);
    }
    return change_post(run->ctl->api, changes, generations, NULL);
}

/* If this fails, RemoveAfterSec= removes the units. */
static void clean_up(struct run *run, enum run_fate fate)
{
    const bool keep = run->ctl->options.run.keep;
    const struct strlist names = stored_names(run);
    int r;

    if (fate == RUN_GOES_ON || (fate == RUN_ENDED && keep))
        return;
    r = end_units(run, names.items, names.count, !keep);
    /* One unit that is gone fails the whole request. */
    for (size_t i = 0; i < names.count && names.count > 1 && (r == -ENOENT || r == -EEXIST); i++)
        end_units(run, &names.items[i], 1, !keep);
}

/* The job ends with the command, which runs once the job's first process waits. */
static int open_console(struct run *run)
{
    const struct run_follow follow = {.ctl = run->ctl,
                                      .unit = run->unit,
                                      .label = run->label,
                                      .jobs = &run->jobs,
                                      .launch = &run->launch,
                                      .is_console = true};
    const struct strlist command = {.items = (char *[]){CONSOLE_PROGRAM, CONSOLE_ENTER}, .count = 2};
    enum run_fate fate;
    int code = run_follow(&follow, &fate);

    if (fate == RUN_READY) {
        code = exec_on_terminal(run->ctl, run->unit, &command);
    } else if (code == CTL_EXIT_DONE) {
        print_error("The command has not run: its container has ended before the terminal was connected");
        code = RUN_EXIT_FAILED;
    }
    clean_up(run, fate);
    return code;
}

static int wait_for_end(struct run *run)
{
    struct ctl *ctl = run->ctl;
    _cleanup_(run_pipe_freep) struct run_pipe *pipe =
        run->pipe_id[0] != '\0' ? run_pipe_new(ctl->api, run->has_streams ? &ctl->options : NULL, run->unit,
                                               run->pipe_id, has_input(&ctl->options))
                                : NULL;
    const struct run_follow follow = {.ctl = ctl,
                                      .unit = run->unit,
                                      .label = run->label,
                                      .jobs = &run->jobs,
                                      .launch = &run->launch,
                                      .per_machine = run->per_machine,
                                      .pipe = pipe};
    enum run_fate fate;
    const int code = run_follow(&follow, &fate);
    bool is_closed;

    clean_up(run, fate); /* First, or the cluster would retry the job that the relay stops. */
    is_closed = pipe == NULL || run_pipe_close(pipe);
    if (fate == RUN_UNWANTED && ctl->options.run.farewell != NULL)
        print_error("%s", ctl->options.run.farewell);
    else if (pipe != NULL && fate == RUN_UNWANTED && (!is_closed || code != RUN_EXIT_UNREAD))
        print_error("The output is incomplete. %s, and does not run again.",
                    is_closed ? "The command is stopped"
                              : "If the command still runs, it is stopped within a few minutes");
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
    /* A job that has ended, or was removed since, has no machine either. */
    if (ctl_api_text(unit, "machineID")[0] == '\0' &&
        (streq(ctl_api_text(unit, "state"), "waiting") || streq(ctl_api_text(unit, "state"), "unplaced")) &&
        ctl_api_text(unit, "result")[0] == '\0')
        print_error("Waiting for a machine: %s", ctl_api_text(unit, "reason"));
    return CTL_EXIT_DONE;
}

/* 'ids' are the machines that the options name. */
static int launch(struct run *run, const struct strlist *command, json_t *ids, json_t *generations,
                  struct err *err)
{
    int r = make_unit(run, command, json_string_value(json_array_get(ids, 0)), err);

    if (r == 0 && run->per_machine)
        r = add_machine_jobs(run, ids, err);
    return r < 0 ? r : create(run, generations, err);
}

int verb_run_command(struct ctl *ctl, const struct strlist *args)
{
    struct ctl_options *o = &ctl->options;
    _cleanup_(run_done) struct run run = {.ctl = ctl, .per_machine = run_unit_is_per_machine(o)};
    _cleanup_(json_decrefp) json_t *generations = json_object(), *ids = json_array();
    struct err err = {0};
    int code, failed, r;

    run.has_default_streams = o->run.like != NULL && !o->run.wait && !o->run.pipe && !o->no_block &&
                              !run.per_machine && !run_unit_is_array(o);
    o->run.pipe = o->run.pipe || run.has_default_streams;
    o->run.wait = o->run.wait || o->run.pipe || (run.per_machine && !o->no_block);
    failed = o->run.wait ? RUN_EXIT_FAILED : CTL_EXIT_FAILED;
    code = check_options(&run, args->count);
    if (code != CTL_EXIT_DONE)
        return code;
    if (o->machines.count > 0 && machine_read_ids(ctl, &o->machines, ids) != CTL_EXIT_DONE)
        return failed;
    r = attaches(o, args->count) && !run.has_default_streams ? find_earlier(&run, &err)
                                                             : launch(&run, args, ids, generations, &err);
    if (r < 0) {
        ctl_fail(&err, r, "Error running the command");
        return failed;
    }
    if (!o->quiet)
        print_error("Running as unit: %s", run.unit);
    if (run.is_console)
        return open_console(&run);
    code = o->run.wait ? wait_for_end(&run) : o->no_block ? CTL_EXIT_DONE : say_begun(&run, generations);
    if (run.missed > 0)
        print_error("The command has not run on %zu unreachable machine%s", run.missed,
                    run.missed > 1 ? "s" : "");
    return code == CTL_EXIT_DONE && run.missed > 0 ? CTL_EXIT_FAILED : code;
}
