# ansible-playbook -i hosts.ini site.yml
- name: Install a fleet cluster
  hosts: fleet
  become: true
  gather_facts: false
  roles: [fleet]
