# A synchronous standby loses its data, and is re-cloned.
name: standby-wiped
about: >
  The data folder of a standby is wiped while acknowledged writes count on it. Nobody is promoted, and it is seeded anew.
faults:
  - { fault: member-wiped, at: standby, for: 1s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
  wholeWithin: 120s
