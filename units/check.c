/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/check.h"

#include <errno.h>

#include "units/options.h"
#include "units/requirements.h"

/* Values of Announce= and Needs= may have specifiers, which only the unit's name makes complete. */
static int check_services(const char *name, const struct unit_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *own = requirements_new(file, name);
    const int r = service_check_unit(&own->service, name, err);

    for (size_t i = 0; i < own->error_count && r == 0; i++)
        if (xfleet_row(own->errors[i].option)->syntax == XFLEET_INSTANCE_WORDS)
            return err_set(err, -EINVAL, "%s", own->errors[i].text);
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
    if (r == 0 && requirements->stop_ms > 0)
        r = requirements_check_leased_name(name, err);
    if (r == 0 && (requirements->service.announces || requirements->era >= REQUIREMENTS_NEEDED_JOBS))
        r = check_services(name, file, err);
    return r;
}
