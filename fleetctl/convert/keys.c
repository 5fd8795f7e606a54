/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/keys.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/times.h"
#include "fleetctl/convert/access.h"
#include "fleetctl/convert/data.h"
#include "fleetctl/convert/defaults.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/gpus.h"
#include "fleetctl/convert/image.h"
#include "fleetctl/convert/implied.h"
#include "fleetctl/convert/links.h"
#include "fleetctl/convert/mounts.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/process.h"
#include "fleetctl/convert/routes.h"

/* Time for a slow first start. Docker never kills an unhealthy container, so many files set no start_period.
 */
#define START_PERIOD_S 120u
#define INTERVAL_S     30u /* The default of Docker and Podman. */
#define START_MARGIN_S 90u
#define NUMBER_MAX     1e15

/* Podman's default capabilities, and two that reach no further. The star stands for "CAP_". */
#define HARMLESS_CAPABILITIES                                                                         \
    "*chown *dac_override *fowner *fsetid *kill *net_bind_service *setfcap *setgid *setpcap *setuid " \
    "*sys_chroot *audit_write *ipc_lock"
#define HARMLESS_NAMESPACES "private shareable none *:*" /* The last kind is left out. */
/* Options of NFS and tmpfs. "bind" would mount the device as a path, whatever the type. */
#define HARMLESS_DRIVER_OPTIONS                                                                              \
    "ro rw noexec nosuid nodev *atime sync async soft hard intr lock nolock tcp udp addr=* *vers=* proto=* " \
    "port=* timeo=* retrans=* ?size=* size=* uid=* gid=* mode=*"

/* ---- values: each function returns the text for one item; "" adds no line ---- */

static const char *as_switch(struct project *p, const struct node *node)
{
    return node_is_true(p, node) ? "true" : "";
}

static uint64_t seconds_of(struct project *p, const struct node *node, uint64_t otherwise)
{
    uint64_t ms = otherwise * 1000;

    if (node != NULL && duration_parse(node_text(p, node), &ms, NULL) < 0)
        project_fail(p, node->at, "%s must be a duration, such as 1m30s", node->key);
    return (ms + 999) / 1000;
}

static const char *as_seconds(struct project *p, const struct node *node)
{
    return project_text(p, "%" PRIu64, seconds_of(p, node, 0));
}

static const char *as_duration(struct project *p, const struct node *node)
{
    return seconds_of(p, node, 0) > 0 ? node->text : "";
}

static const char *as_bytes(struct project *p, const struct node *node)
{
    static const char *const suffixes[] = {"", "b", "B", "ib", "iB"};
    char *rest, unit[2] = "";
    const double number = strtod(node_text(p, node), &rest);

    rest += *rest == ' ';
    if (*rest != '\0' && strchr("kmgtKMGT", *rest) != NULL)
        unit[0] = (char)toupper((unsigned char)*rest++);
    if (!(number < NUMBER_MAX) || STR_INDEX(suffixes, rest) < 0)
        project_fail(p, node->at, "%s must be a size, such as 512m", node->key);
    return number > 0 ? project_text(p, "%.15g%s", number, unit) : "";
}

static const char *as_percent(struct project *p, const struct node *node)
{
    char *rest;
    const double percent = strtod(node_text(p, node), &rest) * 100;

    if (!(percent >= 0 && percent < NUMBER_MAX) || *rest != '\0')
        project_fail(p, node->at, "%s must be a number, such as 0.5", node->key);
    return percent > 0 ? project_text(p, "%.0f%%", percent < 1 ? 1 : percent) : "";
}

/* ---- keys with rules of their own ---- */

static void add_ulimit(struct draft *d, struct node *item)
{
    struct project *p = d->project;
    const char *value =
        item->text
            ?: project_text(p, "%s:%s", node_get_text(p, item, "soft"), node_get_text(p, item, "hard"));

    draft_add_text(d, item->at, "Ulimit", project_text(p, "%s=%s", item->key, value));
}

