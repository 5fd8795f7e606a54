/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/check_host/facts.h"

#include <errno.h>
#include <ifaddrs.h>
#include <libgen.h>
#include <linux/magic.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <sys/xattr.h>

#include "base/alloc.h"
#include "base/hostname.h"
#include "base/podman_generator.h"
#include "base/times.h"
#include "dns/client/lookup.h"
#include "fleetctl/program.h"
#include "protocol/container_trial.h"
#include "protocol/port_check.h"

#define TOOL_MS      20000u
#define FILE_MAX     16384u
#define SYSTEM_PATH  "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define MACHINE_ID   "/etc/machine-id"
#define PODMAN_ALIVE "/run/libpod/alive" /* Podman has been used since the boot. */
#define CLOCK_OFF_US 16000000            /* The kernel's estimate of its error if nothing sets the clock. */

#define ASK(ret, ...) ask_tool((const char *const[]){__VA_ARGS__, NULL}, ret)

static void ask_tool(const char *const *argv, struct tool_output *ret)
{
    _cleanup_(freep) char *path = xasprintf("PATH=%s", getenv("PATH"));
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};
    const int r = program_run(argv, (const char *const[]){path, "LC_ALL=C", NULL}, TOOL_MS, &output, &errors);
    const char *why = r < 0 ? strerror(-r) : errors.size > 0 ? errors.text : "it has failed";

    *ret = (struct tool_output){.is_missing = r == -ENOENT};
    if (r != 0) {
        ret->error = xasprintf("%s: %.*s", argv[0], (int)strcspn(why, "\n"), why);
        return;
    }
    if (output.size > 0 && output.text[output.size - 1] == '\n')
        output.text[--output.size] = '\0';
    ret->text = strbuf_take(&output);
}

static void tool_output_done(struct tool_output *output)
{
    free(output->text);
    free(output->error);
}

/* Without the last newline. NULL: the file cannot be read. The caller owns the text. */
static char *read_file(const char *path)
{
    _cleanup_(fclosep) FILE *file = fopen(path, "re");
    char text[FILE_MAX];
    const size_t size = file != NULL ? fread(text, 1, sizeof text, file) : 0;

    return file != NULL ? xstrndup(text, size - (size > 0 && text[size - 1] == '\n')) : NULL;
}

static bool is_volatile(const char *path)
{
    struct statfs disk;

    return statfs(path, &disk) == 0 && (disk.f_type == TMPFS_MAGIC || disk.f_type == RAMFS_MAGIC);
}

static void gather_system(struct host_facts *facts)
{
    _cleanup_(tool_output_done) struct tool_output podman = {0}, rsync = {0};
    struct timex clock = {0};

    facts->is_root = geteuid() == 0;
    facts->runs_systemd = access("/run/systemd/system", F_OK) == 0;
    ASK(&facts->systemd, "systemctl", "show", "--property=Version", "--value");
    ASK(&facts->quadlet, podman_generator_find(), "-version");
    ASK(&podman, "podman", "--version");
    facts->has_podman = !podman.is_missing;
    ASK(&rsync, "rsync", "--version");
    facts->has_rsync = !rsync.is_missing;
    facts->controllers = read_file("/sys/fs/cgroup/cgroup.controllers");
    facts->machine_id = read_file(MACHINE_ID);
    facts->is_id_volatile = is_volatile(MACHINE_ID);
    facts->is_clock_synchronized = adjtimex(&clock) >= 0 && clock.maxerror < CLOCK_OFF_US;
    gethostname(facts->hostname, sizeof facts->hostname - 1);
}

/* ---- fleetd ---- */

static void gather_status(struct ctl *ctl, struct host_facts *facts)
{
    struct err err = {0};
    const int r = ctl_api_call(ctl->api, "GET", "status", NULL, 0, &facts->status, &err);

    if (r < 0) {
        facts->status_error = xstrdup(err_text(&err, r));
    } else if (facts->machine_id == NULL ||
               strcasecmp(ctl_api_text(facts->status, "machineID"), facts->machine_id) != 0) {
        facts->status_error =
            xasprintf("the fleetd at %s has another machine ID than this host", ctl_api_where(ctl->api));
        json_decref(TAKE_PTR(facts->status));
    }
}

static void gather_config(struct host_facts *facts)
{
    _cleanup_(tool_output_done) struct tool_output shown = {0};

    facts->config = json_incref(json_object_get(facts->status, "config"));
    if (facts->config != NULL)
        return;
    ASK(&shown, "fleetd", "--show-host");
    facts->config = shown.text != NULL ? json_loads(shown.text, 0, NULL) : NULL;
    if (facts->config == NULL)
        facts->config_error =
            shown.error != NULL ? TAKE_PTR(shown.error) : xstrdup("fleetd: no valid output");
}

