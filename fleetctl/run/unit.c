/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/unit.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/container.h"
#include "protocol/base64.h"
#include "protocol/pipe.h"
#include "units/dynamic_user.h"
#include "units/exec_line.h"
#include "units/options.h"
#include "units/quadlet/names.h"
#include "units/systemd_option.h"
#include "units/warnings.h"

/* A unit file has room for it as base64, and for 16 KiB of everything else. */
#define INPUT_MAX       ((UNIT_FILE_SIZE_MAX - 16 * 1024) / 4 * 3)
#define INPUT_NOTE_MS   2000 /* Then it says what it waits for. */
#define DESCRIPTION_MAX 200
#define KEPT            "1h" /* For the result, if nobody waits for it. */

/* ---- standard input ---- */

static void note_waiting(int fd)
{
    struct pollfd input = {.fd = fd, .events = POLLIN};

    if (poll(&input, 1, INPUT_NOTE_MS) == 0)
        print_error("Reading the command's standard input to its end (</dev/null if there is none)...");
}

int run_unit_read_input(int fd, char **ret, struct err *err)
{
    _cleanup_(freep) char *bytes = xmalloc(INPUT_MAX + 1);
    size_t size = 0;
    ssize_t r = 1;

    while (r != 0 && size <= INPUT_MAX) {
        note_waiting(fd);
        r = read(fd, bytes + size, INPUT_MAX + 1 - size);
        if (r < 0 && errno != EINTR)
            return err_set(err, -errno, "cannot read the standard input: %s", strerror(errno));
        size += r > 0 ? (size_t)r : 0;
    }
    if (size > INPUT_MAX)
        return err_set(err, -E2BIG,
                       "the standard input has more than %d KiB, the limit for a unit file. Use --pipe, or "
                       "put it where the machines can read it and add -p StandardInput=file:/PATH",
                       INPUT_MAX / 1024);
    *ret = size > 0 ? base64_from_bytes(bytes, size) : NULL;
    return 0;
}

/* ---- properties ---- */

/* What "run" decides itself, and how to say it otherwise. */
static const struct {
    const char *name, *value, *why; /* 'value' is allowed all the same. */
} own[] = {
    {"ExecStart", NULL, "give the command after the options"},
    {"Type", "oneshot",
     "a command that ends is Type=oneshot. For a service write a unit file: fleetctl start"},
    {"RunOnce", "yes", "the command is a job. For a service write a unit file: fleetctl start"},
    {"RuntimeMaxSec", "infinity",
     "it has no effect on a command, which is Type=oneshot. TimeoutStartSec= limits its time"},
    {"Replicas", NULL, "use --times to run the command several times"},
};

/* Whether somebody else has set the option already. */
static bool has_option(const struct unit_file *file, const char *name)
{
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].name, name))
            return true;
    return false;
}

static int refuse_unknown(const char *name, struct err *err)
{
    const char *ours = xfleet_resembles(name);
    _cleanup_(freep) char *theirs = ours == NULL ? systemd_option_resembles(name) : NULL;

    if (ours == NULL && theirs == NULL)
        return err_set(
            err, -EINVAL,
            "there is no property \"%s\" of services. If it is a new one, add its section, as in Service.%s",
            name, name);
    return err_set(err, -EINVAL, "there is no property \"%s\" (did you mean %s?)", name,
                   ours != NULL ? ours : theirs);
}

