/* SPDX-License-Identifier: Apache-2.0 */
/* status: prints the units' state from systemd on each of their machines, in the layout of "systemctl
 * status -l". Uses the API, not SSH. An application gets one screen (fleetctl/applications/screen.h). */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/applications/screen.h"
#include "fleetctl/applications/status.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/client/old_texts.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/amount.h"
#include "fleetctl/output/job_run.h"
#include "fleetctl/output/journal_view.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/overview/overview.h"
#include "fleetctl/overview/problem_text.h"
#include "fleetctl/verbs.h"
#include "units/active_state.h"
#include "units/name.h"
#include "units/quadlet/values.h"

#define ANSWER_MS 10000 /* For the hosts' answers, besides the request timeout. */

/* ---- helpers ---- */

static bool has(const json_t *object, const char *key)
{
    return json_object_get(object, key) != NULL;
}

/* Returns the text at 'key' as plain text. The caller owns it. */
static char *plain(const json_t *object, const char *key)
{
    return utf8_plain(ctl_api_text(object, key), SIZE_MAX);
}

/* Returns " since Thu 2026-11-26 14:10:41 UTC; 5s ago", or "" if the time is unknown. */
static char *since_text(json_int_t usec)
{
    const json_int_t seconds = usec / 1000000, now = (json_int_t)(wall_ms() / 1000);
    _cleanup_(freep) char *text = moment_text(usec), *age = NULL;

    if (text[0] == '\0')
        return xstrdup("");
    if (now < seconds) /* The machine's clock is ahead of this one. */
        return xasprintf(" since %s", text);
    age = moment_span((uint64_t)(now - seconds));
    return xasprintf(" since %s; %s ago", text, age);
}

static char *cpu_text(json_int_t nsec)
{
    if (nsec < 1000000000)
        return xasprintf("%lldms", (long long)(nsec / 1000000));
    return xasprintf("%.3fs", (double)nsec / 1e9);
}

/* ---- one machine ---- */

static void print_loaded(const json_t *unit)
{
    _cleanup_(freep) char *load = plain(unit, "loadState"), *path = plain(unit, "fragmentPath"),
                          *file = plain(unit, "unitFileState"), *error = plain(unit, "loadError");

    printf("     Loaded: %s", load[0] != '\0' ? load : "unknown");
    if (error[0] != '\0')
        printf(" (Reason: %s)", error);
    else if (path[0] != '\0')
        printf(" (%s%s%s)", path, file[0] != '\0' ? "; " : "", file);
    putchar('\n');
}

/* systemd knows nothing of the cluster's problems, and its "running" would hide them. */
static void print_active(const json_t *unit, size_t problem_count)
{
    _cleanup_(freep) char *active = plain(unit, "activeState"), *sub = plain(unit, "subState"),
                          *result = plain(unit, "result");
    const bool up = active_state_is_active_or_reloading(active_state_from_string(active));
    const char *stamp = up                            ? "activeEnterTimestamp"
                        : streq(active, "activating") ? "inactiveExitTimestamp"
                                                      : "inactiveEnterTimestamp";
    _cleanup_(freep) char *since =
        since_text(ctl_api_number(unit, streq(active, "deactivating") ? "activeExitTimestamp" : stamp));

    printf("     Active: %s", active[0] != '\0' ? active : "unknown");
    if (streq(sub, "running") && problem_count > 0)
        printf(" (with %zu problem%s)", problem_count, problem_count == 1 ? "" : "s");
    else if (sub[0] != '\0' && !streq(sub, active))
        printf(" (%s)", sub);
    if (result[0] != '\0' && !streq(result, "success"))
        printf(" (Result: %s)", result);
    printf("%s\n", since);
}

