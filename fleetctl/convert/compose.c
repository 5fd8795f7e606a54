/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/compose.h"

#include "base/parse.h"
#include "fleetctl/convert/keys.h"
#include "fleetctl/convert/links.h"
#include "fleetctl/convert/mounts.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/process.h"
#include "fleetctl/convert/variables.h"
#include "units/check.h"
#include "units/quadlet/names.h"

#define SERVICES_MAX 256u

/* ---- extends ---- */

/* Gives "- NAME=VALUE" the form "NAME: VALUE". */
static void make_map(struct project *p, struct node *node)
{
    if (node->kind != NODE_LIST)
        return;
    NODE_FOREACH (item, node) {
        item->key = node_pair(p, node, item, &item->text);
        item->kind = item->text != NULL ? NODE_SCALAR : NODE_NULL;
        item->is_plain = false;
    }
    node->kind = NODE_MAP;
}

static const char *mount_target(struct project *p, const struct node *item)
{
    const char *text = item->text ?: node_text(p, node_child(item, "target")), *colon = strchr(text, ':');

    return colon != NULL ? project_keep(p, xstrndup(colon + 1, strcspn(colon + 1, ":"))) : text;
}

/* The base's items come first. A volume replaces the base's volume at the same path. */
static void inherit_items(struct project *p, struct node *own, struct node *base)
{
    _cleanup_(name_set_done) struct name_set targets = {0};
    struct node list = {.kind = NODE_LIST, .key = own->key, .at = own->at, .next = own->next};

    NODE_FOREACH (item, own)
        name_set_add(&targets, mount_target(p, item));
    NODE_FOREACH (item, base)
        if (!streq(own->key, "volumes") || !name_set_has(&targets, mount_target(p, item)))
            node_add_copy(p, &list, item);
    NODE_FOREACH (item, own)
        node_add_copy(p, &list, item);
    *own = list;
}

static void inherit(struct project *p, struct node *map, const struct node *base)
{
    for (struct node *from = base->first; from != NULL && p->error == NULL; from = from->next) {
        struct node *own = node_child(map, from->key);

        if (own == NULL) {
            node_add_copy(p, map, from);
            continue;
        }
        own->is_used = false;
        if (matches_any(own->key, "environment labels annotations sysctls depends_on networks")) {
            make_map(p, own);
            make_map(p, from);
        }
        if (own->kind == NODE_MAP && from->kind == NODE_MAP)
            inherit(p, own, from);
        else if (streq(own->key, "env_file") ||
                 (from->kind == NODE_LIST && !matches_any(own->key, "command entrypoint test")))
            inherit_items(p, own, from);
    }
}

static void extend(struct project *p, struct node *root, struct node *service, unsigned depth)
{
    struct node *extends = node_get(p, service, "extends"), *base;
    const char *file = node_text(p, node_child(extends, "file")),
               *name = node_text(p, node_child(extends, "service") ?: extends);

    if (extends == NULL)
        return;
    if (strchr(file + (str_has_prefix(file, "./") ? 2 : 0), '/') != NULL) {
        project_fail(p, extends->at, "extends names a file in another directory: " FLATTEN);
    } else if (file[0] != '\0') {
        root = node_load(p, file);
        variables_expand(p, root);
    }
    base = node_child(node_get(p, root, "services"), name);
    if (base == NULL || depth > COMPOSE_DEPTH_MAX) {
        project_fail(p, extends->at, "extends names %s, which is not defined, or forms a cycle", name);
        return;
    }
    extend(p, root, base, depth + 1);
    extends->kind = NODE_NULL;
    inherit(p, service, base);
    extends->is_used = true;
}

/* ---- reading ---- */

static bool is_active(struct project *p, struct node *service)
{
    _cleanup_(strlist_done) struct strlist active = {0};
    struct node *profiles = node_get(p, service, "profiles");

    strlist_add_split(&active, variable_get(p, "COMPOSE_PROFILES") ?: "", ',');
    NODE_FOREACH (profile, profiles)
        if (strlist_has(&active, node_text(p, profile)) || strlist_has(&active, "*") ||
            node_text(p, profile)[0] == '\0')
            return true;
    return node_step(profiles, NULL) == NULL;
}

static void add_service(struct project *p, struct node *service)
{
    struct draft *d = NAME_MAP_ENSURE(&p->services, service->key, struct draft);
    const struct node *scale = node_get(p, service, "scale"),
                      *replicas = node_get(p, service, "deploy.replicas") ?: scale;
    const char *mode = node_get_text(p, service, "deploy.mode");
    unsigned count = 1;

    *d = (struct draft){.project = p, .node = service, .name = project_name(p, "container", service->key)};
    if (name_map_count(&p->services) > SERVICES_MAX)
        project_fail(p, service->at, "there are more services than the limit of %u", SERVICES_MAX);
    if (service->key[0] == '\0' || service->key[strspn(service->key, WORD_CHARACTERS ".-")] != '\0')
        project_fail(p, service->at, "the name of a service may have only letters, digits and \"._-\"");
    if (replicas != NULL && parse_unsigned(node_text(p, replicas), 0, UINT16_MAX, &count) < 0)
        project_fail(p, replicas->at, "%s must be a number of containers", replicas->key);
    d->is_global = str_has_prefix(mode, "global");
    d->is_job = str_has_suffix(mode, "-job");
    d->has_replicas = count != 1;
    draft_add(d, service->at, IN_UNIT, "Description", project_text(p, "%s of %s", service->key, p->name));
    if (d->has_replicas)
        draft_add(d, service->at, IN_FLEET, "Replicas", project_text(p, "%u", count));
    if (d->is_global)
        draft_add(d, service->at, IN_FLEET, "Global", "yes");
}

