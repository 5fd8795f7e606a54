#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# The steps that "fleetctl setup" runs on a host, as root. examples/ansible shares the step "packages", and
# "apply --install" runs the step "open".
#
#   host.sh STEP [ARGUMENT...]    runs step_STEP
#   host.sh serve                 runs the steps that arrive on standard input (session.h)
set -u
umask 022
export LC_ALL=C PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive
unset "${!FLEETCTL_@}"
cd /

own=/usr/local/lib/fleet
state=/var/lib/fleet-setup
tree=$state/tree                 # The unpacked tarball, until it is installed.
previous=$state/previous.tar     # The files of the last working version, until an upgrade has ended.
unconfigured=$state/unconfigured # This host has created a cluster, which lacks its settings.
own_rules=$state/rules           # The firewall rules that this script has added.
outer=/etc/fleet/fleet.conf.d/40-setup-outer.conf
silence_s=30                     # A client that is silent for so long loses its lock.
ready_s=60
lock_s=600
began=$EPOCHSECONDS

fail()
{
    echo "$*" >&2
    exit 1
}

has()
{
    command -v "$1" >/dev/null
}

# Prints the command's errors only if it fails.
quietly()
{
    "$@" >/dev/null 2>"$work/log" || { tail -n 8 "$work/log" >&2 && false; }
}

# Prints the body of GET $1, and fails unless the status is 200. The FIFO keeps the request's side open.
api()
{
    local fifo=$work/request response

    [ -p "$fifo" ] || mkfifo "$fifo"
    response=$({ printf 'GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n' "$1" >&0 &&
        timeout 15 fleetctl fd-forward /run/fleet.sock; } <>"$fifo" 2>/dev/null)
    [[ $response == HTTP/1.?\ 200* ]] && echo "${response#*$'\r\n\r\n'}"
}

# within SECONDS COMMAND...: repeats the command until it succeeds.
within()
{
    local end=$((SECONDS + $1))

    until "${@:2}"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.5
    done
}

is_ready()
{
    api /readyz >/dev/null
}

# ---- firewalls: a rule is a member's address, PORT/PROTOCOL, or a word for an interface ----

# The end of a rule of iptables without a condition.
refuses_rest='(-m comment --comment ("[^"]*"|[^ ]+) )?-j (REJECT|DROP)'

# As in fleet-docker: a container's ports stay closed unless they are published.
to_containers='-m conntrack --ctstate RELATED,ESTABLISHED,DNAT'

# filter_table iptables|ip6tables: unlike "iptables -S", this creates no table.
filter_table()
{
    "$1-save" 2>/dev/null | sed -n '/^\*filter/,/^COMMIT/p'
}

refuses_input()
{
    filter_table "$1" | grep -E "^:INPUT DROP |^-A INPUT $refuses_rest" >/dev/null
}

active_firewall()
{
    if has ufw && grep -qsx ENABLED=yes /etc/ufw/ufw.conf; then
        echo ufw
    elif systemctl --quiet is-active firewalld.service; then
        echo firewalld
    elif refuses_input iptables; then
        echo iptables
    fi
}

# A rule that denies counts, too: "ufw allow" would replace it.
list_ufw()
{
    ufw show added | sed -En 's/ comment .*//; s/^ufw (route )?(allow|deny|reject|limit) /\1/
        s/^in on podman\+$/podman-input/p; s/^route in on podman\+$/podman-from/p; s/^route out on podman\+$/podman-to/p
        s/^in on fleet-mesh$/mesh/p; s/^from ([^ ]+)$/\1/p; /^[0-9]+\/(tcp|udp)$/p; s,^[0-9]+$,&/tcp &/udp,p'
}

