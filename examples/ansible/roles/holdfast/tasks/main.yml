- name: Copy the package, the topology and this host's secrets
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /root/holdfast/
    mode: "0600"
  loop: ["{{ holdfast_package }}", "{{ holdfast_topology }}", "{{ holdfast_secrets }}"]
  diff: false

# To upgrade, follow docs/guide/upgrades.md.
- name: Install the package on a new host
  ansible.builtin.command:
    cmd: apt-get install -y -o DPkg::Lock::Timeout=300 /root/holdfast/{{ holdfast_package | basename }}
    creates: /usr/bin/holdfast

- name: Found, join or rejoin the installation
  ansible.builtin.command:
    chdir: /root/holdfast
    cmd: >-
      holdfast install {{ holdfast_topology | basename }} --secrets {{ holdfast_secrets | basename }}
      --install --wait {{ holdfast_wait }} --detailed-exit-code
  register: holdfast_result
  changed_when: holdfast_result.rc == 10
  failed_when: holdfast_result.rc not in [0, 10]
