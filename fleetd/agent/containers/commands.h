/* SPDX-License-Identifier: Apache-2.0 */
/* The [Service] options with which the agent runs Podman for one task (task.h). Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

#define PODMAN_PROGRAM "podman" /* systemd searches for it. */

/* How a unit wants Podman to be run. All zero: as the host has set it up. The words may have specifiers and
 * variables, which systemd replaces. */
struct podman_options {
    struct strlist environment, environment_files; /* Values of the options in [Service]. */
    struct strlist global_arguments;               /* Before Podman's verb. */
    struct strlist pull_arguments;
};

/* Reads the options of a stored Quadlet file. 'directory' replaces %Y, and may be NULL. */
void podman_options_read(struct podman_options *options, const struct unit_file *file, const char *unit,
                         const char *directory);
void podman_options_copy(struct podman_options *to, const struct podman_options *from);
void podman_options_done(struct podman_options *options);

/* Whether Podman surely uses the store that the host has set up. */
bool podman_options_are_hosts(const struct podman_options *options);

/* Equal for all units to which 'name' means the same image in the same store. NULL: that depends on a
 * variable, which only systemd knows. The caller owns it. */
char *podman_image_key(const struct podman_options *options, const char *name);

/* A service that has the environment of 'options', and no command yet. */
struct unit_file *podman_service_new(const struct podman_options *options);

/* Adds a command. 'verb' has words with blanks between them; with a "-" before it, the command may fail.
 * 'format' is a Go template for its output, or NULL. 'arguments' is a list of words like those of 'options',
 * and ends with NULL. */
void podman_add_command(struct unit_file *service, const struct podman_options *options, const char *verb,
                        const char *format, const char *const *arguments);

/* Adds a command that prints the file with a line break at its end, or nothing if it cannot. */
void podman_add_file(struct unit_file *service, const char *path);

#define PODMAN_ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Appends the rest of each line of a command's output that begins with 'key' and a blank. */
void podman_output_values(const char *output, const char *key, struct strlist *ret);

/* Podman repeats its error in warnings and events. Returns only the error from a helper's failure, if there
 * is one. The caller owns the text. */
char *podman_shorten_failure(const char *failure);
