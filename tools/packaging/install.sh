#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs, upgrades or removes the fleet of this tarball. A run that was interrupted can be repeated.
set -eu
umask 022
export LC_ALL=C PATH=/usr/sbin:/usr/bin:/sbin:/bin

prefix=/usr/local
own=$prefix/lib/fleet
setup=$prefix/libexec/fleet-setup
manifest=$own/manifest # "CHECKSUM PATH" of each file that this script has written.
pending=$own/pending   # The task of fleet-setup that has not succeeded yet.

usage()
{
    cat <<END
usage: install.sh           install or upgrade fleet in $prefix, and start it
       install.sh remove    remove it; /var/lib/fleet, /var/lib/fleet-files and /etc/fleet stay
An upgrade restarts no unit of the cluster. bin/fleetctl also works without an installation.
END
}

say()
{
    echo "install.sh: $*"
}

fail()
{
    say "$@" >&2
    exit 1
}

cannot_write()
{
    fail "cannot write $1, so nothing was changed: free some space, or make it writable"
}

checksum()
{
    if [ -L "$1" ]; then
        echo "link:$(readlink "$1")"
    elif [ -e "$1" ]; then
        sum=$(sha256sum <"$1")
        echo "${sum%% *}"
    fi
}

# is_edited PATH CHECKSUM: whether the administrator has written or masked a file in /etc.
is_edited()
{
    [ "${1#/etc/}" != "$1" ] && [ -n "$2" ] && ! grep -qsxF "$2 $1" $manifest
}

