# SPDX-License-Identifier: Apache-2.0
"""rclone's S3 server on a host of the lab, with TLS, and the add-on backup with its repository there."""

from __future__ import annotations

import subprocess
from pathlib import Path

from fleet import TOP, Cluster
from lab import Host, wait_until
from publishing import self_signed
from testing import NotHere

PORT = 9000
SECRETS = {"RESTIC_PASSWORD": "choose-a-long-one", "AWS_ACCESS_KEY_ID": "lab", "AWS_SECRET_ACCESS_KEY": "only/for+the-lab"}


class S3:
    def __init__(self, host: Host) -> None:
        result = subprocess.run([TOP / "tools/setup-s3"], capture_output=True, text=True, timeout=600)
        if result.returncode != 0:
            raise NotHere(result.stderr.strip())
        self.url = f"s3:https://{host.ip}:{PORT}/backups"
        host.install(Path(result.stdout.strip()), "/root/rclone", 0o755)
        host.write("/root/s3.pem", self_signed(host, f"IP:{host.ip}"))
        self.certificate = host.run(["openssl", "x509", "-in", "/root/s3.pem"]).stdout
        host.run(["mkdir", "-p", "/srv/s3/backups"])
        # Without --etag-hash=, each listing would read all files.
        host.run(["systemd-run", "--unit=s3", "/root/rclone", "serve", "s3", "/srv/s3", f"--addr={host.ip}:{PORT}",
                  "--auth-key={AWS_ACCESS_KEY_ID},{AWS_SECRET_ACCESS_KEY}".format(**SECRETS), "--cert=/root/s3.pem",
                  "--key=/root/s3.pem", "--etag-hash="])
        wait_until(lambda: host.run(["ss", "-Hltn", f"sport = :{PORT}"]).stdout, 60, "the S3 server")

    def add_backup(self, cluster: Cluster, repository: str = "fleet") -> None:
        """Each call begins a new repository."""
        first = cluster.hosts[0]
        if not (first.root / "root/backup").exists():
            for host in cluster.hosts:  # Debian 12's restic ignores RESTIC_CACERT.
                host.write("/etc/ssl/certs/s3.pem", self.certificate)
            cluster.ctl(first, "add", "backup", "/root/backup")
            for name, value in (SECRETS | {"RESTIC_CACERT": self.certificate}).items():
                cluster.ctl(first, "set-credential", f"backup.{name}", input=value)
        first.write("/root/backup/backup.env", f"RESTIC_REPOSITORY={self.url}/{repository}\n")
        cluster.ctl(first, "apply", "/root/backup", timeout=120)
        cluster.ctl(first, "run", "--like=backup-data", "restic", "init", timeout=120)
