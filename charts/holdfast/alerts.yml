# Alert rules for Prometheus. Scrape every agent and every edge (docs/guide/monitoring.md).
# A critical alert pages, and a warning can wait until morning. Critical rules follow holdfast_alert, so they fire when the
# agents themselves would page (docs/guide/alerting.md). Burn-rate rules come from "holdfast config slo".
groups:
  - name: holdfast
    rules:
      - alert: HoldfastAbsent
        expr: absent(holdfast_build_info)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "no Holdfast agent responds to Prometheus"
          description: "All regions may be down, and no agent can send an alert."

      - alert: HoldfastUrgentProblem
        expr: max by (code, subject) (holdfast_alert{urgency="page",code!~"writes-stopped|commits-blocked|unprotected|region-silent|disk|damaged|budget-burn"})
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.code }}: {{ $labels.subject }}"
          description: "holdfast status explains the problem, and what to do."

      - alert: HoldfastWritesStopped
        expr: max by (data_store) (label_replace(holdfast_alert{code="writes-stopped",urgency="page"}, "data_store", "$1", "subject", "(.*)"))
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.data_store }} has no primary: writes wait or fail"
          description: "holdfast status says why no member takes over, and what to do."

      - alert: HoldfastCommitsBlocked
        expr: max by (data_store) (label_replace(holdfast_alert{code="commits-blocked",urgency="page"}, "data_store", "$1", "subject", "(.*)"))
        labels: { severity: critical }
        annotations:
          summary: "commits of {{ $labels.data_store }} do not complete"
          description: "holdfast status says what they wait for, and why the primary stays."

      - alert: HoldfastNotProtected
        expr: max by (data_store) (label_replace(holdfast_alert{code="unprotected",urgency="page"}, "data_store", "$1", "subject", "(.*)"))
        labels: { severity: critical }
        annotations:
          summary: "if the primary of {{ $labels.data_store }} fails now, no member can take over"
          description: "holdfast status says what is missing: a standby, agents that can vote, or the control store."

      - alert: HoldfastRegionSilent
        expr: max by (region) (label_replace(holdfast_alert{code="region-silent",urgency="page"}, "region", "$1", "subject", "(.*)"))
        labels: { severity: critical }
        annotations:
          summary: "the agent of {{ $labels.region }} is silent"
          description: "holdfast status shows whether users are served, and what the next fault would cost."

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
          summary: "the synthetic check {{ $labels.journey }} of {{ $labels.service }} fails at {{ $labels.instance }}"

      - alert: HoldfastServiceDegraded
        expr: max by (service) (holdfast_service_level) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} has run at level {{ $value }} for half an hour"

      - alert: HoldfastDiskNearlyFull
        expr: max by (member) (label_replace(holdfast_alert{code="disk",urgency="page"}, "member", "$1", "subject", "(.*)"))
        labels: { severity: critical }
        annotations:
          summary: "the disk of {{ $labels.member }} is nearly full"

      - alert: HoldfastConnectionsNearlyTaken
        expr: max by (member) (holdfast_member_connections_ratio) >= 0.9
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the connections of {{ $labels.member }} are taken"

      - alert: HoldfastCopyDamaged
        expr: max by (member) (label_replace(holdfast_alert{code="damaged",urgency="page"}, "member", "$1", "subject", "(.*)"))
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
          summary: "notifications to {{ $value }} receivers do not arrive"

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
        labels: { severity: warning }
        annotations:
          summary: "edges have held requests for 30 seconds: {{ $value }} wait now"
