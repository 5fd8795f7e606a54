/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/warnings.h"

#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/exec_line.h"
#include "units/health/visit.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/option_warnings.h"
#include "units/options.h"
#include "units/port_set.h"
#include "units/quadlet/warnings.h"
#include "units/requirements.h"
#include "units/selector.h"
#include "units/slips.h"
#include "units/systemd_option.h"
#include "units/text.h"
#include "units/xfleet.h"

struct finder {
    const struct unit_file *file;
    const char *name; /* The unit's name. */
    char *example;    /* The unit's name, or, for a template, the name of an instance: specifiers are replaced
                         for it. */
    struct requirements *requirements;  /* For that example. */
    struct requirements *first_replica; /* For the checks of ports; NULL: not read yet. */
    struct unit_warnings *warnings;
};

/* Takes ownership of both strings. */
static void warn(struct finder *f, const struct unit_option *option, char *what, char *suggestion)
{
    unit_warnings_add(f->warnings, option->line, what, suggestion);
}

/* --- Whether a value can have an effect (the functions take values with their specifiers) --- */

/* fleet.conf(5) drops blanks around keys and values, and a comma ends a value there. A value that does not
 * follow this matches no machine. */
static bool metadata_fits(const char *text, const struct metadata_term *term)
{
    const bool pattern = term->relation == METADATA_MATCHES;

    return !isspace((unsigned char)text[term->key_size - 1]) && !isspace((unsigned char)term->value[0]) &&
           strcspn(text, ",;|&\"'!<>~*$(){}") >= term->key_size &&
           strpbrk(term->value, pattern ? ",;|&\"'!<>~$(){}" : ",;|&\"'!<>~*$(){}") == NULL &&
           (!pattern || (requirements_glob_is_valid(term->value) && strstr(term->value, ".*") == NULL));
}

static bool is_machine(const char *text)
{
    size_t size = strlen(text);

    for (size_t i = 0; i < size; i++)
        if (!isalnum((unsigned char)text[i]) && strchr("-_.", text[i]) == NULL)
            return false;
    return size > 0;
}

static bool is_unit(const char *text)
{
    return unit_name_check(text, NULL) == 0 && !unit_name_is_template(text);
}

/* Whether the pattern can match the name of a unit, which ends in a type. */
static bool is_pattern(const char *text)
{
    const char *tail = text;

    if (!requirements_glob_is_valid(text) || (strchr(text, '*') == NULL && strchr(text, '.') == NULL))
        return false;
    /* These are signs of a regular expression. */
    if (strstr(text, "@.*") != NULL || strstr(text, "-.*") != NULL)
        return false;
    for (const char *p = text; *p != '\0'; p++) {
        if (strchr("*?]", *p) != NULL)
            tail = p + 1;
        else if (!isalnum((unsigned char)*p) && strchr(":-_.\\@[^", *p) == NULL)
            return false;
    }
    return unit_name_may_end_in(tail);
}

/* A word without a value is refused elsewhere. */
static const char *find_label_fault(const char *text)
{
    const char *equals = strchr(text, '=');
    _cleanup_(freep) char *key = equals != NULL ? xstrndup(text, (size_t)(equals - text)) : NULL;

    if (key == NULL || equals[1] == '\0' || selector_can_name(key, equals + 1))
        return NULL;
    return strchr(equals, ',') != NULL ? "has a comma as part of a value"
                                       : "has a label that no --label=KEY=VALUE selects";
}

/* A word that is no KEY=VALUE is refused elsewhere. */
static const char *find_preference_fault(const char *text)
{
    struct metadata_term term;

    if (strchr(text, '=') == NULL || (xfleet_read_metadata(text, &term) && metadata_fits(text, &term)))
        return NULL;
    return "prefers no machine";
}

