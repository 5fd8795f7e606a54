/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/warnings.h"

#include <fnmatch.h>
#include <limits.h>

#include "base/alloc.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/options.h"
#include "units/quadlet/ports.h"
#include "units/quadlet/reach.h"
#include "units/quadlet/rules.h"
#include "units/quadlet/shipped_mounts.h"
#include "units/systemd_option.h"
#include "units/text.h"

struct finder {
    const struct unit_file *file;
    const struct requirements *requirements;
    const struct unit_option *option; /* The one that is being checked. */
    bool has_said_home;
    struct unit_warnings *warnings;
};

/* Takes 'what'. 'suggestion' is static, and may have the marks of notation.h. */
static void warn(const struct finder *f, char *what, const char *suggestion)
{
    unit_warnings_add(f->warnings, f->option->line, what, notation_text(f->file->notation, suggestion));
}

bool quadlet_owns_option(const struct unit_file *file, const struct unit_option *option)
{
    const bool is_section = streq(option->section, "Container") || streq(option->section, "Pod") ||
                            streq(option->section, "Quadlet");

    return is_section && quadlet_stored_name(file) != NULL;
}

/* ---- names ---- */

#define QUADLET_KEYS_VERSION "5.4" /* The Podman of Debian 13. */

/* The options of [Container] and [Pod] (podman-systemd.unit(5)) that this version knows, and newer ones. */
#define BOTH                                                                                              \
    "AddHost ContainersConfModule DNS DNSOption DNSSearch GIDMap GlobalArgs IP IP6 Network NetworkAlias " \
    "PodmanArgs PublishPort RemapGid RemapUid RemapUidSize RemapUsers ServiceName ShmSize SubGIDMap "     \
    "SubUIDMap UIDMap UserNS Volume "

static const struct {
    const char *known, *newer;
} keys[] = {
    [QUADLET_CONTAINER] =
        {BOTH "AddCapability AddDevice Annotation AutoUpdate CgroupsMode ContainerName DropCapability "
              "Entrypoint Environment EnvironmentFile EnvironmentHost Exec ExposeHostPort Group GroupAdd "
              "HealthCmd HealthInterval HealthLogDestination HealthMaxLogCount HealthMaxLogSize "
              "HealthOnFailure HealthRetries HealthStartPeriod HealthStartupCmd HealthStartupInterval "
              "HealthStartupRetries HealthStartupSuccess HealthStartupTimeout HealthTimeout HostName Image "
              "Label LogDriver LogOpt Mask Mount NoNewPrivileges Notify PidsLimit Pod Pull ReadOnly "
              "ReadOnlyTmpfs Rootfs RunInit SeccompProfile Secret SecurityLabelDisable SecurityLabelFileType "
              "SecurityLabelLevel SecurityLabelNested SecurityLabelType StartWithPod StopSignal StopTimeout "
              "Sysctl Timezone Tmpfs Ulimit Unmask User VolatileTmp WorkingDir",
         "AppArmor HttpProxy ImageVolume Memory ReloadCmd ReloadSignal Retry RetryDelay"},
    [QUADLET_POD] = {BOTH "PodName", "ExitPolicy HostName Label StopTimeout"},
};

static char *suggest_key(enum quadlet_kind kind, const char *name)
{
    _cleanup_(freep) char *similar = NULL;
    const char *section = systemd_option_home("any.service", name);
    enum xfleet_option ours;
    unsigned least = UINT_MAX;

    if (xfleet_find(name, &ours))
        return xstrdup("it belongs in [" XFLEET_SECTION "]");
    if (section != NULL)
        return xasprintf("it belongs in [%s]", section);
    text_find_nearer(keys[kind].known, name, &least, &similar);
    return similar != NULL ? xasprintf("did you mean %s=?", similar) : xstrdup("see podman-systemd.unit(5)");
}

