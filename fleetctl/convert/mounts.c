/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/mounts.h"

#include <ctype.h>
#include <errno.h>
#include <sys/stat.h>

#include "base/parse.h"
#include "fleetctl/convert/data.h"
#include "fleetctl/convert/defaults.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/secrets.h"
#include "fleetctl/convert/variables.h"
#include "units/credentials/uses.h"
#include "units/files/manifest.h"

/* Programs only read their configuration at these paths. Many write to other directories of /etc. */
#define WRITTEN_ANYWAY "*/acme*"
#define ONLY_READ                                                                                     \
    "/etc/nginx /etc/caddy /etc/prometheus /etc/mysql /etc/ssl /docker-entrypoint* /usr/share/nginx " \
    "*/htdocs */conf.d */provisioning *.conf *.cnf *.sh *.sql *.template *.pem *.crt"

#define BOUND_VOLUME "bound volume"

const char *mounts_clean_path(struct project *p, const char *path, const char *parent)
{
    _cleanup_(strlist_done) struct strlist parts = {0}, kept = {0};
    size_t depth = 0;

    strlist_add_split(&parts, path, '/');
    strlist_remove(&parts, ".");
    strlist_add(&kept, ".");
    for (size_t i = 0; i < parts.count; i++)
        if (!streq(parts.items[i], "..")) {
            strlist_add(&kept, parts.items[i]);
            depth++;
        } else if (depth > 0) {
            free(TAKE_PTR(kept.items[kept.count - 1]));
            kept.count--;
            depth--;
        } else {
            strlist_add(&kept, parent);
        }
    return project_keep(p, strlist_join(&kept, "/"));
}

/* ---- files ---- */

/* From the directory of the units. */
static const char *copy_path(struct project *p, const char *source)
{
    return project_text(p, "files%s", mounts_clean_path(p, source, "_parent") + 1);
}

static bool has_stored_copy(struct project *p, const char *source)
{
    const char *prefix = project_text(p, "./%s:", copy_path(p, source));

    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (d->stored != NULL)
            UNIT_OPTION_FOREACH (option, d->stored, "Container", "Volume")
                if (str_has_prefix(option->value, prefix))
                    return true;
    return false;
}

static void add_credential(struct draft *d, const struct mount *m, const char *name,
                           struct project_credential source, const char *options)
{
    const char *credential = secrets_add(d, m->at, m->target, name, source);

    if (strchr(m->target, ',') != NULL) /* The rest could name another credential. */
        project_fail(d->project, m->at, "the path of a secret cannot have a comma: rename it");
    name_set_add(&d->targets, m->target);
    draft_add(d, m->at, IN_OWN, "Secret",
              draft_quote(d, project_text(d->project, "%s,target=%s%s", credential, m->target, options)));
}

static struct project_credential file_source(struct project *p, const char *path)
{
    return (struct project_credential){.file = project_path(p, path)};
}

static void add_file_input(struct draft *d, const char *target, const struct project_file *file)
{
    char hash[FILE_HASH_SIZE];

    file_hash(file->content.text ?: "", file->content.size, hash);
    if (!file->is_directory)
        draft_add_input(
            d, project_text(d->project, "%s%s", (file->mode & S_IXUSR) != 0 ? "program" : "file", target),
            hash);
}

static bool is_secret(struct project *p, const struct strbuf *content)
{
    return content->size > 0 && content->size <= (size_t)CREDENTIAL_SIZE_MAX &&
           (passwords_are_in(p, content->text, content->size) ||
            !streq(passwords_mask(p, content->text), content->text));
}

/* Pages, programs and dashboards are full of words such as "key:". Only known passwords count there. */
static bool is_secret_file(struct project *p, const char *path, const struct strbuf *content)
{
    const bool is_code = matches_any(path, "*.html *.css *.js *.map *.md *.svg *dashboard*.json") &&
                         !matches_any(basename(path), "*conf* *init* *settings*");

    return content->size > 0 &&
           (passwords_are_in(p, content->text, content->size) || (!is_code && is_secret(p, content)));
}

/* A file such as db_password or .erlang.cookie has only the value. Keys may be public, so their content
 * tells. A stored copy stays, or its service would restart. */
static bool has_secret_name(struct project *p, const char *source, const struct strbuf *content)
{
    const char *name = basename(source);

    if (content->size == 0 || content->size > (size_t)CREDENTIAL_SIZE_MAX)
        return false;
    return password_is_name(name) && strcasestr(name, "key") == NULL && !has_stored_copy(p, source);
}

