/* SPDX-License-Identifier: Apache-2.0 */
/* verify: checks whether fleet will accept a unit file, without a connection, like "systemd-analyze
 * verify" for systemd. (The first fleet's verb of this name checked signatures, and later only printed
 * that it no longer did.) */
#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"
#include "units/job_warnings.h"
#include "units/name.h"
#include "units/port_warnings.h"
#include "units/timer.h"

/* Reads the unit's file in the folder of 'path', or that of its template. NULL: there is none. */
static struct local_file *read_neighbour(const char *path, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name), *own = local_file_template_path(path, name),
                          *general = template != NULL ? local_file_template_path(path, template) : NULL;
    struct local_file *file = NULL;
    struct err err = {0};

    if (local_file_read(own, &file, &err) < 0 && general != NULL)
        local_file_read(general, &file, &err);
    return file;
}

/* Returns the name of the service that the timer starts, or of the timer that would start the service; NULL:
 * the unit is neither. */
static char *name_neighbour(const struct local_file *source, const char *name)
{
    if (str_has_suffix(name, ".timer"))
        return timer_starts(source->file, name);
    return str_has_suffix(name, ".service")
               ? xasprintf("%.*s.timer", (int)(strlen(name) - strlen(".service")), name)
               : NULL;
}

/* Warns about jobs, timers and ports. A timer and its service are compared once, if both are in 'args'. */
static void warn_of_surprises(const struct local_file *source, const char *path, const char *name,
                              const struct strlist *args)
{
    _cleanup_(freep) char *other_name = name_neighbour(source, name);
    _cleanup_(local_file_freep) struct local_file *other =
        other_name != NULL ? read_neighbour(path, other_name) : NULL;
    const bool later = other != NULL && str_has_suffix(name, ".service") && strlist_has(args, other->path);
    struct unit_warnings warnings = {0};

    job_warnings_find(source->file, name,
                      &(struct job_surroundings){.other_name = other != NULL ? other_name : NULL,
                                                 .other = other != NULL && !later ? other->file : NULL,
                                                 .has_summer_time = moment_has_summer_time},
                      &warnings);
    port_warnings_find(source->file, name, &warnings);
    local_file_print_warnings(&warnings, path);
    unit_warnings_done(&warnings);
}

static int verify(const char *arg, const struct strlist *args, struct err *err)
{
    _cleanup_(freep) char *path = unit_name_mangle_path(arg), *name = unit_name_mangle(arg);
    _cleanup_(local_file_freep) struct local_file *source = NULL;
    int r = unit_name_check(name, err);

    if (r == 0)
        r = local_file_read(path, &source, err);
    if (r == -ENOENT) {
        _cleanup_(freep) char *misnamed = local_file_misnamed(path);

        return err_set(err, r, "%s: %s%s", path, strerror(ENOENT), misnamed);
    }
    if (r == 0)
        r = local_file_check(source, name, err);
    if (r < 0)
        return err_prefix(err, r, "%s", path);
    local_file_warn(source, path, name);
    warn_of_surprises(source, path, name, args);
    return 0;
}

int verb_verify(struct ctl *ctl, const struct strlist *args)
{
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < args->count; i++) {
        struct err err = {0};
        int r = verify(args->items[i], args, &err);

        if (r < 0)
            code = ctl_fail(&err, r, NULL);
    }
    return code;
}
