# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2034,SC2153
# The settings and the hosts' addresses, as both scripts read them.
set -euo pipefail
shopt -s nullglob
export LC_ALL=C
PATH=$PATH:/usr/sbin

fail()
{
    echo "$*" >&2
    exit 1
}

# Prints the names of a setting, one a line, in lower case and without the last dot.
names() { tr -s ', \t' '\n' <<<"${1,,}" | sed 's/\.$//; /^$/d' | sort -u; }

mapfile -t zones < <(names "$ZONES")
mapfile -t name_servers < <(names "$NAME_SERVERS")

is_within() { [[ $1 = "$2" || $1 = *."$2" ]]; }

# A machine chooses its own address and metadata. So only a valid address that leads to another host gets into the configuration.
# shellcheck disable=SC2016 # A program of jq.
ADDRESSES='
def is_ipv4: test("\\A((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])(\\.(?!\\z)|\\z)){4}\\z")
    and (split(".") | map(tonumber) | .[0] > 0 and .[0] < 224 and .[0] != 127 and .[:2] != [169, 254]);
def groups: [split(":")[] | select(. != "")];
def is_ipv6: test("\\A([23][0-9a-f]|f[cd])[0-9a-f]{2}(::?[0-9a-f]{1,4})*(::)?\\z")
    and ([(split("::") | length), (groups | length)] | . == [1, 8] or (.[0] == 2 and .[1] < 8));
def full: if contains(":") then (8 - (groups | length)) as $zeros
    | sub("::"; ":" + ([range($zeros) | "0:"] | join(""))) | groups | map(sub("^0+(?=.)"; "")) | join(":") else . end;
.machines[] | (.address // "" | sub(":[0-9]+$"; "") | ltrimstr("[") | rtrimstr("]") | ascii_downcase) as $own
| (.hostname // "" | ascii_downcase | gsub("[^a-z0-9.-]"; "_")) as $name
| [.id, "\($name).", .state // "unknown", ($hosts == "" or any($hosts | split("\n")[]; . == $name)),
   (.metadata.outer_ipv4 // $own | if is_ipv4 then . else "-" end),
   (.metadata.outer_ipv6 // $own | ascii_downcase | if is_ipv6 then full else "-" end),
   (.reboot | IN("draining", "rebooting") | not)] | map(tostring) | join(" ")'

# Fails without a leader. With the version of an earlier list, it waits for a change, and prints nothing after a minute without one.
get_machines()
{
    curl -q --fail --silent --max-time 75 --noproxy '*' --unix-socket /run/fleet/units.sock \
        "http://localhost/fleet/v1/machines?lost=yes&pageSize=65535&waitMs=60000&after=$1"
}

# Reads that list. Prints "ID NAME. STATE IS-ENTRY IPV4 IPV6 STAYS-UP" for each machine, with "-" for a missing address.
print_hosts() { jq -r --arg hosts "$(names "$HOSTS")" "$ADDRESSES"; }

list_hosts() { get_machines '' | print_hosts; }