/* Prints when a timer elapses next. */
static void print_trigger(const json_t *unit)
{
    const json_int_t usec = ctl_api_number(unit, "nextElapse"), seconds = usec / 1000000,
                     now = (json_int_t)(wall_ms() / 1000);
    _cleanup_(freep) char *text = moment_text(usec);

    if (text[0] == '\0')
        return;
    printf("    Trigger: %s", text);
    if (seconds > now) {
        _cleanup_(freep) char *left = moment_span((uint64_t)(seconds - now));

        printf("; %s left", left);
    }
    putchar('\n');
}

static void print_list(const json_t *unit, const char *key, const char *label)
{
    const json_t *list = json_object_get(unit, key), *item;
    size_t i;

    json_array_foreach (list, i, item) {
        _cleanup_(freep) char *text =
            utf8_plain(json_is_string(item) ? json_string_value(item) : "", SIZE_MAX);

        printf("%11s%c %s\n", i == 0 ? label : "", i == 0 ? ':' : ' ', text);
    }
}

/* Prints how the main process has ended, in the terms of wait(2). */
static void print_end(const json_t *unit)
{
    const json_int_t code = ctl_api_number(unit, "execMainCode"),
                     status = ctl_api_number(unit, "execMainStatus");

    if (ctl_api_number(unit, "execMainPID") <= 0 || code == 0)
        return;
    printf("    Process: %lld (code=%s, %s=%lld)\n", (long long)ctl_api_number(unit, "execMainPID"),
           code == 1   ? "exited"
           : code == 2 ? "killed"
           : code == 3 ? "dumped"
                       : "ended",
           code == 1 ? "status" : "signal", (long long)status);
}

static void print_use(const json_t *unit)
{
    if (has(unit, "tasks")) {
        printf("      Tasks: %lld", (long long)ctl_api_number(unit, "tasks"));
        if (has(unit, "tasksMax"))
            printf(" (limit: %lld)", (long long)ctl_api_number(unit, "tasksMax"));
        putchar('\n');
    }
    if (has(unit, "memory")) {
        _cleanup_(freep) char *text = amount_bytes(ctl_api_number(unit, "memory"));

        printf("     Memory: %s\n", text);
    }
    if (has(unit, "cpuNSec")) {
        _cleanup_(freep) char *text = cpu_text(ctl_api_number(unit, "cpuNSec"));

        printf("        CPU: %s\n", text);
    }
}

static void print_processes(const json_t *machine, const json_t *unit)
{
    const json_t *list = json_object_get(machine, "processes"), *process;
    _cleanup_(freep) char *group = plain(unit, "controlGroup");
    const size_t count = json_array_size(list);
    size_t i;

    if (group[0] != '\0' && count > 0)
        printf("     CGroup: %s\n", group);
    json_array_foreach (list, i, process) {
        _cleanup_(freep) char *command = plain(process, "command");

        printf("             %s%lld %s\n", i + 1 < count || has(machine, "processesLeftOut") ? "├─" : "└─",
               (long long)ctl_api_number(process, "pid"), command);
    }
    if (has(machine, "processesLeftOut"))
        printf("             └─and %lld more\n", (long long)ctl_api_number(machine, "processesLeftOut"));
}

/* Returns the dot that systemctl shows. */
static const char *dot_of(const char *active)
{
    switch (active_state_from_string(active)) {
    case ACTIVE_STATE_ACTIVE:
    case ACTIVE_STATE_ACTIVATING:
    case ACTIVE_STATE_DEACTIVATING: return "●";
    case ACTIVE_STATE_RELOADING: return "↻";
    case ACTIVE_STATE_FAILED: return "×";
    default: return "○";
    }
}

static void print_head(struct ctl *ctl, const json_t *answer, const json_t *machine, const json_t *unit)
{
    _cleanup_(freep) char *name = plain(answer, "name"), *description = plain(unit, "description"),
                          *host = plain(machine, "hostname"), *error = plain(machine, "error");
    _cleanup_(freep) char *legend =
        ctl_id_legend(ctl, ctl_api_text(machine, "machineID"), ctl_api_text(machine, "machineIP"));

    printf("%s %s", dot_of(ctl_api_text(unit, "activeState")), name);
    if (description[0] != '\0')
        printf(" - %s", description);
    printf("\n    Machine: %s (%s)%s%s\n", legend, host, error[0] != '\0' ? ": " : "", error);
}

