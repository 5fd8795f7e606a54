/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/load.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/directory.h"
#include "base/file.h"
#include "fleetctl/files/confinement.h"
#include "fleetctl/output/output.h"
#include "fleetctl/program.h"

#define DOCKER_MS   20000u
#define GIT_MS      5000u
#define MEMBER_FILE "/var/lib/fleet/member"

static bool is_remote(const char *path)
{
    /* NFS, CIFS, SMB2, Ceph and FUSE. Older kernel headers lack some of the names. */
    static const uint32_t types[] = {0x6969, 0xff534d42, 0xfe534d42, 0x00c36400, 0x65735546};
    struct statfs st;

    if (statfs(path, &st) < 0)
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if ((uint32_t)st.f_type == types[i])
            return true;
    return false;
}

static int read_path(const char *path, size_t size_max, struct project_file *ret)
{
    _cleanup_(closedirp) DIR *dir = NULL;
    struct stat st;

    ret->is_link = lstat(path, &st) == 0 && S_ISLNK(st.st_mode);
    if (stat(path, &st) < 0)
        return -errno;
    ret->real_path = realpath(path, NULL);
    ret->forbidden = confinement_refusal(ret->real_path ?: "");
    if (ret->forbidden != NULL)
        return -EPERM;
    ret->mode = st.st_mode & 0777;
    ret->uid = st.st_uid;
    ret->gid = st.st_gid;
    ret->size = S_ISREG(st.st_mode) ? (uint64_t)st.st_size : 0;
    ret->is_directory = S_ISDIR(st.st_mode);
    if (!ret->is_directory)
        return file_read_at(AT_FDCWD, path, FILE_REGULAR, size_max, &ret->content.text, &ret->content.size);
    ret->is_remote = is_remote(path);
    dir = opendir(path);
    DIRECTORY_FOREACH (entry, dir)
        strlist_add(&ret->entries, entry->d_name);
    if (errno != 0)
        return -errno;
    strlist_sort(&ret->entries);
    return 0;
}

static const char *ask_docker(struct project *p, const struct strlist *arguments)
{
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};
    _cleanup_(strlist_done) struct strlist argv = {0};
    int r;

    strlist_add(&argv, "docker");
    for (size_t i = 0; i < arguments->count; i++)
        strlist_add(&argv, arguments->items[i]);
    strlist_take(&argv, NULL);
    r = program_run((const char *const *)argv.items, (const char *const *)environ, DOCKER_MS, &output,
                    &errors);
    /* Without a daemon, no container runs. */
    if (r == -ETIMEDOUT || (r > 0 && strcasestr(errors.text ?: "", "permission denied") != NULL))
        name_set_add(&p->warnings, "Docker does not respond to this user, so the commands may lack data, and "
                                   "stop no container: convert as root");
    return r == 0 ? project_keep(p, strbuf_take(&output)) : NULL;
}

/* Files that match .gitignore count as untracked. The repository may be untrusted, so git runs without its
 * fsmonitor hook and without any transport protocol. */
static int count_untracked(const char *path)
{
    static const char *const environment[] = {"GIT_ALLOW_PROTOCOL=", NULL};
    const char *const argv[] = {
        "git", "-C", path, "-c", "core.fsmonitor=", "ls-files", "--others", "--directory", NULL};
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};
    int count = 0;

    if (program_run(argv, environment, GIT_MS, &output, &errors) != 0)
        return -EIO;
    for (size_t i = 0; i < output.size; i++)
        count += output.text[i] == '\n';
    return count;
}

static const char *read_machine_id(struct project *p)
{
    char id[64];

    if (access(MEMBER_FILE, F_OK) < 0 || file_read_head("/etc/machine-id", id, sizeof id) <= 0)
        return NULL;
    return project_strip(p, "", id, "\n");
}

static const char *first_fault(const struct project *p)
{
    return p->error ?: p->blockers.first != NULL ? p->blockers.first->name : NULL;
}

/* Version 3.1 ignored x-fleet, so a file that converts without that key must still convert. */
static void convert_leniently(struct project *p, const char *file_name)
{
    const struct project input = *p;
    struct project strict;

    compose_convert(p, file_name);
    if (p->is_direct || !p->has_fleet_keys || first_fault(p) == NULL)
        return;
    /* Drafts point to their project, so both attempts run in *p. They share the texts. */
    strict = *p;
    *p = input;
    p->texts = strict.texts;
    p->ignores_fleet_keys = true;
    compose_convert(p, file_name);
    if (first_fault(p) == NULL) {
        name_set_add(&p->warnings, project_text(p, "%s; until then, x-fleet of all services is ignored",
                                                first_fault(&strict)));
        strict.texts = (struct strlist){0};
        compose_done(&strict);
    } else {
        strict.texts = p->texts;
        p->texts = (struct strlist){0};
        compose_done(p);
        *p = strict;
    }
}

void compose_load(struct project *p, const char *path)
{
    const char *file_name = basename(path);
    char *real;

    p->read = read_path;
    p->ask_docker = p->is_direct ? NULL : ask_docker;
    p->count_untracked = count_untracked;
    p->machine_id = read_machine_id(p);
    p->environment = environ;
    p->output = p->output ?: "";
    p->directory = project_keep(p, xstrndup(path, (size_t)(file_name - path)));
    real = realpath(project_path(p, "."), NULL);
    if (real == NULL) {
        p->error = project_text(p, "cannot read %s: %s", path, strerror(errno));
        return;
    }
    p->real_directory = project_keep(p, real);
    p->name = basename(real);
    convert_leniently(p, file_name);
}

/* Also creates the directories above 'path'. Appends all that is new to 'created'. */
static int create(const char *path, const struct project_file *file, struct strlist *created)
{
    _cleanup_(closep) int fd = -1;

    for (const char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        _cleanup_(freep) char *directory = xstrndup(path, (size_t)(slash - path));

        if (mkdir(directory, slash[1] == '\0' ? file->mode | S_IRWXU : 0755) == 0)
            strlist_add(created, directory);
        else if (errno != EEXIST)
            return -errno;
    }
    if (file->is_directory)
        return 0;
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, file->mode);
    if (fd < 0)
        return -errno;
    strlist_add(created, path);
    return file_write_all(fd, file->content.text, file->content.size);
}

bool compose_write(struct project *p, const char *directory)
{
    _cleanup_(strlist_done) struct strlist created = {0};

    NAME_MAP_FOREACH (struct project_file, file, &p->files) {
        const char *path =
            project_text(p, "%s%s%s", directory, name_map_name(file), file->is_directory ? "/" : "");
        const int r = create(path, file, &created);

        if (r == 0)
            continue;
        print_error("Error: cannot create %s: %s; nothing is written, so choose another directory", path,
                    strerror(-r));
        for (size_t i = created.count; i-- > 0;)
            if (remove(created.items[i]) < 0)
                print_warning("cannot remove %s again: %s", created.items[i], strerror(errno));
        return false;
    }
    return true;
}
