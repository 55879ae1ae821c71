# The lease is renewed and replication works, but clients of other regions cannot connect.
name: gate-cut
about: >
  A firewall blocks the gate in the primary's region. The primary moves to a region that the others reach.
topology: { profile: fitted }
links: { delay: 40ms }
faults:
  - { fault: gate-cut, at: primary, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 10s
