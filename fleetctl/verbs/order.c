/* SPDX-License-Identifier: Apache-2.0 */
/* reload, try-restart, kill and reset-failed: systemd acts on the units at once, on every machine that has
 * them. Their desired state does not change. Like systemctl, these verbs print nothing on success. */
#include <config.h>

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/pattern_jobs.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/client/old_texts.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/url_comparison.h"
#include "fleetctl/wait/url_probe.h"
#include "protocol/limits.h"

#define ANSWER_MS 10000u /* For the hosts' answers, besides the wait. */

/* Prints what has failed, and on which machine. */
static int check_answer(const char *name, const json_t *answer, const char *order)
{
    const json_t *machines = json_object_get(answer, "machines");
    int code = unit_questions_check_answer(name, answer);

    JSON_FOREACH (machine, machines) {
        const char *error = ctl_api_text(machine, "error");

        if (error[0] == '\0')
            continue;
        print_error("Unit %s: %s failed on %s: %s", name, order, ctl_api_text(machine, "hostname"),
                    old_texts_is_unknown_query(error) ? "its fleetd is too old for this command; upgrade it"
                                                      : error);
        code = CTL_EXIT_FAILED;
    }
    return code;
}

static int find_units(struct cluster_units *stored, char *arg, bool restarts, struct strlist *to,
                      struct err *err)
{
    _cleanup_(strlist_done) struct strlist found = {0};
    int r = cluster_units_resolve_all(stored, &(struct strlist){.items = &arg, .count = 1},
                                      CLUSTER_UNITS_PLACED, &found, err);

    if (r == 0 && restarts)
        r = pattern_jobs_skip(stored, arg, PATTERN_RESTART, &found, NULL, err);
    for (size_t i = 0; i < found.count; i++)
        if (!strlist_has(to, found.items[i]))
            strlist_add(to, found.items[i]);
    return r;
}

/* Resolves names and patterns to existing units. */
static int resolve(struct ctl *ctl, const struct strlist *args, bool restarts, struct strlist *names,
                   int *code)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist found = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, args->count, &err);

    for (size_t i = 0; i < args->count && r == 0; i++)
        r = find_units(&stored, args->items[i], restarts, &found, &err);
    for (size_t i = 0; i < found.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, found.items[i], &unit, &err);
        if (r == 0 && unit != NULL) {
            strlist_add(names, found.items[i]);
        } else if (r == 0) {
            print_error("Unit %s not found", found.items[i]);
            *code = CTL_EXIT_NO_UNIT;
        }
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving unit") : CTL_EXIT_DONE;
}

/* Sends the order. 'body' is the order without its units. Nothing is sent twice: without an answer the
 * outcome is unknown. */
static int give_order(struct ctl *ctl, const struct strlist *args, json_t *body)
{
    const char *order = ctl_api_text(body, "order");
    const bool compares_urls = streq(order, "reload") || streq(order, "try-restart");
    _cleanup_(json_decrefp) json_t *answers = json_object();
    _cleanup_(strlist_done) struct strlist names = {0};
    int worst = CTL_EXIT_DONE, code = resolve(ctl, args, streq(order, "try-restart"), &names, &worst);

    if (code != CTL_EXIT_DONE)
        return code;
    if (compares_urls)
        url_probe_before(ctl, &names);
    json_object_set_new(body, "waitMs", json_integer(ctl->options.no_block ? 0 : API_ORDER_WAIT_MS_MAX));
    for (size_t i = 0; i < names.count; i++) {
        struct err err = {0};
        int r = unit_questions_send(ctl, "orders", body, &names, i, API_ORDER_WAIT_MS_MAX + ANSWER_MS,
                                    answers, &err);

        if (r < 0)
            return ctl_fail(&err, r, "Error running %s on units", order);
        code = check_answer(names.items[i], json_object_get(answers, names.items[i]), order);
        worst = code > worst ? code : worst;
    }
    return compares_urls ? url_comparison_after_restart(ctl, &names, worst) : worst;
}

int verb_reload(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "order", "reload");

    return give_order(ctl, args, body);
}

int verb_try_restart(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "order", "try-restart");

    return give_order(ctl, args, body);
}

static bool is_selected(struct ctl *ctl, const struct strlist *args, const char *name)
{
    _cleanup_(json_decrefp) json_t *unit = NULL;

    if (!cluster_units_matches(args, name) && !applications_have(ctl, name))
        return false;
    if (ctl->selector.count == 0)
        return true;
    return ctl_api_get(ctl->api, "units", name, &unit, NULL) == 0 && cluster_units_has_labels(ctl, unit);
}

/* A run-failed without a machine comes from the cluster's record of the runs, which systemd cannot reset. */
static void warn_of_failed_runs(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;

    ctl_api_call(ctl->api, "GET", "problems", NULL, 0, &reply, NULL);
    JSON_FOREACH (problem, json_object_get(reply, "problems")) {
        const char *name = ctl_api_text(problem, "unit");

        if (streq(ctl_api_text(problem, "kind"), "run-failed") &&
            ctl_api_text(problem, "machineID")[0] == '\0' && is_selected(ctl, args, name))
            print_warning(
                "the last run of %s has failed, and the error run-failed stays until it runs again: "
                "fleetctl start %s",
                name, name);
    }
}

int verb_reset_failed(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "order", "reset-failed");
    const struct strlist all = {.items = (char *[]){(char *)"*"}, .count = 1};
    const struct strlist *chosen = args->count > 0 ? args : &all;
    const int code = give_order(ctl, chosen, body);

    if (code != CTL_EXIT_UNKNOWN)
        warn_of_failed_runs(ctl, chosen);
    return code;
}

/* Parses "HUP", "SIGHUP", "1" or "RTMIN+3". Returns 0 for other texts. */
static int signal_number(const char *text)
{
    char *end;
    long number;

    if (str_has_prefix(text, "SIG"))
        text += strlen("SIG");
    for (int i = 1; i < NSIG; i++)
        if (sigabbrev_np(i) != NULL && streq(sigabbrev_np(i), text))
            return i;
    number = strtol(str_has_prefix(text, "RTMIN+") ? text + strlen("RTMIN+") : text, &end, 10);
    if (end == text || *end != '\0' || number < 0 || number >= NSIG)
        return 0;
    if (text[0] == 'R')
        number += SIGRTMIN;
    return number < NSIG ? (int)number : 0;
}

int verb_kill(struct ctl *ctl, const struct strlist *args)
{
    const char *text = ctl->options.signal != NULL ? ctl->options.signal : "TERM",
               *whom = ctl->options.whom != NULL ? ctl->options.whom : "all";
    const int number = signal_number(text);
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:s, s:i, s:s}", "order", "kill", "signal", number, "whom", whom);

    if (number == 0)
        return ctl_usage("--signal: \"%s\" is not a signal (examples: HUP, SIGUSR1 or 9)", text);
    if (!streq(whom, "main") && !streq(whom, "control") && !streq(whom, "all"))
        return ctl_usage("--kill-whom: \"%s\" is not main, control or all", whom);
    return give_order(ctl, args, body);
}
