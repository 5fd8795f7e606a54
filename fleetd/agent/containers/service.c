/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/service.h"

#include "base/alloc.h"
#include "units/name.h"
#include "units/xfleet.h"

/* ---- the unit's service ---- */

static bool names_units(const struct unit_option *option)
{
    static const char *const names[] = {
        "After",     "Before",     "BindsTo",  "Conflicts",          "OnFailure",
        "OnSuccess", "PartOf",     "Requires", "PropagatesReloadTo", "PropagatesStopTo",
        "Requisite", "Upholds",    "Wants",    "StopPropagatedFrom", "ReloadPropagatedFrom",
        "WantedBy",  "RequiredBy", "UpheldBy",
    };

    return (streq(option->section, "Unit") || streq(option->section, "Install")) &&
           STR_INDEX(names, option->name) >= 0;
}

static bool is_dropped(const struct unit_option *option, const char *unit,
                       const struct generator_input *input)
{
    if (quadlet_kind_of(unit) == QUADLET_NETWORK || quadlet_kind_of(unit) == QUADLET_VOLUME)
        return true;
    for (size_t i = 0; i < input->count; i++) {
        const struct input_file *file = &input->files[i];

        if (file->kind != QUADLET_NONE && (streq(unit, file->service) || streq(unit, file->own_service)))
            return true;
    }
    return streq(option->section, "Install") &&
           (streq(unit, "default.target") || streq(unit, "multi-user.target"));
}

static void copy_dependencies(struct unit_file *to, const struct unit_option *option,
                              const struct generator_input *input)
{
    _cleanup_(strlist_done) struct strlist units = {0}, kept = {0};
    _cleanup_(freep) char *line = NULL;

    xfleet_split_words(option->value, &units);
    for (size_t i = 0; i < units.count; i++) {
        const char *unit = units.items[i];

        if (quadlet_is_scheduled(quadlet_kind_of(unit)))
            strlist_take(&kept, quadlet_service_name(unit, NULL));
        else if (!is_dropped(option, unit, input))
            strlist_add(&kept, unit);
    }
    line = strlist_join(&kept, " ");
    if (kept.count > 0 || units.count == 0)
        unit_file_add(to, option->section, option->name, line);
}

static void copy_option(struct unit_file *to, const struct unit_option *option,
                        const struct generator_input *input)
{
    if (names_units(option))
        copy_dependencies(to, option, input);
    else
        unit_file_add(to, option->section, option->name, option->value);
}

char *container_service(const struct unit_file *generated, const struct unit_file *stored,
                        const struct generator_input *input)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();

    /* With SourcePath=, systemd would want a reload when that file goes. */
    for (size_t i = 0; i < generated->count; i++)
        if (!streq(generated->options[i].name, "SourcePath"))
            copy_option(file, &generated->options[i], input);
    for (size_t i = 0; i < stored->count; i++) {
        const struct unit_option *option = &stored->options[i];

        if (!generator_reads_section(option->section) && !streq(option->section, QUADLET_SECTION))
            copy_option(file, option, input);
    }
    if (input->pod_service != NULL)
        unit_file_add(file, "Install", "WantedBy", input->pod_service);
    return unit_file_serialize(file, NULL);
}

/* ---- networks and volumes ---- */

struct unit_file *container_resource_service(const struct unit_file *generated, const struct input_file *file,
                                             const char *directory)
{
    struct unit_file *service = unit_file_new();

    for (size_t i = 0; i < generated->count; i++) {
        const struct unit_option *option = &generated->options[i];
        _cleanup_(freep) char *named = unit_name_expand(file->own_service, option->value),
                              *value = written_unit_expand(named, directory != NULL ? "Y" : "", &directory);

        /* The task stops at once, and the network must stay. */
        if (streq(option->section, "Service") && !str_has_prefix(option->name, "ExecStop"))
            unit_file_add(service, option->section, option->name, value);
    }
    return service;
}

/* ---- the surge copy ---- */

/* Appends CONTAINER_SURGE_SUFFIX to each word of the command that is 'word'. */
static void rename_word(struct unit_option *option, const char *word)
{
    const size_t size = strlen(word);
    struct strbuf line = {0};
    const char *rest = option->value;

    while (*rest != '\0') {
        const size_t length = strcspn(rest, " ");
        const bool is_it = length == size && strncmp(rest, word, size) == 0;
        /* Only "podman run --name" names the container: the image or an argument may be the same word. */
        const bool is_name = !streq(option->name, "ExecStart") || word[0] == '-' ||
                             (line.size > 0 && str_has_suffix(line.text, " --name "));

        strbuf_addf(&line, "%.*s%s%s", (int)length, rest, is_it && is_name ? CONTAINER_SURGE_SUFFIX : "",
                    rest[length] == ' ' ? " " : "");
        rest += length + (rest[length] == ' ');
    }
    free(option->value);
    option->value = strbuf_take(&line);
}

/* The generator's name comes first in the command. Older versions write it as "--name=NAME". */
void container_rename_surge(struct unit_file *written)
{
    const char *found = strstr(unit_file_last(written, "Service", "ExecStart"), " --name");
    _cleanup_(freep) char *name = NULL, *flag = NULL;

    if (found == NULL)
        return;
    found += strlen(" --name");
    found += strspn(found, " =");
    name = xstrndup(found, strcspn(found, " "));
    flag = xasprintf("--name=%s", name);
    for (size_t i = 0; i < written->count; i++) {
        struct unit_option *option = &written->options[i];

        /* The label marks the command of a network or volume, which may have the container's name. */
        if (!streq(option->section, "Service") || !str_has_prefix(option->name, "Exec") ||
            (streq(option->name, "ExecStartPre") && strstr(option->value, INPUT_CHECKSUM_LABEL) != NULL))
            continue;
        rename_word(option, name);
        rename_word(option, flag);
        rename_word(option, "--cidfile=%t/%N.cid");
    }
}
