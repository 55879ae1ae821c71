# Checks P6.
name: failback
about: >
  The primary hands over, and is to have it back: refused after a minute behind a cut link, done without a loss once it streams.
faults:
  - { fault: request, kind: switchover, to: eu-central, ends: succeeded, for: 8s }
  - { fault: link, at: eu-central, to: eu-west, after: 10s, for: 78s }
  - { fault: request, kind: failback, ends: refused, because: pg-west does not stream, after: 18s, for: 68s }
  - { fault: request, kind: failback, ends: succeeded, after: 98s, for: 8s }
expect:
  promotion: required
  leaderChangesMax: 2
  writeGapMax: 1500ms
