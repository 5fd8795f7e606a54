/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/check_host/checks.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/network.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/output/amount.h"
#include "protocol/port_check.h"
#include "units/quadlet/version.h"

#define CLOCK_OFF_MS   2000
#define MIB            (UINT64_C(1) << 20)
#define DISK_MIN_BYTES (64 * MIB) /* Below this, fleetd refuses changes. */
#define DISK_LOW_BYTES (1024 * MIB)

#define GUIDE        "docs/guide/network.md"
#define AS_ROOT      "run fleetctl check-host as root"
#define WHEN_JOINED  "run fleetctl check-host again when this host and another one are ready in a cluster"
#define NEEDS_CONFIG "install fleetd, correct its fleet.conf, or " AS_ROOT
#define USE_NTP      "timedatectl set-ntp true, or install chrony"

static json_t *__attribute__((format(printf, 3, 4)))
verdict(const char *state, const char *remedy, const char *format, ...)
{
    _cleanup_(freep) char *message = NULL;
    va_list ap;

    va_start(ap, format);
    message = xvasprintf(format, ap);
    va_end(ap);
    utf8_make_plain(message);
    return json_pack("{s:s, s:s, s:s}", "state", state, "message", message, "remedy", remedy);
}

#define OK(...)                verdict(CHECK_OK, "", __VA_ARGS__)
#define UNCHECKED(remedy, ...) verdict(CHECK_UNCHECKED, remedy, __VA_ARGS__)
#define WARNING(remedy, ...)   verdict(CHECK_WARNING, remedy, __VA_ARGS__)
#define UNFIT(remedy, ...)     verdict(CHECK_UNFIT, remedy, __VA_ARGS__)

static bool has_session(const struct host_facts *f)
{
    return ctl_api_flag(f->status, "session");
}

static bool runs_containers(const struct host_facts *f)
{
    return !f->quadlet.is_missing;
}

static json_t *without_config(const struct host_facts *f)
{
    return UNCHECKED(NEEDS_CONFIG, "the configuration is unknown (%s)", f->config_error);
}

/* ---- the system ---- */

static json_t *check_systemd(const struct host_facts *f)
{
    const char *version = f->systemd.text;

    if (!f->runs_systemd)
        return UNFIT("use a host that boots with systemd", "systemd is not the init system");
    if (version == NULL)
        return UNCHECKED(AS_ROOT, "its version is unknown (%s)", f->systemd.error);
    if (strtol(version + (version[0] == 'v'), NULL, 10) < SYSTEMD_MIN)
        return UNFIT("upgrade the distribution", "version %s is older than %d", version, SYSTEMD_MIN);
    return OK("version %s", version);
}

static json_t *check_podman(const struct host_facts *f)
{
    if (f->quadlet.is_missing)
        return WARNING("for containers, install Podman 4.9 or later", "%s, so this host gets no containers",
                       f->has_podman ? "Podman has no Quadlet generator" : "Podman is not installed");
    if (f->quadlet.text == NULL || !f->has_podman)
        return UNFIT("install Podman again", "its installation is damaged (%s)",
                     f->has_podman ? f->quadlet.error : "the program podman is missing");
    if (podman_is_older(f->quadlet.text, "5.3"))
        return WARNING("for those, install Podman 5.3 or later",
                       "with version %s, this host gets no pods, and no containers with newer options",
                       f->quadlet.text);
    return OK("version %s", f->quadlet.text);
}

/* A host that cannot start containers still runs other units, so it is not unfit. NULL: the check "podman"
 * says why there is nothing to try. */
static json_t *check_container(const struct host_facts *f)
{
    if (!f->has_podman || f->quadlet.text == NULL)
        return NULL;
    switch (f->trial.result) {
    case TRIAL_WORKS: return OK("a container has started");
    case TRIAL_DOES_NOT_START:
        return WARNING("correct that, and check \"podman info\"; if this host is a container, use a virtual "
                       "machine; to keep containers away from this host, uninstall Podman",
                       "no container starts on this host: %.400s", f->trial.error);
    case TRIAL_CANNOT_SIGNAL:
        return WARNING(
            "install runc, which fleet then uses for such containers if AppArmor has a profile for "
            "crun; otherwise check the profiles in /etc/containers/containers.conf",
            "with no-new-privileges, the processes of a container cannot signal each other, so "
            "programs such as PostgreSQL fail");
    default: return UNCHECKED(AS_ROOT, "no container was started");
    }
}

