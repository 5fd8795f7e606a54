/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/fits_on_no_machine.h"

#include "fleetctl/client/api.h"
#include "fleetctl/output/output.h"

void say_machines(const json_t *unit)
{
    const json_t *machine;
    const json_int_t left_out = ctl_api_number(unit, "machinesLeftOut");
    size_t i;

    json_array_foreach (json_object_get(unit, "machines"), i, machine) {
        const char *id = ctl_api_text(machine, "machineID"), *hostname = ctl_api_text(machine, "hostname");

        print_error("  %s (%.8s): %s", hostname[0] != '\0' ? hostname : "-", id,
                    ctl_api_text(machine, "reason"));
    }
    if (left_out > 0)
        print_error("  and %" JSON_INTEGER_FORMAT " more machines (fleetctl explain %s)", left_out,
                    ctl_api_text(unit, "name"));
}

void say_fits_on_no_machine(const json_t *unit)
{
    const char *reason = ctl_api_text(unit, "reason");

    if (ctl_api_text(unit, "scheduler")[0] != '\0' && json_object_get(unit, "machines") == NULL)
        print_error("Unit %s has no machine yet: %s", ctl_api_text(unit, "name"), reason);
    else
        print_error("Unit %s fits on no machine%s%s", ctl_api_text(unit, "name"),
                    reason[0] != '\0' ? ": " : "", reason);
    say_machines(unit);
}
