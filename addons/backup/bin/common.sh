# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A snapshot's host is "fleet-CLUSTERID". That of a group of units has the tags "data" and "unit=NAME", and the
# directories /state/NAME and /volumes/NAME. That of the cluster has the tag "cluster".
set -euo pipefail

# shellcheck disable=SC2034 # For the programs that read this file.
{
    UNITS_SOCKET=/run/fleet/units.sock
    LIB=$(realpath "${0%/*}/../lib")
    REPAIR="fleetctl run --like=backup-data repair"
    HALF_UPDATED="its application was being updated, so the copy may have half of a migration"
    DAMAGED="the repository is damaged; run: $REPAIR"
}

fail()
{
    echo "$*" >&2
    exit 1
}

check_settings()
{
    local name
    [[ $SAVE_CREDENTIALS =~ ^(auto|yes|no)$ ]] || fail "SAVE_CREDENTIALS must be auto, yes or no."
    for name in PAUSE_MAX AGE_MAX; do
        [[ ${!name} =~ ^[1-9][0-9]{0,3}(ms|s|min|h|d)$ ]] || fail "$name must be a time such as 30s, 5min, 30h or 8d."
    done
    [[ $CHECK_DAYS =~ ^(0|[1-9][0-9]{0,2})$ && $CHECK_DAYS -le 256 ]] || fail "CHECK_DAYS must be a number from 0 to 256."
    # "restic forget" takes a word without an option for the ID of a snapshot, and removes that snapshot.
    [[ "$KEEP " =~ ^\ *(--[a-z-]+(=|\ +)[^\ -][^\ ]*\ +|--[a-z-]+\ +)*$ ]] ||
        fail 'KEEP must have long options of "restic forget", such as KEEP="--keep-daily 7 --keep-weekly 4".'
}

# Repeats a request to the cluster for the time of an election, or a restart of fleetd.
persist()
{
    local output
    for _ in 1 2 3 4 5; do
        if output=$("$@" 2>/dev/null); then
            printf %s "$output"
            return
        fi
        sleep 5
    done
    "$@"
}

# The host of this cluster's snapshots, asked at the socket $1.
snapshot_host()
{
    persist curl -q --fail --silent --show-error --max-time 30 --noproxy '*' --unix-socket "$1" \
        'http://localhost/fleet/v1/data?pageSize=1' | jq -er '"fleet-" + (.clusterID | strings)'
}

# update_state UNIT [OPTION] prints "open" during an update in one stop (RollbackWithState=), or else a word that each such update
# changes. The option is for fleetctl.
update_state()
{
    persist fleetctl "${@:2}" list-data -o json |
        jq -r --arg unit "$1" '[.[] | select(.name == $unit)][0] | if .updating then "open" else "at:\(.updateMark // "")" end'
}

# $1 is the program's name.
require_operator()
{
    fleetctl list-notices -o json >/dev/null ||
        fail "This needs the role operator. If host_role limits this machine, add --machine=VOTER before \"$1\"."
}

list_snapshots()
{
    restic --no-lock snapshots --json </dev/null
}

# Prints the record of the daily check among the snapshots $1 (lib/check.jq).
last_check()
{
    jq -c -L "$LIB" 'include "check"; last_record' <<<"$1"
}

# Whether the snapshots $2 have some of clusters, but none with the host $1. Those of a restored cluster, or of a rehearsal,
# would become the newest. So only "save-now" makes the first one, which has the tag "first".
has_only_other_clusters()
{
    jq -en --arg own "$1" '[inputs[]?.hostname | strings | select(test("^fleet-[0-9a-f]+$"))] | length > 0 and all(. != $own)' \
        <<<"$2" >/dev/null
}

# Runs a command with restic, and waits up to two hours for the locks of other machines. "restic unlock" removes only the locks of
# processes that are gone. restic before 0.16 cannot wait, and has no exit status for a lock.
in_turn()
{
    local errors status until=$((SECONDS + 7200))
    while true; do
        status=0
        { errors=$("$@" 2>&1 >&3 </dev/null) || status=$?; } 3>&1
        if [[ $status = 0 || $errors != *'repository is already locked'* ]] || ((SECONDS > until)); then
            [ -z "$errors" ] || echo "$errors" >&2
            return $status
        fi
        restic --quiet unlock </dev/null >&2 || return
        sleep $((2 + RANDOM % 9))
    done
}

restic_in_turn()
{
    in_turn restic "$@"
}

# Whether the setting $1 has one of the other arguments. Its words are patterns, and a unit's may lack ".service". A word matches
# only names of its own kind, so "web*" does not leave out the application "webshop/".
is_listed()
{
    local words word name
    read -ra words <<<"${1//[\'\"]/}"
    shift
    for word in "${words[@]}"; do
        for name in "$@"; do
            # shellcheck disable=SC2053 # Patterns.
            case $name in
            /* | volume:*) [[ $word =~ ^(/|volume:) && $name = ${word%/} ]] ;;
            */) [[ $word = */ && $name = $word ]] ;;
            *) [[ $name = $word || $name = ${word%.container}.service ]] ;;
            esac && return 0
        done
    done
    return 1
}

# "/var/lib/NAME" or "volume:NAME", for a directory of "fleetctl list-data".
describe()
{
    if [[ $1 = volume:* ]]; then echo "$1"; else echo "/var/lib/$1"; fi
}

# Its place in a snapshot (fleet-data(8)).
place_of()
{
    if [[ $1 = volume:* ]]; then echo "volumes/${1#volume:}"; else echo "state/$1"; fi
}

# ---- "data" has the result of "fleetctl list-data -o json" ----

# ask UNIT FILTER prints the filter's results for that unit.
# shellcheck disable=SC2154
ask()
{
    jq -r --arg unit "$1" ".[] | select(.name == \$unit) | $2" <<<"$data"
}

# Whether the setting $1 names the unit $2, or its application.
has_unit()
{
    is_listed "$1" "$2" "${2/@*./@.}" "$(ask "$2" '.application | select(. != "") + "/"')"
}

# Whether the setting $1 names the directory $2, or all units with data in it.
has_directory()
{
    local unit
    ! is_listed "$1" "$(describe "$2")" || return 0
    for unit in $(jq -r --arg name "$2" '.[] | select(any(.directories[]; . + "/" | startswith($name + "/"))) | .name' <<<"$data"); do
        has_unit "$1" "$unit" || return 1
    done
}
