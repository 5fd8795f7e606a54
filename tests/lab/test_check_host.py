# SPDX-License-Identifier: Apache-2.0
"""fleetctl check-host with real firewalls, and the problem of a closed cluster port."""

from __future__ import annotations

import json
from pathlib import Path

import debs
from containers import Image, give_podman, inside, podman, write_quadlet
from fleet import Cluster, install_names, write_service
from lab import Host, Lab, wait_until
from testing import NotHere, lab_test

TOPIC = "observing"
BASE = "ct state established,related accept; iif lo accept;"


def check(host: Host, *arguments: str, user: str = "root") -> dict[str, str]:
    """The state of each check."""
    done = host.run(["setpriv", f"--reuid={user}", "fleetctl", "check-host", "-o", "json", *arguments], check=False, timeout=90)
    result = json.loads(done.stdout)
    states = {item["name"]: item["state"] for item in result["checks"]}
    assert done.returncode == ("unfit" in states.values()) == (not result["fit"]), done.stdout
    assert all((item["remedy"] == "") == (item["state"] == "ok") for item in result["checks"]), done.stdout
    return states


def expect(host: Host, *arguments: str, user: str = "root", **wanted: str) -> None:
    """Also, no other check is unfit."""
    states = {name.replace("-", "_"): state for name, state in check(host, *arguments, user=user).items()}
    assert {name: state for name, state in states.items() if name in wanted or state == "unfit"} == wanted, \
        host.run(["fleetctl", "check-host", *arguments], check=False, timeout=90).stdout


def set_rules(host: Host, rules: str, more: str = "") -> None:
    host.run(["nft", "-f", "-"], input=f"table inet own\ndelete table inet own\ntable inet own {{\n{more}\n"
                                       f"chain input {{ type filter hook input priority 0; {rules}\n}}\n}}\n")


def closed_ports(cluster: Cluster) -> list[str]:
    status = json.loads(cluster.ctl(cluster.hosts[0], "status", "-o", "json", check=False).stdout)
    return [problem["reason"] for problem in status["problems"] if problem["kind"] == "port-unreachable"]


@lab_test(tier="story", pages=["network.md"], hosts=2, deadline_s=120)
def test_before_and_after_a_join(lab: Lab) -> None:
    one, two = lab.hosts
    cluster = Cluster(lab, hosts=[one])
    cluster.start()
    expect(one, cluster_port="unchecked", firewall="ok", fleetd="ok")
    cluster.configure(two, {"join": None, "join_token_file": None, "cluster_listen": "[::]:7400"})
    cluster.install(two)
    expect(two, one.ip, member="ok", fleetd="unchecked", cluster_port="unchecked", machine_id="unchecked", address="ok")
    expect(two, f"{one.ip}:7391", member="unfit")
    expect(two, user="nobody", firewall="unchecked", nftables="unchecked")
    set_rules(two, f"policy drop; {BASE} tcp dport {{ 7390, 20000-29999 }} accept")
    expect(two, firewall="unfit", dynamic_ports="ok")
    set_rules(two, "")
    own_id = two.read("/etc/machine-id")
    two.run(["tee", "/etc/machine-id"], input=one.read("/etc/machine-id"))
    expect(two, one.ip, machine_id="unfit")
    two.run(["tee", "/etc/machine-id"], input=own_id)
    cluster.add(two)
    for host in lab.hosts:
        expect(host, cluster_port="ok", machine_id="ok", dynamic_ports="ok", member="ok")
    set_rules(two, "", f"chain nat {{ type nat hook output priority -100; ip daddr 10.77.0.99 dnat ip to {two.ip}; }}")
    expect(two, "10.77.0.99", machine_id="warning")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_the_rules_are_read_as_the_kernel_applies_them(lab: Lab) -> None:
    one, two = lab.hosts
    Cluster(lab, hosts=[two]).install(two)
    two.write("/etc/fleet/fleet.conf", f"public_ip = {two.ip}\n")
    for host in lab.hosts:
        host.run(["systemd-run", "--quiet", "python3", "-m", "http.server", "7390"])
    connect = ["python3", "-c", "import socket, sys; socket.create_connection((sys.argv[1], 7390), 2)"]
    wait_until(lambda: one.run([*connect, two.ip]) and two.run([*connect, one.ip]), 30, "the servers")
    for rules, more in (
            ("policy drop; tcp dport 22 accept; udp dport 7390 accept", ""),
            ("policy drop; ip saddr 10.77.0.0/24 tcp dport 7000-8000 counter accept", ""),
            ("policy drop; ip saddr 192.0.2.1 accept; ip6 saddr ::/0 accept", ""),
            ("policy drop; ip saddr @peers jump allowed", f"set peers {{ type ipv4_addr; elements = {{ {one.ip} }}; }}\n"
                                                          "chain allowed { meta l4proto { tcp, udp } th dport 7390 accept; }"),
            ("policy drop; goto early; accept", "chain early { tcp dport 7390 return; accept; }"),
            ("policy drop; tcp dport vmap { 22 : drop, 7390 : accept }", ""),
            ("policy drop; iifname \"wg*\" accept", ""),
            ("tcp dport != 22 reject with tcp reset", ""),
            ("ct state invalid drop; tcp dport 7390 accept; reject", "")):
        set_rules(two, rules.replace("policy drop;", f"policy drop; {BASE}") if "policy" in rules else BASE + rules, more)
        passes = one.run([*connect, two.ip], check=False).returncode == 0
        assert check(two, one.ip)["firewall"] == ("ok" if passes else "unfit"), rules
    set_rules(two, f"policy drop; {BASE} meta mark 5 accept")
    assert check(two, one.ip)["firewall"] == "unchecked"


