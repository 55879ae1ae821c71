# No false promotion in `balanced`, five minutes long.
name: lossy-primary-balanced
about: >
  5 % of all packets to and from the primary's region get lost, for five minutes, with the profile balanced.
topology: { profile: balanced }
faults:
  - { fault: loss, at: primary, percent: 5, for: 300s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
