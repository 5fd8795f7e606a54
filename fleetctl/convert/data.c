/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/data.h"

#include <errno.h>
#include <sys/stat.h>

#include "fleetctl/convert/access.h"
#include "fleetctl/convert/defaults.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/variables.h"
#include "units/files/manifest.h"
#include "units/quadlet/quadlet.h"
#include "units/text.h"
#include "units/xfleet.h"

#define VOLUMES_MAX 1024u
#define VISITS_MAX  500u /* Entries of a directory with data that are searched for settings. */
#define SETTINGS \
    "*.conf *.cnf *.cfg *.ini *.y*ml *.toml *.env *config*.php *config*.json *config.xml *Caddyfile"
/* Programs make these again at each start. */
#define PASSING_FILES                                                                                      \
    "/dev /etc /proc /run /sys /var/run /var/lock /var/lib/nginx */tmp */log */logs *cache* */.npm *.pid " \
    "*.sock *.lock *.log *.pyc *_history /.dockerenv */docker-init"

/* Every user of a machine can read these, and they have no sockets. */
#define PUBLIC_PATHS                                                                              \
    "/etc/localtime /etc/timezone /usr/share/zoneinfo /etc/ssl/certs /usr/share/ca-certificates " \
    "/lib/modules /usr/lib/modules"

/* Every machine has these. */
#define COMMON_PATHS                                                                                   \
    "/dev /proc /sys /etc/passwd /etc/group /etc/hosts /etc/hostname /etc/machine-id /etc/os-release " \
    "/etc/resolv.conf *bin/systemctl */run/dbus */run/systemd */run/udev"
/* These belong to a host's system or to its users' keys, so they are never copied to another host. */
#define SYSTEM_PATHS                                                                                         \
    "/bin /boot /dev /etc /lib /lib?? /proc /run /sbin /sys /tmp /usr/*bin /usr/lib* /usr/*share "           \
    "/usr/include /usr/src /usr/local/lib* /usr/local/etc /var/log /var/run /var/spool "                     \
    "/var/*/.fleet* /var/lib/fleet* /var/lib/private /var/lib/systemd /var/lib/dbus /var/lib/container* "    \
    "/var/lib/docker /var/lib/kubelet /var/lib/dpkg /var/lib/rpm /var/lib/apt /var/cache/apt /var/lib/sudo " \
    "/var/lib/polkit* /var/lib/sss /var/lib/cloud /var/lib/extrausers /var/lib/extensions "                  \
    "/var/lib/confexts "                                                                                     \
    "*/.ssh */.gnupg */.pki */.aws */.azure */.kube */.docker/config.json */.password-store */.git[c-]* "    \
    "*/.netrc */.profile */.bash* */.zsh* */.Xauthority */.local/bin */.local/share/keyrings "               \
    "*/.config/fleet* */.config/systemd */.config/autostart */.config/containers */.config/gcloud "          \
    "*/.config/gh"
/* A machine's own programs may use what appears there later, so even a new directory is not harmless. */
#define SENSITIVE_PATHS "/usr /var/lib /var/cache /var/backups /var/mail /var/www */bin */sbin */.*"

static bool is_data_path(const char *path)
{
    static const char *const parents[] = {"",           "/",    "/home",    "/root",      "/usr",
                                          "/usr/local", "/var", "/var/lib", "/var/cache", "/var/backups"};
    static const char *const in_homes[] = {"", "/.config", "/.docker", "/.local", "/.local/share"};
    /* A user's whole home has that user's keys. */
    const char *in_home = is_below(path, "/home")   ? strchrnul(path + strlen("/home/"), '/')
                          : is_below(path, "/root") ? path + strlen("/root")
                                                    : "/";

    return STR_INDEX(parents, path) < 0 && STR_INDEX(in_homes, in_home) < 0 &&
           !matches_any(path, SYSTEM_PATHS);
}

/* A container that mounts the host's system is a monitor, and one that mounts all projects saves or manages
 * them. Neither is a part of the application. */
