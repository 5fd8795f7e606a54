/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/machine.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/output.h"

/* New servers often get the names of lost ones, so the error tells the machines apart. */
static int refuse_shared_name(const json_t *machines, const char *name, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf choices = {0};

    JSON_FOREACH (machine, machines)
        if (streq(ctl_api_text(machine, "hostname"), name) || streq(ctl_api_text(machine, "id"), name))
            strbuf_addf(&choices, "%s%s (%s)", choices.size > 0 ? ", " : "", ctl_api_text(machine, "id"),
                        ctl_api_text(machine, "state"));
    return err_set(err, -EEXIST, "\"%s\" matches more than one machine, so use an ID: %s", name,
                   choices.text);
}

int machine_find(const json_t *machines, const char *word, const json_t **ret, struct err *err)
{
    const json_t *is = NULL, *begins = NULL;
    size_t is_count = 0, begins_count = 0;

    JSON_FOREACH (machine, machines) {
        const char *id = ctl_api_text(machine, "id");

        if (streq(id, word) || (word[0] != '\0' && streq(ctl_api_text(machine, "hostname"), word))) {
            is = machine;
            is_count++;
        } else if (word[0] != '\0' && str_has_prefix(id, word)) {
            begins = machine;
            begins_count++;
        }
    }
    if (is_count + begins_count == 0)
        return err_set(err, -ENOENT, "there is no machine \"%s\" (fleetctl list-machines)", word);
    if (is_count > 1)
        return refuse_shared_name(machines, word, err);
    if (is_count == 0 && begins_count > 1)
        return err_set(err, -EEXIST, "\"%s\" matches more than one machine", word);
    *ret = is_count == 1 ? is : begins;
    return 0;
}

static int add_machine(const json_t *machines, const char *word, json_t *ids, struct err *err)
{
    const json_t *machine;
    int r = machine_find(machines, word, &machine, err);

    if (r < 0)
        return r;
    if (!ctl_api_contains(ids, json_object_get(machine, "id"))) /* It may be named twice. */
        json_array_append(ids, json_object_get(machine, "id"));
    return 0;
}

int machine_read_ids(struct ctl *ctl, const struct strlist *args, json_t *ids)
{
    _cleanup_(json_decrefp) json_t *machines = NULL;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", false, &machines, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving list of machines");
    for (size_t i = 0; i < args->count; i++) {
        r = add_machine(machines, args->items[i], ids, &err);
        if (r < 0) {
            ctl_fail(&err, r, NULL);
            return r == -ENOENT ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
        }
    }
    return CTL_EXIT_DONE;
}

void machine_print_each(struct ctl *ctl, const json_t *ids, const char *what)
{
    JSON_FOREACH (id, ids) {
        _cleanup_(freep) char *legend = ctl_machine_name(ctl, json_string_value(id), NULL);

        print_line("Machine %s %s", legend, what);
    }
    fflush(stdout);
}
