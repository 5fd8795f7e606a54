# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2034
# The route table, the certificates and the logins, as all scripts read them.
set -euo pipefail
shopt -s nullglob
umask 077
export LC_ALL=C
PATH=$PATH:/usr/sbin
probe_source=127.70.76.84 # As in fleet's protocol/url_probe.h.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Both kinds of credentials: those from systemd, and those of MountCredentials=.
credentials=$work/credentials
mkdir "$credentials"
find "$CREDENTIALS_DIRECTORY" ${FLEET_CREDENTIALS:+"$FLEET_CREDENTIALS"} -maxdepth 1 -type f -exec ln -sft "$credentials" {} +

table() { grep -Ex "$1" "$credentials/fleet.routes" || (($? == 1)); }

# Prints the lines "SCHEME NAME PATH SERVICE ADDRESS PORT [guarded|redirect=URL]".
routes() {
	table 'https? (\*\.)?[a-z0-9.-]+ /[A-Za-z0-9/._~-]* [a-z0-9_-]+ [0-9a-f.:]+ [0-9]+( guarded| redirect=https?://[a-z0-9.-]+)?'
}

closed_services() { table 'closed [a-z0-9_-]+' | cut -d' ' -f2 | sort -u; }

# Whether HAProxy can load all these files.
can_load() {
	{
		printf 'frontend check\n timeout client 1s\n bind :1\n'
		printf ' bind :2 ssl crt %s\n' "$@"
	} >"$work/check.cfg"
	haproxy -c -f "$work/check.cfg" &>"$work/check.log" </dev/null
}

# Reads times such as "Jan  2 05:00:00 2027 GMT". The date of Rust coreutils does not know that form.
to_seconds() {
	awk '{ printf "%s-%02d-%02dT%sZ\n", $4, (index("JanFebMarAprMayJunJulAugSepOctNovDec", $1) + 2) / 3, $2, $3 }' | date -f - +%s
}

# Prints "BEGIN END NAME..." for the first certificate of each file, with the times in seconds since 1970.
inspect() {
	awk 'FNR == 1 { n = 0 } /-----BEGIN .*CERTIFICATE-----/ { is_first = !n++ } is_first; /^-----END/ { is_first = 0 }' "$@" >"$work/leaves"
	openssl storeutl -noout -text -certs "$work/leaves" >"$work/texts" 2>/dev/null || return 1
	paste -d' ' <(sed -En 's/^ {12}Not (Before|After ): //p' "$work/texts" | to_seconds | paste -d' ' - -) <(awk '
		/^Certificate:$/ && n++ { print "" }
		has_names { for (i = split(tolower($0), words, /[ ,]+/); i > 0; i--) if (words[i] ~ /^dns:[a-z0-9.*-]+$/) printf " %s", substr(words[i], 5) }
		{ has_names = /^ +X509v3 Subject Alternative Name:/ }
		END { print "" }' "$work/texts") | grep -E '^[0-9]+ [0-9]+ '
}

declare -A begin end # By credential.
declare -A holders   # By DNS name: the credentials with that name.
unusable=()

# All files are read at once, because each check takes a process. If one is bad, the list is halved.
read_files() {
	local lines=() id facts name index=0
	! can_load "$@" || mapfile -t lines < <(inspect "$@")
	if ((${#lines[@]} != $# && $# > 1)); then
		read_files "${@:1:$# / 2}"
		read_files "${@:$# / 2 + 1}"
		return
	fi
	for id in "${@##*/}"; do
		read -ra facts <<<"${lines[index++]:-}"
		if ((${#facts[@]} > 2)); then
			begin[$id]=${facts[0]} end[$id]=${facts[1]}
			for name in "${facts[@]:2}"; do holders[$name]+=" $id"; done
		else
			unusable+=("$id")
		fi
	done
}

read_certificates() {
	local file files=()
	for file in "$credentials"/publish.{own,cert}.*; do
		[[ ! -s $file ]] || files+=("$file")
	done
	((${#files[@]} == 0)) || read_files "${files[@]}"
}

# Sets "covering" to the credentials whose certificates cover a name.
find_covering() {
	local wildcard="*.${1#*.}"
	covering="${holders[$1]:-} ${holders[$wildcard]:-}"
}

is_valid() { [[ $1 ]] && ((begin[$1] <= EPOCHSECONDS && EPOCHSECONDS < end[$1])); } # CREDENTIAL

# Sets "user", "password" and HAProxy's "option" for a line USER:PASSWORD, or fails. HAProxy checks a hash for each request, so a costly
# one is left out. Whatever else has the form of a hash or of a locked account must not count as a password. fleetctl has the same rule.
read_login() {
	local s='[./A-Za-z0-9]' salted usable_hash hash_or_lock
	salted="[$](rounds=[1-9][0-9]{3,4}[$])?$s{1,16}[$]$s"
	usable_hash="^[$](2[aby][$](0[4-9]|1[0-2])[$]$s{53}|1$salted{22}|5$salted{43}|6$salted{86}|y[$]j9T[$]$s+[$]$s{43})$"
	hash_or_lock='^([$][a-z0-9]+[$]|[{](SHA|PLAIN)[}]|[!* ]*([$]+[A-Za-z0-9,=_-]+[$].{20}|[{][A-Za-z0-9._-]+[}].{13})|[!*]+([A-Z]+[*])?$)'
	[[ ${1%$'\r'} =~ ^([A-Za-z0-9._@+-]{1,64}):(.{1,128})$ ]] || return 1
	user=${BASH_REMATCH[1]} password=${BASH_REMATCH[2]} option=password
	[[ $password =~ $usable_hash ]] || { option=insecure-password && [[ ! $password =~ $hash_or_lock ]]; }
}
