# The host that gives the address and the token decides which cluster a new host joins, and is root there. So the word of one host
# does not count against others: the address is the one that most servers name. A token of another cluster fails at that address.
- name: Ask the servers for their leader
  ansible.builtin.uri:
    url: http://fleet/fleet/v1/status
    unix_socket: /run/fleet.sock
    use_proxy: false
  delegate_to: "{{ item }}"
  loop: "{{ fleet_members | select('in', fleet_servers or fleet_members) | list }}"
  run_once: true
  register: fleet_poll
  until: fleet_poll.json.role | default('') not in ['follower', 'candidate'] or fleet_poll.json.leader != ''
  retries: 30
  delay: 1
  failed_when: false
  ignore_unreachable: true
  ignore_errors: true

- name: Count the answers
  vars:
    answers: "{{ fleet_poll.results | default([]) | selectattr('json.leader', 'defined') | selectattr('json.leader') | list }}"
    most: "{{ answers | groupby('json.leader') | map('list') | map('last') | list }}"
  ansible.builtin.set_fact:
    fleet_named: "{{ dict(answers | map(attribute='item') | zip(answers | map(attribute='json.leader'))) }}"
    fleet_agreeing: "{{ most | selectattr((answers | length) // 2, 'defined') | first | default([]) }}"

- name: Refuse to join without a clear leader
  ansible.builtin.fail:
    msg: >-
      The host does not join, because no majority of the servers names one leader: {{ fleet_named | to_json }}.
      Run the play again when the cluster has a leader, or list the hosts that you trust in fleet_servers.
  when: inventory_hostname not in fleet_members and fleet_agreeing | length == 0

# Only hosts that keep the data name a leader, and these may make tokens whatever the setting host_role is.
- name: Note the leader
  ansible.builtin.set_fact:
    fleet_leader: "{{ fleet_agreeing[0].json.leader }}"
    fleet_token_host: "{{ fleet_agreeing[0].item }}"
  when: inventory_hostname not in fleet_members
