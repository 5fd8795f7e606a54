/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the options that fleetctl gives to the units of an add-on (docs/design/addons.md). */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "raftstore/registry/feature_level.h"
#include "units/text.h"

#define HOSTS_TEXT_MAX 700u /* Bytes of an error, beyond which further hosts are only counted. */

int check_addon_version(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct addon_rules *after = &change->requirements->addon, *before;

    if (change->before == NULL)
        return 0;
    before = &registry_requirements(change->before, registry_wanted_content(change->before))->addon;
    if (before->name == NULL)
        return 0;
    if (after->name == NULL || !streq(after->name, before->name))
        return err_set(err, -EINVAL,
                       "it belongs to the add-on %s, and this file is not from there, so it may lack the "
                       "add-on's repairs",
                       before->name);
    if (after->version < before->version)
        return err_set(err, -EINVAL,
                       "the cluster has version %u of the add-on %s, and this fleetctl has the older version "
                       "%u: upgrade fleetctl",
                       before->version, before->name, after->version);
    return 0;
}

/* ---- programs ---- */

struct shortage {
    struct strlist programs, packages;
    const char *systems;
};

static void shortage_done(struct shortage *shortage)
{
    strlist_done(&shortage->programs);
    strlist_done(&shortage->packages);
}

static const char *install_command(const char *systems)
{
    static const char *const commands[][2] = {{"debian", "apt install"},
                                              {"fedora", "dnf install"},
                                              {"rhel", "dnf install"},
                                              {"suse", "zypper install"},
                                              {"arch", "pacman -S"}};

    for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
        if (text_has_word(systems, commands[i][0]))
            return commands[i][1];
    return "install";
}

static bool may_run_on(const struct plan_machine *machine, struct unit_change *change)
{
    _cleanup_(freep) char *unmet = plan_unmet_option(
        &(struct plan_facts){.machines = machine, .machine_count = 1}, change_first_instance(change));

    return unmet == NULL;
}

/* Returns false if the machine has not said whether it has the unit's programs. */
static bool add_missing(const struct unit_changes *changes, const char *machine_id,
                        const struct strlist *lines, struct shortage *shortage)
{
    bool is_known = true;

    for (size_t i = 0; i < lines->count; i++) {
        _cleanup_(freep) char *program = program_name(lines->items[i]), *package = NULL;
        _cleanup_(freep) char *query = xasprintf(PROGRAM_QUERY_PREFIX "%s", program);
        struct program_result result;

        if (!changes->ask_host(changes->data, machine_id, query, &result))
            continue;
        is_known = is_known && result.is_known;
        if (!result.is_known || result.has || strlist_has(&shortage->programs, program))
            continue;
        package = program_package(lines->items[i], result.systems);
        strlist_add(&shortage->programs, program);
        if (!strlist_has(&shortage->packages, package))
            strlist_add(&shortage->packages, package);
        shortage->systems = result.systems;
    }
    return is_known;
}

static bool requires_programs(const struct unit_change *change)
{
    return change->requirements != NULL && change->requirements->addon.programs.count > 0;
}

/* Returns what the machine lacks, and how to get it; NULL: nothing. Adds it to 'silent' if that is unknown.
 */
static char *describe_machine(struct unit_changes *changes, const struct plan_machine *machine,
                              struct strlist *silent)
{
    _cleanup_(shortage_done) struct shortage shortage = {0};
    _cleanup_(freep) char *programs = NULL, *packages = NULL;

    CHANGES_FOREACH (change, changes)
        if (requires_programs(change) && may_run_on(machine, change) &&
            !add_missing(changes, machine->id, &change->requirements->addon.programs, &shortage) &&
            !strlist_has(silent, machine->hostname))
            strlist_add(silent, machine->hostname);
    if (shortage.programs.count == 0)
        return NULL;
    programs = strlist_join(&shortage.programs, ", ");
    packages = strlist_join(&shortage.packages, " ");
    return xasprintf("%s (there: %s %s)", programs, install_command(shortage.systems), packages);
}

static void strlist_done_item(void *list)
{
    strlist_done(list);
}

/* 'groups' maps each text of describe_machine() to the names of its hosts. */
static int refuse(const struct name_map *groups, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    size_t more = 0;

    NAME_MAP_FOREACH (const struct strlist, hosts, groups) {
        size_t named = 0;

        for (; named < hosts->count && text.size < HOSTS_TEXT_MAX; named++)
            strbuf_addf(&text, "%s%s", named > 0 ? ", " : text.size > 0 ? "; " : "", hosts->items[named]);
        if (named > 0)
            strbuf_addf(&text, " %s %s", named == 1 ? "lacks" : "lack", name_map_name(hosts));
        more += hosts->count - named;
    }
    if (more > 0)
        strbuf_addf(&text, "; %zu more hosts lack programs", more);
    return text.size > 0
               ? err_set(err, -EINVAL, "%s; fleetctl apply --install installs these packages", text.text)
               : 0;
}

static void warn_of_silent(struct unit_change *change, const struct strlist *silent)
{
    _cleanup_(freep) char *others =
        silent->count > 1 ? xasprintf(" and %zu more", silent->count - 1) : xstrdup("");

    change_warn(change, "%s%s could not be asked for the programs of RequiresProgram=", silent->items[0],
                others);
}

/* Every machine counts on which a unit may run, because a failover can take it there. Below the feature
 * level, a host would not understand the query, and the command is refused anyway. */
int check_programs(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(freep) struct plan_machine *machines = NULL;
    _cleanup_(freep) struct plan_label *labels = NULL;
    _cleanup_(strlist_done) struct strlist silent = {0};
    struct unit_change *first = NULL;
    struct name_map groups = {0};
    size_t count;
    int r;

    CHANGES_FOREACH (change, changes)
        if (first == NULL && requires_programs(change))
            first = change;
    if (first == NULL || changes->ask_host == NULL ||
        registry_level(changes->registry) < FEATURE_LEVEL_RELEASES)
        return 0;
    machines = machine_facts_new(changes->registry, &labels, &count);
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *text = describe_machine(changes, &machines[i], &silent);

        if (text != NULL)
            strlist_add(NAME_MAP_ENSURE(&groups, text, struct strlist), machines[i].hostname);
    }
    if (silent.count > 0)
        warn_of_silent(first, &silent);
    r = refuse(&groups, err);
    name_map_done(&groups, strlist_done_item);
    return r;
}
