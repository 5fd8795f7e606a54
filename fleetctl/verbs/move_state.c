/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/move_state.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetctl/files/progress.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/start_watch.h"
#include "fleetctl/wait/wait.h"
#include "protocol/api_reasons.h"
#include "protocol/move_task.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

#define POLL_MS    200u
#define OUTAGE_MS  120000u
#define ANSWER_MS  1000u  /* For the last phase of a failover, whose old home is mostly down. */
#define TIDYING_MS 10000u /* For the last phase, whose machine may be down. */

int move_fail(const struct ctl *ctl, const struct err *err, int r, const char *action, const char *name)
{
    const bool is_missing = r == -ENOENT && streq(ctl_api_reason(ctl->api), API_REASON_NOT_FOUND);
    const int code = ctl_fail(err, r, "Error %s %s", action, name);

    return is_missing ? CTL_EXIT_NO_UNIT : code;
}

char *move_directories_text(const json_t *reply)
{
    struct strbuf text = {0};

    JSON_FOREACH (item, json_object_get(reply, "directories")) {
        const char *name = json_string_value(item);

        if (name != NULL)
            strbuf_addf(&text, "%s%s%s", text.size > 0 ? ", " : "",
                        str_has_prefix(name, QUADLET_VOLUME_PREFIX) ? "" : STATE_ROOT, name);
    }
    return strbuf_take(&text);
}

bool move_is_in(const json_t *move, const char *phase)
{
    return streq(ctl_api_text(move, "phase"), phase);
}

bool move_is_kind(const json_t *move, const char *kind)
{
    return streq(ctl_api_text(move, "kind"), kind);
}

/* ---- waiting ---- */

static int refresh(struct ctl *ctl, json_t *move, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct retry retry = {.limit_ms = OUTAGE_MS, .pause_ms = RETRY_PAUSE_MS};
    int r;

    do
        r = ctl_api_query(ctl->api, "moves?unit=", ctl_api_text(move, "unit"), &reply, err);
    while (ctl_api_is_transient(r) && (r = retry_wait(&retry, r)) == 0);
    JSON_FOREACH (newer, json_object_get(reply, "moves"))
        if (ctl_api_number(newer, "id") == ctl_api_number(move, "id")) {
            json_object_clear(move);
            return json_object_update(move, (json_t *)newer);
        }
    return r < 0 ? r : err_set(err, -ENOENT, "the cluster no longer knows the move");
}

static void show(struct progress *progress, const json_t *move)
{
    _cleanup_(freep) char *done = size_format((uint64_t)ctl_api_number(move, "doneBytes")),
                          *total = size_format((uint64_t)ctl_api_number(move, "totalBytes")),
                          *amount = xasprintf(" (pass %" JSON_INTEGER_FORMAT ": %s of %s)",
                                              ctl_api_number(move, "pass"), done, total);

    progress_show(progress, "%s: %s%s", ctl_api_text(move, "unit"), ctl_api_text(move, "status"),
                  ctl_api_number(move, "pass") > 0 ? amount : "");
}

/* Updates 'move' until its outcome is certain. The leader limits the phases before the commit. */
static int poll_move(struct ctl *ctl, json_t *move, struct err *err)
{
    _cleanup_(progress_done) struct progress progress = {0};
    const uint64_t begin_ms = now_ms();
    uint64_t phase_ms = begin_ms;
    int r = 0;

    while (r == 0 && !move_is_in(move, "done") && !move_is_in(move, "failed")) {
        _cleanup_(freep) char *phase = xstrdup(ctl_api_text(move, "phase"));
        const json_int_t pass = ctl_api_number(move, "pass");

        if (move_is_in(move, "retiring") || move_is_in(move, "discarding")) {
            if (now_ms() > phase_ms + (move_is_kind(move, "failover") ? ANSWER_MS : TIDYING_MS))
                break;
        } else if (ctl->options.deadline_ms > 0
                       ? now_ms() > begin_ms + ctl->options.deadline_ms
                       : move_is_in(move, "installing") && now_ms() > phase_ms + OUTAGE_MS) {
            return err_set(err, -ETIME, "it is still %s", ctl_api_text(move, "status"));
        }
        if (!move_is_kind(move, "failover") || !move_is_in(move, "retiring"))
            show(&progress, move);
        r = pause_ms(POLL_MS) ?: refresh(ctl, move, err);
        if (!move_is_in(move, phase))
            phase_ms = now_ms();
        if (!move_is_in(move, phase) || ctl_api_number(move, "pass") > pass)
            progress.shown_ms = 0;
    }
    return r;
}