/* Behind NAT, no interface has the address. */
static void gather_interface(struct host_facts *facts)
{
    const char *wanted = ctl_api_text(facts->config, "publicIP");
    struct ifaddrs *all;
    char ip[sizeof facts->ip];

    if (getifaddrs(&all) < 0)
        return;
    for (const struct ifaddrs *a = all; a != NULL; a = a->ifa_next)
        if (a->ifa_addr != NULL &&
            getnameinfo(a->ifa_addr, sizeof(struct sockaddr_in6), ip, sizeof ip, NULL, 0, NI_NUMERICHOST) ==
                0 &&
            streq(ip, wanted)) {
            memcpy(facts->ip, ip, sizeof ip);
            snprintf(facts->interface, sizeof facts->interface, "%.*s", (int)strcspn(a->ifa_name, ":"),
                     a->ifa_name);
        }
    freeifaddrs(all);
}

static bool lacks_program_label(const char *path)
{
    _cleanup_(freep) char *enforces = read_file("/sys/fs/selinux/enforce");
    char label[256] = "";

    return enforces != NULL && streq(enforces, "1") &&
           getxattr(path, "security.selinux", label, sizeof label - 1) > 0 && strstr(label, ":bin_t") == NULL;
}

static void gather_disk(const char *path, struct disk_facts *ret)
{
    _cleanup_(freep) char *copy = xstrdup(path);
    char *existing = copy;
    struct statvfs disk;

    *ret = (struct disk_facts){.path = path};
    if (path[0] != '/')
        return;
    while (statvfs(existing, &disk) < 0) {
        if (errno != ENOENT || streq(existing, "/"))
            return;
        existing = dirname(existing);
    }
    ret->is_known = true;
    ret->is_read_only = (disk.f_flag & ST_RDONLY) != 0;
    ret->is_noexec = (disk.f_flag & ST_NOEXEC) != 0;
    ret->is_volatile = is_volatile(existing);
    ret->lacks_inodes = disk.f_files > 0 && disk.f_favail == 0;
    ret->lacks_program_label = lacks_program_label(path);
    ret->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    ret->all_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
}

/* The other machine reads its clock at some moment of the request. */
static void gather_ports(struct ctl *ctl, struct host_facts *facts)
{
    _cleanup_(freep) char *path = xasprintf("port-checks/%s", ctl_api_text(facts->status, "machineID"));
    const int64_t begin_ms = (int64_t)wall_ms();
    struct err err = {0};
    const int r = ctl_api_call(ctl->api, "GET", path, NULL, PORT_CHECK_REPLY_MS, &facts->ports, &err);
    const int64_t end_ms = (int64_t)wall_ms(), theirs_ms = ctl_api_number(facts->ports, "time");

    if (r < 0)
        facts->ports_error =
            xstrdup(r == -ENOENT ? "the leader is older than fleet 2.11" : err_text(&err, r));
    else if (theirs_ms > 0)
        facts->ahead_ms = theirs_ms < begin_ms ? begin_ms - theirs_ms
                          : theirs_ms > end_ms ? end_ms - theirs_ms
                                               : 0;
}

static void gather_names(struct host_facts *facts)
{
    _cleanup_(tool_output_done) struct tool_output found = {0};
    _cleanup_(freep) struct lookup_address *addresses = NULL;
    _cleanup_(freep) char *own = hostname_machine_name(ctl_api_text(facts->status, "hostname"));
    struct names_conf conf;
    size_t count;
    int r;

    if (own == NULL)
        return;
    names_conf_read(NAMES_CONF, &conf);
    facts->name = xasprintf("%s.%s", own, conf.domain);
    r = lookup_addresses(&conf, facts->name, AF_UNSPEC, &addresses, &count);
    if (r < 0) {
        facts->names = r == -ECONNREFUSED ? NAMES_NO_SERVER : NAMES_NO_ANSWER;
        return;
    }
    ASK(&found, "getent", "ahosts", facts->name);
    facts->names = found.is_missing     ? NAMES_UNASKED
                   : found.text != NULL ? NAMES_RESOLVED
                                        : NAMES_ONLY_AT_SERVER;
}

static void gather_namesake(struct ctl *ctl, struct host_facts *facts)
{
    _cleanup_(json_decrefp) json_t *members = NULL;

    if (ctl_api_call(ctl->api, "GET", "members", NULL, PORT_CHECK_REPLY_MS, &members, &(struct err){0}) < 0)
        return;
    JSON_FOREACH (member, json_object_get(members, "members"))
        if (facts->namesake == NULL &&
            !streq(ctl_api_text(member, "machineID"), ctl_api_text(facts->status, "machineID")) &&
            hostname_shares_machine_name(ctl_api_text(member, "hostname"), facts->hostname))
            facts->namesake = xstrdup(ctl_api_text(member, "hostname"));
}

