/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/compose.h"

#include "base/parse.h"
#include "fleetctl/convert/access.h"
#include "fleetctl/convert/checksum.h"
#include "fleetctl/convert/commands.h"
#include "fleetctl/convert/data.h"
#include "fleetctl/convert/direct.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/drift.h"
#include "fleetctl/convert/emptied.h"
#include "fleetctl/convert/final_check.h"
#include "fleetctl/convert/fleet_keys.h"
#include "fleetctl/convert/keys.h"
#include "fleetctl/convert/links.h"
#include "fleetctl/convert/merge.h"
#include "fleetctl/convert/mounts.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/process.h"
#include "fleetctl/convert/proxy.h"
#include "fleetctl/convert/redact.h"
#include "fleetctl/convert/routes.h"
#include "fleetctl/convert/schedule.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/quadlet.h"
#include "units/xfleet.h"

#define SERVICES_MAX 256u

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
                      *deployed = node_get(p, service, "deploy.replicas") ?: scale,
                      *replicas = node_get(p, service, "x-fleet.Replicas") ?: deployed;
    const char *mode = node_get_text(p, service, "deploy.mode");
    unsigned count = 1;

    *d = (struct draft){.project = p, .node = service, .name = project_name(p, "container", service->key)};
    if (name_map_count(&p->services) > SERVICES_MAX)
        project_fail(p, service->at, "there are more services than the limit of %u", SERVICES_MAX);
    if (service->key[0] == '\0' || service->key[strspn(service->key, WORD_CHARACTERS ".-")] != '\0')
        project_fail(p, service->at, "the name of a service may have only letters, digits and \"._-\"");
    if (replicas != NULL && parse_unsigned(node_text(p, replicas), 0, UINT16_MAX, &count) < 0)
        project_fail(p, replicas->at, "%s must be a number of containers", replicas->key);
    d->is_global =
        str_has_prefix(mode, "global") || xfleet_is_true(node_get_text(p, service, "x-fleet.Global"));
    d->is_job = str_has_suffix(mode, "-job") || xfleet_is_true(node_get_text(p, service, "x-fleet.RunOnce"));
    d->has_replicas = count != 1 || replicas != deployed;
    draft_add(d, service->at, IN_UNIT, "Description", project_text(p, "%s of %s", service->key, p->name));
    if (d->has_replicas)
        draft_add(d, service->at, IN_FLEET, "Replicas", project_text(p, "%u", count));
    if (d->is_global)
        draft_add(d, service->at, IN_FLEET, "Global", "yes");
}

/* 'top' takes the notes that concern no single service. */
static void read_project(struct project *p, const char *file_name, struct draft *top)
{
    struct node *services;

    merge_read_project(p, file_name);
    direct_prepare_project(p);
    services = node_get(p, p->root, "services");
    node_expect(p, services, NODE_MAP);
    NODE_FOREACH (entry, services == NULL ? p->root : NULL)
        if (node_child(entry, "image") != NULL || node_child(entry, "build") != NULL ||
            node_child(entry, "extends") != NULL)
            project_fail(p, entry->at,
                         "the file has no services, as in the first format of Compose: indent them below a "
                         "line \"services:\"");
    NODE_FOREACH (service, services) {
        if (p->error != NULL)
            return;
        placeholders_fill(p, node_child(service, "profiles"), false);
        if (is_active(p, service)) {
            p->has_fleet_keys |= node_child(service, "x-fleet") != NULL;
            if (p->ignores_fleet_keys)
                node_clear(node_child(service, "x-fleet"));
            direct_prepare_service(p, service);
            add_service(p, service);
            continue;
        }
        draft_note(top, NOTE_REMARK, service->at,
                   "%s is left out, because none of its profiles is active: set COMPOSE_PROFILES to %s it",
                   service->key, p->is_direct ? "apply" : "convert");
    }
    if (name_map_count(&p->services) == 0)
        project_fail(p, (struct position){.file = file_name},
                     "the file has no services, or none in a profile of COMPOSE_PROFILES");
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
        if (!matches_any(child->key, "services volumes configs secrets networks"))
            continue;
        for (const struct node *entry = child->first; entry != NULL; entry = entry->next)
            if (entry->is_used && matches_any(child->key, "configs secrets"))
                keys_note_unused(top, entry, project_text(p, "%s.%s.", child->key, entry->key));
        child->is_used = true;
        node_clear(child);
    }
    keys_note_unused(top, p->root, "");
}

