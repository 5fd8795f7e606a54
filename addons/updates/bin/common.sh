# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The working directory has the files of one night. What must outlast it is in notices, and in the record of releases.
set -euo pipefail
shopt -s inherit_errexit

LIB=$(realpath "${0%/*}/../lib")
SELF=updates.service

fail()
{
    echo "$*" >&2
    exit 1
}

# decide MODULE FILTER [ARGUMENT...] runs jq with lib/MODULE.jq.
decide()
{
    jq -cr -L "$LIB" "include \"$1\"; $2" "${@:3}"
}

# request PATH [BODY] prints the response, also that of a refusal. It outlasts an election, or a restart of fleetd.
request()
{
    local code
    for _ in {1..12}; do
        : >response
        code=$(curl -q --silent --max-time 60 --noproxy '*' --unix-socket /run/fleet.sock -o response -w '%{http_code}' \
            ${2:+-H Content-Type:application/json --data-binary "@$2"} "http://localhost/fleet/v1/$1") || code=000
        [[ $code = 000 || $code = 5* ]] || break
        sleep 5
    done
    cat response
    [[ $code = 2* ]]
}

get()
{
    request "$1" || fail "GET /$1 has failed: $(decide text '.error.message | plain' response)"
}

# list PATH? KEY prints the items of all pages as one array.
list()
{
    local page token=''
    for _ in {1..10000}; do
        page=$(get "$1${token:+&nextPageToken=$token}")
        echo "$page"
        token=$(jq -r '.nextPageToken // "" | @uri' <<<"$page")
        [ -n "$token" ] || break
    done | jq -cs --arg key "$2" '[.[][$key][]?]'
}

# Prints the applications that concern the add-on (lib/survey.jq).
survey()
{
    {
        list 'units?' units
        list 'applications?units=yes' applications
        list 'data?' data
        list 'notices?' notices
    } | decide survey '{units: .[0], applications: .[1], data: .[2], notices: .[3]} | survey(env.MODE)' --slurp
}

# notify UNIT [OPTION...] TOPIC [TEXT]. The notice ends with the add-on.
notify()
{
    fleetctl notify --as="$SELF" --unit="$1" "${@:2}" </dev/null
}
