/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/addons/install.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/addons/job.h"
#include "fleetctl/addons/needs.h"
#include "fleetctl/addons/shipped.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/run/machines.h"
#include "fleetctl/setup/session.h"
#include "units/options.h"

struct task {
    const char *description, *error;
    const char *command[6]; /* Ends with NULL. The prefix of its messages and the arguments follow it. */
    void (*add_arguments)(const struct requirements *unit, struct strlist *arguments);
};

/* Appends the script's arguments that an add-on's manifest has. */
static void add_manifest(const char *name, struct strlist *arguments)
{
    _cleanup_(addon_done) struct addon addon = {0};
    const struct addon_file *script;

    if (addon_load(name, &addon, NULL) < 0)
        return;
    UNIT_OPTION_FOREACH (option, addon.manifest, ADDON_SECTION, "Mask")
        strlist_take(arguments, xasprintf("Mask=%s", option->value));
    script = name_map_get(&addon.files, unit_file_last(addon.manifest, ADDON_SECTION, "BeforeInstall"));
    if (script != NULL)
        strlist_take(arguments, xasprintf("BeforeInstall=%s", script->content.text));
}

static void add_programs(const struct requirements *unit, struct strlist *arguments)
{
    for (size_t i = 0; i < unit->addon.programs.count; i++)
        strlist_take(arguments, xasprintf("RequiresProgram=%s", unit->addon.programs.items[i]));
    if (unit->addon.programs.count > 0 && unit->addon.name != NULL)
        add_manifest(unit->addon.name, arguments);
}

static void add_ports(const struct requirements *unit, struct strlist *arguments)
{
    _cleanup_(addon_needs_done) struct addon_needs needs = {0};

    addon_needs_add(&needs, unit);
    strlist_copy(arguments, &needs.ports);
}

static const struct task programs = {"Install missing programs",
                                     "Error installing programs",
                                     {"/bin/sh", "-c", addon_install_script, "install-programs"},
                                     add_programs};
static const struct task ports = {"Open ports in the firewall",
                                  "Error opening ports",
                                  {"/bin/bash", "-c", setup_script, "fleet-setup", "open"},
                                  add_ports};

/* Asks the leader for the machines that the unit's MachineMetadata= allows. */
static int match_metadata(struct ctl *ctl, const struct unit_file *file, json_t *ids, struct err *err)
{
    _cleanup_(freep) char *name =
        xasprintf("install-%d-%llu.service", getpid(), (unsigned long long)now_ms());
    _cleanup_(unit_file_freep) struct unit_file *probe = unit_file_new();
    enum xfleet_option kind;
    size_t missed;

    unit_file_add(probe, "Service", "ExecStart", "/bin/true");
    UNIT_OPTION_FOREACH (option, file, XFLEET_SECTION, NULL)
        if (xfleet_find(option->name, &kind) && kind == XFLEET_METADATA)
            unit_file_add(probe, option->section, option->name, option->value);
    return run_machines_choose(ctl, name, probe, ids, &missed, err);
}

static bool has_id(const json_t *machine, const char *wanted)
{
    return wanted[0] != '\0' && (str_has_prefix(ctl_api_text(machine, "id"), wanted) ||
                                 streq(ctl_api_text(machine, "hostname"), wanted));
}

/* Adds the script's arguments to each machine of the unit, as keys of the member "install". */
static int add_arguments(struct ctl *ctl, const struct unit_file *file, const struct requirements *unit,
                         const struct strlist *arguments, json_t *machines, struct err *err)
{
    _cleanup_(json_decrefp) json_t *matching = json_array();
    int r;

    if (arguments->count == 0)
        return 0;
    r = unit->metadata_count > 0 ? match_metadata(ctl, file, matching, err) : 0;
    if (r < 0 && r != -ENOENT)
        return r;
    JSON_FOREACH (machine, machines) {
        if ((unit->has_machine_id && !has_id(machine, unit->machine_id)) ||
            (unit->metadata_count > 0 && !ctl_api_contains(matching, json_object_get(machine, "id"))))
            continue;
        if (json_object_get(machine, "install") == NULL)
            json_object_set_new(machine, "install", json_object());
        for (size_t i = 0; i < arguments->count; i++)
            json_object_set_new(json_object_get(machine, "install"), arguments->items[i], json_true());
    }
    return 0;
}

static int add_unit(struct ctl *ctl, const struct task *task, const char *name, const struct unit_file *file,
                    json_t *machines, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *unit = requirements_new(file, name);
    _cleanup_(strlist_done) struct strlist arguments = {0};

    task->add_arguments(unit, &arguments);
    return add_arguments(ctl, file, unit, &arguments, machines, err);
}

static bool serves_tcp(const struct requirements *unit)
{
    return (unit->publish.served & 1u << PROXY_RULE_TCP) != 0 && !unit->job.ends;
}

/* Adds the ports of Publish=tcp:// to the entry hosts: those of the files, or of all units if the files have
 * a proxy, which may have come to further hosts. The files are stored already. */