/* Whether the unit's reason has this machine's error already. */
static bool is_error_in_reason(const json_t *answer, const json_t *machine)
{
    if (!has(answer, "quotedMachineID"))
        return old_texts_includes_error(ctl_api_text(answer, "reason"),
                                        ctl_api_text(json_object_get(machine, "fleet"), "error"));
    return streq(ctl_api_text(answer, "quotedMachineID"), ctl_api_text(machine, "machineID"));
}

static void print_warnings(const json_t *machine)
{
    JSON_FOREACH (warning, json_object_get(machine, "warnings")) {
        _cleanup_(freep) char *text =
            json_is_string(warning) ? utf8_plain(json_string_value(warning), SIZE_MAX) : NULL;

        if (text != NULL)
            printf("    Warning: %s\n", text);
    }
}

static void print_fleet(const json_t *answer, const json_t *machine)
{
    _cleanup_(freep) char *desired = plain(answer, "desiredState"), *reason = plain(answer, "reason"),
                          *error = plain(json_object_get(machine, "fleet"), "error"),
                          *last_exit = plain(json_object_get(machine, "fleet"), "lastExit");

    printf("      Fleet: %s%s%s%s\n", desired, reason[0] != '\0' ? " (" : "", reason,
           reason[0] != '\0' ? ")" : "");
    if (error[0] != '\0' && !is_error_in_reason(answer, machine))
        printf("             %s\n", error);
    print_warnings(machine);
    if (last_exit[0] != '\0')
        printf("  Last exit: %s\n", last_exit);
}

/* A problem stands with its machine, or else with the first one. 'machine' NULL: the unit has none. */
static json_t *problems_at(const json_t *answer, const json_t *machine)
{
    const json_t *machines = json_object_get(answer, "machines");
    json_t *list = json_array();

    JSON_FOREACH (problem, json_object_get(answer, "problems"))
        if ((ctl_api_find(machines, "machineID", ctl_api_text(problem, "machineID"))
                 ?: json_array_get(machines, 0)) == machine)
            json_array_append(list, (json_t *)problem);
    return list;
}

/* Whether print_fleet() has the problem's reason. */
static bool repeats_reason(const json_t *problem, const json_t *answer, const json_t *machine)
{
    const char *reason = ctl_api_text(problem, "reason");

    return strstr(ctl_api_text(answer, "reason"), reason) != NULL ||
           strstr(ctl_api_text(json_object_get(machine, "fleet"), "error"), reason) != NULL;
}

static void print_problems(const json_t *answer, const json_t *machine, bool follows_fleet)
{
    _cleanup_(json_decrefp) json_t *problems = problems_at(answer, machine);

    JSON_FOREACH (problem, problems) {
        _cleanup_(json_decrefp) json_t *shown = json_deep_copy(problem);
        _cleanup_(freep) char *text = NULL, *advice = problem_advice_text(problem);

        if (follows_fleet && repeats_reason(problem, answer, machine))
            json_object_del(shown, "reason");
        text = problem_text(shown);
        print_line("%11s: %s", problem_label(problem), text);
        if (ctl_api_text(problem, "advice")[0] != '\0')
            print_line("%13s%s", "", advice);
    }
}

static void print_image(const json_t *answer)
{
    _cleanup_(freep) char *image = plain(answer, "image"), *digest = plain(answer, "imageDigest"),
                          *tag = plain(answer, "release"), *user = plain(answer, "releaser"),
                          *repository = quadlet_repository(image);

    if (tag[0] != '\0') { /* The digest is that of the release, not of the tag in the file. */
        free(image);
        image = xasprintf("%s:%s", repository, tag);
    }
    if (image[0] != '\0')
        printf("      Image: %s%s%s%s\n", image, digest[0] != '\0' ? " (" : "", digest,
               digest[0] != '\0' ? ")" : "");
    if (tag[0] != '\0')
        printf("    Release: %s, by %s\n", tag, user);
}