static void write_service(struct draft *d)
{
    const char *name = project_text(d->project, "%s%s.container", d->name, d->has_replicas ? "@" : "");

    draft_write(d, name);
    if (!final_check(d, name))
        draft_write(d, name); /* With the blocker as a comment. */
    schedule_write_timer(d);
}

typedef void step_fn(struct draft *d);

static void run_steps(struct project *p, step_fn *const *steps, size_t count)
{
    for (size_t i = 0; i < count; i++)
        NAME_MAP_FOREACH (struct draft, d, &p->services)
            if (p->error == NULL)
                steps[i](d);
}

static void convert_project(struct project *p, const char *file_name)
{
    /* Each step needs the results of the earlier ones for all services. */
    static step_fn *const reading[] = {fleet_keys_check, schedule_read,      direct_find_stored,
                                       links_read,       links_read_ports,   mounts_read,
                                       process_read,     except_public_names};
    static step_fn *const converting[] = {keys_convert_service, mounts_add_nested};
    static step_fn *const writing[] = {drift_check_service, routes_write,     data_write,
                                       fleet_keys_write,    checksum_compute, access_mark_volumes,
                                       emptied_check};
    _cleanup_(draft_done) struct draft top = {.project = p};

    name_set_add(&p->names, QUADLET_REGISTRY_AUTH ".credential"); /* It belongs to the cluster. */
    p->file_name = file_name;
    read_project(p, file_name, &top);
    if (p->error != NULL)
        return;
    if (p->read_ahead != NULL)
        p->read_ahead(p);
    p->has_all_ports = p->knows_all_ports == NULL || p->knows_all_ports(p);
    p->has_private_files = p->is_direct && p->has_all_ports; /* They have one feature level. */
    proxy_leave_out(p, &top);
    docker_read(p, &top);
    mounts_learn_secrets(p);
    run_steps(p, reading, ARRAY_SIZE(reading));
    routes_read(p);
    run_steps(p, converting, ARRAY_SIZE(converting));
    if (p->error != NULL)
        return;
    NAME_MAP_FOREACH (struct draft, d, &p->volumes)
        keys_convert_volume(d);
    links_connect(p);
    run_steps(p, writing, ARRAY_SIZE(writing));
    data_offer_shared_mirror(p);
    data_note_paths(p);
    drift_check_project(p, &top);
    note_top_level(p, &top);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        NAME_SET_FOREACH (line, &top.lines[IN_COMMENT])
            name_set_add(&d->lines[IN_COMMENT], line->name);
        name_set_done(&top.lines[IN_COMMENT]); /* Only the first file gets them. */
        keys_note_unused(d, d->node, "");
        write_service(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->volumes) {
        keys_note_unused(d, d->node, "");
        if (d->name != NULL)
            draft_write(d, project_text(p, "%s.volume", d->name));
    }
    if (p->is_direct)
        direct_check_results(p);
    else
        commands_list(p, &p->commands);
}

void compose_convert(struct project *p, const char *file_name)
{
    convert_project(p, file_name);
    redact_error(p);
}

void compose_done(struct project *p)
{
    name_set_done(&p->remarks);
    name_set_done(&p->warnings);
    name_set_done(&p->omissions);
    name_set_done(&p->unset);
    name_set_done(&p->defaulted);
    name_set_done(&p->blockers);
    name_map_done(&p->files, project_file_done);
    name_map_done(&p->credentials, NULL);
    name_map_done(&p->variables, NULL);
    name_map_done(&p->passwords, NULL);
    name_map_done(&p->placeholders, NULL);
    name_map_done(&p->secret_words, NULL);
    prefix_names_done(&p->preview_names);
    name_map_done(&p->noted_lines, NULL);
    name_map_done(&p->services, draft_done);
    name_map_done(&p->volumes, draft_done);
    name_map_done(&p->proxies, draft_done);
    name_map_done(&p->imports, NULL);
    name_map_done(&p->addresses, NULL);
    name_set_done(&p->shell_variables);
    name_set_done(&p->builds);
    name_set_done(&p->merged);
    name_set_done(&p->absent);
    name_set_done(&p->running);
    name_map_done(&p->revived, NULL);
    name_set_done(&p->written);
    name_set_done(&p->cowritten);
    name_set_done(&p->data_paths);
    strlist_done(&p->commands);
    strlist_done(&p->compose_files);
    strlist_done(&p->environment_files);
    json_decref(p->containers);
    name_set_done(&p->names);
    strlist_done(&p->texts);
}
