/* SPDX-License-Identifier: Apache-2.0 */
/* The verdicts of check-host for facts that a lab host cannot have. The lab tests the real ufw and nft. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetctl/check_host/checks.h"

#define ID  "0123456789abcdef0123456789abcdef"
#define GIB (UINT64_C(1) << 30)

static json_t *status, *config, *ports, *ruleset;

static int setup(void **state)
{
    status = json_pack("{s:s, s:b, s:b}", "cluster", "c", "session", 1, "systemd", 1);
    config = json_pack("{s:s, s:i, s:i, s:i}", "publicIP", "10.0.0.2", "clusterPort", 7390,
                       "firstDynamicPort", 20000, "lastDynamicPort", 29999);
    ports = json_pack("{s:s, s:s, s:[{s:s, s:s}]}", "from", "node1", "fromIP", "10.0.0.1", "ports", "purpose",
                      "cluster", "result", "open");
    ruleset = json_pack("{s:[]}", "nftables");
    return 0;
}

static int teardown(void **state)
{
    json_decref(status);
    json_decref(config);
    json_decref(ports);
    json_decref(ruleset);
    return 0;
}

static struct host_facts fit_host(void)
{
    const struct disk_facts disk = {"/var/lib/fleet", .is_known = true, .free_bytes = GIB, .all_bytes = GIB};

    return (struct host_facts){
        .is_root = true,
        .runs_systemd = true,
        .has_podman = true,
        .has_rsync = true,
        .trial.result = TRIAL_WORKS,
        .is_clock_synchronized = true,
        .systemd.text = (char *)"257.8-1",
        .quadlet.text = (char *)"5.4.2",
        .nft.text = (char *)"{}",
        .controllers = (char *)"cpuset cpu io memory pids",
        .machine_id = (char *)ID,
        .hostname = "node2",
        .status = status,
        .config = config,
        .ports = ports,
        .ip = "10.0.0.2",
        .interface = "eth0",
        .data = disk,
        .files = disk,
        .firewall = {.is_known = true, .ruleset = ruleset},
        .name = (char *)"node2.machine.fleet.internal",
        .names = NAMES_RESOLVED,
    };
}

/* 'expected' has the checks that are not ok: "clock=warning disk=unfit". */
static void assert_findings(const struct host_facts *facts, const char *expected)
{
    _cleanup_(json_decrefp) json_t *checks = checks_run(facts);
    _cleanup_(strbuf_done) struct strbuf found = {0};
    const json_t *check;
    size_t i;

    json_array_foreach (checks, i, check) {
        const bool is_ok = streq(ctl_api_text(check, "state"), CHECK_OK);

        assert_true(is_ok == (ctl_api_text(check, "remedy")[0] == '\0'));
        if (!is_ok)
            strbuf_addf(&found, "%s%s=%s", found.size > 0 ? " " : "", ctl_api_text(check, "name"),
                        ctl_api_text(check, "state"));
    }
    assert_string_equal(found.size > 0 ? found.text : "", expected);
}

#define ASSERT_WITH(change, expected)     \
    do {                                  \
        struct host_facts f = fit_host(); \
        change;                           \
        assert_findings(&f, expected);    \
    } while (0)

static void test_each_fault_has_its_finding(void **state)
{
    ASSERT_WITH((void)0, "");
    ASSERT_WITH(f.systemd.text = (char *)"249.11-0ubuntu3", "systemd=unfit");
    ASSERT_WITH(f.runs_systemd = false, "systemd=unfit");
    ASSERT_WITH(f.trial.result = TRIAL_UNTRIED, "container=unchecked");
    ASSERT_WITH(f.trial.result = TRIAL_CANNOT_SIGNAL, "container=warning");
    ASSERT_WITH((f.trial = (struct container_trial){TRIAL_DOES_NOT_START, "Error: crun"}),
                "container=warning");
    ASSERT_WITH(f.quadlet.text = "4.9.3", "podman=warning");
    ASSERT_WITH(f.quadlet = (struct tool_output){.is_missing = true}, "podman=warning");
    ASSERT_WITH(f.controllers = (char *)"cpuset memory pids", "cgroups=warning");
    ASSERT_WITH(f.has_rsync = false, "rsync=warning");
    ASSERT_WITH(f.controllers = NULL, "cgroups=warning");
    ASSERT_WITH(f.machine_id = (char *)"", "machine-id=unfit");
    ASSERT_WITH(f.machine_id = (char *)"uninitialized", "machine-id=unfit");
    ASSERT_WITH(f.is_id_volatile = true, "machine-id=unfit");
    ASSERT_WITH(strcpy(f.hostname, "localhost.localdomain"), "hostname=warning");
    ASSERT_WITH(f.namesake = (char *)"node2.ams.example", "hostname=warning");
    ASSERT_WITH(f.is_clock_synchronized = false, "clock=warning");
    ASSERT_WITH(f.ahead_ms = -60000, "clock=unfit");
    ASSERT_WITH(f.files.free_bytes = 1000, "disk=unfit");
    ASSERT_WITH(f.data.all_bytes = 100 * f.data.free_bytes--, "disk=warning");
    ASSERT_WITH(f.data.is_volatile = true, "disk=unfit");
    ASSERT_WITH(f.data.lacks_inodes = true, "disk=unfit");
    ASSERT_WITH(f.files.lacks_program_label = true, "disk=warning");
    ASSERT_WITH(f.files.is_noexec = true, "disk=warning");
    ASSERT_WITH(f.tracks_strictly = true, "nftables=warning");
    ASSERT_WITH(f.names = NAMES_ONLY_AT_SERVER, "names=unfit");
}