static void print_data(const json_t *answer)
{
    const json_t *mirror = json_object_get(answer, "mirror");
    _cleanup_(freep) char *text = mirror_text(mirror), *cost = mirror_cost_text(mirror);

    if (mirror == NULL)
        return;
    print_line("       Data: %s", text);
    print_line("             without %s it %s", ctl_api_text(mirror, "home"), cost);
}

static void print_journal(const json_t *machine)
{
    const json_t *journal = json_object_get(machine, "journal");
    _cleanup_(freep) char *error = plain(machine, "journalError");

    if (json_array_size(journal) > 0)
        putchar('\n');
    journal_view_print(journal, SIZE_MAX);
    if (error[0] != '\0')
        print_error("Warning: %s", error);
}

static void print_machine(struct ctl *ctl, const json_t *answer, const json_t *machine)
{
    const json_t *unit = json_object_get(machine, "unit");
    const char *hash = ctl_api_text(json_object_get(machine, "fleet"), "hash");
    _cleanup_(freep) char *status = plain(unit, "statusText");
    _cleanup_(json_decrefp) json_t *problems = problems_at(answer, machine);

    print_head(ctl, answer, machine, unit);
    print_loaded(unit);
    print_list(unit, "dropInPaths", "Drop-In");
    print_active(unit, json_array_size(problems));
    print_trigger(unit);
    print_list(unit, "triggeredBy", "TriggeredBy");
    print_list(unit, "triggers", "Triggers");
    print_list(unit, "documentation", "Docs");
    /* The response names only the image of the unit's revision, and a machine may still run another. */
    if (hash[0] == '\0' || streq(hash, ctl_api_text(answer, "hash")))
        print_image(answer);
    print_fleet(answer, machine);
    print_problems(answer, machine, true);
    print_data(answer);
    print_end(unit);
    if (ctl_api_number(unit, "mainPID") > 0)
        printf("   Main PID: %lld\n", (long long)ctl_api_number(unit, "mainPID"));
    if (status[0] != '\0')
        printf("     Status: \"%s\"\n", status);
    print_use(unit);
    print_processes(machine, unit);
    print_journal(machine);
}

/* ---- a finished job ---- */

/* Prints what the run has logged. */
static void print_run_journal(struct ctl *ctl, const char *name, json_int_t number)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:[s], s:I, s:i}", "units", name, "run", number, "lines", ctl->options.lines);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct err err = {0};

    if (ctl->options.lines == 0 || ctl->stale)
        return;
    if (ctl_api_call(ctl->api, "POST", "journals", body, ANSWER_MS, &reply, &err) < 0) {
        print_error("Warning: %s", err.text);
        return;
    }
    if (json_array_size(json_object_get(reply, "entries")) > 0)
        putchar('\n');
    journal_view_print(json_object_get(reply, "entries"), SIZE_MAX);
    JSON_FOREACH (machine, json_object_get(reply, "machines"))
        if (ctl_api_text(machine, "error")[0] != '\0')
            print_error("Warning: the run's journal is on %s: %s", ctl_api_text(machine, "hostname"),
                        ctl_api_text(machine, "error"));
}

static void print_moment(const char *label, const json_t *run, const char *key)
{
    _cleanup_(freep) char *text = moment_text(ctl_api_number(run, key) * 1000);

    if (text[0] != '\0')
        printf("%11s: %s\n", label, text);
}

