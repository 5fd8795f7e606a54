/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prefix/rewrite.h"

#include "base/alloc.h"
#include "units/name.h"
#include "units/options.h"
#include "units/requirements.h"

#define PODMAN_DEFAULT "systemd-" /* The generator puts it before the name of a file. */

struct rewriter {
    const struct prefix_names *names;
    const char *unit, *option;
};

/* Returns the new form of one word of an option, which the caller owns; NULL: it stays. */
typedef char *word_rule(const struct rewriter *rw, const char *word);

/* 'name' points into 'word'. */
static char *insert(const struct rewriter *rw, const char *word, const char *name)
{
    return xasprintf("%.*s%s%s", (int)(name - word), word, prefix_is_implied(name) ? "" : rw->names->prefix,
                     name);
}

static char *any_name(const struct rewriter *rw, const char *word)
{
    return insert(rw, word, word);
}

static char *own_unit(const struct rewriter *rw, const char *word)
{
    return prefix_names_match(&rw->names->units, word) ? any_name(rw, word) : NULL;
}

/* DIRECTORY[:LINK[:FLAGS]] */
static char *directory(const struct rewriter *rw, const char *word)
{
    const char *colon = strchr(word, ':');
    _cleanup_(freep) char *linked =
        colon != NULL && strcspn(colon + 1, ":") > 0 ? insert(rw, word, colon + 1) : NULL;

    return any_name(rw, linked ?: word);
}

/* ---- services ---- */

/* [[SERVICE:]NAME:]PORT */
static char *announced(const struct rewriter *rw, const char *word)
{
    _cleanup_(freep) char *port = unit_name_expand_template(rw->unit, word);
    const char *colon = strchr(port, ':');

    if (colon == NULL)
        return NULL;
    if (colon != strrchr(port, ':'))
        return any_name(rw, port);
    return xasprintf("%s%.*s:%s", rw->names->prefix, (int)(colon - port), port, port);
}

/* JOB.service or [-]SERVICE[:ALIAS] */
static char *needed(const struct rewriter *rw, const char *word)
{
    _cleanup_(freep) char *need = unit_name_expand_template(rw->unit, word), *service = NULL, *renamed = NULL;
    const char *name = need + (need[0] == '-');

    if (service_need_is_job(word))
        return own_unit(rw, word);
    service = xstrndup(name, strcspn(name, ":"));
    if (!prefix_names_match(&rw->names->services, service))
        return NULL;
    renamed = insert(rw, need, name);
    if (strchr(name, ':') == NULL)
        return xasprintf("%s:%s", renamed, service);
    return xasprintf("%s %.*s:%s", renamed, (int)strcspn(renamed, ":"), renamed, service);
}

/* ---- credentials ---- */

/* 'text' begins with the name of a credential. */
static bool keeps_name(const struct rewriter *rw, const char *text)
{
    _cleanup_(freep) char *name = xstrndup(text, strcspn(text, ":,"));

    return streq(name, CREDENTIAL_ROUTES) || name_set_has(&rw->names->own_credentials, name);
}

/* ID[:NAME|PATH] */
static char *loaded(const struct rewriter *rw, const char *word)
{
    const size_t size = strcspn(word, ":");
    _cleanup_(freep) char *id = xstrndup(word, size), *name = NULL;
    const char *source = word[size] != '\0' && word[size + 1] != '\0' ? word + size + 1 : id;

    if (strchr(source, '/') != NULL || keeps_name(rw, source))
        return NULL;
    name = any_name(rw, source);
    return xasprintf("%s:%s", id, name);
}

/* NAME[*][:ID] */
static char *imported(const struct rewriter *rw, const char *word)
{
    if (keeps_name(rw, word) || streq(word, "*"))
        return NULL;
    if (strchr(word, ':') != NULL || prefix_is_implied(word))
        return any_name(rw, word);
    return xasprintf("%s%s:%.*s", rw->names->prefix, word, (int)strcspn(word, "*"), word);
}

/* NAME[,OPTION...] */
static char *secret(const struct rewriter *rw, const char *word)
{
    _cleanup_(freep) char *value = quadlet_secret_name_first(word), *renamed = any_name(rw, value);

    if (keeps_name(rw, value))
        return NULL;
    if (strstr(value, ",target=") != NULL)
        return TAKE_PTR(renamed);
    return xasprintf("%s,target=%.*s", renamed, (int)strcspn(value, ","), value);
}

/* ---- Podman ---- */

/* 'name' is that of a Quadlet file or of an object of Podman, and stands at 'at' in the word. */
static char *insert_for_podman(const struct rewriter *rw, const char *word, const char *at, const char *name)
{
    const bool is_default = quadlet_kind_of(name) == QUADLET_NONE && str_has_prefix(at, PODMAN_DEFAULT);

    return insert(rw, word, at + (is_default ? strlen(PODMAN_DEFAULT) : 0));
}

static char *podman_name(const struct rewriter *rw, const char *word)
{
    return insert_for_podman(rw, word, word, word);
}

static char *mounted(const struct rewriter *rw, const char *word)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read(rw->option, word);
    const char *key = streq(rw->option, "Mount") ? strstr(word, "source=") ?: strstr(word, "src=") : NULL;

    return mount.is_volume
               ? insert_for_podman(rw, word, key != NULL ? strchr(key, '=') + 1 : word, mount.source)
               : NULL;
}

/* volume:NAME, a path or a unit, perhaps without its suffix.
 */
