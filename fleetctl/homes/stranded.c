/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/homes/stranded.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"

void stranded_print(struct ctl *ctl, const char *machine_id)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(machine_id),
                          *path = xasprintf("homes?machineID=%s", escaped);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct err err = {0};
    const json_t *home;
    json_int_t left_out;
    size_t i;

    if (ctl_api_call(ctl->api, "GET", path, NULL, 0, &reply, &err) < 0)
        return;
    json_array_foreach (json_object_get(reply, "homes"), i, home)
        if (!ctl_api_flag(home, "destroyed"))
            print_error(
                "%s has its state on %s, and starts nowhere else until you run: fleetctl move %s --empty",
                ctl_api_text(home, "unit"), ctl_api_text(home, "hostname"), ctl_api_text(home, "unit"));
    left_out = ctl_api_number(reply, "leftOut");
    if (left_out > 0)
        print_error("%" JSON_INTEGER_FORMAT " more units have their home there", left_out);
}
