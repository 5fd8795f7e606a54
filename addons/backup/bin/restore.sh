# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the programs of a restore share.
# shellcheck source=addons/backup/bin/common.sh
. "${0%/*}/common.sh"
# shellcheck source=addons/backup/bin/dumps.sh
. "${0%/*}/dumps.sh"

PROGRESS_SEC=5

# Prints lib/plan.jq after the files that it uses. jq 1.8 crashes if an included file includes another.
planner()
{
    cat "$LIB"/{servers,snapshots,groups,databases,plan}.jq
}

# Prints the lists of the cluster that lib/groups.jq reads, as one object.
read_cluster()
{
    local list
    for list in data machines unit-files units mirrors notices; do persist fleetctl "list-$list" -o json || exit; done |
        jq -cs '{data: .[0], machines: .[1], files: .[2], states: .[3], mirrors: .[4], notices: .[5]}'
}

# ask_api RESOURCE [CURL_OPTION...]
ask_api()
{
    persist curl -q --fail --silent --show-error --max-time 60 --noproxy '*' --unix-socket /run/fleet.sock "${@:2}" \
        "http://localhost/fleet/v1/$1"
}

# fleet_data MACHINE ARGUMENT...
fleet_data()
{
    "${RUN[@]}" --like=backup-data.service --machine="$1" fleet-data "${@:2}" </dev/null
}

# download WHAT ARGUMENT... runs restic, and tells descriptor 4 how much it has written. It only reads the repository, so it works
# with a full disk there, and in spite of locks.
download()
{
    local pid bytes began=$SECONDS
    restic --no-lock --no-cache --quiet "${@:2}" </dev/null &
    pid=$!
    until timeout $((PROGRESS_SEC + (SECONDS - began) / 20)) tail --pid=$pid --sleep-interval=0.1 -f /dev/null; do
        bytes=$(awk '$1 == "wchar:" { print $2 }' /proc/$pid/io 2>/dev/null) || break
        ((bytes >> 20 == 0)) || echo "  $1: $((bytes >> 20)) MiB after $((SECONDS - began)) s" >&4
    done
    wait $pid
}
