# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154
# The lines "closed SERVICE". Once publish-config is ready, no visitor may reach such a service through this host.
# Each backend looks its service up in closed.list. A new worker reads that file, and the others are told through the master. Old
# workers count, too: they take one more request on each idle connection, and go on with their retries.

may_be_closed=/run/publish/may-be-closed # Without this file, no worker needs to be told to open anything.
grace_ms=1000
confirmation_s=30 # Longer than the retries of a request.

print_closed_rules() { # SERVICE
	local page='content-type text/plain string "This site is being updated. Please try again in a moment.\n"'
	local refused="fleet_closed !{ fc_src $probe_source } || fleet_closed !{ method GET }"
	echo "    acl fleet_closed str($1) -m str -f closed.list"
	echo "    http-request set-log-level silent if $refused"
	# If the response precedes the body, HAProxy 2.6 cancels the stream, and the client drops the response.
	echo "    http-request wait-for-body time 5s if fleet_closed { fc_http_major ge 2 } !{ method GET }"
	echo "    http-request return status 503 hdr Retry-After 5 hdr Cache-Control no-store $page if $refused"
}

print_closed_tcp_rules() { # SERVICE
	echo "    tcp-request content set-log-level silent if { str($1) -m str -f closed.list }"
	echo "    tcp-request content reject if { str($1) -m str -f closed.list }"
}

