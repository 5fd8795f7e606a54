/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/remembered.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "fleetctl/output/output.h"
#include "units/file.h"

#define SUFFIX          ".conf"
#define PREFERRED       ".%s.host"
#define SECTION         "Cluster"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* Ends in a slash. The caller owns it. */
static char *directory_path(void)
{
    const char *config = getenv("XDG_CONFIG_HOME") ?: "", *home = getenv("HOME") ?: "";
    const struct passwd *user = home[0] == '\0' ? getpwuid(getuid()) : NULL;

    if (config[0] == '/')
        return xasprintf("%s/fleet/clusters/", config);
    return xasprintf("%s/.config/fleet/clusters/", user != NULL ? user->pw_dir : home);
}

char *remembered_path(const char *name)
{
    _cleanup_(freep) char *directory = directory_path();

    return xasprintf("%s%s" SUFFIX, directory, name);
}

static int check_name(const char *name, struct err *err)
{
    if (strchr(".-", name[0]) == NULL && name[strspn(name, NAME_CHARACTERS)] == '\0')
        return 0;
    return err_set(err, -EINVAL, "\"%s\" is not a valid name of a cluster: use letters, digits and \"._-\"",
                   name);
}

void remembered_list(struct strlist *ret)
{
    _cleanup_(freep) char *path = directory_path();
    _cleanup_(closedirp) DIR *directory = opendir(path);

    DIRECTORY_FOREACH (entry, directory)
        if (str_has_suffix(entry->d_name, SUFFIX) && check_name(entry->d_name, NULL) == 0)
            strlist_take(ret, xstrndup(entry->d_name, strlen(entry->d_name) - strlen(SUFFIX)));
    strlist_sort(ret);
}

static int read_named(const char *name, struct remembered *ret, struct err *err)
{
    _cleanup_(freep) char *path = remembered_path(name), *text = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    size_t size;
    int r = file_read_at(AT_FDCWD, path, FILE_REGULAR, (size_t)UNIT_FILE_SIZE_MAX, &text, &size);

    if (r < 0)
        return r == -ENOENT ? 0 : err_set(err, r, "cannot read %s: %s", path, strerror(-r));
    r = unit_file_parse(text, size, &file, err);
    if (r < 0)
        return err_prefix(err, r, "%s", path);
    ret->name = xstrdup(name);
    if (unit_file_get(file, SECTION, "CreatingOn") != NULL) {
        strlist_add(&ret->hosts, unit_file_last(file, SECTION, "CreatingOn"));
        return 1;
    }
    ret->id = xstrdup(unit_file_last(file, SECTION, "ID"));
    UNIT_OPTION_FOREACH (option, file, SECTION, "UntrustedHost")
        strlist_add(&ret->untrusted, option->value);
    UNIT_OPTION_FOREACH (option, file, SECTION, "Host")
        strlist_add(&ret->hosts, option->value);
    if (ret->id[0] == '\0' || ret->hosts.count == 0)
        return err_set(err, -EINVAL, "%s lacks ID= or Host= in [" SECTION "]: correct the file, or remove it",
                       path);
    return 1;
}

int remembered_read(const char *name, struct remembered *ret, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *all = NULL;

    if (name != NULL)
        return check_name(name, err) ?: read_named(name, ret, err);
    remembered_list(&names);
    if (names.count <= 1)
        return names.count == 0 ? 0 : read_named(names.items[0], ret, err);
    all = strlist_join(&names, ", ");
    return err_set(err, -EINVAL,
                   "several clusters are remembered (%s): choose one with --cluster=NAME or FLEETCTL_CLUSTER",
                   all);
}

static int make_directories(char *path, struct err *err)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        if (mkdir(path, 0700) < 0 && errno != EEXIST)
            return err_set(err, -errno, "cannot create %s: %s", path, strerror(errno));
    }
    return 0;
}

int remembered_lock(struct err *err)
{
    _cleanup_(freep) char *directory = directory_path(), *path = xasprintf("%s.lock", directory);
    int fd, r = make_directories(directory, err);

    if (r < 0)
        return r;
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return err_set(err, -errno, "cannot write %s: %s", path, strerror(errno));
    if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
        print_error("Waiting for another fleetctl setup on this computer");
        flock(fd, LOCK_EX);
    }
    return fd;
}

static int write_file(const char *name, const char *text, struct err *err)
{
    _cleanup_(freep) char *directory = directory_path();
    _cleanup_(closep) int fd = -1;
    int r = make_directories(directory, err);

    if (r < 0)
        return r;
    fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0)
        flock(fd, LOCK_EX); /* Two writers would share the temporary file. */
    r = fd < 0 ? -errno : file_replace(fd, name, text, strlen(text), 0644);
    return r < 0 ? err_set(err, r, "cannot write %s%s: %s", directory, name, strerror(-r)) : 0;
}

int remembered_write(const struct remembered *cluster, struct err *err)
{
    _cleanup_(freep) char *name = xasprintf("%s" SUFFIX, cluster->name), *text = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    int r;

    if (cluster->id != NULL)
        unit_file_add(file, SECTION, "ID", cluster->id);
    for (size_t i = 0; i < cluster->hosts.count; i++)
        unit_file_add(file, SECTION, cluster->id != NULL ? "Host" : "CreatingOn", cluster->hosts.items[i]);
    for (size_t i = 0; i < cluster->untrusted.count; i++)
        unit_file_add(file, SECTION, "UntrustedHost", cluster->untrusted.items[i]);
    r = check_name(cluster->name, err) ?: unit_file_check(file, err);
    if (r < 0)
        return r;
    text = unit_file_serialize(file, NULL);
    return write_file(name, text, err);
}

void remembered_prefer(const char *name, const char *host)
{
    _cleanup_(freep) char *file = xasprintf(PREFERRED, name);

    write_file(file, host, NULL);
}

void remembered_sort(struct remembered *cluster)
{
    _cleanup_(freep) char *directory = directory_path(),
                          *path = xasprintf("%s" PREFERRED, directory, cluster->name), *host = NULL;
    char **hosts = cluster->hosts.items;
    size_t size;

    if (file_read_at(AT_FDCWD, path, FILE_REGULAR, (size_t)UNIT_FILE_SIZE_MAX, &host, &size) < 0 ||
        !strlist_has(&cluster->hosts, host))
        return;
    while (!streq(hosts[0], host)) { /* The hosts before it have failed, so they go to the end. */
        char *failed = hosts[0];

        memmove(hosts, hosts + 1, (cluster->hosts.count - 1) * sizeof *hosts);
        hosts[cluster->hosts.count - 1] = failed;
    }
}

void remembered_done(struct remembered *cluster)
{
    free(cluster->name);
    free(cluster->id);
    strlist_done(&cluster->hosts);
    strlist_done(&cluster->untrusted);
    *cluster = (struct remembered){0};
}
