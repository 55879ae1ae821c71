name: cut-out-of-primary
about: >
  What the primary's region sends arrives nowhere, what is sent to it arrives: it hears, and nobody hears it.
etcdLeader: standby
faults:
  - { fault: cut-out, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
