name: return-to-busy-machine
about: >
  The primary's region is cut off and comes back while another program takes one processor: all who waited want in at once, and
  no queue feeds itself.
topology: { profile: balanced }
etcdLeader: standby
load: { ordersPerSecond: 30, readsPerSecond: 30 }
faults:
  - { fault: machine-busy, programs: 1, for: 25s }
  - { fault: cut-in, at: primary, for: 8.3s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 9s
  oldPrimaryAcksMax: 4800ms
  safeFailedMax: 50
