# What machine-busy-fitted is compared with.
name: machine-busy-balanced
about: >
  Programs that are none of ours want all processors for 15 s: three times as many as there are in a machine of two. The
  agents have the profile balanced.
topology: { profile: balanced }
faults:
  - { fault: machine-busy, programs: 6, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
