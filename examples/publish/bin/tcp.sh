# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154
# Publish=tcp://. HAProxy refuses a whole configuration if it cannot bind one port, so a taken port is left out.

# Prints the lines "PORT SERVICE ADDRESS TARGET [guarded]".
tcp_routes() { table 'tcp :[0-9]+ / [a-z0-9_-]+ [0-9a-f.:]+ [0-9]+( guarded)?' | sed -E 's,^tcp :([0-9]+) /,\1,'; }

# Prints "PORT SERVICE" for each route whose port another user has now. An outgoing connection has its port, too. The kernel
# lists the listening sockets first, so the connections of a busy host are read only for a port in their range.
print_busy_ports() {
	local lines first last
	lines=$(tcp_routes)
	[[ $lines ]] || return 0
	read -r first last < <(cat /proc/sys/net/ipv4/ip_local_port_range)
	awk -v self="$EUID" -v first="$first" -v last="$last" '
		{ key = sprintf("%04X", $1); routes[NR] = $1 " " $2; keys[NR] = key }
		$1 >= first && $1 <= last { is_ephemeral[key] = reads_all = 1 }
		END {
			for (i = split("/proc/net/tcp /proc/net/tcp6", files); i > 0; i--)
				while ((getline <files[i]) > 0 && ($4 == "st" || $4 == "0A" || reads_all)) {
					key = substr($2, index($2, ":") + 1)
					if ($4 == "0A" && $8 == self) is_own[key] = 1
					else if ($4 == "0A" || (key in is_ephemeral && $10 != 0)) is_taken[key] = 1
				}
			for (i = 1; i in keys; i++) if (keys[i] in is_taken && !(keys[i] in is_own)) print routes[i]
		}' <<<"$lines"
}

# A unit hands its port over soon after the route has come. A program that has kept it for longer, such as sshd, may only be
# restarting, and must find it free.
handover_s=300
restart_s=120

# Prints "PORT SERVICE" for each route to leave out. The file busy-PORT says when the port was first and last seen busy.
print_taken_ports() {
	local busy now port service first last
	busy=$'\n'$(print_busy_ports)
	read -r now _ </proc/uptime
	now=${now%.*}
	while read -r port service _; do
		read -r first last 2>/dev/null <"/run/publish/busy-$port" || first=$now last=$now
		if [[ $busy == *$'\n'"$port "* ]]; then
			echo "$first $now" >"/run/publish/busy-$port.$$" && mv "/run/publish/busy-$port"{".$$",}
		elif ((last - first < handover_s || now - last > restart_s)); then
			[[ ! -e /run/publish/busy-$port ]] || rm -f "/run/publish/busy-$port"
			continue
		fi
		echo "$port $service"
	done < <(tcp_routes)
}

serves_only_tcp() { [[ $(table "tcp :[0-9]+ / $1 .*") && -z $(table "https? [^ ]+ [^ ]+ $1 .*") ]]; } # SERVICE

# The rules of backend-SERVICE.cfg may need HTTP, so a service with pages has another file for its TCP ports.
print_tcp_snippet() { # PORT SERVICE
	if [[ ! -e $SNIPPETS/tcp-$1.cfg ]] && serves_only_tcp "$2"; then snippet "backend-$2"; else snippet "tcp-$1"; fi
}

# Only a rule without a path holds for a connection. A restricted container has its host's address, and one of these ports.
print_tcp_rules() { # SERVICE
	local lines kind path value number=0
	lines=$(guards "$1")
	[[ $lines ]] || echo "    tcp-request connection reject"
	if [[ ${TRUSTED_PROXIES:-} ]] && grep -Eq '^allow [^ ]+ / ' <<<"$lines"; then
		echo "    tcp-request connection reject if { src -f trusted.list } !{ src $probe_source }" # It hides its clients.
	fi
	while read -r kind _ path value; do
		[[ $kind == allow && $path == / ]] || continue
		number=$((number + 1))
		tr , '\n' <<<"$value" >"allow-tcp-$1-$number.list"
		echo "    tcp-request connection reject if { src_port 512:1023 } || !{ src -f allow-tcp-$1-$number.list } !{ src $probe_source }"
	done <<<"$lines"
}

# A connection may be idle for a day. It ends a minute after a host has died, or after the instance has stopped reading.
print_tcp_backend() { # NAME PORT SERVICE ADDRESS TARGET [LINE...]
	cat <<-END
		backend $1
		    mode tcp
		    retries 14
		    timeout server 1d
		    timeout tunnel 1d
		    option srvtcpka
		    srvtcpka-idle 30s
		    srvtcpka-intvl 10s
		    default-server tcp-ut 1m
	END
	[[ $1 == probe-* ]] || print_closed_tcp_rules "$3"
	print_tcp_snippet "$2" "$3"
	printf '    %s\n' "${@:6}" "server service $4:$5"
}

# With its own limit, a flood of connections leaves room for the other sites.
print_tcp_port() { # PORT SERVICE ADDRESS TARGET [guarded]
	cat <<-END
		frontend tcp-$1
		    mode tcp
		    bind :$1
		.if defined(HAS_IPV6)
		    bind :::$1 v6only
		.endif
		    maxconn 10000
		    timeout client 1d
		    option clitcpka
		    clitcpka-idle 5m
		    log stdout format short daemon
		    option dontlog-normal
		    log-format '%b port $1 from %ci after %Tt ms: %ts'
	END
	[[ -z ${5:-} ]] || print_tcp_rules "$2"
	echo "    use_backend probe-$1 if { src $probe_source }"
	echo "    default_backend tcp-$1-$2"
	print_tcp_backend "tcp-$1-$2" "${@:1:4}"
	# fleet takes a probe's connection that stays open for a success, so it must end soon, whatever the snippet says.
	print_tcp_backend "probe-$1" "${@:1:4}" "retries 0" "timeout connect 500ms"
}

# The file "taken" has the ports to leave out.
print_tcp_ports() {
	local words
	tcp_routes | while read -ra words; do
		grep -q "^${words[0]} " taken || print_tcp_port "${words[@]}"
	done
}