void data_check_sharers(struct draft *d, const struct mount *m, const char *path)
{
    struct project *p = d->project;
    const char *real = project_real_path(p, path) ?: path;
    struct name_map sharers = {0};

    docker_list_sharers(p, real, !m->is_read_only, &sharers);
    NAME_MAP_FOREACH (struct variable, container, &sharers) {
        const char *other = name_map_name(container);

        if (is_below(real, other) && !is_data_path(other))
            continue;
        if (is_below(real, other) && is_below(p->real_directory, other))
            draft_note(d, NOTE_WARNING, (struct position){p->file_name, 0},
                       "Docker's container %s mounts %s, and will see only the old data of this project: if "
                       "it makes backups, set up those of the cluster",
                       container->value, other);
        else
            draft_note(d, NOTE_BLOCKER, m->at,
                       "%s is shared with Docker's container %s, and the two would get separate copies: give "
                       "both projects the same absolute path or VolumeName=, stop both, import the data "
                       "once, and add MachineOf= to the units of the second project",
                       m->source, container->value);
    }
    name_map_done(&sharers, NULL);
}

void data_add_line(struct draft *d, const struct mount *m, const char *source)
{
    char *options = project_text(d->project, "%s%s%s", m->is_read_only ? ",ro" : "", m->options,
                                 m->is_for_user ? ",U" : "");
    const size_t first = name_set_count(&d->lines[IN_OWN]);

    name_set_add(&d->targets,
                 project_text(d->project, "%.*s", (int)(strlen(m->target) - str_has_suffix(m->target, "/")),
                              m->target));
    if (options[0] == ',')
        options[0] = ':';
    if (!is_harmless(m->options, HARMLESS_MOUNT_OPTIONS))
        draft_note(d, NOTE_WARNING, m->at, "the mount option %s " OPENS_MACHINE, m->options + 1);
    if (strchr(source, ':') != NULL || strchr(m->target, ':') != NULL)
        draft_note(d, NOTE_BLOCKER, m->at, "`Volume=` cannot have a path with a colon: use `Mount=`");
    else
        draft_add_text(d, m->at, "Volume", project_text(d->project, "%s:%s%s", source, m->target, options));
    if (!is_harmless(m->options, HARMLESS_MOUNT_OPTIONS))
        access_mark(d, IN_OWN, first, m->at, project_text(d->project, "the mount option %s", m->options + 1));
}

/* Services that share data must share a machine. A directory of the host has a draft without a name. */
static struct draft *use_data(struct draft *d, const struct mount *m)
{
    struct project *p = d->project;
    struct draft *volume = NAME_MAP_ENSURE(&p->volumes, m->source, struct draft);

    if (name_map_count(&p->volumes) > VOLUMES_MAX)
        project_fail(p, m->at, "there are more volumes than the limit of %u", VOLUMES_MAX);
    volume->project = p;
    if (volume->peer == NULL) {
        volume->peer = d;
        volume->target = m->target;
    }
    if (!m->is_read_only && (volume->writer == NULL || volume->writer->is_job))
        volume->writer = d;
    d->keeps_data |= !m->is_read_only;
    NAME_MAP_FOREACH (struct draft, other, &p->volumes) {
        const char *path = name_map_name(other);

        if (other == volume || (path[0] == '/' && (is_below(path, m->source) || is_below(m->source, path))))
            draft_colocate(other->peer, d);
    }
    d->has_data = true;
    return volume;
}

static struct draft *add_volume(struct draft *d, const struct mount *m)
{
    struct draft *volume = use_data(d, m);

    volume->name = volume->name ?: project_name(d->project, "volume", m->source);
    data_add_line(d, m, project_text(d->project, "%s.volume", volume->name));
    return volume;
}

void data_import(struct draft *volume, const char *what, const char *source)
{
    struct project *p = volume->project;
    const char *name = volume->name != NULL ? project_text(p, "%s.volume", volume->name) : what;

    if (source == NULL || source[0] == '\0')
        name_set_add(&p->absent, what);
    if (source == NULL || p->is_direct)
        return;
    if (volume->peer->is_global || volume->peer->has_replicas) {
        draft_note(volume->peer, NOTE_BLOCKER, volume->peer->node->at,
                   "%s is not imported, because %s may run on several machines: put it on each one, or on "
                   "shared storage",
                   what, volume->peer->node->key);
        return;
    }
    variable_set(&p->imports, name, source, volume->peer->node->at);
    volume->is_imported = true;
}