static void check_key(const struct finder *f)
{
    const enum quadlet_kind kind = f->requirements->quadlet->kind;
    const char *name = f->option->name;

    if (text_has_word(keys[kind].known, name))
        return;
    if (!text_has_word(keys[kind].newer, name))
        unit_warnings_add(
            f->warnings, f->option->line,
            xasprintf("Podman refuses the file: [%s] has no option %s=", f->option->section, name),
            suggest_key(kind, name));
    else
        warn(
            f,
            xasprintf("%s= needs a newer Podman than " QUADLET_KEYS_VERSION ", which refuses the file", name),
            streq(name, "Memory")
                ? "write MemoryMax= in [Service]"
                : "use PodmanArgs=, or choose machines with MachineMetadata=podman~=PATTERN");
}

/* ---- single options ---- */

static void check_image(const struct finder *f, const char *value)
{
    const struct quadlet *quadlet = f->requirements->quadlet;
    const size_t host_size = strcspn(value, "/");
    const bool names_registry = value[host_size] == '/' && strcspn(value, ".:") < host_size;

    if (quadlet->image_kind == QUADLET_IMAGE_VARYING)
        warn(f,
             notation_format(f->file->notation,
                             "`Image=%s` has a specifier or variable, so machines may run different images",
                             value),
             "write the whole name, and the cluster keeps one digest");
    else if (quadlet->image_kind == QUADLET_IMAGE_LOCAL && f->requirements->prepare.commands.count == 0)
        warn(f,
             notation_format(f->file->notation, "`Image=%s` is not pulled, so each machine must have it",
                             value),
             "push it to a registry, or ship it by `Image=oci-archive:./FILE`");
    else if (quadlet_pulls(quadlet) && !names_registry)
        warn(f,
             notation_format(f->file->notation,
                             "`Image=%s` names no registry, so each host's registries.conf decides", value),
             value[host_size] == '/' ? "write docker.io/ before it for Docker Hub"
                                     : "write docker.io/library/ before it for Docker Hub");
}

static void check_auto_update(const struct finder *f, const char *value)
{
    if (!streq(value, "registry"))
        warn(f, xasprintf("AutoUpdate=%.40s is ignored", value),
             "write AutoUpdate=registry for the add-on updates, or run fleetctl apply --pull");
    else if (!quadlet_has_tag(f->requirements->quadlet))
        warn(
            f,
            xstrdup("AutoUpdate= is ignored, because the add-on updates can only follow a tag in a registry"),
            "write Image=REGISTRY/NAME:TAG, or remove the line");
    else
        warn(f, xstrdup("AutoUpdate= is ignored unless the cluster has the add-on updates"),
             "if it does not, run fleetctl add --now updates");
}

static void check_pull(const struct finder *f, const char *value)
{
    if (quadlet_has_tag(f->requirements->quadlet) && (streq(value, "always") || streq(value, "newer")))
        warn(f, xasprintf("Pull=%s is ignored, because all replicas run one digest", value),
             "run fleetctl apply --pull");
}

static void check_health(const struct finder *f, const char *value)
{
    _cleanup_(freep) char *notify = quadlet_last(f->file, "Container", "Notify"),
                          *action = quadlet_last(f->file, "Container", "HealthOnFailure"), *lines = NULL;
    const char *restart = unit_file_last(f->file, "Service", "Restart");
    _cleanup_(strlist_done) struct strlist missing = {0};
    const bool gates = streq(notify, "healthy") || xfleet_is_true(notify);

    if (streq(value, "none") || f->requirements->job.ends)
        return;
    if (!gates)
        strlist_add(&missing, "Notify=healthy");
    if (action[0] == '\0' || streq(action, "none"))
        strlist_add(&missing, "HealthOnFailure=kill");
    if (streq(action, "stop") && !streq(restart, "always")) /* The program may exit with 0 on SIGTERM. */
        strlist_add(&missing, "Restart=always (in [Service]), or write HealthOnFailure=kill");
    else if (restart[0] == '\0' || streq(restart, "no"))
        strlist_add(&missing, "Restart=on-failure (in [Service])");
    if (missing.count == 0)
        return;
    lines = strlist_join(&missing, " and ");
    unit_warnings_add(f->warnings, f->option->line,
                      xstrdup(gates ? "a container that fails its HealthCmd= is not restarted"
                                    : "rollouts and clients do not wait for HealthCmd="),
                      xasprintf("add %s", lines));
}

