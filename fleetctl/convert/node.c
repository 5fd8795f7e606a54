/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/node.h"

#include <yaml.h>

#define CHILDREN_MAX 2048u
#define NODE_COST    128u /* Towards COMPOSE_EXPANDED_MAX. */

struct loader {
    struct project *project;
    yaml_parser_t parser;
    yaml_event_t event;
    struct position at; /* Of the event. */
    const char *input;
    struct name_map anchors; /* Name -> struct node *. Only complete nodes, so there are no cycles. */
};

static struct node *node_new(struct project *p, struct node value, unsigned depth)
{
    if (depth > COMPOSE_DEPTH_MAX)
        project_fail(p, value.at, "the nesting is deeper than the limit of %u levels", COMPOSE_DEPTH_MAX);
    project_spend(p, value.at, NODE_COST + strlen(value.key) + strlen(value.text ?: ""));
    value.first = value.last = value.next = NULL;
    value.is_used = false;
    return (void *)project_keep(p, xmemdup(&value, sizeof(value)));
}

static void append(struct node *parent, struct node *child)
{
    *(parent->last != NULL ? &parent->last->next : &parent->first) = child;
    parent->last = child;
}

static struct node *copy(struct project *p, const struct node *from, unsigned depth)
{
    struct node *node = node_new(p, *from, depth);

    for (const struct node *child = from->first; child != NULL && p->error == NULL; child = child->next)
        append(node, copy(p, child, depth + 1));
    return node;
}

void node_add_copy(struct project *p, struct node *parent, const struct node *child)
{
    append(parent, copy(p, child, 0));
}

static bool advance(struct loader *l)
{
    const yaml_parser_t *parser = &l->parser;

    yaml_event_delete(&l->event);
    if (yaml_parser_parse(&l->parser, &l->event)) {
        l->at.line = (unsigned)l->event.start_mark.line + 1;
    } else if (parser->error == YAML_READER_ERROR) {
        l->at.line = 1;
        for (size_t i = 0; i < parser->problem_offset; i++)
            l->at.line += l->input[i] == '\n';
        project_fail(l->project, l->at, "%s: save the file as UTF-8 text", parser->problem);
    } else {
        l->at.line = (unsigned)parser->problem_mark.line + 1;
        project_fail(l->project, l->at, "invalid YAML: %s%s", parser->problem,
                     parser->context == NULL ? ""
                                             : project_text(l->project, " %s from line %zu", parser->context,
                                                            parser->context_mark.line + 1));
    }
    return l->project->error == NULL;
}

/* The map's own keys win over those of "<<", and earlier maps over later ones. */
static void merge(struct project *p, struct node *map, struct name_set *keys, const struct node *from)
{
    if (from->kind != NODE_LIST && !node_expect(p, from, NODE_MAP))
        return;
    for (const struct node *child = from->first; child != NULL; child = child->next)
        if (from->kind == NODE_LIST)
            merge(p, map, keys, child);
        else if (name_set_add(keys, child->key))
            node_add_copy(p, map, child);
}

static struct node *read_node(struct loader *l, const char *key, unsigned depth);

static void read_children(struct loader *l, struct node *node, yaml_event_type_t end, unsigned depth)
{
    _cleanup_(name_set_done) struct name_set keys = {0};
    struct node merged = {.kind = NODE_LIST};
    struct project *p = l->project;

    for (unsigned count = 1; advance(l) && l->event.type != end; count++) {
        struct node *child = read_node(l, node->key, depth + 1);
        const struct position at = child->at;

        if (count > CHILDREN_MAX)
            project_fail(p, at, "%s has more entries than the limit of %u", node->key, CHILDREN_MAX);
        if (node->kind == NODE_MAP) {
            const char *key = child->text != NULL ? child->text : node_text(p, child);

            if (!streq(key, "<<") && !name_set_add(&keys, key))
                project_fail(p, at, "the key %s appears twice: remove one", key);
            if (!advance(l))
                return;
            child = read_node(l, key, depth + 1);
            child->at = at;
        }
        append(node->kind == NODE_MAP && streq(child->key, "<<") ? &merged : node, child);
    }
    merge(p, node, &keys, &merged);
}

