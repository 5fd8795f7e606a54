#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""An inventory for Ansible, made from the machines of a fleet cluster: ansible -i inventory.py fleet_zone_a -m ping

The group "fleet" has all machines, and fleet_KEY_VALUE those with this metadata. FLEETCTL_ENDPOINT or FLEETCTL_TUNNEL chooses
the cluster, as for fleetctl.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from typing import Any


def literal(text: str) -> dict[str, str]:
    """Ansible would evaluate "{{ ... }}" in a plain string, and the machines choose their own metadata."""
    return {"__ansible_unsafe": text}


def inventory(machines: list[dict[str, Any]]) -> dict[str, Any]:
    groups: dict[str, list[str]] = {"fleet": []}
    variables = {}
    for machine in machines:
        name = machine["hostname"] if re.fullmatch(r"\w[\w.-]*", machine["hostname"]) else machine["machine"]
        groups["fleet"].append(name)
        for key, value in machine["metadata"].items():
            groups.setdefault(re.sub(r"\W", "_", f"fleet_{key}_{value}", flags=re.ASCII), []).append(name)
        variables[name] = {
            "ansible_host": literal(machine["ip"] or name),
            "fleet_machine_id": machine["machine"],
            "fleet_machine_state": machine["state"],
            "fleet_machine_metadata": {key: literal(value) for key, value in machine["metadata"].items()},
        }
    return {**{group: {"hosts": names} for group, names in groups.items()}, "_meta": {"hostvars": variables}}


def main() -> None:
    if sys.argv[1:] != ["--list"]:  # With "_meta", Ansible does not ask for single hosts.
        sys.exit(f"usage: {sys.argv[0]} --list")
    try:
        listed = subprocess.run(["fleetctl", "list-machines", "--output=json"], stdout=subprocess.PIPE)
    except FileNotFoundError:
        sys.exit(f"{sys.argv[0]}: fleetctl is not in PATH: install the package fleetctl")
    if listed.returncode != 0:
        sys.exit(listed.returncode)
    print(json.dumps(inventory(json.loads(listed.stdout)), indent=2))


if __name__ == "__main__":
    main()