/* Why the value cannot have an effect, for a message; NULL: it can. */
static const char *find_fault(const struct finder *f, enum xfleet_option kind, const char *value)
{
    _cleanup_(freep) char *text = unit_name_expand(f->example, value);
    struct metadata_term term;

    switch (kind) {
    case XFLEET_MACHINE_ID:
    case XFLEET_CONDITION_MACHINE_ID:
    case XFLEET_CONDITION_MACHINE_BOOT_ID: return is_machine(text) ? NULL : "fits no machine";
    case XFLEET_MACHINE_OF: return is_unit(text) ? NULL : "names no unit";
    case XFLEET_METADATA:
        if (!xfleet_read_metadata(text, &term))
            return "is not KEY=VALUE and is ignored";
        if (metadata_fits(text, &term))
            return NULL;
        return term.relation == METADATA_IS_NOT ? "excludes no machine" : "fits no machine";
    case XFLEET_CONFLICTS:
    case XFLEET_REPLACES: return is_pattern(text) ? NULL : "matches no unit";
    case XFLEET_LABELS: return find_label_fault(text);
    case XFLEET_PREFER: return find_preference_fault(text);
    default: return NULL;
    }
}

/* --- What the author probably meant --- */

/* Splits a value into its parts, whatever separates them, and drops quotes and brackets. */
static void split_words(const char *text, struct strlist *words)
{
    struct strbuf word = {0};

    for (const char *p = text; *p != '\0'; p++) {
        const char *next = p + strspn(p, " \t");

        if (next > p && (strchr("=:", *next) != NULL || (p > text && strchr("=:", p[-1]) != NULL)))
            p = next; /* "key = value" is one part. */
        if (*p == '\0')
            break;
        if (strchr(" \t\r\n,;|&", *p) == NULL) {
            if (strchr("\"'(){}$", *p) == NULL && !(*p == '\\' && p[1] == '\n'))
                strbuf_add_bytes(&word, p, 1);
        } else if (word.size > 0) {
            strlist_take(words, strbuf_take(&word));
        }
    }
    if (word.size > 0)
        strlist_take(words, strbuf_take(&word));
    strbuf_done(&word);
}

/* Turns 'word' into KEY=VALUE, from the notation of Docker Swarm ("node.labels.key==value") or Nomad
 * ("${meta.key} = value"). A word without a key is a further value for the key of 'before'. NULL: the word
 * looks like neither. */
static char *correct_metadata(const char *word, const char *before)
{
    static const char *const prefixes[] = {"node.labels.", "engine.labels.", "meta.", "attr.unique.",
                                           "node."};
    size_t key_size = strcspn(word, "=:");
    const char *value = word + key_size + strspn(word + key_size, "=:");

    if (word[key_size] == '\0')
        return before == NULL ? NULL : xasprintf("%.*s=%s", (int)strcspn(before, "="), before, word);
    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
        if (str_has_prefix(word, prefixes[i])) {
            key_size -= strlen(prefixes[i]);
            word += strlen(prefixes[i]);
            break;
        }
    return xasprintf("%.*s=%s", (int)key_size, word, value);
}

/* Turns the ".*" of a regular expression into "*", and appends ".service" to a name without a type, as the
 * command line does. */
static char *correct_pattern(const char *word)
{
    const char *regex = strstr(word, ".*");
    _cleanup_(freep) char *text = regex != NULL && regex > word && !isalnum((unsigned char)regex[-1])
                                      ? xasprintf("%.*s%s", (int)(regex - word), word, regex + 1)
                                      : xstrdup(word);

    return is_pattern(text) ? TAKE_PTR(text) : unit_name_mangle(text);
}

static char *correct_value(enum xfleet_option kind, const char *word, const char *before)
{
    switch (kind) {
    case XFLEET_METADATA: return correct_metadata(word, before);
    case XFLEET_PREFER:
    case XFLEET_LABELS: return correct_metadata(word, NULL);
    case XFLEET_CONFLICTS:
    case XFLEET_REPLACES: return correct_pattern(word);
    case XFLEET_MACHINE_OF: return unit_name_mangle(word);
    default: return xstrdup(word);
    }
}

/* Turns the words of 'value' into values that have an effect. Returns false if that fails for one of them. */
static bool correct_all(const struct finder *f, enum xfleet_option kind, const char *value,
                        struct strlist *corrected)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    bool good = true;

    split_words(value, &words);
    for (size_t i = 0; i < words.count && good; i++) {
        const char *before = corrected->count > 0 ? corrected->items[corrected->count - 1] : NULL;
        _cleanup_(freep) char *text = correct_value(kind, words.items[i], before);

        good = text != NULL && find_fault(f, kind, text) == NULL;
        if (good && !strlist_has(corrected, text))
            strlist_take(corrected, TAKE_PTR(text));
    }
    return good && corrected->count > 0;
}

