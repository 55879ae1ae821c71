name: cut-into-primary
about: >
  Nothing that is sent to the primary's region arrives, what it sends does: it speaks, and hears nobody.
etcdLeader: standby
faults:
  - { fault: cut-in, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
