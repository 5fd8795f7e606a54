/* SPDX-License-Identifier: Apache-2.0 */
/* The plan of setup, for a table of surveys. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/setup/plan.h"
#include "raftstore/registry/feature_level.h"

/* The first line with a key counts, so a row puts its differences before a macro. An apostrophe stands for a
 * quote. */
#define ID(n) #n "0000000000000000000000000000000"
#define BARE(n)                                                                                  \
    "id=" ID(n) "\nhostname=n" #n "\ntcp_ports=22\narch=x86_64\nsystemd=257\ndefault=10.0.0." #n \
                "\naddresses=10.0.0." #n "\n"
#define INSTALLED  "format=tarball\nversion=3.2.0\nbuild=new\n"
#define OLD        "version=3.1.0\nbuild=old\n"
#define STOPPED(n) INSTALLED "data=yes\n" BARE(n)
#define MEMBER(n)  "status={'cluster':'A','featureLevel':14,'leader':'n1'}\n" STOPPED(n)
#define VOTER(n, state)                                                   \
    "{'machineID':'" ID(n) "','hostname':'n" #n "','address':'10.0.0." #n \
                           ":7390','role':'voter','state':'" state "'}"
#define ALONE "members={'voters':5,'members':[" VOTER(1, "ready") "]}\n" MEMBER(1)
#define THIRD(state)                                                                     \
    "members={'voters':5,'members':[" VOTER(1, "ready") "," VOTER(2, "ready") "," VOTER( \
        3, state) "]}\n" MEMBER(1)
#define SECOND(members)    "members={'voters':5,'members':[" members "]}\n" MEMBER(2)
#define BOTH               VOTER(1, "ready") "," VOTER(2, "ready")
#define DATA               "mirrors=[{'unit':'db','homeID':'" ID(3) "'},{'unit':'other','homeID':'" ID(2) "'}]\n"
#define UFW                "firewall=ufw\nrules=80/tcp 443/tcp mesh podman-input podman-from podman-to"
#define CURRENT            "version=3.3.0\n"
#define TWO_NETWORKS(n)    "default=192.0.2." #n "\naddresses=192.0.2." #n " 10.0.0." #n "\n"
#define EFFECTIVE(address) "machines=[{'machine':'" ID(1) "','metadata':{'outer_ipv4':'" address "'}}]\n"
#define SILENT             ""

