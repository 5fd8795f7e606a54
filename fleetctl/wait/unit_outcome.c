/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/unit_outcome.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/api.h"
#include "fleetctl/client/old_texts.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/board.h"

const char *outcome_wanted(enum wait_for what)
{
    static const char *const words[] = {
        [WAIT_START] = "launched",      [WAIT_LOAD] = "loaded",  [WAIT_STOP] = "loaded",
        [WAIT_UNLOAD] = "inactive",     [WAIT_DESTROY] = "gone", [WAIT_RESTART] = "launched",
        [WAIT_ELSEWHERE] = "elsewhere",
    };

    return words[what];
}

/* ---- judging ---- */

static bool starts(const struct outcome_goal *aim)
{
    return aim->what == WAIT_START || aim->what == WAIT_RESTART;
}

/* Whether the command ends running processes, and so cannot be complete on a silent machine. */
static bool ends_what_runs(const struct outcome_goal *aim)
{
    return aim->what == WAIT_STOP || aim->what == WAIT_UNLOAD || aim->what == WAIT_DESTROY ||
           aim->what == WAIT_RESTART;
}

static bool has_left(const json_t *leaving, const json_t *unit)
{
    return !ctl_api_contains(leaving, json_object_get(unit, "machineID"));
}

static bool is_up(const json_t *unit)
{
    const char *active = ctl_api_text(unit, "activeState");

    return streq(active, "active") || streq(active, "activating");
}

/* Whether an older leader has ignored the stop: it gives a unit that is loaded already no new generation,
 * even if systemd has started the unit. */
static bool is_ignored(const struct outcome_goal *aim, const json_t *unit)
{
    return aim->what == WAIT_STOP && is_up(unit) &&
           json_object_get(aim->generations, ctl_api_text(unit, "name")) == NULL;
}

/* Whether the unit is a replica that was restarted with its template, and that "scale" has removed since. */
static bool is_removed_replica(const struct outcome_goal *aim, const json_t *unit)
{
    return aim->what == WAIT_RESTART && streq(ctl_api_text(unit, "state"), "gone") &&
           json_object_get(aim->generations, ctl_api_text(unit, "name")) == NULL;
}

/* Whether the unit is a job that has ended for good, and so is inactive. */
static bool is_over(const json_t *unit)
{
    return ctl_api_text(unit, "result")[0] != '\0';
}

/* Whether a settled unit is as the command wants it. */
static bool is_good(const struct outcome_goal *aim, const json_t *unit)
{
    const char *state = ctl_api_text(unit, "state"), *active = ctl_api_text(unit, "activeState");

    switch (aim->what) {
    case WAIT_START:
    case WAIT_RESTART: return streq(state, "active") || streq(state, "finished");
    case WAIT_LOAD: return streq(state, "loaded");
    case WAIT_STOP: /* A unit that has failed, or has no machine, counts as stopped. */
        if (is_over(unit))
            return true;
        if (streq(state, "failed"))
            return streq(active, "failed") || streq(active, "inactive");
        return streq(state, "loaded") || streq(state, "inactive") || streq(state, "unplaced");
    case WAIT_UNLOAD: return streq(state, "inactive") || streq(state, "gone") || is_over(unit);
    case WAIT_DESTROY: return streq(state, "gone");
    case WAIT_ELSEWHERE: return is_over(unit) || (has_left(aim->leaving, unit) && !streq(state, "failed"));
    }
    return false;
}

bool outcome_is_early(const struct outcome_goal *aim, const json_t *unit)
{
    JSON_FOREACH (machine, json_object_get(unit, "unheard")) {
        const char *state = ctl_api_text(machine, "machineState");

        if (streq(state, "suspected") || streq(state, "expected"))
            return ends_what_runs(aim);
    }
    return false;
}

/* ---- reporting ---- */

/* Returns where the unit is: its machine; for a global unit "3/3 machines"; or "". */
static char *unit_legend(const struct outcome_goal *aim, const json_t *unit)
{
    const char *machine_id = ctl_api_text(unit, "machineID");

    if (machine_id[0] != '\0')
        return ctl_machine_name(aim->ctl, machine_id, ctl_api_text(unit, "machineIP"));
    if (ctl_api_number(unit, "wanted") > 0)
        return xasprintf("%" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT " machines",
                         ctl_api_number(unit, "done"), ctl_api_number(unit, "wanted"));
    return xstrdup("");
}

