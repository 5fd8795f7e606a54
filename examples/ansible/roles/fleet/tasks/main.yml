- name: Create the directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop: [/etc/fleet/fleet.conf.d, /var/cache/fleet-package]

- name: Write the configuration
  ansible.builtin.template:
    src: ansible.conf.j2
    dest: /etc/fleet/fleet.conf.d/50-ansible.conf
    mode: "0644"
  register: fleet_configured

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ fleet_package }}"
    dest: /var/cache/fleet-package/fleetd.deb
    mode: "0644"
  register: fleet_copied

# With --check, a new package has not arrived on the host.
- name: Run fleetd
  when: not (ansible_check_mode and fleet_copied is changed)
  block:
    # An upgrade restarts fleetd, so the hosts take turns. Their units keep running.
    - name: Install the package
      ansible.builtin.apt:
        deb: /var/cache/fleet-package/fleetd.deb
      throttle: 1

    - name: Start fleetd
      ansible.builtin.systemd:
        name: fleetd
        state: started
        enabled: true

    # This is no handler, because the host needs its configuration before it joins.
    - name: Reload fleetd
      ansible.builtin.systemd:
        name: fleetd
        state: reloaded
      when: fleet_configured is changed

- name: Form the cluster
  ansible.builtin.import_tasks: cluster.yml
  when: not ansible_check_mode