static char *write_lines(const struct finder *f, const char *option, const struct strlist *values)
{
    _cleanup_(freep) char *lines = notation_lines(f->file->notation, option, values);

    return xasprintf("write %s", lines);
}

/* One line of MachineMetadata= for each host allows any of them. */
static char *write_hosts(const struct finder *f, const struct strlist *hosts)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    for (size_t i = 0; i < hosts->count; i++)
        strlist_take(&values, xasprintf("hostname=%s", hosts->items[i]));
    return write_lines(f, "MachineMetadata", &values);
}

/* Unlike the other options, Conflicts=, Labels= and Prefer= accept several words on a line. */
static char *write_words(const struct finder *f, const char *option, const struct strlist *values)
{
    _cleanup_(freep) char *words = strlist_join(values, " ");

    return notation_format(f->file->notation, "write `%s=%s`", option, words);
}

/* Describes the values of the option, for a value that cannot be corrected. */
static const char *usage(enum xfleet_option kind)
{
    switch (kind) {
    case XFLEET_MACHINE_OF: return "it takes the full name of one unit, no template and no pattern";
    case XFLEET_METADATA:
        return "it takes one KEY=VALUE, KEY!=VALUE, or KEY~=PATTERN, with the wildcards *, ? and [a-z]";
    case XFLEET_CONFLICTS:
    case XFLEET_REPLACES: return "it takes a unit's full name, with the wildcards *, ? and [a-z]";
    case XFLEET_PREFER: return "it takes KEY=VALUE, with one value for each key and no pattern";
    case XFLEET_LABELS: return "it takes KEY=VALUE, separated by spaces";
    default: return "it takes the id or the host name of one machine";
    }
}

static char *suggest(const struct finder *f, enum xfleet_option kind, const char *option, const char *value)
{
    struct strlist corrected = {0};
    char *text;

    if (value[0] == '\0')
        return xstrdup("remove the line; it does not clear the values of other lines");
    if (!correct_all(f, kind, value, &corrected))
        text = xstrdup(usage(kind));
    else if ((kind == XFLEET_CONFLICTS || kind == XFLEET_LABELS || kind == XFLEET_PREFER) &&
             corrected.count > 1)
        text = write_words(f, option, &corrected);
    else if (corrected.count == 1 && kind != XFLEET_METADATA)
        text = xasprintf("did you mean %s?", corrected.items[0]);
    else if (xfleet_row(kind)->names_machine)
        text = write_hosts(f, &corrected);
    else
        text = write_lines(f, option, &corrected);
    strlist_done(&corrected);
    return text;
}

/* --- One option --- */

static char *quote_option(const struct finder *f, const struct unit_option *option)
{
    _cleanup_(freep) char *text = notation_format(f->file->notation, "`%s=%s`", option->name, option->value);

    return f->file->notation != NULL ? TAKE_PTR(text) : text_quote(text); /* A notation has its own quotes. */
}

/* Returns the first specifier that is not replaced in this section, or NULL. */
static const char *unknown_specifier(const char *value)
{
    for (const char *p = strchr(value, '%'); p != NULL; p = strchr(p + 1, '%'))
        if (p[1] == '\0' || strchr("nNpi", p[1]) == NULL)
            return p;
    return NULL;
}

/* Warns about a value that is wrong for every option. Returns whether there was a warning. */
static bool check_notation(struct finder *f, enum xfleet_option kind, const struct unit_option *option)
{
    _cleanup_(freep) char *value =
        xfleet_row(kind)->syntax == XFLEET_WORDS ? xfleet_join_lines(option->value) : xstrdup(option->value);
    const char *comment = strstr(value, " #"), *specifier = unknown_specifier(value);
    _cleanup_(freep) char *quoted = quote_option(f, option);

    if (comment == NULL)
        comment = strstr(value, "\t#");
    if (comment != NULL) {
        warn(f, option, xasprintf("%s: the comment is part of the value", quoted),
             xstrdup("put it on a line of its own"));
        return true;
    }
    if (specifier != NULL) {
        warn(f, option,
             notation_format(f->file->notation, "%s: %.2s is not replaced" FOR_UNIT_FILES(" in [X-Fleet]"),
                             quoted, specifier),
             xstrdup("only %n, %N, %p and %i are"));
        return true;
    }
    if (strstr(value, "%i") != NULL && f->name != NULL && !unit_name_is_instance(f->example)) {
        warn(f, option, xasprintf("%s: %%i is empty in %s", quoted, f->name),
             xstrdup("only instances of a template, such as a@b.service, have an instance name"));
        return true;
    }
    return false;
}

