# LEASE-6 over distance: the primary's renewals have about 0.1 s to spare, and its own etcd member stalls.
name: etcd-leader-stalls-far
about: >
  40 ms each way between any two places. The member that leads etcd, beside the primary, stands still for 10 s: writes go to
  another one, and none of them back to it as long as another answers.
links: { delay: 40ms, jitter: 4ms }
etcdLeader: primary
faults:
  - { fault: pause, at: etcd-leader, process: etcd, for: 10s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 2s