/* 'top' takes the notes that concern no single service. */
static void read_project(struct project *p, const char *file_name, struct draft *top)
{
    const struct position at = {file_name, 0};
    const char *suffix = strrchr(file_name, '.') ?: "",
               *override = project_text(p, "%.*s.override%s", (int)(strlen(file_name) - strlen(suffix)),
                                        file_name, suffix);
    _cleanup_(project_file_done) struct project_file unused = {0};
    struct node *name, *services;

    variables_read(p, ".env", false, &p->variables);
    NAME_MAP_FOREACH (struct variable, variable, &p->variables)
        passwords_learn(p, name_map_name(variable), variable->value);
    p->root = node_load(p, file_name);
    name = node_get(p, p->root, "name");
    variables_expand(p, name);
    p->name = variable_get(p, "COMPOSE_PROJECT_NAME") ?: name != NULL ? node_text(p, name) : p->name;
    variable_set(&p->variables, "COMPOSE_PROJECT_NAME", p->name, at);
    p->name = project_label(p, project_text(p, "%.100s", p->name));
    variables_expand(p, p->root);
    services = node_get(p, p->root, "services");
    node_expect(p, services, NODE_MAP);
    NODE_FOREACH (service, services) {
        if (p->error != NULL)
            return;
        extend(p, p->root, service, 0);
        if (is_active(p, service))
            add_service(p, service);
        else
            draft_note(
                top, NOTE_WARNING, service->at,
                "%s is left out, because none of its profiles is active: set COMPOSE_PROFILES to convert it",
                service->key);
    }
    if (name_map_count(&p->services) == 0)
        project_fail(p, at, "%s",
                     node_child(p->root, "include") != NULL
                         ? "include has no equivalent: " FLATTEN
                         : "the file has no services, or none in a profile of COMPOSE_PROFILES");
    if (project_read(p, override, false, &unused))
        draft_note(top, NOTE_WARNING, at, "%s is not read: to merge it, " FLATTEN, override);
}

/* Sample files use one word as the password, the user, the database and the image. */
static void except_public_names(struct draft *d)
{
    struct project *p = d->project;

    passwords_except(p, d->name);
    passwords_except(p, node_get_text(p, d->node, "image"));
    NAME_SET_FOREACH (name, &d->host_names)
        passwords_except(p, name->name);
    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        if (matches_any(name_map_name(variable), "*USER *NAME *_DB *DATABASE") &&
            variable->value[strspn(variable->value, WORD_CHARACTERS "-")] == '\0')
            passwords_except(p, variable->value);
}

/* ---- writing ---- */

static void note_top_level(struct project *p, struct draft *top)
{
    /* Services and volumes have their own files. Compose ignores definitions that no service names, too. */
    for (struct node *child = p->root->first; child != NULL; child = child->next) {
        if (!matches_any(child->key, "services volumes configs secrets"))
            continue;
        for (const struct node *entry = child->first; entry != NULL; entry = entry->next)
            if (entry->is_used && matches_any(child->key, "configs secrets"))
                keys_note_unused(top, entry, project_text(p, "%s.%s.", child->key, entry->key));
        child->is_used = true;
        child->first = child->last = NULL;
    }
    keys_note_unused(top, p->root, "");
}

/* The cluster's own check has the last word, so that exit status 0 means that it accepts the file. */
static void write_service(struct draft *d)
{
    struct project *p = d->project;
    const char *name = project_text(p, "%s%s.container", d->name, d->has_replicas ? "@" : "");
    const struct strbuf *text = draft_write(d, name);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    struct err err = {0};

    if (unit_file_parse(text->text, text->size, &file, &err) == 0) {
        unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, name);
        if (unit_check(project_keep(p, quadlet_service_name(name, NULL)), file, &err) == 0)
            return;
    }
    draft_note(d, NOTE_BLOCKER, d->node->at, "%s needs an edit: %s", name, err.text);
    draft_write(d, name);
}

void compose_convert(struct project *p, const char *file_name)
{
    /* Each step needs the results of the earlier ones for all services. */
    static void (*const steps[])(struct draft *) = {links_read, process_read, except_public_names,
                                                    keys_convert_service};
    _cleanup_(draft_done) struct draft top = {.project = p};

    read_project(p, file_name, &top);
    mounts_learn_secrets(p);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
        NAME_MAP_FOREACH (struct draft, d, &p->services)
            if (p->error == NULL)
                steps[i](d);
    if (p->error != NULL)
        return;
    links_connect(p);
    note_top_level(p, &top);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        NAME_SET_FOREACH (line, &top.lines[IN_COMMENT])
            name_set_add(&d->lines[IN_COMMENT], line->name);
        name_set_done(&top.lines[IN_COMMENT]); /* Only the first file gets them. */
        keys_note_unused(d, d->node, "");
        write_service(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->volumes) {
        keys_convert_volume(d);
        keys_note_unused(d, d->node, "");
        if (d->name != NULL)
            draft_write(d, project_text(p, "%s.volume", d->name));
    }
}

void compose_done(struct project *p)
{
    name_set_done(&p->warnings);
    name_set_done(&p->blockers);
    name_map_done(&p->files, project_file_done);
    name_map_done(&p->credentials, NULL);
    name_map_done(&p->variables, NULL);
    name_map_done(&p->passwords, NULL);
    name_map_done(&p->services, draft_done);
    name_map_done(&p->volumes, draft_done);
    name_set_done(&p->names);
    strlist_done(&p->texts);
}
