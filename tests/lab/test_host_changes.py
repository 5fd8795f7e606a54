# SPDX-License-Identifier: Apache-2.0
"""docs/guide/hosts.md: hosts that are updated, that run Docker, and that become unfit."""

from __future__ import annotations

import json

import updates
from containers import give_podman, inside, podman
from docker import docker, give_docker
from fleet import Cluster, install_names, write_service
from lab import Host, Lab, wait_until
from pages import example, mesh_firewall
from test_check_host import check, set_rules
from test_private_ports import (assert_closed, container_gets, ctl, problems, route_to, server, service_address, wait_open,
                                write_server)
from testing import lab_test
from vm_fleet import network_examples

TOPIC = "containers"

# Sends from one port, and appends a byte to a file for each response.
SENDER = """import socket, sys, time
one = socket.socket(type=socket.SOCK_DGRAM)
one.settimeout(0.2)
with open(sys.argv[1], "wb", 0) as log:
    while True:
        try:
            one.sendto(b"?", (sys.argv[2], int(sys.argv[3])))
            log.write(one.recv(1))
        except OSError:
            pass
        time.sleep(0.1)
"""


def wait_finding(cluster: Cluster, *words: str) -> None:
    """Without words: until there is none."""
    wait_until(lambda: problems(cluster).get("host-unfit", ""), 300, f"the findings {words}",
               accept=lambda found: all(word in found for word in words) if words else not found)


def interrupted(cluster: Cluster) -> list[str]:
    return sorted(json.loads(line)["unit"] for line in ctl(cluster, "events", "--kind=unit.interrupted", "-ojson").splitlines())


def start_job(cluster: Cluster, host: Host) -> None:
    ctl(cluster, "start", "--no-block", write_service(
        cluster.hosts[0], "job.service", {"RunOnce": "yes", "MachineID": host.machine_id},
        "/bin/sh -c 'echo >>/root/runs; until [ -e /root/go ]; do sleep 1; done'", {"Type": "oneshot"}))
    wait_until((host.root / "root/runs").exists, 30, "the job to begin")


def finish_job(cluster: Cluster, host: Host) -> list[str]:
    """Returns the results of its runs."""
    host.write("/root/go", "")
    results = wait_until(lambda: [run["result"] for run in json.loads(ctl(cluster, "list-runs", "job", "-ojson"))], 30,
                         "the job to succeed", accept=lambda found: "succeeded" in found)
    assert len(host.read("/root/runs")) == len(results), results
    return sorted(results)


@lab_test(tier="story", topic="observing", pages=["hosts.md"], hosts=1)
def test_a_restart_from_outside_is_told(cluster: Cluster) -> None:
    [host] = cluster.hosts
    ctl(cluster, "start", write_service(host, "web.service"),
        write_service(host, "own.service", service={"Restart": "always", "ExecStopPost": "/bin/true"}))
    ctl(cluster, "restart", "own")
    host.systemctl("kill", "own")
    wait_until(lambda: host.show("own.service", "NRestarts") == "1" and host.is_active("own.service"), 30, "Restart=")
    start_job(cluster, host)
    host.systemctl("restart", "--no-block", "web", "job")
    wait_until(lambda: interrupted(cluster), 30, "the events", accept=lambda units: units == ["job.service", "web.service"])
    assert finish_job(cluster, host) == ["interrupted", "succeeded"]


@lab_test(tier="long", topic="observing", hosts=2, deadline_s=400)
def test_a_host_becomes_unfit(cluster: Cluster) -> None:
    one, two = cluster.hosts
    ctl(cluster, "start", write_service(one, "db.service", {"MachineID": two.machine_id, "Announce": "9000"},
                                        "/usr/bin/socat TCP-LISTEN:9000,fork CREATE:/root/accepted"))
    wait_until((two.root / "run/fleet-host/findings").exists, 90, "the first check")
    assert two.read("/run/fleet-host/findings") == "" and check(two)["announced-ports"] == "ok"

    two.run(["mv", "/usr/bin/rsync", "/root/"])
    set_rules(two, "tcp dport 9000 iif != lo drop")
    wait_finding(cluster, two.name, "install the package rsync", "9000 of db.service")
    ctl(cluster, "status")
    two.systemctl("restart", "fleetd")
    two.run(["mv", "/root/rsync", "/usr/bin/"])
    set_rules(two, "")
    wait_finding(cluster)
    assert not (two.root / "root/accepted").exists(), "a check has reached the program"


