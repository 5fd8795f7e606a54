/* SPDX-License-Identifier: Apache-2.0 */
/* move: changes the home of a sticky unit. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/parse.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/machine.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/move_state.h"
#include "fleetctl/wait/start_watch.h"
#include "fleetctl/wait/url_comparison.h"
#include "fleetctl/wait/url_probe.h"
#include "fleetctl/wait/wait.h"

static void print_move(struct ctl *ctl, const char *name, const json_t *reply)
{
    _cleanup_(freep) char *legend = ctl_machine_name(ctl, ctl_api_text(reply, "machineID"), NULL);
    const json_t *stranded = json_object_get(reply, "stranded");

    if (legend[0] != '\0')
        print_line("Unit %s has its home on %s", name, legend);
    else
        print_line("Unit %s has no home any more", name);
    fflush(stdout);
    JSON_FOREACH (warning, json_object_get(reply, "warnings"))
        print_warning("%s", json_string_value(warning) ?: "");
    for (size_t i = 0; i < json_array_size(stranded); i++) {
        const char *other = json_string_value(json_array_get(stranded, i));

        if (other != NULL)
            print_error(
                "%s needs it (MachineOf=) but has a home of its own, and waits until you move it, too",
                other);
    }
}

/* fleet cannot tell how old a copy is. A launched unit may have written until the move stopped it. The user
 * cannot stop it on a home that is gone. */
static void warn_of_old_state(const struct ctl *ctl, const char *name, const json_t *reply)
{
    if (ctl->options.copied && ctl_api_flag(reply, "oldHomeIsGone"))
        print_warning("%s starts with the copy as it is, without the later changes on its old home", name);
    else if (ctl->options.copied && streq(ctl_api_text(reply, "desiredState"), "launched"))
        print_warning(
            "%s was not stopped before the move; if it ran, the copy may be outdated: changes since "
            "the copy stay on the old home. To keep all changes, stop a unit, copy its state, and "
            "then move it",
            name);
    print_error("Any old state of %s stays on the machine that it has left; do not mistake it for a current "
                "copy in a later move",
                name);
}

static int wait_for_move(struct ctl *ctl, char *name, const json_t *reply)
{
    const char *desired = ctl_api_text(reply, "desiredState");
    const struct strlist names = {.items = &name, .count = 1};
    _cleanup_(json_decrefp) json_t *generations = NULL;

    if (ctl->options.no_block || (!streq(desired, "launched") && !streq(desired, "loaded")))
        return CTL_EXIT_DONE;
    generations = json_pack("{s:I}", name, ctl_api_number(reply, "generation"));
    return streq(desired, "launched") ? start_watch(ctl, &names, generations)
                                      : wait_for_units(ctl, WAIT_LOAD, &names, generations, NULL);
}

/* Returns an enum ctl_exit. Scripts of earlier versions must keep working, so they get only a warning. */
static int check_empty(struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *mirror = mirror_read(ctl, name);
    _cleanup_(freep) char *text = mirror_text(mirror);

    if (!mirror_may_have_copy(mirror))
        return CTL_EXIT_DONE;
    if (terminal_has_person() && !ctl->options.force)
        return ctl_error(
            "%s has a %s: to start with that copy, use --mirror instead of --empty; to start without "
            "any data, add --force",
            name, text);
    print_warning("%s has a %s; --empty starts it without that copy, which --mirror would use", name, text);
    return CTL_EXIT_DONE;
}

/* Changes the home without copying the data. 'machine_id' may be NULL. Returns an enum ctl_exit. */
static int move_home(struct ctl *ctl, char *name, json_t *machine_id)
{
    _cleanup_(json_decrefp)
        json_t *body = json_pack("{s:s, s:s, s:O*}", "unit", name, "state",
                                 ctl->options.empty ? "empty" : "copied", "machineID", machine_id),
               *reply = NULL;
    struct err err = {0};
    const int r = ctl_api_call(ctl->api, "POST", "homes", body, 0, &reply, &err);

    if (r < 0)
        return move_fail(ctl, &err, r, "moving", name);
    print_move(ctl, name, reply);
    warn_of_old_state(ctl, name, reply);
    return wait_for_move(ctl, name, reply);
}

int verb_move(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *o = &ctl->options;
    _cleanup_(freep) char *name = stored_names_unit(ctl, args->items[0]);
    const struct strlist names = {.items = &name, .count = 1};
    _cleanup_(json_decrefp) json_t *ids = json_array();
    int r = CTL_EXIT_DONE;

    if (application_is_argument(args->items[0]))
        return ctl_usage("%s is an application: name one of its units (fleetctl list-unit-files %s)",
                         args->items[0], args->items[0]);
    if (o->empty + o->copied + o->cancel + o->dry_run > 1)
        return ctl_usage("use either --copied, --empty, --cancel or --dry-run");
    if (o->mirror && (o->empty || o->copied || o->cancel))
        return ctl_usage("--mirror cannot be used with --copied, --empty or --cancel");
    if (o->allow_setuid && (o->mirror || o->empty || o->copied || o->cancel))
        return ctl_usage("--allow-setuid is only for a move that copies the data");
    if (o->kept != NULL && (o->mirror || o->empty || o->copied || o->cancel || o->allow_setuid))
        return ctl_usage(
            "--kept cannot be used with --mirror, --copied, --empty, --cancel or --allow-setuid");
    if (o->kept != NULL && parse_uint64(o->kept, 1, INT64_MAX, &(uint64_t){0}) < 0)
        return ctl_usage("--kept needs the number of a copy, which fleetctl status shows");
    if (o->force && !o->empty)
        return ctl_usage("--force is only for --empty");
    if (o->cancel)
        return args->count == 1 ? move_state_cancel(ctl, name) : ctl_usage("--cancel takes only a unit");
    if (o->copied && args->count == 1)
        return ctl_usage(
            "--copied needs the machine that has the copy (usage: fleetctl move UNIT MACHINE --copied)");
    if (args->count > 1)
        r = machine_read_ids(ctl, &(struct strlist){.items = args->items + 1, .count = 1}, ids);
    if (r == CTL_EXIT_DONE && o->empty)
        r = check_empty(ctl, name);
    if (r != CTL_EXIT_DONE)
        return r;
    url_probe_before(ctl, &names);
    if (o->empty || o->copied)
        r = move_home(ctl, name, json_array_get(ids, 0));
    else
        r = move_state(ctl, name, json_string_value(json_array_get(ids, 0)));
    return url_comparison_after_restart(ctl, &names, r);
}
