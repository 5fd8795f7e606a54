/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/addons/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/addons/settings.h"
#include "fleetctl/files/confinement.h"
#include "fleetctl/files/overlay.h"
#include "fleetctl/output/output.h"
#include "units/addon.h"
#include "units/name.h"
#include "units/quadlet/names.h"
#include "units/slips.h"
#include "units/xfleet.h"

#define TEXT_SIZE_MAX   ((size_t)256 * 1024)
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define DROPIN          ".d/00-addon.conf" /* Before the user's drop-ins, which can reset its lines. */

/* "DIR/NAME", as the user would write it. The caller owns it. */
static char *path_in(const char *directory, const char *name)
{
    return xasprintf("%s%s%s", directory, str_has_suffix(directory, "/") ? "" : "/", name);
}

/* Git stores links, so with one the directory's author could read any file
 * of the user who runs fleetctl. */
int addon_directory_read_file(const char *path, char **ret, struct err *err)
{
    size_t size = 0;
    _cleanup_(freep) char *real = realpath(path, NULL);
    int r;

    if (real != NULL && confinement_refusal(real) != NULL)
        return err_set(err, -EPERM, "%s: %s", path, confinement_refusal(real));
    r = file_read_at(AT_FDCWD, path, FILE_REGULAR | FILE_NO_LINK, TEXT_SIZE_MAX, ret, &size);
    if (r == -ENOENT || r == -ENOTDIR)
        return 0;
    if (r < 0)
        return err_set(err, -EIO, "%s: %s", path,
                       r == -ELOOP ? "it is a link: copy the file into the directory" : strerror(-r));
    if (strlen(*ret) != size)
        return err_set(err, -EINVAL, "%s: it has NUL bytes: save it as UTF-8", path);
    if (str_has_prefix(*ret, BYTE_ORDER_MARK))
        memmove(*ret, *ret + strlen(BYTE_ORDER_MARK), size + 1 - strlen(BYTE_ORDER_MARK));
    return 1;
}

