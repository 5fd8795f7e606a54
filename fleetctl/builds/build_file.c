/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/build_file.h"

#include "base/alloc.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/files/confinement.h"
#include "units/quadlet/names.h"
#include "units/quadlet/values.h"
#include "units/text.h"
#include "units/xfleet.h"

static const struct key {
    const char *name;
    const char *option; /* NULL: a function below reads the key. */
    bool has_words, needs_podman;
} keys[] = {
    {.name = "Arch"},
    {"AuthFile", "authfile", .needs_podman = true},
    {"BuildArg", .has_words = true},
    {"DNS", "dns", .needs_podman = true},
    {"DNSOption", "dns-option", .needs_podman = true},
    {"DNSSearch", "dns-search", .needs_podman = true},
    {"Environment", "env", .has_words = true, .needs_podman = true},
    {.name = "File"},
    {"ForceRM", .option = "force-rm"},
    {"GroupAdd", "group-add", .needs_podman = true},
    {.name = "ImageTag"}, /* Without effect: a diff must not move the user's tags. */
    {"Label", "label", .has_words = true},
    {"Network", .option = "network"},
    {"PodmanArgs", .has_words = true, .needs_podman = true},
    {"Pull", "pull", .needs_podman = true},
    {"Retry", "retry", .needs_podman = true},
    {"RetryDelay", "retry-delay", .needs_podman = true},
    {"Secret", "secret", .has_words = true},
    {.name = "SetWorkingDirectory"},
    {"TLSVerify", "tls-verify", .needs_podman = true},
    {"Target", .option = "target"},
    {.name = "Variant"},
    {"Volume", "volume", .needs_podman = true},
};

/* Dependencies and time limits are for the service that Quadlet would generate, and do not change the image.
 */
static bool is_known(const struct unit_option *option)
{
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        if (streq(option->section, "Build") && streq(option->name, keys[i].name))
            return true;
    return text_has_word("Unit Install Quadlet", option->section) ||
           (streq(option->section, "Service") &&
            text_has_word("WorkingDirectory TimeoutSec TimeoutStartSec RemainAfterExit Type", option->name));
}

static int check_option(const struct unit_option *option, struct err *err)
{
    if (!is_known(option))
        return err_set(
            err, -EINVAL,
            "fleet cannot pass %s= of [%s] on to the builder: remove it, or build the image yourself",
            option->name, option->section);
    if (!streq(option->section, "Unit") && strpbrk(option->value, "%$") != NULL)
        return err_set(err, -EINVAL,
                       "%s= has a specifier or variable, and no systemd runs the build: write the value, or "
                       "a relative path",
                       option->name);
    return 0;
}

/* 'path' as the file at 'base' means it. The caller owns the result. */
static char *beside(const char *base, const char *path)
{
    return path[0] == '/' || recipe_is_url(path) ? xstrdup(path) : local_file_template_path(base, path);
}

/* Where the value has a path; NULL: it has none. */
static const char *find_path(const struct key *key, const char *value)
{
    const char *source = strstr(value, "src=") ?: strstr(value, "source=");

    if (streq(key->name, "Secret") && source != NULL && strstr(value, "type=env") == NULL)
        return strchr(source, '=') + 1;
    return streq(key->name, "AuthFile") || (streq(key->name, "Volume") && value[0] == '.') ? value : NULL;
}