# change_ufw add|remove RULE
change_ufw()
{
    local words

    case $2 in
    podman-input) words=(allow in on podman+) ;;
    podman-from) words=(route allow in on podman+) ;;
    podman-to) words=(route allow out on podman+) ;;
    mesh) words=(allow in on fleet-mesh) ;;
    */*) words=(allow "$2") ;;
    *) words=(allow from "$2") ;;
    esac
    if [ "$1" = add ]; then ufw "${words[@]}" comment 'fleetctl setup'; else ufw delete "${words[@]}"; fi
}

list_firewalld()
{
    firewall-cmd --permanent --list-all-zones | sed -En 's/^ *ports: //p; s/^ *interfaces:.* fleet-mesh( .*)?$/mesh/p
        s/^\s*rule family="ipv[46]" source address="([^"]+)" accept$/\1/p'
}

# The zone of the interface of the route that "ip route ARGUMENT..." prints.
zone_of()
{
    firewall-cmd "--get-zone-of-interface=$(interface_of "$@")" 2>/dev/null || firewall-cmd --get-default-zone
}

# There is no reload, because it would delete Podman's rules.
change_firewalld()
{
    local words family=ipv4

    [[ $2 != *:* ]] || family=ipv6
    case $2 in
    mesh) words=(--zone=trusted "--$1-interface=fleet-mesh") ;;
    */*) words=("--zone=$(zone_of show default)" "--$1-port=$2") ;;
    *) words=("--zone=$(zone_of get "$2")" "--$1-rich-rule=rule family=$family source address=$2 accept") ;;
    esac
    firewall-cmd "${words[@]}"
    firewall-cmd --permanent "${words[@]}"
}

# The file from which netfilter-persistent or iptables.service loads the rules at a boot.
saved_iptables()
{
    grep -lsx '\*filter' /etc/iptables/rules.v4 /etc/sysconfig/iptables /etc/iptables/iptables.rules | head -n 1
}

# Prints the rules of a chain that packets can get to.
reached_rules()
{
    filter_table iptables | sed -En "/^-A $1 (-p (tcp|udp) )?$refuses_rest/,\$d; /^-A $1 /p"
}

list_iptables()
{
    { reached_rules INPUT && reached_rules FORWARD; } | sed -En 's/ -m (state|conntrack) --(ct)?state NEW / /
        s/ -m comment --comment ("[^"]*"|[^ ]+)//; s/^-A (.*) -j (ACCEPT|DROP|REJECT).*/\1/
        s/^INPUT -i podman\+$/podman-input/p; s/^FORWARD -i podman\+$/podman-from/p
        s/^FORWARD -o podman\+( '"$to_containers"')?$/podman-to/p
        s/^INPUT -i fleet-mesh$/mesh/p; s,^INPUT -s ([0-9.]+)/32$,\1,p; s,^INPUT -p (tcp|udp) -m ... --dport ([0-9]+)$,\2/\1,p'
}

# save_iptables add|remove CHAIN RULE: changes one line. iptables-save would also store the rules of Podman and Docker.
# The last line inserts the first rule, whatever the others are. After an iptables-save, it has "-A", and maybe counters.
save_iptables()
{
    local file

    file=$(saved_iptables)
    [ -n "$file" ] || return 0
    file=$(realpath "$file")
    cp --attributes-only --preserve=all "$file" "$file.new"
    awk -v verb="$1" -v rule="$2 $3" '
        /^\*/ { is_filter = $1 == "*filter" }
        is_filter && verb == "add" && $1 == "COMMIT" { print "-I " rule }
        { bare = $0; sub(/^(\[[0-9:]+\] )?-[AI] /, "", bare) }
        !is_filter || bare != rule' "$file" >"$file.new"
    sync "$file.new"
    mv "$file.new" "$file"
}

# A new rule comes first, because any other rule may refuse its packets.
change_iptables()
{
    local chain=INPUT words file

    case $2 in
    podman-input) words=(-i podman+) ;;
    podman-from) chain=FORWARD words=(-i podman+) ;;
    podman-to) chain=FORWARD && read -ra words <<<"-o podman+ $to_containers" ;;
    mesh) words=(-i fleet-mesh) ;;
    */*) words=(-p "${2#*/}" -m "${2#*/}" --dport "${2%/*}") ;;
    *) words=(-s "$2/32") ;;
    esac
    words+=(-j ACCEPT)
    save_iptables "$1" $chain "${words[*]}"
    if [ "$1" = add ]; then
        iptables --wait --insert $chain "${words[@]}"
        return
    fi
    while iptables --wait --check $chain "${words[@]}" 2>/dev/null; do
        iptables --wait --delete $chain "${words[@]}"
    done
    file=$(saved_iptables)
    if [ -n "$file" ] && grep -v '^\s*#' "$file" | grep -wF "$2" >/dev/null; then
        echo "$file has another rule for the former member $2: delete it if it admits that host" >&2
    fi
}

