/* SPDX-License-Identifier: Apache-2.0 */
/* "fleetctl resolve": looks a name up twice, once as every program of this host does, and once at fleet-dns.
 * Where only the second way works, it says what the host lacks. */
#include <config.h>

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <errno.h>
#include <netdb.h>
#include <resolv.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "dns/client/lookup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "units/name.h"

#define SRV_FIXED_SIZE 6 /* Priority, weight and port, in front of the target. */
#define HOST_WAIT_S    5 /* resolved asks a server that hangs for minutes. */
#define NSSWITCH       "/etc/nsswitch.conf"
#define CONFIG_MAX     16384u
#define INTERFACE      "/sys/class/net/fleet0" /* Of data/fleet-resolver. */
#define RESOLVED       "/run/systemd/resolve/io.systemd.Resolve"
#define MODULE_NEEDED  "\"fleet [!UNAVAIL=return]\" in front of \"dns\" in the line \"hosts:\" of " NSSWITCH

/* ---- the source of names ---- */

/* How programs of this host find the names of services (docs/guide/service-discovery.md). */
enum name_source {
    NAME_SOURCE_MODULE,   /* libnss_fleet.so.2, by /etc/nsswitch.conf. */
    NAME_SOURCE_RESOLVED, /* systemd-resolved, which asks fleet-dns. */
    NAME_SOURCE_OTHER,    /* A DNS server that an administrator has set up; or nothing. */
};

/* Returns the sources of the line "hosts:" in their order. */
static void read_hosts(const char *nsswitch, struct strlist *ret)
{
    static const char key[] = "hosts:";
    struct strlist lines = {0};

    strlist_add_split(&lines, nsswitch, '\n');
    for (size_t i = 0; i < lines.count; i++) {
        char *line = lines.items[i];

        line[strcspn(line, "#")] = '\0';
        for (char *c = line; *c != '\0'; c++)
            *c = *c == '\t' ? ' ' : *c;
        if (str_has_prefix(line, key))
            strlist_add_split(ret, line + sizeof key - 1, ' ');
    }
    strlist_done(&lines);
}

/* 'nsswitch': the text of nsswitch.conf(5). 'has_interface': fleet-resolver has made its interface for
 * resolved. */
static enum name_source name_source_of(const char *nsswitch, bool has_interface)
{
    enum name_source source = has_interface ? NAME_SOURCE_RESOLVED : NAME_SOURCE_OTHER;
    struct strlist sources = {0};

    read_hosts(nsswitch, &sources);
    for (size_t i = 0; i < sources.count; i++) {
        if (streq(sources.items[i], "fleet"))
            source = NAME_SOURCE_MODULE;
        if (streq(sources.items[i], "fleet") || streq(sources.items[i], "resolve") ||
            streq(sources.items[i], "dns"))
            break;
    }
    strlist_done(&sources);
    return source;
}

/* Whether programs query systemd-resolved, by the texts of nsswitch.conf(5) and resolv.conf(5). */
static bool name_source_uses_resolved(const char *nsswitch, const char *resolv_conf)
{
    _cleanup_(strlist_done) struct strlist sources = {0}, lines = {0};

    read_hosts(nsswitch, &sources);
    strlist_add_split(&lines, resolv_conf, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "nameserver") && strstr(lines.items[i], "127.0.0.53") != NULL)
            return true;
    return strlist_has(&sources, "resolve");
}

/* ---- as programs do ---- */

/* Returns an error of getaddrinfo(3); EAI_INPROGRESS: there was no answer in time. */
static int ask_host(const char *name)
{
    /* Both live on if the time is over, because the thread that asks still uses them. */
    struct addrinfo *hints = NEW0(struct addrinfo);
    struct gaicb *request = NEW0(struct gaicb);
    const struct timespec wait = {.tv_sec = HOST_WAIT_S};
    int r;

    hints->ai_socktype = SOCK_STREAM;
    request->ar_name = xstrdup(name);
    request->ar_request = hints;
    r = getaddrinfo_a(GAI_NOWAIT, &request, 1, NULL);
    if (r != 0)
        return r;
    while ((r = gai_error(request)) == EAI_INPROGRESS &&
           gai_suspend((const struct gaicb *const *)&request, 1, &wait) != EAI_AGAIN)
        ;
    if (r == EAI_INPROGRESS)
        return r;
    if (r == 0)
        freeaddrinfo(request->ar_result);
    free((char *)request->ar_name);
    free(request);
    free(hints);
    return r;
}