@lab_test(tier="long", hosts=1, deadline_s=600)
def test_a_container_without_ports_is_cut_off(cluster: Cluster) -> None:
    def run_on(network: str, *options: str) -> None:
        podman(host, "network", "create", "--disable-dns", *options, network)
        podman(host, "run", "-d", f"--network={network}", image)

    [host] = cluster.hosts
    image = give_podman(cluster).push("server:1", server())
    ctl(cluster, "apply", write_server(cluster, "worker", image, host))
    run_on("closed", "--internal")
    assert check(host)["forwarding"] == "ok"
    host.run(["sysctl", "-w", "net.ipv4.ip_forward=0"])
    wait_finding(cluster, "net.ipv4.ip_forward is 0")
    host.run(["sysctl", "-w", "net.ipv4.ip_forward=1"])
    for driver, repaired in (("nftables", "ok"), ("iptables", "unchecked")):  # nft cannot show all matches of iptables.
        host.run(["nft", "flush", "ruleset"])
        host.write("/etc/containers/containers.conf.d/driver.conf", f'[network]\nfirewall_driver = "{driver}"\n')
        run_on(driver)  # It restores only the rules of its own network.
        assert check(host)["forwarding"] == "unfit"
        wait_finding(cluster, "masquerades", "podman network reload --all")
        podman(host, "network", "reload", "--all")
        assert check(host)["forwarding"] == repaired
        wait_finding(cluster)


@lab_test(tier="long", hosts=2, deadline_s=300)
def test_udp_senders_reach_a_restarted_container(cluster: Cluster) -> None:
    def wait_responses() -> None:
        for log in logs:
            size = log.stat().st_size
            wait_until(lambda: log.stat().st_size > size + 3, 20, f"responses in {log}")

    one, two = cluster.hosts
    image = give_podman(cluster).push("server:1", server())
    for host in cluster.hosts:
        install_names(host, cluster.build)
    ctl(cluster, "set", "service_network=10.96.0.0/16")
    ctl(cluster, "apply", write_server(cluster, "echo", image, two, ["PublishPort=5514:5353/udp"], "Announce=5353/udp"))
    logs = []
    for host in cluster.hosts:
        for address, port in ((two.ip, "5514"), (service_address(host, "echo"), "5353")):
            host.write(f"/run/{port}", "")
            host.run(["systemd-run", "--quiet", "python3", "-c", SENDER, f"/run/{port}", address, port])
            logs.append(host.root / "run" / port)
    wait_responses()
    ctl(cluster, "restart", "echo")
    wait_responses()

    ctl(cluster, "stop", "echo")
    two.write("/etc/containers/containers.conf.d/driver.conf", '[network]\nfirewall_driver = "iptables"\n')  # As on Ubuntu 24.04.
    for verb in ("start", "restart"):
        ctl(cluster, verb, "echo")
        wait_responses()


@lab_test(tier="long", hosts=3, spare=2, deadline_s=900, conf={"voters": "1"})
def test_containers_work_beside_docker(cluster: Cluster) -> None:
    def check_both() -> None:
        wait_open(one, [f"tcp {two.ip} 8080"])
        wait_open(outsider, [f"tcp {two.ip} 81", f"tcp {two.ip} 82"])
        container_gets(two, "web.service", f"{one.ip}:9000")
        assert docker(two, "exec", "old", "wget", "-qO-", "-T5", f"http://{one.ip}:9000/") == "here"
        old = docker(two, "inspect", "-f", "{{.NetworkSettings.Networks.old.IPAddress}}", "old")
        outsider.run(["ip", "route", "replace", old, "via", two.ip])
        assert_closed(outsider, [f"tcp {two.ip} 8080", f"tcp {old} 8081", f"tcp {route_to(outsider, two, 'web')[0]} 8081"])
        assert inside(two, "web.service", f"timeout 2 wget -qO- http://{old}:8081/") == ""
        assert check(two)["forwarding"] == "ok"

    def forward_rules() -> list[str]:
        return two.run(["iptables", "-S", "FORWARD"]).stdout.splitlines()

    one, two, outsider = cluster.lab.hosts
    give_docker(two, compose=False)
    cluster.add(two)
    image = give_podman(cluster, hosts=[two]).push("server:1", server())
    one.write("/root/www/index.html", "here\n")
    one.run(["systemd-run", "--quiet", "busybox", "httpd", "-f", "-p", "9000", "-h", "/root/www"])
    docker(two, "network", "create", "old")
    docker(two, "run", "-d", "--name=old", "--network=old", "--restart=always", "-p", "82:8080", image)
    ctl(cluster, "apply", write_server(cluster, "web", image, two, ["PublishPort=81:8081"], "Announce=8080"))
    assert "-P FORWARD DROP" in forward_rules()
    check_both()
    two.systemctl("restart", "docker", timeout=120)
    check_both()
    two.reboot()
    cluster.wait_active("web.service")
    wait_until(lambda: podman(two, "ps", "-q"), 60, "the container")
    two.run(["iptables", "-P", "FORWARD", "DROP"])  # Docker leaves the policy alone if Podman has started first.
    check_both()
    two.run(["nft", "-f", "-"], input=network_examples("nftables")[0].replace(f", {outsider.ip}", ""))
    check_both()

    for add, chain in (("-I", "DOCKER-USER"), ("-A", "FORWARD")):
        two.run(["iptables", add, chain, "-s", outsider.ip, "-j", "DROP"])
        wait_until(lambda: "FLEET-FORWARD" in forward_rules()[-1], 30, "fleet's rule to be the last one")
        assert_closed(outsider, [f"tcp {two.ip} 81"])
        two.run(["iptables", "-D", chain, "-s", outsider.ip, "-j", "DROP"])
    two.write("/etc/iptables/rules.v4", "*filter\n:FORWARD DROP [0:0]\nCOMMIT\n")
    wait_finding(cluster, "Docker")
    assert_closed(outsider, [f"tcp {two.ip} 81"])
    two.run(["sh", "-ec", example("hosts.md", "iptables -A FORWARD")])
    wait_open(outsider, [f"tcp {two.ip} 81"])
    wait_finding(cluster)