static void add_security_option(struct draft *d, struct node *item)
{
    char *text = project_keep(d->project, xstrdup(node_text(d->project, item))),
         *separator = strpbrk(text, ":=");

    if (separator != NULL)
        *separator = '=';
    if (streq(text, "no-new-privileges") || streq(text, "no-new-privileges=true"))
        draft_add_text(d, item->at, "NoNewPrivileges", "true");
    else if (str_has_prefix(text, "seccomp=") && !streq(text, "seccomp=unconfined"))
        draft_note(d, NOTE_BLOCKER, item->at,
                   "security_opt names a profile: copy it beside the unit, and add `SeccompProfile=`");
    else
        draft_add_word(d, item->at, "PodmanArgs", project_text(d->project, "--security-opt=%s", text));
}

static void add_network_mode(struct draft *d, struct node *item)
{
    const char *mode = node_text(d->project, item);
    const size_t first = name_set_count(&d->lines[IN_OWN]);

    d->has_other_network = streq(mode, "host") || streq(mode, "none");
    if (d->has_other_network)
        draft_add_text(d, item->at, "Network", mode);
    if (streq(mode, "host")) {
        draft_note(d, NOTE_WARNING, item->at, "network_mode " OPENS_MACHINE);
        access_mark(d, IN_OWN, first, item->at, "network_mode");
    }
    if (strchr(mode, ':') != NULL)
        draft_note(d, NOTE_BLOCKER, item->at,
                   "network_mode %s has no equivalent: put the containers into a .pod", mode);
}

/* Podman's default is as good as Docker's. Any other runtime gives a device or a sandbox. */
static void add_runtime(struct draft *d, struct node *item)
{
    if (!matches_any(node_text(d->project, item), "runc crun io.containerd.runc.v2"))
        draft_note(d, NOTE_BLOCKER, item->at,
                   "runtime has no equivalent: for a GPU, replace it with \"gpus: all\"; otherwise use "
                   "`GlobalArgs=--runtime=`, and choose the machines with `MachineMetadata=`");
}

static void add_namespace(struct draft *d, struct node *item)
{
    const char *mode = node_text(d->project, item);

    if (strchr(mode, ':') != NULL)
        draft_note(d, NOTE_BLOCKER, item->at, "%s %s has no equivalent: put the containers into a .pod",
                   item->key, mode);
    else
        draft_add_word(d, item->at, "PodmanArgs", project_text(d->project, "--%s=%s", item->key, mode));
}

static void add_tmpfs(struct draft *d, struct node *item)
{
    defaults_add_tmpfs(d, item->at, node_text(d->project, item));
}

/* Docker's own drivers only keep the output on the host, as the journal does. */
static void note_logging(struct draft *d)
{
    struct node *logging = node_get(d->project, d->node, "logging");
    const char *driver = node_get_text(d->project, logging, "driver");

    if (driver[0] != '\0' && !matches_any(driver, "json-file local journald"))
        draft_note(
            d, NOTE_OMISSION, logging->at,
            "logging has no equivalent: the output goes to the journal; read it with fleetctl journal");
    node_clear(logging);
}

enum restart_policy { RESTART_NEVER, RESTART_ON_FAILURE, RESTART_ALWAYS };

static enum restart_policy add_restart(struct draft *d, bool has_check)
{
    static const char *const policies[] = {"no",         "none",   "false",          "",
                                           "on-failure", "always", "unless-stopped", "any"};
    struct project *p = d->project;
    const struct node *simple = node_get(p, d->node, "restart"),
                      *node = node_get(p, d->node, "deploy.restart_policy.condition") ?: simple;
    const struct position at = (node ?: d->node)->at;
    /* After the loss of a host, a server may start while its database is away. It must try again. */
    const bool serves =
        !d->is_job && (node_child(d->node, "ports") != NULL || node_child(d->node, "expose") != NULL ||
                       name_map_count(&d->routes) > 0);
    const char *by_default =
        has_check || serves || (p->is_direct && d->is_server && d->keeps_data && !d->is_job) ? "on-failure"
                                                                                             : "no";
    char *attempts = project_keep(p, xstrdup(node != NULL ? node_text(p, node) : by_default));
    const int policy = STR_INDEX(policies, strsep(&attempts, ":")),
              on_failure = STR_INDEX(policies, "on-failure");

