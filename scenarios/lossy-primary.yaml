# A lossy link causes at most one change of primary.
name: lossy-primary
about: >
  5 % of all packets to and from the primary's region get lost, for half a minute.
faults:
  - { fault: loss, at: primary, percent: 5, for: 30s }
expect:
  promotion: allowed
  leaderChangesMax: 1
  writeGapMax: 3s
