/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prefix/leaks.h"

#include <ctype.h>

#include "base/alloc.h"
#include "units/publish.h"
#include "units/quadlet/values.h"
#include "units/text.h"
#include "units/xfleet.h"

bool prefix_option_counts(const struct unit_file *file, const struct unit_option *option)
{
    static const char *const single[] = {"BusName",       "Device",         "PIDFile",
                                         "StandardError", "StandardOutput", "WorkingDirectory"};

    for (const struct unit_option *later = option;
         (later = unit_file_next(file, option->section, option->name, later)) != NULL;)
        if (later->value[0] == '\0' || STR_INDEX(single, option->name) >= 0)
            return false;
    return !streq(option->name, "Description") && !streq(option->name, "Documentation");
}

static void add_words(const struct unit_option *option, struct strlist *words)
{
    _cleanup_(freep) char *line = xfleet_join_lines(option->value);

    text_split_words(line, false, words);
}

char *prefix_value_in_effect(const struct unit_file *file, const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist words = {0}, later = {0};

    if (!streq(option->name, "Environment"))
        return xstrdup(option->value);
    add_words(option, &words);
    while ((option = unit_file_next(file, option->section, option->name, option)) != NULL)
        add_words(option, &later);
    for (size_t i = 0; i < words.count; i++)
        for (size_t j = 0; j < later.count; j++)
            if (strncmp(words.items[i], later.items[j], strcspn(later.items[j], "=") + 1) == 0)
                words.items[i][0] = '\0';
    return strlist_join(&words, " ");
}

static bool is_mount(const struct unit_option *option)
{
    return streq(option->name, "Volume") || streq(option->name, "Mount");
}

/* ---- resources ---- */

/* Adds the text up to the first of the characters 'ends'. */
static void add_resource(const char *text, const char *ends, struct strlist *ret)
{
    static const char *const common[] = {"",       "/etc/localtime", "/etc/timezone", "/tmp", "/var/tmp",
                                         "tmpfs",  "bridge",         "host",          "none", "pasta",
                                         "podman", "private",        "slirp4netns"};
    _cleanup_(freep) char *name = xstrndup(text, strcspn(text, ends));

    if (strlen(name) > 1 && str_has_suffix(name, "/"))
        name[strlen(name) - 1] = '\0';
    if (!prefix_has_implied(name) && STR_INDEX(common, name) < 0 && name[0] != '.' &&
        !str_has_prefix(name, "%Y"))
        strlist_take(ret, TAKE_PTR(name));
}

static void add_mount(const char *option, const char *value, struct strlist *ret)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read(option, value);

    if (mount.is_writable || mount.is_volume)
        add_resource(mount.source, "", ret);
}

/* The words are arguments of Podman or Docker. */
static void add_flags(const struct strlist *words, struct strlist *ret)
{
    static const char *const named[] = {"--name", "--net",    "--network",
                                        "--pod",  "--secret", "--volumes-from"};

    for (size_t i = 0; i < words->count; i++) {
        const char *word = words->items[i], *equals = strchr(word, '='),
                   *next = i + 1 < words->count ? words->items[i + 1] : "",
                   *value = equals != NULL ? equals + 1 : next;
        _cleanup_(freep) char *flag = xstrndup(word, strcspn(word, "="));

        if (STR_INDEX(named, flag) >= 0)
            add_resource(value, ",", ret);
        else if (streq(flag, "-v") || streq(flag, "--volume") || streq(flag, "--mount"))
            add_mount(streq(flag, "--mount") ? "Mount" : "Volume", value, ret);
    }
}

/* A proxy chooses the service by name and path, whatever the scheme; that of a TCP port, whatever the name.
 */
static void add_url(char *url, struct strlist *ret)
{
    char *name = strstr(url, "://") != NULL ? strstr(url, "://") + strlen("://") : url;

    if (str_has_prefix(url, PUBLISH_TCP_PREFIX) && strchr(name, ':') != NULL) {
        strlist_take(ret, xasprintf("the entry hosts' port %s", strrchr(name, ':') + 1));
        return;
    }
    for (char *c = name; *c != '\0' && *c != '/'; c++)
        *c = (char)tolower((unsigned char)*c);
    add_resource(name, "", ret);
}