static json_t *check_rsync(const struct host_facts *f)
{
    return f->has_rsync ? OK("it is installed")
                        : WARNING("install the package rsync",
                                  "without rsync, no data is moved or mirrored from or to this host");
}

static json_t *check_cgroups(const struct host_facts *f)
{
    static const char remedy[] =
        "boot with systemd.unified_cgroup_hierarchy=1 and without cgroup_disable=; if this host is "
        "a container, use a virtual machine";
    static const char *const needed[] = {"memory", "cpu", "pids"};
    _cleanup_(strlist_done) struct strlist present = {0}, missing = {0};
    _cleanup_(freep) char *names = NULL;

    strlist_add_split(&present, f->controllers != NULL ? f->controllers : "", ' ');
    for (size_t i = 0; i < ARRAY_SIZE(needed); i++)
        if (!strlist_has(&present, needed[i]))
            strlist_add(&missing, needed[i]);
    if (missing.count == 0)
        return OK("cgroup v2 has the controllers memory, cpu and pids");
    names = strlist_join(&missing, ", ");
    if (f->controllers == NULL)
        return WARNING(remedy, "cgroup v2 is not mounted, so mirrors cannot freeze units, and limits such as "
                               "MemoryMax= may have no effect");
    return WARNING(
        remedy, "cgroup v2 lacks these controllers: %s; limits such as MemoryMax= may have no effect", names);
}

static json_t *check_machine_id(const struct host_facts *f)
{
    const char *id = f->machine_id != NULL ? f->machine_id : "";
    const bool is_twin = !f->member.is_this_host && strcasecmp(f->member.machine_id, id) == 0;

    if (strlen(id) != 32 || strspn(id, "0123456789abcdefABCDEF") != 32 || strspn(id, "0") == 32)
        return UNFIT(NEW_ID, "/etc/machine-id is %s", id[0] == '\0' ? "missing or empty" : "not a valid ID");
    if (f->is_id_volatile)
        return UNFIT("systemd-machine-id-setup --commit",
                     "/etc/machine-id is not on a disk, so this host may have another ID after each boot");
    /* The leader gives a session to only one host with an ID. Behind NAT, a host does not know its own
     * address. */
    if (is_twin && has_session(f))
        return WARNING("on the clone: " NEW_ID,
                       "%s has the same ID: it leads to this host, or to a clone of it", f->member.address);
    if (is_twin)
        return UNFIT(NEW_ID, "%s has the same ID, so one host is a clone of the other", f->member.address);
    if (!has_session(f))
        return UNCHECKED("if this host is a clone of another one: " NEW_ID,
                         "%s is valid, but only the leader can tell whether another machine has it", id);
    return OK("%s is unique in the cluster", id);
}

static json_t *check_hostname(const struct host_facts *f)
{
    if (f->hostname[0] == '\0' || streq(f->hostname, "localhost") ||
        str_has_prefix(f->hostname, "localhost."))
        return WARNING("hostnamectl set-hostname NAME", "\"%s\" does not tell this machine from others",
                       f->hostname);
    if (f->namesake != NULL)
        return WARNING("hostnamectl set-hostname NAME", NAMESAKES, f->hostname, f->namesake);
    return OK("%s", f->hostname);
}

static json_t *check_clock(const struct host_facts *f)
{
    _cleanup_(freep) char *off = duration_format((uint64_t)llabs(f->ahead_ms) / 1000 * 1000);

    if (llabs(f->ahead_ms) >= CLOCK_OFF_MS)
        return UNFIT("on both hosts: " USE_NTP, "it is %s %s the clock of %s", off,
                     f->ahead_ms > 0 ? "ahead of" : "behind", ctl_api_text(f->ports, "from"));
    if (f->member.is_out_of_date)
        return UNFIT("on both hosts: " USE_NTP, "by this clock, the certificate of %s is not valid",
                     f->member.address);
    if (!f->is_clock_synchronized)
        return WARNING(USE_NTP, "it is not synchronized; timers and certificates depend on it");
    return OK("it is synchronized");
}

static bool is_low(const struct disk_facts *disk)
{
    return disk->free_bytes < DISK_LOW_BYTES && disk->free_bytes < disk->all_bytes / 20;
}

