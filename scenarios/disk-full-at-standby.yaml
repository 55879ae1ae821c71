# wal_keep_size bounds the WAL that the primary keeps, so only the standby is lost.
name: disk-full-at-standby
about: >
  The disk of a standby's member takes not a byte more, under write load: it is no published copy any more, writes go on,
  nobody is promoted. With room again it streams.
faults:
  - { fault: disk-full, at: standby, for: 20s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
  # One published copy where there were two.
  statusSays: '"durable":\{"acknowledgements":1,"standbys":\["[a-z0-9-]+"\]\}'