void prefix_list_resources(const struct unit_option *option, struct strlist *ret)
{
    static const char *const exclusive[] = {"BusName",        "Device",     "ImportCredential",
                                            "ListenDatagram", "ListenFIFO", "ListenSequentialPacket",
                                            "ListenStream",   "PIDFile",    "ReadWritePaths",
                                            "Replaces",       "Subnet"};
    _cleanup_(freep) char *line = xfleet_join_lines(option->value);
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *name = option->name;

    if (is_mount(option))
        quadlet_split(option, &words);
    else
        text_split_words(line, false, &words);
    if (streq(name, "PodmanArgs") ||
        (str_has_prefix(name, "Exec") && (strstr(line, "podman ") ?: strstr(line, "docker ")) != NULL))
        add_flags(&words, ret);
    for (size_t i = 0; i < words.count; i++) {
        char *word = words.items[i] + strspn(words.items[i], "-+");

        if (is_mount(option))
            add_mount(name, word, ret);
        else if (STR_INDEX(exclusive, name) >= 0)
            add_resource(word, "", ret);
        else if (streq(name, "BindPaths") || streq(name, "Network"))
            add_resource(word, str_has_prefix(word, "container:") ? "" : ":", ret);
        else if ((streq(name, "StandardOutput") || streq(name, "StandardError")) &&
                 strstr(word, ":/") != NULL)
            add_resource(strchr(word, '/'), "", ret);
        else if (i == 0 &&
                 (streq(name, "Publish") || (streq(name, "PublishRedirect") && !streq(word, "www"))))
            add_url(word, ret);
    }
}

const char *prefix_host_path(const struct unit_option *option)
{
    const char *path = "";

    if (str_has_prefix(option->name, "LoadCredential") && strchr(option->value, ':') != NULL)
        path = strchr(option->value, ':') + 1;
    else if (streq(option->name, "EnvironmentFile") || streq(option->name, "WorkingDirectory"))
        path = option->value + (option->value[0] == '-');
    return !prefix_has_implied(path) && path[0] == '/' && path[1] != '\0' && !str_has_prefix(path, "/usr/")
               ? path
               : NULL;
}

/* ---- text ---- */

static char *describe(const struct prefix_names *names, const char *line, const struct mention *m,
                      bool is_in_unit)
{
    const char *start = m->start;
    _cleanup_(freep) char *name = xstrndup(start, m->size), *remedy = NULL;

    while (m->kind == MENTION_PATH && start > line && (start[-1] == '/' || islower((unsigned char)start[-1])))
        start--;
    if (m->kind == MENTION_DNS)
        remedy = xstrdup("set the name with Environment= in the unit file, or use the variables of Needs=");
    else if (m->kind == MENTION_PATH)
        remedy = xasprintf(is_in_unit ? "write %s%s" : "pass %s%s from the unit file", m->specifier, name);
    else
        remedy = xstrdup("name it in the unit file, with its suffix or by %p");
    return xasprintf("%.*s%s belongs to the original application: %s, or override it in %.*s/",
                     (int)(m->start - start), start, name, remedy, (int)strlen(names->prefix) - 1,
                     names->prefix);
}

static char *leak_in_value(const struct prefix_names *names, const char *value)
{
    for (struct mention m = {0}; prefix_next_mention(names, value, &m);)
        if (m.kind == MENTION_PATH || m.kind == MENTION_ARGUMENT)
            return describe(names, value, &m, true);
    return NULL;
}

/* Most paths in a container's options are inside of the container. */
char *prefix_leak_in_option(const struct prefix_names *names, const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist values = {0};
    char *leak = NULL;

    if (streq(option->name, "RollbackExclude")) /* prefix_rewrite() renames its paths. */
        return NULL;
    if (!is_mount(option))
        return streq(option->section, "Container") && !streq(option->name, "EnvironmentFile")
                   ? NULL
                   : leak_in_value(names, option->value);
    quadlet_split(option, &values);
    for (size_t i = 0; i < values.count && leak == NULL; i++) {
        _cleanup_(quadlet_mount_done) struct quadlet_mount mount =
            quadlet_mount_read(option->name, values.items[i]);

        leak = leak_in_value(names, mount.source);
    }
    return leak;
}

char *prefix_leak_in_line(const struct prefix_names *names, const char *line, bool is_for_container)
{
    for (struct mention m = {0}; prefix_next_mention(names, line, &m);)
        if (m.kind == MENTION_DNS || (!is_for_container && m.kind != MENTION_SPECIFIER))
            return describe(names, line, &m, false);
    return NULL;
}