/* NULL: nothing is wrong. */
static json_t *find_unfit_disk(const struct disk_facts *disk)
{
    _cleanup_(freep) char *free_text = amount_bytes((json_int_t)disk->free_bytes);

    if (disk->is_read_only)
        return UNFIT("mount it writable", "%s is on a read-only file system", disk->path);
    if (disk->is_known && disk->free_bytes < DISK_MIN_BYTES)
        return UNFIT("free at least 64 MiB there", "only %s are free for %s", free_text, disk->path);
    if (disk->lacks_inodes)
        return UNFIT("delete files there", "no inodes are free for %s", disk->path);
    return NULL;
}

static json_t *check_disk(const struct host_facts *f)
{
    const struct disk_facts *least = f->files.free_bytes < f->data.free_bytes ? &f->files : &f->data;
    _cleanup_(freep) char *free_text = amount_bytes((json_int_t)least->free_bytes);
    json_t *unfit = find_unfit_disk(&f->data) ?: find_unfit_disk(&f->files);

    if (unfit != NULL)
        return unfit;
    if (f->config == NULL)
        return without_config(f);
    if (f->data.is_volatile)
        return UNFIT("put data_dir of fleet.conf on a disk", "%s is in memory, so a reboot deletes it",
                     f->data.path);
    if (f->files.is_noexec)
        return WARNING("mount it without noexec, or change files_directory in fleet.conf",
                       "%s is mounted with noexec, so programs that units ship cannot run", f->files.path);
    if (f->files.lacks_program_label)
        return WARNING("run the step prepare of fleet-setup(8)",
                       "%s lacks the SELinux type bin_t, so units may be denied their files", f->files.path);
    if (!least->is_known)
        return UNCHECKED(AS_ROOT, "the free space for %s is unknown", least->path);
    if (is_low(least))
        return WARNING("free some space there", "only %s are free for %s", free_text, least->path);
    return OK("%s are free for %s", free_text, least->path);
}

static json_t *check_nftables(const struct host_facts *f)
{
    if (f->nft.text != NULL && f->tracks_strictly)
        return WARNING(
            "set net.netfilter.nf_conntrack_tcp_loose=1",
            "with nf_conntrack_tcp_loose=0, connections to an instance on a lost machine are not reset");
    if (f->nft.text != NULL)
        return OK("nft can read the ruleset");
    if (!f->nft.is_missing && !f->is_root)
        return UNCHECKED(AS_ROOT, "nft is installed, but only root can use it");
    return verdict(runs_containers(f) ? CHECK_UNFIT : CHECK_WARNING,
                   f->nft.is_missing ? "install the package nftables" : "use a kernel with nf_tables",
                   "service addresses and private ports need nftables (%s)", f->nft.error);
}

/* ---- the cluster ---- */

static unsigned config_port(const struct host_facts *f, const char *key)
{
    return (unsigned)ctl_api_number(f->config, key);
}

/* The remedy for a closed port, after 'prefix'. Whoever opens only that port meets the next one at once. */
static char *allow_all(const struct host_facts *f, const char *prefix)
{
    _cleanup_(freep) char *ports =
        f->config == NULL
            ? xstrdup("the cluster port, the dynamic_ports")
            : xasprintf("TCP %u, the dynamic_ports (TCP and UDP %u-%u)", config_port(f, "clusterPort"),
                        config_port(f, "firstDynamicPort"), config_port(f, "lastDynamicPort"));

    return xasprintf("%sallow all traffic between the machines, in your provider's firewall and in the "
                     "hosts' own: at least "
                     "%s, each port of Announce=, and the add-on mesh's UDP port, by default 51820 (" GUIDE
                     ")",
                     prefix, ports);
}

static json_t *check_fleetd(const struct host_facts *f)
{
    if (f->status == NULL)
        return UNCHECKED(f->is_root ? "systemctl restart fleetd" : AS_ROOT, "%s", f->status_error);
    if (ctl_api_text(f->status, "cluster")[0] == '\0')
        return OK("it runs, and has joined no cluster yet");
    if (!has_session(f))
        return UNFIT("see journalctl -u fleetd, and try fleetctl check-host MEMBER",
                     "it has no session to a leader: %s", ctl_api_text(f->status, "trouble"));
    if (!ctl_api_flag(f->status, "systemd"))
        return UNFIT("see journalctl -u fleetd", "it has no connection to systemd");
    return OK("it has a session to the leader");
}