/* ---- the firewall ---- */

static void gather_trial(struct host_facts *facts)
{
    const bool runs_containers = facts->has_podman && facts->quadlet.text != NULL;

    if (runs_containers && facts->is_root && getenv(CONTAINER_TRIAL_OFF) == NULL)
        facts->trial = container_trial_run();
}

/* The first use of Podman would create its storage. */
static void gather_containers(struct host_facts *facts)
{
    _cleanup_(tool_output_done) struct tool_output listed = {0}, networks = {0};

    if (!facts->is_root || access(PODMAN_ALIVE, F_OK) < 0)
        return;
    ASK(&listed, "podman", "ps", "--format=json");
    facts->containers = listed.text != NULL ? json_loads(listed.text, 0, NULL) : NULL;
    if (json_array_size(facts->containers) > 0)
        ASK(&networks, "podman", "network", "ls", "--format=json");
    facts->networks = networks.text != NULL ? json_loads(networks.text, 0, NULL) : NULL;
}

static void gather_firewall(struct host_facts *facts)
{
    _cleanup_(tool_output_done) struct tool_output ufw = {0};
    _cleanup_(freep) char *defaults = read_file("/etc/default/ufw"),
                          *legacy = read_file("/proc/net/ip_tables_names"),
                          *loose = read_file("/proc/sys/net/netfilter/nf_conntrack_tcp_loose"),
                          *forwards = read_file("/proc/sys/net/ipv4/ip_forward");
    struct firewall *firewall = &facts->firewall;

    ASK(&facts->nft, "nft", "--json", "list", "ruleset");
    ASK(&ufw, "ufw", "status", "verbose");
    facts->is_forwarding_off = forwards != NULL && forwards[0] == '0';
    facts->tracks_strictly = loose != NULL && streq(loose, "0");
    firewall->ruleset = facts->nft.text != NULL ? json_loads(facts->nft.text, 0, NULL) : NULL;
    firewall->is_known = firewall->ruleset != NULL && (ufw.is_missing || ufw.text != NULL);
    firewall->has_legacy = legacy != NULL && strstr(legacy, "filter") != NULL;
    firewall->ufw_forwards =
        defaults != NULL && strstr(defaults, "\nDEFAULT_FORWARD_POLICY=\"ACCEPT\"") != NULL;
    if (ufw.text != NULL && strstr(ufw.text, "Status: active") != NULL)
        firewall->ufw = TAKE_PTR(ufw.text);
}

/* The $PATH of a user often lacks the directories of system programs. */
static void extend_path(void)
{
    const char *own = getenv("PATH");
    _cleanup_(freep) char *path = own != NULL && own[0] != '\0' ? xasprintf("%s:" SYSTEM_PATH, own) : NULL;

    setenv("PATH", path != NULL ? path : SYSTEM_PATH, 1);
}

void host_facts_gather(struct ctl *ctl, const char *member, struct host_facts *ret)
{
    *ret = (struct host_facts){0};
    extend_path();
    gather_system(ret);
    gather_status(ctl, ret);
    gather_config(ret);
    gather_interface(ret);
    gather_disk(ctl_api_text(ret->config, "dataDir"), &ret->data);
    gather_disk(ctl_api_text(ret->config, "filesDirectory"), &ret->files);
    gather_trial(ret);
    gather_containers(ret); /* Before the rules: a container has its rules before it is listed. */
    gather_firewall(ret);
    if (member != NULL)
        member_try(member, &ret->member);
    if (!ctl_api_flag(ret->status, "session")) {
        ret->ports_error =
            xstrdup(ret->status == NULL                               ? "fleetd does not answer"
                    : ctl_api_text(ret->status, "cluster")[0] == '\0' ? "this host has joined no cluster yet"
                                                                      : "fleetd has no session to a leader");
        return;
    }
    gather_ports(ctl, ret);
    gather_names(ret);
    gather_namesake(ctl, ret);
}

void host_facts_done(struct host_facts *facts)
{
    tool_output_done(&facts->systemd);
    tool_output_done(&facts->quadlet);
    tool_output_done(&facts->nft);
    free(facts->controllers);
    free(facts->machine_id);
    json_decref(facts->status);
    free(facts->status_error);
    json_decref(facts->config);
    free(facts->config_error);
    json_decref(facts->ports);
    free(facts->ports_error);
    free(facts->trial.error);
    member_facts_done(&facts->member);
    free(facts->firewall.ufw);
    json_decref(facts->firewall.ruleset);
    json_decref(facts->containers);
    json_decref(facts->networks);
    free(facts->name);
    free(facts->namesake);
}