/* Why the property does not go with the other options of "run"; NULL: it does. */
static const char *conflict_of(const struct run_unit *run, const char *name, const char *value)
{
    const bool reads_journal = run->options->run.wait && run->pipe_id == NULL;

    for (size_t i = 0; i < ARRAY_SIZE(own); i++)
        if (streq(own[i].name, name) && (own[i].value == NULL || !streq(own[i].value, value)))
            return own[i].why;
    if (streq(name, "Global") && xfleet_is_true(value))
        return "use --all to run the command on every machine";
    if (run_unit_is_per_machine(run->options) && str_has_suffix(name, "MachineID"))
        return "use --machine, which may be repeated, to choose the machines";
    if (reads_journal &&
        (streq(name, "SyslogIdentifier") || (streq(name, "LogNamespace") && value[0] != '\0')))
        return "--wait would not find the command's output in the journal. Use --pipe";
    if (run->pipe_id != NULL && ((streq(name, "Restart") && !streq(value, "no")) ||
                                 (streq(name, "FailureLimitBurst") && !streq(value, "1"))))
        return "with --pipe the command runs only once, because its streams cannot be repeated. Use --wait";
    return NULL;
}

/* Returns the section in "Service.Name", and moves *name behind it; NULL: the name has none. */
static const char *take_section(const char **name)
{
    static const char *const sections[] = {"Unit", "Service", "Container", "X-Fleet"};

    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        const size_t size = strlen(sections[i]);

        if (str_has_prefix(*name, sections[i]) && (*name)[size] == '.') {
            *name += size + 1;
            return sections[i];
        }
    }
    return NULL;
}

const char *run_unit_property_name(const char *property)
{
    take_section(&property);
    return property;
}

static int add_property(struct unit_file *file, const struct run_unit *run, const char *property,
                        struct err *err)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-";
    const char *pair = property, *section = take_section(&pair);
    const size_t size = strcspn(pair, "=");
    _cleanup_(freep) char *name = xstrndup(pair, size);
    const char *value = pair + size + 1, *why;
    enum xfleet_option ours;

    if (size == 0 || pair[size] == '\0')
        return err_set(err, -EINVAL, "\"%s\" is not NAME=VALUE", property);
    if (strpbrk(property, "\r\n") != NULL)
        return err_set(err, -EINVAL, "%s has more than one line", name);
    if (strchr(name, '.') != NULL)
        return err_set(err, -EINVAL, "%s: the section must be Unit, Service or X-Fleet", property);
    if (section != NULL && streq(section, "Container") && quadlet_stored_name(file) == NULL)
        return err_set(err, -EINVAL, "%s: the section Container needs --like with a container", property);
    why = conflict_of(run, name, value);
    if (why != NULL)
        return err_set(err, -EINVAL, "%s: %s", property, why);
    if (section == NULL)
        section = xfleet_find(name, &ours) ? "X-Fleet" : systemd_option_section(name);
    if (section == NULL || name[strspn(name, letters)] != '\0')
        return refuse_unknown(name, err);
    unit_file_add(file, section, name, value);
    return 0;
}

/* ---- the unit ---- */

static void add_text(struct unit_file *file, const char *name, const char *value)
{
    _cleanup_(freep) char *escaped = value != NULL ? exec_line_escape(value, false) : NULL;

    if (value != NULL)
        unit_file_add(file, "Service", name, escaped);
}

/* Appends NAME=VALUE for each --setenv. */
static int read_variables(const struct strlist *given, struct strlist *ret, struct err *err)
{
    for (size_t i = 0; i < given->count; i++) {
        const char *text = given->items[i];
        const char *value = strchr(text, '=') == NULL ? getenv(text) : NULL;

        if (value == NULL && strchr(text, '=') == NULL)
            return err_set(err, -EINVAL, "--setenv=%s: the variable is not set here; add =VALUE", text);
        strlist_take(ret, value != NULL ? xasprintf("%s=%s", text, value) : xstrdup(text));
    }
    return 0;
}

static bool is_container(const struct run_unit *run)
{
    return run->model != NULL && run_model_is_container(run->model);
}

