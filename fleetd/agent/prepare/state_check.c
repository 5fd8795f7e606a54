/* SPDX-License-Identifier: Apache-2.0 */
/* The step that keeps a sticky unit from starting without its state. systemd would create the missing
 * directory, and the unit would begin with no data (docs/design/local-state.md). */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include <ctype.h>
#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/containers/commands.h"
#include "units/local_state/watch.h"
#include "units/name.h"
#include "units/quadlet/quadlet.h"
#include "units/restart.h"

/* A unit's own file does not tell whether its data has a mirror. */
static bool may_write_mirrored_data(const struct preparation *p)
{
    return p->requirements->state.directories.count > 0 && !p->requirements->global;
}

static bool applies(const struct preparation *p)
{
    return p->assignment->n_state_directories > 0 || may_write_mirrored_data(p);
}

/* The errno of a look at the directory; 0: it exists. */
static int look_for(const char *root, const char *directory)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", root, directory);
    struct stat status;

    return stat(path, &status) < 0 ? errno : 0;
}

char *state_check_describe_missing(const char *unit, const struct unit_file *file, const char *data)
{
    _cleanup_(requirements_freep) struct requirements *own =
        file != NULL ? requirements_new(file, unit) : NULL;
    _cleanup_(freep) char *what = state_describe_data(data), *key = state_watch_key(data);
    const bool has_mirror =
        (own != NULL && own->mirror.interval_ms != 0) || look_for(STATE_INVENTORIES, key) == 0;

    return xasprintf("its state is missing: %s does not exist; restore it, or start %s: fleetctl move %s %s",
                     what, has_mirror ? "with the mirror's copy" : "without it", unit,
                     has_mirror ? "--mirror" : "--empty");
}

/* NULL: no directory is missing. The step "container" asks Podman for volumes. The caller owns the text. */
static char *missing_text(const char *unit, struct revision *revision, char *const *directories, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!str_has_prefix(directories[i], QUADLET_VOLUME_PREFIX) &&
            look_for(STATE_ROOT, directories[i]) == ENOENT &&
            look_for(STATE_PRIVATE_ROOT, directories[i]) == ENOENT)
            return state_check_describe_missing(unit, revision_file(revision), directories[i]);
    return NULL;
}

static enum prepare_result check(struct preparation *p, void **state)
{
    const Fleet__ShareUnit *share = p->assignment;
    const size_t count = p->agent->user ? 0 : share->n_state_directories;
    _cleanup_(freep) char *missing = missing_text(p->name, p->stored, share->state_directories, count);

    for (size_t i = 0; i < count; i++)
        if (strpbrk(share->state_directories[i], " \t\r\n\\") == NULL)
            prepare_use(p, share->state_directories[i]);
    return missing != NULL ? prepare_fail(p, "%s", missing) : PREPARE_DONE;
}

/* systemd does not call a unit failed if its guard has kept it from starting. */
void state_check_fill_report(const struct local_unit *unit, struct unit_report *report)
{
    _cleanup_(strlist_done) struct strlist directories = {0};
    char *missing;

    if (unit->written == NULL || !unit->record.launched || unit->state.active == ACTIVE_STATE_ACTIVE)
        return;
    written_unit_select(revision_tokens(unit->written), "state:", &directories);
    missing = missing_text(unit->name, unit->written, directories.items, directories.count);
    for (size_t i = 0; i < directories.count && missing == NULL; i++) /* A parent may be closed to fleetd. */
        if (streq(unit->record.result, "dependency") && look_for(STATE_ROOT, directories.items[i]) == EACCES)
            missing =
                xasprintf("its state is missing (" STATE_ROOT "%s), or a unit that it requires did not start",
                          directories.items[i]);
    if (missing == NULL)
        return;
    report->message.result = "error";
    report->message.error = unit_report_keep(report, missing);
}

/* ---- the starts that systemd makes by itself: by Restart=, a timer, a socket or a dependency ---- */

/* For a missing volume, Podman describes another whose name begins alike. Then the template fails. */
static void guard_volume(const struct preparation *p, const char *volume, struct written_unit *unit)
{
    _cleanup_(unit_file_freep) struct unit_file *command = unit_file_new();
    _cleanup_(podman_options_done) struct podman_options options = {0};
    _cleanup_(freep) char *format = xasprintf(
        "{{if ne .Name `%s`}}{{template `" STATE_GUARD ": no such volume %s`}}{{end}}", volume, volume);

    podman_options_read(&options, p->file, p->name, unit->directory);
    podman_add_command(command, &options, "volume inspect", format, PODMAN_ARGUMENTS("--", volume));
    written_unit_add_default(unit, "Service", "ExecStartPre", "%s", command->options[0].value);
}

/* No command of the unit can check, because systemd creates the directory before each one. */
static void guard_directory(const char *directory, struct written_unit *unit)
{
    _cleanup_(strbuf_done) struct strbuf name = {0};

    strbuf_add(&name, STATE_GUARD);
    for (const unsigned char *c = (const unsigned char *)directory; *c != '\0'; c++)
        strbuf_addf(&name, isalnum(*c) ? "%c" : "\\x%02x", *c);
    strbuf_add(&name, ".service");
    if (name.size >= UNIT_NAME_MAX) {
        written_unit_add(unit, "Unit", "AssertPathIsDirectory", STATE_ROOT "%s", directory);
        return;
    }
    written_unit_add(unit, "Unit", "Requires", "%s", name.text);
    written_unit_add(unit, "Unit", "After", "%s", name.text);
}

/* The mirror may be that of a directory above. */
static void want_watchers(const char *directory, struct written_unit *unit)
{
    for (size_t size = 1; size <= strlen(directory); size++)
        if (directory[size] == '/' || directory[size] == '\0') {
            _cleanup_(freep) char *name = xstrndup(directory, size), *key = state_watch_key(name);

            written_unit_add(unit, "Unit", "Wants", STATE_WATCH "%s.service", key);
            written_unit_add(unit, "Unit", "After", STATE_WATCH "%s.service", key);
        }
}

static void write_guards(const struct preparation *p, const void *state, struct written_unit *unit)
{
    const Fleet__ShareUnit *share = p->assignment;

    for (size_t i = 0; i < share->n_state_directories && !p->agent->user; i++) {
        const char *directory = share->state_directories[i];

        if (str_has_prefix(directory, QUADLET_VOLUME_PREFIX))
            guard_volume(p, directory + strlen(QUADLET_VOLUME_PREFIX), unit);
        else if (state_directory_is_valid(directory))
            guard_directory(directory, unit);
    }
    for (size_t i = 0;
         i < p->requirements->state.directories.count && may_write_mirrored_data(p) && !p->agent->user; i++)
        want_watchers(p->requirements->state.directories.items[i], unit);
}

const struct prepare_step state_check_step = {
    .name = "state", .applies = applies, .prepare = check, .write = write_guards};
