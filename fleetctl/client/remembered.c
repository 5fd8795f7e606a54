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
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "units/file.h"

#define SUFFIX          ".conf"
#define PREFERRED       ".%s.host"
#define SECTION         "Cluster"
#define ID_DIGITS       32u
#define ID_PREFIX_MIN   8u /* A shorter word may be a host name. */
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
    UNIT_OPTION_FOREACH (option, file, SECTION, "Machine")
        strlist_add(&ret->machines, option->value);
    if (ret->id[0] == '\0')
        return err_set(err, -EINVAL, "%s lacks ID= in [" SECTION "]: correct the file, or remove it", path);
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

/* ---- which machine a host is ---- */

/* The host's item of cluster->machines, or NULL. */
static const char *find_machine(const struct remembered *cluster, const char *host)
{
    for (size_t i = 0; i < cluster->machines.count; i++)
        if (str_has_prefix(cluster->machines.items[i], host) &&
            cluster->machines.items[i][strlen(host)] == ' ')
            return cluster->machines.items[i];
    return NULL;
}

/* Both words come from the host. */
void remembered_identify(struct remembered *cluster, const char *host, const char *id, const char *hostname)
{
    _cleanup_(freep) char *before = xstrdup(find_machine(cluster, host) ?: "");

    if (check_name(id, NULL) < 0)
        return;
    strlist_remove(&cluster->machines, before);
    strlist_take(&cluster->machines,
                 xasprintf("%s %s %s", host, id, check_name(hostname, NULL) == 0 ? hostname : "-"));
}

bool remembered_knows_machines(const struct remembered *cluster)
{
    for (size_t i = 0; i < cluster->hosts.count; i++)
        if (find_machine(cluster, cluster->hosts.items[i]) == NULL)
            return false;
    return true;
}

static bool has_whole_id(const struct strlist *words)
{
    for (size_t i = 0; i < words->count; i++)
        if (strlen(words->items[i]) == ID_DIGITS && strspn(words->items[i], "0123456789abcdef") == ID_DIGITS)
            return true;
    return false;
}

/* "node1" also names node1.example.com. */
static bool names_host(const char *word, const char *host)
{
    const size_t size = strlen(word);

    return size > 0 && strncasecmp(host, word, size) == 0 &&
           (host[size] == '\0' || (host[size] == '.' && strspn(word, "0123456789.") < size));
}

static bool is_named(const struct remembered *cluster, const char *host, const struct strlist *words)
{
    _cleanup_(strlist_done) struct strlist record = {0};
    _cleanup_(freep) char *address = ssh_host_of(host);
    bool by_id = false, by_name = false;

    strlist_add_split(&record, find_machine(cluster, host) ?: "", ' ');
    for (size_t i = 0; i < words->count; i++) {
        const char *word = words->items[i];

        by_id |= record.count > 1 && strlen(word) >= ID_PREFIX_MIN && str_has_prefix(record.items[1], word);
        by_name |= names_host(word, address) || (record.count > 2 && streq(word, record.items[2]));
    }
    return record.count > 1 && has_whole_id(words) ? by_id : by_id || by_name;
}

void remembered_remove(struct remembered *cluster, const struct strlist *words, struct strlist *removed)
{
    struct strlist *const lists[] = {&cluster->hosts, &cluster->untrusted};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (size_t j = 0; j < lists[i]->count; j++)
            if (is_named(cluster, lists[i]->items[j], words))
                strlist_add(removed, lists[i]->items[j]);
        for (size_t j = 0; j < removed->count; j++)
            strlist_remove(lists[i], removed->items[j]);
    }
}

/* ---- writing ---- */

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
    for (size_t i = 0; i < cluster->machines.count; i++) {
        _cleanup_(freep) char *host =
            xstrndup(cluster->machines.items[i], strcspn(cluster->machines.items[i], " "));

        if (strlist_has(&cluster->hosts, host) || strlist_has(&cluster->untrusted, host))
            unit_file_add(file, SECTION, "Machine", cluster->machines.items[i]);
    }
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
    strlist_done(&cluster->machines);
    *cluster = (struct remembered){0};
}
