/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/check.h"

#include <errno.h>

#include "base/alloc.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/options.h"
#include "units/quadlet/check.h"
#include "units/quadlet/ports.h"
#include "units/quadlet/release.h"
#include "units/quadlet/restriction.h"
#include "units/requirements.h"
#include "units/schedule/schedule.h"

/* Values of Announce= and Needs= may have specifiers, which only the unit's name makes complete. */
static int check_services(const char *name, const struct unit_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *own = requirements_new(file, name);
    const int r = service_check_unit(&own->service, name, file->notation, err);

    for (size_t i = 0; i < own->error_count && r == 0; i++)
        if (xfleet_row(own->errors[i].option)->syntax == XFLEET_INSTANCE_WORDS)
            return err_set(err, -EINVAL, "%s", own->errors[i].text);
    return r < 0 ? r : publish_check(own, err);
}

int unit_check_instance(const char *name, const struct unit_file *file, struct err *err)
{
    const int r = check_services(name, file, err);

    return r < 0 ? err_prefix(err, r, "instance %s", name) : 0;
}

static int check_replicas(const char *name, const struct unit_file *file, unsigned count, struct err *err)
{
    const char *dot = strrchr(name, '.');
    int r = 0;

    for (unsigned number = 1; number <= count && r == 0 && unit_name_is_template(name); number++) {
        _cleanup_(freep) char *replica = xasprintf("%.*s%u%s", (int)(dot - name), name, number, dot);

        r = unit_check_instance(replica, file, err);
        if (instances_are_alike(file, replica))
            break;
    }
    return r;
}

int unit_check(const char *name, const struct unit_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    int r = unit_file_check(file, err);

    if (r < 0)
        return r;
    requirements = requirements_new(file, NULL);
    r = requirements_check(requirements, err);
    if (r == 0)
        r = quadlet_check(name, file, err);
    if (r == 0)
        r = restriction_check(file, requirements, err);
    if (r == 0)
        r = quadlet_check_all_ports(requirements, err);
    if (r == 0)
        r = release_check(requirements, err);
    if (r == 0 && requirements->state.is_replicated && strchr(name, '@') == NULL)
        r = notation_refuse(file->notation, err,
                            "`ReplicatedState=yes` needs several instances: make the unit a template");
    if (r == 0 && requirements->stop_ms > 0)
        r = requirements_check_leased_name(name, err);
    if (r == 0 && (requirements->service.announces || requirements->era >= REQUIREMENTS_NEEDED_JOBS))
        r = check_services(name, file, err);
    if (r == 0 && requirements->service.announces)
        r = check_replicas(name, file, requirements->replicas, err);
    if (r == 0 && str_has_suffix(name, ".timer"))
        r = schedule_check(file, 0, err);
    return r;
}
