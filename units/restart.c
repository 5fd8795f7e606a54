/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/restart.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "units/name.h"
#include "units/requirements.h"

/* Options and sections that begin with "X-" count: people change them to force a restart. */
static bool is_inside(const struct unit_option *option)
{
    if (strstr(option->value, STATE_GUARD) != NULL)
        return false;
    if (streq(option->section, "Unit"))
        return !streq(option->name, "Description") && !streq(option->name, "Documentation");
    if (streq(option->section, "Install"))
        return !streq(option->name, "Alias");
    return !streq(option->section, XFLEET_SECTION);
}

static int compare_options(const void *a, const void *b)
{
    const struct unit_option *x = a, *y = b;
    const int r = strcmp(x->section, y->section);

    return r != 0 ? r : (x->line > y->line) - (x->line < y->line);
}

/* Returns the options that processes see, as a text for comparison. The caller owns it. */
static char *inside_text(const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *inside = unit_file_new();

    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        _cleanup_(freep) char *value = xfleet_join_lines(option->value);

        if (is_inside(option)) {
            unit_file_add(inside, option->section, option->name, value);
            inside->options[inside->count - 1].line = (unsigned)i;
        }
    }
    if (inside->count > 1)
        qsort(inside->options, inside->count, sizeof *inside->options, compare_options);
    return unit_file_serialize(inside, NULL);
}

enum unit_difference unit_difference(const struct unit_file *before, const struct unit_file *after)
{
    _cleanup_(freep) char *old = NULL, *new = NULL;

    if (requirements_only_differ(before, after))
        return UNIT_DIFFERS_NOT;
    old = inside_text(before);
    new = inside_text(after);
    return streq(old, new) ? UNIT_DIFFERS_OUTSIDE : UNIT_DIFFERS_INSIDE;
}

/* NULL: the unit pulls no image. */
static struct unit_file *without_image(const struct unit_file *file)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, NULL);
    struct unit_file *rest;

    if (!quadlet_pulls(quadlet))
        return NULL;
    rest = unit_file_new();
    for (size_t i = 0; i < file->count; i++)
        unit_file_add(rest, file->options[i].section, file->options[i].name, file->options[i].value);
    quadlet_set_digest(rest, "");
    unit_file_remove(rest, "Container", "Image");
    return rest;
}

bool unit_only_pulls(const struct unit_file *before, const struct unit_file *after)
{
    _cleanup_(unit_file_freep) struct unit_file *a = without_image(before), *b = without_image(after);

    return a != NULL && b != NULL && unit_difference(a, b) != UNIT_DIFFERS_INSIDE;
}

/* The checker is a process of the unit. */
static bool checks_differ(const struct requirements *a, const struct requirements *b)
{
    _cleanup_(freep) char *x = health_arguments(&a->health), *y = health_arguments(&b->health);

    return !streq(x, y);
}

/* Its host publishes the announced ports of a container or pod. */
static bool published_ports_differ(const struct requirements *a, const struct requirements *b)
{
    if (b->quadlet == NULL || quadlet_pod(b->quadlet) != NULL || strlist_has(&b->quadlet->networks, "host"))
        return false;
    for (size_t i = 0; i < service_taken_count(&a->service); i++)
        if (!service_announces(&b->service, service_taken(&a->service, i)))
            return true;
    return service_taken_count(&a->service) != service_taken_count(&b->service);
}

/* FleetVariables= has no effect on other units than containers. */
static bool hides_variables(const struct requirements *r)
{
    return r->service.hides_variables && r->quadlet != NULL && r->quadlet->kind == QUADLET_CONTAINER;
}

/* A restricted container has its own network, and the addresses that it may reach are in its command. So
 * is the gate of AllPorts=. */
static bool reach_differs(const struct service_rules *a, const struct service_rules *b)
{
    _cleanup_(freep) char *x = strlist_join(&a->known, " "), *y = strlist_join(&b->known, " ");

    if (a->is_restricted != b->is_restricted || a->all_ports != b->all_ports)
        return true;
    return b->is_restricted && (!streq(x, y) || !strlist_has_same(&a->hidden, &b->hidden));
}

bool unit_needs_restart(const char *name, const struct unit_file *before, const struct unit_file *after)
{
    _cleanup_(requirements_freep) struct requirements *old = requirements_new(before, name),
                                                      *new = requirements_new(after, name);

    return unit_name_restarts(name) &&
           ((old->stop_ms == 0 && new->stop_ms > 0) ||
            old->credentials.is_mounted != new->credentials.is_mounted || checks_differ(old, new) ||
            published_ports_differ(old, new) || service_variables_differ(&old->service, &new->service) ||
            hides_variables(old) != hides_variables(new) || reach_differs(&old->service, &new->service) ||
            unit_difference(before, after) == UNIT_DIFFERS_INSIDE);
}
