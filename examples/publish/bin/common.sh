# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2034
# The route table and the certificates, as both scripts read them.
set -euo pipefail
shopt -s nullglob
umask 077
export LC_ALL=C
PATH=$PATH:/usr/sbin
credentials=$CREDENTIALS_DIRECTORY

# Prints the lines "SCHEME NAME PATH SERVICE ADDRESS PORT". The leader writes no others.
routes() {
	grep -Ex 'https? (\*\.)?[a-z0-9.-]+ /[A-Za-z0-9/._~-]* [a-z0-9_-]+ [0-9a-f.:]+ [0-9]+' "$credentials/fleet.routes" || (($? == 1))
}

# Whether HAProxy can load all these files.
can_load() {
	{
		printf 'frontend check\n timeout client 1s\n bind :1\n'
		printf ' bind :2 ssl crt %s\n' "$@"
	} >"$work/check.cfg"
	haproxy -c -f "$work/check.cfg" &>/dev/null </dev/null
}

# Prints "BEGIN END NAME..." of a certificate, with the times in seconds since 1970.
inspect() {
	local text
	text=$(openssl x509 -in "$1" -noout -dates -ext subjectAltName 2>/dev/null) && [[ $text == *DNS:* ]] || return 1
	{
		sed -En '1,2s/^not(Before|After)=//p' <<<"$text" | date -f - +%s
		grep -Po 'dns:\K[a-z0-9.*-]+' <<<"${text,,}"
	} | paste -sd' '
}

declare -A begin end # By credential.
declare -A holders   # By DNS name: the credentials with that name.
unusable=()

read_certificates() {
	local file files=() id name facts all_load=yes
	for file in "$credentials"/publish.{own,cert}.*; do
		[[ ! -s $file ]] || files+=("$file")
	done
	((${#files[@]} == 0)) || can_load "${files[@]}" || all_load=no
	for file in "${files[@]}"; do
		id=${file##*/}
		if { [[ $all_load == yes ]] || can_load "$file"; } && read -ra facts < <(inspect "$file") && ((${#facts[@]} > 2)); then
			begin[$id]=${facts[0]} end[$id]=${facts[1]}
			for name in "${facts[@]:2}"; do holders[$name]+=" $id"; done
		else
			unusable+=("$id")
		fi
	done
}

# Prints the credentials whose certificates cover a name.
covering() {
	local wildcard="*.${1#*.}"
	echo "${holders[$1]:-} ${holders[$wildcard]:-}"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
