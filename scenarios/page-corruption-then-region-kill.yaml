# The damaged standby is not promoted, although it is listed first.
name: page-corruption-then-region-kill
about: >
  A page of a standby's copy is damaged on its disk and read; then every process of the primary's region is killed: the
  other standby leads, without the damaged one, which is made anew when a person asks.
faults:
  - { fault: pages-damaged, at: eu-central, for: 25s }
  - { fault: region-kill, at: eu-west, after: 12s, for: 10s }
  - { fault: request, kind: reseed, to: eu-central, ends: succeeded, because: was replaced, after: 25s, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  statusSays: '"primary":\{"member":"pg-north"'
