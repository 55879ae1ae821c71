# Health checks pass, but WAL does not arrive.
name: replication-cut
about: >
  A firewall blocks the port of PostgreSQL in the primary's region. The primary moves, instead of committing without a standby.
faults:
  - { fault: replication-cut, at: primary, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 10s