/* Prints the silent machines that may still run the unit. Returns whether there are any. */
static bool say_unheard(const struct outcome_goal *aim, const json_t *unit)
{
    const json_t *list = ends_what_runs(aim) ? json_object_get(unit, "unheard") : NULL;

    JSON_FOREACH (machine, list) {
        if (!streq(ctl_api_text(machine, "reason"),
                   ctl_api_text(unit, "reason"))) /* The unit's reason is printed, too. */
            print_error("%s", ctl_api_text(machine, "reason"));
    }
    return json_array_size(list) > 0;
}

/* Prints the first machines at 'key': "Unit web.service BEFORE node1 (1234abcd): whyBEHIND". */
static void say_each(const json_t *unit, const char *key, const char *before, const char *behind)
{
    const json_t *list = json_object_get(unit, key), *machine;
    const char *name = ctl_api_text(unit, "name");
    size_t i;

    json_array_foreach (list, i, machine) {
        if (i == OUTCOME_NOTES_MAX) {
            print_error("... and %zu more machines (fleetctl explain %s, fleetctl status %s)",
                        json_array_size(list) - i, name, name);
            return;
        }
        print_error("Unit %s %s %s (%.8s): %s%s", name, before, ctl_api_text(machine, "hostname"),
                    ctl_api_text(machine, "machineID"), ctl_api_text(machine, "reason"), behind);
    }
}

/* Scripts get the first fleet's line, "Unit NAME loaded on MACHINE" (tests/COMPATIBILITY.md §1.6.1). */
static void say_stopped_on_terminal(const struct outcome_goal *aim, const json_t *unit, const char *legend)
{
    const char *machine_id = ctl_api_text(unit, "machineID"),
               *where = machine_id[0] != '\0' ? ctl_hostname(aim->ctl, machine_id) : legend;

    print_line("Stopped %s%s%s", ctl_api_text(unit, "name"), where[0] != '\0' ? " on " : "", where);
}

static void say_good(const struct outcome_goal *aim, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *word = outcome_wanted(aim->what);
    _cleanup_(freep) char *legend = unit_legend(aim, unit), *outcome = NULL;

    if (aim->what == WAIT_DESTROY) {
        board_print_result(aim->ctl->board, name, "removed", "Destroyed %s", name);
        return;
    }
    if (starts(aim) && streq(ctl_api_text(unit, "state"), "finished"))
        word = "finished";
    if (aim->what == WAIT_ELSEWHERE)
        word = ctl_api_text(unit, "state");
    outcome = xasprintf("%s%s%s", word, legend[0] != '\0' ? " on " : "", legend);
    if (aim->what == WAIT_STOP && output_is_seen_together())
        say_stopped_on_terminal(aim, unit, legend);
    else
        board_print_result(aim->ctl->board, name, outcome, "Unit %s %s", name, outcome);
    if (aim->what == WAIT_STOP && is_up(unit))
        print_error("Unit %s was stopped, but is %s again: a timer, a socket or another unit on its machine "
                    "started it",
                    name, ctl_api_text(unit, "activeState"));
}

/* " node1 (1234abcd): why" for each machine with a reason. */
static void say_machines(const json_t *unit)
{
    const json_int_t left_out = ctl_api_number(unit, "machinesLeftOut");

    JSON_FOREACH (machine, json_object_get(unit, "machines")) {
        const char *id = ctl_api_text(machine, "machineID"), *hostname = ctl_api_text(machine, "hostname");

        print_error("  %s (%.8s): %s", hostname[0] != '\0' ? hostname : "-", id,
                    ctl_api_text(machine, "reason"));
    }
    if (left_out > 0)
        print_error("  and %" JSON_INTEGER_FORMAT " more machines (fleetctl explain %s)", left_out,
                    ctl_api_text(unit, "name"));
}

/* Also says what speaks against each machine (constraints/reasons.h). 'unit' is from POST /wait. */
static void say_fits_on_no_machine(const json_t *unit)
{
    const char *reason = ctl_api_text(unit, "reason");

    if (ctl_api_text(unit, "scheduler")[0] != '\0' && json_object_get(unit, "machines") == NULL)
        print_error("Unit %s has no machine yet: %s", ctl_api_text(unit, "name"), reason);
    else
        print_error("Unit %s fits on no machine%s%s", ctl_api_text(unit, "name"),
                    reason[0] != '\0' ? ": " : "", reason);
    say_machines(unit);
}

