# DNS lookups take seconds and fail; cached addresses still work.
name: names-lost
about: >
  The topology has names of regions for addresses, and for half a minute nobody finds one: writes go on, nobody takes over.
faults:
  - { fault: names-lost, at: primary, for: 30s }
  - { fault: names-lost, at: standby, for: 30s }
  - { fault: names-lost, at: other-standby, for: 30s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