static json_t *check_address(const struct host_facts *f)
{
    static const char remedy[] =
        "set public_ip in fleet.conf to the address at which other machines reach it";
    const char *ip = ctl_api_text(f->config, "publicIP");

    if (f->config == NULL)
        return without_config(f);
    if (ip[0] == '\0')
        return UNFIT(remedy, "fleetd finds no address, because this host has no default route for IPv4");
    if (network_address_scope(ip) != ADDRESS_HOST)
        return WARNING(remedy, "other machines cannot reach %s", ip);
    if (f->interface[0] == '\0')
        return WARNING(remedy, "no interface has %s, which is right only behind NAT", ip);
    return OK("%s on %s", ip, f->interface);
}

static json_t *check_member(const struct host_facts *f)
{
    const struct member_facts *member = &f->member;
    _cleanup_(freep) char *remedy = allow_all(f, "check the address, and that fleetd runs there; ");

    if (member->address == NULL && has_session(f))
        return OK("fleetd reaches the leader");
    if (member->address == NULL)
        return UNCHECKED("to try the way to a cluster: fleetctl check-host MEMBER", "no member was named");
    if (member->error != NULL)
        return UNFIT(remedy, "cannot connect to %s: %s", member->address, member->error);
    if (member->is_this_host)
        return UNCHECKED("name another host", "%s is this host", member->address);
    if (member->machine_id[0] == '\0')
        return WARNING("check the address; this is right only for a cluster with insecure = true",
                       "%s accepts connections, but shows no certificate of fleet", member->address);
    return OK("fleetd answers at %s", member->address);
}

static json_t *check_names(const struct host_facts *f)
{
    _cleanup_(freep) char *remedy = xasprintf("fleetctl resolve %s says what is missing", f->name ?: "NAME");

    utf8_make_plain(remedy);
    switch (f->names) {
    case NAMES_RESOLVED: return OK("programs resolve %s", f->name);
    case NAMES_ONLY_AT_SERVER:
        return UNFIT(remedy, "fleet-dns knows %s, but programs cannot resolve it", f->name);
    case NAMES_NO_ANSWER: return WARNING(remedy, "fleet-dns has no address for %s", f->name);
    case NAMES_NO_SERVER:
        return WARNING("systemctl enable --now fleet-dns, and check dns_listen in fleet.conf",
                       "fleet-dns is not running, so units cannot find services by name");
    default:
        return UNCHECKED("run fleetctl check-host again when this host is ready in a cluster",
                         "no name of the cluster was looked up (%s)",
                         f->ports_error ?: "getent or the host name is missing");
    }
}

/* ---- ports, as another machine finds them ---- */

/* The first port with this purpose whose result is 'result'; NULL: there is none. */
static const json_t *find_port(const struct host_facts *f, const char *purpose, const char *result)
{
    JSON_FOREACH (port, json_object_get(f->ports, "ports"))
        if (streq(ctl_api_text(port, "purpose"), purpose) && streq(ctl_api_text(port, "result"), result))
            return port;
    return NULL;
}

static const json_t *find_blocked(const struct host_facts *f, const char *purpose)
{
    return find_port(f, purpose, PORT_TIMED_OUT) ?: find_port(f, purpose, PORT_UNREACHABLE);
}

static json_t *port_verdict(const struct host_facts *f, const char *state, const char *remedy,
                            const json_t *port)
{
    const char *unit = ctl_api_text(port, "unit");

    return verdict(state, remedy, "%s cannot connect to %s%s%s: %s", ctl_api_text(f->ports, "from"),
                   ctl_api_text(port, "address"), unit[0] != '\0' ? " of " : "", unit,
                   ctl_api_text(port, "result"));
}

static json_t *without_ports(const struct host_facts *f)
{
    return UNCHECKED(WHEN_JOINED, "no other machine has tried to connect (%s)",
                     f->ports_error ?: "this machine's address is not routable");
}