static int follow(struct ctl *ctl, json_t *move)
{
    struct interrupt interrupt;
    struct err err = {0};
    int r, code;

    (void)fflush(stdout);
    interrupt_begin(&interrupt, ctl->api);
    r = poll_move(ctl, move, &err);
    interrupt_end(&interrupt, ctl->api);
    if (r == 0)
        return CTL_EXIT_DONE;
    code = r == -EINTR ? CTL_EXIT_INTERRUPTED
                       : ctl_fail(&err, r, "Error waiting for %s", ctl_api_text(move, "unit"));
    print_error("The move goes on without this command; \"fleetctl move --cancel %s\" ends it.",
                ctl_api_text(move, "unit"));
    return code;
}

static int wait_for_starts(struct ctl *ctl, const json_t *move, bool watches)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const json_t *desired;
    const char *name;

    json_object_foreach (json_object_get(move, "units"), name, desired)
        if (streq(json_string_value(desired) ?: "", "launched"))
            strlist_add(&names, name);
    (void)fflush(stdout);
    if (names.count == 0)
        return CTL_EXIT_DONE;
    return watches ? start_watch(ctl, &names, NULL) : wait_for_units(ctl, WAIT_START, &names, NULL, NULL);
}

/* Waits for the leader's verdict on the units of 'move', and updates that. *ret_back is the move by which
 * they return, if any. */
static int poll_trial(struct ctl *ctl, json_t *move, json_t **ret_back, struct err *err)
{
    const uint64_t until_ms = wait_deadline_ms(ctl, UINT64_MAX);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    int r = refresh(ctl, move, err);

    while (r == 0 && ctl_api_flag(move, "onTrial") && ctl_api_text(move, "returnObstacle")[0] == '\0')
        r = now_ms() >= until_ms ? err_set(err, -ETIME, "it has not become healthy yet") : pause_ms(POLL_MS) ?: refresh(ctl, move, err);
    if (r == 0 || r == -ENOENT) /* A user may have cleaned the move away. */
        r = ctl_api_query(ctl->api, "moves?unit=", ctl_api_text(move, "unit"), &reply, err);
    JSON_FOREACH (other, json_object_get(reply, "moves"))
        if (ctl_api_number(other, "undoes") == ctl_api_number(move, "id") && *ret_back == NULL)
            *ret_back = json_deep_copy(other);
    return r;
}