    if (policy < 0)
        project_fail(p, at, "restart must be no, always, on-failure or unless-stopped");
    if (attempts != NULL)
        draft_note(d, NOTE_WARNING, at,
                   "restart: the number of attempts has no equivalent: use StartLimitBurst= and "
                   "`StartLimitIntervalSec=`");
    /* A policy for daemons, as from an anchor, would repeat a failing run every few seconds. */
    if (policy < on_failure || (d->is_scheduled && policy != on_failure))
        return RESTART_NEVER;
    draft_add(d, at, IN_SERVICE, "Restart", policy == on_failure || d->is_job ? "on-failure" : "always");
    /* Docker never gives up. With this delay, systemd's start limit is not reached either. */
    if (node_get(p, d->node, "deploy.restart_policy.delay") == NULL)
        draft_add(d, at, IN_SERVICE, "RestartSec", "3");
    return policy == on_failure ? RESTART_ON_FAILURE : RESTART_ALWAYS;
}

/* Whether the service has finished if it exits with 0. One that has clients outside of its file, or a check
 * to pass, has then failed them. */
static bool may_finish(const struct draft *d, enum restart_policy policy, bool has_check)
{
    if (d->is_job || policy == RESTART_ALWAYS)
        return false;
    if (has_check || draft_fleet_key(d, "HealthCheck") != NULL ||
        draft_fleet_key(d, "ExecHealthCheck") != NULL)
        return false;
    if (name_map_count(&d->routes) > 0 || draft_fleet_key(d, "Publish") != NULL)
        return false;
    return node_step(node_child(d->node, "ports"), NULL) == NULL;
}

static void add_supervision(struct draft *d, bool has_check)
{
    struct project *p = d->project;
    const struct position at = d->node->at;
    const struct node *period = node_get(p, d->node, "healthcheck.start_period");
    const uint64_t start_s = seconds_of(p, period, START_PERIOD_S) +
                             seconds_of(p, node_get(p, d->node, "healthcheck.interval"), INTERVAL_S) +
                             START_MARGIN_S;
    const enum restart_policy policy = add_restart(d, has_check);

    if (may_finish(d, policy, has_check))
        draft_add(d, at, IN_SERVICE, "RemainAfterExit", "yes");
    if (policy != RESTART_NEVER && has_check) {
        if (period == NULL)
            draft_add_text(d, at, "HealthStartPeriod", project_text(p, "%us", START_PERIOD_S));
        draft_add_text(d, at, "HealthOnFailure", "kill");
    }
    if (has_check) {
        draft_add_text(d, at, "Notify", "healthy");
        draft_add(d, at, IN_SERVICE, "TimeoutStartSec", project_text(p, "%" PRIu64, start_s));
    }
    if (d->is_job) {
        draft_add(d, at, IN_SERVICE, "Type", "oneshot");
        draft_add(d, at, IN_FLEET, "RunOnce", "yes");
    }
}

/* ---- the tables ---- */

struct key {
    const char *path;
    const char *option;                                               /* Or a flag for PodmanArgs=. */
    const char *(*value)(struct project *p, const struct node *item); /* NULL: the item's text. */
    enum draft_section section;
    const char *separator; /* The items are names with values, and this joins them. */
    void (*add)(struct draft *d, struct node *item); /* Instead of all that. */
    /* For a key that can open the machine: the patterns of the values that do not. "": there is none. */
    const char *harmless;
};