@lab_test(tier="long", hosts=3, deadline_s=400)
def test_a_closed_cluster_port_is_a_problem(cluster: Cluster) -> None:
    """The established connections last, so nothing else shows it."""
    for host in cluster.hosts:
        set_rules(host, BASE)  # The kernel tracks connections only while a rule needs that.
    cluster.wait_voters(3)
    leader = cluster.wait_leader()
    for host in (cluster.others_of(leader)[0], leader):
        set_rules(host, f"{BASE} tcp dport 7390 drop")
        expect(host, cluster_port="unfit", firewall="unfit")
        [reason] = wait_until(lambda: closed_ports(cluster), 90, "the problem")
        assert f"to {host.ip}:7390 has failed (timed out)" in reason, reason
        set_rules(host, BASE)
        expect(host, cluster_port="ok")
        wait_until(lambda: closed_ports(cluster) == [], 30, "the problem to end")
    assert "disconnected without" not in cluster.journals(1000)


@lab_test(tier="long", hosts=2, deadline_s=120)
def test_one_address_of_a_name_suffices(cluster: Cluster) -> None:
    one, two = cluster.hosts
    for host in cluster.hosts:
        host.write("/etc/hosts", f"fd77::{two.number} both\n{two.ip} both\n")
    cluster.configure(two, {"cluster_address": "both:7390"})
    two.systemctl("restart", "fleetd")
    cluster.wait_ready()
    wait_until(lambda: "both:7390" in cluster.ctl(one, "list-members", "-o", "json").stdout, 30, "the new address")
    for family in ("ipv4", "ipv6"):
        set_rules(two, f"{BASE} meta nfproto {family} tcp dport 7390 reject with tcp reset")
        assert check(two)["cluster-port"] == "ok", family


@lab_test(tier="long", hosts=2, deadline_s=180)
def test_a_firewall_drops_the_first_address_of_a_name(lab: Lab) -> None:
    """The firewalls of the guide do that to a name with an IPv6 address."""
    one, two = lab.hosts
    for host in lab.hosts:
        host.write("/etc/hosts", "".join(f"{other.ip6} {other.name}\n{other.ip} {other.name}\n" for other in lab.hosts))
        set_rules(host, f"{BASE} meta nfproto ipv6 tcp dport 7390 drop")
    cluster = Cluster(lab, conf={"voters": "1", "agent_ttl": "10s"},
                      host_conf={two.number: {"join": f"{one.name}:7390", "cluster_address": f"{two.name}:7390"}})
    cluster.start()
    two.systemctl("kill", "--kill-whom=main", "--signal=STOP", "fleetd")
    state = wait_until(lambda: cluster.state_of(two), 40, "the leader to probe the host",
                       accept=lambda state: state in ("hung", "lost"))
    two.systemctl("kill", "--kill-whom=main", "--signal=CONT", "fleetd")
    assert state == "hung", state


@lab_test(tier="long", topic="containers", hosts=1, deadline_s=240)
def test_a_flush_has_deleted_the_rules_of_podman(cluster: Cluster) -> None:
    [host] = cluster.hosts
    image = give_podman(cluster).push("web:1", Image("here"))
    web = write_quadlet(host, "web.container", f"Image={image}", "PublishPort=8080-8081:8080-8081")
    cluster.ctl(host, "start", web, timeout=120)
    expect(host, forwarding="ok")
    host.run(["nft", "flush", "ruleset"])
    expect(host, forwarding="unfit")
    podman(host, "run", "--detach", "--publish=81:8080", image)  # Podman writes only the rules of this container.
    expect(host, forwarding="unfit")
    podman(host, "network", "reload", "--all")
    expect(host, forwarding="ok")