/* A file that cannot be read counts as empty. */
static enum name_source find_source(void)
{
    char nsswitch[CONFIG_MAX];

    file_read_head(NSSWITCH, nsswitch, sizeof nsswitch);
    return name_source_of(nsswitch, access(INTERFACE, F_OK) == 0);
}

static bool uses_resolved(void)
{
    char nsswitch[CONFIG_MAX], resolv_conf[CONFIG_MAX];

    file_read_head(NSSWITCH, nsswitch, sizeof nsswitch);
    file_read_head(_PATH_RESCONF, resolv_conf, sizeof resolv_conf);
    return name_source_uses_resolved(nsswitch, resolv_conf);
}

/* For people, and for the key "source" in JSON. */
static const struct {
    const char *text, *key;
} source_texts[] = {
    [NAME_SOURCE_MODULE] = {"the NSS module libnss_fleet (" NSSWITCH ")", "nss"},
    [NAME_SOURCE_RESOLVED] = {"systemd-resolved, which queries fleet-dns (interface fleet0)", "resolved"},
    [NAME_SOURCE_OTHER] = {"a DNS server that is configured for it", "dns"},
};

/* Why programs do not find a name that fleet-dns knows. */
static const char *what_is_missing(enum name_source source)
{
    if (source == NAME_SOURCE_MODULE)
        return "libnss_fleet.so.2 is not in the library search path (ldconfig -p)";
    if (source == NAME_SOURCE_RESOLVED && !uses_resolved())
        return "they do not use systemd-resolved: /etc/resolv.conf must be a link to "
               "/run/systemd/resolve/stub-resolv.conf";
    return access(RESOLVED, F_OK) == 0 ? "systemd-resolved is running, but is not configured for fleet-dns: "
                                         "systemctl start fleet-resolver.service"
                                       : "this host needs " MODULE_NEEDED;
}

/* ---- at fleet-dns ---- */

/* The name exists, and has no answer. It may ask for one port, or for one instance. */
static int refuse_empty(const char *name, const struct names_conf *conf, struct err *err)
{
    const size_t size = strlen(name) - strlen(conf->domain), first = strcspn(name, ".");

    if (*name == '_')
        return err_set(err, -ENODATA, "%s: no active instance of this service has this port", name);
    if (first + 1 < size && !str_has_prefix(name, "all.") && !str_has_prefix(name, "nearest."))
        return err_set(err, -ENODATA, "%s: this service currently has no active instance %.*s", name,
                       (int)first, name);
    return err_set(err, -ENODATA, "%s exists, but has no active instance", name);
}

/* "web" for "web.service", "1.web" for "web@1". NULL: the word does not look like a unit's name. */
static char *dns_name_of(const char *word)
{
    _cleanup_(freep) char *unit = unit_name_mangle_path(word);
    struct unit_name_parts parts;

    if (unit_name_split(unit, &parts) < 0 || parts.prefix_size == 0 || (!parts.has_at && !streq(unit, word)))
        return NULL;
    if (parts.instance_size == 0)
        return xstrndup(unit, parts.prefix_size);
    return xasprintf("%.*s.%.*s", (int)parts.instance_size, parts.instance, (int)parts.prefix_size, unit);
}

static int refuse_unknown(const char *name, const struct names_conf *conf, struct err *err)
{
    const size_t size = strlen(name) - str_has_suffix(name, "."), tail = strlen(conf->domain) + 1;
    _cleanup_(freep) char *word = xstrndup(name, size > tail ? size - tail : 0), *meant = dns_name_of(word);

    if (str_has_suffix(word, ".machine"))
        return err_set(err, -ENOENT, "%s does not exist: there is no such machine (fleetctl list-machines)",
                       name);
    if (meant != NULL)
        return err_set(err, -ENOENT, "%s does not exist: %s is the name of a unit (did you mean %s?)", name,
                       word, meant);
    return err_set(err, -ENOENT,
                   "%s does not exist: no unit announces a service or port with this name (Announce=)", name);
}