static json_t *check_cluster_port(const struct host_facts *f)
{
    const json_t *open = find_port(f, "cluster", PORT_OPEN),
                 *closed = find_blocked(f, "cluster") ?: find_port(f, "cluster", PORT_REFUSED);
    _cleanup_(freep) char *remedy = allow_all(f, "");

    if (closed != NULL)
        return port_verdict(f, CHECK_UNFIT, remedy, closed);
    if (open == NULL)
        return without_ports(f);
    return OK("%s can connect to %s", ctl_api_text(f->ports, "from"), ctl_api_text(open, "address"));
}

static json_t *check_announced_ports(const struct host_facts *f)
{
    const json_t *blocked = find_blocked(f, "announced"), *refused = find_port(f, "announced", PORT_REFUSED);
    _cleanup_(freep) char *remedy = allow_all(f, f->is_forwarding_off && f->networks != NULL
                                                     ? "set net.ipv4.ip_forward=1 for a container, or "
                                                     : "allow forwarding for a container, and ");

    if (blocked != NULL)
        return port_verdict(f, CHECK_UNFIT, remedy, blocked);
    if (refused != NULL)
        return port_verdict(
            f, CHECK_WARNING,
            "let the unit listen on that address, or allow the port in the firewall (" GUIDE ")", refused);
    if (f->ports == NULL || find_port(f, "announced", PORT_UNKNOWN) != NULL)
        return without_ports(f);
    if (ctl_api_flag(f->ports, "more"))
        return UNCHECKED("try the others from another machine",
                         "only the first ports were tried, and are open");
    if (find_port(f, "announced", PORT_OPEN) == NULL)
        return OK("no active service on this machine announces a TCP port");
    return OK("%s can connect to the TCP ports of all active services", ctl_api_text(f->ports, "from"));
}

/* ---- the rules of the firewall ---- */

