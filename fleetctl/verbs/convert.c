/* SPDX-License-Identifier: Apache-2.0 */
/* convert: reads a Compose file, and writes a unit directory. It writes all files or none, and replaces none.
 */
#include <config.h>

#include <fcntl.h>
#include <sys/stat.h>

#include "base/directory.h"
#include "base/file.h"
#include "fleetctl/convert/compose.h"
#include "fleetctl/convert/process.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

static int read_path(const char *path, size_t size_max, struct project_file *ret)
{
    _cleanup_(closedirp) DIR *dir = NULL;
    struct stat st;

    ret->is_link = lstat(path, &st) == 0 && S_ISLNK(st.st_mode);
    if (stat(path, &st) < 0)
        return -errno;
    ret->real_path = realpath(path, NULL);
    ret->mode = st.st_mode & 0777;
    ret->is_directory = S_ISDIR(st.st_mode);
    if (!ret->is_directory)
        return file_read_at(AT_FDCWD, path, FILE_REGULAR, size_max, &ret->content.text, &ret->content.size);
    dir = opendir(path);
    DIRECTORY_FOREACH (entry, dir)
        strlist_add(&ret->entries, entry->d_name);
    if (errno != 0)
        return -errno;
    strlist_sort(&ret->entries);
    return 0;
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

static bool write_files(struct project *p, const char *directory)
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

static void print_results(struct project *p, const char *directory)
{
    NAME_SET_FOREACH (warning, &p->warnings)
        print_warning("%s", warning->name);
    NAME_SET_FOREACH (blocker, &p->blockers)
        print_error("Error: %s", blocker->name);
    NAME_MAP_FOREACH (struct project_file, file, &p->files)
        if (!file->is_directory)
            print_line("Wrote %s%s", directory, name_map_name(file));
    print_line("%s", name_set_count(&p->blockers) > 0
                         ? "Resolve the errors, which are also comments in the files. Then run:"
                         : "To start the application, run:");
    if (p->needs_service_network)
        print_line(
            "  fleetctl set service_network=10.96.0.0/16   # unless the cluster has one; any unused range");
    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials)
        print_line("  fleetctl set-credential %s --new %s", name_map_name(credential), credential->hint);
    print_line("  fleetctl apply %s", process_shell_word(p, directory));
}

int verb_convert(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(compose_done) struct project p = {.read = read_path, .environment = environ};
    const char *path = args->items[0], *file_name = basename(path), *to = args->items[1];
    const char *directory = str_has_suffix(to, "/") ? to : project_text(&p, "%s/", to);
    _cleanup_(freep) char *real = NULL;

    if (to[0] == '\0' || file_name[0] == '\0')
        return ctl_usage("fleetctl convert: name a Compose file, and a directory for the units");
    p.directory = project_keep(&p, xstrndup(path, (size_t)(file_name - path)));
    real = realpath(project_path(&p, "."), NULL);
    if (real == NULL)
        return ctl_error("Error: cannot read %s: %s", path, strerror(errno));
    p.name = basename(real);
    p.real_directory = real;
    compose_convert(&p, file_name);
    if (p.error != NULL)
        return ctl_error("Error: %s", p.error);
    if (!write_files(&p, directory))
        return CTL_EXIT_FAILED;
    print_results(&p, directory);
    return name_set_count(&p.blockers) > 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
