# SPDX-License-Identifier: Apache-2.0
"""The OpenAPI description and real hosts: each operation but two succeeds, mostly for fleetctl. python3-jsonschema checks all
requests and responses (harness/api_recorder.py)."""

from __future__ import annotations

import json
import re

from fleet import TOP
from lab import Host, Lab, wait_until
from pages import install
from testing import NotHere, lab_test

TOPIC = "automation"
DESCRIPTION = TOP / "data" / "openapi.json"
SOCKET = "/run/recorder.sock"
RECORDS = "/root/records"
NEEDS_A_REGISTRY = {"pullImage", "release"}
FILES = {
    "web@.service": "[Service]\nExecStart=/usr/bin/python3 -m http.server 80%i\nLoadCredential=password\nMemoryLow=10M\n"
                    "[X-Fleet]\nReplicas=2\nUpdateWatchSec=1s\nAnnounce=http:80%i\nLabels=app=shop\n",
    "db.service": "[Service]\nExecStart=/bin/sleep infinity\nExecStartPre=/bin/ls %Y/small %Y/large\nStateDirectory=db\n",
    "charts.service": "[Service]\nExecStart=/usr/bin/python3 -m http.server 9000\n"
                      "[X-Fleet]\nAnnounce=http:9000\nViewerPort=9000\n",
    "agent.service": "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n",
    "backup.service": "[Service]\nType=oneshot\nExecStart=/bin/echo done\n",
    "backup.timer": "[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=1s\n",
    "small": "text\n",
    "large": "x" * 1_000_000,
}
# Each line must succeed. "api" takes a method, a path and a body.
STORY = r"""
echo secret | fleetctl set-credential password
fleetctl apply --dry-run shop
fleetctl apply shop
fleetctl diff shop
fleetctl list-units && fleetctl list-unit-files && fleetctl list-machines && fleetctl list-members && fleetctl list-services
fleetctl status && fleetctl status db 'web@*' && fleetctl show db && fleetctl explain web@1 && fleetctl top
fleetctl journal db && fleetctl journal db agent && fleetctl kill --signal=CONT db
echo changed >shop/small; fleetctl diff shop || test $? = 1; fleetctl apply shop
echo other | fleetctl set-credential password
fleetctl list-releases && fleetctl rollback --dry-run shop/ && fleetctl rollback --dry-run db
fleetctl list-credentials && fleetctl list-rollouts && fleetctl history db && fleetctl cat --revision=1 db && fleetctl rollback db
fleetctl run --wait --keep --unit=job echo text && echo text | fleetctl run --pipe cat >echoed && grep -x text echoed
fleetctl list-runs && fleetctl list-timers && fleetctl events && fleetctl is-system-running --wait
for what in --lose=node2 --drain=node3 --lose-any shop; do fleetctl plan $what || test $? = 1; done
fleetctl reboot --dry-run --allow-downtime node2 && fleetctl list-reboots
fleetctl set failure_limit_burst=7 && fleetctl list-settings && fleetctl backup backup
fleetctl client-cert laptop --role=viewer && fleetctl list-client-certs && fleetctl revoke-client-cert laptop
fleetctl join-token --revoke=$(fleetctl join-token --list --no-legend --fields=id)
fleetctl rotate-authority && fleetctl rotate-authority --status
fleetctl check-host || test $? = 1
fleetctl promote node2 && fleetctl transfer-leadership
for path in units/db.service state/db.service status/db.service journal/db.service; do api GET /fleet/v1/$path; done
fleetctl notify backup --unit=db && fleetctl list-notices && fleetctl list-data && fleetctl list-applications
fleetctl list-mirrors && api GET /fleet/v1/restore-points
api POST /fleet/v1/urls/db.service '{}'
api POST /fleet/v1/urls '{"units": ["db.service"]}'
api GET /fleet/v1/streams && api POST /fleet/v1/streams '{"unit": "db.service", "dryRun": true}'
api GET /fleet/v1/viewer-streams && upgrade /fleet/v1/viewer-streams '{"service": "charts", "port": 9000}'
for path in units?stale=yes urls/db.service deliveries/password; do api GET /fleet/v1/$path; done
api GET /fleet/v1/applications | sed -n 's/.*"id":"\([^"]*\)".*/\1/p' >id
id=$(cat id); api GET /fleet/v1/applications/$id && api GET /fleet/v1/survival/$id
api GET /fleet/v1/application-status/$(cat id)?probe=yes
for path in status cluster file-store homes targets cluster-metrics discovery level overview; do api GET /fleet/v1/$path; done
for path in metrics metrics/units healthz readyz; do api GET /$path; done
api POST /fleet/v1/bundle '{"requests": [{"method": "GET", "path": "/fleet/v1/level"}], "timeoutMs": 1000}'
api GET /fleet/v1/openapi.json | cmp - openapi.json
api PATCH /fleet/v1/machines '[{"op": "add", "path": "/'$(cat /etc/machine-id)'/metadata/rack", "value": "b7"}]'
fleetctl run --wait --machine=node1 -p MayClaim=slot sh /root/claim
api PUT /fleet/v1/units/a.service '{"options": [{"section": "X-Fleet", "name": "Scheduler", "value": "own"}]}'
api POST /fleet/v1/placements '{"index": 1, "scheduler": "own", "placements": [{"unit": "a.service", "machine": "node2"}]}'
api DELETE /fleet/v1/units/a.service
fleetctl move db && fleetctl clean --what=moved --dry-run db && fleetctl clean --what=moved db
api POST /fleet/v1/restores '{"unit": "db.service", "id": 1000000000000, "machineID": "'$(cat /etc/machine-id)'"}'
fleetctl stop db && fleetctl move --empty db && fleetctl clean --what=state db && fleetctl destroy db
fleetctl cordon node2 node3 && fleetctl scale web@=8 && fleetctl uncordon node2 node3 && fleetctl rebalance
fleetctl destroy web@ && fleetctl remove-credential password
"""
PRELUDE = f"""set -e; cd /root; export FLEETCTL_ENDPOINT=unix://{SOCKET}
api() {{ curl -sSf --unix-socket {SOCKET} -X "$1" "http://fleet$2" -H 'Content-Type: application/json' ${{3:+-d "$3"}}; }}
upgrade() {{ curl -si --unix-socket {SOCKET} "http://fleet$1" -H 'Connection: Upgrade' -H 'Upgrade: fleet-stream/1' --json "$2" |
    grep '^HTTP/1.1 101'; }}
"""
# Only a unit of the cluster can make a claim, so that unit runs its own recorder.
CLAIM = f"""/root/recorder /run/claim.sock /root/openapi.json >>{RECORDS} &
curl -sSf --retry 30 --retry-delay 1 --retry-all-errors --unix-socket /run/claim.sock -X PUT --json '{{"value": "7"}}' \\
    http://fleet/fleet/v1/claims/slot
"""


