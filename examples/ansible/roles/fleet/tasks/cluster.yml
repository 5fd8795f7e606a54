# No host is special. The role creates a cluster only if every host of the group says that it belongs to none. It also asks the
# hosts that --limit leaves out. So a rebuilt host joins the cluster that exists.
- name: Ask every host for its cluster
  ansible.builtin.uri:
    url: http://fleet/fleet/v1/status
    unix_socket: /run/fleet.sock
    use_proxy: false
  delegate_to: "{{ item }}"
  loop: "{{ groups[fleet_group] }}"
  run_once: true
  check_mode: false
  register: fleet_survey
  failed_when: false
  ignore_unreachable: true
  ignore_errors: true  # Otherwise run_once ends the play for all hosts, without an error, if one is unreachable.

- name: Sort the answers
  vars:
    answers: "{{ fleet_survey.results | selectattr('json.cluster', 'defined') | list }}"
    members: "{{ answers | selectattr('json.cluster', 'ne', '') | list }}"
  ansible.builtin.set_fact:
    fleet_silent: "{{ groups[fleet_group] | difference(answers | map(attribute='item') | list) }}"
    fleet_clusters: "{{ members | map(attribute='json.cluster') | unique | list }}"
    fleet_members: "{{ members | map(attribute='item') | list }}"

- name: Refuse a group that has several clusters
  ansible.builtin.fail:
    msg: "The hosts belong to different clusters: {{ fleet_clusters | join(', ') }}. Give each cluster its own group."
  when: fleet_clusters | length > 1

- name: Report a host that would join
  ansible.builtin.debug:
    msg: The host belongs to no cluster.
  changed_when: true
  when: ansible_check_mode and inventory_hostname not in fleet_members

- name: Refuse to create a cluster while one may exist
  ansible.builtin.fail:
    msg: "No cluster is created, because fleetd does not respond on: {{ fleet_silent | join(', ') }}. Run the play for these hosts, too."
  when: not ansible_check_mode and fleet_members | length == 0 and fleet_silent | length > 0

- name: Create the cluster
  when: not ansible_check_mode and fleet_members | length == 0
  vars:
    fleet_founder: "{{ (ansible_play_batch | select('in', fleet_servers) | list + ansible_play_batch) | first }}"
  block:
    - name: Run fleetctl init
      ansible.builtin.command: fleetctl init
      when: inventory_hostname == fleet_founder
      changed_when: true

    - name: Note the first member
      ansible.builtin.set_fact:
        fleet_members: ["{{ fleet_founder }}"]

- name: Find the leader
  ansible.builtin.include_tasks: leader.yml
  when: not ansible_check_mode and ansible_play_batch | difference(fleet_members) | length > 0

- name: Join the cluster
  when: not ansible_check_mode and inventory_hostname not in fleet_members
  block:
    - name: Create a token for this host
      ansible.builtin.command: fleetctl join-token --uses=1 --ttl=10min
      # Ansible evaluates this also on members, which skip the task and have no such variable.
      delegate_to: "{{ fleet_token_host | default(inventory_hostname) }}"
      register: fleet_token
      changed_when: true
      no_log: true

    - name: Run fleetctl join
      ansible.builtin.command:
        argv: [fleetctl, join, "{{ fleet_leader }}", --token-file=-]
        stdin: "{{ fleet_token.stdout }}"
      changed_when: true
      no_log: true
  rescue:
    # no_log has also hidden the reason.
    - name: Say why the host has not joined
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('The cluster has no leader, or does not respond.') }}"

- name: Wait until the host is ready
  ansible.builtin.uri:
    url: http://fleet/readyz
    unix_socket: /run/fleet.sock
    use_proxy: false
    return_content: true
  register: fleet_ready
  until: fleet_ready.status == 200
  retries: 30
  delay: 1
  when: not ansible_check_mode
