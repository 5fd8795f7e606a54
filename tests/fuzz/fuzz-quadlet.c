/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a Quadlet file. A refusal has a text, and no path of an accepted file leaves its directory. */
#include <config.h>

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "tests/fuzz/fuzz.h"
#include "units/check.h"
#include "units/files/named_paths.h"
#include "units/prefix/leaks.h"
#include "units/prefix/rewrite.h"
#include "units/prefix/shared.h"
#include "units/requirements.h"
#include "units/warnings.h"

static bool exists(const char *path, bool is_pattern, void *data)
{
    assert(manifest_check_path(path, NULL) == 0);
    return true;
}

static void check_as(struct unit_file *file, const char *file_name, const char *name)
{
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    _cleanup_(strlist_done) struct strlist paths = {0};
    struct unit_warnings warnings = {0};
    struct err err = {0};

    unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, file_name);
    r = requirements_new(file, name);
    assert(r->state.directories.count <= STATE_DIRECTORIES_MAX);
    if (unit_check(name, file, &err) < 0) {
        assert(err.text[0] != '\0');
    } else {
        for (size_t i = 0; i < r->quadlet->companion_count; i++)
            assert(strchr(r->quadlet->companions[i].file, '/') == NULL);
    }
    named_paths_find(file, exists, NULL, &paths, NULL);
    unit_warnings_find(file, name, &warnings);
    unit_warnings_done(&warnings);
    unit_file_remove(file, QUADLET_SECTION, QUADLET_FILE_OPTION);
}

static void add_prefix(struct unit_file *file)
{
    _cleanup_(prefix_names_done) struct prefix_names names = {.prefix = xstrdup("a-"),
                                                              .domain = xstrdup(".b")};
    _cleanup_(strlist_done) struct strlist resources = {0};
    const struct shared_view view = {.prefix = "a-", .own_ports = (char *)"80"};
    bool is_certain;

    unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, "web@.container");
    prefix_names_add(&names, "web@.service", file);
    prefix_rewrite(&names, "web@.service", file);
    UNIT_OPTION_FOREACH (option, file, NULL, NULL) {
        prefix_list_resources(option, &resources);
        free(prefix_leak_in_option(&names, option));
        free(prefix_leak_in_line(&names, option->value, false));
        free(prefix_value_in_effect(file, option));
        free(shared_find(&view, option->value, false, &is_certain));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (unit_file_parse((const char *)data, size, &file, NULL) < 0)
        return 0;
    check_as(file, "web@.container", "web@1.service");
    check_as(file, "shop.pod", "shop-pod.service");
    for (size_t i = 0; i < file->count; i++) {
        free(quadlet_anchor_paths(&file->options[i]));
        free(quadlet_repository(file->options[i].value));
    }
    add_prefix(file);
    return 0;
}
