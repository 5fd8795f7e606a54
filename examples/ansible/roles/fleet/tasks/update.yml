# Installs the package and the configuration. fleetd may restart; the units keep running. A failure ends the play for all hosts.
- name: Update the host
  any_errors_fatal: true
  block:
    - name: Ask whether the host is ready
      ansible.builtin.uri: &readiness
        url: http://fleet/readyz
        unix_socket: /run/fleet.sock
        use_proxy: false
        return_content: true
      register: fleet_before
      failed_when: false

    # The file keeps the first answer until an update has succeeded.
    - name: Note that the update has begun
      ansible.builtin.shell: |
        [ -s unfinished ] || echo {{ fleet_before.status | int }} >unfinished
        sync unfinished . && cat unfinished
      args:
        chdir: /var/cache/fleet-package
      register: fleet_begun

    - name: Write the configuration
      ansible.builtin.template:
        src: ansible.conf.j2
        dest: /etc/fleet/fleet.conf.d/50-ansible.conf
        mode: "0644"

    # The module "apt" would not wait for the lock of dpkg. A new host may have no package lists yet.
    - name: Install the package
      ansible.builtin.shell: |
        apt-get {{ install }} || { apt-get update && apt-get {{ install }}; }
      vars:
        install: >-
          install --yes -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold
          {{ '--allow-downgrades' if fleet_allow_downgrade | bool else '' }} /var/cache/fleet-package/fleetd.deb
      environment:
        DEBIAN_FRONTEND: noninteractive
      when: not fleet_is_tarball and 'outdated' in fleet_found.stdout_lines

    - name: Install the tarball
      ansible.builtin.shell: |
        set -e
        rm -rf unpacked
        mkdir unpacked
        tar -xf fleet.tar.gz -C unpacked --strip-components=1
        {% if not fleet_allow_downgrade | bool %}
        if ! cat /usr/local/lib/fleet/VERSION unpacked/VERSION 2>/dev/null | sort --version-sort --check=quiet; then
            echo "The host has a newer version of fleet: set fleet_allow_downgrade to replace it." >&2
            exit 1
        fi
        {% endif %}
        sh unpacked/install.sh
        rm -r unpacked
      args:
        chdir: /var/cache/fleet-package
      when: fleet_is_tarball and 'outdated' in fleet_found.stdout_lines

    - name: Apply the configuration
      ansible.builtin.script: apply-configuration

    - name: Wait until the host is ready again
      ansible.builtin.uri: *readiness
      register: fleet_after
      until: fleet_after.status == 200
      retries: 60
      delay: 1
      when: fleet_begun.stdout == "200"

    - name: Note that the update has ended
      ansible.builtin.file:
        path: /var/cache/fleet-package/unfinished
        state: absent
