# PostgreSQL keeps running, or panics once its WAL needs space.
name: disk-full-at-primary
about: >
  The disk of the primary's member takes not a byte more, under write load: another region leads, nothing is lost.
faults:
  - { fault: disk-full, at: primary, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 6s