static void add_secret_file(struct draft *d, const struct mount *m, const struct project_file *file)
{
    add_credential(d, m, m->source, file_source(d->project, m->source),
                   (file->mode & 0100) != 0 ? ",mode=0555" : "");
}

/* Copies a file or directory. A file with a password becomes a credential; within a directory, an empty copy
 * is its mount point. Returns why it cannot, or NULL. */
static const char *copy(struct draft *d, const struct mount *m, const char *to, bool is_top)
{
    struct project *p = d->project;
    _cleanup_(project_file_done) struct project_file read = {0};
    const int r = p->read(project_path(p, m->source), COPIED_MAX - p->copied_size, &read);
    struct project_file *file;
    const char *why = NULL;

    p->copied_size += read.content.size;
    if (is_top || read.forbidden != NULL)
        project_check_inside(p, m->source, &read);
    if (r == -EFBIG || name_map_count(&p->files) >= MANIFEST_ENTRIES_MAX ||
        manifest_check_path(to, NULL) < 0 || !project_spend(p, m->at, strlen(to) + strlen(m->target)))
        return project_text(p, "%s exceeds the limits of %zu MiB, %u files or a path: use a named volume",
                            m->source, COPIED_MAX >> 20, MANIFEST_ENTRIES_MAX);
    if (r < 0 || (read.is_link && !is_top))
        return project_text(p, "%s cannot be read (%s): put a file there", m->source,
                            r < 0 ? strerror(-r) : "it is a link");
    if (read.content.size > 0 && read.content.size <= SCANNED_MAX)
        defaults_read_text(d, m->at, m->source, read.content.text);
    if (is_secret_file(p, m->source, &read.content) ||
        (is_top && has_secret_name(p, m->source, &read.content)) ||
        (read.content.size > 0 && secrets_find_stored(d, m->target) != NULL)) {
        if (read.content.size > (size_t)CREDENTIAL_SIZE_MAX)
            return project_text(p, "%s has a password or key, and is too large for a credential: split it",
                                m->source);
        add_secret_file(d, m, &read);
        if (is_top)
            return NULL;
        strbuf_done(&read.content);
        read.mode = 0644;
    }
    if (is_top)
        data_add_line(d, m, project_text(p, "./%s", to));
    add_file_input(d, m->target, &read);
    file = NAME_MAP_ENSURE(&p->files, to, struct project_file);
    project_file_done(file);
    *file = read;
    read = (struct project_file){0};
    for (size_t i = 0; i < file->entries.count && why == NULL; i++) {
        const char *name = file->entries.items[i];
        const struct mount inner = {
            .at = m->at,
            .source = project_text(p, "%s/%s", m->source, name),
            .target = project_text(p, "%s%s%s", m->target, str_has_suffix(m->target, "/") ? "" : "/", name)};

        why = copy(d, &inner, project_text(p, "%s/%s", to, name), false);
    }
    return why;
}

static void note_read_only(struct draft *d, const struct mount *m)
{
    const bool may_be_written = !matches_any(m->target, ONLY_READ);

    if (may_be_written)
        draft_name_note(d, "read-only-copy");
    draft_note(d, may_be_written ? NOTE_WARNING : NOTE_COMMENT, m->at,
               "%s is sent %s, and becomes read-only: if the container writes to it, use a named volume",
               m->source, d->project->is_direct ? "to the machines" : "with the unit");
}

static void add_files(struct draft *d, const struct mount *m)
{
    const char *to = copy_path(d->project, m->source), *why;

    if (!m->is_read_only && matches_any(basename(m->source), DATA_FILES))
        why = project_text(
            d->project, "%s is data, but its copy would be read-only: keep it in a named volume", m->source);
    else
        why = copy(d, &(struct mount){m->at, m->source, m->target, true, "", false}, to, true);
    if (why != NULL)
        draft_note(d, NOTE_BLOCKER, m->at, "%s" AND_CONVERT_AGAIN, why);
    else if (!m->is_read_only)
        note_read_only(d, m);
}

/* ---- volumes ---- */

static bool is_written(const struct mount *m)
{
    return !m->is_read_only && (!matches_any(m->target, ONLY_READ) || matches_any(m->target, WRITTEN_ANYWAY));
}