void data_share_volume(struct draft *d, const struct mount *m)
{
    add_volume(d, m);
}

void data_add_named(struct draft *d, const struct mount *m, struct node *definition)
{
    struct project *p = d->project;
    struct draft *volume = use_data(d, m);
    const char *name = node_get_text(p, definition, "name"),
               *prefix = project_text(p, "systemd-%s-", p->name);

    /* A renamed volume that has Podman's former name keeps its file, so its service need not restart. */
    if (p->is_direct && volume->name == NULL && str_has_prefix(name, prefix))
        volume->name = project_name(p, "volume", name + strlen(prefix));
    add_volume(d, m)->node = definition;
}

/* Compose keeps an anonymous volume across restarts, but Quadlet would delete it. */
void data_add_anonymous(struct draft *d, const struct mount *m)
{
    struct mount own = *m;
    const char *target = project_text(d->project, "%.*s",
                                      (int)(strlen(m->target) - str_has_suffix(m->target, "/")), m->target);

    if (d->project->is_direct && node_child(d->node, "build") != NULL && !name_set_has(&d->implied, target))
        draft_note(d, NOTE_WARNING, m->at,
                   "%s keeps the files of the first image, also after a new build: unless it has data, "
                   "remove that volume",
                   target);
    own.source = project_text(d->project, "%s %s", d->node->key, m->target);
    data_import(add_volume(d, &own), project_text(d->project, "%s:%s", d->node->key, target),
                docker_mounted_volume(d, target));
}

bool data_is_mounted(const struct draft *d, const char *path, bool is_loose)
{
    NAME_SET_FOREACH (target, &d->targets)
        if (streq(target->name, path) ||
            (is_loose && (is_below(path, target->name) || is_below(target->name, path))))
            return true;
    return false;
}

bool data_has_stored_volume(const struct draft *d, const char *source)
{
    struct project *p = d->project;
    const char *prefix = project_text(p, "%s-%.100s.volume:", p->name, project_label(p, source));

    if (d->stored != NULL)
        UNIT_OPTION_FOREACH (option, d->stored, "Container", "Volume")
            if (str_has_prefix(option->value, prefix))
                return true;
    return false;
}

static bool is_stored_volume(struct project *p, const char *source)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (data_has_stored_volume(d, source))
            return true;
    return false;
}

/* Only an import can have filled a volume that no service writes, and Sticky= then names it. */
bool data_is_imported(const struct draft *d, const struct mount *m)
{
    return data_has_stored_volume(d, m->source) &&
           text_has_word(unit_file_last(d->stored, XFLEET_SECTION, "Sticky"), m->target);
}

/* Docker keeps them until the container is recreated, so an application may have lived on them for years. */
void data_note_written_files(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    const char *first = NULL;
    size_t count = 0;

    if (d->is_job || name_set_has(&d->lines[IN_OWN], "ReadOnly=true"))
        return;
    docker_list_added_files(d, &paths);
    for (size_t i = 0; i < paths.count; i++) {
        const char *path = paths.items[i];

        if (!matches_any(path, PASSING_FILES) && !data_is_mounted(d, path, true) &&
            (i + 1 == paths.count || !is_below(paths.items[i + 1], path)) && count++ == 0)
            first = path;
    }
    if (count == 0)
        draft_note(
            d, NOTE_COMMENT, d->node->at,
            "unlike in Docker, a restart of %s deletes the files that it has written outside of volumes",
            d->node->key);
    else
        draft_note(
            d, NOTE_WARNING, d->node->at,
            "%s has written %s%s outside of its volumes, and such files are not imported, and are deleted at "
            "each restart: if they matter, save them with docker cp, and mount a volume there",
            d->node->key, first, count > 1 ? project_text(d->project, " and %zu more", count - 1) : "");
}

void data_note_memory(struct draft *d)
{
    if (!d->keeps_data || d->is_job || !matches_any(draft_image_name(d), "redis valkey keydb redis-stack*"))
        return;
    NAME_SET_FOREACH (line, &d->lines[IN_OWN])
        if (strstr(line->name, "appendonly yes") != NULL)
            return;
    draft_note(d, NOTE_REMARK, d->node->at,
               "backups and mirrors copy only files, and by default %s keeps up to an hour of writes only in "
               "memory: unless it is a cache, make sure that it runs with --appendonly yes",
               d->node->key);
}

