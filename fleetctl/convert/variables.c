/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/variables.h"

#include <ctype.h>

#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/redact.h"
#include "fleetctl/files/confinement.h"

#define BLANKS " \t"

struct expansion {
    struct project *project;
    const struct name_map *locals; /* The earlier lines of an environment file, or NULL. */
    struct position at;
    const char *next;
    struct node *node; /* It learns which variables the text has. */
};

void variable_set(struct name_map *variables, const char *name, const char *value, struct position at)
{
    *NAME_MAP_ENSURE(variables, name, struct variable) = (struct variable){.value = value, .at = at};
}

const char *variable_get(struct project *p, const char *name)
{
    const struct variable *variable = name_map_get(&p->variables, name);

    if (p->is_direct && streq(name, "PWD"))
        return p->real_directory;
    for (char **entry = p->environment; *entry != NULL; entry++)
        if (str_has_prefix(*entry, name) && (*entry)[strlen(name)] == '=') {
            if (str_has_prefix(name, OWN_VARIABLES_PREFIX)) {
                if (variable == NULL)
                    project_fail(p, (struct position){p->file_name, 0}, "%s " OWN_VARIABLE_REFUSAL, name);
                break;
            }
            if (!matches_any(name, "HOME PWD") && name[0] > '9' &&
                name[strspn(name, WORD_CHARACTERS)] == '\0')
                name_set_add(&p->shell_variables, name);
            return *entry + strlen(name) + 1;
        }
    return variable != NULL ? variable->value : NULL;
}

static const char *expand(struct expansion *e, unsigned depth, bool counts);

/* Reads from behind "${NAME" to behind its "}". 'counts' is false within a default that is not taken. */
static const char *modify(struct expansion *e, const char *name, const char *value, unsigned depth,
                          bool counts)
{
    const bool has_colon = *e->next == ':', is_set = value != NULL && (!has_colon || value[0] != '\0');
    const char sign = e->next[has_colon];

    if (sign == '-' || sign == '+' || sign == '?') {
        const bool is_taken = is_set == (sign == '+');
        const char *word;

        e->next += has_colon + 1;
        word = expand(e, depth + 1, counts && is_taken);
        if (counts && is_taken && sign == '?' && !e->project->is_direct)
            project_fail(e->project, e->at,
                         "the variable %s is required (%s): set it in .env or in the environment", name,
                         word[0] != '\0' ? word : "it has no value");
        if (counts && value == NULL)
            name_set_add(&e->project->defaulted, name);
        value = !is_taken ? value ?: "" : sign != '?' ? word : NULL;
    }
    if (*e->next == '}' && name[0] != '\0')
        e->next++;
    else
        project_fail(e->project, e->at,
                     "invalid interpolation: write ${NAME} or ${NAME:-DEFAULT}, or $$ for a dollar sign");
    return value;
}

const char *variable_reveal(struct project *p, const char *name)
{
    const char *value = variable_get(p, name);

    return value != NULL ? placeholders_resolve(p, value).value : NULL;
}

const char *variable_hide(struct project *p, const char *name, const char *value, bool is_default)
{
    if (value != NULL &&
        (streq(name, "PWD") || (is_default && strstr(value, PLACEHOLDER_PREFIX) != NULL) ||
         !(value[0] == '\0' ? password_is_name(name)
                            : passwords_learn(p, name, value) || strstr(value, PLACEHOLDER_PREFIX) != NULL)))
        return value;
    name_set_remove(&p->defaulted, name); /* Its credential gets a message. */
    return placeholder_new(p, name, value, is_default);
}

/* Reads from behind a "$". */
static const char *substitute(struct expansion *e, unsigned depth, bool counts)
{
    struct project *p = e->project;
    const bool has_braces = *e->next == '{';
    const char *start = e->next + has_braces;
    _cleanup_(freep) char *name =
        xstrndup(start, isdigit((unsigned char)*start) ? 0 : strspn(start, WORD_CHARACTERS));
    const struct variable *local = e->locals != NULL ? name_map_get(e->locals, name) : NULL;
    const char *own, *value;
    bool is_switch;

    if (!has_braces && name[0] == '\0') {
        e->next += *e->next == '$';
        return "$";
    }
    own = value = variable_get(p, name) ?: local != NULL ? local->value : NULL;
    if (counts && own != NULL)
        redact_learn(p, e->at, name, own);
    if (counts && e->node->variable == NULL)
        e->node->variable = project_text(p, "%s", name);
    e->next = start + strlen(name);
    is_switch = has_braces && e->next[*e->next == ':'] == '+';
    if (has_braces)
        value = modify(e, name, value, depth, counts);
    if (counts && p->is_direct && !is_switch)
        value = variable_hide(p, name, value, value != own);
    if (counts && p->is_direct && !streq(name, "PWD") && !str_has_prefix(value ?: "", PLACEHOLDER_PREFIX)) {
        const char **names = own != NULL && own[0] != '\0' ? &e->node->given : &e->node->lacking;

        if (project_spend(p, e->at, strlen(*names ?: "")))
            *names = project_text(p, "%s %s", *names ?: "", name);
    }
    if (counts && value == NULL && p->error == NULL && name_set_add(&p->unset, name))
        name_set_add(
            &p->warnings,
            project_keep(
                p, notation_format(p->notation,
                                   "%s: the variable %s is not set, and is replaced by an empty string: to "
                                   "give it a value, set it in .env" AND_CONVERT_AGAIN,
                                   project_where(p, e->at), name)));
    if (!counts || value == NULL || !project_spend(p, e->at, strlen(value)))
        return "";
    if (!streq(name, "PWD"))
        passwords_learn(p, name, value);
    return value;
}

