/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/placeholders.h"

#include "fleetctl/convert/passwords.h"

#define PLACEHOLDER_SIZE (strlen(PLACEHOLDER_PREFIX) + 4)

struct placeholder {
    const char *name;
    struct project_credential source;
};

/* Moves the text before the next placeholder to 'ret', and skips the placeholder. NULL: there is none. */
static const struct placeholder *take_next(struct project *p, const char **text, struct strbuf *ret)
{
    const char *start = strstr(*text, PLACEHOLDER_PREFIX);
    _cleanup_(freep) char *word = xasprintf("%.*s", (int)PLACEHOLDER_SIZE, start ?: "");
    const struct placeholder *found = start != NULL ? name_map_get(&p->placeholders, word) : NULL;

    strbuf_add_bytes(ret, *text, found != NULL ? (size_t)(start - *text) : strlen(*text));
    *text = found != NULL ? start + PLACEHOLDER_SIZE : "";
    return found;
}

struct project_credential placeholders_resolve(struct project *p, const char *text)
{
    struct project_credential result = {0};
    _cleanup_(strbuf_done) struct strbuf value = {0};

    for (const struct placeholder *next; (next = take_next(p, &text, &value)) != NULL;) {
        if (next->source.value == NULL)
            return next->source;
        result.unset = result.unset ?: next->source.unset;
        if (project_spend(p, (struct position){p->file_name, 0}, strlen(next->source.value)))
            strbuf_add(&value, next->source.value);
    }
    result.value = project_keep(p, strbuf_take(&value));
    return result;
}

const char *placeholder_new(struct project *p, const char *name, const char *value, bool is_default)
{
    struct placeholder new = {.name = project_text(p, "%s", name)};
    const char *word = project_text(p, PLACEHOLDER_PREFIX "%04zu", name_map_count(&p->placeholders));

    /* CI systems pass a secret that they lack as an empty variable. */
    if (value != NULL && (value[0] != '\0' || is_default))
        new.source = placeholders_resolve(p, value);
    if (value == NULL || value[0] == '\0' || is_default)
        new.source.unset = new.name;
    NAME_MAP_FOREACH (struct placeholder, old, &p->placeholders)
        if (streq(old->name, name) && (old->source.value == NULL) == (new.source.value == NULL) &&
            streq(old->source.value ?: "", new.source.value ?: ""))
            return name_map_name(old);
    *NAME_MAP_ENSURE(&p->placeholders, word, struct placeholder) = new;
    passwords_learn(p, "secret", word);
    return word;
}

const char *placeholders_show(struct project *p, const char *text)
{
    struct strbuf shown = {0};

    for (const struct placeholder *next; (next = take_next(p, &text, &shown)) != NULL;)
        strbuf_addf(&shown, "${%s}", next->name);
    return project_keep(p, strbuf_take(&shown));
}

void placeholders_fill(struct project *p, struct node *node, bool keeps_secrets)
{
    if (node == NULL)
        return;
    if (node->kind == NODE_SCALAR && strstr(node->text, PLACEHOLDER_PREFIX) != NULL) {
        const struct project_credential source = placeholders_resolve(p, node->text);

        if (source.value == NULL && !(keeps_secrets && password_is_name(source.unset)))
            project_fail(
                p, node->at,
                "the variable %s is not set: set it in .env or in the environment, or write ${%s:-DEFAULT}",
                source.unset, source.unset);
        else if (!keeps_secrets)
            node->text = source.value;
    }
    for (struct node *child = node->first; child != NULL; child = child->next)
        placeholders_fill(p, child, keeps_secrets);
}
