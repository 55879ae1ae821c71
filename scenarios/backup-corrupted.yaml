# The restore test finds the damage, and readiness fails until a backup passes.
name: backup-corrupted
about: >
  Backups are taken beside a busy primary and damaged: a byte is flipped, a table cut short, a WAL file gone. Each restore test
  names the file and readiness is red, until an undamaged backup passes. Nobody who uses the service notices.
faults:
  - { fault: backup, damage: byte-flipped, ends: failed, because: "readiness problem.*data/base/", for: 20s }
  - { fault: backup, damage: file-truncated, ends: failed, because: "readiness problem.*has \\d+ bytes", after: 20s, for: 20s }
  - { fault: backup, damage: wal-missing, ends: failed, because: "readiness problem.*data/pg_wal/.*missing", after: 40s, for: 20s }
  - { fault: backup, damage: none, ends: passed, because: "readiness ok", after: 60s, for: 60s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 1500ms