@lab_test(tier="long", hosts=2, deadline_s=240)
def test_a_firewall_elsewhere_and_names(cluster: Cluster) -> None:
    """The rules of the other host stand for a provider's firewall."""
    one, two = cluster.hosts
    cluster.ctl(one, "start", write_service(one, "web.service", {"Announce": "8080", "MachineID": two.name},
                                            "/usr/bin/python3 -m http.server 8080"))
    wait_until(lambda: check(two)["announced-ports"] == "ok", 30, "the service to listen")
    set_rules(one, "", "chain output { type filter hook output priority 0; tcp dport { 8080, 20000-29999 } drop; }")
    expect(two, announced_ports="unfit", dynamic_ports="unfit", cluster_port="ok", names="warning")
    set_rules(one, "")
    install_names(two, cluster.build)
    wait_until(lambda: check(two)["names"] == "ok", 30, "the names")
    two.write("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")
    expect(two, names="unfit")


@lab_test(tier="long", topic="containers", hosts=2, deadline_s=600)
def test_ufw_and_containers(cluster: Cluster) -> None:
    if not Path("/usr/sbin/ufw").exists():
        raise NotHere("ufw is missing: use --release trixie")
    one, two = cluster.hosts
    image = give_podman(cluster).push("web:1", Image("one"))
    cluster.ctl(one, "start", write_quadlet(one, "web.container", f"Image={image}", "[X-Fleet]", "Announce=8080",
                                            f"MachineID={two.name}"), timeout=200)

    def ufw(line: str) -> None:
        two.run(["ufw", *line.split()], timeout=120)
    ufw("--force enable")
    expect(two, cluster_port="unfit", firewall="unfit", dynamic_ports="unfit", announced_ports="unfit", forwarding="unfit")
    ufw("allow from 10.77.0.0/24 to any port 7390,8080,20000:29999 proto tcp")
    expect(two, cluster_port="ok", dynamic_ports="ok", announced_ports="unfit", forwarding="unfit")
    ufw("route allow in on podman+")
    ufw("route allow out on podman+")
    expect(two, announced_ports="ok", forwarding="ok", podman="ok")


@lab_test(tier="long", hosts=1, deadline_s=200)
def test_one_real_container_is_started(cluster: Cluster) -> None:
    def left() -> str:
        return host.run(["sh", "-c", "podman ps -aq; podman images -aq; podman volume ls -q; ls -d /run/fleet-check*; "
                         "ip -br link; cat /proc/sys/net/ipv4/ip_forward"]).stdout

    def said() -> str:
        return host.run(["fleetctl", "check-host"], timeout=90).stdout

    [host] = cluster.hosts
    assert "container" not in check(host)
    give_podman(cluster).stop()
    before = left()
    expect(host, container="ok")
    expect(host, user="nobody", container="unchecked")
    assert left() == before

    host.write("/etc/deny-kill.json", json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
        {"names": ["kill"], "action": "SCMP_ACT_ERRNO"}]}))
    host.write("/etc/containers/containers.conf.d/own.conf", '[containers]\nseccomp_profile = "/etc/deny-kill.json"\n')
    assert "cannot signal each other" in said()
    host.write("/etc/containers/containers.conf.d/own.conf", '[containers]\ndefault_sysctls = ["kernel.shmmax=none"]\n')
    assert "no container starts on this host: Error: " in (text := said()) and "shmmax" in text, text
    assert left() == before


@lab_test(tier="long", hosts=1, deadline_s=300)
def test_the_trial_and_a_unit_both_avoid_crun_under_apparmor(cluster: Cluster) -> None:
    """The lab's hosts have only the files of AppArmor. test_vms.py has the real profiles."""
    [host] = cluster.hosts
    debs.install(host, "runc")
    image = give_podman(cluster).push("web:1", Image("here"))
    host.run(["sh", "-ec", "mount -t tmpfs none /sys/module; mkdir -p /sys/module/apparmor/parameters /etc/apparmor.d; "
              "echo Y >/sys/module/apparmor/parameters/enabled; touch /etc/apparmor.d/crun"])
    host.systemctl("restart", "fleetd")  # It has its own mounts.
    cluster.wait_ready()
    cluster.ctl(host, "start", write_quadlet(host, "locked.container", f"Image={image}", "NoNewPrivileges=true"),
                write_quadlet(host, "plain.container", f"Image={image}"), timeout=120)
    runtimes = podman(host, "inspect", "--format={{.OCIRuntime}}", "systemd-locked", "systemd-plain").split()
    assert runtimes == ["runc", "crun"], runtimes
    assert inside(host, "locked", "grep NoNewPrivs /proc/1/status").split() == ["NoNewPrivs:", "1"]
    cluster.ctl(host, "stop", "locked", "plain", timeout=120)
    assert podman(host, "ps", "--all", "--quiet") == ""

    host.write("/etc/containers/containers.conf.d/own.conf", '[engine.runtimes]\ncrun = ["/bin/false"]\n')
    expect(host, container="ok")
    host.write("/etc/containers/containers.conf.d/sandbox.conf",
               '[engine]\nruntime = "box"\n[engine.runtimes]\nbox = ["/bin/false"]\n')
    expect(host, container="warning")
    host.run(["rm", "/etc/containers/containers.conf.d/sandbox.conf", "/etc/apparmor.d/crun"])
    expect(host, container="warning")
