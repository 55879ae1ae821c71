- name: Copy the package and this host's secrets
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /root/holdfast/
    mode: "0600"
  loop: ["{{ holdfast_package }}", "{{ holdfast_secrets }}"]
  diff: false

- name: Copy the topology
  ansible.builtin.copy:
    src: "{{ holdfast_topology }}"
    dest: /root/holdfast/
    mode: "0600"

- name: Look for the package
  ansible.builtin.shell: dpkg -s holdfast | grep -q 'ok installed'
  register: holdfast_installed
  check_mode: false
  changed_when: false
  failed_when: false

# To upgrade, follow docs/guide/upgrades.md.
- name: Install the package on a new host
  ansible.builtin.shell: >-
    dpkg --configure -a;
    apt-get update;
    apt-get install -y -o DPkg::Lock::Timeout=300 /root/holdfast/{{ holdfast_package | basename }}
  # The update does not wait for another one, which often runs at a host's first boot.
  register: holdfast_installing
  until: holdfast_installing is succeeded
  retries: 5
  delay: 10
  when: holdfast_installed.rc != 0 and not ansible_check_mode

- name: Look for this host's secrets
  ansible.builtin.stat:
    path: /root/holdfast/{{ holdfast_secrets | basename }}
  register: holdfast_copied

- name: Found or join the installation, and apply a changed topology
  vars:
    is_new: "{{ ansible_check_mode and (holdfast_installed.rc != 0 or not holdfast_copied.stat.exists) }}"
  ansible.builtin.command:
    # Check mode has copied nothing, so it sends the topology on standard input.
    cmd: >-
      {% if is_new | bool %} sh -c "cat > /dev/null; echo changed: this host would be set up; exit 10" {% else %}
      holdfast install {{ '- --dry-run' if ansible_check_mode else '/root/holdfast/' ~ holdfast_topology | basename }}
      --secrets /root/holdfast/{{ holdfast_secrets | basename }}
      --install --apply --wait {{ holdfast_wait }} --detailed-exit-code {% endif %}
    stdin: "{{ lookup('ansible.builtin.file', holdfast_topology) if ansible_check_mode else omit }}"
  check_mode: false
  register: holdfast_result
  changed_when: holdfast_result.rc == 10
  failed_when: holdfast_result.rc not in [0, 10]

- name: Show what is left to do
  vars:
    lines: >-
      {{ holdfast_result.stderr_lines | select('match', 'warning: ') | list
         + (holdfast_result.stdout_lines | select | list if ansible_check_mode and holdfast_result.changed
            else holdfast_result.stdout_lines | select('match', '(next|missing|risk) ') | list) }}
  ansible.builtin.debug:
    msg: "{{ lines }}"
  when: lines | length > 0
