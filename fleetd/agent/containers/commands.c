/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/commands.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/helper.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "units/exec_line.h"
#include "units/name.h"
#include "units/quadlet/names.h"
#include "units/quadlet/pull_arguments.h"
#include "units/text.h"
#include "units/xfleet.h"

#define ERROR_MARK " Error: "

/* ---- the options of a unit ---- */

/* The commands run in a service of another name. */
static char *resolve(const char *value, const char *unit, const char *directory)
{
    _cleanup_(freep) char *line = xfleet_join_lines(value), *named = unit_name_expand(unit, line);

    return written_unit_expand(named, directory != NULL ? "Y" : "", &directory);
}

void podman_options_read(struct podman_options *options, const struct unit_file *file, const char *unit,
                         const char *directory)
{
    const char *section = quadlet_section(quadlet_kind_of(quadlet_stored_name(file)));

    quadlet_pull_arguments(file, &options->pull_arguments);
    for (size_t i = 0; i < options->pull_arguments.count; i++) {
        _cleanup_(freep) char *written = options->pull_arguments.items[i];

        options->pull_arguments.items[i] = resolve(written, unit, directory);
    }
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        const bool is_service = streq(option->section, "Service"), is_own = streq(option->section, section);
        _cleanup_(freep) char *value = is_service || is_own ? resolve(option->value, unit, directory) : NULL;

        if (is_service && streq(option->name, "Environment"))
            strlist_add(&options->environment, value);
        else if (is_service && streq(option->name, "EnvironmentFile")) /* The unit may create the file. */
            strlist_take(&options->environment_files,
                         xasprintf("%s%s", value[0] == '-' || value[0] == '\0' ? "" : "-", value));
        else if (is_own && streq(option->name, "GlobalArgs"))
            text_split_words(value, false, &options->global_arguments);
        else if (is_own && streq(option->name, "ContainersConfModule") && value[0] != '\0')
            strlist_take(&options->global_arguments, xasprintf("--module=%s", value));
    }
}

void podman_options_copy(struct podman_options *to, const struct podman_options *from)
{
    strlist_copy(&to->environment, &from->environment);
    strlist_copy(&to->environment_files, &from->environment_files);
    strlist_copy(&to->global_arguments, &from->global_arguments);
    strlist_copy(&to->pull_arguments, &from->pull_arguments);
}

void podman_options_done(struct podman_options *options)
{
    strlist_done(&options->environment);
    strlist_done(&options->environment_files);
    strlist_done(&options->global_arguments);
    strlist_done(&options->pull_arguments);
}

bool podman_options_are_hosts(const struct podman_options *options)
{
    return options->environment.count + options->environment_files.count + options->global_arguments.count ==
           0;
}

char *podman_image_key(const struct podman_options *options, const char *name)
{
    _cleanup_(freep) char *arguments = strlist_join(&options->global_arguments, " "),
                          *environment = strlist_join(&options->environment, " ");

    if (strchr(name, '$') != NULL || strchr(arguments, '$') != NULL)
        return NULL;
    return xasprintf("%s\n%s\n%s", name, arguments, environment);
}

/* ---- commands ---- */

struct unit_file *podman_service_new(const struct podman_options *options)
{
    struct unit_file *service = unit_file_new();

    for (size_t i = 0; i < options->environment.count; i++)
        unit_file_add(service, "Service", "Environment", options->environment.items[i]);
    for (size_t i = 0; i < options->environment_files.count; i++)
        unit_file_add(service, "Service", "EnvironmentFile", options->environment_files.items[i]);
    return service;
}

/* exec_line_quote() doubles each '%', and leaves each '$'. */
static void add_word(struct strbuf *line, const char *word, bool is_literal)
{
    _cleanup_(freep) char *quoted = exec_line_quote(word, false);

    strbuf_add(line, " ");
    for (const char *c = quoted; *c != '\0'; c++) {
        strbuf_add_bytes(line, c, 1);
        if (*c == '$' && is_literal)
            strbuf_add(line, "$");
        else if (*c == '%' && !is_literal)
            c++;
    }
}

static void add_words(struct strbuf *line, const struct strlist *words)
{
    for (size_t i = 0; i < words->count; i++)
        add_word(line, words->items[i], false);
}

void podman_add_command(struct unit_file *service, const struct podman_options *options, const char *verb,
                        const char *format, const char *const *arguments)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};
    const bool may_fail = verb[0] == '-';

    strbuf_add(&line, may_fail ? "-" PODMAN_PROGRAM : PODMAN_PROGRAM);
    add_words(&line, &options->global_arguments);
    strbuf_addf(&line, " %s", verb + may_fail);
    for (size_t i = 0; i < options->pull_arguments.count; i++) {
        const char *flag = options->pull_arguments.items[i];

        if (str_has_prefix(verb + may_fail, "pull") ||
            (str_has_prefix(verb + may_fail, "manifest") &&
             (str_has_prefix(flag, "--authfile") || str_has_prefix(flag, "--tls-verify"))))
            add_word(&line, flag, false);
    }
    if (format != NULL) {
        strbuf_add(&line, " --format");
        add_word(&line, format, true);
    }
    for (size_t i = 0; arguments != NULL && arguments[i] != NULL; i++)
        add_word(&line, arguments[i], false);
    unit_file_add(service, "Service", "ExecStart", line.text);
}

void podman_add_file(struct unit_file *service, const char *path)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};

    strbuf_add(&line, "-grep --no-messages ^ --");
    add_word(&line, path, true);
    unit_file_add(service, "Service", "ExecStart", line.text);
}

void podman_output_values(const char *output, const char *key, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    const size_t size = strlen(key);

    strlist_add_split(&lines, output, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], key) && lines.items[i][size] == ' ')
            strlist_add(ret, lines.items[i] + size + 1);
}

char *podman_shorten_failure(const char *failure)
{
    const char *last = NULL, *end;

    /* An earlier error is that of a command which may fail. */
    for (const char *at = strstr(failure, ERROR_MARK); at != NULL; at = strstr(at + 1, ERROR_MARK))
        last = at + strlen(ERROR_MARK);
    if (last == NULL)
        return xstrdup(failure);
    end = strstr(last, HELPER_LINE_SEPARATOR);
    return end != NULL ? xstrndup(last, (size_t)(end - last)) : xstrdup(last);
}
