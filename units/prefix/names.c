/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prefix/names.h"

#include <ctype.h>
#include <fnmatch.h>

#include "base/alloc.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/requirements.h"
#include "units/text.h"

static const struct {
    const char *option, *specifier, *paths[2];
} roots[PREFIX_ROOT_COUNT] = {
    {"StateDirectory", "%S/", {"/var/lib/", "/var/lib/private/"}},
    {"CacheDirectory", "%C/", {"/var/cache/", "/var/cache/private/"}},
    {"LogsDirectory", "%L/", {"/var/log/", "/var/log/private/"}},
    {"RuntimeDirectory", "%t/", {"/run/", "/var/run/"}},
    {"ConfigurationDirectory", "%E/", {"/etc/", "/etc/"}},
};

bool prefix_is_word_of(const char *copy, const char *text)
{
    for (const char *at = text; copy[0] != '\0' && (at = strstr(at, copy)) != NULL; at++)
        if ((at == text || !isalnum((unsigned char)at[-1])) && !isalnum((unsigned char)at[strlen(copy)]))
            return true;
    return false;
}

bool prefix_is_directory_option(const char *option)
{
    for (size_t i = 0; i < ARRAY_SIZE(roots); i++)
        if (streq(option, roots[i].option))
            return true;
    return false;
}

bool prefix_is_implied(const char *word)
{
    return word[0] == '%' && word[1] != '\0' && strchr("nNp", word[1]) != NULL;
}

bool prefix_has_implied(const char *text)
{
    while (*text != '\0' && !prefix_is_implied(text))
        text++;
    return *text != '\0';
}

static char *pattern_of(const char *word)
{
    struct strbuf pattern = {0};

    for (const char *p = word; *p != '\0'; p++) {
        const bool is_specifier = p[0] == '%' && p[1] != '\0';

        strbuf_add_bytes(&pattern, is_specifier ? "*" : p, 1);
        p += is_specifier;
    }
    return strbuf_take(&pattern);
}

/* A pattern that begins with a wildcard means the names of other applications, too. */
static bool covers(const char *pattern, const char *name)
{
    return tolower((unsigned char)pattern[0]) == tolower((unsigned char)name[0]) && pattern[0] != '*' &&
           fnmatch(pattern, name, FNM_NOESCAPE | FNM_CASEFOLD) == 0;
}

bool prefix_names_match(const struct name_set *set, const char *word)
{
    _cleanup_(freep) char *pattern = pattern_of(word);

    if (prefix_is_implied(word) || strlen(word) > UNIT_NAME_MAX)
        return false;
    if (name_set_has(set, pattern))
        return true;
    NAME_SET_FOREACH (entry, set)
        if (covers(entry->name, pattern) || covers(pattern, entry->name))
            return true;
    return false;
}

/* ---- definitions ---- */

/* Adds the word of the unit, up to the first of the characters 'ends'. */
static void define(struct name_set *set, const char *unit, const char *word, const char *ends)
{
    _cleanup_(freep) char *head = xstrndup(word, strcspn(word, ends)),
                          *name = !prefix_is_implied(head)      ? xstrdup(head)
                                  : unit_name_is_template(unit) ? unit_name_expand_template(unit, head)
                                                                : unit_name_expand(unit, head),
                          *pattern = pattern_of(name);

    if (pattern[0] != '\0')
        name_set_add(set, pattern);
}

static void list_words(const struct unit_file *file, const char *name, struct strlist *ret)
{
    UNIT_OPTION_FOREACH (option, file, NULL, name) {
        _cleanup_(freep) char *line = xfleet_join_lines(option->value);

        text_split_words(line, false, ret);
    }
}

char *prefix_podman_name(const char *file_name, const struct unit_file *file)
{
    const char *section = quadlet_section(quadlet_kind_of(file_name)), *at = strchr(file_name, '@');
    _cleanup_(freep) char *option = xasprintf("%sName", section), *own = quadlet_last(file, section, option);
    const int size = (int)((at ?: strrchr(file_name, '.')) - file_name);

    return own[0] != '\0' ? TAKE_PTR(own)
                          : xasprintf("systemd-%.*s%s", size, file_name, at != NULL ? "_%i" : "");
}

static void define_units(struct prefix_names *names, const char *name, const struct unit_file *file)
{
    const char *source = quadlet_stored_name(file) ?: name;
    _cleanup_(strlist_done) struct strlist units = {0};

    instances_find_aliases(file, name, &units);
    strlist_add(&units, source);
    if (quadlet_kind_of(source) != QUADLET_NONE) {
        _cleanup_(freep) char *podman = prefix_podman_name(source, file);

        strlist_take(&units, quadlet_service_name(source, file));
        define(&names->podman, name, podman, "");
    }
    for (size_t i = 0; i < units.count; i++) {
        _cleanup_(freep) char *pattern = unit_name_instance(units.items[i], "*");

        name_set_add(&names->units, pattern);
    }
}

