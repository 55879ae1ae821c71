# Agents use cached addresses while DNS is down.
name: names-lost-crash
about: >
  The topology has names of regions for addresses, and for half a minute nobody finds one; meanwhile PostgreSQL of the
  primary is killed: another takes over, is followed, and is written to by every edge.
faults:
  - { fault: names-lost, at: primary, for: 30s }
  - { fault: names-lost, at: standby, for: 30s }
  - { fault: names-lost, at: other-standby, for: 30s }
  - { fault: primary-crash, at: primary, after: 8s, for: 1s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 1s