/* Prints the last run of a unit that is on no machine. */
static void print_last_run(struct ctl *ctl, const json_t *answer, const json_t *run)
{
    _cleanup_(freep) char *name = plain(answer, "name"), *result = plain(run, "result"),
                          *why = job_run_reason(run), *duration = job_run_duration(run),
                          *machine = ctl_machine_name(ctl, ctl_api_text(run, "machineID"), NULL);

    utf8_make_plain(why);
    printf("%s %s\n", streq(result, "succeeded") ? "○" : "×", name);
    if (has(answer, "release"))
        print_image(answer);
    print_fleet(answer, NULL);
    print_problems(answer, NULL, true);
    print_data(answer);
    printf("   Last run: %lld, %s%s%s%s\n", (long long)ctl_api_number(run, "run"), result,
           why[0] != '\0' ? " (" : "", why, why[0] != '\0' ? ")" : "");
    printf("    Machine: %s\n", machine);
    print_moment("Planned", run, "planned");
    print_moment("Begin", run, "begin");
    if (duration[0] != '\0')
        printf("   Duration: %s\n", duration);
    if (json_is_integer(json_object_get(run, "exitStatus")))
        printf("Exit status: %lld\n", (long long)ctl_api_number(run, "exitStatus"));
    if (ctl_api_number(run, "peakMemory") > 0) {
        _cleanup_(freep) char *memory = amount_bytes(ctl_api_number(run, "peakMemory"));

        printf("     Memory: %s (peak)\n", memory);
    }
    if (json_is_integer(json_object_get(run, "cpuUsec"))) {
        _cleanup_(freep) char *cpu = cpu_text(ctl_api_number(run, "cpuUsec") * 1000);

        printf("        CPU: %s\n", cpu);
    }
    print_run_journal(ctl, name, ctl_api_number(run, "run"));
}

/* ---- one unit ---- */

/* Returns the exit code, like systemctl(1): 3 if the unit is not active. A machine that does not answer is
 * a failure, unless there is a worse one. If it has never reported the unit, it is unknown whether the
 * unit is active. */
static int code_of(const json_t *answer)
{
    const json_t *machines = json_object_get(answer, "machines");
    int code = json_array_size(machines) > 0 ? CTL_EXIT_DONE : CTL_EXIT_NOT_ACTIVE;

    JSON_FOREACH (machine, machines) {
        const char *active = ctl_api_text(json_object_get(machine, "unit"), "activeState");
        const bool failed = ctl_api_text(machine, "error")[0] != '\0';

        if (!active_state_is_active_or_reloading(active_state_from_string(active)) &&
            !(failed && active[0] == '\0'))
            code = CTL_EXIT_NOT_ACTIVE;
        else if (failed && code == CTL_EXIT_DONE)
            code = CTL_EXIT_FAILED;
    }
    return code;
}

static void print_unit(struct ctl *ctl, const json_t *answer)
{
    const json_t *machines = json_object_get(answer, "machines"), *machine;
    const char *name = ctl_api_text(answer, "name"), *reason = ctl_api_text(answer, "reason");
    const json_t *last_run = json_object_get(answer, "lastRun");
    size_t i;

    if (json_array_size(machines) == 0 && last_run != NULL) {
        print_last_run(ctl, answer, last_run);
    } else if (json_array_size(machines) == 0) {
        print_error("Unit %s does not appear to be loaded%s%s", name, reason[0] != '\0' ? ": " : ".", reason);
        print_problems(answer, NULL, false);
    }
    json_array_foreach (machines, i, machine) {
        if (i > 0)
            putchar('\n');
        print_machine(ctl, answer, machine);
    }
    if (has(answer, "problemsLeftOut"))
        printf("\nand %lld more problems (fleetctl status)\n",
               (long long)ctl_api_number(answer, "problemsLeftOut"));
    if (has(answer, "machinesLeftOut"))
        printf("\nand %lld more machines\n", (long long)ctl_api_number(answer, "machinesLeftOut"));
}

/* Whether all machines have answered the question about several units, which older ones do not know. */
static bool is_complete(const json_t *answer)
{
    JSON_FOREACH (machine, json_object_get(answer, "machines"))
        if (old_texts_is_unknown_query(ctl_api_text(machine, "error")))
            return false;
    return json_is_object(answer);
}

/* Reads the state of many units with one request, from 'start' on. If that fails, each unit is read alone
 * later. */
