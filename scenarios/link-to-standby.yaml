# The holder keeps its lease, and unpublishes the standby behind the broken link.
name: link-to-standby
about: >
  Only the link between the primary's region and one standby's is cut; both see the third region. Nobody is promoted.
faults:
  - { fault: link, at: primary, to: standby, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 5s