int addon_directory_read_marker(const char *directory, char **ret, struct err *err)
{
    _cleanup_(freep) char *path = path_in(directory, ADDON_MARKER), *text = NULL;
    _cleanup_(strlist_done) struct strlist lines = {0}, names = {0};
    const int r = addon_directory_read_file(path, &text, err);

    if (r <= 0)
        return r;
    strlist_add_split(&lines, text, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (lines.items[i][0] != '#')
            xfleet_split_words(lines.items[i], &names);
    if (names.count != 1 || !addon_is_name(names.items[0]))
        return err_set(err, -EINVAL, "%s: expected the name of one add-on (fleetctl add lists them)", path);
    *ret = xstrdup(names.items[0]);
    return 1;
}

/* ---- settings ---- */

static int read_settings(const char *path, const struct addon *addon, struct addon_settings *ret,
                         struct err *err)
{
    _cleanup_(unit_warnings_done) struct unit_warnings slips = {0}, joined = {0};
    _cleanup_(freep) char *text = NULL;
    int r = addon_directory_read_file(path, &text, err);

    if (r < 0)
        return r;
    r = addon_settings_read(ret, addon, text ?: "", err);
    if (r < 0)
        return err_prefix(err, r, "%s", path);
    slips_find_joined_words(path, text ?: "", &joined);
    for (size_t i = 0; i < joined.count; i++)
        print_warning("%s; %s", joined.items[i].what, joined.items[i].suggestion);
    /* A word too many can leave data out of the backups, or admit an address. */
    slips_find_in_environment(path, text ?: "", false, &slips);
    return slips.count == 0
               ? 0
               : err_set(err, -EINVAL, "%s: %s; to keep the text as it is, put the value in single quotes",
                         slips.items[0].what, slips.items[0].suggestion);
}

/* Marks the settings that the cluster has as credentials. */
static int find_credentials(struct ctl *ctl, const char *path, struct addon_settings *settings,
                            struct err *err)
{
    _cleanup_(freep) char *prefix = xasprintf("%s.", settings->addon->name);
    _cleanup_(json_decrefp) json_t *list = NULL;
    int r = 0;

    if (ctl->api != NULL && unit_file_get(settings->addon->manifest, ADDON_SECTION, "Secret") != NULL)
        r = ctl_read_all(ctl, "credentials", "credentials", true, &list, err);
    JSON_FOREACH (credential, list) {
        const char *name = ctl_api_text(credential, "name"),
                   *key = str_has_prefix(name, prefix) ? name + strlen(prefix) : NULL;
        struct addon_setting *setting;

        if (key == NULL || !streq(ctl_api_text(credential, "state"), "set"))
            continue;
        if (!addon_settings_is_secret(settings, key)) {
            print_warning("the credential %s is no secret setting of add-on %s: check its name, or write "
                          "the setting into %s",
                          name, settings->addon->name, path);
            continue;
        }
        setting = NAME_MAP_ENSURE(&settings->by_key, key, struct addon_setting);
        setting->is_credential = true;
        if (setting->line > 0 && setting->value[0] != '\0')
            print_warning(
                "%s: line %u: %s is ignored, because the credential %s has that setting: remove one of them",
                path, setting->line, key, name);
    }
    return r == -ENOENT ? 0 : r;
}

static int check_settings(struct ctl *ctl, const char *path, struct addon_settings *settings,
                          bool needs_cluster, struct err *err)
{
    _cleanup_(strlist_done) struct strlist errors = {0}, secrets = {0};
    const int r = find_credentials(ctl, path, settings, err);

    if (r < 0 && needs_cluster)
        return err_prefix(err, r, "cannot read the credentials of add-on %s", settings->addon->name);
    addon_settings_find_unknown(settings, &errors);
    addon_settings_find_missing(settings, &errors, needs_cluster ? &errors : &secrets);
    for (size_t i = 0; i < secrets.count; i++)
        print_warning("%s: %s", path, secrets.items[i]);
    for (size_t i = 0; i < errors.count; i++)
        print_error("%s: %s", path, errors.items[i]);
    return errors.count == 0 ? 0 : err_set(err, -EINVAL, "%s: nothing was changed", path);
}

int addon_directory_find_secrets(struct ctl *ctl, const char *directory, const struct addon *addon,
                                 struct strlist *ret, struct err *err)
{
    _cleanup_(addon_settings_done) struct addon_settings settings = {0};
    _cleanup_(freep) char *path = path_in(directory, addon->settings_path);
    const int r = read_settings(path, addon, &settings, err) ?: find_credentials(ctl, path, &settings, err);

    if (r == 0)
        addon_settings_find_secrets(&settings, ret);
    return r;
}

/* ---- the shipped files ---- */

static int write_file(const char *top, const char *name, const char *bytes, size_t size, mode_t mode)
{
    _cleanup_(freep) char *path = path_in(top, name);
    _cleanup_(closep) int fd = -1;

    for (char *slash = path + strlen(top); (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        file_make_directory(path); /* After a failure, the file cannot be created. */
    }
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
    return fd < 0 || fchmod(fd, mode) < 0 ? -errno : file_write_all(fd, bytes, size);
}

static bool is_unit(const char *path)
{
    const enum quadlet_kind kind = quadlet_kind_of(path);

    return strchr(path, '/') == NULL &&
           (kind != QUADLET_NONE ? quadlet_is_scheduled(kind) : unit_name_check(path, NULL) == 0);
}

/* Replaces each ${KEY} by that setting. */
static void add_value(struct strbuf *text, const struct addon_settings *settings, const char *value)
{
    for (const char *begin, *end; (begin = strstr(value, "${")) != NULL && (end = strchr(begin, '}')) != NULL;
         value = end + 1) {
        _cleanup_(freep) char *key = xstrndup(begin + 2, (size_t)(end - begin) - 2);
        const struct addon_setting *setting = name_map_get(&settings->by_key, key);

        strbuf_add_bytes(text, value, (size_t)(begin - value));
        if (setting != NULL && setting->value != NULL)
            strbuf_add_bytes(text, setting->value, strcspn(setting->value, "\r\n"));
        else
            strbuf_addf(text, "${%s}", key);
    }
    strbuf_addf(text, "%s\n", value);
}

static int write_dropin(const char *top, const struct addon_settings *settings, const char *unit)
{
    const struct addon *addon = settings->addon;
    _cleanup_(freep) char *name = xasprintf("%s" DROPIN, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};

    strbuf_addf(&text, "[" XFLEET_SECTION "]\nAddOn=%s %u\n", addon->name, addon->version);
    UNIT_OPTION_FOREACH (option, addon->manifest, NULL, NULL) {
        _cleanup_(freep) char *section = addon_settings_section(settings, option);

        if (section != NULL && streq(section, unit)) {
            strbuf_addf(&text, "%s=", option->name);
            add_value(&text, settings, option->value);
        }
    }
    return write_file(top, name, text.text, text.size, 0644);
}

/* The merged settings are as private as the user's file, so that the warning about private files holds. */
static int write_files(const char *top, const struct addon_settings *settings, const char *settings_path)
{
    _cleanup_(freep) char *merged = addon_settings_text(settings);
    struct stat st;
    const mode_t mode = stat(settings_path, &st) == 0 && (st.st_mode & S_IROTH) == 0 ? 0600 : 0644;

    NAME_MAP_FOREACH (const struct addon_file, file, &settings->addon->files) {
        const char *name = name_map_name(file);
        int r = write_file(top, name, file->content.text, file->content.size, file->is_program ? 0755 : 0644);

        if (r == 0 && is_unit(name))
            r = write_dropin(top, settings, name);
        if (r < 0)
            return r;
    }
    return write_file(top, settings->addon->settings_path, merged, strlen(merged), mode);
}

static int lay_below(const char *directory, const struct addon_settings *settings, const char *settings_path,
                     struct strlist *temporary, struct err *err)
{
    const char *parent = getenv("TMPDIR") ?: "";
    _cleanup_(freep) char *top = xasprintf("%s/fleet-%s-XXXXXX", parent[0] != '\0' ? parent : "/tmp",
                                           settings->addon->name),
                          *real = NULL;
    int r;

    if (mkdtemp(top) != NULL) {
        strlist_add(temporary, top);
        confinement_allow(top);
        real = realpath(top, NULL);
    }
    r = real != NULL ? write_files(real, settings, settings_path) : -errno;
    if (r < 0)
        return err_set(err, -EIO,
                       "cannot write the files of add-on %s to %s: %s; set TMPDIR to another directory",
                       settings->addon->name, top, strerror(-r));
    overlay_begin_shipped(directory, real, settings->addon->settings_path);
    return 0;
}

static void name_replaced(const char *directory, const struct addon *addon)
{
    NAME_MAP_FOREACH (const struct addon_file, file, &addon->files) {
        _cleanup_(freep) char *path = path_in(directory, name_map_name(file));
        struct stat st;

        if (lstat(path, &st) == 0 && addon_is_replaced_by(addon, name_map_name(file)))
            print_error("%s replaces the file of add-on %s, so it gets no repairs", path, addon->name);
    }
}

int addon_directory_begin(struct ctl *ctl, const char *directory, bool needs_cluster,
                          struct strlist *temporary, struct err *err)
{
    _cleanup_(addon_done) struct addon addon = {0};
    _cleanup_(addon_settings_done) struct addon_settings settings = {0};
    _cleanup_(freep) char *name = NULL, *path = NULL;
    int r = addon_directory_read_marker(directory, &name, err);

    if (r <= 0)
        return r;
    if (ctl->options.as != NULL)
        return err_set(err, -EINVAL, "--as cannot rename the add-on %s: one copy serves all applications",
                       name);
    r = addon_load(name, &addon, err);
    if (r < 0)
        return err_prefix(err, r, "%s", directory);
    path = path_in(directory, addon.settings_path);
    r = read_settings(path, &addon, &settings, err);
    if (r == 0)
        r = check_settings(ctl, path, &settings, needs_cluster, err);
    if (r < 0)
        return r;
    name_replaced(directory, &addon);
    return lay_below(directory, &settings, path, temporary, err);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *walk)
{
    if (remove(path) < 0)
        print_warning("cannot remove %s: %s", path, strerror(errno));
    return 0;
}

void addon_directories_remove(struct strlist *temporary)
{
    for (size_t i = 0; i < temporary->count; i++)
        nftw(temporary->items[i], remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    strlist_done(temporary);
}
