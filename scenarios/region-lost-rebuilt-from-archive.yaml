# A copy is needed when the link to the only other one is at its worst.
name: region-lost-rebuilt-from-archive
about: >
  The region of the primary vanishes and does not return, and its neighbour loses packets. The third copy is lost too, and is
  built under load from the archive on its own host. No acknowledged order is lost.
topology: { profile: balanced, archive: true }
faults:
  - { fault: blackhole, at: primary, for: 70s }
  - { fault: loss, percent: 2, at: eu-central, after: 15s, for: 45s }
  - { fault: member-wiped, at: other-standby, after: 35s, for: 1s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 20s
  safeFailedMax: 9999
  logSays: seeded 100 % of .* from folder