@lab_test(tier="long", hosts=2, deadline_s=1200, conf={"voters": "1"})
def test_a_running_host_is_updated(cluster: Cluster) -> None:
    def runs() -> list[str]:
        return [two.show(f"{name}.service", "InvocationID") for name in ("web", "leased@1", "job", "fleet-lease")]

    def check_site() -> None:
        wait_open(one, [f"udp {two.ip} 5353"])
        assert runs() == before

    one, two = cluster.hosts
    image = give_podman(cluster, hosts=[two]).push("server:1", server())
    ctl(cluster, "apply", write_server(cluster, "web", image, two, ["PublishPort=5353:5353/udp"], "Announce=8080"),
        write_service(one, "leased@1.service", {"MachineID": two.machine_id, "OnDisconnect": "stop", "UpdateWatchSec": "1s"}))
    start_job(cluster, two)
    before, control = runs(), two.show("lab-names.service", "InvocationID")

    said = updates.replace_c_library(two)
    assert two.show("lab-names.service", "InvocationID") != control and "job.service" in said.rpartition("deferred")[2], said
    check_site()
    updates.reinstall_podman(two)
    check_site()
    updates.use_rust_coreutils(two)
    give_docker(two, compose=False)
    docker(two, "run", "-d", "--restart=always", "-p", "82:8080", image)
    check_site()

    updates.reload_nftables(two)
    two.systemctl("restart", "docker", timeout=120)
    wait_finding(cluster, "nftables", "podman network reload --all")
    podman(two, "network", "reload", "--all")
    check_site()
    assert finish_job(cluster, two) == ["succeeded"] and interrupted(cluster) == []
    ctl(cluster, "restart", "web")
    wait_open(one, [f"udp {two.ip} 5353", f"tcp {two.ip} 82"])
    wait_until(lambda: problems(cluster), 120, "all problems to end", accept=lambda found: not found)


@lab_test(tier="long", hosts=2, deadline_s=200)
def test_the_firewalls_admit_sshd_on_its_port(lab: Lab) -> None:
    host, outsider = lab.hosts
    host.run(["sh", "-ec", "ssh-keygen -A; mkdir -p /run/sshd; /usr/sbin/sshd -p 2222; busybox httpd -p 2223;"
              "systemctl -q unmask nftables"])
    load = example("network.md", "systemctl enable --now nftables")
    for rules, script in ((network_examples("nftables")[0], load), (mesh_firewall(), load),
                          ("", network_examples("ufw")[0])):
        host.run(["nft", "flush", "ruleset"])
        wait_open(outsider, [f"tcp {host.ip6} 2223"])
        host.write("/etc/nftables.conf", rules)
        host.run(["sh", "-ec", script], timeout=120)
        wait_open(outsider, [f"tcp {host.ip6} 2222"])
        assert_closed(outsider, [f"tcp {host.ip6} 2223"])


@lab_test(tier="long", hosts=1)
def test_whose_policy_a_boot_has_restored(cluster: Cluster) -> None:
    [host] = cluster.hosts
    for saved, is_dockers in (("iptables -N DOCKER", True), ("true", False)):
        host.systemctl("stop", "fleet-host")
        rules = host.run(["sh", "-ec", f"""nft flush ruleset; rm -rf /run/docker; mkdir -p /run/fleet-host
            {saved}; iptables -P FORWARD DROP; /usr/libexec/fleet-docker
            mkdir /run/docker; iptables -N DOCKER || true; /usr/libexec/fleet-docker; iptables -S"""]).stdout
        assert ("FLEET-FORWARD" in rules) == is_dockers, rules
