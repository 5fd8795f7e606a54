/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/linked_files.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/files/local_tree.h"
#include "units/quadlet/names.h"
#include "units/reading.h"
#include "units/systemd_option.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

bool linked_file_is_foreign(const char *path, const char *unit_path)
{
    _cleanup_(freep) char *directory = local_tree_directory_of(unit_path), *real = realpath(path, NULL);
    const char *rest = directory != NULL && real != NULL ? local_tree_below(real, directory) : NULL;
    const char *slash = strrchr(path, '/');

    if (rest == NULL)
        return true;
    return strstr(rest, "/.") != NULL && !streq(rest + 1, slash != NULL ? slash + 1 : path);
}

/* The parsers skip text before the first section, but quote it in a warning. */
static bool has_text_before_sections(const char *text, size_t size)
{
    _cleanup_(freep) char *copy = xstrndup(text, size);
    const char *p = copy + (str_has_prefix(copy, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);

    for (p += strspn(p, " \t\r\n"); *p == '#' || *p == ';'; p += strspn(p, " \t\r\n"))
        p += strcspn(p, "\r\n");
    return *p != '[' && *p != '\0';
}

static bool is_section_of_units(const char *section)
{
    for (enum quadlet_kind kind = QUADLET_CONTAINER; kind <= QUADLET_ARTIFACT; kind++)
        if (streq(section, quadlet_section(kind)))
            return true;
    return str_has_prefix(section, "X-") || streq(section, "Quadlet") ||
           systemd_section_exists(NULL, section);
}

bool linked_file_is_unit(const char *text, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(unit_warnings_done) struct unit_warnings notes = {0};

    if (has_text_before_sections(text, size) || unit_file_read(text, size, &file, &notes, NULL) < 0)
        return false;
    for (size_t i = 0; i < file->count; i++)
        if (!is_section_of_units(file->options[i].section))
            return false;
    return true;
}