/* Whether systemd creates the directory before it starts the container. */
static bool is_made_by_systemd(const struct unit_file *file, const char *source)
{
    static const struct {
        const char *option, *specifier, *root;
    } rows[] = {{"StateDirectory", "%S/", "/var/lib/"},
                {"CacheDirectory", "%C/", "/var/cache/"},
                {"LogsDirectory", "%L/", "/var/log/"},
                {"RuntimeDirectory", "%t/", "/run/"},
                {"ConfigurationDirectory", "%E/", "/etc/"}};
    _cleanup_(freep) char *path = xasprintf("%s%s", source, str_has_suffix(source, "/") ? "" : "/");

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist lines = {0}, names = {0};

        quadlet_list(file, "Service", rows[i].option, &lines);
        for (size_t j = 0; j < lines.count; j++)
            xfleet_split_words(lines.items[j], &names);
        for (size_t j = 0; j < names.count; j++) {
            _cleanup_(freep) char *made =
                xasprintf("%s%.*s/", path[0] == '%' ? rows[i].specifier : rows[i].root,
                          (int)strcspn(names.items[j], ":"), names.items[j]);

            if (str_has_prefix(made, path))
                return true;
        }
    }
    return false;
}

/* Whether the file itself ties the unit to one machine, whose directories its author can prepare. */
static bool has_own_machine(const struct unit_file *file)
{
    _cleanup_(freep) char *sticky = quadlet_last(file, XFLEET_SECTION, "Sticky");

    return unit_file_get(file, XFLEET_SECTION, "MachineID") != NULL || xfleet_is_true(sticky) ||
           strchr(sticky, '/') != NULL;
}

static void check_mount(const struct finder *f, const char *value)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read(f->option->name, value);

    if (streq(mount.source, "/run/fleet.sock") || streq(mount.source, "/run/fleet") ||
        str_has_prefix(mount.source, "/run/fleet/") || str_has_prefix(mount.source, "%t/fleet.sock"))
        warn(f,
             xasprintf("%s lets root of the container control the cluster, or read its credentials",
                       mount.source),
             "give it a client certificate with the role that it needs (fleetctl client-cert)");
    else if (!mount.is_volume && quadlet_mount_has_state(&mount) && !has_own_machine(f->file) &&
             !is_made_by_systemd(f->file, mount.source) && !str_has_prefix(mount.source, "%h"))
        warn(f, xasprintf("the container does not start on a machine without the directory %s", mount.source),
             "use a named volume, or StateDirectory=NAME in [Service] with Volume=%S/NAME:PATH");
}

/* Whether the file, systemd or fleet may give the variable to the service that runs Podman. */
static bool may_be_set(const struct unit_file *file, const char *name)
{
    static const char *const given[] = {"PORT*",     "FLEET_*",  "*_SERVICE_*", "*_DIRECTORY",   "MONITOR_*",
                                        "TRIGGER_*", "LISTEN_*", "*SYSTEMD_*",  "INVOCATION_ID", "PATH",
                                        "HOME",      "USER",     "LANG"};
    _cleanup_(freep) char *assignment = xasprintf("%s=", name);

    for (size_t i = 0; i < ARRAY_SIZE(given); i++)
        if (fnmatch(given[i], name, 0) == 0)
            return true;
    UNIT_OPTION_FOREACH (option, file, "Service", NULL)
        if (streq(option->name, "EnvironmentFile") || streq(option->name, "PassEnvironment") ||
            (streq(option->name, "Environment") && strstr(option->value, assignment) != NULL))
            return true;
    return false;
}

/* Files that come from Compose have such lines, often for a password. */
static void check_environment(const struct finder *f, const char *value)
{
    const char *use = strstr(value, "${");
    _cleanup_(freep) char *name = NULL;

    if (use == NULL || use == value || use[-1] == '$')
        return;
    name = xstrndup(use + 2, strcspn(use + 2, ":}"));
    if (!may_be_set(f->file, name))
        warn(f, xasprintf("${%s} is not set, so the container gets no value for it", name),
             "write the value, set it in [Service], or use Secret=NAME,type=env,target=VARIABLE");
}

