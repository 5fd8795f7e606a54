/* SPDX-License-Identifier: Apache-2.0 */
/* add: lists the add-ons, or writes the user's directory of one. Only -E changes a file. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/addons/assign.h"
#include "fleetctl/addons/directory.h"
#include "fleetctl/addons/now.h"
#include "fleetctl/addons/settings.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/unit_directory.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

static const struct listing_field fields[] = {
    {"name", CELL_TEXT, .key = "name"},
    {"version", CELL_NUMBER, .key = "version"},
    {"description", CELL_TEXT, .key = "description"},
};

const struct listing addons_listing = {LISTING_FIELDS(fields), .default_fields = "name,version,description"};

static int list(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *rows = json_array();
    _cleanup_(strlist_done) struct strlist names = {0};
    const int code = listing_check(ctl, &addons_listing);

    if (code != CTL_EXIT_DONE)
        return code;
    addon_list(&names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(addon_done) struct addon addon = {0};
        struct err err = {0};

        if (addon_load(names.items[i], &addon, &err) < 0)
            return ctl_error("Error: %s", err.text);
        json_array_append_new(rows, json_pack("{s:s, s:i, s:s}", "name", addon.name, "version",
                                              (int)addon.version, "description",
                                              unit_file_last(addon.manifest, ADDON_SECTION, "Description")));
    }
    return listing_print(ctl, &addons_listing, rows);
}

/* The directory may have the user's settings and drop-ins already. Other units would become a part of the
 * add-on, and a copy of a shipped file would hide its repairs. 'directory' ends in a slash. */
static int check_directory(const char *directory, const struct addon *addon, struct err *err)
{
    _cleanup_(strlist_done) struct strlist entries = {0}, foreign = {0};
    _cleanup_(freep) char *names = NULL;

    dropin_files_list(directory, &entries);
    for (size_t i = 0; i < entries.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s%s", directory, entries.items[i]);

        if (unit_directory_is_unit(path))
            strlist_add(&foreign, entries.items[i]);
    }
    NAME_MAP_FOREACH (const struct addon_file, file, &addon->files) {
        const char *name = name_map_name(file);
        _cleanup_(freep) char *path = xasprintf("%s%s", directory, name);

        if (access(path, F_OK) == 0 && addon_is_replaced_by(addon, name) && !strlist_has(&foreign, name))
            strlist_add(&foreign, name);
    }
    if (foreign.count == 0)
        return 0;
    names = strlist_join(&foreign, " ");
    return err_set(err, -EEXIST,
                   "%s has units or files of its own (%.600s): choose another directory, or remove them if "
                   "they are a copy of the example",
                   directory, names);
}

/* Keeps a file that exists. */
static int create(const char *directory, const char *name, const char *text, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", directory, name);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    const int r = fd < 0 || fchmod(fd, 0644) < 0 ? -errno : file_write_all(fd, text, strlen(text));

    if (r < 0 && fd >= 0)
        unlink(path);
    if (r < 0 && r != -EEXIST)
        return err_set(err, r, "cannot create %s: %s", path, strerror(-r));
    print_line("%s %s", r == 0 ? "Wrote" : "Kept", path);
    return 0;
}

static int replace(const char *directory, const char *name, const char *text, struct err *err)
{
    _cleanup_(closep) int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct stat st;
    const int r = fd < 0 || fstatat(fd, name, &st, 0) < 0
                      ? -errno
                      : file_replace(fd, name, text, strlen(text), st.st_mode & 0777);

    if (r < 0)
        return err_set(err, r, "cannot write %s%s: %s", directory, name, strerror(-r));
    print_line("Changed %s%s", directory, name);
    return 0;
}

/* Makes the text of the user's settings, with those of -E. Returns 1 if it is to replace a file. */
static int make_settings(const struct ctl_options *o, const char *directory, const struct addon *addon,
                         char **ret, struct strlist *secrets, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", directory, addon->settings_path), *present = NULL;
    const struct strlist *words = &o->run.environment;

    if (words->count > 0 && addon_directory_read_file(path, &present, err) < 0)
        return -EIO;
    *ret = present != NULL ? xstrdup(present) : addon_settings_starter(addon);
    if (words->count > 0 && addon_assign(addon, words, ret, secrets, err) < 0)
        return -EINVAL;
    if (secrets->count > 0 && !o->now)
        return err_set(err, -EINVAL, "-E %s: a secret is stored in the cluster, so it needs --now",
                       secrets->items[0]);
    return present != NULL && !streq(present, *ret);
}

static int write_directory(const struct ctl_options *o, char *directory, const struct addon *addon,
                           struct strlist *secrets, struct err *err)
{
    _cleanup_(freep) char *settings = NULL,
                          *marker = xasprintf(
                              "# \"fleetctl apply\" lays this directory over the files of this add-on.\n%s\n",
                              addon->name);
    int r = make_settings(o, directory, addon, &settings, secrets, err);

    if (r < 0)
        return r;
    for (char *slash = directory; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        if (r >= 0 && mkdir(directory, 0755) < 0 && errno != EEXIST)
            r = err_set(err, -errno, "cannot create %s: %s", directory, strerror(errno));
    }
    if (r < 0)
        return r;
    r = (r > 0 ? replace : create)(directory, addon->settings_path, settings, err);
    return r < 0 ? r : create(directory, ADDON_MARKER, marker, err);
}

int verb_add(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(addon_done) struct addon addon = {0};
    _cleanup_(freep) char *directory = NULL, *present = NULL, *word = NULL;
    _cleanup_(strlist_done) struct strlist secrets = {0};
    struct err err = {0};
    const char *given;
    int r;

    if (args->count == 0 && ctl_options_given(&ctl->options, "now setenv") == NULL)
        return list(ctl);
    given = args->count > 0 ? args->items[args->count - 1] : "";
    if (given[0] == '\0')
        return ctl_usage("fleetctl add: name an add-on, and perhaps its directory");
    if (ctl->options.now && ctl->options.output != OUTPUT_TEXT)
        return ctl_usage("fleetctl add: --now prints no JSON: use \"fleetctl apply --install\" for that");
    directory = xasprintf("%s%s", given, str_has_suffix(given, "/") ? "" : "/");
    r = addon_load(args->items[0], &addon, &err);
    if (r == 0)
        r = addon_directory_read_marker(directory, &present, &err);
    if (present != NULL && !streq(present, addon.name))
        r = err_set(&err, -EEXIST, "%s is the directory of add-on %s: choose another one", directory,
                    present);
    if (r == 0)
        r = check_directory(directory, &addon, &err);
    if (r >= 0)
        r = write_directory(&ctl->options, directory, &addon, &secrets, &err);
    if (r < 0)
        return ctl_error("Error: %s", err.text);
    fflush(stdout);
    if (ctl->options.now)
        return addon_apply_now(ctl, &addon, directory, &secrets);
    word = ssh_quote(directory);
    print_line("Fill in %s%s, and then run: fleetctl apply %s", directory, addon.settings_path, word);
    return CTL_EXIT_DONE;
}