static bool is_file(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const int r = p->read(project_path(p, path), 0, &file);

    return r == -ENOENT ? matches_any(basename(path), CONFIGURATION_FILES)
                        : r == -EFBIG || (r == 0 && !file.is_directory);
}

/* A directory through which a service may change the path or a part of it; NULL: there is none. A service
 * mounts the whole project for its sources, and not to write the configuration of other services. */
static const char *find_written(struct project *p, const char *path)
{
    NAME_SET_FOREACH (written, &p->written)
        if (!project_spend(p, p->root->at, 1) || streq(written->name, path) ||
            is_below(written->name, path) || (is_below(path, written->name) && !streq(written->name, ".")))
            return written->name;
    return NULL;
}

static bool has_capability(struct draft *d, const char *key, const char *patterns)
{
    NODE_FOREACH (item, node_child(d->node, key))
        if (matches_any(project_lower(d->project, node_text(d->project, item)), patterns))
            return true;
    return false;
}

static bool has_other_writer(struct project *p, const struct mount *m)
{
    NAME_SET_FOREACH (written, &p->written)
        if (!project_spend(p, m->at, 1) || is_below(m->source, written->name))
            return true;
    return name_set_has(&p->cowritten, m->source);
}

/* Podman gives a new volume to the owner of that path in the image. A container that can neither override
 * permissions nor become that user could not write it. A numeric user gets the volume anyway. */
static bool must_be_for_user(struct draft *d, const struct mount *m)
{
    const char first = node_get_text(d->project, d->node, "user")[0];

    return is_written(m) && (first < '1' || first > '9') && has_capability(d, "cap_drop", "all") &&
           !has_capability(d, "cap_add", "all *dac_override *setuid") && !has_other_writer(d->project, m);
}

static void add_relative(struct draft *d, const struct mount *m)
{
    struct project *p = d->project;
    _cleanup_(project_file_done) struct project_file file = {0};
    const char *written = find_written(p, m->source);

    data_check_sharers(d, m, m->source);
    if (is_file(p, m->source)) {
        add_files(d, m);
        if (written != NULL)
            draft_note(
                d, NOTE_WARNING, m->at,
                "%s becomes a copy, and does not follow the changes in %s: if a service writes that file, "
                "mount its directory",
                m->source, written);
    } else if (written == NULL && !data_is_imported(d, m) &&
               p->read(project_path(p, m->source), 0, &file) == 0 && data_has_files(&file) &&
               data_can_send(p, m->source)) {
        add_files(d, m);
    } else if (has_stored_copy(p, m->source) && project_real_path(p, m->source) == NULL) {
        draft_note(d, NOTE_BLOCKER, m->at,
                   "%s does not exist, but the cluster has a copy of it: restore it, or remove the entry",
                   m->source);
    } else {
        struct mount directory = *m;

        directory.is_for_user = must_be_for_user(d, m);
        data_add_directory(d, &directory);
    }
}

/* [SOURCE:]TARGET[:OPTIONS] */
static void read_short(struct project *p, const char *text, struct mount *m)
{
    static const char *const without_effect[] = {"rw", "cached", "delegated", "consistent"};
    char *rest = project_keep(p, xstrdup(text));

    m->source = strchr(rest, ':') != NULL ? strsep(&rest, ":") : "";
    m->target = strsep(&rest, ":");
    if (text[0] == ':' || strlen(text) > MANIFEST_PATH_MAX) {
        project_fail(p, m->at, "the source of the volume is empty or too long: is a variable not set?");
        return;
    }
    for (const char *option; (option = strsep(&rest, ",")) != NULL;)
        if (streq(option, "ro"))
            m->is_read_only = true;
        else if (STR_INDEX(without_effect, option) < 0)
            m->options = project_text(p, "%s,%s", m->options, option);
}

/* ",PREFIXVALUE" if the map has the key, or else "". */
static const char *option_of(struct project *p, struct node *map, const char *key, const char *prefix)
{
    const char *value = node_get_text(p, map, key);

    if (map != NULL && strchr(value, ',') != NULL)
        project_fail(p, map->at, "%s cannot have a comma", key);
    return value[0] != '\0' ? project_text(p, ",%s%s", prefix, value + (str_has_prefix(value, "0o") ? 2 : 0))
                            : "";
}

/* People write the mode 0440 as 440, and "docker compose config" writes it as 288. The reading counts in
 * which the owner may read, and has all rights of the others. */