static void say_bad(const struct outcome_goal *aim, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *state = ctl_api_text(unit, "state"),
               *reason = ctl_api_text(unit, "reason"), *colon = reason[0] != '\0' ? ": " : "";
    _cleanup_(freep) char *legend =
        ctl_api_text(unit, "machineID")[0] != '\0' ? unit_legend(aim, unit) : xstrdup("");
    _cleanup_(freep) char *hint =
        old_texts_has_journal_hint(reason) ? xstrdup("") : xasprintf(" (see: fleetctl journal %s)", name);

    if (streq(state, "unplaced")) {
        say_fits_on_no_machine(unit);
        return;
    }
    if (aim->what == WAIT_ELSEWHERE && streq(state, "failed") && !has_left(aim->leaving, unit))
        print_error("Unit %s stays on %s: it fits on no other machine (fleetctl explain %s)%s%s%s", name,
                    legend, name, reason[0] != '\0' ? "; " : "", reason, hint);
    else if (streq(state, "failed"))
        print_error("Unit %s failed%s%s%s%s%s", name, legend[0] != '\0' ? " on " : "", legend, colon, reason,
                    hint);
    else if (aim->what == WAIT_ELSEWHERE)
        print_error("Unit %s stays on %s: %s", name, legend, reason);
    else
        print_error("Unit %s is %s, not %s: another request changed it", name, state,
                    outcome_wanted(aim->what));
    say_machines(unit);
}

/* Reports the unit's state where it is known. */
static int say_known(const struct outcome_goal *aim, const json_t *unit, bool *ret_arrived)
{
    if (is_ignored(aim, unit))
        return ctl_error(
            "Unit %s is still running: systemd started it for another unit, and the leader's fleetd "
            "is too old to stop it",
            ctl_api_text(unit, "name"));
    if (is_removed_replica(aim, unit)) {
        print_error("Unit %s was removed during the restart", ctl_api_text(unit, "name"));
        return CTL_EXIT_DONE;
    }
    if (!is_good(aim, unit)) {
        say_bad(aim, unit);
        return CTL_EXIT_FAILED;
    }
    /* A start that systemd has skipped on all machines does not count. */
    *ret_arrived =
        !starts(aim) || json_object_get(unit, "skipped") == NULL || ctl_api_number(unit, "done") > 0;
    if (*ret_arrived && !aim->quiet)
        say_good(aim, unit);
    if (starts(aim))
        say_each(unit, "skipped", "was skipped on", " is not met");
    if (aim->what == WAIT_START || aim->what == WAIT_LOAD)
        say_each(unit, "unfit", "does not apply to", "");
    return CTL_EXIT_DONE;
}

/* For a unit that a silent machine may still run. "Destroyed NAME" on stdout would tell scripts that it runs
 * nowhere. */
static void say_destroyed_elsewhere(const struct outcome_goal *aim, const json_t *unit)
{
    if (aim->what == WAIT_DESTROY && !aim->quiet && is_good(aim, unit))
        print_error("Unit %s is destroyed, and no reachable machine runs it", ctl_api_text(unit, "name"));
}

int outcome_report(const struct outcome_goal *aim, const json_t *unit, bool *ret_arrived)
{
    const bool unheard = say_unheard(aim, unit);
    /* After a move the unit has restarted on its new machine, whatever is left of it elsewhere. */
    const bool moved = aim->what == WAIT_RESTART && ctl_api_text(unit, "machineID")[0] != '\0';
    int code = CTL_EXIT_DONE;

    *ret_arrived = false;
    if (!unheard || aim->what == WAIT_RESTART)
        code = say_known(aim, unit, ret_arrived);
    else
        say_destroyed_elsewhere(aim, unit);
    return unheard && !moved ? CTL_EXIT_UNKNOWN : code;
}

int outcome_report_late(const struct outcome_goal *aim, const char *name, const json_t *unit)
{
    const char *reason = ctl_api_text(unit, "reason");

    print_error("timed out waiting for unit %s to report state %s%s%s", name, outcome_wanted(aim->what),
                reason[0] != '\0' ? ": " : "", reason);
    return say_unheard(aim, unit) ? CTL_EXIT_UNKNOWN : CTL_EXIT_FAILED;
}
