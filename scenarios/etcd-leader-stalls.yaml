# LEASE-6: a stall longer than an election must not expire the lease.
name: etcd-leader-stalls
about: >
  The member that leads etcd stands still for 10 s, as on a disk that hangs; it is in a region of a standby. The store elects
  for longer than the primary may wait: the other agents see that nothing can be written, and promise to wait.
etcdLeader: standby
faults:
  - { fault: pause, at: etcd-leader, process: etcd, for: 10s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 1s