static bool means_yes_or_no(const char *text)
{
    return xfleet_is_true(text) || xfleet_is_false(text);
}

static void check_boolean(struct finder *f, enum xfleet_option kind, const struct unit_option *option)
{
    _cleanup_(freep) char *quoted = quote_option(f, option);
    struct strlist values = {0};
    bool clear;

    xfleet_split(option->value, &values);
    clear = means_yes_or_no(values.items[values.count - 1]); /* The last value counts. */
    strlist_done(&values);
    if (clear)
        return;
    if (kind == XFLEET_GLOBAL)
        warn(f, option, xasprintf("%s means no: the unit runs on one machine", quoted),
             notation_text(f->file->notation, "write `Global=yes` for all machines, or `Global=no`"));
    else
        warn(f, option, xasprintf("%s means no: a host's own unit of this name is not replaced", quoted),
             notation_format(f->file->notation, "write `%s=yes` or `%s=no`", option->name, option->name));
}

/* Returns what is wrong with the first value of the line that has no effect, or NULL. */
static const char *find_first_fault(const struct finder *f, enum xfleet_option kind, const char *text)
{
    _cleanup_(strlist_done) struct strlist values = {0}, patterns = {0};
    const struct strlist *checked = kind == XFLEET_CONFLICTS ? &patterns : &values;
    const char *fault = NULL;

    if (kind == XFLEET_LABELS || kind == XFLEET_PREFER)
        xfleet_split_words(text, &values);
    else
        xfleet_split(text, &values);
    for (size_t i = 0; i < values.count && kind == XFLEET_CONFLICTS; i++)
        xfleet_split_patterns(values.items[i], &patterns);
    strlist_remove(&patterns, "\\"); /* The backslash of a joined line. */
    for (size_t i = 0; i < checked->count && fault == NULL; i++)
        fault = find_fault(f, kind, checked->items[i]);
    return fault;
}

/* Only the first of several MachineID= counts. */
static bool check_first(struct finder *f, enum xfleet_option kind, const struct unit_option *option)
{
    const char *first = unit_file_get(f->file, XFLEET_SECTION, option->name);
    _cleanup_(freep) char *quoted = NULL, *remedy = NULL;
    char *hosts[] = {(char *)first, option->value};

    if (!xfleet_row(kind)->names_machine || first == option->value || streq(first, option->value))
        return false;
    quoted = quote_option(f, option);
    remedy = write_hosts(f, &(struct strlist){.items = hosts, .count = ARRAY_SIZE(hosts)});
    warn(f, option, xasprintf("%s is ignored: only the first one counts", quoted),
         xasprintf("for any of them, %s", remedy));
    return true;
}

/* Whether requirements_check() refuses every value that cannot have an effect. */
static bool is_checked_strictly(enum xfleet_option kind)
{
    const enum xfleet_syntax syntax = xfleet_row(kind)->syntax;

    return syntax == XFLEET_LINE || syntax == XFLEET_ONE_WORD || syntax == XFLEET_INSTANCE_WORDS;
}

static bool is_tls_port(const struct announced_port *port)
{
    return text_has_word("https ssl tls", port->name) ||
           (port->name[0] == '\0' && (port->port == 443 || port->port == 8443));
}

static void check_published_port(struct finder *f, const struct unit_option *option)
{
    const struct service_rules *service = &f->requirements->service;
    _cleanup_(requirements_freep) struct requirements *line =
        requirements_new(&(struct unit_file){.options = (struct unit_option *)option, .count = 1}, NULL);
    const unsigned number =
        visit_url_count(&line->publish) > 0 ? published_url_port(line->publish.urls, service) : 0;

    for (size_t i = 0; i < service->port_count; i++)
        if (service->ports[i].port == number && !service->ports[i].udp && is_tls_port(&service->ports[i]))
            warn(f, option,
                 xasprintf("port %u seems to speak TLS, but the proxy speaks plain HTTP to instances, so "
                           "requests would get 502",
                           number),
                 xstrdup("publish a port without TLS, or see \"an instance that speaks TLS\" in "
                         "docs/guide/publishing.md"));
}