# systemd reads its files before $prefix is mounted, and polkit and firewalld never look there.
choose_path()
{
    case $1 in
    etc/*) path=/$1 ;;
    lib/systemd/system/* | lib/systemd/network/* | lib/*.d/* | lib/firewalld/* | share/polkit-1/*) path=/etc/${1#*/} ;;
    */*) path=$prefix/$1 ;;
    *) path=$own/$1 ;;
    esac
}

check_host()
{
    [ "$(pwd -P)" != "$(realpath -m $own)" ] ||
        fail "this copy can only remove fleet: to install it, run the install.sh of a tarball"
    sha256sum --quiet --check SHA256SUMS >&2 || fail "the files are damaged: download and unpack the tarball again"
    systemd=$(systemctl --version 2>/dev/null | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
    [ "${systemd:-0}" -ge 252 ] || fail "fleet needs systemd 252 or later, but this host has ${systemd:-none}"
    for other in /usr/bin/fleetd /usr/sbin/fleetd $prefix/sbin/fleetd; do
        [ ! -e "$other" ] || [ "$(realpath "$other")" = "$(realpath -m $prefix/bin/fleetd)" ] ||
            fail "$other belongs to another installation of fleet: upgrade that one, or remove it first"
    done
    { mkdir -p $own && [ -w $own ]; } || fail "$prefix is full or read-only: free some space, or use the sysext image"
    # A copy, because the tarball may be on a file system with noexec.
    for program in libexec/fleet-forward bin/fleetd; do
        install -m 755 $program $own/trial || cannot_write $own
        ! missing=$(ldd $own/trial 2>&1 | grep -m 1 -o '[^[:space:]].*not found') ||
            fail "fleet needs glibc 2.34, libsystemd and libmnl: $missing"
    done
    $own/trial --version >/dev/null 2>&1 || fail "fleetd does not run on this host: take the tarball for $(uname -m)"
}

# stage SOURCE PATH MODE: writes a new file beside PATH, which has neither the owner nor the SELinux label of the download.
stage()
{
    [ -d "${2%/*}" ] || mkdir -p "${2%/*}"
    if [ -L "$1" ]; then
        ln -sfn "$(readlink "$1")" "$2.fleet~"
    else
        install -m "$3" "$1" "$2.fleet~"
    fi
}

# Nothing is replaced before all is written, so a full disk leaves the old version whole.
stage_files()
{
    {
        find bin libexec install.sh -type d -o -printf '%p 755\n' # A copy of the tarball's files may have lost its modes.
        find etc lib share SHA256SUMS VERSION -type d -o -perm -u+x -printf '%p 755\n' -o -printf '%p 644\n'
    } | sort >"$work/modes"
    sort -b -k 2 SHA256SUMS | join -a 1 -2 2 "$work/modes" - >"$work/files" # check_host has verified these checksums.
    while read -r file mode new; do
        choose_path "$file"
        if [ "${path#/etc/systemd/system/}" != "$path" ] && [ ! -L "$file" ]; then
            sed -E "s,/usr/(bin|libexec)/fleet,$prefix/\\1/fleet,g" "$file" >"$work/unit"
            file=$work/unit new=''
        fi
        new=${new:-$(checksum "$file")} old=''
        if [ -e "$path" ] || [ -L "$path" ]; then old=$(checksum "$path"); fi
        echo "$new $path" >>"$work/manifest"
        if [ "$new" = "$old" ]; then
            continue
        elif is_edited "$path" "$old"; then
            say "kept your $path"
        else
            echo "$path" >>"$work/staged"
            stage "$file" "$path" "$mode" || cannot_write "$path"
        fi
    done <"$work/files"
}

# dpkg takes a missing file of a removed package for the administrator's choice, and would not install it again.
is_conffile()
{
    # shellcheck disable=SC2016 # It is dpkg's field.
    dpkg-query --show --showformat='${Conffiles}\n' fleetd 2>/dev/null | grep -qF " $1 "
}

is_configuration()
{
    ! is_conffile "$1" || return 0
    case $1 in
    /etc/fleet/*) ;;
    /etc/firewalld/*) grep -qs 'service name="fleet"' /etc/firewalld/zones/*.xml /etc/firewalld/policies/*.xml ;;
    /etc/ufw/*) grep -qs dapp_fleet /etc/ufw/user*.rules ;;
    /etc/*) is_edited "$1" "$(checksum "$1")" ;;
    *) false ;;
    esac
}

# Removes the files of the installed manifest that the new one lacks, and fleet's empty directories.
remove_others()
{
    cut -d ' ' -f 2- "$work/manifest" | sort >"$work/wanted"
    cut -d ' ' -f 2- $manifest | sort -u | comm -23 - "$work/wanted" | while read -r path; do
        if is_configuration "$path"; then
            say "kept $path"
        else
            rm -f "$path" "$path.fleet~"
        fi
    done
    find $prefix/share/fleet $prefix/share/doc/fleet -type d -empty -delete 2>/dev/null || true
}

# write_manifest FILE...: also flushes the files that it lists.
write_manifest()
{
    cat "$@" >$manifest.new && sync --file-system $own /etc && mv $manifest.new $manifest
}

# A rename also replaces a program that runs.
commit_files()
{
    if [ ! -s $pending ]; then
        if [ -n "$installed" ]; then echo upgrade; else echo install; fi >$pending
    fi
    touch $manifest
    write_manifest $manifest "$work/manifest" || cannot_write $manifest
    while read -r path; do
        mv -fT "$path.fleet~" "$path"
    done <"$work/staged"
}

install_fleet()
{
    check_host
    version=$(cat VERSION) installed=$(cat $own/VERSION 2>/dev/null || true)
    stage_files
    if [ -s "$work/staged" ]; then
        commit_files
        say "installed fleet $version${installed:+ over $installed}: wrote $(wc -l <"$work/staged") files to $prefix and /etc"
    else
        say "fleet $version is installed already: no file has changed"
    fi
    remove_others
    write_manifest "$work/manifest"
    if [ -e /sys/fs/selinux/enforce ] && command -v restorecon >/dev/null; then
        xargs restorecon -F -i <"$work/wanted"
    fi
    if [ -s $pending ]; then
        $setup "$(cat $pending)" || fail "the setup is not finished: remove the cause above, and run install.sh again"
        rm $pending
    else
        $setup prepare check
    fi
}

remove_fleet()
{
    if [ ! -e $manifest ]; then
        say "no tarball of fleet is installed: nothing to remove"
        return
    fi
    echo install >$pending || cannot_write $pending
    [ ! -x $setup ] || $setup remove
    echo "- $own/install.sh" >"$work/manifest" # It goes last, so that an interrupted removal can be repeated.
    remove_others
    rm -f $own/install.sh $own/install.sh.fleet~ $manifest $pending
    [ ! -d /run/systemd/system ] || systemctl daemon-reload
    say "removed fleet; its data in /var/lib/fleet and /var/lib/fleet-files, /etc/fleet, and its users and groups stay"
}

clean_up()
{
    sed 's/$/.fleet~/' "$work/staged" | xargs rm -f
    [ ! -w $own ] || rm -f $own/trial $manifest.new
    rm -r "$work"
    rmdir $own 2>/dev/null || true
}

case "$*" in
'' | install | upgrade) task=install_fleet ;;
remove | uninstall | --remove | --uninstall) task=remove_fleet ;;
-h | --help) usage && exit ;;
*) usage >&2 && exit 2 ;;
esac
[ "$(id -u)" = 0 ] || fail "this needs root; bin/fleetctl alone works without an installation"
cd "$(dirname "$0")"
(umask 077 && : >>/run/fleet-install.lock)
exec 9>>/run/fleet-install.lock
flock --nonblock 9 || fail "another install.sh is running: wait until it has ended"
work=$(mktemp -d)
touch "$work/staged" "$work/manifest"
trap clean_up EXIT
trap 'exit 1' HUP INT PIPE TERM
$task 9>&- # The shell keeps the lock. SELinux would log a denial for each confined program that inherits it.