static void read_scalar(struct loader *l, struct node *node)
{
    static const char *const nulls[] = {"", "~", "null", "Null", "NULL"};

    node->text = project_keep(l->project, xstrdup((const char *)l->event.data.scalar.value));
    node->is_plain = l->event.data.scalar.plain_implicit;
    node->kind = node->is_plain && STR_INDEX(nulls, node->text) >= 0 ? NODE_NULL : NODE_SCALAR;
    if (strlen(node->text) != l->event.data.scalar.length)
        project_fail(l->project, l->at, "a value cannot contain a NUL character");
}

static struct node *read_node(struct loader *l, const char *key, unsigned depth)
{
    /* The data of all four events begin with the anchor, and then the tag if they have one. */
    _cleanup_(freep) char *anchor = xstrdup((const char *)l->event.data.alias.anchor), *tag = NULL;
    struct node *node = node_new(l->project, (struct node){.key = key, .at = l->at}, depth);

    if (l->event.type == YAML_ALIAS_EVENT) {
        struct node **target = name_map_get(&l->anchors, anchor);

        if (target == NULL)
            project_fail(l->project, l->at,
                         "the alias names no anchor that ends before it; if it is text, quote it");
        else
            node = copy(l->project, *target, depth);
        node->key = key;
        return node;
    }
    tag = xstrdup((const char *)l->event.data.scalar.tag ?: "");
    node->replaces = streq(tag, "!reset") || streq(tag, "!override");
    if (tag[0] == '!' && !node->replaces)
        project_fail(l->project, l->at, "the only tags are !reset and !override; if this is text, quote it");
    if (l->event.type == YAML_SCALAR_EVENT) {
        read_scalar(l, node);
    } else {
        node->kind = l->event.type == YAML_MAPPING_START_EVENT ? NODE_MAP : NODE_LIST;
        read_children(l, node, node->kind == NODE_MAP ? YAML_MAPPING_END_EVENT : YAML_SEQUENCE_END_EVENT,
                      depth);
    }
    if (streq(tag, "!reset"))
        node_clear(node);
    if (anchor != NULL)
        *NAME_MAP_ENSURE(&l->anchors, anchor, struct node *) = node;
    return node;
}

struct node *node_parse(struct project *p, const char *name, const char *text, size_t size)
{
    struct loader l = {.project = p, .at.file = name, .input = text};
    struct node *root = NULL;

    if (!yaml_parser_initialize(&l.parser))
        abort(); /* Out of memory. */
    yaml_parser_set_input_string(&l.parser, (const unsigned char *)text, size);
    while (advance(&l) && l.event.type != YAML_STREAM_END_EVENT) {
        if (l.event.type != YAML_DOCUMENT_START_EVENT || !advance(&l))
            continue;
        if (root == NULL)
            root = read_node(&l, "a Compose file", 0);
        else if (read_node(&l, "", 0)->kind != NODE_NULL)
            project_fail(p, l.at, "the file has a second YAML document: " FLATTEN);
    }
    yaml_event_delete(&l.event);
    yaml_parser_delete(&l.parser);
    name_map_done(&l.anchors, NULL);
    return root;
}

struct node *node_load(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};

    return project_read(p, path, true, &file) ? node_parse(p, path, file.content.text, file.content.size)
                                              : NULL;
}

void node_clear(struct node *node)
{
    if (node == NULL)
        return;
    node->kind = NODE_NULL;
    node->first = node->last = NULL;
}