/* The command as for a shell, unless --description is given. */
static void add_description(struct unit_file *file, const struct run_unit *run)
{
    const struct run_options *o = &run->options->run;
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(freep) char *plain = NULL, *escaped = NULL;

    for (size_t i = 0; i < run->command->count && o->description == NULL; i++) {
        _cleanup_(freep) char *word = ssh_quote(run->command->items[i]);

        strbuf_addf(&text, "%s%s", i > 0 ? " " : "", word);
    }
    if (run->command->count == 0)
        strbuf_addf(&text, "The command of %s", run->model->name);
    plain = utf8_plain(o->description != NULL ? o->description : text.text, DESCRIPTION_MAX);
    escaped = exec_line_escape(plain, run_unit_is_array(run->options));
    /* A backslash at the end would join the next line. */
    while (str_has_suffix(escaped, "\\"))
        escaped[strlen(escaped) - 1] = '\0';
    unit_file_add(file, "Unit", "Description", escaped);
}

/* systemd looks up a name without a slash on the machine. A path is meant from here. */
static int add_command(struct unit_file *file, const struct run_unit *run, struct err *err)
{
    struct strlist command = *run->command;
    _cleanup_(freep) char **words = xmemdup(command.items, command.count * sizeof *words), *here = NULL,
                          *path = NULL, *line = NULL;
    _cleanup_(strlist_done) struct strlist by_env = {0};
    int r;

    command.items = words;
    if (words[0][0] != '/' && strchr(words[0], '/') != NULL) {
        here = getcwd(NULL, 0);
        if (here == NULL)
            return err_set(err, -errno, "%s: there is no current directory: %s", words[0], strerror(errno));
        words[0] = path = xasprintf("%s/%s", here, words[0]);
    }
    if (run->model != NULL && words[0][0] != '/') { /* systemd would not search the model's PATH. */
        strlist_add(&by_env, "/usr/bin/env");
        for (size_t i = 0; i < command.count; i++)
            strlist_add(&by_env, words[i]);
        command = by_env;
    }
    r = exec_line_new(&command, run_unit_is_array(run->options), &line, err);
    if (r == 0)
        unit_file_add(file, "Service", "ExecStart", line);
    return r;
}

static void add_formatted(struct unit_file *file, const char *section, const char *name, char *value)
{
    unit_file_add(file, section, name, value);
    free(value);
}

/* docs/design/streams.md explains the dependencies. */
static void add_pipe(struct unit_file *file, const struct run_unit *run)
{
    const char *id = run->pipe_id;

    add_formatted(file, "Unit", "BindsTo", xasprintf(PIPE_UNIT_PREFIX "%s.service", id));
    add_formatted(file, "Unit", "Requires", xasprintf(PIPE_ONCE_UNIT_PREFIX "%s.service", id));
    add_formatted(file, "Unit", "After",
                  xasprintf(PIPE_UNIT_PREFIX "%s.service " PIPE_ONCE_UNIT_PREFIX "%s.service", id, id));
    if (run->pipes_input)
        add_formatted(file, "Service", "StandardInput", xasprintf("file:" PIPE_DIRECTORY "/%s/stdin", id));
    add_formatted(file, "Service", "StandardOutput", xasprintf("file:" PIPE_DIRECTORY "/%s/stdout", id));
    add_formatted(file, "Service", "StandardError", xasprintf("file:" PIPE_DIRECTORY "/%s/stderr", id));
}

/* The caller owns it. */
static char *owner_of(const struct unit_file *file)
{
    return xasprintf("%s:%s:%d", unit_file_last(file, "Service", "User"),
                     unit_file_last(file, "Service", "Group"),
                     xfleet_is_true(unit_file_last(file, "Service", "DynamicUser")));
}

/* systemd gives these directories to the job's user, also while the model runs. 'owner' is the model's. */
static int check_owner(const struct unit_file *file, const struct run_unit *run, const char *owner,
                       struct err *err)
{
    static const char *const names[] = {"StateDirectory", "CacheDirectory", "LogsDirectory"};
    _cleanup_(freep) char *actual = owner_of(file);