static const char *mode_of(struct project *p, struct node *map, const char *key)
{
    const char *option = option_of(p, map, key, "mode="),
               *digits = option[0] != '\0' ? option + strlen(",mode=") : "";
    const char *last = digits + strlen(digits) - strlen("777");
    unsigned number;

    if (strlen(digits) < strlen("777") || digits[0] == '0' ||
        str_has_prefix(node_get_text(p, map, key), "0o") ||
        parse_unsigned(digits, 0, S_ISVTX | ACCESSPERMS, &number) < 0 ||
        (last[strspn(last, "04567")] == '\0' && last[0] > '0' && last[0] >= last[1] && last[1] >= last[2]))
        return option;
    return project_text(p, ",mode=%o", number);
}

static void read_long(struct project *p, struct node *map, struct mount *m)
{
    m->source = node_get_text(p, map, "source");
    m->target = node_get_text(p, map, "target");
    m->is_read_only = node_is_true(p, node_get(p, map, "read_only"));
    m->options = project_text(p, "%s%s%s%s%s", option_of(p, map, "bind.propagation", ""),
                              option_of(p, map, "bind.selinux", ""), option_of(p, map, "tmpfs.size", "size="),
                              mode_of(p, map, "tmpfs.mode"),
                              node_is_true(p, node_get(p, map, "volume.nocopy")) ? ",nocopy" : "");
}

/* The directory for which a named volume is only another name; NULL: it is a real volume. */
static const char *bound_directory(struct project *p, const char *name)
{
    const struct node *volume = node_child(node_child(p->root, "volumes"), name),
                      *options = node_child(volume, "driver_opts"), *device = node_child(options, "device");
    const char *flags = node_text(p, node_child(options, "o"));

    if (strstr(flags, "bind") == NULL || !is_harmless(flags, "bind rbind rw") ||
        node_text(p, device)[0] == '\0' || strlen(device->text) > MANIFEST_PATH_MAX ||
        !is_harmless(node_text(p, node_child(volume, "driver")), "local"))
        return NULL;
    return device->text;
}

static bool is_bind(const char *type)
{
    return streq(type, "bind") || streq(type, BOUND_VOLUME);
}

/* "c:/data" is a volume with its target, but "c:/data:/data" begins with a drive. */
static bool is_of_windows(const char *text, bool has_target)
{
    if (isalpha((unsigned char)text[0]) && text[1] == ':')
        return !has_target || strstr(text + 2, ":/") != NULL;
    return text[strspn(text, ".~")] == '\\';
}

/* A relative source begins with "./". Returns the type of the long form, BOUND_VOLUME, or "". */
static const char *read_mount(struct project *p, struct node *item, struct mount *m)
{
    const char *type = item->kind == NODE_MAP ? node_get_text(p, item, "type") : "", *directory;

    *m = (struct mount){.at = item->at, .options = ""};
    if (item->kind == NODE_MAP)
        read_long(p, item, m);
    else
        read_short(p, node_text(p, item), m);
    if (is_of_windows(item->text ?: m->source, item->text != NULL))
        project_fail(p, m->at,
                     "the source of the volume is a path of Windows: write it as this computer has it, such "
                     "as ./data or /mnt/c/data");
    directory = streq(type, "bind") ? NULL : bound_directory(p, m->source);
    if (directory != NULL) {
        m->source = directory;
        m->options = streq(m->options, ",nocopy") ? "" : m->options;
        type = BOUND_VOLUME;
    }
    if (m->source[0] == '~' && p->is_direct)
        project_fail(
            p, m->at,
            "%s depends on the user who applies the file: use a named volume, or a path in the project",
            m->source);
    if (m->source[0] == '~')
        m->source = project_text(p, "%s%s", variable_get(p, "HOME") ?: "/root", m->source + 1);
    if (m->source[0] == '.' || (m->source[0] != '\0' && is_bind(type)))
        m->source = project_locate(p, m->at, m->source);
    /* ${PWD} and "docker compose config" give the project's own files absolute paths. */
    if (str_has_prefix(project_text(p, "%s/", m->source), project_text(p, "%s/", p->real_directory)))
        m->source = project_text(p, ".%s", m->source + strlen(p->real_directory));
    if (m->source[0] != '/' && m->source[0] != '\0' &&
        (m->source[0] == '.' || strchr(m->source, '/') != NULL || is_bind(type)))
        m->source = mounts_clean_path(p, m->source, "..");
    return type;
}

