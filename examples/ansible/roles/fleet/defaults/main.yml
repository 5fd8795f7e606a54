# The Debian package or the tarball (*.tar.gz) from tools/package, on the computer that runs Ansible. It has no default.
# fleet_package: fleetd_amd64.deb

# Whether the package may replace a newer one.
fleet_allow_downgrade: false

# The inventory group that has all hosts of the cluster.
fleet_group: fleet

# The metadata of the host, and other keys of fleet.conf(5). Do not set "bootstrap": a rebuilt host would create a second cluster.
fleet_metadata: {}
fleet_conf: {}

# The hosts that new hosts take the leader's address and their token from, such as "{{ groups['servers'] }}". Empty: all members.
fleet_servers: []
