# SPDX-License-Identifier: Apache-2.0
# Wraps the finished tree of tools/packaging/tree, and changes none of its files.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _buildhost fleet.invalid
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global __requires_exclude_from ^/usr/share/

Name: fleetd
Version: %{fleet_version}
Release: 1
Summary: Distributed init system for systemd
License: Apache-2.0 AND LGPL-2.1-or-later AND LGPL-3.0-or-later AND LGPL-3.0-only WITH LGPL-3.0-linking-exception AND MIT AND BSD-1-Clause AND BSD-2-Clause AND BSD-3-Clause AND curl
Requires: systemd >= 252, findutils, grep, sed
Requires(post,preun): systemd, coreutils, grep, sed
Recommends: iproute, nftables, rsync
Suggests: podman >= 4.9

%description
fleet runs systemd units on a cluster of hosts. This package has the daemon
fleetd and the client fleetctl.

%install
mkdir -p "$RPM_BUILD_ROOT"
cp -dR --preserve=mode "$TREE/usr" "$TREE/etc" "$RPM_BUILD_ROOT/"

%pre
if [ -e /usr/local/lib/fleet/install.sh ]; then
    echo "fleet's tarball is installed, and would hide this package: first run /usr/local/lib/fleet/install.sh remove" >&2
    exit 1
fi

%post
if [ "$1" = 1 ]; then
    /usr/libexec/fleet-setup install
else
    /usr/libexec/fleet-setup upgrade
fi

%preun
# An upgrade runs this script, too, with the argument 1.
[ "$1" != 0 ] || /usr/libexec/fleet-setup remove

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%files -f %{fleet_files}