static void test_what_is_unknown_is_not_ok(void **state)
{
    ASSERT_WITH(f.ports = NULL, "cluster-port=unchecked announced-ports=unchecked");
    ASSERT_WITH(f.firewall.has_legacy = true, "dynamic-ports=unchecked forwarding=unchecked");
    ASSERT_WITH((f.is_root = false, f.nft.text = NULL, f.firewall = (struct firewall){0}),
                "nftables=unchecked dynamic-ports=unchecked forwarding=unchecked");
}

static void assert_remedy(const struct host_facts *facts, const char *name, const char *part)
{
    _cleanup_(json_decrefp) json_t *checks = checks_run(facts);
    const char *remedy = ctl_api_text(ctl_api_find(checks, "name", name), "remedy");

    if (strstr(remedy, part) == NULL)
        fail_msg("%s: %s", name, remedy);
}

static void test_a_closed_port_names_the_firewalls(void **state)
{
    _cleanup_(json_decrefp) json_t *closed = json_pack(
        "{s:[{s:s, s:s}, {s:s, s:s}, {s:s, s:s}]}", "ports", "purpose", "cluster", "result", "timed out",
        "purpose", "dynamic", "result", "timed out", "purpose", "announced", "result", "timed out");
    _cleanup_(json_decrefp) json_t *own =
        json_pack("{s:s, s:i, s:i, s:i}", "publicIP", "10.0.0.2", "clusterPort", 7000, "firstDynamicPort",
                  25000, "lastDynamicPort", 31000);
    static const char *const names[] = {"member", "cluster-port", "dynamic-ports", "announced-ports"};
    struct host_facts facts = fit_host();

    facts.config = own;
    facts.ports = closed;
    facts.member = (struct member_facts){.address = "10.0.0.1:7390", .error = "Connection timed out"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_remedy(&facts, names[i],
                      "provider's firewall and in the hosts' own: at least TCP 7000, the dynamic_ports (TCP "
                      "and UDP 25000-31000)");
    facts.firewall.has_legacy = true;
    assert_remedy(&facts, "firewall", "iptables -I INPUT");
}

static void test_rules_of_ufw(void **state)
{
    static const struct {
        const char *rules;
        enum passage passage;
    } cases[] = {
        {"22/tcp (OpenSSH)   ALLOW IN    Anywhere", PASSAGE_CLOSED},
        {"80,7000:8000/tcp   ALLOW IN    Anywhere   # DENY IN", PASSAGE_OPEN},
        {"7390/udp           ALLOW IN    Anywhere", PASSAGE_CLOSED},
        {"7390 (v6)          ALLOW IN    Anywhere (v6)", PASSAGE_CLOSED},
        {"7390               ALLOW OUT   Anywhere", PASSAGE_CLOSED},
        {"7390               ALLOW FWD   Anywhere", PASSAGE_CLOSED},
        {"Anywhere on wg0    ALLOW IN    Anywhere", PASSAGE_CLOSED},
        {"Anywhere on eth+   ALLOW IN    Anywhere", PASSAGE_OPEN},
        {"10.0.0.2 7390/tcp  ALLOW IN    10.0.0.0/24", PASSAGE_SOME},
        {"7390  DENY IN  Anywhere\n7390  ALLOW IN  Anywhere", PASSAGE_CLOSED},
    };
    const struct packet packet = {.destination = "10.0.0.2", .in = "eth0", .port = 7390};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text =
            xasprintf("Status: active\nDefault: deny (incoming), allow (outgoing), deny (routed)\n\n%s",
                      cases[i].rules);

        if (firewall_pass(&(struct firewall){.is_known = true, .ufw = text}, &packet).passage !=
            cases[i].passage)
            fail_msg("%s", cases[i].rules);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_fault_has_its_finding),
        cmocka_unit_test(test_what_is_unknown_is_not_ok),
        cmocka_unit_test(test_a_closed_port_names_the_firewalls),
        cmocka_unit_test(test_rules_of_ufw),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