/* ---- directories ---- */

/* Takes the entries and bytes below the path off the two budgets. */
static bool fits(struct project *p, const char *path, size_t *entries, uint64_t *bytes)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const int r = p->read(project_path(p, path), 0, &file);

    if (file.forbidden != NULL && !file.is_link)
        project_check_inside(p, path, &file);
    if ((r < 0 && r != -EFBIG) || *entries == 0 || file.size > *bytes ||
        matches_any(basename(path), DATA_FILES) || strlen(path) > MANIFEST_PATH_MAX ||
        !project_spend(p, p->root->at, strlen(path)))
        return false;
    *bytes -= file.size;
    if ((*entries)-- < MANIFEST_ENTRIES_MAX && file.is_link)
        return false;
    for (size_t i = 0; i < file.entries.count; i++)
        if (!fits(p, project_text(p, "%s/%s", path, file.entries.items[i]), entries, bytes))
            return false;
    return true;
}

bool data_can_send(struct project *p, const char *path)
{
    return fits(p, path, &(size_t){MANIFEST_ENTRIES_MAX}, &(uint64_t){COPIED_MAX - p->copied_size});
}

/* Whether a directory at or below the path has only placeholders, as "logs/.gitkeep", or is a checkout.
 * data_can_send() has bounded the tree. */
static bool has_place_for_data(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};

    if (p->read(project_path(p, path), 0, &file) < 0 || !file.is_directory)
        return false;
    if (!data_has_files(&file) || strlist_has(&file.entries, ".git"))
        return true;
    for (size_t i = 0; i < file.entries.count; i++)
        if (has_place_for_data(p, project_text(p, "%s/%s", path, file.entries.items[i])))
            return true;
    return false;
}

/* The stored units decide first: a commit must not take a volume away, and a CI job may lack git. */
bool data_is_of_repository(struct project *p, const char *path, bool was_sent)
{
    if (!p->is_direct || is_stored_volume(p, path) || !data_can_send(p, path))
        return false;
    if (was_sent) /* A file that a local run has left there may be secret. */
        return p->count_untracked(project_path(p, path)) <= 0;
    return !has_place_for_data(p, path) && p->count_untracked(project_path(p, path)) == 0;
}

/* Programs keep their settings among their data, and these name other services. The search goes by levels. */
void data_read_settings(struct draft *d, const struct mount *m)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist paths = {0};

    strlist_add(&paths, m->source);
    for (size_t i = 0; i < paths.count && project_spend(p, m->at, strlen(paths.items[i])); i++) {
        _cleanup_(project_file_done) struct project_file file = {0};
        const char *path = paths.items[i];

        if (p->read(project_path(p, path), matches_any(basename(path), SETTINGS) ? SCANNED_MAX : 0, &file) <
                0 ||
            (i > 0 && file.is_link))
            continue;
        if (file.content.size > 0)
            defaults_read_text(d, m->at, path, file.content.text);
        for (size_t j = 0; j < file.entries.count && paths.count < VISITS_MAX; j++)
            strlist_take(&paths, xasprintf("%s/%s", path, file.entries.items[j]));
    }
}

/* The service's own user comes first: a clone belongs to the person who has made it. */
static bool set_owner(struct draft *d, struct draft *volume, const struct mount *m,
                      const struct project_file *directory)
{
    struct project *p = d->project;
    char *group = project_keep(p, xstrdup(node_get_text(p, d->node, "user")));
    const char *user = strsep(&group, ":");
    const bool is_number = user[0] > '0' && user[strspn(user, DIGITS)] == '\0' && !m->is_read_only;

    if (volume->has_owner || (!is_number && directory->uid == 0))
        return is_number;
    volume->has_owner = true;
    draft_add(volume, m->at, IN_OWN, "User",
              is_number ? user : project_text(p, "%u", (unsigned)directory->uid));
    if (!is_number)
        draft_add(volume, m->at, IN_OWN, "Group", project_text(p, "%u", (unsigned)directory->gid));
    else if (group != NULL && group[0] != '\0' && group[strspn(group, DIGITS)] == '\0')
        draft_add(volume, m->at, IN_OWN, "Group", group);
    return is_number;
}

