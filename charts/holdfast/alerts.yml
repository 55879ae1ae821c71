# Alert rules for Prometheus, for those who let Alertmanager tell them. Agents tell people themselves too: docs/guide/alerting.md.
# Scrape every agent and every edge (docs/guide/monitoring.md). severity: critical wakes somebody, warning waits until morning.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastWritesStopped
        expr: max by (data_store) (holdfast_has_primary) == 0 unless max by (data_store) (holdfast_planned_pause) == 1
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.data_store }} has no primary: writes wait or fail"
          description: "holdfast status says why no member takes over, and what to do."

      - alert: HoldfastCommitsBlocked
        # An automatic failover is over before this fires.
        expr: max by (data_store) (holdfast_commit_wait_seconds) >= 20
        labels: { severity: critical }
        annotations:
          summary: "commits of {{ $labels.data_store }} do not complete"
          description: "holdfast status says what they wait for, and why the primary stays."

      - alert: HoldfastNotProtected
        expr: max by (data_store) (holdfast_can_take_over) == 0 and max by (data_store) (holdfast_has_primary) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "if the primary of {{ $labels.data_store }} fails now, no member takes over by itself"
          description: "holdfast status says what is missing: a standby, agents that can vote, or the control store."

      - alert: HoldfastRegionSilent
        # Of those who report: an agent that is cut off hears itself alone.
        expr: avg by (region) (holdfast_region_agent_alive) < 0.5
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "the agent of {{ $labels.region }} is silent"
          description: "Customers are served from elsewhere; the next fault may not be survived."

      - alert: HoldfastServiceDown
        expr: max by (service) (holdfast_service_down_regions) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} is down in {{ $value }} of its regions"

      - alert: HoldfastJourneyFails
        expr: holdfast_journey_ok == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the journey {{ $labels.journey }} of {{ $labels.service }} fails at {{ $labels.instance }}"

      - alert: HoldfastServiceDegraded
        expr: max by (service) (holdfast_service_level) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} has run at level {{ $value }} for half an hour"

      - alert: HoldfastDiskNearlyFull
        expr: min by (member) (holdfast_member_disk_free_ratio) < 0.1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.member }} has {{ $value | humanizePercentage }} of its disk left"

      - alert: HoldfastConnectionsNearlyTaken
        expr: max by (member) (holdfast_member_connections_ratio) >= 0.9
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the connections of {{ $labels.member }} are taken"

      - alert: HoldfastCopyDamaged
        expr: max by (member) (holdfast_member_damaged) == 1
        labels: { severity: critical }
        annotations:
          summary: "pages of {{ $labels.member }} have failed their checksum"

      - alert: HoldfastReplayHeld
        expr: max by (member) (holdfast_member_replay_held) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} receives writes and does not replay them"

      - alert: HoldfastTableNotApplied
        expr: holdfast_table_generation > holdfast_table_applied_generation
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "a data plane beside {{ $labels.instance }} does not use the newest routing table"
          description: "holdfast traffic routers names it, and says why."

      - alert: HoldfastMessagesNotDelivered
        expr: max(holdfast_notifiers_unreachable) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "messages to {{ $value }} receivers do not arrive"

      - alert: HoldfastVersionsDiffer
        expr: count(count by (version) (holdfast_build_info or holdfast_edge_build_info)) > 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "agents and edges have run in {{ $value }} versions for a day"

      # Those that edges order may be valid for hours: HoldfastCertificateRefused tells if one is not renewed.
      - alert: HoldfastCertificateEnds
        expr: min by (instance) (holdfast_edge_certificate_not_after_seconds{certificate!~".*/(own|acme-(https|sql))[.]pem"}) - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "the certificate of the edge {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"

      - alert: HoldfastProcessCertificateEnds
        expr: min by (process) (holdfast_certificate_not_after_seconds) - time() < 8 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "the certificate of {{ $labels.process }} was not renewed and ends in {{ $value | humanizeDuration }}; the process itself lives"

      - alert: HoldfastRevocationListEnds
        expr: max by (authority) (holdfast_revocation_list_late) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the list of revoked certificates of {{ $labels.authority }} ends soon, and then no new connection between processes is accepted"
          description: "Put the CA's newest revocation list into trust/revoked.pem on each host."

      - alert: HoldfastCertificateRefused
        expr: max by (instance) (holdfast_edge_certificate_refused) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the edge {{ $labels.instance }} has no new certificate and keeps the old one"

      - alert: HoldfastRequestsHeld
        expr: sum(holdfast_edge_held) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "edges have held requests for 30 seconds: {{ $value }} wait now"
