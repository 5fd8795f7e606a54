# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A server is a unit whose labels name a dump program (docs/reference/dumps.md). A dump's snapshot has the tags "dump",
# "unit=SERVER" and "database=NAME", and the file /NAME.dump. These functions need the role operator.

# A machine runs only one job without a reservation for each CPU, and these jobs wait for each other.
RUN=(fleetctl run --quiet -p X-Fleet.ReserveMemory=1M)

# Prints the servers as an array (lib/servers.jq).
list_servers()
{
    local files sticky applications key title
    files=$(persist fleetctl list-unit-files -o json) || return
    jq -e -L "$LIB" 'include "servers"; any(.[]; is_server)' <<<"$files" >/dev/null || { echo '[]' && return; }
    sticky=$(persist fleetctl list-data -o json) || return
    applications=$(persist fleetctl list-applications -o json | jq -r '.[] | "\(.id) \(.name)"' | while read -r key title; do
        persist fleetctl list-unit-files -o json "$key/" | jq -c --arg name "$title" '{$name, units: map(.unit)}' || exit
    done) || return
    jq -cs -L "$LIB" 'include "servers"; servers(.[0]; .[1]; .[2:])' <<<"$files $sticky $applications"
}

# Whether EXCLUDE names all units that the dumps of the server $1 replace.
excludes_members()
{
    local unit=''
    for unit in $(jq -r '.replaced[]' <<<"$1"); do is_listed "$EXCLUDE" "$unit" "${unit/@*./@.}" || return 1; done
    [ -n "$unit" ]
}

# Prints a line for each server. "isSaved" says whether a backup has its dumps.
mark_servers()
{
    local server names
    list_servers | jq -c '.[]' | while read -r server; do
        mapfile -t names < <(jq -r '.unit, (.unit | sub("@.*\\."; "@.")), (.application | select(. != "") + "/")' <<<"$server")
        if is_listed "$EXCLUDE" "${names[@]}" || excludes_members "$server"; then
            echo "$server"
        else
            jq -c '.isSaved = .isStarted' <<<"$server"
        fi
    done
}

# call_server SERVER ARGUMENT... runs the dump program, with the user and the sandbox of its unit.
call_server()
{
    local unit how program
    read -r unit how program < <(jq -r '"\(.unit) \(.how) \(.program)"' <<<"$1")
    if [ "$how" = exec ]; then
        fleetctl exec "$unit" "$program" "${@:2}"
    else
        "${RUN[@]}" -p "X-Fleet.Prefer=hostname=$HOSTNAME" --like="$unit" "$program" "${@:2}"
    fi
}

# Prints the names of the databases of the server $1 as an array.
list_databases()
{
    call_server "$1" list </dev/null | head -c 1M | jq -cRn -L "$LIB" 'include "servers"; [inputs | if is_database_name then .
        else "The dump program lists \(.[:80] | tojson), which is no name of a database.\n" | halt_error(1) end]'
}
