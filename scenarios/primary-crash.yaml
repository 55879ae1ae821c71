# Checks P2.
name: primary-crash
about: >
  PostgreSQL of the primary is killed, its agent lives: the lease is vacated, not waited for.
faults:
  - { fault: primary-crash, at: primary, for: 3s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 1s
