/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/local_names.h"

#include <errno.h>
#include <fnmatch.h>

#include "base/alloc.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/files/overlay.h"
#include "fleetctl/quadlet/volume_files.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/names.h"

static bool is_compose_file(const char *path)
{
    return fnmatch("*compose*.y*ml", local_file_name(path), 0) == 0;
}

/* 'path' is that of a service. */
static char *container_path(const char *path)
{
    return xasprintf("%.*s.container", (int)(strlen(path) - strlen(".service")), path);
}

char *local_names_template_path(const char *path)
{
    _cleanup_(freep) char *template = unit_name_template(local_file_name(path));

    return template != NULL ? local_file_template_path(path, template) : NULL;
}

bool local_names_has_file(const char *path)
{
    _cleanup_(freep) char *template = local_names_template_path(path);

    return overlay_has(path) || (template != NULL && overlay_has(template));
}

char *local_names_path(const char *arg)
{
    _cleanup_(freep) char *path = unit_name_mangle_path(arg), *container = NULL;

    if (!str_has_suffix(path, ".service") || local_names_has_file(path))
        return TAKE_PTR(path);
    if (quadlet_is_scheduled(quadlet_kind_of(arg)) ||
        ((quadlet_kind_of(arg) != QUADLET_NONE || is_compose_file(arg)) && overlay_has(arg)))
        return xstrdup(arg);
    container = container_path(path);
    return local_names_has_file(container) ? TAKE_PTR(container) : TAKE_PTR(path);
}

char *local_names_unit(const char *path)
{
    const char *name = local_file_name(path);
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    _cleanup_(freep) char *template = NULL;

    if (quadlet_kind_of(path) == QUADLET_NONE)
        return unit_name_mangle(path);
    template = local_names_template_path(path);
    if (dropin_files_read_quadlet(path, name, &local, NULL) == -ENOENT && template != NULL)
        dropin_files_read_quadlet(template, name, &local, NULL);
    return quadlet_service_name(name, local != NULL ? local->file : NULL);
}

bool local_names_is_companion(const char *path)
{
    return quadlet_kind_of(path) == QUADLET_NETWORK || quadlet_kind_of(path) == QUADLET_VOLUME;
}

int local_names_check(const char *path, struct err *err)
{
    const char *refusal = quadlet_refusal(quadlet_kind_of(path));

    if (is_compose_file(path))
        refusal =
            "only apply, diff, verify and plan read a Compose file, and only if you name the file itself";
    return refusal != NULL ? err_set(err, -EINVAL, "%s", refusal) : 0;
}

/* ---- names in a file ---- */

/* systemd ignores such names, so only those in Quadlet files are meant for the generator. */
static bool names_units(const struct unit_option *option, bool is_quadlet)
{
    static const char *const theirs[] = {"After",     "Before",    "BindsTo", "Conflicts",
                                         "OnFailure", "OnSuccess", "PartOf",  "Requisite",
                                         "Requires",  "Upholds",   "Wants"};
    enum xfleet_option ours;

    /* A deprecated spelling keeps its value, so that an unchanged file gives the same stored unit. */
    if (streq(option->section, XFLEET_SECTION))
        return xfleet_find(option->name, &ours) && xfleet_row(ours)->names_units &&
               streq(option->name, xfleet_row(ours)->name);
    return is_quadlet && streq(option->section, "Unit") && STR_INDEX(theirs, option->name) >= 0;
}

static char *translate_words(const char *value, const char *path)
{
    static const char separators[] = " \t\r\n\"\\";
    struct strbuf text = {0};

    for (const char *p = value; *p != '\0';) {
        const size_t size = strcspn(p, separators), gap = strspn(p + size, separators);
        _cleanup_(freep) char *word = xstrndup(p, size), *file = local_file_template_path(path, word),
                              *unit = quadlet_is_scheduled(quadlet_kind_of(word)) && word[0] != '*' &&
                                              strchr(word, '/') == NULL
                                          ? local_names_unit(file)
                                          : NULL;

        strbuf_add(&text, unit ?: word);
        strbuf_add_bytes(&text, p + size, gap);
        p += size + gap;
    }
    return strbuf_take(&text);
}

void local_names_translate(struct unit_file *file, const char *path)
{
    const bool is_quadlet = quadlet_stored_name(file) != NULL;

    if (is_quadlet)
        volume_files_link(file, path);
    for (size_t i = 0; i < file->count; i++) {
        struct unit_option *option = &file->options[i];
        _cleanup_(freep) char *before = NULL;

        if (!names_units(option, is_quadlet))
            continue;
        before = option->value;
        option->value = translate_words(before, path);
    }
}