static const struct key service_keys[] = {
    {"user", .option = "User"},
    {"group_add", .option = "GroupAdd"},
    {"working_dir", .option = "WorkingDir"},
    {"init", "RunInit", .value = as_switch},
    {"network_mode", .add = add_network_mode},
    {"runtime", .add = add_runtime},
    {"ports", .add = links_add_published},
    {"dns", .option = "DNS"},
    {"dns_opt", .option = "DNSOption"},
    {"dns_search", .option = "DNSSearch"},
    {"extra_hosts", "AddHost", .separator = ":"},
    {"volumes", .add = mounts_add_volume},
    {"configs", .add = mounts_add_config},
    {"secrets", .add = mounts_add_secret},
    {"tmpfs", .add = add_tmpfs},
    {"shm_size", "ShmSize", .value = as_bytes},
    {"read_only", "ReadOnly", .value = as_switch},
    {"devices", .option = "AddDevice", .harmless = ""},
    {"cap_add", .option = "AddCapability", .harmless = HARMLESS_CAPABILITIES},
    {"cap_drop", .option = "DropCapability"},
    {"security_opt", .add = add_security_option, .harmless = "no-new-privileges*"},
    {"userns_mode", .option = "UserNS", .harmless = "host private auto keep-id nomap"},
    {"sysctls", "Sysctl", .separator = "="},
    {"ulimits", .add = add_ulimit},
    {"pids_limit", .option = "PidsLimit"},
    {"deploy.resources.limits.pids", .option = "PidsLimit"},
    {"labels", "Label", .separator = "="},
    {"annotations", "Annotation", .separator = "=", .harmless = ""},
    {"stop_signal", .option = "StopSignal"},
    {"stop_grace_period", "StopTimeout", .value = as_seconds},
    {"privileged", "--privileged", .value = as_switch, .harmless = "false n no off"},
    {"tty", "--tty", .value = as_switch},
    {"stdin_open", "--interactive", .value = as_switch},
    {"platform", .option = "--platform"},
    {"cgroup", .option = "--cgroupns", .harmless = "private"},
    {"cpuset", .option = "--cpuset-cpus"},
    {"cpu_shares", .option = "--cpu-shares"},
    {"mac_address", .option = "--mac-address"},
    {"oom_score_adj", .option = "--oom-score-adj"},
    {"device_cgroup_rules", .option = "--device-cgroup-rule", .harmless = ""},
    {"ipc", .add = add_namespace, .harmless = HARMLESS_NAMESPACES},
    {"pid", .add = add_namespace, .harmless = HARMLESS_NAMESPACES},
    {"uts", .add = add_namespace, .harmless = HARMLESS_NAMESPACES},
    {"mem_limit", "MemoryMax", as_bytes, .section = IN_SERVICE},
    {"deploy.resources.limits.memory", "MemoryMax", as_bytes, .section = IN_SERVICE},
    {"cpus", "CPUQuota", as_percent, .section = IN_SERVICE},
    {"deploy.resources.limits.cpus", "CPUQuota", as_percent, .section = IN_SERVICE},
    {"deploy.restart_policy.delay", "RestartSec", as_seconds, .section = IN_SERVICE},
    {"mem_reservation", "ReserveMemory", as_bytes, .section = IN_FLEET},
    {"deploy.resources.reservations.memory", "ReserveMemory", as_bytes, .section = IN_FLEET},
    {"deploy.resources.reservations.cpus", "ReserveCPU", as_percent, .section = IN_FLEET},
};

static const struct key health_keys[] = {
    {"healthcheck.interval", "HealthInterval", .value = as_duration},
    {"healthcheck.timeout", "HealthTimeout", .value = as_duration},
    {"healthcheck.start_period", "HealthStartPeriod", .value = as_duration},
    {"healthcheck.retries", .option = "HealthRetries"},
};

static const struct key volume_keys[] = {
    {"driver_opts.type", .option = "Type", .harmless = "nfs nfs4 tmpfs"},
    {"driver_opts.device", .option = "Device", .harmless = "tmpfs :/* [a-z0-9[]*:/*"},
    {"driver_opts.o", .option = "Options", .harmless = HARMLESS_DRIVER_OPTIONS},
    {"labels", "Label", .separator = "="},
};

/* The first row with a matching pattern counts. Without a remedy, the key has no effect in Compose either, or
 * the result has its effect anyway. */
