name: blackhole-new-primary
about: >
  The primary crashes, another region takes over, and that one vanishes two seconds later: the old one may lead again only
  with an epoch of its own.
faults:
  - { fault: primary-crash, at: primary, for: 2s }
  - { fault: blackhole, at: primary, after: 4s, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 2
  writeGapMax: 5s