    if (streq(actual, owner) && !dynamic_user_is_implied(file))
        return 0;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (unit_file_last(run->model->file, "Service", names[i])[0] != '\0' &&
            unit_file_last(file, "Service", names[i])[0] != '\0')
            return err_set(
                err, -EINVAL,
                "--like: the %s= of %s would get another owner: add \"-p %s=\", or use fleetctl exec",
                names[i], run->model->name, names[i]);
    return 0;
}

static int add_container(struct unit_file *file, const struct run_unit *run, const struct strlist *variables,
                         const char *directory, struct err *err)
{
    const struct run_container container = {
        .unit = run->unit,
        .options = &run->options->run,
        .command = run->command,
        .variables = variables,
        .directory = directory,
        .streams = run->is_console        ? STREAMS_TERMINAL
                   : run->pipe_id != NULL ? STREAMS_PIPE
                                          : STREAMS_JOURNAL,
        .is_array = run_unit_is_array(run->options),
    };

    return run_container_complete(file, &container, err);
}

/* Adds the command, with its user, directory and variables. */
static int add_process(struct unit_file *file, const struct run_unit *run, struct err *err)
{
    const struct run_options *o = &run->options->run;
    _cleanup_(freep) char *here = o->same_dir ? getcwd(NULL, 0) : NULL;
    _cleanup_(strlist_done) struct strlist variables = {0};

    if (o->same_dir && here == NULL)
        return err_set(err, -errno, "--same-dir: %s", strerror(errno));
    if (read_variables(&o->environment, &variables, err) < 0)
        return -EINVAL;
    if (is_container(run))
        return add_container(file, run, &variables, o->working_directory ?: here, err);
    add_text(file, "User", o->uid);
    add_text(file, "Group", o->gid);
    add_text(file, "WorkingDirectory", o->working_directory ?: here);
    for (size_t i = 0; i < variables.count; i++)
        add_formatted(file, "Service", "Environment", exec_line_quote(variables.items[i], false));
    return add_command(file, run, err);
}

static int add_service(struct unit_file *file, const struct run_unit *run, struct err *err)
{
    const struct run_options *o = &run->options->run;
    int r;

    unit_file_add(file, "Service", "Type", "oneshot");
    r = add_process(file, run, err);
    if (r < 0)
        return r;
    /* The output is to arrive as it was written, and all of it. */
    unit_file_add(file, "Service", "SyslogIdentifier", run->label);
    unit_file_add(file, "Service", "SyslogLevelPrefix", "no");
    unit_file_add(file, "Service", "LogRateLimitIntervalSec", "1us"); /* 0 would mean journald's default. */
    if (run->input != NULL) {
        unit_file_add(file, "Service", "StandardInput", "data");
        unit_file_add(file, "Service", "StandardInputData", run->input);
    }
    if (run->pipe_id != NULL)
        add_pipe(file, run);
    add_text(file, "Nice", o->nice);
    if (o->slice != NULL) {
        _cleanup_(freep) char *slice =
            xasprintf("%s%s", o->slice, str_has_suffix(o->slice, ".slice") ? "" : ".slice");

        add_text(file, "Slice", slice);
    } else if (strchr(run->unit, '@') != NULL) {
        /* systemd would make a slice for the template's name, and keep it until the next boot. */
        unit_file_add(file, "Service", "Slice", "system.slice");
    }
    return 0;
}

static int add_model(struct unit_file *file, const struct run_unit *run, struct err *err)
{
    const bool keeps_command = run->command->count == 0 && run->options->run.entrypoint == NULL;
    const int r = run_like_inherit(file, run->model, keeps_command, err);

    return r < 0 ? err_prefix(err, r, "--like") : 0;
}

/* Takes a container to its model's data, unless the user has chosen the machines. */
static int join_model(struct unit_file *file, const struct run_unit *run, struct err *err)
{
    const char *chosen = run_unit_is_per_machine(run->options) ? "" : run->machine_id;

    if (chosen == NULL)
        run_like_place(file, run->model);
    if (run->options->force || run_like_check_data(file, run->model, chosen, err) == 0)
        return 0;
    return err_prefix(err, -EINVAL, "--like");
}

