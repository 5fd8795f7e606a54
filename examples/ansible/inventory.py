#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""An inventory for Ansible, made from the machines of a fleet cluster: ansible -i inventory.py fleet_zone_a -m ping

The group "fleet" has all machines, and fleet_KEY_VALUE those that claim this metadata. FLEETCTL_ENDPOINT or FLEETCTL_TUNNEL
chooses the cluster, as for fleetctl.
"""

from __future__ import annotations

import ipaddress
import json
import re
import socket
import subprocess
import sys
from typing import Any


def literal(text: str) -> dict[str, str]:
    """Ansible would evaluate "{{ ... }}" in a plain string, and the machines choose their own metadata."""
    return {"__ansible_unsafe": text}


def name_of(machine: dict[str, Any]) -> str:
    """A machine chooses its host name. Ansible takes "localhost" and addresses for other hosts, and some names for groups."""
    name: str = machine["hostname"]
    is_reserved = re.fullmatch(r"localhost.*|[\d.]+|[0-9a-f]{32}|all|ungrouped|fleet|fleet_.*", name, re.IGNORECASE)
    return name if re.fullmatch(r"\w[\w.-]*", name) and not is_reserved else str(machine["machine"])


def is_own_host(address: str) -> bool:
    """Whether the address leads Ansible to the computer that it runs on."""
    try:
        parsed = ipaddress.ip_address(socket.inet_aton(address) if ":" not in address else address)
    except (OSError, ValueError):
        return address.lower().startswith("localhost")
    parsed = getattr(parsed, "ipv4_mapped", None) or parsed
    return parsed.is_loopback or parsed.is_unspecified


def inventory(machines: list[dict[str, Any]]) -> dict[str, Any]:
    groups: dict[str, list[str]] = {"fleet": []}
    variables = {}
    for machine in machines:
        name = name_of(machine)
        has_address = machine["ip"] and (len(machines) == 1 or not is_own_host(machine["ip"]))
        groups["fleet"].append(name)
        for key, value in machine["metadata"].items():
            groups.setdefault(re.sub(r"\W", "_", f"fleet_{key}_{value}", flags=re.ASCII), []).append(name)
        variables[name] = {
            "ansible_host": literal(machine["ip"] if has_address else name),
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