/* A port may depend on the instance, so a template is read as its first replica. */
static const struct service_rules *first_replica_service(struct finder *f)
{
    _cleanup_(freep) char *name = unit_name_instance(f->name ?: "x@.service", "1");

    if (f->first_replica == NULL)
        f->first_replica = requirements_new(f->file, name);
    return &f->first_replica->service;
}

/* A port without a name has no variable of its own. Earlier versions have accepted such a file. */
static void check_dynamic_ports(struct finder *f, const struct unit_option *option)
{
    const struct service_rules *rules = first_replica_service(f);

    for (size_t i = 1; i < rules->port_count && rules->dynamic; i++) {
        const struct announced_port *port = &rules->ports[i];
        const char *protocol = port->udp ? "/udp" : "";

        if (port->name[0] == '\0' && port->port != rules->ports[0].port)
            warn(
                f, option,
                notation_format(
                    f->file->notation,
                    "with `DynamicPort=yes`, port %u%s is unreachable, because $PORT stands only for port %u",
                    port->port, protocol, rules->ports[0].port),
                notation_format(f->file->notation, "give it a name, as in `Announce=NAME:%u%s`", port->port,
                                protocol));
    }
}

static void check_optional_ports(struct finder *f, const struct unit_option *option)
{
    _cleanup_(freep) char *name = unit_name_instance(f->name ?: "x@.service", "1");
    _cleanup_(requirements_freep) struct requirements *line =
        requirements_new(&(struct unit_file){.options = (struct unit_option *)option, .count = 1}, name);

    for (size_t i = 0; i < line->service.optional_count; i++) {
        const struct announced_port *port = &line->service.optional[i];

        if (port_set_of_number(first_replica_service(f), port->port, port->udp) == 0)
            warn(f, option,
                 notation_format(f->file->notation,
                                 "`OptionalPorts=%u%s` has no effect: the unit does not announce that port",
                                 port->port, port->udp ? "/udp" : ""),
                 notation_text(f->file->notation, "write the number and protocol as in `Announce=`"));
    }
}

static void check_option(struct finder *f, enum xfleet_option kind, const struct unit_option *option)
{
    _cleanup_(freep) char *quoted = NULL;
    const char *fault;

    if (xfleet_row(kind)->for_instances && f->name != NULL && !unit_name_is_instance(f->example))
        warn(f, option,
             notation_format(f->file->notation,
                             "`%s=` has no effect: it applies to the instances of a template", option->name),
             xstrdup("write it in the file of a template, NAME@"));
    if ((kind == XFLEET_PUBLISH_ALLOW || kind == XFLEET_PUBLISH_PASSWORD ||
         kind == XFLEET_PUBLISH_REDIRECT) &&
        option->value[0] != '\0' && unit_file_get(f->file, XFLEET_SECTION, "Publish") == NULL)
        warn(f, option,
             notation_format(f->file->notation, "`%s=` has no effect: the unit has no `Publish=`",
                             option->name),
             xstrdup("write it in the unit that has the URL"));
    /* The probe of a URL ends at its password, and finds this fault everywhere else. */
    if (kind == XFLEET_PUBLISH && unit_file_get(f->file, XFLEET_SECTION, "PublishPassword") != NULL)
        check_published_port(f, option);
    if (kind == XFLEET_OPTIONAL_PORTS)
        check_optional_ports(f, option);
    if (kind == XFLEET_VIEWER_PORT && first_replica_service(f)->viewer_port != 0 &&
        port_set_of_number(first_replica_service(f), first_replica_service(f)->viewer_port, false) == 0)
        warn(f, option,
             notation_text(f->file->notation,
                           "`ViewerPort=` has no effect: the unit does not announce that TCP port"),
             notation_text(f->file->notation, "write the number as in `Announce=`"));
    if (kind == XFLEET_PREFER_LOCAL_INSTANCE && first_replica_service(f)->prefers_local &&
        !first_replica_service(f)->announces)
        warn(f, option,
             notation_text(f->file->notation,
                           "`PreferLocalInstance=` has no effect: the unit has no `Announce=`"),
             xstrdup("write it in the unit that serves, not in its clients"));
    if (kind == XFLEET_DYNAMIC_PORT)
        check_dynamic_ports(f, option);
    if (is_checked_strictly(kind) || check_notation(f, kind, option) || check_first(f, kind, option))
        return;
    if (kind == XFLEET_REPLICAS) {
        if (!unit_name_is_template(f->name))
            warn(f, option, xstrdup("Replicas= has no effect: only templates have replicas"),
                 xstrdup("write it in the file of the template, NAME@"));
        return;
    }
    if (kind == XFLEET_GLOBAL || kind == XFLEET_OVERRIDE_HOST_UNIT) {
        check_boolean(f, kind, option);
        return;
    }
    fault = find_first_fault(f, kind, option->value);
    if (fault == NULL)
        return;
    quoted = quote_option(f, option);
    warn(f, option, xasprintf("%s %s", quoted, fault), suggest(f, kind, option->name, option->value));
}

