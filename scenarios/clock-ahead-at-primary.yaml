# Leases use monotonic clocks.
name: clock-ahead-at-primary
about: >
  Everything in the primary's region, PostgreSQL too, believes for 20 s that it is an hour later: writes go on, and nobody
  takes over.
faults:
  - { fault: clock-wrong, at: primary, by: +1h, for: 20s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 1500ms