static const struct {
    const char *patterns;
    enum note_kind kind;
    const char *remedy;
} leftovers[] = {
    {"x-* *.x-* version name include extends ports.name ports.app_protocol volumes.consistency "
     "*.create_host_path "
     "secrets.*.external secrets.*.name configs.*.external configs.*.name",
     NOTE_OMISSION, NULL},
    {"attach", NOTE_COMMENT, "the output goes to the journal; read it with fleetctl journal"},
    {"pull_policy pull_refresh_after", NOTE_COMMENT, "update images with fleetctl apply --pull"},
    {"networks.*.ipv?_address", NOTE_COMMENT, "connect to the service by its name"},
    {"networks networks.*", NOTE_COMMENT, NULL}, /* links_read() notes the differences. */
    {"external_links", NOTE_BLOCKER, "announce the other service, and add `Needs=SERVICE:ALIAS`"},
    {"ports.mode deploy.endpoint_mode", NOTE_OMISSION,
     "a port is published on the unit's machine; for all machines, run a proxy with `Global=yes`"},
    {"depends_on.*.restart", NOTE_COMMENT, "run fleetctl restart after an update of that service"},
    {"healthcheck.start_interval", NOTE_COMMENT, "use HealthStartupCmd= and HealthStartupInterval="},
    {"deploy.placement", NOTE_OMISSION, "use `MachineMetadata=`, `MaxPer=` or `SpreadBy=`"},
    {"deploy.update_config deploy.rollback_config", NOTE_OMISSION,
     "use `UpdateParallel=`, `UpdateOrder=` and `UpdateOnFailure=`"},
    {"deploy.restart_policy.*", NOTE_OMISSION, "use StartLimitBurst= and `StartLimitIntervalSec=`"},
    {"label_file", NOTE_BLOCKER, "move its labels, which may have routes, into labels" AND_CONVERT_AGAIN},
    {"*.labels", NOTE_COMMENT, "use Label="},
    {"gpus.options deploy.resources.reservations.devices.options", NOTE_OMISSION,
     "the device's CDI file has its settings"},
    {"deploy.resources.reservations.*", NOTE_BLOCKER, "choose the machines with `MachineMetadata=`"},
    {"volumes_from", NOTE_BLOCKER, "name the volumes in both services" AND_CONVERT_AGAIN},
    {"volumes.volume.subpath driver_opts.*", NOTE_BLOCKER, "use Mount= or `PodmanArgs=`"},
    {"configs.uid configs.gid configs.mode", NOTE_OMISSION,
     "all users can read the file; for other rights, make it a secret"},
    {"post_start pre_stop", NOTE_BLOCKER, "run podman exec in ExecStartPost= or `ExecStop=`"},
    {"develop", NOTE_COMMENT, "run fleetctl apply after a change"},
    {"domainname", NOTE_OMISSION, "write the whole name in `HostName=`"},
    {"blkio_config cgroup_parent cpu_* mem_swappiness memswap_limit oom_kill_disable storage_opt",
     NOTE_OMISSION, "use the options of systemd.resource-control(5) in [Service]"},
    {"*", NOTE_BLOCKER,
     "check its spelling and indentation" FOR_UNIT_FILES(", or see podman-systemd.unit(5)")},
};

static void convert_item(struct draft *d, const struct key *key, const struct node *parent,
                         const struct node *item)
{
    struct project *p = d->project;
    const char *value = NULL, *text = key->separator != NULL ? node_pair(p, parent, item, &value)
                                                             : (key->value ?: node_text)(p, item);
    const bool is_assignment = key->separator != NULL && streq(key->separator, "=");

    if (value != NULL || is_assignment)
        text = project_text(p, "%s%s%s", text, key->separator, value ?: "");
    if (text[0] == '\0' || (streq(key->path, "labels") && routes_is_label(p, text)))
        return;
    if (matches_any(key->path, "dns extra_hosts"))
        defaults_read_text(d, item->at, key->path, value ?: text);
    if (!streq(passwords_mask(p, text), text))
        draft_note(d, is_assignment ? NOTE_OMISSION : NOTE_BLOCKER, item->at,
                   "an entry of %s is left out, because it has a password; pass that in a variable or a file",
                   key->path);
    else if (key->section != IN_OWN)
        draft_add(d, item->at, key->section, key->option, text);
    else if (key->option[0] == '-')
        draft_add_word(d, item->at, "PodmanArgs", project_text(p, "%s=%s", key->option, text));
    else
        (is_assignment ? draft_add_word : draft_add_text)(d, item->at, key->option, text);
}

static void convert_keys(struct draft *d, const struct key *keys, size_t count)
{
    for (const struct key *key = keys; key < keys + count; key++) {
        struct node *node = node_get(d->project, d->node, key->path);

        if (node != NULL && node->kind == NODE_MAP && key->separator == NULL && key->add != add_ulimit)
            project_fail(d->project, node->at, "%s cannot be a mapping", key->path);
        NODE_FOREACH (item, node) {
            const size_t first = name_set_count(&d->lines[IN_OWN]);
            const bool opens_machine =
                key->harmless != NULL &&
                (key->separator != NULL || !is_harmless(item->text ?: "", key->harmless));

            if (d->project->error != NULL)
                return;
            if (opens_machine)
                draft_note(d, NOTE_WARNING, item->at, "%s " OPENS_MACHINE, key->path);
            if (key->add != NULL)
                key->add(d, item);
            else
                convert_item(d, key, node, item);
            if (opens_machine)
                access_mark(d, IN_OWN, first, item->at, key->path);
        }
    }
}