bool data_has_files(const struct project_file *directory)
{
    for (size_t i = 0; i < directory->entries.count; i++)
        if (!matches_any(directory->entries.items[i], ".gitkeep .gitignore .keep .placeholder README*"))
            return true;
    return false;
}

/* Without an import, the volume is not what the service sees in this directory under Compose. */
static void check_left_files(struct draft *d, const struct mount *m, bool exists, bool has_files)
{
    struct project *p = d->project;
    const bool is_stored = is_stored_volume(p, m->source);
    bool is_written = false;

    NAME_SET_FOREACH (written, &p->written)
        is_written |= streq(written->name, m->source) || is_below(written->name, m->source) ||
                      is_below(m->source, written->name);
    if (has_files && is_stored)
        draft_note(d, NOTE_REMARK, m->at,
                   "%s is a volume in the cluster, so this computer's files in it are not sent", m->source);
    else if (has_files && is_written)
        draft_note(d, NOTE_BLOCKER, m->at,
                   "%s has files, but a writable directory becomes an empty volume: add :ro to send them, "
                   "use a named volume, or import them with fleetctl convert",
                   m->source);
    else if (has_files)
        draft_note(d, NOTE_BLOCKER, m->at,
                   "%s is too large to send, or has links or databases: remove those, or copy its files into "
                   "the image",
                   m->source);
    else if (exists || is_stored)
        return;
    else if (m->is_read_only && !is_written)
        draft_note(d, NOTE_BLOCKER, m->at, "%s does not exist: create it, or copy its files into the image",
                   m->source);
    else if (!is_written)
        draft_note(d, NOTE_WARNING, m->at,
                   "%s does not exist, so %s is empty: if the service needs files there, create them first",
                   m->source, m->target);
}

/* A mounted directory hides the image's files, and has its own owner. Only an import can give it a mode. */
void data_add_directory(struct draft *d, const struct mount *m)
{
    struct project *p = d->project;
    _cleanup_(project_file_done) struct project_file directory = {0};
    const int r = p->read(project_path(p, m->source), 0, &directory);
    const char *real = directory.real_path ?: "";
    const bool is_beside = matches_any(m->source, "./.."),
               is_trusted = is_data_path(real) && docker_has_mount(d, real);
    struct draft *volume;
    bool is_users;

    if (directory.forbidden != NULL)
        project_check_inside(p, m->source, &directory);
    volume = add_volume(d, m);
    draft_add(volume, m->at, IN_OWN, "Copy", "false");
    if (p->is_direct) {
        set_owner(d, volume, m, &(struct project_file){0});
        check_left_files(d, m, r != -ENOENT, (r < 0 && r != -ENOENT) || data_has_files(&directory));
        volume->is_imported |= data_is_imported(d, m);
        return;
    }
    is_users = set_owner(d, volume, m, &directory);
    draft_note(d, NOTE_COMMENT, m->at, "%s becomes %s.volume", m->source, volume->name);
    if (is_beside && !is_trusted)
        draft_note(d, NOTE_WARNING, m->at,
                   "%s becomes a volume of this project alone: if another project shares it, write its "
                   "absolute path in both" AND_CONVERT_AGAIN,
                   m->source + strlen("./"));
    if (r == -ENOENT) {
        data_import(volume, m->source, NULL);
    } else if (r < 0 || data_has_files(&directory) || (!is_users && (directory.mode & S_IWOTH) != 0)) {
        if (!is_beside || !is_trusted)
            project_check_inside(p, m->source, &directory);
        data_import(volume, m->source, project_path(p, m->source));
        data_read_settings(d, m);
    }
}

/* The import refuses a path that has files on the machine. So the container gets only the files of this
 * computer, and those that others put there later. */
static bool is_harmless_path(const struct draft *d, const char *path, const struct project_file *file,
                             bool exists)
{
    static const char *const common[] = {"/media", "/mnt", "/opt", "/srv"};

    return STR_INDEX(common, path) < 0 &&
           (docker_has_mount(d, file->real_path ?: path) || (!exists && !matches_any(path, SENSITIVE_PATHS)));
}