/* Reads to the end of the text, or of the default that it is in. */
static const char *expand(struct expansion *e, unsigned depth, bool counts)
{
    struct strbuf result = {0};
    int braces = 0;

    if (depth > COMPOSE_DEPTH_MAX)
        project_fail(e->project, e->at, "variables are nested deeper than the limit of %u",
                     COMPOSE_DEPTH_MAX);
    while (e->project->error == NULL && *e->next != '\0' && (*e->next != '}' || depth == 0 || braces > 0)) {
        const char c = *e->next++;

        braces += (c == '{') - (c == '}');
        if (c == '$')
            strbuf_add(&result, substitute(e, depth, counts));
        else
            strbuf_add_bytes(&result, &c, 1);
    }
    return project_keep(e->project, strbuf_take(&result));
}

void variables_expand(struct project *p, struct node *node)
{
    if (node == NULL)
        return;
    if (node->kind == NODE_SCALAR && strchr(node->text, '$') != NULL) {
        node->text = expand(&(struct expansion){p, NULL, node->at, node->text, node}, 0, true);
        node->is_plain = false;
    }
    for (struct node *child = node->first; child != NULL; child = child->next)
        variables_expand(p, child);
}

const char *variables_used_by(struct project *p, const struct node *node)
{
    if (node->given == NULL || node->lacking == NULL)
        return node->given ?: node->lacking;
    return project_text(p, "%s%s", node->given, node->lacking);
}

/* ---- environment files ---- */

static const char *read_quoted(struct expansion *e)
{
    static const char letters[] = "nrt\\$";
    static const char *const meanings[] = {"\n", "\r", "\t", "\\", "$$"};
    const struct position start = e->at;
    const char quote = *e->next, *c;
    struct strbuf value = {0};

    for (c = e->next + 1; *c != quote && *c != '\0'; c++) {
        e->at.line += *c == '\n';
        if (*c == '\\' && c[1] == quote)
            strbuf_add_bytes(&value, ++c, 1);
        else if (*c == '\\' && quote == '"' && c[1] != '\0' && strchr(letters, c[1]) != NULL)
            strbuf_add(&value, meanings[strchr(letters, *++c) - letters]);
        else if (!str_has_prefix(c, "\r\n"))
            strbuf_add_bytes(&value, c, 1);
    }
    if (*c != quote)
        project_fail(e->project, start, "the value lacks its closing quote");
    e->next = c;
    return project_keep(e->project, strbuf_take(&value));
}

static const char *read_value(struct expansion *e, bool is_raw)
{
    struct expansion value = *e;
    size_t size;
    const char *comment;

    if (is_raw)
        return project_keep(e->project, xstrndup(e->next, strcspn(e->next, "\r\n")));
    e->next += strspn(e->next, BLANKS);
    if (*e->next == '\'')
        return read_quoted(e);
    size = strcspn(e->next, "\r\n");
    comment = memmem(e->next, size, " #", 2);
    if (comment != NULL)
        size = (size_t)(comment - e->next);
    while (size > 0 && isblank((unsigned char)e->next[size - 1]))
        size--;
    value.next = *e->next == '"' ? read_quoted(e) : project_keep(e->project, xstrndup(e->next, size));
    return expand(&value, 0, true);
}

static void read_line(struct expansion *e, bool is_raw, struct name_map *variables)
{
    const struct position at = e->at;
    _cleanup_(freep) char *name = NULL;

    e->next += strspn(e->next, BLANKS);
    if (str_has_prefix(e->next, "export "))
        e->next += strlen("export") + strspn(e->next + strlen("export"), BLANKS);
    name = xstrndup(e->next, strspn(e->next, WORD_CHARACTERS ".-[]"));
    e->next += strlen(name) + strspn(e->next + strlen(name), BLANKS);
    if (name[0] != '\0' && (*e->next == '=' || *e->next == ':')) {
        const char *value;

        e->next++;
        *e->node = (struct node){0};
        value = read_value(e, is_raw);
        passwords_learn(e->project, name, value);
        *NAME_MAP_ENSURE(variables, name, struct variable) =
            (struct variable){.value = value, .at = at, .inputs = variables_used_by(e->project, e->node)};
    } else if (strchr("#\r\n", *e->next) == NULL) {
        project_fail(e->project, at, "expected NAME=VALUE");
    } else if (name[0] != '\0' && variable_get(e->project, name) != NULL) {
        variable_set(variables, name, variable_get(e->project, name), at);
    }
}

bool variables_read(struct project *p, const char *path, bool is_raw, struct name_map *variables)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf";
    _cleanup_(project_file_done) struct project_file file = {0};
    struct expansion e = {p, variables, {path, 1}, NULL, &(struct node){0}};

    if (!project_read(p, path, false, &file))
        return false;
    e.next = file.content.text;
    if (strlen(e.next) != file.content.size)
        project_fail(p, e.at, "the file is UTF-16 or binary: save it as UTF-8 text");
    if (str_has_prefix(e.next, byte_order_mark))
        e.next += strlen(byte_order_mark);
    for (; *e.next != '\0' && p->error == NULL; e.at.line++) {
        read_line(&e, is_raw, variables);
        e.next += strcspn(e.next, "\r\n");
        e.next += str_has_prefix(e.next, "\r\n") ? 2 : *e.next != '\0';
    }
    return true;
}
