# ansible-playbook -i inventory.ini site.yml --forks 20 --ask-vault-pass
# A new installation needs all hosts at once: use no "serial", and at least one fork per host.
# See docs/guide/unattended-installation.md.
- name: Install Holdfast
  hosts: holdfast
  become: true
  gather_facts: false
  roles: [holdfast]
