/* SPDX-License-Identifier: Apache-2.0 */
/* Any Compose file. Behind "@@" comes the text of the override file and all other YAML files if it begins
 * with "services:", or else of the remaining files. No result leaves its directory, and none has an option
 * that runs a command on the host without a warning. No printed command has a second line. */
#include <config.h>

#include <assert.h>

#include "fleetctl/convert/compose.h"
#include "protocol/variables_file.h"
#include "tests/fuzz/fuzz.h"
#include "units/files/manifest.h"
#include "units/files/private_paths.h"

static const char *input, *separator, *input_end;

static int read_input(const char *path, size_t size_max, struct project_file *ret)
{
    const bool is_main = streq(path, "compose.yaml");
    const char *start = is_main || separator == NULL ? input : separator + 2;
    const size_t size = (size_t)((is_main ? separator ?: input_end : input_end) - start);
    const bool is_yaml = memmem(start, size, "services:", strlen("services:")) == start;

    if (!is_main && (separator == NULL || matches_any(path, "*.y*ml") != is_yaml))
        return -ENOENT;
    ret->is_directory = str_has_suffix(path, "dir");
    if (ret->is_directory)
        strlist_add(&ret->entries, "file");
    else if (size > size_max)
        return -EFBIG;
    else
        strbuf_add_bytes(&ret->content, start, size);
    return 0;
}

static void check_file(const char *path, const struct strbuf *text, bool has_warning)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    int r;

    assert(manifest_check_path(path, NULL) == 0);
    if (matches_any(path, "files configs"))
        return;
    if (private_path_has_variables(path)) {
        _cleanup_(variables_file_done) struct variables_file variables = {0};
        const bool is_valid = variables_file_parse(text->text, &variables);

        assert(is_valid);
        return;
    }
    r = unit_file_parse(text->text, text->size, &file, NULL);
    assert(r == 0 || r == -E2BIG);
    if (r < 0)
        return;
    UNIT_OPTION_FOREACH (option, file, NULL, NULL) {
        assert(matches_any(option->section, "Unit Container Volume Service X-Fleet"));
        assert(!matches_any(option->name, "Exec?*") || (has_warning && streq(option->section, "X-Fleet")));
        assert(strchr(option->value, '\n') == NULL);
    }
}

static const struct unit_file *find_nothing(struct project *p, const char *unit)
{
    return NULL;
}

static enum image_answer ask_image(struct project *p, const char *image, struct strlist *ret,
                                   const char **ret_why)
{
    if (strlen(image) % 2 == 0) {
        *ret_why = "try again";
        return IMAGE_UNKNOWN;
    }
    strlist_add(ret, "/var/lib/data");
    return IMAGE_KNOWN;
}

static int count_untracked(const char *path)
{
    return strstr(path, "git") != NULL ? 0 : -EIO;
}

static bool has_nothing(struct project *p, const char *name)
{
    return false;
}

static void convert(const uint8_t *data, size_t size, bool is_direct)
{
    char *environment[] = {(char *)"HOME=/root", NULL};
    _cleanup_(compose_done) struct project p = {.read = read_input,
                                                .count_untracked = count_untracked,
                                                .environment = environment,
                                                .directory = "",
                                                .real_directory = "/app",
                                                .output = "units/",
                                                .name = "app",
                                                .is_direct = is_direct,
                                                .find_stored = find_nothing,
                                                .ask_image = ask_image,
                                                .has_credential = has_nothing};

    input = project_keep(&p, xmemdup(data, size));
    input_end = input + size;
    separator = memmem(input, size, "@@", 2);
    compose_convert(&p, "compose.yaml");
    for (size_t i = 0; i < p.commands.count && p.error == NULL; i++)
        assert(strpbrk(p.commands.items[i], "\r\n\x1b") == NULL);
    if (p.error == NULL)
        NAME_MAP_FOREACH (struct project_file, file, &p.files)
            check_file(name_map_name(file), &file->content, name_set_count(&p.warnings) > 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    convert(data, size, false);
    convert(data, size, true);
    return 0;
}