/* --- The file --- */

static void check_unknown(struct finder *f, const struct unit_option *option)
{
    const char *known = xfleet_resembles(option->name);

    if (reservation_is_limit(option->name)) {
        warn(f, option, xasprintf("%s= in [" XFLEET_SECTION "] is ignored", option->name),
             xstrdup("it belongs in the section of the unit's type, such as [Service]"));
        return;
    }
    warn(f, option,
         xasprintf("unrecognized requirement in [" XFLEET_SECTION "] section: \"%s\"", option->name),
         known != NULL ? xasprintf("did you mean %s=?", known) : NULL);
}

/* "[x-fleet]", "[Fleet]", "[ X-Fleet ]"; and "[X-Feelt]", if the option is one of fleet. */
static bool is_misspelled(const struct unit_option *option)
{
    enum xfleet_option kind;

    return str_distance(option->section, XFLEET_SECTION) <= (xfleet_find(option->name, &kind) ? 2u : 1u);
}

/* Whether systemd may read the next line as a part of this option, although fleet's parser does not: the
 * value ends in a backslash, or in a comment between continuation lines. */
static bool is_continued(const struct unit_option *option)
{
    const char *line = strrchr(option->value, '\n');

    return str_has_suffix(option->value, "\\") ||
           (line != NULL && strspn(line + 1 + strspn(line + 1, " \t"), "#;") > 0);
}

static char *suggest_section(const struct finder *f, const struct unit_option *option)
{
    const char *meant = systemd_section_resembles(f->example, option->section);

    if (streq(option->section, "Container") || streq(option->section, "Pod"))
        return xasprintf("the name of such a file ends in %s",
                         streq(option->section, "Pod") ? ".pod" : ".container");
    if (meant != NULL)
        return xasprintf("did you mean [%s]?", meant);
    if (!systemd_option_exists(option->section, option->name) &&
        systemd_option_home(f->example, option->name) == NULL)
        return xasprintf("remove it, or write [X-%s] if another program reads it", option->section);
    return xasprintf("a %s unit has no such section", strrchr(f->example, '.'));
}

static char *suggest_option(const struct finder *f, const struct unit_option *option)
{
    const char *section = systemd_option_home(f->example, option->name),
               *ours = xfleet_resembles(option->name);
    _cleanup_(freep) char *theirs = systemd_option_resembles_in(option->section, option->name);

    if (section != NULL)
        return xasprintf("it belongs in [%s]", section);
    if (theirs != NULL)
        return xasprintf("did you mean %s=?", theirs);
    if (ours != NULL)
        return xasprintf("did you mean %s= in [" XFLEET_SECTION "]?", ours);
    return xstrdup("systemd " SYSTEMD_OPTIONS_VERSION " has no such option");
}

/* Warns about a section or an option that systemd does not know. It ignores those that begin with "X-". */
static void check_spelling(struct finder *f, size_t index)
{
    const struct unit_option *option = &f->file->options[index];

    if (f->name == NULL || str_has_prefix(option->section, "X-") || str_has_prefix(option->name, "X-") ||
        (index > 0 && is_continued(&option[-1])))
        return;
    if (!systemd_section_exists(f->example, option->section)) {
        if (index == 0 || !streq(option[-1].section, option->section))
            warn(f, option, xasprintf("the section [%s] is ignored", option->section),
                 suggest_section(f, option));
    } else if (!systemd_option_exists(option->section, option->name)) {
        warn(f, option, xasprintf("%s= in [%s] is ignored", option->name, option->section),
             suggest_option(f, option));
    }
}