void mounts_read(struct draft *d)
{
    NODE_FOREACH (item, node_get(d->project, d->node, "volumes")) {
        struct mount m;

        read_mount(d->project, item, &m);
        if (m.source[0] == '.' && is_written(&m) && !is_file(d->project, m.source) &&
            !data_is_of_repository(d->project, m.source, has_stored_copy(d->project, m.source)))
            name_set_add(name_set_has(&d->project->written, m.source) ? &d->project->cowritten
                                                                      : &d->project->written,
                         m.source);
    }
}

void mounts_list(struct draft *d, struct name_map *ret)
{
    NODE_FOREACH (item, node_get(d->project, d->node, "volumes")) {
        struct mount m;

        read_mount(d->project, item, &m);
        *NAME_MAP_ENSURE(ret, m.target, struct mount) = m;
    }
}

void mounts_add_volume(struct draft *d, struct node *item)
{
    struct project *p = d->project;
    struct mount m;
    const char *type = read_mount(p, item, &m);
    struct node *definition = node_child(node_get(p, p->root, "volumes"), m.source);
    _cleanup_(project_file_done) struct project_file file = {0};

    if (streq(type, BOUND_VOLUME) &&
        (p->read(project_path(p, m.source), 0, &file) < 0 || file.entries.count == 0))
        draft_note(
            d, NOTE_WARNING, m.at,
            "%s has no files here, and unlike in Docker, it does not get those of the image: if it needs "
            "them, remove driver_opts" AND_CONVERT_AGAIN,
            m.source);
    if (streq(type, "tmpfs"))
        draft_add_input(d, "tmpfs", m.target);
    if (m.target[0] != '/')
        project_fail(p, m.at, "expected a volume as SOURCE:/PATH, with an absolute path in the container");
    else if (streq(type, "tmpfs"))
        defaults_add_tmpfs(d, m.at,
                           project_text(p, "%s:%s%s", m.target, m.is_read_only ? "ro" : "rw", m.options));
    else if (type[0] != '\0' && !is_bind(type) && !streq(type, "volume"))
        draft_note(d, NOTE_BLOCKER, m.at, "a volume of the type %s has no equivalent: use `Mount=`", type);
    else if (m.source[0] == '\0')
        data_add_anonymous(d, &m);
    else if (m.source[0] == '/')
        data_add_path(d, &m, mounts_clean_path(p, m.source, "..") + 1);
    else if (m.source[0] == '.')
        add_relative(d, &m);
    else if (definition != NULL)
        data_add_named(d, &m, definition);
    else
        project_fail(p, m.at, "the volume %s is not defined: add it to the top-level volumes", m.source);
}

/* Under Compose, a directory shows the files that other mounts write below it. Here each of those is a volume
 * of its own, so a service that backs up ./data also needs the volume of ./data/db. */
static void add_inner(struct draft *d, const struct name_map *mounts, const struct mount *outer,
                      const char *source)
{
    struct project *p = d->project;
    _cleanup_(project_file_done) struct project_file file = {0};
    const char *top = mounts_clean_path(p, outer->target, "..") + 1;
    struct mount inner = *outer;

    inner.source = source;
    inner.target = project_text(p, "%s%s", top, source + strlen(outer->source));
    NAME_MAP_FOREACH (struct mount, other, mounts) { /* Another mount may hide that part of the directory. */
        const char *target = mounts_clean_path(p, other->target, "..") + 1;

        if (!project_spend(p, outer->at, strlen(target)) ||
            (is_below(target, top) && is_below(inner.target, target)))
            return;
    }
    if (name_set_has(&d->targets, inner.target))
        return;
    data_share_volume(d, &inner);
    if (!outer->is_read_only && name_map_get(&p->volumes, outer->source) != NULL)
        draft_note(
            d, NOTE_WARNING, outer->at,
            "%s becomes a mount point within %s, so %s cannot remove it, or rename and link files across "
            "it: if it must, mount only %s in all services",
            source, outer->source, d->node->key, outer->source);
    else if (p->read(project_path(p, source), 0, &file) == -ENOENT)
        draft_note(
            d, NOTE_BLOCKER, outer->at,
            "%s does not exist, so the read-only %s has no mount point for it: create it" AND_CONVERT_AGAIN,
            source, outer->source);
}