static int add_value(struct recipe *recipe, const struct key *key, const char *value, struct err *err)
{
    const char *path = find_path(key, value), *equals = strchrnul(value, '=');
    _cleanup_(freep) char *name = xstrndup(value, (size_t)(equals - value)),
                          *source = xstrndup(value, strcspn(value, ":"));

    if (key->needs_podman && recipe->podman_key == NULL)
        recipe->podman_key = xstrdup(key->name);
    if (text_has_word("Network Volume", key->name) && quadlet_kind_of(source) != QUADLET_NONE)
        return err_set(err, -EINVAL,
                       "%s=%s exists only on the cluster, and the build runs on this computer: remove it",
                       key->name, source);
    if (streq(key->name, "BuildArg")) {
        value = equals[0] != '\0' ? equals + 1 : getenv(name);
        if (value != NULL && equals[0] == '\0' && str_has_prefix(name, OWN_VARIABLES_PREFIX))
            return err_set(err, -EINVAL, "%s " OWN_VARIABLE_REFUSAL, name);
        return value != NULL ? recipe_add_argument(recipe, name, value, err) : 0;
    }
    if (text_has_word("ForceRM TLSVerify", key->name))
        value = xfleet_is_true(value) ? "true" : "false";
    if (path != NULL) {
        _cleanup_(freep) char *directory = local_tree_directory_of(recipe->path),
                              *base = xasprintf("%s/", directory ?: "."), *whole = beside(base, path);

        if (!streq(key->name, "Volume"))
            strlist_take(&recipe->secret_files, xstrndup(whole, strcspn(whole, ",")));
        strlist_take(&recipe->options,
                     xasprintf("--%s=%.*s%s", key->option, (int)(path - value), value, whole));
    } else if (key->option != NULL) {
        strlist_take(&recipe->options, xasprintf("--%s=%s", key->option, value));
    } else if (streq(key->name, "PodmanArgs")) {
        strlist_add(&recipe->options, value);
    }
    return 0;
}

static int add_key(struct recipe *recipe, const struct unit_file *file, const struct key *key,
                   struct err *err)
{
    _cleanup_(strlist_done) struct strlist values = {0};
    int r = 0;

    UNIT_OPTION_FOREACH (option, file, "Build", key->name) {
        _cleanup_(freep) char *line = xfleet_join_lines(option->value);

        if (line[0] == '\0')
            strlist_done(&values);
        if (key->has_words)
            text_split_words(line, false, &values);
        else
            quadlet_split(option, &values);
    }
    for (size_t i = 0; i < values.count && r == 0; i++)
        r = add_value(recipe, key, values.items[i], err);
    return r;
}

static int read_context(struct recipe *recipe, const struct unit_file *file, struct err *err)
{
    _cleanup_(freep) char *given = quadlet_last(file, "Build", "SetWorkingDirectory"),
                          *name = quadlet_last(file, "Build", "File"),
                          *working = quadlet_last(file, "Service", "WorkingDirectory"),
                          *inner = xasprintf("%s%s", working, working[0] != '\0' ? "/" : ""),
                          *base = beside(recipe->path, inner);
    const bool is_path = given[0] != '\0' && !text_has_word("file unit", given);

    if (name[0] != '\0')
        recipe->file = recipe_is_url(given) ? xstrdup(name) : beside(base, name);
    if (is_path || streq(given, "unit") || working[0] != '\0')
        recipe->context = beside(base, is_path ? given : ".");
    else if (recipe->file != NULL && !recipe_is_url(name))
        recipe->context = beside(recipe->file, ".");
    else
        return err_set(err, -EINVAL, "it names no context: write SetWorkingDirectory=DIRECTORY in [Build]");
    /* Podman looks for the file in the context, too. */
    if (recipe->file != NULL && name[0] != '/' && !recipe_is_url(name) && !recipe_is_url(given) &&
        access(recipe->file, F_OK) < 0 && is_path) {
        free(recipe->file);
        recipe->file = xasprintf("%s/%s", recipe->context, name);
    }
    return 0;
}

int build_file_read(const struct unit_file *file, const char *path, struct recipe *ret, struct err *err)
{
    _cleanup_(freep) char *arch = quadlet_last(file, "Build", "Arch"),
                          *variant = quadlet_last(file, "Build", "Variant");
    const char *name = local_file_name(path);
    int r = 0;

    ret->path = xstrdup(path);
    ret->name = xstrndup(name, strlen(name) - strlen(quadlet_suffix(QUADLET_BUILD)));
    if (arch[0] != '\0')
        ret->platform =
            xasprintf("linux/%s%s%s", arch, variant[0] != '\0' ? "/" : "", local_file_name(variant));
    else if (variant[0] != '\0')
        return err_set(err, -EINVAL, "Variant= needs Arch=");
    for (size_t i = 0; i < file->count && r == 0; i++)
        r = check_option(&file->options[i], err);
    for (size_t i = 0; i < ARRAY_SIZE(keys) && r == 0; i++)
        r = add_key(ret, file, &keys[i], err);
    return r < 0 ? r : read_context(ret, file, err);
}