void keys_convert_service(struct draft *d)
{
    const char *image = image_add(d);
    bool has_check;

    process_add_command(d, image);
    process_add_environment(d);
    note_logging(d);
    convert_keys(d, service_keys, ARRAY_SIZE(service_keys));
    gpus_add(d);
    has_check = process_add_health_command(d);
    convert_keys(d, health_keys, ARRAY_SIZE(health_keys));
    add_supervision(d, has_check && !d->is_job);
    implied_add(d, image);
    data_note_written_files(d);
    data_note_memory(d);
    defaults_add(d);
}

void keys_convert_volume(struct draft *d)
{
    struct project *p = d->project;
    struct node *external = node_get(p, d->node, "external"), *driver = node_get(p, d->node, "driver");
    const char *name = node_get_text(p, d->node, "name"), *default_name = "", *source = NULL;

    d->is_external = external != NULL && (external->kind == NODE_MAP || node_is_true(p, external));
    if (d->is_external && name[0] == '\0')
        name = external->kind == NODE_MAP ? node_get_text(p, external, "name") : d->node->key;
    if (d->node != NULL) {
        default_name = project_text(p, "%s_%s", p->docker_name, d->node->key);
        d->docker_name = name[0] != '\0' ? name : default_name;
    }
    if (d->node != NULL && node_get(p, d->node, "driver_opts") == NULL) {
        source = docker_named_volume(p, d->docker_name);
        data_import(d, d->node->key, source);
    }
    if (source != NULL)
        data_check_sharers(d, &(struct mount){.at = d->node->at, .source = d->node->key}, source);
    if (d->node != NULL && name[0] != '\0' &&
        !(p->is_direct && streq(name, project_text(p, "systemd-%s", d->name)))) {
        /* The import refuses a volume that has files on the machine. */
        const bool is_own =
            source != NULL && docker_has_mount(d->peer, project_real_path(p, source) ?: source);

        draft_add_text(d, d->node->at, "VolumeName", project_prefixed(p, name));
        if (!streq(name, default_name) && p->preview == NULL)
            draft_note(d, is_own ? NOTE_COMMENT : NOTE_WARNING, d->node->at,
                       "the volume name %s gives the container the data of any application with such a "
                       "volume: keep `VolumeName=` only if that is meant",
                       name);
    }
    if (driver != NULL && !streq(node_text(p, driver), "local"))
        draft_note(d, NOTE_BLOCKER, driver->at,
                   "driver names a plugin of Docker: install one for Podman, and add `Driver=`");
    convert_keys(d, volume_keys, ARRAY_SIZE(volume_keys));
}

/* "did you mean KEY?" for a misspelled key of a service; NULL: none is similar. */
static const char *suggest_key(struct project *p, const char *name)
{
    _cleanup_(strlist_done) struct strlist known = {0};

    strlist_add_split(&known,
                      "build command container_name depends_on deploy entrypoint env_file environment expose "
                      "healthcheck hostname image links logging networks profiles restart",
                      ' ');
    for (size_t i = 0; i < ARRAY_SIZE(service_keys); i++)
        strlist_add(&known, service_keys[i].path);
    for (size_t i = 0; i < known.count; i++)
        if (str_distance(name, known.items[i]) <= 1 && !strlist_has(&known, name))
            return project_text(p, "did you mean %s?", known.items[i]);
    return NULL;
}

void keys_note_unused(struct draft *d, const struct node *node, const char *path)
{
    for (const struct node *child = node != NULL ? node->first : NULL; child != NULL; child = child->next) {
        _cleanup_(freep) char *name = xasprintf("%s%.100s", path, child->key),
                              *below = xasprintf("%s.", name);
        size_t row = 0;

        if (node->kind == NODE_LIST || child->is_used) {
            keys_note_unused(d, child, node->kind == NODE_LIST ? path : below);
            continue;
        }
        while (!matches_any(name, leftovers[row].patterns))
            row++;
        if (leftovers[row].remedy != NULL)
            draft_note(d, leftovers[row].kind, child->at, "%s has no equivalent: %s", name,
                       suggest_key(d->project, name) ?: project_spell(d->project, leftovers[row].remedy));
    }
}
