# SPDX-License-Identifier: Apache-2.0
"""The team's three servers with their add-ons and applications, and the world outside. It does not judge."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import patience
from containers import Image, Registry, set_up_podman
from fleet import Cluster
from lab import Host, Lab
from nights import give_programs
from pages import DEFAULT_ROUTE
from servers import create_user, give_tarball, laptop
from test_alerts import Receiver
from test_backup_addon import REPOSITORY, set_up_vault
from test_remote import FOLDER, serve_ssh, start_sshd
from test_shutdown import LOGIND
from test_survive import start_program
from test_survive_site import PROGRAMS
from year.laws import Message, Visit
from year.visitor import LEDGER, SITES, TRUSTED, VISITED

HERE = Path(__file__).parent
PROGRAM = (HERE / "program.py").read_text()
# Podman's first check comes before the program listens. It waits, because frequent checks cost much processor time.
HEALTH = "for _ in $(seq 40); do wget -qO- http://127.0.0.1:8080/health && exit; sleep 0.5; done; exit 1"
ADDRESS = "10.77.0.100"
FILES = "root/team"
COMMAND_DEADLINE_S = 400


def holds_within(seconds: float, condition: Callable[[], Any], interval_s: float = 2) -> bool:
    """Unlike wait_until(), it polls sparingly, and leaves the verdict to its caller."""
    end = patience.now() + seconds * patience.FACTOR
    while not condition():
        if patience.now() >= end:
            return False
        time.sleep(interval_s)
    return True


class Site:
    def __init__(self, lab: Lab, older_build: Path | None = None) -> None:
        self.older_build = older_build  # For the servers. The laptop has the lab's build.
        self.cluster = Cluster(lab, hosts=lab.hosts[:3])
        self.servers = self.cluster.hosts
        *self.spares, self.outside = lab.hosts[3:]
        self.names = tuple(site for site in SITES if site != "notes" or not older_build)  # 3.1.0 applies no Compose file.
        self.desk = self.servers[0]  # The team keeps its files there, and types its commands.
        self.last_version = 0
        self.good_version = dict.fromkeys(SITES, 1)
        self.saved_at: float | None = None  # The start of the latest backup.
        self._visits: list[Visit] = []
        self._ledger_size = 0

    # The team's commands and files.

    def start(self, command: str) -> subprocess.Popen[str]:
        return self.desk.popen(["env", "-C", f"/{FILES}", "bash", "-ec", command], stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def shell(self, script: str) -> str:
        return self.desk.run(["env", "-C", f"/{FILES}", "bash", "-ec", script], timeout=COMMAND_DEADLINE_S, input="").stdout

    def listed(self, command: str) -> Any:
        """Asks again during an election."""
        for _ in range(10):
            result = self.cluster.ctl(self.desk, *command.split(), "-o", "json", check=False)
            if result.stdout:
                return json.loads(result.stdout)
            time.sleep(2)
        raise AssertionError(f"fleetctl {command}: {result.stderr}")

    @property
    def files(self) -> Path:
        return self.desk.root / FILES

    def write(self, path: str, text: str) -> None:
        self.desk.write(f"/{FILES}/{path}", text)

    def step_away_from(self, host: Host) -> None:
        if host is self.desk:
            files, self.desk = self.files, self.cluster.others_of(host)[0]
            shutil.rmtree(self.files, ignore_errors=True)
            shutil.copytree(files, self.files)

    def build(self, site: str, flaw: str = "") -> int:
        """Returns a new version. The shop's is an image in the registry."""
        self.last_version += 1
        if site == "shop" and flaw != "absent":
            self.push_shop(str(self.last_version), self.last_version, flaw)
        return self.last_version

    def push_shop(self, tag: str, version: int, flaw: str = "") -> None:
        self.registry.push(f"shop:{tag}", Image("", {"program.py": PROGRAM, "health": HEALTH}, {
            "Env": ["PATH=/bin", f"VERSION={version}", f"FLAW={flaw}"]}))

    def prepare_release(self, site: str, version: int, flaw: str = "") -> str:
        """Returns the command that rolls the version out."""
        if site == "shop":
            return f"fleetctl release shop/ --tag={version}"
        if site == "notes":
            self.write("notes/Dockerfile", f"FROM {self.registry.address}/shop:1\nENV VERSION={version} FLAW={flaw}\n")
            self.write("notes/.dockerignore", "web.env\n")
            return "FLEETCTL_BUILDER=podman fleetctl apply notes/compose.yaml"
        self.write("blog/blog-web@.service.d/release.conf", f"[Service]\nEnvironment=VERSION={version} FLAW={flaw}\n")
        return "fleetctl apply blog/"

    def make_certificate(self, path: str, validity: str) -> None:
        self.shell(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=team {validity} "
                   f"-addext subjectAltName=DNS:shop.test,DNS:blog.test,DNS:notes.test -keyout - >{path}")

    # What fleet says.

    def data_unit(self, site: str) -> str:
        """The unit with the site's mirror."""
        return next(self.files.glob("blog/blog-db*.service")).name if site == "blog" else f"{site}-web.service"

    def mirror(self, site: str) -> dict[str, Any]:
        return self.listed(f"list-mirrors {self.data_unit(site)}")[0]

    def problems(self) -> list[dict[str, Any]]:
        return self.listed("status")["problems"]

    def events(self, kind: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.shell(f"fleetctl events --kind={kind} -o json").splitlines()]

    def places(self) -> set[tuple[str, str]]:
        """Each active unit, with the ID of its machine."""
        return {(unit.name, unit.machine) for unit in self.cluster.units(self.desk) if unit.active == "active"}

    def host(self, role: str) -> Host:
        """The "leader", the "primary" or the synchronous "standby" of PostgreSQL, or the home of a site's data."""
        if role == "leader":
            return self.cluster.wait_leader()
        if role in ("primary", "standby"):
            [notice] = [notice for notice in self.listed("list-notices postgres-watch") if notice["topic"] == role]
            return self.cluster.lab.host(notice["text"].split()[-1])
        return self.cluster.lab.host(self.mirror(role)["home"])

    def mirror_host(self, site: str) -> Host:
        return self.cluster.lab.host(self.mirror(site)["mirror"])

    # What the world sees.

    def visits(self, site: str, since: float = 0) -> list[Visit]:
        with open(self.outside.root / LEDGER[1:], "rb") as ledger:
            ledger.seek(self._ledger_size)
            lines = [line for line in ledger.read().splitlines(keepends=True) if line.endswith(b"\n")]
        self._ledger_size += sum(map(len, lines))
        self._visits += [Visit(*json.loads(line)) for line in lines]
        return sorted(visit for visit in self._visits if visit.site == site and visit.began >= since)

    def get(self, site: str, path: str, *options: str) -> Any:
        """None if the request fails."""
        return json.loads(self.outside.run(["curl", "-sfm20", "--cacert", TRUSTED, *options, f"https://{site}.test{path}"],
                                           check=False).stdout or "null")

    def messages(self, receiver: str) -> list[Message]:
        """All that a receiver ("/hook" or "mail") has got."""
        def lines_of(body: str) -> list[str]:
            text = body if receiver == "mail" else json.loads(body)["text"]
            return [line.removeprefix("[fleet]").strip() for line in text.splitlines() if line.startswith("[fleet]")]

        return [Message(request["at"], lines_of(request["body"])) for request in self.receiver.requests(receiver)]

    def alerts(self, receiver: str, since: float) -> list[str]:
        """The lines that tell of a problem or of lost writes."""
        return [line for message in self.messages(receiver) if message.at >= since for line in message.lines
                if not line.startswith("RESOLVED")]

    # The first day.

    def prepare(self, host: Host) -> None:
        set_up_podman([host])
        give_programs(host)
        host.write("/etc/containers/containers.conf.d/programs.conf", PROGRAMS)
        host.write("/etc/systemd/system/default-route.service", DEFAULT_ROUTE)
        host.write("/etc/fleet/fleet.conf.d/disk.conf", "metadata = disk=ssd\n")
        host.systemctl("unmask", "--quiet", LOGIND)
        host.systemctl("enable", "--quiet", "--now", "default-route.service")
        host.sync()
        host.systemctl("start", LOGIND)

    def run_setup(self, new_hosts: list[Host], option: str = "") -> None:
        """From a laptop on the outside host."""
        for host in new_hosts:
            self.prepare(host)
        for host in self.servers:
            if not host.is_active("remote-sshd.service"):  # It ends with a boot.
                host.run(["mkdir", "-p", "/run/sshd"])
                start_sshd(host)
        package = "--package=older.tar.gz" if self.older_build else ""
        laptop(self.cluster.lab, f"fleetctl setup {package} {option} " + " ".join(f"root@{host.name}" for host in new_hosts))

    def set_up_cluster(self) -> None:
        lab = self.cluster.lab
        self.registry, self.receiver = Registry(self.outside), Receiver(self.cluster)
        set_up_vault(self.cluster)
        key = create_user(lab, "".join(f"{host.name} {serve_ssh(host)}\n" for host in lab.hosts[:-1]))
        for host in lab.hosts[:-1]:
            host.write(f"{FOLDER}/authorized", key)
        give_tarball(lab)
        if self.older_build:
            give_tarball(lab, "older", self.older_build)
        self.files.mkdir()
        self.run_setup(self.servers)

    def set_up_addons(self) -> None:
        self.make_certificate("valid.pem", "-days 365")
        self.shell("fleetctl set-credential publish.own.team --file=valid.pem;"
                   "printf ann:first | fleetctl set-credential publish.password.staff;"
                   "printf choose-a-long-one | fleetctl set-credential backup.RESTIC_PASSWORD;"
                   f"printf {self.receiver.url}/hook | fleetctl set-credential alerts.WEBHOOK_URL")
        for name, settings in {
            "publish": "",
            "address": f"ADDRESS={ADDRESS}",
            "postgres": "DATABASES=shop blog staging",
            "backup": REPOSITORY,
            "alerts": f"MAIL_TO=ops@team.test\nMAIL_FROM=fleet@team.test\nMAIL_SERVER=smtp://{self.outside.ip}:2525",
        }.items():
            self.shell(f"fleetctl add {name}; echo '{settings}' >>{name}/{name}.env")
        self.shell("fleetctl apply postgres/ & for name in publish address backup alerts; do fleetctl apply $name/; done;"
                   "fleetctl run --like=backup-data restic init; wait $!")

    def set_up_applications(self) -> None:
        for site in self.names:
            for path in (HERE / site).iterdir():
                self.write(f"{site}/{path.name}", path.read_text().replace("REGISTRY", self.registry.address))
        self.write("blog/program.py", PROGRAM)
        self.prepare_release("blog", self.build("shop"))
        self.shell("fleetctl apply shop/ & fleetctl apply blog/; wait $!")
        if not self.older_build:
            self.shell(f"fleetctl add --now metrics; {self.prepare_release('notes', 1)}")

    def start_visitor(self) -> None:
        self.outside.write("/etc/hosts", f"{self.outside.read('/etc/hosts')}{ADDRESS} shop.test blog.test notes.test\n")
        self.outside.write(TRUSTED, self.shell("openssl x509 -in valid.pem"))
        self.outside.write(LEDGER, "")
        self.outside.write(VISITED, " ".join(self.names))
        start_program(self.outside, "visitor", (HERE / "visitor.py").read_text())

    def set_up(self) -> None:
        self.set_up_cluster()
        self.set_up_addons()
        self.set_up_applications()
        self.start_visitor()
