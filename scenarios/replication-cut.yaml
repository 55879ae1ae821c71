# Health checks pass, but WAL does not arrive.
name: replication-cut
about: >
  The port of PostgreSQL in the primary's region is cut for all others, everything else passes. Nobody is promoted.
faults:
  - { fault: replication-cut, at: primary, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 17s
