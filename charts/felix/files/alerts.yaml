# Alerts that somebody should get up for, and a few that can wait until morning. Read with .Files.Get, so that {{ }} here is
# Prometheus' own. Every metric and label value is one of docs/reference/metrics.md or docs/guides/kubernetes.md; a test compares.
groups:
  - name: felix.brokers
    rules:
      - alert: FelixBrokerNotReady
        expr: felix_operator_broker_condition{condition="Ready"} < 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} does not serve.
          description: Its condition Ready is not True; `kubectl describe felixbroker {{ $labels.name }} -n {{ $labels.namespace }}` says why.
      - alert: FelixQuorumAtEdge
        expr: felix_operator_broker_condition{condition="QuorumHealthy"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: One more failure stops FelixBroker {{ $labels.namespace }}/{{ $labels.name }}, or has stopped it.
          description: The condition QuorumHealthy names the brokers that are missing. Bring them back before anything else is restarted.
      - alert: FelixGroupsWithoutLeader
        expr: max by (namespace) (felix_groups_without_leader) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} quorum groups in {{ $labels.namespace }} have no leader.'
          description: Publishes to their shards wait or are refused. A majority of a group's brokers is down or cut off.
      - alert: FelixUnderReplicated
        expr: felix_operator_broker_condition{condition="Healthy"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has been under-replicated, or short of a broker, for 15 minutes.
          description: Nothing is lost, and less may fail than was asked for. The condition Healthy names what is missing.
      - alert: FelixChangeStopped
        expr: felix_operator_broker_replicas{which="ready"} != on (namespace, name) felix_operator_broker_replicas{which="target"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has not had the pods that it should have for 30 minutes.
          description: The condition Progressing says what the operator waits for.
      - alert: FelixCertificateExpiring
        expr: felix_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.namespace }}/{{ $labels.pod }} expires in {{ $value | humanizeDuration }}.
          description: Certificates are renewed by themselves well before. The condition CertificatesValid says why this one is not.
      - alert: FelixCertificatesInvalid
        expr: felix_operator_broker_condition{condition="CertificatesValid"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Certificates of FelixBroker {{ $labels.namespace }}/{{ $labels.name }} are not in order.
          description: The condition CertificatesValid says which, and who does not sign them.
  - name: felix.storage
    rules:
      - alert: FelixDiskFilling
        expr: |-
          label_replace(
            kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"data-.+"} / kubelet_volume_stats_capacity_bytes{persistentvolumeclaim=~"data-.+"},
            "name", "$1", "persistentvolumeclaim", "data-(.+)-[0-9]+"
          ) < 0.15
          and on (namespace, name) felix_operator_broker_condition{condition="StorageReady"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} left.
          description: Raise spec.storage.size of the FelixBroker, or keep less (spec.retention of its FelixStreams).
      - alert: FelixDiskFull
        expr: sum by (namespace, pod) (felix_shard_problems{problem="disk_full"}) > 0 or sum by (namespace, pod) (increase(felix_log_errors_total{kind="disk_full"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.namespace }}/{{ $labels.pod }} is full.
          description: Publishes to its durable streams are refused; readers go on. Raise spec.storage.size of the FelixBroker.
      - alert: FelixLogDamaged
        expr: sum by (namespace, pod, problem) (felix_shard_problems{problem=~"damaged|poisoned|unavailable|read_only|write"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value }} shards that are {{ $labels.problem }}.'
          description: docs/operations.md says what to do about each.
      - alert: FelixWriteAheadLogPoisoned
        expr: felix_wal_poisoned == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.namespace }}/{{ $labels.pod }} takes no more writes.'
          description: A write or a flush failed. Look at the disk, then delete the pod.
  - name: felix.clients
    rules:
      - alert: FelixSubscriptionsLagging
        expr: sum by (namespace) (felix_subscriptions{state="blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} subscriptions in {{ $labels.namespace }} have not read for 5 minutes.'
          description: '`felix subs` names them, the one furthest behind first.'
      - alert: FelixSubscriptionsLoseTheirPlace
        expr: sum by (namespace, reason) (increase(felix_subscriptions_ended_total{reason=~"lagged|slow_consumer|too_old|storage"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Subscriptions in {{ $labels.namespace }} were ended as {{ $labels.reason }}.
          description: They resume where they were, if that is still kept. The brokers' logs have a line for each.
      - alert: FelixRecordsDropped
        expr: sum by (namespace, stream) (increase(felix_subscription_dropped_records_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Readers of {{ $labels.stream }} were not sent {{ $value | humanize }} records because they lag.
          description: The stream says DropNew. CatchUp reads them from the log instead.
      - alert: FelixStreamFull
        expr: sum by (namespace) (increase(felix_publish_shed_total{reason="stream_full"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A stream in {{ $labels.namespace }} is full and refuses new records.
          description: It says RejectNew. Raise its retention.maxBytes, or set a maxAge.
      - alert: FelixPublishesFail
        expr: |-
          sum by (namespace) (rate(felix_publish_requests_total{result!~"ok|refused|draining"}[5m]))
            / sum by (namespace) (rate(felix_publish_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of publishes in {{ $labels.namespace }} fail.'
          description: felix_publish_requests_total has the reasons.
  - name: felix.operator
    rules:
      - alert: FelixOperatorAbsent
        expr: absent(felix_operator_status_writes_total)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No operator of Felix is scraped.
          description: Brokers go on as they are. Nothing is changed, renewed or repaired until one runs.
      - alert: FelixOperatorActionsFail
        expr: sum by (action) (increase(felix_operator_actions_total{result="failed"}[15m])) > 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The operator's {{ $labels.action }} fails again and again.
          description: Its log has the reason.