static void add_fleet(struct unit_file *file, const struct run_unit *run)
{
    const struct run_options *o = &run->options->run;
    char text[24];

    if (!has_option(file, "RunOnce"))
        unit_file_add(file, "X-Fleet", "RunOnce", "yes");
    if (!has_option(file, "FailureLimitBurst")) /* A command that fails is not tried again. */
        unit_file_add(file, "X-Fleet", "FailureLimitBurst", "1");
    if (!has_option(file, "RemoveAfterSec") && !o->keep)
        unit_file_add(file, "X-Fleet", "RemoveAfterSec", KEPT);
    /* A machine runs one job without a reservation for each CPU, and a console may be open for hours. */
    if (run->is_console && !has_option(file, "ReserveCPU"))
        unit_file_add(file, "X-Fleet", "ReserveCPU", "1%");
    if (run_unit_is_per_machine(run->options))
        unit_file_add(file, "X-Fleet", "MachineID", "%i");
    else if (run->machine_id != NULL)
        unit_file_add(file, "X-Fleet", "MachineID", run->machine_id);
    if (run_unit_is_array(run->options)) {
        snprintf(text, sizeof text, "%d", o->times);
        unit_file_add(file, "X-Fleet", "Replicas", text);
    }
    if (o->parallel > 0) {
        snprintf(text, sizeof text, "cluster=%d", o->parallel);
        unit_file_add(file, "X-Fleet", "MaxPer", text);
    }
}

bool run_unit_is_array(const struct ctl_options *options)
{
    return options->run.times > 0;
}

bool run_unit_is_per_machine(const struct ctl_options *options)
{
    return options->all || options->machines.count > 1;
}

/* Whether fleet does not know the option: the user has named its section, so it may be a new one of systemd.
 */
static bool is_new(const struct unit_option *option)
{
    enum xfleet_option ours;

    return !streq(option->section, "X-Fleet") && systemd_option_section(option->name) == NULL &&
           !xfleet_find(option->name, &ours);
}

/* Refuses values without an effect, which are only a warning in a unit file. */
static int check_values(const struct unit_file *file, const char *unit, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *known = unit_file_new();
    struct unit_warnings warnings = {0};
    int r = 0;

    for (size_t i = 0; i < file->count; i++)
        if (!is_new(&file->options[i]))
            unit_file_add(known, file->options[i].section, file->options[i].name, file->options[i].value);
    unit_warnings_find(known, unit, &warnings);
    if (warnings.count > 0)
        r = err_set(err, -EINVAL, "%s%s%s", warnings.items[0].what,
                    warnings.items[0].suggestion != NULL ? ": " : "",
                    warnings.items[0].suggestion != NULL ? warnings.items[0].suggestion : "");
    unit_warnings_done(&warnings);
    return r;
}

int run_unit_new(const struct run_unit *run, struct unit_file **ret, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    const struct strlist *properties = &run->options->properties;
    struct local_file local = {.file = file};
    _cleanup_(freep) char *owner = NULL;
    int r;

    add_description(file, run);
    r = run->model != NULL ? add_model(file, run, err) : 0;
    owner = owner_of(file);
    if (r == 0)
        r = add_service(file, run, err);
    for (size_t i = 0; i < properties->count && r == 0; i++) {
        r = add_property(file, run, properties->items[i], err);
        if (r < 0)
            r = err_prefix(err, r, "--property");
    }
    if (r == 0 && run->model != NULL)
        r = check_owner(file, run, owner, err);
    if (r == 0 && is_container(run))
        r = join_model(file, run, err);
    if (r < 0)
        return r;
    add_fleet(file, run);
    r = local_file_check(&local, run->unit, err);
    if (r == 0 && run->model == NULL) /* The model may have warnings. */
        r = check_values(file, run->unit, err);
    if (r == 0)
        *ret = TAKE_PTR(file);
    return r;
}