record_rule()
{
    install -d -m 700 $state
    grep -qsxF "$1" $own_rules || echo "$1" >>$own_rules
}

# firewall ufw|firewalld|iptables add|remove RULE...
step_firewall()
{
    local rule

    for rule in "${@:3}"; do
        record_rule "$rule"
        "change_$1" "$2" "$rule" >/dev/null
        if [ "$2" = remove ]; then
            grep -vxF "$rule" $own_rules >$own_rules.new || true
            mv $own_rules.new $own_rules
        fi
    done
}

# The addresses at which a socket gets visitors, as ss prints them: the wildcards, those of the default route's interface, and
# public ones. Without a default route, visitors may come to any address.
visited_addresses()
{
    local interface

    interface=$(interface_of show default)
    printf '%s\n' {'*',0.0.0.0,::}{,"%$interface"}
    addresses_of address show ${interface:+dev "$interface"}
    addresses_of address show |
        grep -Ev '^(10|172\.(1[6-9]|2[0-9]|3[01])|192\.168|100\.(6[4-9]|[7-9][0-9]|1[01][0-9]|12[0-7]))\.|^f[cd]'
}

# Prints each PORT/PROTOCOL at which visitors would reach a program that is no unit of fleet.
strangers()
{
    local visited protocol address users pid unit

    visited=$(visited_addresses || true)
    ss -Hltunp | tr -d '[]' | while read -r protocol _ _ _ address _ users; do
        address=${address#::ffff:}
        grep -qxF -- "${address%:*}" <<<"$visited" || continue
        while read -r pid; do
            unit=$(grep -Pom1 '^0::.*?/\K[^/]+\.service' "/proc/$pid/cgroup") && [ -e "/run/systemd/system/$unit" ] ||
                echo "${address##*:}/$protocol"
        done < <(grep -Po 'pid=\K[0-9]+' <<<"$users")
    done | sort -u
}

# open PREFIX PORT/PROTOCOL...: a port stays as it is if it has a rule, if the administrator has deleted that of this script, or if
# a rule would expose another program.
step_open()
{
    local firewall known port

    firewall=$(active_firewall)
    [ -n "$firewall" ] || return 0
    known=$("list_$firewall"; cat $own_rules 2>/dev/null || true)
    for port in "${@:2}"; do
        ! grep -qwF "$port" <<<"$known" || continue
        if strangers | grep -xF "$port" >/dev/null; then
            echo "$1left $port closed in $firewall, because another program listens on it"
            continue
        fi
        "change_$firewall" add "$port" >/dev/null
        record_rule "$port"
        echo "$1allowed $port in $firewall"
    done
}

# ---- the survey (survey.h) ----

interface_of()
{
    ip -o route "$@" | sed -En '1 s/.* dev ([^ ]+).*/\1/p'
}

addresses_of()
{
    ip -o "$@" scope global | sed -En 's/.* inet6? ([0-9a-f.:]+).*/\1/p'
}

installed_format()
{
    if [ -e $own/manifest ]; then
        echo tarball
    elif ! has fleetd && [ ! -e /usr/local/sbin/fleetd ]; then
        return
    elif [ -e /usr/lib/extension-release.d/extension-release.fleet ]; then
        echo "a system extension"
    elif dpkg-query --search /usr/sbin/fleetd >/dev/null; then
        echo "a Debian package"
    elif rpm --quiet --query fleetd; then
        echo "an RPM"
    else
        echo "a build from source"
    fi
}

# fact KEY COMMAND...: prints the command's output as one line.
fact()
{
    local value

    value=$("${@:2}" 2>/dev/null) || true
    printf '%s=%s\n' "$1" "${value//$'\n'/ }"
}

# Prints the text behind the key's last "=".
configured_line()
{
    cat /etc/fleet/fleet.conf /etc/fleet/fleet.conf.d/*.conf 2>/dev/null | sed -En "s/^\s*$1\s*=\s*//p" | tail -n 1
}

configured()
{
    configured_line "$1" | sed -E "s/^[\"']?([^\"' #;]*).*/\1/"
}

overriding_outer_file()
{
    grep -ls '^\s*default_outer_ipv4\s*=' "${outer%/*}"/*.conf | awk -v own=$outer '$0 > own' | tail -n 1
}

step_survey()
{
    local firewall data members

    firewall=$(active_firewall) data=$(configured data_dir)
    fact id cat /etc/machine-id
    fact hostname uname -n
    fact arch uname -m
    fact systemd systemctl show --property=Version --value
    fact systems sed -En 's/"//g; s/^ID(_LIKE)?=//p' /etc/os-release
    fact missing missing_packages podman
    fact configured configured public_ip
    fact outer configured default_outer_ipv4
    fact outer_file overriding_outer_file
    [[ ! $(configured_line metadata) =~ (^|[,\"\' ])outer_ipv4\ *= ]] || echo own_outer=yes
    fact default addresses_of -4 address show dev "$(interface_of show default)"
    fact addresses addresses_of address show
    fact tcp_ports sh -c 'ss -Hltn | grep -oP "^(\S+ +){3}\S*:\K[0-9]+" | sort -u'
    fact routes sh -c 'ip -o -4 route show table all | grep -oP "^([a-z]+ )?\K[0-9./]+"'
    fact format installed_format
    fact version sh -c 'fleetctl version | cut -d " " -f 3'
    fact build sh -c "sha256sum <$own/SHA256SUMS | cut -c -64"
    [ ! -e $own/pending ] && [ ! -e $previous ] || echo unfinished=yes
    [ ! -e $unconfigured ] || echo unconfigured=yes
    [ ! -e "${data:-/var/lib/fleet}/member" ] || echo data=yes
    [ "${SUDO_UID:-0}" = 0 ] || [[ " $(id -Gn "$SUDO_USER") " == *" fleet "* ]] || fact outsider echo "$SUDO_USER"
    if [ -n "$firewall" ]; then
        echo "firewall=$firewall"
        fact rules "list_$firewall"
        fact own_rules cat $own_rules
        fact strangers strangers
        [ "$firewall" != iptables ] || [ -n "$(saved_iptables)" ] || echo forgets_rules=yes
    fi
    [ "${firewall:-iptables}" != iptables ] || ! refuses_input ip6tables || echo refuses_ipv6=yes
    fact status api /fleet/v1/status
    is_ready && members=$(api /fleet/v1/members) || return 0
    fact members echo "$members"
    fact machines fleetctl list-machines --output=json
    [[ $members != *'"lost"'* ]] || fact mirrors fleetctl list-mirrors --output=json
}

step_get()
{
    api "/fleet/v1/$1" || fail "fleetd does not respond to GET /$1: see fleetctl status there"
}

step_id()
{
    cat /etc/machine-id
}

# Prints the ports of other programs that are not bound to loopback.
step_listeners()
{
    ss -Hltunp | sed -En '/"(sshd|fleet|dhc|systemd-network)/d; /^(\S+ +){4}(127\.|\[::1\])/d
        s/^(\S+) +(\S+ +){3}\S*:([0-9]+) .*\(\("([^"]*)".*/\3\/\1 (\4)/p' | sort -u | sort -n
}

# ---- the distribution's packages ----

# Succeeds unless another apt has the lock of the lists, for which apt-get does not wait.
update_lists()
{
    ! apt-get -q update 2>&1 | grep 'Could not get lock' >/dev/null
}

dpkg_is_free()
{
    ! dpkg --force-confold --configure --pending 2>&1 | grep 'locked by another' >/dev/null
}

apt_has_quadlet()
{
    local version

    version=$(apt-cache policy podman | sed -n 's/^ *Candidate: \([0-9].*\)/\1/p')
    dpkg --compare-versions "${version:-4.9}" ge 4.9 && return
    echo "the distribution's Podman $version is older than 4.9, so it is not installed, and this host runs no containers" >&2
    return 1
}

# If dnf cannot read its lists, the installation fails, and says why.
dnf_has_podman()
{
    dnf --quiet --assumeyes makecache >/dev/null 2>&1 || return 0
    ! dnf --quiet --assumeyes list podman >/dev/null 2>&1 || return 0
    echo "the distribution has no Podman, so it is not installed, and this host runs no containers" >&2
    return 1
}

install_packages()
{
    if has apt-get; then
        # Podman only recommends what it needs for registries, the names of containers, and pods.
        [[ " $* " != *" podman "* ]] || set -- "$@" ca-certificates aardvark-dns catatonit
        # For containers with no-new-privileges. Docker's packages have a runc of their own, and conflict with Debian's.
        if [[ " $* " = *" podman "* ]] && [ -e /etc/apparmor.d/crun ] && ! has runc; then
            set -- "$@" crun runc
        fi
        apt-get -q install --yes --no-remove -o DPkg::Lock::Timeout=$lock_s -o DPkg::Options::=--force-confold "$@"
    elif has dnf; then
        dnf install --assumeyes "$@"
    elif has zypper; then
        ZYPP_LOCK_TIMEOUT=$lock_s zypper --non-interactive install "$@"
    elif has pacman; then
        within $lock_s test ! -e /var/lib/pacman/db.lck && pacman --sync --needed --noconfirm "$@"
    else
        echo "there is no apt-get, dnf, zypper or pacman" >&2 && false
    fi
}

# missing_packages [podman]
missing_packages()
{
    local iproute=iproute2 pair

    ! has dnf || iproute=iproute
    for pair in "$@" tar gzip ip:$iproute nft:nftables rsync; do
        has "${pair%:*}" || echo "${pair#*:}"
    done
}

# packages [podman]: installs what the tarball needs, and prints the packages that were missing.
step_packages()
{
    local missing

    mapfile -t missing < <(missing_packages "$@")
    if has apt-get; then
        # A power cut may have left packages unpacked.
        [ -z "$(dpkg --audit; ls /var/lib/dpkg/updates)" ] || within $lock_s dpkg_is_free || true
        [ ${#missing[@]} = 0 ] || within $lock_s update_lists || true
        [ "${missing[0]:-}" != podman ] || apt_has_quadlet || missing=("${missing[@]:1}")
    elif has dnf; then
        [ "${missing[0]:-}" != podman ] || dnf_has_podman || missing=("${missing[@]:1}")
    fi
    [ ${#missing[@]} != 0 ] || return 0
    quietly install_packages "${missing[@]}" ||
        fail "cannot install ${missing[*]}: repair the package manager, or install them yourself"
    printf '%s\n' "${missing[@]}"
}

# ---- fleet ----

unpack()
{
    rm -rf $tree
    mkdir -p $tree
    tar --extract --gzip --no-same-owner --no-same-permissions --strip-components=1 --directory=$tree --file=$state/upload
    rm -f $state/upload
}

step_install()
{
    unpack
    quietly sh $tree/install.sh
    rm -rf $tree $previous
}

# start [PUBLIC_IP]
step_start()
{
    if [ -n "${1:-}" ]; then
        mkdir -p /etc/fleet/fleet.conf.d
        printf '# Written by fleetctl setup.\npublic_ip = %s\n' "$1" >/etc/fleet/fleet.conf.d/40-setup.conf
        sync /etc/fleet/fleet.conf.d{/40-setup.conf,}
        [ "$(configured public_ip)" = "$1" ] || fail "another file in /etc/fleet/fleet.conf.d sets public_ip: remove that line"
        systemctl try-restart fleetd.service
    fi
    systemctl start fleetd.service
}

# outer ADDRESS: "" deletes it.
step_outer()
{
    mkdir -p "${outer%/*}"
    printf '# Written by fleetctl setup. To choose another address, add outer_ipv4=ADDRESS to the key metadata.\n%s\n' \
        "default_outer_ipv4 = $1" >$outer
    sync $outer "${outer%/*}"
    systemctl reload fleetd.service
}

# Members of the group may use fleetd's socket.
step_admit()
{
    usermod --append --groups fleet "$SUDO_USER"
}

installed_files()
{
    { cut -d ' ' -f 2- $own/manifest && echo $own/manifest; } | grep -v ^/etc/fleet/ | sort -u
}

# A daemon that crashes just after its start is ready for a moment.
stays_ready()
{
    local run

    run=$(systemctl show -P InvocationID fleetd.service)
    is_ready && sleep 2 && is_ready && [ "$(systemctl show -P InvocationID fleetd.service)" = "$run" ]
}

restore_previous()
{
    local path

    installed_files | comm -23 - <(tar -tPf $previous | sort) | while read -r path; do
        [[ $path != /etc/systemd/system/* ]] || systemctl --quiet disable --now "${path##*/}"
        rm -f "$path"
    done
    tar -xPf $previous || return
    [ ! -e /sys/fs/selinux/enforce ] || installed_files | xargs restorecon -F -i
    systemctl daemon-reload && systemctl restart fleetd.service && /usr/local/libexec/fleet-setup helpers >/dev/null &&
        sync --file-system $own /etc && rm -f $own/pending $previous
}

# upgrade now|later: when fleetd must be ready. The return is part of the step, so it also happens if the client has gone.
step_upgrade()
{
    unpack
    if [ ! -e $previous ] || { [ ! -e $own/pending ] && stays_ready; }; then
        installed_files | tar -cPf $previous.new --ignore-failed-read --files-from=-
        sync $previous.new
        mv $previous.new $previous
    fi
    { quietly sh $tree/install.sh && systemctl start fleetd.service; } || take_back
    [ "$1" = later ] || step_confirm
}

step_confirm()
{
    within $ready_s stays_ready || take_back
    rm -rf $tree $previous
}

take_back()
{
    rm -rf $tree
    if [ ! -e $own/pending ] && tar -dPf $previous >/dev/null 2>&1; then
        rm $previous
        fail "the host keeps its previous version"
    fi
    journalctl --quiet --output=cat --lines=3 --priority=err "--since=@$began" _SYSTEMD_UNIT=fleetd.service >&2 || true
    if restore_previous && within $ready_s is_ready; then
        fail "the new version did not become ready, so the host has its previous version again"
    fi
    fail "neither the new version nor the previous one is ready: see journalctl -u fleetd there"
}

# A repeated upgrade must not replace the backup from before the first attempt.
step_backup()
{
    local file

    file=$state/backup-$(date -u +%Y%m%dT%H%M%S)
    install -d -m 700 $state
    quietly fleetctl backup "$file"
    echo "$file"
}

# ---- the cluster ----

step_create()
{
    install -d -m 700 $state
    touch $unconfigured
    sync $state
    quietly fleetctl init
}

# configure SERVICE_NETWORK PRIVATE_PORTS
step_configure()
{
    wait_until_ready
    fleetctl set --new "service_network=$1"
    fleetctl set "private_ports=$2"
    rm $unconfigured
}

# join ADDRESS TOKEN: printf is built in, so no process has the token as an argument.
step_join()
{
    rm -f $unconfigured
    printf '%s\n' "$2" | fleetctl join --token-file=- -- "$1"
    wait_until_ready
}

wait_until_ready()
{
    within $ready_s is_ready || fail "fleetd has no session to a leader: see journalctl -u fleetd there"
}

step_fleetctl()
{
    fleetctl "$@"
}

# ---- the session ----

# Reads $1 bytes in pieces, each with a time limit. After a failure, the input is out of step.
receive()
{
    local left=$1 piece=$((256 * 1024))

    install -d -m 700 $state
    for (( ; left > 0; left -= piece)); do
        timeout $silence_s head -c $((left < piece ? left : piece)) || return
    done >$state/upload
    [ "$(stat -c %s $state/upload)" = "$1" ]
}

# A step writes to files, so it runs to its end if the connection breaks. The lock lasts until then.
serve()
{
    local count word words status limit=()

    while read -r -d '' "${limit[@]}" count; do
        for ((words = 0; words < count; words++)); do
            IFS= read -r -d '' "${limit[@]}" word || return
            set -- "$@" "$word"
        done
        [ $# != 0 ] || continue
        [ "$1" != receive ] || receive "$2" || fail "cannot receive the tarball into $state"
        [ "$1" != lock ] || { umask 077 && exec 9>>/run/fleet-setup.lock && umask 022; }
        case $1 in
        receive) ;;
        lock) flock --wait "$2" 9 && limit=(-t "$silence_s") ;;
        unlock) limit=() && exec 9>&- ;;
        *) (set -e && exec 9>&- && "step_$1" "${@:2}") ;;
        esac </dev/null >"$work/output" 2>"$work/errors"
        status=$?
        printf '%s\0%s\0%s\0' $status "$(<"$work/output")" "$(tail -n 20 "$work/errors")"
        set --
    done
}

work=$(mktemp -d /run/fleet-setup.XXXXXX) || exit
trap 'rm -rf "$work"' EXIT
if [ "${1:?usage: host.sh STEP [ARGUMENT...]}" = serve ]; then
    trap : HUP
    # shellcheck disable=SC2119 # Its arguments are those of the requests.
    serve
else
    set -e
    "step_$1" "${@:2}"
fi