void mounts_add_nested(struct draft *d)
{
    struct project *p = d->project;
    struct name_map mounts = {0};

    mounts_list(d, &mounts);
    NAME_MAP_FOREACH (struct mount, outer, &mounts)
        NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
            const char *source = name_map_name(volume);

            if (outer->source[0] == '.' && is_below(source, outer->source) && p->error == NULL)
                add_inner(d, &mounts, outer, source);
        }
    name_map_done(&mounts, NULL);
}

/* ---- configs and secrets ---- */

/* "": the definition names no file. */
static const char *file_of(struct project *p, struct node *definition)
{
    const struct node *file = node_get(p, definition, "file");

    return file != NULL ? project_locate(p, file->at, node_text(p, file)) : "";
}

static void add_content(struct draft *d, const struct mount *m, const char *content)
{
    const char *path = project_text(d->project, "configs/%s", m->source);
    struct project_file *file = NAME_MAP_ENSURE(&d->project->files, path, struct project_file);

    file->mode = 0644;
    if (file->content.size == 0)
        strbuf_add(&file->content, content);
    add_file_input(d, m->target, file);
    data_add_line(d, m, project_text(d->project, "./%s", path));
}

static struct project_credential value_source(struct project *p, struct node *definition)
{
    const struct node *content = node_get(p, definition, "content");
    const char *name = content == NULL ? node_get_text(p, definition, "environment") : "",
               *value = content != NULL ? node_text(p, content) : variable_get(p, name);

    if (p->is_direct && name[0] != '\0')
        value = placeholder_new(p, name, value, false);
    return (struct project_credential){.value = value,
                                       .hint = project_text(p, "the value of %s", definition->key)};
}

/* 'kind' is the top-level key of the definitions. A relative target is below 'directory'. */
static void add_defined(struct draft *d, struct node *item, const char *kind, const char *directory)
{
    struct project *p = d->project;
    struct node *map = item->kind == NODE_MAP ? item : NULL;
    const char *name = node_text(p, node_get(p, map, "source") ?: item);
    struct node *definition = node_child(node_get(p, p->root, kind), name),
                *text = node_get(p, definition, "content");
    const char *file = file_of(p, definition);
    struct mount m = {item->at, name, node_get_text(p, map, "target"), true, "", false};
    _cleanup_(strbuf_done) struct strbuf content = {0};

    if (definition == NULL || name[0] == '.' || name[strspn(name, WORD_CHARACTERS ".-")] != '\0' ||
        manifest_check_path(name, NULL) < 0) {
        project_fail(p, m.at, "%s is not defined, or is no valid name: see the top-level %s", name, kind);
        return;
    }
    if (m.target[0] != '/')
        m.target = project_text(p, "%s/%s", directory, m.target[0] != '\0' ? m.target : name);
    strbuf_add(&content, node_text(p, text));
    if (!project_spend(p, m.at, content.size))
        return;
    defaults_read_text(d, m.at, name, content.text);
    if (streq(kind, "configs") && file[0] != '\0') {
        m.source = file;
        add_files(d, &m);
    } else if (streq(kind, "configs") && text != NULL &&
               streq(passwords_mask(p, content.text), content.text) && !is_secret(p, &content)) {
        add_content(d, &m, content.text);
    } else {
        add_credential(d, &m, name, file[0] != '\0' ? file_source(p, file) : value_source(p, definition),
                       project_text(p, "%s%s%s", option_of(p, map, "uid", "uid="),
                                    option_of(p, map, "gid", "gid="), mode_of(p, map, "mode")));
    }
}

void mounts_learn_secrets(struct project *p)
{
    NODE_FOREACH (definition, node_get(p, p->root, "secrets")) {
        _cleanup_(project_file_done) struct project_file file = {0};
        const char *path = project_path(p, file_of(p, definition));

        passwords_learn(p, "secret", variable_get(p, node_get_text(p, definition, "environment")) ?: "");
        if (p->read(path, SCANNED_MAX, &file) == 0 && file.content.size > 0)
            passwords_learn(p, "secret",
                            project_keep(p, xstrndup(file.content.text, strcspn(file.content.text, "\r\n"))));
        project_check_inside(p, path, &file);
    }
}

void mounts_add_config(struct draft *d, struct node *item)
{
    add_defined(d, item, "configs", "");
}

void mounts_add_secret(struct draft *d, struct node *item)
{
    add_defined(d, item, "secrets", "/run/secrets");
}
