#cloud-config
# Installs fleet on a new host, and joins a cluster. Replace MEMBER, TOKEN and PACKAGE_URL.
# The URL names the tarball or the Debian package. It runs as root, so also replace PACKAGE_SHA256 by its checksum.
#
# User data stays readable on the host and at the provider. So make a token for each host, shortly before it boots:
#     fleetctl join-token --uses=1 --ttl=15min
package_update: true
packages: [curl, nftables, rsync, tar]

write_files:
  - path: /etc/fleet/fleet.conf.d/50-join.conf
    content: |
      join = MEMBER:7390
      join_token_file = /etc/fleet/join-token
  - path: /etc/fleet/join-token
    permissions: "0600"
    content: |
      TOKEN

# These lines are one shell script. If one fails, "cloud-init status" reports an error.
runcmd:
  - set -e
  - cd "$(mktemp -d)"
  - curl --fail --silent --show-error --location --retry 5 --output download "PACKAGE_URL"
  - |
    case "PACKAGE_SHA256" in
    PACKAGE_*) echo "The download is not verified, because the user data has no checksum." >&2 ;;
    *) echo "PACKAGE_SHA256  download" | sha256sum --check ;;
    esac
  # At the first boot, automatic upgrades may hold the lock of dpkg.
  - |
    if gzip --test <download 2>/dev/null; then
        tar -xzf download
        sh fleet-*/install.sh
    else
        mv download fleetd.deb
        DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install --yes ./fleetd.deb
    fi
  - cd / && rm -r "$OLDPWD"
  # fleetd tries to join until it succeeds. Its status has the last error.
  - >-
    curl --fail --silent --retry 120 --retry-delay 1 --retry-all-errors --unix-socket /run/fleet.sock http://fleet/readyz ||
    { systemctl status --full fleetd >&2 || true; exit 1; }
  - rm /etc/fleet/join-token
