/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/file_warnings.h"

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/quadlet/local_names.h"
#include "units/job_warnings.h"
#include "units/name.h"
#include "units/timer.h"

/* Reads the unit's file in the folder of 'path', or that of its template. NULL: there is none. */
static struct local_file *read_neighbour(const char *path, const char *name)
{
    _cleanup_(freep) char *plain = local_file_template_path(path, name), *own = local_names_path(plain),
                          *general = local_names_template_path(own);
    struct local_file *file = NULL;

    if (dropin_files_read_unit(own, name, NULL, &file, NULL) < 0 && general != NULL)
        dropin_files_read_unit(general, name, NULL, &file, NULL);
    return file;
}

/* Returns the name of the service that the timer starts, or of the timer that would start the service; NULL:
 * the unit is neither. */
char *file_warnings_neighbour(const struct apply_file *file)
{
    const char *name = file->name;

    if (str_has_suffix(name, ".timer"))
        return timer_starts(file->local->file, name);
    return str_has_suffix(name, ".service")
               ? xasprintf("%.*s.timer", (int)(strlen(name) - strlen(".service")), name)
               : NULL;
}

/* A timer and its service are compared once, with the timer, if both are among the files. */
static void warn_of_jobs(const struct apply_file *file, const struct apply_file *given, json_t *said)
{
    _cleanup_(freep) char *other_name = file_warnings_neighbour(file);
    _cleanup_(local_file_freep) struct local_file *read =
        other_name != NULL && given == NULL ? read_neighbour(file->local->path, other_name) : NULL;
    struct job_surroundings around = {.other_name =
                                          given != NULL || read != NULL ? other_name : file->start.starter,
                                      .other = read != NULL ? read->file : NULL,
                                      .has_summer_time = moment_has_summer_time,
                                      .lacks_zone = moment_lacks_zone,
                                      .now_wall_ms = wall_ms()};
    struct unit_warnings warnings = {0};

    if (given != NULL && str_has_suffix(file->name, ".timer"))
        around.other = given->local->file;
    job_warnings_find(file->local->file, file->name, &around, &warnings);
    local_file_print_warnings(file->local, &warnings, file->local->path, said);
    unit_warnings_done(&warnings);
}

void file_warnings_print(const struct apply_file *file, const struct apply_file *neighbour, json_t *said)
{
    local_file_warn(file->local, file->local->path, file->name, said);
    warn_of_jobs(file, neighbour, said);
}
