# PostgreSQL must panic after a failed fsync, and the agent must not restart it on that disk.
name: disk-fails-at-primary
about: >
  Whoever reads or writes the disk of the primary's member is told of an I/O error, under write load: PostgreSQL panics,
  another region leads, nothing is lost; the member comes back when its disk does.
faults:
  - { fault: disk-fails, at: primary, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  statusSays: 'the disk of pg-[a-z]+ has failed'
