# SPDX-License-Identifier: Apache-2.0
"""systemd alone, fleet and Nomad on the hosts of a lab, behind one interface."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

LAB = Path(__file__).resolve().parents[1] / "lab"
sys.path[1:1] = [str(LAB), str(LAB / "harness")]

from fleet import Cluster  # type: ignore[import]  # noqa: E402
from lab import Host, Lab, LabError, wait_until  # type: ignore[import]  # noqa: E402

__all__ = ["Cluster", "Fleet", "Host", "Lab", "LabError", "Nomad", "System", "wait_until"]

CLIENT = "/root/peer_client.py"
DEADLINE_S = 600
KILL = "import os, sys, time; print(time.monotonic(), flush=True); os.kill(int(sys.argv[1]), 9)"
NOMAD_SERVICE = "[Service]\nExecStart=/usr/local/bin/nomad agent -config=/etc/nomad.json\nKillMode=process\nLimitNOFILE=16384\n"


class System:
    name = "systemd"
    service = ""

    def __init__(self, hosts: list[Host]) -> None:
        self.hosts = hosts

    def install_client(self, host: Host) -> None:
        host.install(Path(__file__).with_name("peer_client.py"), CLIENT)

    def start_work(self, host: Host, *arguments: object) -> subprocess.Popen[str]:
        process: subprocess.Popen[str] = host.popen([CLIENT, self.name, *map(str, arguments)], stdin=subprocess.PIPE,
                                                    stdout=subprocess.PIPE)
        return process

    def finish_work(self, process: subprocess.Popen[str]) -> Any:
        output, _ = process.communicate("\n", DEADLINE_S)
        if process.returncode != 0:
            raise subprocess.CalledProcessError(process.returncode, process.args)
        return json.loads(output)

    def work(self, *arguments: object) -> Any:
        """Runs peer_client.py on the first host."""
        return self.finish_work(self.start_work(self.hosts[0], *arguments))

    def leader(self) -> Host:
        raise NotImplementedError

    def wait_whole(self) -> None:
        raise NotImplementedError

    @contextmanager
    def leader_killed(self, writers: list[Host], name: str) -> Iterator[float]:
        """Kills the leader's process, and yields the time until a write succeeds on the first other host of 'writers'."""
        leader = self.leader()
        writer = next(host for host in writers if host is not leader)
        self.install_client(writer)
        # systemd must not restart the daemon in time to be elected again.
        leader.write(f"/run/systemd/system/{self.service}.d/bench.conf", "[Service]\nRestart=no\n")
        leader.systemctl("daemon-reload")
        process = self.start_work(writer, "write", name)
        assert process.stdout is not None and process.stdout.readline() == "ready\n"
        killed = float(leader.run(["python3", "-c", KILL, str(leader.main_pid(self.service))]).stdout)
        yield self.finish_work(process) - killed
        leader.systemctl("start", self.service, timeout=DEADLINE_S)
        self.wait_whole()


class Fleet(System):
    name = "fleet"
    service = "fleetd.service"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.hosts)
        self.cluster = cluster

    def members(self, *roles: str) -> list[Host]:
        text = self.cluster.ctl(self.hosts[0], "list-members", "--no-legend", "--full", "--fields=machine,role,leader").stdout
        return [self.cluster.host_of(line.split()[0]) for line in text.splitlines() if set(roles) <= set(line.split()[1:])]

    def voters(self) -> list[Host]:
        return self.members("voter")

    def leader(self) -> Host:
        [leader] = self.members("voter", "yes")
        return leader

    def wait_ready(self, count: int, asked: Host) -> None:
        wait_until(lambda: sum(machine.state == "ready" for machine in self.cluster.machines(asked)), DEADLINE_S,
                   f"{count} ready machines", accept=lambda ready: ready >= count)

    def wait_whole(self) -> None:
        self.wait_ready(len(self.hosts), self.hosts[0])


class Nomad(System):
    """A server and a client on each host. It is told to contact nothing but the other hosts."""

    name = "nomad"
    service = "nomad.service"

    def configuration(self, host: Host) -> dict[str, object]:
        addresses = {"http": host.ip, "rpc": host.ip, "serf": host.ip}
        options = {"driver.allowlist": "raw_exec",
                   "fingerprint.allowlist": "arch,cgroup,cpu,host,memory,network,nomad,signal,storage",
                   "fingerprint.denylist": "env_aws,env_azure,env_digitalocean,env_gce,consul,vault"}
        return {
            "data_dir": "/var/lib/fleet/nomad",  # The lab's real file system, which fleet uses, too.
            "disable_update_check": True, "log_level": "WARN", "advertise": addresses,
            "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
            "server": {"enabled": True, "bootstrap_expect": len(self.hosts),
                       "server_join": {"retry_join": [other.ip for other in self.hosts], "retry_interval": "1s"},
                       "default_scheduler_config": {"scheduler_algorithm": "spread"}},
            "client": {"enabled": True, "servers": [other.ip for other in self.hosts], "network_interface": "eth0",
                       "cpu_total_compute": 4000, "gc_max_allocs": 10000, "options": options},
            "plugin": [{"raw_exec": [{"config": [{"enabled": True}]}]}]}

    def start(self, program: Path) -> None:
        for host in self.hosts:
            host.install(program, "/usr/local/bin/nomad")
            host.write("/etc/nomad.json", json.dumps(self.configuration(host)))
            host.write(f"/etc/systemd/system/{self.service}", NOMAD_SERVICE)
            host.systemctl("start", self.service)
        self.wait_whole()

    def get(self, path: str) -> Any:
        script = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1], timeout=10).read().decode())"
        return json.loads(self.hosts[0].run(["python3", "-c", script, f"http://127.0.0.1:4646/v1/{path}"]).stdout)

    def leader(self) -> Host:
        address = self.get("status/leader")
        return next(host for host in self.hosts if address.startswith(f"{host.ip}:"))

    def wait_whole(self) -> None:
        count = len(self.hosts)
        wait_until(lambda: [node["Status"] for node in self.get("nodes")] == ["ready"] * count and
                   [it["Voter"] and it["Healthy"] for it in self.get("operator/autopilot/health")["Servers"]] == [True] * count,
                   120, "all servers and clients of Nomad")