# Sets "workers" to the process IDs, also those of old workers. HAProxy 2.6 cuts the list off at the end of its buffer.
find_workers() {
	local list
	list=$(ask master 'show proc')
	workers=$(awk '$2 == "worker" { print $1 }' <<<"$list")
	[[ $workers ]] && ((${#list} < 16000 || ${#list} > 16384))
}

# An empty response is also that of a broken connection, so a second command shows that the first one has ended.
query() { # PID COMMAND
	response=$(ask master "@!$1 $2; @!$1 show info")
	[[ $response == *$'\n'"Pid: $1"$'\n'* ]]
}

# Sends each line of the input to a worker. The caller checks the effect.
tell() { # PID
	local line
	awk -v pid="$1" '{ line = line (line ? "; " : "") "@!" pid " " $0 } length(line) > 4000 { print line; line = "" } END { if (line) print line }' |
		while read -r line; do ask master "$line" >/dev/null; done
}

# Sets "changes" to the commands that a worker lacks. With "open", none of them closes a service.
find_changes() { # PID open|all
	local prelude='BEGIN { for (i = split(closed, names); i > 0; i--) is_closed[names[i]] = 1 }'
	query "$1" 'show acl closed.list' || return 1
	if [[ $response != *'Unknown ACL'* ]]; then
		changes=$(awk -v closed="${closed[*]}" -v mode="$2" "$prelude"'
			/^0x/ { has[$2] = 1; if (!($2 in is_closed)) print "del acl closed.list", $2 }
			END { for (name in is_closed) if (mode == "all" && !(name in has)) print "add acl closed.list", name }' <<<"$response")
		return
	fi
	# The worker is from an older version of the add-on. HAProxy refuses "disable server" in an old worker, so its routes get a
	# backend that does not exist, which means 503. A snippet could get around that.
	if [[ $2 == all && ${closed[*]} ]] && grep -Eqs '^[^#]*(use_backend|default_backend|txn\.backend|wait-for-body)' "$SNIPPETS/frontend.cfg"; then
		obstacle="worker $1 is from an older version of the add-on, and frontend.cfg chooses backends: restart publish-proxy"
		return 1
	fi
	query "$1" 'show map routes.map' && [[ $response != *'Unknown map'* ]] || return 1
	changes=$(awk -v closed="${closed[*]}" -v mode="$2" "$prelude"'
		/^0x/ && $3 ~ /^(closed:)?[a-z0-9_-]+\.[0-9]+$/ {
			was_closed = sub(/^closed:/, "", $3)
			wants_closed = substr($3, 1, index($3, ".") - 1) in is_closed
			if (was_closed && !wants_closed) print "set map routes.map", $2, $3
			if (!was_closed && wants_closed && mode == "all") print "set map routes.map", $2, "closed:" $3
		}' <<<"$response")
}

# Fails unless each worker has confirmed its list.
update_workers() { # open|all
	local pid changes status=0
	find_workers || return 1
	for pid in $workers; do
		find_changes "$pid" "$1" && { [[ -z $changes ]] || { tell "$pid" <<<"$changes" && find_changes "$pid" "$1" && [[ -z $changes ]]; }; } ||
			status=1
	done
	return "$status"
}

# Sets "streams" to a line "PID ID EPOCH BACKEND/SERVER STATE" for each visitor's request or connection in a closed backend.
# HAProxy reuses an ID, but each listing begins a new epoch.
find_streams() {
	local pid
	streams=
	find_workers || return 1
	for pid in $workers; do
		query "$pid" 'show sess' || return 1
		streams+=$(awk -v pid="$pid" -v probe="src=$probe_source:" -v names="$(IFS='|' && echo "${closed[*]}")" '
			function field(name) { return match($0, " " name "=[^ ,]*") ? substr($0, RSTART + length(name) + 2, RLENGTH - length(name) - 2) : "" }
			/^0x/ && $0 ~ " be=((" names ")[.][0-9]+|tcp-[0-9]+-(" names ")) " && !index($0, probe) {
				printf "\n%s %s %s %s/%s %d", pid, substr($1, 1, length($1) - 1), field("epoch"), field("be"), field("srv"), substr(field("scb"), 2)
			}' <<<"$response")
	done
}

# Runs a command until it succeeds, or ends the script. A stopped proxy has no directory, and reads the file when it starts.
confirm() { # COMMAND...
	until "$@"; do
		[[ -d $proxy ]] || { streams= && return; }
		((SECONDS < deadline)) || fail_unconfirmed
		sleep 0.05
	done
}

fail_unconfirmed() {
	echo "The proxy has not confirmed which routes are closed: $obstacle" >&2
	exit 1
}

# Leaves those streams in "admitted" that still exist, and whose STATE is below the limit.
review_admitted() { # [LIMIT]
	sleep 0.05
	confirm find_streams
	admitted=$(awk -v limit="${1:-99}" 'NR == FNR { was[$1, $2, $3] = 1; next } NF && ($1, $2, $3) in was && $5 < limit' \
		<(echo "$admitted") - <<<"$streams")
}

tell_admitted() { # COMMAND COLUMN
	local pid
	for pid in $workers; do
		awk -v pid="$pid" -v command="$1" -v column="$2" '$1 == pid && !seen[$column]++ { print command, $column }' <<<"$admitted" | tell "$pid"
	done
}

# Ends what has passed the rule before the close.
end_admitted() {
	local streams admitted established=8 end_us=$((${EPOCHREALTIME/./} + grace_ms * 1000))
	confirm find_streams
	admitted=$streams
	while [[ $admitted ]] && ((${EPOCHREALTIME/./} < end_us)); do review_admitted; done
	[[ $admitted ]] || return 0
	tell_admitted "shutdown sessions server" 4
	review_admitted
	# That command fails in an old worker, and misses a stream without a server. This one comes second, because the ID of a stream
	# that has just ended may belong to another site's.
	tell_admitted "shutdown session" 2
	# HAProxy 2.6 goes on retrying in spite of both. A stream that has its connection only sends its buffers, and may take long.
	while [[ $admitted ]]; do
		review_admitted "$established"
		[[ -z $admitted ]] || ((SECONDS < deadline)) || { obstacle="a request still waits for an instance" && fail_unconfirmed; }
	done
}

write_closed_list() { # DIRECTORY SERVICE...
	{ (($# == 1)) || printf '%s\n' "${@:2}"; } >"$1/closed.list.new"
	mv "$1/closed.list"{.new,}
}

# Opens at once what the table no longer closes, and closes nothing. settle_routes makes up for a failure.
open_routes() {
	local name kept=()
	[[ -e $may_be_closed && -e $current/closed.list ]] || return 0
	while read -r name; do
		[[ " ${closed[*]} " != *" $name "* ]] || kept+=("$name")
	done <"$current/closed.list"
	write_closed_list "$current" "${kept[@]}"
	update_workers open || true
}

# Makes all workers follow the file, which must have the table's list by now.
settle_routes() {
	local deadline=$((SECONDS + confirmation_s)) obstacle="a worker does not respond: see fleetctl journal publish-proxy"
	[[ -e $may_be_closed ]] || return 0
	confirm update_workers all
	if [[ ${closed[*]} ]]; then end_admitted; else rm "$may_be_closed"; fi
}