void node_sort(struct node *node)
{
    struct node *rest = node != NULL && node->kind == NODE_MAP ? TAKE_PTR(node->first) : NULL;

    while (rest != NULL) {
        struct node *child = rest, **place = &node->first;

        rest = rest->next;
        while (*place != NULL && strcmp((*place)->key, child->key) <= 0)
            place = &(*place)->next;
        child->next = *place;
        *place = child;
    }
    for (struct node *child = node != NULL ? node->first : NULL; child != NULL; child = child->next) {
        node_sort(child);
        node->last = child;
    }
}

struct node *node_child(const struct node *map, const char *key)
{
    struct node *child = map != NULL && map->kind == NODE_MAP ? map->first : NULL;

    while (child != NULL && !streq(child->key, key))
        child = child->next;
    if (child != NULL)
        child->is_used = true;
    return child;
}

struct node *node_get(struct project *p, struct node *map, const char *path)
{
    const char *dot = strchrnul(path, '.');
    _cleanup_(freep) char *key = xstrndup(path, (size_t)(dot - path));
    struct node *child = node_expect(p, map, NODE_MAP) ? node_child(map, key) : NULL;

    if (child == NULL || child->kind == NODE_NULL)
        return NULL;
    return *dot == '.' ? node_get(p, child, dot + 1) : child;
}

bool node_expect(struct project *p, const struct node *node, enum node_kind kind)
{
    static const char *const kinds[] = {
        [NODE_SCALAR] = "a single value", [NODE_LIST] = "a list", [NODE_MAP] = "a mapping"};

    if (node != NULL && node->kind != NODE_NULL && node->kind != kind)
        project_fail(p, node->at, "%s needs %s here, not %s", node->key, kinds[kind], kinds[node->kind]);
    return node != NULL && node->kind == kind;
}

const char *node_text(struct project *p, const struct node *node)
{
    return node_expect(p, node, NODE_SCALAR) ? node->text : "";
}

const char *node_get_text(struct project *p, struct node *map, const char *path)
{
    return node_text(p, node_get(p, map, path));
}

bool node_is_true(struct project *p, const struct node *node)
{
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "n", "y"};
    const int index = node != NULL ? STR_INDEX(words, project_label(p, node_text(p, node))) : 0;

    if (index < 0)
        project_fail(p, node->at, "%s must be true or false", node->key);
    return index % 2 == 1;
}

struct node *node_step(struct node *parent, struct node *previous)
{
    struct node *item;

    if (parent == NULL || parent->kind == NODE_SCALAR)
        return previous == NULL ? parent : NULL;
    item = previous != NULL ? previous->next : parent->first;
    for (; item != NULL && item->replaces && item->kind == NODE_NULL; item = item->next)
        item->is_used = true; /* !reset has removed it. */
    if (item != NULL)
        item->is_used = true;
    return item;
}

/* Compose reads 0x10 as a number and True as a boolean, and passes on 16 and true. */
static const char *canonical(struct project *p, const char *text)
{
    static const char *const booleans[] = {"True", "TRUE", "False", "FALSE"};
    enum { EXACT_DIGITS = 15 };
    char *integer_end, *real_end;
    const long long integer = strtoll(text, &integer_end, 0);
    const double real = strtod(text, &real_end);

    if (STR_INDEX(booleans, text) >= 0)
        return project_label(p, text);
    if (strlen(text) > EXACT_DIGITS || strpbrk(text, DIGITS) == NULL || *real_end != '\0')
        return text;
    return *integer_end == '\0' ? project_text(p, "%lld", integer)
                                : project_text(p, "%.*g", EXACT_DIGITS, real);
}

const char *node_pair(struct project *p, const struct node *parent, const struct node *item,
                      const char **ret_value)
{
    const char *text = node_text(p, item), *equals = strchrnul(text, '=');

    if (parent->kind == NODE_MAP) {
        *ret_value = item->kind == NODE_NULL ? NULL : item->is_plain ? canonical(p, text) : text;
        return item->key;
    }
    *ret_value = *equals == '=' ? equals + 1 : NULL;
    return project_keep(p, xstrndup(text, (size_t)(equals - text)));
}