/* Docker creates a missing directory, and Podman does not. So the import does that. */
static void import_path(struct draft *d, const struct mount *m, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const int r = d->project->read(path, 0, &file);
    const bool is_file = (r == 0 || r == -EFBIG) && !file.is_directory;
    struct mount data = *m;

    draft_note(d, NOTE_COMMENT, m->at, "%s " OPENS_MACHINE, m->source);
    if (!is_harmless_path(d, path, &file, r != -ENOENT))
        name_set_add(&d->project->data_paths, path);
    if (file.is_remote)
        draft_note(d, NOTE_WARNING, m->at,
                   "%s seems to be a network share, and the import makes a separate copy: to keep the share, "
                   "mount it on a machine, leave it out of the import, and add MachineID=",
                   m->source);
    data.is_read_only &= is_file; /* A directory belongs to one application, even if that only reads it. */
    data_check_sharers(d, &data, path);
    d->has_data_path = true;
    if (r == -ENOENT && matches_any(basename(path), CONFIGURATION_FILES))
        draft_note(d, NOTE_BLOCKER, m->at, "%s does not exist: put a file there" AND_CONVERT_AGAIN,
                   m->source);
    data = (struct mount){m->at, path, is_file ? NULL : m->target, m->is_read_only, "", false};
    data_import(use_data(d, &data), path, r == -ENOENT ? "" : path);
    data_read_settings(d, m);
}

void data_note_paths(struct project *p)
{
    _cleanup_(strbuf_done) struct strbuf paths = {0};

    NAME_SET_FOREACH (path, &p->data_paths)
        strbuf_addf(&paths, "%s%s", paths.size > 0 ? ", " : "", path->name);
    if (paths.size > 0)
        name_set_add(
            &p->warnings,
            project_text(p,
                         "%s: %s%s " OPENS_MACHINE
                         ". The import copies the path; if a machine has it already, "
                         "as a network share or for another project, leave it out there, and add MachineID=",
                         p->file_name, name_set_count(&p->data_paths) > 1 ? "each of " : "",
                         passwords_mask(p, paths.text)));
}

/* Debian 13 has no /etc/timezone, and Podman would not start without it. */
static void add_time_zone(struct draft *d, const struct mount *m)
{
    struct project *p = d->project;
    struct project_file *copy, file = {0};

    if (p->is_direct) {
        draft_note(d, NOTE_REMARK, m->at, "%s is left out, because machines may lack it: set the variable TZ",
                   m->source);
        return;
    }
    if (p->read(m->source, SCANNED_MAX, &file) < 0 || file.content.size == 0) {
        draft_note(d, NOTE_COMMENT, m->at, "%s is left out, because this computer lacks it", m->source);
        project_file_done(&file);
        return;
    }
    copy = NAME_MAP_ENSURE(&p->files, "configs/.timezone", struct project_file);
    project_file_done(copy);
    *copy = file;
    data_add_line(d, &(struct mount){m->at, m->source, m->target, true, "", false}, "./configs/.timezone");
}