static const struct row {
    const char *name, *hosts[4];
    /* A part of each line, in order: the warnings, then the obstacles or else the actions. */
    const char *expected;
    size_t named;               /* Without this and 'id', all hosts are named. */
    size_t untrusted;           /* The number of a host that is remembered as such. */
    const char *program, *port; /* Of an add-on. */
    const char *id, *replace, *network, *chosen_version, *service_network;
    const char *dialed[4];
} rows[] = {
    {.name = "new",
     {BARE(1), BARE(2)},
     "n1: install fleet 3.2.0; create the cluster \"c\" as 10.0.0.1|n2: install fleet 3.2.0; join",
     .service_network = "10.96.0.0/16"},
    {.name = "nothing to do", {THIRD("ready"), MEMBER(2), MEMBER(3)}, "", .id = "A"},
    {.name = "after the installation", {INSTALLED BARE(1)}, "n1: create"},
    {.name = "within the installation", {"unfinished=yes\n" INSTALLED BARE(1)}, "n1: install"},
    {.name = "after init",
     {"unconfigured=yes\n" ALONE, INSTALLED BARE(2)},
     "n1: store|n2: join",
     .service_network = "10.96.0.0/16"},
    {.name = "growth leaves others alone",
     {BARE(2), OLD ALONE},
     "n2: install fleet 3.2.0; join",
     .named = 1,
     .id = "A"},
    {.name = "another destination", {ALONE, ALONE}, "", .named = 1, .id = "A"},
    {.name = "all obstacles",
     {"systemd=249\n" BARE(1), "arch=riscv64\n" BARE(2), SILENT, "default=\n" BARE(4)},
     "h1 needs systemd|no tarball of fleet for h2|h3 cannot be surveyed|h4 has no address"},
    {.name = "clones", {BARE(1), BARE(1)}, "same machine ID|same host name|same address"},
    {.name = "clone of a member",
     {"id=" ID(1) "\n" BARE(2), ALONE},
     "same machine ID",
     .named = 1,
     .id = "A"},
    {.name = "no ID", {"id=uninitialized\n" BARE(1)}, "no valid machine ID"},
    {.name = "two clusters", {ALONE, "status={'cluster':'B'}\n" MEMBER(2)}, "different clusters"},
    {.name = "two leaders",
     {THIRD("ready"), "status={'cluster':'A','leader':'n2'}\n" MEMBER(2)},
     "different leaders"},
    {.name = "not the remembered one", {ALONE}, "another cluster than", .named = 1, .id = "B"},
    {.name = "remembered and silent",
     {BARE(2), SILENT},
     "h2 does not respond|no member of the remembered",
     .named = 1,
     .id = "A"},
    {.name = "all rebuilt", {BARE(1)}, "no member of the remembered", .named = 1, .id = "A"},
    {.name = "data without a daemon", {BARE(2), STOPPED(1)}, "no host can join"},
    {.name = "stopped", {STOPPED(1)}, "n1: start fleetd"},
    {.name = "no majority", {MEMBER(1), BARE(4)}, "reaches a leader"},
    {.name = "removed", {ALONE, MEMBER(2)}, "h2 has a cluster's data"},
    {.name = "has left", {ALONE, INSTALLED BARE(2)}, "h2 is replaced or is no member", .id = "A"},
    {.name = "rebuilt first host",
     {"id=" ID(9) "\n" BARE(3), DATA THIRD("lost")},
     "only the lost n3 has the data of db|add --replace=n3"},
    {.name = "reused address",
     {"addresses=10.0.0.3\n" BARE(4), DATA THIRD("lost")},
     "data of db|has the address of"},
    {.name = "replaced",
     {"id=" ID(9) "\n" BARE(3), DATA THIRD("lost")},
     "data of db|remove the lost machine n3|; join",
     .replace = "n3"},
    {.name = "replaced by ID",
     {BARE(4), DATA THIRD("lost"), SECOND(BOTH "," VOTER(3, "lost")), SILENT},
     "data of db|h4 is replaced|remove|; join",
     .named = 1,
     .id = "A",
     .replace = "30000000"},
    {.name = "not told to replace", {BARE(4), DATA THIRD("lost")}, "n4: install"},
    {.name = "alive", {BARE(4), THIRD("hung")}, "only a lost machine", .replace = "n3"},
    {.name = "replaced before", {THIRD("ready"), MEMBER(3)}, "removes nothing", .replace = "n3"},
    {.name = "replace without a cluster",
     {BARE(3)},
     "removes nothing: no host|needs a cluster",
     .replace = "n3"},
    {.name = "upgrade",
     {OLD THIRD("ready"), "build=old\n" MEMBER(2)},
     "n1: replace fleet 3.1.0 by 3.2.0|by another build"},
    {.name = "upgrade to a new level",
     {OLD "status={'cluster':'A','featureLevel':13,'leader':'n1'}\n" ALONE},
     "the feature level rises|n1: replace"},
    {.name = "upgrade of one voter", {OLD ALONE}, "n1: replace"},
    {.name = "upgrade without a spare voter", {OLD THIRD("lost")}, "would cost the majority"},
    {.name = "older laptop", {"version=3.2.10\nbuild=next\n" ALONE}, "downgrade with --package"},
    {.name = "downgrade", {"version=3.2.10\nbuild=next\n" ALONE}, "by 3.2.9", .chosen_version = "3.2.9"},
    {.name = "below the level",
     {"build=next\n" ALONE, BARE(2)},
     "h1 cannot get|h2 cannot get",
     .chosen_version = "3.1.0"},
    {.name = "RPM", {"format=an RPM\n" OLD ALONE}, "which setup leaves alone"},
    {.name = "sudo", {"outsider=admin\n" ALONE}, "add admin to the group"},
    {.name = "network",
     {ALONE, "addresses=10.0.0.2 10.5.0.2\n" BARE(2)},
     "n1 keeps its address|as 10.5.0.2",
     .network = "10.5.0.0/24"},
    {.name = "outside the network", {BARE(1)}, "no address in the range", .network = "10.5.0.0/24"},
    {.name = "the members' network",
     {ALONE, "default=192.0.2.2\nroutes=10.0.0.0/16\n" BARE(2)},
     "as 10.0.0.2"},
    {.name = "public_ip", {"configured=192.0.2.1\n" BARE(1)}, "as 192.0.2.1"},
    {.name = "range in use",
     {"routes=0.0.0.0/1 10.96.3.4\n" BARE(1)},
     "create",
     .service_network = "10.196.0.0/16"},
    {.name = "wide route", {"routes=10.0.0.0/8\n" BARE(1)}, "create", .service_network = "172.30.0.0/16"},
    {.name = "ufw",
     {UFW " 10.0.0.2 10.0.0.8 10.0.0.9\nown_rules=mesh 10.0.0.2 10.0.0.9\n" THIRD("ready")},
     "n1: allow 10.0.0.3 in ufw; remove 10.0.0.9 from ufw"},
    {.name = "rules stay without a leader", {UFW "\nown_rules=10.0.0.2\n" STOPPED(1)}, "n1: start fleetd."},
    {.name = "firewalld",
     {"firewall=firewalld\n" ALONE, "firewall=firewalld\n" BARE(2)},
     "n1 has no rule for 80/tcp, 443/tcp, mesh:|n1: allow 10.0.0.2 in|allow 80/tcp, 443/tcp, mesh, 10.0.0.1 "
     "in"},
    {.name = "deleted rules", {"firewall=firewalld\nown_rules=80/tcp 443/tcp mesh\n" ALONE}, ""},
    {.name = "mistyped",
     {BARE(4), DATA THIRD("lost")},
     "removes nothing: the cluster has no such machine|n3 would stay",
     .replace = "m3"},
    {.name = "moved to another cluster",
     {"status={'cluster':'B'}\n" SECOND(VOTER(2, "ready")), ALONE},
     "h1 belongs to another cluster now",
     .id = "A"},
    {.name = "same members", {SECOND(BOTH "," VOTER(3, "hung")), THIRD("ready")}, ""},
    {.name = "omitted member", {SECOND(BOTH), THIRD("ready")}, "h1 and h2 disagree"},
    {.name = "invented leader",
     {SECOND(BOTH "," VOTER(3, "ready") ",{'leader':true,'address':'192.0.2.1:7390'}"), THIRD("ready"),
      BARE(4)},
     "h1 and h2 disagree"},
    {.name = "one host's word",
     {BARE(4), THIRD("ready"), SILENT},
     "h3 does not respond|only h2 reports",
     .named = 1,
     .id = "A"},
    {.name = "one host's word by two logins",
     {BARE(4), THIRD("ready"), THIRD("ready"), MEMBER(2)},
     "only h2 reports",
     .named = 1,
     .id = "A"},
    {.name = "one host's word among the named", {THIRD("ready"), MEMBER(2), BARE(4)}, "only h1 reports"},
    {.name = "one host's word drops no host", {ALONE, SILENT}, "h2 is replaced|only h1 reports", .id = "A"},
    {.name = "one host's word opens no firewall",
     {THIRD("ready"), UFW "\n" MEMBER(2)},
     "only h1 reports",
     .id = "A"},
    {.name = "one host's word is not needed", {THIRD("ready"), STOPPED(2)}, "n2: start fleetd", .id = "A"},
    {.name = "vouched for",
     {BARE(4), THIRD("ready"), SILENT},
     "h3 does not respond|; join",
     .named = 2,
     .id = "A"},
    {.name = "an untrusted host is no contact",
     {BARE(4), SECOND(BOTH), SILENT},
     "h3 does not respond|name a voter",
     .named = 1,
     .id = "A",
     .untrusted = 2},
    {.name = "an untrusted host is no witness",
     {BARE(4), THIRD("ready"), MEMBER(2)},
     "; join",
     .named = 1,
     .id = "A",
     .untrusted = 3},
    {.name = "the founder is silent",
     {BARE(2), SILENT},
     "h2 does not respond, and may have created",
     .named = 1},
    {.name = "the founder has created it",
     {BARE(2), "unconfigured=yes\n" ALONE},
     "; join|n1: store",
     .named = 1},
    {.name = "the founder has not",
     {BARE(2), INSTALLED BARE(1)},
     "n2: install fleet 3.2.0; create",
     .named = 1},
    {.name = "packages",
     {"missing=podman rsync\n" BARE(2), "missing=podman\n" ALONE},
     "n2: install podman rsync; install fleet"},
    {.name = "packages of add-ons",
     {"systems=rocky fedora\n" BARE(2), ALONE},
     "if needed: jq bind-utils.",
     .program = "jq|dig dnsutils fedora:bind-utils|jq"},
    {.name = "ports of add-ons",
     {UFW "\n" BARE(2), UFW "\n" ALONE},
     "allow 53/udp, 10.0.0.1 in|n1: allow 10.0.0.2 in",
     .port = "53/udp"},
    {.name = "iptables",
     {"firewall=iptables\n" BARE(1), BARE(2)},
     "80/tcp, 443/tcp, mesh, podman-input, podman-from, podman-to, 10.0.0.2 in iptables|n2:"},
    {.name = "iptables without a file",
     {"firewall=iptables\nforgets_rules=yes\n" BARE(1)},
     "next boot loses|in iptables"},
    {.name = "another program has a port",
     {"firewall=iptables\nstrangers=22/tcp 80/tcp\n" BARE(1)},
     "80/tcp stays closed in iptables on n1|allow 443/tcp, mesh"},
    {.name = "a member with its own iptables",
     {BARE(2), "firewall=iptables\nown_rules=53/udp\n" ALONE},
     "podman-to, 10.0.0.2: if|n2:"},
    {.name = "a member with the iptables of setup",
     {BARE(2), "firewall=iptables\nown_rules=mesh\n" ALONE},
     "podman-to: if|n2:|n1: allow 10.0.0.2 in iptables"},
    {.name = "names that differ only in their domain",
     {"hostname=srv.fra.example\n" BARE(1), "hostname=SRV.ams.example\n" BARE(2),
      "hostname=srv2.ams.example\n" BARE(3)},
     "srv.fra.example and SRV.ams.example have the same name|; create|; join|; join"},
    {.name = "the name of a member, with a domain",
     {"hostname=n1.example\n" BARE(2), ALONE},
     "n1 and n1.example have|; join"},
    {.name = "ip6tables", {"refuses_ipv6=yes\n" BARE(1)}, "ip6tables on n1 refuses|n1:"},
    {.name = "only IPv6", {"default=\naddresses=2001:db8::1\n" BARE(1)}, "h1 has only IPv6"},
    {.name = "only IPv6, with its range",
     {"default=\naddresses=2001:db8::1\n" BARE(1)},
     "h1 has only IPv6",
     .network = "2001:db8::/64"},
    {.name = "a range of IPv6",
     {"addresses=10.0.0.1 2001:db8::1\n" BARE(1)},
     "h1 would use 2001:db8::1",
     .network = "2001:db8::/64"},
    {.name = "a cluster with IPv6 grows",
     {"members={'voters':5,'members':[{'machineID':'" ID(1) "','address':'[2001:db8::1]:7390'}]}\n" MEMBER(1),
      "default=\naddresses=2001:db8::2\n" BARE(2)},
     "as 2001:db8::2",
     .network = "2001:db8::/64"},
    {.name = "one public address",
     {TWO_NETWORKS(1) BARE(1)},
     "as 192.0.2.1.",
     .chosen_version = "3.3.0",
     .dialed = {"192.0.2.1"}},
    {.name = "one private address",
     {BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .dialed = {"10.0.0.1"}},
    {.name = "a private network",
     {TWO_NETWORKS(1) BARE(1), TWO_NETWORKS(2) BARE(2), TWO_NETWORKS(3) BARE(3)},
     "as 10.0.0.1; send visitors to 192.0.2.1.|visitors to 192.0.2.2.|visitors to 192.0.2.3.",
     .chosen_version = "3.3.0",
     .network = "10.0.0.0/24",
     .dialed = {"192.0.2.1", "10.0.0.2", "203.0.113.3"}},
    {.name = "a public address beside the default route",
     {"addresses=10.0.0.1 192.0.2.1\n" BARE(1)},
     "visitors to 192.0.2.1.",
     .chosen_version = "3.3.0",
     .dialed = {"192.0.2.1"}},
    {.name = "NAT",
     {BARE(1), BARE(2), BARE(3)},
     "visitors to 203.0.113.1.|as 10.0.0.2.|as 10.0.0.3.",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1", "", "127.0.0.1"}},
    {.name = "forwarded ports of ssh",
     {BARE(1), BARE(2)},
     "as 10.0.0.1.|as 10.0.0.2.",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1", "203.0.113.1"}},
    {.name = "a VPN",
     {"addresses=10.0.0.1 100.64.0.1\n" BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .dialed = {"100.64.0.1"}},
    {.name = "the user's outer address",
     {"own_outer=yes\n" BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1"}},
    {.name = "a version without an outer address", {BARE(1)}, "as 10.0.0.1.", .dialed = {"203.0.113.1"}},
    {.name = "a named member",
     {CURRENT ALONE},
     "n1: send visitors to 203.0.113.1.",
     .dialed = {"203.0.113.1"}},
    {.name = "an upgrade keeps the visitors",
     {CURRENT ALONE},
     "to store 203.0.113.1 for them, run fleetctl setup h1",
     .id = "A",
     .dialed = {"203.0.113.1"}},
    {.name = "a stored outer address", {CURRENT "outer=203.0.113.1\n" ALONE}, "", .dialed = {"203.0.113.1"}},
    {.name = "a stored outer address, seen from within",
     {CURRENT "outer=203.0.113.1\n" ALONE},
     "",
     .dialed = {"10.0.0.1"}},
    {.name = "a new outer address",
     {CURRENT "outer=203.0.113.1\n" ALONE},
     "visitors to 203.0.113.9.",
     .id = "A",
     .dialed = {"203.0.113.9"}},
    {.name = "an upgrade of a named member keeps the visitors",
     {"build=old\n" ALONE},
     "feature level rises|to store 203.0.113.1 for them|by 3.3.0.",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1"}},
    {.name = "so does its repetition",
     {CURRENT THIRD("ready"), "build=old\n" SECOND(BOTH "," VOTER(3, "ready"))},
     "feature level rises|to store 203.0.113.1 for them|n2: replace",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1"}},
    {.name = "a private default route, as Vagrant has",
     {"default=10.0.2.15\naddresses=10.0.2.15 10.0.0.1\n" BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .network = "10.0.0.0/24"},
    {.name = "a private NAT",
     {BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .dialed = {"192.168.1.1"}},
    {.name = "a gateway that changes the port of ssh",
     {"tcp_ports=2222\n" BARE(1)},
     "as 10.0.0.1.",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1"}},
    {.name = "a second host behind the stored address",
     {BARE(2), CURRENT "outer=203.0.113.1\n" ALONE},
     "as 10.0.0.2.|n1: no longer send visitors to 203.0.113.1.",
     .named = 1,
     .id = "A",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1", "203.0.113.1"}},
    {.name = "an outer address from the API",
     {EFFECTIVE("192.0.2.7") CURRENT ALONE},
     "",
     .dialed = {"203.0.113.1"}},
    {.name = "the stored address is in effect",
     {EFFECTIVE("203.0.113.1") CURRENT "outer=203.0.113.1\n" ALONE},
     "visitors to 203.0.113.9.",
     .dialed = {"203.0.113.9"}},
    {.name = "a later drop-in",
     {"outer_file=50.conf\n" BARE(1)},
     "50.conf on n1 sets default_outer_ipv4",
     .chosen_version = "3.3.0",
     .dialed = {"203.0.113.1"}},
    {.name = "a lost outer address",
     {CURRENT "outer=10.5.0.1\n" ALONE},
     "no longer send visitors to 10.5.0.1."},
};

static void parse(struct survey *survey, const char *text)
{
    _cleanup_(freep) char *copy = xstrdup(text);

    for (char *quote = copy; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    survey_parse(survey, *copy != '\0' ? copy : NULL);
}

static void compare(const struct row *row, const struct setup_plan *plan)
{
    const struct strlist *rest = plan->obstacles.count > 0 ? &plan->obstacles : &plan->actions;
    _cleanup_(strlist_done) struct strlist lines = {0}, expected = {0};
    bool matches;

    strlist_copy(&lines, &plan->warnings);
    for (size_t i = 0; i < rest->count; i++)
        strlist_take(&lines, xasprintf("%s.", rest->items[i]));
    strlist_add_split(&expected, row->expected, '|');
    matches = lines.count == expected.count;
    for (size_t i = 0; i < lines.count && matches; i++)
        matches = strstr(lines.items[i], expected.items[i]) != NULL;
    if (!matches)
        fail_msg("%s:\n%s", row->name, strlist_join(&lines, "\n"));
    if (row->service_network != NULL)
        assert_string_equal(plan->service_network, row->service_network);
}

static void test_plans(void **state)
{
    for (const struct row *row = rows; row < rows + ARRAY_SIZE(rows); row++) {
        struct packages packages = {{{.arch = "x86_64",
                                      .version = (char *)(row->chosen_version ?: "3.2.0"),
                                      .build = "new",
                                      .is_chosen = row->chosen_version != NULL}},
                                    1};
        struct survey hosts[] = {
            {.destination = "h1"}, {.destination = "h2"}, {.destination = "h3"}, {.destination = "h4"}};
        _cleanup_(strlist_done) struct strlist replace = {0};
        _cleanup_(setup_plan_done) struct setup_plan plan = {0};
        _cleanup_(addon_needs_done) struct addon_needs addons = {0};
        struct setup_input input = {.hosts = hosts,
                                    .packages = &packages,
                                    .name = "c",
                                    .id = row->id,
                                    .replace = &replace,
                                    .addons = &addons};

        strlist_add_split(&addons.programs, row->program ?: "", '|');
        strlist_add_split(&addons.ports, row->port ?: "", ' ');
        strlist_add_split(&replace, row->replace ?: "", ' ');
        if (row->network != NULL)
            assert_int_equal(network_parse(row->network, &input.network, NULL), 0);
        for (; input.count < ARRAY_SIZE(hosts) && row->hosts[input.count] != NULL; input.count++) {
            hosts[input.count].is_named = (row->id == NULL && row->named == 0) || input.count < row->named;
            hosts[input.count].is_untrusted = input.count + 1 == row->untrusted;
            hosts[input.count].dialed = (struct dialed){.port = "22"};
            strcpy(hosts[input.count].dialed.address, row->dialed[input.count] ?: "");
            parse(&hosts[input.count], row->hosts[input.count]);
        }
        setup_plan_make(&input, &plan);
        compare(row, &plan);
        for (size_t i = 0; i < input.count; i++)
            survey_done(&hosts[i]);
    }
}

static void test_level_of_this_version(void **state)
{
    assert_int_equal(setup_level_of(PACKAGE_VERSION), FEATURE_LEVEL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_plans),
                                       cmocka_unit_test(test_level_of_this_version)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