static const char *or_null(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

/* A packet of another machine. */
static struct packet packet_to(const struct host_facts *f, unsigned port)
{
    return (struct packet){
        .is_ipv6 = strchr(ctl_api_text(f->config, "publicIP"), ':') != NULL,
        .source = or_null(ctl_api_text(f->ports, "fromIP"))
                      ?: f->member.is_this_host ? NULL
                                                : f->member.ip,
        .destination = or_null(f->ip),
        .in = or_null(f->interface),
        .port = port,
    };
}

static struct passage_result worse(struct passage_result a, struct passage_result b)
{
    return b.passage < a.passage ? b : a;
}

/* Tries both ends and the middle. */
static struct passage_result pass_ports(const struct host_facts *f, unsigned first, unsigned last)
{
    const struct packet low = packet_to(f, first), middle = packet_to(f, (first + last) / 2),
                        high = packet_to(f, last);

    return worse(worse(firewall_pass(&f->firewall, &low), firewall_pass(&f->firewall, &middle)),
                 firewall_pass(&f->firewall, &high));
}

/* 'what' is "TCP port 7390", for example. 'closed' is the state if it is blocked. */
static json_t *passage_verdict(const struct host_facts *f, struct passage_result result, const char *what,
                               const char *closed, const char *remedy)
{
    switch (result.passage) {
    case PASSAGE_OPEN: return OK("this host's rules allow %s", what);
    case PASSAGE_CLOSED: return verdict(closed, remedy, "%s blocks %s", result.tool, what);
    case PASSAGE_SOME:
        return UNCHECKED("make sure that the rules cover all machines (" GUIDE ")",
                         "%s allows %s only for some addresses, interfaces or ports", result.tool, what);
    default: break;
    }
    if (!f->firewall.is_known)
        return UNCHECKED(!f->is_root ? AS_ROOT : "make sure that nft list ruleset and ufw status work",
                         "the firewall's rules for %s cannot be read", what);
    return UNCHECKED(streq(result.tool, "iptables") ? remedy : "compare the rules with " GUIDE,
                     "fleetctl cannot tell whether the rules of %s allow %s", result.tool, what);
}

static char *opening_command(const char *tool, const char *ports)
{
    if (streq(tool, "ufw"))
        return xasprintf("ufw allow from NETWORK to any port %s proto tcp (" GUIDE ")", ports);
    if (streq(tool, "firewalld"))
        return xasprintf("firewall-cmd --permanent --add-port=%s/tcp && firewall-cmd --reload (" GUIDE ")",
                         ports);
    if (streq(tool, "iptables"))
        return xstrdup("iptables -I INPUT -s NETWORK -j ACCEPT (" GUIDE ")");
    return xasprintf("accept TCP %s from the other machines in the input chain (" GUIDE ")", ports);
}

static json_t *ports_verdict(const struct host_facts *f, struct passage_result result, unsigned first,
                             unsigned last)
{
    const bool is_ufw = streq(result.tool, "ufw");
    _cleanup_(freep) char *ports =
        first == last ? xasprintf("%u", first) : xasprintf("%u%c%u", first, is_ufw ? ':' : '-', last);
    _cleanup_(freep) char *what = xasprintf("TCP port%s %s", first == last ? "" : "s", ports);
    _cleanup_(freep) char *remedy = opening_command(result.tool, ports);

    return passage_verdict(f, result, what, CHECK_UNFIT, remedy);
}

/* A connection that has succeeded counts more than a reading of the rules. */
static json_t *check_firewall(const struct host_facts *f)
{
    const unsigned port = config_port(f, "clusterPort");

    if (find_port(f, "cluster", PORT_OPEN) != NULL)
        return OK("it lets %s reach the cluster port", ctl_api_text(f->ports, "from"));
    return f->config != NULL ? ports_verdict(f, pass_ports(f, port, port), port, port) : without_config(f);
}

/* The other machine tries one port, which is in the range unless fleet.conf has another range. */
static json_t *check_dynamic_ports(const struct host_facts *f)
{
    const unsigned first = config_port(f, "firstDynamicPort"), last = config_port(f, "lastDynamicPort");
    const struct passage_result result = pass_ports(f, first, last);
    const json_t *blocked = find_blocked(f, "dynamic");
    _cleanup_(freep) char *remedy = allow_all(f, "");

    if (f->config == NULL)
        return without_config(f);
    if (result.passage != PASSAGE_CLOSED && blocked != NULL && first <= PORT_CHECK_DYNAMIC &&
        PORT_CHECK_DYNAMIC <= last)
        return port_verdict(f, CHECK_UNFIT, remedy, blocked);
    return ports_verdict(f, result, first, last);
}

static struct passage_result pass_bridge(const struct host_facts *f, const char *bridge,
                                         const char *container)
{
    struct packet in = packet_to(f, 0), out;

    in.source = in.is_ipv6 ? NULL : in.source;
    in.is_ipv6 = false;
    in.is_forwarded = in.is_translated = true;
    in.destination = container;
    in.out = bridge;
    out = (struct packet){
        .is_forwarded = true, .source = container, .destination = in.source, .in = bridge, .out = in.in};
    return worse(firewall_pass(&f->firewall, &in), firewall_pass(&f->firewall, &out));
}

/* A published port whose rule is gone; 0: there is none. Podman's own socket still accepts connections there,
 * so another machine finds the port open. A container without a network of its own has no rules. */
static unsigned find_unforwarded_port(const struct host_facts *f)
{
    JSON_FOREACH (container, f->containers) {
        if (json_array_size(json_object_get(container, "Networks")) == 0)
            continue;
        JSON_FOREACH (published, json_object_get(container, "Ports")) {
            const unsigned port = (unsigned)ctl_api_number(published, "host_port");

            if (port != 0 && firewall_lacks_translation(&f->firewall, port))
                return port;
        }
    }
    return 0;
}

static bool has_container(const struct host_facts *f, const json_t *network)
{
    JSON_FOREACH (container, f->containers)
        JSON_FOREACH (name, json_object_get(container, "Networks"))
            if (json_equal(name, json_object_get(network, "name")))
                return true;
    return false;
}

/* Whether this host forwards and masquerades the packets of a running container there. */
static bool is_routed(const struct host_facts *f, const json_t *network)
{
    return streq(ctl_api_text(network, "driver"), "bridge") && !ctl_api_flag(network, "internal") &&
           !streq(ctl_api_text(json_object_get(network, "options"), "mode"), "unmanaged") &&
           has_container(f, network);
}

#define FLUSHED(what, ...)                           \
    UNFIT("podman network reload --all (" GUIDE ")", \
          what "; a flush or a restart of nftables deletes Podman's rules", __VA_ARGS__)

/* For Podman's default network, and for the first one that it creates. */
static json_t *check_forwarding(const struct host_facts *f)
{
    const struct passage_result result =
        worse(pass_bridge(f, "podman0", "10.88.0.2"), pass_bridge(f, "podman1", "10.89.0.2"));
    const unsigned unforwarded = find_unforwarded_port(f);

    if (unforwarded != 0)
        return FLUSHED("no rule forwards port %u to its container", unforwarded);
    JSON_FOREACH (network, f->networks) {
        const char *subnet = ctl_api_text(json_array_get(json_object_get(network, "subnets"), 0), "subnet");

        if (!is_routed(f, network))
            continue;
        if (f->is_forwarding_off && strchr(subnet, '.') != NULL)
            return UNFIT("sysctl -w net.ipv4.ip_forward=1, and correct any such line in /etc/sysctl.conf and "
                         "/etc/sysctl.d",
                         "net.ipv4.ip_forward is 0, so the containers are cut off from other hosts");
        if (firewall_lacks_masquerading(&f->firewall, subnet))
            return FLUSHED(
                "no rule masquerades the containers of the network %s, so they reach no other host",
                ctl_api_text(network, "name"));
    }
    if (result.passage != PASSAGE_OPEN && streq(result.tool, "firewalld"))
        return UNCHECKED("run fleetctl check-host again while a container with Announce= runs here",
                         "Podman adds its rules to firewalld only when a container starts");
    if (result.passage == PASSAGE_CLOSED && streq(result.tool, "iptables") &&
        firewall_has_docker(&f->firewall))
        return verdict(runs_containers(f) ? CHECK_UNFIT : CHECK_WARNING,
                       "systemctl start fleet-host; if your own rules or policy drop the packets, accept "
                       "those of podman+ (docs/guide/hosts.md)",
                       "iptables, with Docker's rules, blocks forwarding to and from containers");
    return passage_verdict(
        f, result, "forwarding to and from containers", runs_containers(f) ? CHECK_UNFIT : CHECK_WARNING,
        streq(result.tool, "ufw") ? "add the \"ufw route\" rules of " GUIDE
                                  : "accept packets to and from Podman's bridges in the forward chain (" GUIDE
                                    ")");
}

/* ---- what the cluster is told: nothing for which it has another kind of problem ---- */

static bool never(const struct host_facts *f)
{
    return false;
}

static bool agrees_on_time(const struct host_facts *f)
{
    return llabs(f->ahead_ms) < CLOCK_OFF_MS;
}

static bool has_space_for_data(const struct host_facts *f)
{
    return f->data.free_bytes >= DISK_MIN_BYTES && !is_low(&f->data);
}

static bool is_reachable(const struct host_facts *f)
{
    return find_port(f, "cluster", PORT_OPEN) != NULL;
}

/* A port without a listener is a problem of its unit. */
static bool blocks_announced_port(const struct host_facts *f)
{
    return is_reachable(f) && find_blocked(f, "announced") != NULL;
}

static const struct {
    const char *name;
    json_t *(*check)(const struct host_facts *facts);
    bool (*is_watched)(const struct host_facts *facts); /* NULL: always. */
} checks[] = {
    {"systemd", check_systemd, NULL},
    {"podman", check_podman, NULL},
    {"container", check_container, never},
    {"rsync", check_rsync, NULL},
    {"cgroups", check_cgroups, NULL},
    {"machine-id", check_machine_id, NULL},
    {"hostname", check_hostname, NULL},
    {"clock", check_clock, agrees_on_time},
    {"disk", check_disk, has_space_for_data},
    {"nftables", check_nftables, NULL},
    {"fleetd", check_fleetd, never},
    {"address", check_address, never},
    {"member", check_member, never},
    {"cluster-port", check_cluster_port, never},
    {"firewall", check_firewall, never},
    {"announced-ports", check_announced_ports, blocks_announced_port},
    {"dynamic-ports", check_dynamic_ports, is_reachable},
    {"forwarding", check_forwarding, runs_containers},
    {"names", check_names, NULL},
};

json_t *checks_run(const struct host_facts *facts)
{
    json_t *all = json_array();

    for (size_t i = 0; i < ARRAY_SIZE(checks); i++) {
        json_t *found = checks[i].check(facts), *result;

        if (found == NULL)
            continue;
        result = json_pack("{s:s}", "name", checks[i].name);
        json_object_update_new(result, found);
        json_object_set_new(result, "watched",
                            json_boolean(checks[i].is_watched == NULL || checks[i].is_watched(facts)));
        json_array_append_new(all, result);
    }
    return all;
}