static int refuse(const char *name, const struct names_conf *conf, int r, struct err *err)
{
    switch (r) {
    case -ENOENT: return refuse_unknown(name, conf, err);
    case -ENODATA: return refuse_empty(name, conf, err);
    case -EAGAIN:
        return err_set(err, r, "fleet-dns cannot resolve %s, because fleetd or the leader does not respond",
                       name);
    case -ECONNREFUSED:
        if (*conf->listen == '\0')
            return err_set(err, r, "fleet-dns is disabled on this host: dns_listen in fleet.conf is empty");
        return err_set(err, r, "fleet-dns is not running on this host: systemctl start fleet-dns.service");
    default: return err_set(err, r, "fleet-dns does not respond at %s: %s", conf->listen, strerror(-r));
    }
}

static int add_address(const ns_msg *message, const ns_rr *rr, void *data)
{
    const int family = ns_rr_type(*rr) == ns_t_a ? AF_INET : AF_INET6;
    char text[INET6_ADDRSTRLEN];

    if (ns_rr_rdlen(*rr) == (family == AF_INET ? NS_INADDRSZ : NS_IN6ADDRSZ))
        json_array_append_new(data, json_string(inet_ntop(family, ns_rr_rdata(*rr), text, sizeof text)));
    return 0;
}

/* "1.web.fleet.internal:8080" */
static int add_port(const ns_msg *message, const ns_rr *rr, void *data)
{
    char target[NS_MAXDNAME];

    if (ns_rr_rdlen(*rr) > SRV_FIXED_SIZE &&
        dn_expand(ns_msg_base(*message), ns_msg_end(*message), ns_rr_rdata(*rr) + SRV_FIXED_SIZE, target,
                  sizeof target) > 0)
        json_array_append_new(data,
                              json_sprintf("%s:%u", target, ns_get16(ns_rr_rdata(*rr) + SRV_FIXED_SIZE - 2)));
    return 0;
}

/* Asks fleet-dns. '*ret' gets texts. */
static int ask_server(const struct names_conf *conf, const char *name, json_t **ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *found = json_array();
    int r = *name == '_' ? lookup_records(conf, name, ns_t_srv, 0, add_port, found)
                         : lookup_records(conf, name, ns_t_a, ns_t_aaaa, add_address, found);

    if (r >= 0 && json_array_size(found) == 0)
        r = -ENODATA;
    if (r < 0)
        return refuse(name, conf, r, err);
    *ret = TAKE_PTR(found);
    return 0;
}

/* ---- both ---- */

static void print_answer(struct ctl *ctl, const char *name, json_t *addresses, enum name_source source,
                         bool works)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;

    if (ctl->options.output != OUTPUT_TEXT) {
        answer = json_pack("{s:s, s:O, s:s?}", "name", name, "addresses", addresses, "source",
                           works ? source_texts[source].key : NULL);
        listing_print_json(ctl, answer);
        return;
    }
    for (size_t i = 0; i < json_array_size(addresses); i++)
        print_line("%s %s", name, json_string_value(json_array_get(addresses, i)));
    if (works)
        print_line("Programs on this host resolve it through %s.", source_texts[source].text);
}

int verb_resolve(struct ctl *ctl, const struct strlist *args)
{
    struct names_conf conf;
    _cleanup_(freep) char *name = NULL;
    _cleanup_(json_decrefp) json_t *found = NULL;
    enum name_source source = find_source();
    struct err err = {0};
    int r;

    names_conf_read(NAMES_CONF, &conf);
    name = lookup_is_ours(&conf, args->items[0]) ? xstrdup(args->items[0])
                                                 : xasprintf("%s.%s", args->items[0], conf.domain);
    r = ask_server(&conf, name, &found, &err);
    if (r < 0)
        return ctl_fail(&err, r, NULL);
    if (*name == '_') { /* Ports are looked up by DNS itself, and not by the C library. */
        print_answer(ctl, name, found, source, false);
        return CTL_EXIT_DONE;
    }
    r = ask_host(name);
    print_answer(ctl, name, found, source, r == 0);
    if (r != 0)
        print_error("Programs on this host cannot resolve %s (%s): %s", name,
                    r == EAI_INPROGRESS ? "timed out" : gai_strerror(r), what_is_missing(source));
    return r == 0 ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}