/* CTL_EXIT_NOT_ACTIVE: the units have returned. CTL_EXIT_FAILED: they fail on the new home. */
static int watch_trial(struct ctl *ctl, json_t *move, const char *from)
{
    _cleanup_(json_decrefp) json_t *back = NULL;
    const int code = wait_for_starts(ctl, move, true);
    struct err err = {0};
    int r;

    if (code != CTL_EXIT_DONE && code != CTL_EXIT_FAILED)
        return code;
    r = poll_trial(ctl, move, &back, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error waiting for %s", ctl_api_text(move, "unit"));
    if (back == NULL)
        return ctl_api_text(move, "returnObstacle")[0] != '\0'
                   ? ctl_error("Unit %s cannot return to %s yet: %s", ctl_api_text(move, "unit"), from,
                               ctl_api_text(move, "returnObstacle"))
                   : code;
    print_error("Unit %s returns to %s, because %s", ctl_api_text(move, "unit"), from,
                ctl_api_text(back, "remark"));
    r = follow(ctl, back);
    if (r != CTL_EXIT_DONE)
        return r;
    if (!move_is_in(back, "done") && !move_is_in(back, "retiring"))
        return ctl_error("The return has failed: %s", ctl_api_text(back, "reason"));
    (void)wait_for_starts(ctl, back, false);
    print_error("The move has failed: %s has its home on %s again, with all data", ctl_api_text(move, "unit"),
                from);
    return CTL_EXIT_NOT_ACTIVE;
}

/* CTL_EXIT_NOT_ACTIVE: the data has moved, but the units did not run there. */
static int report_end(struct ctl *ctl, const json_t *move, const char *from, const char *to)
{
    const char *unit = ctl_api_text(move, "unit"), *reason = ctl_api_text(move, "reason");
    const bool is_aside = move_is_in(move, "done") && reason[0] == '\0';
    _cleanup_(json_decrefp) json_t *trial = json_deep_copy(move);
    int code;

    if (move_is_in(move, "failed")) /* The move may have stopped the units. */
        (void)wait_for_starts(ctl, move, false);
    if (!move_is_in(move, "done") && !move_is_in(move, "retiring"))
        return ctl_error("Error moving %s, whose state stays on %s: %s", unit, from, reason);
    print_line("Unit %s has its home on %s%s%s", unit, to, move_is_kind(move, "failover") ? ": " : "",
               ctl_api_text(move, "loss"));
    if (move_is_kind(move, "revert") && ctl_api_text(move, "remark")[0] != '\0')
        print_warning("%s", ctl_api_text(move, "remark"));
    if (move_is_kind(move, "failover") || move_is_kind(move, "revert")) {
        if (ctl_machine(ctl, ctl_api_text(move, "from")) != NULL)
            print_line("The old data stays on %s until you run: fleetctl clean --what=moved %s", from, unit);
        else
            print_line("The old data stays on %s, which was removed from the cluster", from);
        return watch_trial(ctl, trial, from);
    }
    if (!is_aside)
        print_warning("the outdated copy on %s may still be in place: %s", from,
                      reason[0] != '\0' ? reason : "that machine has not responded yet");
    code = watch_trial(ctl, trial, from);
    if (code == CTL_EXIT_FAILED) {
        print_error(
            "%s has moved, but its start has not succeeded. Repair it on %s, or go back with all data%s: "
            "fleetctl move %s %s",
            unit, to, ctl->options.with_state ? ", after \"fleetctl undrain\"" : "", unit,
            ctl_machine_argument(ctl, ctl_api_text(move, "from")));
        return CTL_EXIT_NOT_ACTIVE;
    }
    if (code == CTL_EXIT_DONE && is_aside && move_is_kind(move, "to-mirror"))
        print_line("Its mirror is on %s %s", from,
                   ctl->options.with_state ? "until another machine has a copy" : "now");
    else if (code == CTL_EXIT_DONE && is_aside)
        print_line("The old copy stays on %s until you run: fleetctl clean --what=moved %s", from, unit);
    return code;
}

/* ---- the commands ---- */

/* 'moved' may be NULL. Returns what report_end() does. */
static int run_move(struct ctl *ctl, const char *unit, const char *machine_id, bool only_check, json_t *moved)
{
    _cleanup_(json_decrefp) json_t *move = NULL,
                                   *body = json_pack("{s:s, s:s*, s:b}", "unit", unit, "machineID",
                                                     machine_id, "dryRun", only_check);
    _cleanup_(freep) char *from = NULL, *to = NULL, *data = NULL;
    struct err err = {0};
    int r;

    if (ctl->options.allow_setuid)
        json_object_set_new(body, "allowSetuid", json_true());
    if (ctl->options.mirror)
        json_object_set_new(body, "mirror", json_true());
    if (ctl->options.kept != NULL)
        json_object_set_new(body, "kept", json_integer(strtoll(ctl->options.kept, NULL, 10)));
    r = ctl_api_call(ctl->api, "POST", "moves", body, MOVE_CHECKS_MS, &move, &err);
    if (r < 0)
        return move_fail(ctl, &err, r, "moving", unit);
    if (ctl->options.kept != NULL && !move_is_kind(move, "revert"))
        return ctl_error("--kept needs a leader with fleet 3.2 or newer");
    json_object_update(moved, json_object_get(move, "units"));
    if (only_check && !ctl->options.dry_run)
        return CTL_EXIT_DONE;
    from = ctl_machine_name(ctl, ctl_api_text(move, "from"), NULL);
    to = ctl_machine_name(ctl, ctl_api_text(move, "to"), NULL);
    data = move_directories_text(move);
    JSON_FOREACH (warning, json_object_get(move, "warnings"))
        print_warning("%s", json_string_value(warning) ?: "");
    if (move_is_kind(move, "failover"))
        print_line("Unit %s %s from %s to the copy of %s on %s: %s", unit,
                   only_check ? "would fail over" : "is failing over", from, data, to,
                   ctl_api_text(move, "loss"));
    else if (move_is_kind(move, "revert"))
        print_line("Unit %s %s from %s to the kept copy of %s on %s, without what it has written since", unit,
                   only_check ? "would move" : "is moving", from, data, to);
    else
        print_line("Unit %s %s from %s to %s with %s", unit, only_check ? "would move" : "is moving", from,
                   to, data);
    if (only_check || ctl->options.no_block)
        return CTL_EXIT_DONE;
    return follow(ctl, move) ?: report_end(ctl, move, from, to);
}

int move_state(struct ctl *ctl, const char *unit, const char *machine_id)
{
    /* An older leader ignores "kept", and would begin an ordinary move. */
    const int code =
        (ctl->options.kept != NULL && !ctl->options.dry_run ? run_move(ctl, unit, machine_id, true, NULL) : 0)
            ?: run_move(ctl, unit, machine_id, ctl->options.dry_run, NULL);

    return code == CTL_EXIT_NOT_ACTIVE ? CTL_EXIT_FAILED : code;
}

int move_state_off(struct ctl *ctl, const json_t *machine_ids, bool only_check, json_t *moved)
{
    int worst = CTL_EXIT_DONE;

    JSON_FOREACH (id, machine_ids) {
        _cleanup_(json_decrefp) json_t *reply = NULL;
        struct err err = {0};
        const int r = ctl_api_query(ctl->api, "homes?machineID=", json_string_value(id), &reply, &err);

        if (r < 0)
            return ctl_fail(&err, r, "Error listing the units with local state");
        if (!only_check && ctl_api_number(reply, "leftOut") > 0)
            worst = ctl_error("The machine has too many homes for one command: repeat it afterwards");
        JSON_FOREACH (home, json_object_get(reply, "homes")) {
            const char *unit = ctl_api_text(home, "unit");

            if (ctl_api_flag(home, "staysInDrain"))
                continue;
            if (!ctl_api_flag(home, "destroyed") && json_object_get(moved, unit) == NULL)
                worst = run_move(ctl, unit, NULL, only_check, moved) ?: worst;
            else if (ctl_api_flag(home, "destroyed") && only_check)
                print_warning("the state of %s stays on %s, because that unit is destroyed", unit,
                              ctl_api_text(home, "hostname"));
            if (worst == CTL_EXIT_INTERRUPTED)
                return worst;
            if (worst ==
                CTL_EXIT_NOT_ACTIVE) /* As in a rollout, the next unit might fail for the same reason. */
                return ctl_error("No further unit is moved, and the machine stays drained: remove the cause "
                                 "above, and repeat the command");
        }
    }
    return worst;
}

int move_state_cancel(struct ctl *ctl, const char *unit)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s, s:b}", "unit", unit, "cancel", true),
                                   *reply = NULL;
    json_t *latest = NULL;
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "POST", "moves", body, 0, NULL, &err);

    if (r < 0)
        return move_fail(ctl, &err, r, "cancelling the move of", unit);
    print_line("The move of %s is cancelled", unit);
    r = ctl->options.no_block ? 0 : ctl_api_query(ctl->api, "moves?unit=", unit, &reply, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error waiting for %s", unit);
    JSON_FOREACH (move, json_object_get(reply, "moves"))
        if (ctl_api_number(move, "id") > ctl_api_number(latest, "id") && !move_is_in(move, "kept") &&
            !move_is_kind(move, "restore") && !move_is_kind(move, "restore-point"))
            latest = (json_t *)move;
    return latest == NULL ? CTL_EXIT_DONE : follow(ctl, latest) ?: wait_for_starts(ctl, latest, false);
}
