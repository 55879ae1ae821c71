# Checks P1.
name: blackhole-primary-and-etcd-leader
about: >
  The region of the primary vanishes, and etcd was led from there: the store elects while the lease runs out.
etcdLeader: primary
faults:
  - { fault: blackhole, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