static void check_environment_file(const struct finder *f, const char *value)
{
    if (str_has_prefix(value, "%d/"))
        warn(f, xasprintf("podman inspect shows the values of EnvironmentFile=%s", value),
             "write Secret=NAME,type=env,target=VARIABLE");
}

static void check_port(const struct finder *f, const char *value)
{
    struct quadlet_port port;

    if (!quadlet_port_read(value, &port))
        return;
    if (port.last - port.first >= QUADLET_PORTS_MAX)
        warn(f,
             notation_format(f->file->notation,
                             "placement considers only the first %u ports of `PublishPort=%s`",
                             QUADLET_PORTS_MAX, value),
             "keep other users of these ports away with `Conflicts=`");
    for (size_t i = 0;
         i < f->requirements->service.port_count && port.is_loopback && !f->requirements->service.dynamic;
         i++)
        if (f->requirements->service.ports[i].port == port.first)
            warn(f,
                 notation_format(f->file->notation,
                                 "other machines cannot reach the announced port of `PublishPort=%s`", value),
                 "remove the loopback address");
}

static void check_address(const struct finder *f, const char *value)
{
    if (unit_name_is_template(f->requirements->quadlet->file_name) && !unit_name_text_varies(value))
        warn(f, xasprintf("instances on one machine cannot all have %s=%s", f->option->name, value),
             "remove the line, or add `MaxPer=machine=1`" FOR_UNIT_FILES(" to [X-Fleet]"));
}

/* ---- the file ---- */

static void check_values(const struct finder *f)
{
    static const struct {
        const char *name;
        void (*check)(const struct finder *f, const char *value);
        bool is_list;
    } checks[] = {
        {"AutoUpdate", check_auto_update, false},
        {"Environment", check_environment, true},
        {"EnvironmentFile", check_environment_file, true},
        {"HealthCmd", check_health, false},
        {"IP", check_address, false},
        {"IP6", check_address, false},
        {"Image", check_image, false},
        {"Mount", check_mount, true},
        {"PublishPort", check_port, true},
        {"Pull", check_pull, false},
        {"Volume", check_mount, true},
    };
    _cleanup_(strlist_done) struct strlist values = {0};
    const struct unit_option *option = f->option;

    quadlet_split(option, &values);
    for (size_t i = 0; i < ARRAY_SIZE(checks); i++) {
        if (!streq(checks[i].name, option->name) ||
            (!checks[i].is_list && option->value != unit_file_last(f->file, option->section, option->name)))
            continue;
        for (size_t j = 0; j < values.count; j++)
            checks[i].check(f, values.items[j]);
    }
}

/* Files for rootless Podman have it in many lines, so it is said once. */
static void check_home(struct finder *f)
{
    if (f->has_said_home || strstr(f->option->value, "%h/") == NULL)
        return;
    f->has_said_home = true;
    warn(f,
         xstrdup("%h is /root, because fleet runs containers with the system's Podman, and files there must "
                 "be on each machine"),
         "use named volumes for data, and relative paths for files beside the unit");
}

static void on_corrected(const struct unit_option *option, const char *line, void *warnings)
{
    unit_warnings_add(warnings, option->line,
                      xasprintf("%s= would let the container change the unit's files or their owner, so "
                                "fleet runs it as %s=%.300s",
                                option->name, option->name, line),
                      xstrdup("write that instead: every user can read these files, and data belongs in a "
                              "named volume"));
}

void quadlet_warnings_find(const struct unit_file *file, struct unit_warnings *ret)
{
    _cleanup_(requirements_freep) struct requirements *r =
        quadlet_stored_name(file) != NULL ? requirements_new(file, NULL) : NULL;
    struct finder f = {.file = file, .requirements = r, .warnings = ret};

    for (size_t i = 0; r != NULL && r->quadlet != NULL && i < file->count; i++) {
        f.option = &file->options[i];
        check_home(&f);
        if (!streq(f.option->section, quadlet_section(r->quadlet->kind)))
            continue;
        check_key(&f);
        check_values(&f);
    }
    if (r != NULL)
        shipped_mounts_correct(file, &(struct strlist){0}, on_corrected, ret);
    if (r != NULL && r->released_by.count > 0)
        quadlet_reach_warn(file, QUADLET_CONTAINER, ret);
}