static void read_ahead(struct ctl *ctl, const struct strlist *names, size_t start, json_t *known)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:i}", "lines", ctl->options.lines);

    if (names->count - start > 1)
        unit_questions_send(ctl, "statuses", body, names, start, ANSWER_MS, known, NULL);
}

static int read_status(struct ctl *ctl, const char *name, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name),
                          *path = xasprintf("status/%s?lines=%d", escaped, ctl->options.lines);

    *err = (struct err){0};
    return ctl_read(ctl, path, ret, err);
}

/* Adds the unit's state to 'answers', or prints it if that is NULL. */
static int show_unit(struct ctl *ctl, const char *name, bool first, const json_t *known, json_t *answers)
{
    _cleanup_(freep) char *aliased = NULL;
    _cleanup_(json_decrefp) json_t *answer = NULL;
    struct err err = {0};
    bool is_missing;
    int r = 0;

    if (is_complete(known))
        answer = json_incref((json_t *)known);
    else
        r = read_status(ctl, name, &answer, &err);
    is_missing = r == -ENOENT && unit_questions_has_path(ctl, r);
    aliased = is_missing ? cluster_units_find_aliased(ctl, name) : NULL;
    if (aliased != NULL)
        r = read_status(ctl, aliased, &answer, &err);
    if (!first && answers == NULL)
        putchar('\n');
    if (is_missing && r == -ENOENT) {
        cluster_units_say_missing(ctl, name);
        return CTL_EXIT_NO_UNIT;
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving unit");
    if (answers == NULL)
        print_unit(ctl, answer);
    else
        json_array_append(answers, answer);
    return code_of(answer);
}

/* Adds name -> replicas to 'templates' for each template among the arguments. */
static int resolve(struct ctl *ctl, const struct strlist *args, struct strlist *names, json_t *templates)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err);

    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_ALL, names, &err);
    for (size_t i = 0; i < names->count && r == 0; i++) {
        const json_t *unit = NULL;

        if (unit_name_is_template(names->items[i]))
            r = cluster_units_get(&stored, names->items[i], &unit, &err);
        if (r == 0 && json_array_size(json_object_get(unit, "replicaUnits")) > 0)
            json_object_set(templates, names->items[i], json_object_get(unit, "replicaUnits"));
    }
    if (r == 0)
        r = cluster_units_expand_templates(&stored, names, &err);
    return r < 0 ? ctl_fail(&err, r, "Error retrieving unit") : CTL_EXIT_DONE;
}

/* Sums up each template. 'codes' has the exit status of each unit. */
static void print_templates(json_t *templates, const json_t *codes)
{
    const char *name;
    json_t *replicas;

    if (json_object_size(templates) > 0)
        putchar('\n');
    json_object_foreach (templates, name, replicas) {
        size_t active = 0;

        JSON_FOREACH (replica, replicas) {
            const json_t *code = json_object_get(codes, json_string_value(replica));

            active += code != NULL && json_integer_value(code) == CTL_EXIT_DONE;
        }
        print_line("%s: %zu of %zu active", name, active, json_array_size(replicas));
    }
}

/* 'codes' has the exit status of each unit. */
static void suggest_applications(struct ctl *ctl, const struct strlist *args, const json_t *codes)
{
    _cleanup_(strlist_done) struct strlist missing = {0};

    for (size_t i = 0; i < args->count; i++) {
        _cleanup_(freep) char *name = xasprintf("%s.service", args->items[i]);

        if (ctl_api_number(codes, name) == CTL_EXIT_NO_UNIT)
            strlist_add(&missing, args->items[i]);
    }
    applications_suggest(ctl, &missing, "see", "status");
}

