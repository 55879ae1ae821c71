# Only queries that read the page fail, and an operator decides what to do.
name: page-corruption-at-primary
about: >
  A page of the primary's copy is damaged on its disk and read: it goes on leading until a person hands over to a whole
  copy; the damaged one is made anew then.
faults:
  - { fault: pages-damaged, at: eu-west, for: 15s }
  - { fault: request, kind: reseed, to: eu-west, ends: refused, because: is the primary, after: 8s, for: 10s }
  - { fault: request, kind: switchover, to: eu-central, ends: succeeded, because: pg-central is primary, after: 15s, for: 20s }
  - { fault: request, kind: reseed, to: eu-west, ends: succeeded, because: was replaced, after: 25s, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  statusSays: '"primary":\{"member":"pg-west".*"name":"pg-west"[^}]*"damaged":"copy damaged: '