void prefix_names_add(struct prefix_names *names, const char *name, const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist ports = {0}, aliases = {0};
    _cleanup_(freep) char *service = service_name_of(name);

    define_units(names, name, file);
    list_words(file, "Announce", &ports);
    if ((ports.count > 0 || xfleet_is_true(unit_file_last(file, XFLEET_SECTION, "AllPorts"))) &&
        service != NULL)
        name_set_add(&names->services, service);
    for (size_t i = 0; i < ports.count; i++)
        if (strchr(ports.items[i], ':') != NULL)
            define(&names->services, name, ports.items[i], ":");
    list_words(file, "ServiceAlias", &aliases);
    for (size_t i = 0; i < aliases.count; i++)
        define(&names->services, name, aliases.items[i], "");
    for (size_t i = 0; i < ARRAY_SIZE(roots); i++) {
        _cleanup_(strlist_done) struct strlist words = {0};

        list_words(file, roots[i].option, &words);
        for (size_t j = 0; j < words.count; j++) { /* DIRECTORY[:LINK] */
            define(&names->directories[i], name, words.items[j], "/:");
            if (strchr(words.items[j], ':') != NULL)
                define(&names->directories[i], name, strchr(words.items[j], ':') + 1, "/:");
        }
    }
}

void prefix_names_done(struct prefix_names *names)
{
    free(names->prefix);
    free(names->domain);
    name_set_done(&names->units);
    name_set_done(&names->services);
    name_set_done(&names->podman);
    name_set_done(&names->own_credentials);
    for (size_t i = 0; i < ARRAY_SIZE(roots); i++)
        name_set_done(&names->directories[i]);
}

/* ---- mentions ---- */

static bool is_in_word(char c)
{
    return isalnum((unsigned char)c) || (c != '\0' && strchr("-_.@%", c) != NULL);
}

/* Whether 'path' stands before 'word', and continues no other path. A short flag may precede it: -D/path. */
static bool is_below(const char *line, const char *word, const char *path)
{
    const size_t offset = (size_t)(word - line), size = strlen(path), before = offset - size;

    if (offset < size || strncmp(line + before, path, size) != 0)
        return false;
    return before == 0 ||
           (!isalnum((unsigned char)line[before - 1]) && strchr("._%}", line[before - 1]) == NULL) ||
           (before > 1 && line[before - 2] == '-');
}

static bool is_directory(const struct prefix_names *names, const char *line, const char *word,
                         struct mention *m)
{
    for (size_t i = 0; i < ARRAY_SIZE(roots); i++) {
        const bool is_path =
            is_below(line, m->start, roots[i].paths[0]) || is_below(line, m->start, roots[i].paths[1]);

        m->kind = is_path ? MENTION_PATH : MENTION_SPECIFIER;
        m->specifier = roots[i].specifier;
        if ((is_path || is_below(line, m->start, m->specifier)) &&
            prefix_names_match(&names->directories[i], word))
            return true;
    }
    return false;
}

/* The service is the label before the domain, as in _http._tcp.web.fleet.internal or user@db.fleet.internal.
 */
static bool is_dns_name(const struct prefix_names *names, const char *word, struct mention *m)
{
    const char *domain = strcasestr(word, names->domain), *label = domain;
    _cleanup_(freep) char *service = NULL;

    if (domain == NULL || isalnum((unsigned char)domain[strlen(names->domain)]))
        return false;
    while (label > word && label[-1] != '.' && label[-1] != '@')
        label--;
    /* A dash may begin the default of ${HOST:-db.fleet.internal}, or the flag of -hdb.fleet.internal. */
    for (const char *last = label + (label[0] == '-' ? 2 : 0); label <= last && label < domain; label++) {
        free(service);
        service = xstrndup(label, (size_t)(domain - label));
        if (!prefix_names_match(&names->services, service))
            continue;
        m->kind = MENTION_DNS;
        m->start += label - word;
        m->size = strlen(label);
        return true;
    }
    return false;
}

/* Elsewhere, a word such as "app.service" is more likely a module of a program. */
static bool is_argument(const struct prefix_names *names, const char *word, struct mention *m)
{
    _cleanup_(freep) char *service = m->follows_systemctl ? xasprintf("%s.service", word) : NULL;

    m->kind = service != NULL && prefix_names_match(&names->units, word) ? MENTION_UNIT : MENTION_ARGUMENT;
    return m->kind == MENTION_UNIT || (service != NULL && prefix_names_match(&names->units, service)) ||
           (m->follows_podman && prefix_names_match(&names->podman, word));
}

bool prefix_next_mention(const struct prefix_names *names, const char *line, struct mention *m)
{
    for (m->start = m->start != NULL ? m->start + m->size : line; *m->start != '\0';
         m->start += m->size ?: 1) {
        const bool is_in_path = m->start > line && m->start[-1] == '/';
        _cleanup_(freep) char *word = NULL;

        for (m->size = 0; is_in_word(m->start[m->size]);)
            m->size++;
        if (strchr(";|&", *m->start) != NULL)
            m->follows_systemctl = m->follows_podman = false;
        if (m->size == 0)
            continue;
        word = xstrndup(m->start, m->size);
        if (is_dns_name(names, word, m) ||
            (is_in_path ? is_directory(names, line, word, m) : is_argument(names, word, m)))
            return true;
        m->follows_systemctl |= streq(word, "systemctl") || streq(word, "fleetctl");
        m->follows_podman |= streq(word, "podman");
    }
    return false;
}