/* 'answers': as for show_unit(). 'codes' gets the exit status of each unit. Returns the worst one. */
static int show_units(struct ctl *ctl, const struct strlist *names, bool first, json_t *answers,
                      json_t *codes)
{
    _cleanup_(json_decrefp) json_t *known = json_object();
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < names->count; i++) {
        const char *name = names->items[i];
        int r;

        read_ahead(ctl, names, i, known);
        r = show_unit(ctl, name, first && i == 0, json_object_get(known, name), answers);
        json_object_set_new(known, name, json_null()); /* The answer is not needed any more. */
        json_object_set_new(codes, name, json_integer(r));
        /* An application's state counts instead: its jobs and handlers need not be active. */
        if (r != CTL_EXIT_NOT_ACTIVE || !applications_have(ctl, name))
            code = MAX(code, r);
    }
    return code;
}

static int show_arguments(struct ctl *ctl, const struct strlist *args, bool first)
{
    _cleanup_(json_decrefp) json_t *answers = ctl->options.output != OUTPUT_TEXT ? json_array() : NULL,
                                   *templates = json_object(), *codes = json_object();
    _cleanup_(strlist_done) struct strlist names = {0};
    const int resolved = resolve(ctl, args, &names, templates),
              shown = show_units(ctl, &names, first, answers, codes);

    if (answers != NULL)
        listing_print_json(ctl, answers);
    else
        print_templates(templates, codes);
    suggest_applications(ctl, args, codes);
    return MAX(resolved, shown);
}

/* ---- an application ---- */

/* Asks the machines about the application's units, without their journals. */
static int ask_units(struct ctl *ctl, json_t *application, json_t *answers)
{
    _cleanup_(json_decrefp) json_t *codes = json_object();
    _cleanup_(strlist_done) struct strlist names = {0};
    const int lines = ctl->options.lines;
    const char *name;
    json_t *value;
    int code;

    json_object_foreach (json_object_get(application, "units"), name, value)
        if (!unit_name_is_template(name))
            strlist_add(&names, name);
    ctl->options.lines = 0;
    code = show_units(ctl, &names, true, answers, codes);
    ctl->options.lines = lines;
    return code;
}

/* Prints the screen, and renews the state in 'application'. */
static int show_application(struct ctl *ctl, const char *arg, json_t *application)
{
    _cleanup_(json_decrefp) json_t *status = application_status_read(ctl, application),
                                   *answers = json_array();
    _cleanup_(freep) char *text = NULL;
    int code = CTL_EXIT_DONE;

    /* The exit status 0 also promises that each machine responds. */
    if (status == NULL || streq(ctl_api_text(status, "state"), "running"))
        code = ask_units(ctl, application, answers);
    if (status == NULL)
        status = application_status_from_units(ctl, application, answers);
    if (!ctl->stale)
        application_status_add_silent(status, answers);
    json_object_set(application, "state", json_object_get(status, "state"));
    text = application_screen(status, arg, terminal_output_width());
    fputs(text, stdout);
    return code;
}

/* A label, or a number of journal entries, asks for the units, too. */
static bool shows_each_unit(const struct ctl *ctl)
{
    return ctl->options.output != OUTPUT_TEXT || ctl->options.full || ctl->selector.count > 0 ||
           ctl_options_given(&ctl->options, "lines") != NULL;
}

int verb_status(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(strlist_done) struct strlist units = {0};
    int code = CTL_EXIT_DONE, r;
    bool first = true;
    json_t *application;
    const char *arg;

    if (ctl->options.lines < 0)
        return ctl_usage("--lines must not be negative");
    if (args->count == 0)
        return overview_print(ctl);
    json_object_foreach (ctl->applications, arg, application) {
        if (ctl->options.output == OUTPUT_TEXT) {
            if (!first)
                putchar('\n');
            first = false;
            r = show_application(ctl, arg, application);
            code = MAX(code, r);
        }
        if (!streq(ctl_api_text(application, "state"), "running"))
            code = MAX(code, CTL_EXIT_NOT_ACTIVE);
    }
    for (size_t i = 0; i < args->count; i++)
        if (!application_is_argument(args->items[i]) || shows_each_unit(ctl))
            strlist_add(&units, args->items[i]);
    r = units.count > 0 ? show_arguments(ctl, &units, first) : CTL_EXIT_DONE;
    return MAX(code, r);
}
