name: postgres-freeze
about: >
  PostgreSQL of the primary stands still for 12 s, its agent is well: it is told by its silence, and another leads.
faults:
  - { fault: pause, at: primary, process: postgres, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 5s