static void check_elsewhere(struct finder *f, size_t index)
{
    const struct unit_option *option = &f->file->options[index];
    enum xfleet_option kind;

    if (is_misspelled(option)) {
        if (unit_file_next(f->file, option->section, NULL, NULL) == option)
            warn(f, option, xasprintf("the section [%s] is ignored", option->section),
                 xstrdup("write [" XFLEET_SECTION "]"));
        /* systemd has an option Conflicts=, too. */
    } else if (!str_has_prefix(option->section, "X-") && xfleet_find(option->name, &kind) &&
               kind != XFLEET_CONFLICTS) {
        warn(f, option, xasprintf("%s= in [%s] is ignored", option->name, option->section),
             xstrdup("it belongs in a section [" XFLEET_SECTION "]"));
    } else if (reservation_is_limit(option->name) && !reservation_limit_is_valid(option->value)) {
        _cleanup_(freep) char *quoted = quote_option(f, option);

        warn(f, option, xasprintf("%s: systemd ignores it, so the unit has no limit", quoted),
             xstrdup("write a size such as 300M or 1.5G, without \"B\" and without a comment after it"));
    } else {
        check_spelling(f, index);
    }
}

static void check_prepare(struct finder *f, const struct unit_option *option)
{
    if (f->requirements->quadlet != NULL && streq(option->section, XFLEET_SECTION) &&
        streq(option->name, "ExecPrepare") && option->value[0] != '\0' &&
        !exec_line_is_privileged(option->value))
        warn(f, option,
             notation_text(f->file->notation,
                           "`ExecPrepare=` runs as root on the host, outside of the container"),
             xstrdup("if that is meant, put + before the command"));
}

/* For warnings that have a file of their own. */
static void check_with(struct finder *f, const struct unit_option *option, option_warning *find)
{
    const char *suggestion = NULL;
    char *what = find(f->file, f->requirements, option, &suggestion);

    if (what != NULL)
        warn(f, option, what, notation_text(f->file->notation, suggestion));
}

/* These names were free in earlier versions, so they cannot be refused as those of unit_name_is_own() are. */
static void check_name(struct finder *f)
{
    static const char *const taken[] = {
        "fleet-dns.service",     "fleet-forward.service",    "fleet-forward.path", "fleet-resolver.service",
        "fleet-resolver.path",   "fleet-mask-guard.service", "fleetd.slice",       "fleet-stream.socket",
        "fleet-stream@.service", "fleet-host.service"};
    static const char *const prefixes[] = {HELPER_PREPARE, HELPER_SURGE, "fleet-job-done-"};

    if (f->name == NULL)
        return;
    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
        if (str_has_prefix(f->name, prefixes[i]))
            unit_warnings_add(
                f->warnings, 0,
                xasprintf("names that begin with %s are for fleet's temporary services", prefixes[i]),
                xstrdup("rename your unit"));
    if (STR_INDEX(taken, f->name) >= 0)
        unit_warnings_add(f->warnings, 0, xasprintf("%s is the name of one of fleet's own units", f->name),
                          xstrdup("rename your unit"));
}

void unit_warnings_find(const struct unit_file *file, const char *name, struct unit_warnings *ret)
{
    struct finder f = {.file = file, .name = name, .warnings = ret};
    enum xfleet_option kind;

    f.example = unit_name_instance(name ?: "x@.service", "x");
    f.requirements = requirements_new(file, f.example);
    check_name(&f);
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];

        slips_find_in_option(option, ret);
        if (quadlet_owns_option(file, option))
            continue;
        if (!streq(option->section, XFLEET_SECTION))
            check_elsewhere(&f, i);
        else if (xfleet_find(option->name, &kind))
            check_option(&f, kind, option);
        else
            check_unknown(&f, option);
        check_with(&f, option, path_warning);
        check_prepare(&f, option);
        check_with(&f, option, health_warning);
        check_with(&f, option, plain_run_warning);
    }
    quadlet_warnings_find(file, ret);
    requirements_free(f.requirements);
    requirements_free(f.first_replica);
    free(f.example);
}
