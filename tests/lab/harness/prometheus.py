# SPDX-License-Identifier: Apache-2.0
"""Debian's Prometheus and Alertmanager on a host of the lab, with fleet's example files."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import quote

from lab import Host, wait_until
from testing import NotHere

TOP = Path(__file__).resolve().parents[3]
EXAMPLES = TOP / "data" / "monitoring"
ALERTMANAGER_CONF = "route: {receiver: none}\nreceivers: [{name: none}]\n"


def programs() -> Path:
    result = subprocess.run([TOP / "tools" / "setup-prometheus"], capture_output=True, text=True, timeout=120)
    if result.returncode != 0:
        raise NotHere(f"tools/setup-prometheus cannot get Debian's packages: {result.stderr.strip()}")
    return Path(result.stdout.strip())


def promtool(*arguments: str | Path, text: str = "") -> None:
    result = subprocess.run([programs() / "promtool", *arguments], input=text, capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, f"promtool {arguments}: {result.stdout}{result.stderr}"


class Prometheus:
    """Only the intervals differ from the examples. Both programs listen on the host's loopback, and end with the host."""

    def __init__(self, host: Host, alert_for: str) -> None:
        self.host = host
        directory = programs()
        conf = (EXAMPLES / "prometheus.yml").read_text().replace("15s", "1s").replace("localhost", "127.0.0.1")
        host.write("/root/monitoring/prometheus.yml",
                   re.sub(r"(?m)^(      - url: .*)$", r"\1\n        refresh_interval: 2s", conf))
        host.write("/root/monitoring/fleet.rules.yml",
                   re.sub(r"(?m)for: [125]m$", f"for: {alert_for}", (EXAMPLES / "fleet.rules.yml").read_text()))
        host.write("/root/monitoring/alertmanager.yml", ALERTMANAGER_CONF)
        host.run(["cp", "-rT", directory.parent / "share" / "prometheus", "/usr/share/prometheus"])  # Alertmanager's templates.
        start = ["systemd-run", "--quiet", "--working-directory=/root/monitoring"]
        host.run([*start, "--unit=alertmanager", directory / "prometheus-alertmanager", "--config.file=alertmanager.yml",
                  "--storage.path=alerts", "--web.listen-address=127.0.0.1:9093", "--cluster.listen-address="])
        host.run([*start, "--unit=prometheus", directory / "prometheus", "--config.file=prometheus.yml",
                  "--storage.tsdb.path=series", "--web.listen-address=127.0.0.1:9090", "--rules.alert.resend-delay=1s"])
        wait_until(lambda: self._get("9093/api/v2/status"), 60, "Alertmanager to start")
        wait_until(lambda: self._get("9090/api/v1/query?query=fleet_problems"), 60, "Prometheus to scrape the cluster",
                   accept=lambda reply: reply and reply.get("data", {}).get("result"))

    def _get(self, path: str) -> Any:
        result = self.host.run(["curl", "-sfg", "--noproxy", "*", f"http://127.0.0.1:{path}"], check=False)
        return json.loads(result.stdout) if result.returncode == 0 else None

    def query(self, expression: str) -> list[dict[str, Any]]:
        reply = self._get(f"9090/api/v1/query?query={quote(expression)}")
        assert reply is not None, f"Prometheus refuses {expression}"
        return list(reply["data"]["result"])

    def active_since(self, kind: str) -> set[str]:
        """When the alerts of this kind of problem became pending."""
        alerts = self._get("9090/api/v1/alerts")["data"]["alerts"]
        return {alert["activeAt"] for alert in alerts if alert["labels"].get("kind") == kind}

    def firing(self) -> set[str]:
        """The kinds of problems whose alerts have reached Alertmanager."""
        return {alert["labels"]["kind"] for alert in self._get("9093/api/v2/alerts") if "kind" in alert["labels"]}
