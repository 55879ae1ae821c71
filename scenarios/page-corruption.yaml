# The damaged standby is unpublished, and an operator reseeds it.
name: page-corruption
about: >
  A page of a standby's copy is damaged on its disk and read, under write load: no commit waits for that copy any more,
  nobody is promoted, and it is made anew when a person asks.
faults:
  - { fault: pages-damaged, at: eu-central, for: 15s }
  - { fault: request, kind: reseed, to: eu-north, ends: refused, because: knows of no damage, after: 9s, for: 10s }
  - { fault: request, kind: reseed, to: eu-central, ends: succeeded, because: was replaced, after: 15s, for: 20s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
  # Whose copy is damaged, and that the other alone is published.
  statusSays: '"standbys":\["pg-north"\].*"name":"pg-central"[^}]*"damaged":"copy damaged: '
