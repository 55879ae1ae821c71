# What etcd-late-fitted is compared with.
name: etcd-late-balanced
about: >
  Two of the three members of etcd stand still ten times, for 0.3 to 4 s, so the store answers that late. The agents have
  the profile balanced.
topology: { profile: balanced }
faults:
  - { fault: pause, at: primary, process: etcd, for: 1500ms }
  - { fault: pause, at: standby, process: etcd, for: 1500ms }
  - { fault: pause, at: primary, process: etcd, after: 4s, for: 300ms }
  - { fault: pause, at: standby, process: etcd, after: 4s, for: 300ms }
  - { fault: pause, at: primary, process: etcd, after: 6s, for: 800ms }
  - { fault: pause, at: standby, process: etcd, after: 6s, for: 800ms }
  - { fault: pause, at: primary, process: etcd, after: 9s, for: 2500ms }
  - { fault: pause, at: standby, process: etcd, after: 9s, for: 2500ms }
  - { fault: pause, at: primary, process: etcd, after: 14s, for: 500ms }
  - { fault: pause, at: standby, process: etcd, after: 14s, for: 500ms }
  - { fault: pause, at: primary, process: etcd, after: 16s, for: 1200ms }
  - { fault: pause, at: standby, process: etcd, after: 16s, for: 1200ms }
  - { fault: pause, at: primary, process: etcd, after: 19s, for: 4000ms }
  - { fault: pause, at: standby, process: etcd, after: 19s, for: 4000ms }
  - { fault: pause, at: primary, process: etcd, after: 26s, for: 700ms }
  - { fault: pause, at: standby, process: etcd, after: 26s, for: 700ms }
  - { fault: pause, at: primary, process: etcd, after: 28s, for: 2000ms }
  - { fault: pause, at: standby, process: etcd, after: 28s, for: 2000ms }
  - { fault: pause, at: primary, process: etcd, after: 32s, for: 1000ms }
  - { fault: pause, at: standby, process: etcd, after: 32s, for: 1000ms }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