static char *excluded(const struct rewriter *rw, const char *word)
{
    _cleanup_(freep) char *unit = xasprintf("%s.service", word), *template = xasprintf("%s@.service", word);
    const char *volume = word + strlen(QUADLET_VOLUME_PREFIX);

    if (str_has_prefix(word, QUADLET_VOLUME_PREFIX))
        return insert_for_podman(rw, word, volume, volume);
    if (str_has_prefix(word, STATE_ROOT)) {
        const char *name =
            word + strlen(str_has_prefix(word, STATE_PRIVATE_ROOT) ? STATE_PRIVATE_ROOT : STATE_ROOT);
        _cleanup_(freep) char *top = xstrndup(name, strcspn(name, "/"));

        return prefix_names_match(&rw->names->directories[0], top) ? insert(rw, word, name) : NULL;
    }
    if (prefix_names_match(&rw->names->units, unit) || prefix_names_match(&rw->names->units, template))
        return any_name(rw, word);
    return own_unit(rw, word);
}

/* NETWORK[:OPTIONS] or container:NAME */
static char *network(const struct rewriter *rw, const char *word)
{
    const char *at = str_has_prefix(word, "container:") ? strchr(word, ':') + 1 : word;
    _cleanup_(freep) char *name = xstrndup(at, strcspn(at, ":"));

    if (quadlet_kind_of(name) == QUADLET_NONE && !prefix_names_match(&rw->names->podman, name))
        return NULL;
    return insert_for_podman(rw, word, at, name);
}

/* The other containers of its networks still find a container by its old name. In a foreign network, that
 * name belongs to the original. */
static void add_network_alias(const char *unit, struct unit_file *file)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, NULL);
    _cleanup_(freep) char *name = NULL, *expanded = NULL, *flag = NULL;

    if (quadlet == NULL || quadlet->networks.count == 0)
        return;
    for (size_t i = 0; i < quadlet->networks.count; i++)
        if (quadlet_kind_of(quadlet->networks.items[i]) != QUADLET_NETWORK)
            return;
    name = prefix_podman_name(quadlet_stored_name(file), file);
    expanded =
        unit_name_is_template(unit) ? unit_name_expand_template(unit, name) : unit_name_expand(unit, name);
    flag = xasprintf("--network-alias=%s", expanded);
    unit_file_add(file, quadlet_section(quadlet->kind), "PodmanArgs", flag);
}

/* ---- options ---- */

static word_rule *find_rule(const struct unit_option *option)
{
    static const struct {
        const char *option;
        word_rule *rule;
    } rules[] = {
        {"Announce", announced},
        {"Needs", needed},
        {"WaitsFor", needed},
        {"LoadCredential", loaded},
        {"LoadCredentialEncrypted", loaded},
        {"ImportCredential", imported},
        {"MaySetCredential", any_name},
        {"ServiceAlias", any_name},
        {"Secret", secret},
        {"ContainerName", podman_name},
        {"PodName", podman_name},
        {"NetworkName", podman_name},
        {"VolumeName", podman_name},
        {"ServiceName", any_name},
        {"Pod", any_name},
        {"Volume", mounted},
        {"Mount", mounted},
        {"Network", network},
        {"RollbackExclude", excluded},
        {"Unit", own_unit},
        {"Service", own_unit},
        {"Sockets", own_unit},
        {"Slice", own_unit},
    };
    static const char *const sections_of_units[] = {"Unit", "Install", QUADLET_SECTION};
    enum xfleet_option ours;

    for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
        if (streq(option->name, rules[i].option))
            return rules[i].rule;
    if (STR_INDEX(sections_of_units, option->section) >= 0 ||
        (xfleet_find(option->name, &ours) && xfleet_row(ours)->names_units))
        return own_unit;
    return prefix_is_directory_option(option->name) ? directory : NULL;
}

static char *rewrite_words(const struct rewriter *rw, const char *line, word_rule *rule)
{
    const bool is_one_word = rule == loaded || streq(rw->option, "Volume");
    struct strbuf result = {0};
    bool is_quoted = false;

    for (const char *p = line; *p != '\0';) {
        const size_t size = strcspn(p, is_one_word || (is_quoted && rule != own_unit) ? "\"'" : "\"' \t");
        _cleanup_(freep) char *word = xstrndup(p, size ?: 1), *renamed = size > 0 ? rule(rw, word) : NULL;

        is_quoted ^= *p == '"' || *p == '\'';
        strbuf_add(&result, renamed ?: word);
        p += strlen(word);
    }
    return strbuf_take(&result);
}

/* The other kinds of mentions may mean something else, so leaks.h asks the user. */
static char *rewrite_mentions(const struct prefix_names *names, const char *line)
{
    struct strbuf result = {0};
    const char *rest = line;

    for (struct mention m = {0}; prefix_next_mention(names, line, &m);)
        if (m.kind == MENTION_DNS || m.kind == MENTION_SPECIFIER || m.kind == MENTION_UNIT) {
            strbuf_addf(&result, "%.*s%s", (int)(m.start - rest), rest, names->prefix);
            rest = m.start;
        }
    strbuf_add(&result, rest);
    return strbuf_take(&result);
}

void prefix_rewrite(const struct prefix_names *names, const char *name, struct unit_file *file)
{
    add_network_alias(name, file);
    for (size_t i = 0; i < file->count; i++) {
        struct unit_option *option = &file->options[i];
        const struct rewriter rw = {names, name, option->name};
        word_rule *rule = find_rule(option);
        _cleanup_(freep) char *line = xfleet_join_lines(option->value),
                              *words = rule != NULL ? rewrite_words(&rw, line, rule) : NULL,
                              *value = rewrite_mentions(names, words ?: line);

        if (streq(value, line))
            continue;
        free(option->value);
        option->value = TAKE_PTR(value);
    }
}