def record(host: Host) -> None:
    if host.run(["/usr/bin/python3", "-c", "import jsonschema"], check=False).returncode != 0:
        raise NotHere("python3-jsonschema is missing: tools/setup automation")
    host.install(TOP / "tests/lab/harness/api_recorder.py", "/root/recorder")
    host.install(DESCRIPTION, "/root/openapi.json", 0o644)
    host.run(["systemd-run", "--quiet", "-p", f"StandardOutput=append:{RECORDS}", "-p", "StandardError=journal", "/root/recorder",
              SOCKET, "/root/openapi.json"])
    wait_until(lambda: host.run(["test", "-S", SOCKET]), 30, "the recorder")


def run(host: Host, line: str) -> None:
    host.run(["sh", "-c", PRELUDE + line], timeout=180)


@lab_test(tier="long", hosts=3, deadline_s=900)
def test_real_requests_and_responses_match_the_description(lab: Lab) -> None:
    cluster = install(lab)
    one, two, three = lab.hosts
    for host in lab.hosts:
        host.run(["mount", "--make-rshared", "/"])
        record(host)
    run(one, "fleetctl init && fleetctl join-token >token")
    for host in (two, three):
        host.write("/root/token", one.read("/root/token"), 0o600)
        run(host, "fleetctl join node1 --token-file=token")
    cluster.wait_voters(3)
    for name, text in FILES.items():
        one.write(f"/root/shop/{name}", text)
    one.write("/root/claim", CLAIM)
    for line in STORY.strip().splitlines():
        run(one, line)
    records = [json.loads(line) for line in three.read(RECORDS).splitlines()]
    three.power_cut()
    wait_until(lambda: cluster.state_of(three, one), 60, "the loss of a host", accept=lambda state: state == "lost")
    run(one, "fleetctl status agent || :; fleetctl is-system-running || :; api GET /fleet/v1/overview; api GET /fleet/v1/usage")
    run(one, "fleetctl confirm-lost node3 && fleetctl remove-machine node3")

    records += [json.loads(line) for host in (one, two) for line in host.read(RECORDS).splitlines()]
    faults = {f"{found['operation']} {found['status']}: {fault}" for found in records for fault in found["faults"]}
    described = {operation["operationId"] for methods in json.loads(DESCRIPTION.read_text())["paths"].values()
                 for method, operation in methods.items() if method != "parameters"}
    unused = described - NEEDS_A_REGISTRY - {found["operation"] for found in records if found["status"] < 300}
    assert not faults and not unused, "\n".join([*sorted(faults), *(f"{name} has not succeeded" for name in sorted(unused))])
    assert not re.search(r'"type": "integer"(?![^{}]*"format": "int64")', DESCRIPTION.read_text())
    print(f"       {len(records)} requests for {len(described)} operations")
