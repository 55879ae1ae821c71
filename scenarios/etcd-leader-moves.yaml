# etcd's leader changes while the lease is being claimed.
name: etcd-leader-moves
about: >
  The primary crashes, and the leadership of etcd moves while another region claims: one epoch, one winner.
faults:
  - { fault: primary-crash, at: primary, for: 3s }
  - { fault: etcd-leader-moved, after: 100ms, for: 1s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
