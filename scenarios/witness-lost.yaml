# Nothing changes, but a second loss would stop writes.
name: witness-lost
about: >
  The region that only votes vanishes: nobody is promoted, no write waits.
topology: { witness: true }
faults:
  - { fault: blackhole, at: witness, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
