/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "fleetd/config/config.h"
#include "fleetd/config/syntax.h"

/* ---- one file ---- */

struct loader {
    struct config *config;
    struct strlist old_seen; /* Keys of the first fleet with a warning already. */
    const char *file;        /* The present file or environment variable. */
    unsigned mistakes;
    char *first_mistake;
    bool has_token; /* The present file sets 'join_token'. */
};

/* Warns if others can read the file's secret, as fleetctl does for private keys. */
static void warn_readable(const char *path, const struct stat *st)
{
    if ((st->st_mode & 077) != 0)
        log_warn("The join token in %s can be read by others (chmod 600 %s)", path, path);
}

__attribute__((format(printf, 3, 4))) static char *warn(const struct loader *l, unsigned line,
                                                        const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    char *whole;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    whole = line > 0 ? xasprintf("%s:%u: %s", l->file, line, text) : xasprintf("%s: %s", l->file, text);
    log_warn("%s: ignored", whole);
    return whole;
}

static void note_mistake(struct loader *l, char *text)
{
    if (l->mistakes++ == 0)
        l->first_mistake = text;
    else
        free(text);
}

static bool is_old_key(const char *name)
{
    for (size_t i = 0; config_old_key(i) != NULL; i++)
        if (streq(config_old_key(i), name))
            return true;
    return false;
}

static void warn_old_key(struct loader *l, unsigned line, const char *name)
{
    if (strlist_has(&l->old_seen, name))
        return;
    free(warn(l, line, "%s is obsolete (fleet needs no etcd; see fleet.conf(5))", name));
    strlist_add(&l->old_seen, name);
}

static void set_named(struct loader *l, unsigned line, const char *name, const char *value)
{
    struct err err = {0};
    int r;

    if (is_old_key(name)) {
        warn_old_key(l, line, name);
        return;
    }
    r = config_set(l->config, name, value, &err);
    if (r == -ENOENT)
        free(warn(l, line, "%s", err_text(&err, r)));
    else if (r < 0)
        note_mistake(l, warn(l, line, "%s: %s", name, err_text(&err, r)));
}

static void on_pair(unsigned line, const char *section, const char *key, const char *value, void *data)
{
    struct loader *l = data;

    if (*section != '\0')
        free(warn(l, line, "\"%s\" is in the section [%s], only keys outside any section count", key,
                  section));
    else
        set_named(l, line, key, value);
    if (*section == '\0' && streq(key, "join_token") && *value != '\0')
        l->has_token = true;
}

static void on_mistake(unsigned line, const char *what, void *data)
{
    note_mistake(data, warn(data, line, "%s", what));
}

/* The caller tells -ENOENT and -EISDIR apart. */
static int load_file(struct loader *l, const char *path, struct err *err)
{
    static const struct config_text_callbacks callbacks = {.on_pair = on_pair, .on_mistake = on_mistake};
    _cleanup_(freep) char *text = NULL;
    size_t size = 0;
    struct stat st = {0};
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const int r = fd < 0 || fstat(fd, &st) < 0 ? -errno : file_read_fd(fd, CONFIG_FILE_MAX, &text, &size);

    if (r == -EISDIR)
        return err_set(err, r, "%s is a directory, not a file", path);
    if (r == -EFBIG)
        return err_set(err, r, "%s is larger than %u bytes", path, CONFIG_FILE_MAX);
    if (r < 0)
        return err_set(err, r, "cannot read %s: %s", path, strerror(-r));
    l->file = path;
    l->has_token = false;
    config_text_parse(text, size, &callbacks, l);
    if (l->has_token)
        warn_readable(path, &st);
    return 0;
}

/* ---- all files and the environment ---- */

static int is_conf(const struct dirent *entry)
{
    return str_has_suffix(entry->d_name, ".conf") && entry->d_name[0] != '.';
}

static int compare_names(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name); /* In the order of bytes, whatever the locale. */
}

/* Loads a drop-in. One that cannot be read is only logged, because no user has named it. */
static void load_dropin(struct loader *l, const char *path)
{
    struct err err = {0};
    int r = load_file(l, path, &err);

    if (r < 0) {
        log_warn("%s: ignored", err_text(&err, r));
        note_mistake(l, xstrdup(err_text(&err, r)));
    }
}

static void load_dropins(struct loader *l, const char *file)
{
    _cleanup_(freep) char *dir = xasprintf("%s.d", file);
    struct dirent **names = NULL;
    int count = scandir(dir, &names, is_conf, compare_names);

    if (count < 0 && errno != ENOENT) {
        note_mistake(l, xasprintf("cannot read %s: %m", dir));
        log_warn("cannot read %s: %m: ignored", dir);
    }
    for (int i = 0; i < count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", dir, names[i]->d_name);

        if (i < (int)CONFIG_DROPINS_MAX)
            load_dropin(l, path);
        else if (i == (int)CONFIG_DROPINS_MAX)
            log_warn("%s: more than %u files: the rest is ignored", dir, CONFIG_DROPINS_MAX);
        free(names[i]);
    }
    free(names);
}

static void load_variable(struct loader *l, const char *name)
{
    _cleanup_(freep) char *variable = xasprintf("FLEET_%s", name);
    const char *value;

    for (char *p = variable; *p != '\0'; p++)
        *p = (char)toupper((unsigned char)*p);
    value = getenv(variable); /* An empty variable counts, too. */
    l->file = variable;
    if (value != NULL)
        set_named(l, 0, name, value);
}

static int load(const char *file, struct config *ret, bool strict, struct err *err)
{
    struct config config;
    struct loader loader = {.config = &config};
    struct stat st;
    int r;

    config_init(&config);
    r = load_file(&loader, file != NULL ? file : CONFIG_FILE_DEFAULT, err);
    if (r == -ENOENT && file == NULL) {
        log_info("No configuration file found: using the defaults");
        r = 0;
    }
    if (r >= 0)
        load_dropins(&loader, file != NULL ? file : CONFIG_FILE_DEFAULT);
    /* Mistakes in the environment do not refuse a reload: nobody can correct them while fleetd runs. */
    if (r >= 0 && strict && loader.mistakes > 0)
        r = err_set(err, -EBADMSG, "%s%s", loader.first_mistake,
                    loader.mistakes > 1 ? " (and more, see above)" : "");
    for (size_t i = 0; r >= 0 && config_key(i) != NULL; i++)
        load_variable(&loader, config_key(i)->name);
    for (size_t i = 0; r >= 0 && config_old_key(i) != NULL; i++)
        load_variable(&loader, config_old_key(i));
    if (r >= 0 && stat(config.join_token_file, &st) == 0)
        warn_readable(config.join_token_file, &st);
    strlist_done(&loader.old_seen);
    free(loader.first_mistake);
    if (r < 0) {
        config_done(&config);
        return err_prefix(err, r, "unable to use the configuration");
    }
    *ret = config;
    return 0;
}

int config_load(const char *file, struct config *ret, struct err *err)
{
    return load(file, ret, false, err);
}

int config_load_strict(const char *file, struct config *ret, struct err *err)
{
    return load(file, ret, true, err);
}
