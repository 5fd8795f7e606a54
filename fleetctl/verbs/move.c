/* SPDX-License-Identifier: Apache-2.0 */
/* move and clean: the two commands that change the home of a sticky unit. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/wait.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

static int fail(const struct ctl *ctl, const struct err *err, int r, const char *action, const char *name)
{
    const bool is_missing = r == -ENOENT && streq(ctl_api_reason(ctl->api), API_REASON_NOT_FOUND);
    const int code = ctl_fail(err, r, "Error %s %s", action, name);

    return is_missing ? CTL_EXIT_NO_UNIT : code;
}

static void print_move(struct ctl *ctl, const char *name, const json_t *reply)
{
    _cleanup_(freep) char *legend = listing_legend(ctl, ctl_api_text(reply, "machineID"));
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

/* fleet cannot tell how old a copy is. A launched unit may have written until the move stopped it. */
static void warn_of_old_state(const struct ctl *ctl, const char *name, const json_t *reply)
{
    if (ctl->options.copied && streq(ctl_api_text(reply, "desiredState"), "launched"))
        print_warning("%s was not stopped before the move, so the copy may be outdated: changes since "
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
    _cleanup_(json_decrefp) json_t *generations = NULL;

    if (ctl->options.no_block || (!streq(desired, "launched") && !streq(desired, "loaded")))
        return CTL_EXIT_DONE;
    generations = json_pack("{s:I}", name, ctl_api_number(reply, "generation"));
    return wait_for_units(ctl, streq(desired, "launched") ? WAIT_START : WAIT_LOAD,
                          &(struct strlist){.items = &name, .count = 1}, generations, NULL);
}

int verb_move(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *o = &ctl->options;
    _cleanup_(freep) char *name = stored_names_unit(ctl, args->items[0]);
    _cleanup_(json_decrefp) json_t *ids = json_array(), *body = NULL, *reply = NULL;
    struct err err = {0};
    int r = CTL_EXIT_DONE;

    if (o->empty == o->copied)
        return ctl_usage(
            "fleet copies no data: use either --copied, if you have copied the unit's state to the "
            "machine, or "
            "--empty, to start without it");
    if (o->copied && args->count == 1)
        return ctl_usage(
            "--copied needs the machine that has the copy (usage: fleetctl move UNIT MACHINE --copied)");
    if (args->count > 1)
        r = machine_read_ids(ctl, &(struct strlist){.items = args->items + 1, .count = 1}, ids);
    if (r != CTL_EXIT_DONE)
        return r;
    body = json_pack("{s:s, s:s, s:O*}", "unit", name, "state", o->empty ? "empty" : "copied", "machineID",
                     json_array_get(ids, 0));
    r = ctl_api_call(ctl->api, "POST", "homes", body, 0, &reply, &err);
    if (r < 0)
        return fail(ctl, &err, r, "moving", name);
    print_move(ctl, name, reply);
    warn_of_old_state(ctl, name, reply);
    return wait_for_move(ctl, name, reply);
}

static int clean(struct ctl *ctl, const char *word)
{
    _cleanup_(freep) char *name = stored_names_unit(ctl, word), *legend = NULL;
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "unit", name), *reply = NULL;
    _cleanup_(strbuf_done) struct strbuf paths = {0};
    const json_t *directories;
    struct err err = {0};
    const int r = ctl_api_call(ctl->api, "POST", "clean", body, API_ORDER_WAIT_MS_MAX, &reply, &err);

    if (r < 0)
        return fail(ctl, &err, r, "cleaning", name);
    legend = listing_legend(ctl, ctl_api_text(reply, "machineID"));
    directories = json_object_get(reply, "directories");
    for (size_t i = 0; i < json_array_size(directories); i++) {
        const char *directory = json_string_value(json_array_get(directories, i));

        if (directory != NULL)
            strbuf_addf(&paths, "%s%s%s", i > 0 ? ", " : "",
                        str_has_prefix(directory, QUADLET_VOLUME_PREFIX) ? "" : STATE_ROOT, directory);
    }
    if (paths.size > 0)
        print_line("Unit %s cleaned on %s: deleted %s", name, legend, paths.text);
    else
        print_line(
            "Unit %s has no home any more; nothing was deleted on %s, because no StateDirectory= is known",
            name, legend);
    fflush(stdout);
    return CTL_EXIT_DONE;
}

int verb_clean(struct ctl *ctl, const struct strlist *args)
{
    int worst = CTL_EXIT_DONE;

    if (ctl->options.what == NULL || !streq(ctl->options.what, "state"))
        return ctl_usage("clean needs --what=state, which deletes the units' data; for other resources use "
                         "systemctl clean on the machine");
    for (size_t i = 0; i < args->count; i++) {
        const int code = clean(ctl, args->items[i]);

        worst = code > worst ? code : worst;
    }
    return worst;
}
