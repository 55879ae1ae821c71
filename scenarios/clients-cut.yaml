# Clients reach the other edges, which reach the primary.
name: clients-cut
about: >
  Clients elsewhere do not reach the primary's region, regions reach one another: requests take another edge.
faults:
  - { fault: clients-cut, at: primary, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