static int add_entry_ports(struct ctl *ctl, const struct apply_files *files, json_t *machines,
                           struct err *err)
{
    _cleanup_(addon_needs_done) struct addon_needs needs = {0};
    _cleanup_(json_decrefp) json_t *units = NULL, *proxies = json_array();
    bool has_proxy = false;
    int r;

    for (size_t i = 0; i < files->count; i++) {
        _cleanup_(requirements_freep) struct requirements *unit =
            requirements_new(files->items[i].local->file, files->items[i].name);

        addon_needs_add_entry_ports(&needs, unit);
        has_proxy = has_proxy || serves_tcp(unit);
    }
    if (needs.entry_ports.count == 0 && !has_proxy)
        return 0;
    r = ctl_read_all(ctl, "units", "units", false, &units, err);
    JSON_FOREACH (stored, units) {
        _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(stored);
        _cleanup_(requirements_freep) struct requirements *unit =
            requirements_new(file, ctl_api_text(stored, "name"));

        if (has_proxy)
            addon_needs_add_entry_ports(&needs, unit);
        if (serves_tcp(unit))
            json_array_append(proxies, stored);
    }
    JSON_FOREACH (proxy, proxies) {
        _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(proxy);
        _cleanup_(requirements_freep) struct requirements *unit =
            requirements_new(file, ctl_api_text(proxy, "name"));

        r = r ?: add_arguments(ctl, file, unit, &needs.entry_ports, machines, err);
    }
    return r;
}

/* Runs the script at once on all machines that have these arguments, and takes the arguments from them. */
static int run_on_group(struct ctl *ctl, const struct task *task, json_t *machines, json_t *arguments)
{
    _cleanup_(strlist_done) struct strlist ids = {0}, command = {0};
    const char *argument, *hostname = "";
    json_t *value;

    JSON_FOREACH (machine, machines) {
        if (!json_equal(json_object_get(machine, "install"), arguments))
            continue;
        json_object_del(machine, "install");
        if (streq(ctl_api_text(machine, "state"), "ready") &&
            ctl_api_text(machine, "availability")[0] == '\0') {
            strlist_add(&ids, ctl_api_text(machine, "id"));
            hostname = ctl_api_text(machine, "hostname");
        } else {
            print_warning("skipping %s, which takes no jobs now: run \"fleetctl apply --install\" "
                          "when it is back",
                          ctl_api_text(machine, "hostname"));
        }
    }
    if (ids.count == 0)
        return CTL_EXIT_DONE;
    for (const char *const *word = task->command; *word != NULL; word++)
        strlist_add(&command, *word);
    /* With several machines, "run" begins each line with the host's name. */
    strlist_take(&command, ids.count == 1 ? xasprintf("%s: ", hostname) : xstrdup(""));
    json_object_foreach (arguments, argument, value)
        strlist_add(&command, argument);
    return addon_job_run(ctl, (struct run_options){.wait = true, .description = (char *)task->description},
                         &ids, &command);
}

static int run_task(struct ctl *ctl, const struct task *task, json_t *machines)
{
    JSON_FOREACH (machine, machines) {
        _cleanup_(json_decrefp) json_t *arguments = json_incref(json_object_get(machine, "install"));
        const int code = arguments != NULL ? run_on_group(ctl, task, machines, arguments) : CTL_EXIT_DONE;

        if (code == CTL_EXIT_INTERRUPTED)
            return code;
        if (code != CTL_EXIT_DONE)
            return ctl_error("%s: remove the cause above, and repeat the command", task->error);
    }
    return CTL_EXIT_DONE;
}

static int run_for_files(struct ctl *ctl, const struct task *task, const struct apply_files *files)
{
    _cleanup_(json_decrefp) json_t *machines = NULL;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", false, &machines, &err);

    for (size_t i = 0; i < files->count && r == 0; i++)
        r = add_unit(ctl, task, files->items[i].name, files->items[i].local->file, machines, &err);
    if (r == 0 && task == &ports)
        r = add_entry_ports(ctl, files, machines, &err);
    return r < 0 ? ctl_fail(&err, r, "%s", task->error) : run_task(ctl, task, machines);
}

int addon_install_files(struct ctl *ctl, const struct apply_files *files)
{
    return run_for_files(ctl, &programs, files);
}

int addon_open_ports(struct ctl *ctl, const struct apply_files *files)
{
    return run_for_files(ctl, &ports, files);
}

int addon_install_stored(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *machines = NULL, *units = NULL;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", false, &machines, &err)
                ?: ctl_read_all(ctl, "units", "units", false, &units, &err);

    JSON_FOREACH (unit, units) {
        _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(unit);

        if (r == 0 && unit_file_last(file, XFLEET_SECTION, "AddOn")[0] != '\0')
            r = add_unit(ctl, &programs, ctl_api_text(unit, "name"), file, machines, &err);
    }
    return r < 0 ? ctl_fail(&err, r, "%s", programs.error) : run_task(ctl, &programs, machines);
}
