# etcd's leader can send but not receive, so its heartbeats prevent an election.
name: cut-into-primary-etcd-leader-here
about: >
  The primary's region leads etcd and hears nobody, but all hear it: no livelock of elections, one change of primary at most.
etcdLeader: primary
faults:
  - { fault: cut-in, at: primary, for: 15s }
expect:
  promotion: allowed
  leaderChangesMax: 1
  writeGapMax: 16s
  oldPrimaryAcksMax: null