void data_add_path(struct draft *d, const struct mount *m, const char *path)
{
    /* Behind a link, ".." leads elsewhere than in the text. An option such as "z" changes the files. */
    const bool is_plain = strstr(m->source, "..") == NULL,
               is_public = matches_any(path, PUBLIC_PATHS) && is_plain && m->options[0] == '\0';
    const size_t first = name_set_count(&d->lines[IN_OWN]);

    if (matches_any(m->source, DOCKER_PATHS)) {
        draft_note(d, NOTE_BLOCKER, m->at, "%s is left out, because the machines run no Docker: %s",
                   m->source,
                   matches_any(path, "*/volumes/*/_data")
                       ? "mount that volume by its name, with external: true"
                       : "configure the service without the Docker socket, or remove it");
        return;
    }
    if (streq(m->source, "/etc/timezone")) {
        add_time_zone(d, m);
        return;
    }
    if (is_public && streq(path, "/etc/localtime")) { /* No container needs to set its machine's time zone. */
        data_add_line(d, &(struct mount){m->at, m->source, m->target, true, "", false}, m->source);
        return;
    }
    data_add_line(d, m, m->source);
    if (!is_public || !m->is_read_only)
        access_mark(d, IN_OWN, first, m->at, m->source);
    d->has_data_path |= d->project->is_direct && is_data_path(path);
    if (!d->project->is_direct && is_plain && is_data_path(path) &&
        is_data_path(project_real_path(d->project, path) ?: path) && strchr(path, '=') == NULL) {
        import_path(d, m, path);
        return;
    }
    if (!is_public)
        draft_note(d, NOTE_WARNING, m->at, "%s " OPENS_MACHINE, m->source);
    else if (!m->is_read_only)
        draft_note(d, NOTE_WARNING, m->at, "%s lets the container change files of its machine: add :ro",
                   m->source);
    if (path[0] == '\0' || matches_any(path, COMMON_PATHS " " PUBLIC_PATHS))
        return;
    /* Podman would fail only after the previous revision has stopped. A new directory, as in Docker, could
     * hide that a disk is not mounted. */
    if (d->project->is_direct)
        draft_add(d, m->at, IN_FLEET, "ExecPrepare",
                  project_text(d->project, "+/bin/ls -d %s", draft_quote(d, m->source)));
    if (draft_fleet_key(d, "MachineID") == NULL)
        draft_note(d, NOTE_WARNING, m->at,
                   "%s is not copied, and must exist on the unit's machine: add `MachineID=` for the machine "
                   "that has it, or use a named volume",
                   m->source);
    if (!matches_any(m->source, "/etc /usr") || !m->is_read_only)
        use_data(d, &(struct mount){.at = m->at, .source = path, .is_read_only = m->is_read_only});
}

/* A mirror has only volumes, and all services of a machine fail over together. */
static bool can_mirror(struct draft *d)
{
    NAME_MAP_FOREACH (struct draft, volume, &d->project->volumes)
        if (volume->name == NULL && draft_anchor(volume->peer) == draft_anchor(d))
            return false;
    return true;
}

static bool may_stick(const struct draft *d)
{
    return !d->is_job && !d->is_global && !d->has_replicas;
}

static bool has_data_to_mirror(struct draft *d)
{
    return d->keeps_data && may_stick(d) && can_mirror(d);
}

void data_offer_shared_mirror(struct project *p)
{
    struct draft *owner = NULL;

    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (has_data_to_mirror(d) && (owner == NULL || (d->is_server && !owner->is_server)))
            owner = d;
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        struct name_set *lines = &draft_anchor(d)->lines[IN_FLEET];

        if (!has_data_to_mirror(d) || draft_anchor(d) == draft_anchor(owner))
            continue;
        name_set_add(
            lines,
            "# With this line, both services share one mirror, and fail over to the same point in time.");
        name_set_add(
            lines,
            "# If they already run on two machines, first bring them together with \"fleetctl move\".");
        name_set_add(lines, project_text(p, "#MachineOf=%s.service", draft_anchor(owner)->name));
    }
}

void data_write(struct draft *d)
{
    _cleanup_(strbuf_done) struct strbuf only_read = {0};
    bool has_import = false;

    /* One service must stay with imported data. A sticky reader would keep its writer from moving. */
    NAME_MAP_FOREACH (struct draft, volume, &d->project->volumes) {
        if (!volume->is_imported || (volume->writer ?: volume->peer) != d)
            continue;
        has_import = true;
        if (volume->writer == NULL && volume->target != NULL)
            strbuf_addf(&only_read, " %s", draft_quote(d, volume->target));
    }
    /* The line also tells "apply" that only one machine needs the path. */
    if (only_read.size > 0)
        draft_add(d, d->node->at, IN_FLEET, "Sticky", only_read.text + 1);
    else if (may_stick(d) && d->keeps_data ? d->has_data_path : has_import)
        draft_add(d, d->node->at, IN_FLEET, "Sticky", "yes");
    if (may_stick(d) && (d->keeps_data || has_import) && can_mirror(d) &&
        draft_fleet_key(d, "MirrorIntervalSec") == NULL) {
        name_set_add(&d->lines[IN_FLEET], "# The data is on one machine. With these lines, the service "
                                          "starts on a mirror if that machine is lost,");
        name_set_add(&d->lines[IN_FLEET], "# and loses its last writes:");
        name_set_add(&d->lines[IN_FLEET], "#MirrorIntervalSec=30s");
        name_set_add(&d->lines[IN_FLEET], "#FailoverMaxLossSec=2min");
    }
}
