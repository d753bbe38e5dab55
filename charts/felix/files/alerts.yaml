# Prometheus alerting rules. The chart loads this file with .Files.Get, so Prometheus expands {{ }}, not Helm.
# Each alert has a runbook in docs/operations/alerts.md.
groups:
  - name: felix.brokers
    rules:
      - alert: FelixBrokerNotReady
        expr: felix_operator_broker_condition{condition="Ready"} < 1 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} is not ready.
          description: Clients may be unable to publish or subscribe. Check the Ready condition with `kubectl describe felixbroker {{ $labels.name }} -n {{ $labels.namespace }}`.
          runbook: docs/operations/alerts.md#felixbrokernotready
      - alert: FelixQuorumAtEdge
        expr: felix_operator_broker_condition{condition="QuorumHealthy"} == 0 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has lost quorum or cannot tolerate another failure.
          description: Bring back the brokers listed in the QuorumHealthy condition before you restart any other broker.
          runbook: docs/operations/alerts.md#felixquorumatedge
      - alert: FelixGroupsWithoutLeader
        expr: |-
          max by (namespace) (felix_groups_without_leader) > 0
          unless on (namespace) min by (namespace) (felix_operator_broker_hibernated) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} Raft groups in {{ $labels.namespace }} have no leader.'
          description: Publishes to their shards are delayed or rejected. Check for brokers that are down and for network partitions.
          runbook: docs/operations/alerts.md#felixgroupswithoutleader
      - alert: FelixReplicaDiverged
        expr: max by (namespace) (felix_cluster_diverged_replicas) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} replicas in {{ $labels.namespace }} diverged from the majority.'
          description: Volumes were probably rolled back. The quarantined data may contain acknowledged records that the cluster has lost.
          runbook: docs/operations/alerts.md#felixreplicadiverged
      - alert: FelixRemovedDataQuarantined
        expr: max by (namespace, pod) (felix_cluster_removed_directories) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.pod }} in {{ $labels.namespace }} quarantined records when it rejoined its cluster.'
          description: The quarantined data may be the only copy of acknowledged records. Review it, then delete it.
          runbook: docs/operations/alerts.md#felixremoveddataquarantined
      - alert: FelixBackgroundWorkFailing
        expr: felix_background_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The task {{ $labels.task }} keeps failing on {{ $labels.pod }} in {{ $labels.namespace }}.'
          description: Depending on the task, the disk fills up, writes stop, or a removed key stays trusted. The cluster status and the broker's log show the error.
          runbook: docs/operations/alerts.md#felixbackgroundworkfailing
      - alert: FelixMajorityOnNode
        expr: felix_operator_majority_groups{topology="node"} > 0 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} would lose quorum without node {{ $labels.domain }}.
          description: The QuorumSpread condition lists the brokers there. Move one with `kubectl felix replace-volume`.
          runbook: docs/operations/alerts.md#felixmajorityonnode
      - alert: FelixMajorityInZone
        expr: felix_operator_majority_groups{topology="zone"} > 0 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} would lose quorum without zone {{ $labels.domain }}.
          description: The QuorumSpread condition lists the brokers there. Move one with `kubectl felix replace-volume`.
          runbook: docs/operations/alerts.md#felixmajorityinzone
      - alert: FelixDrainUnsafe
        expr: felix_operator_broker_condition{condition="DrainSafe"} == 0 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node drain could cost FelixBroker {{ $labels.namespace }}/{{ $labels.name }} data or quorum.
          description: Suspend automatic node upgrades. The DrainSafe condition names the brokers and the remedy.
          runbook: docs/operations/alerts.md#felixdrainunsafe
      - alert: FelixUnderReplicated
        expr: felix_operator_broker_condition{condition="Healthy"} == 0 unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has been degraded for 15 minutes.
          description: Fault tolerance may be reduced. Check the Healthy condition for unavailable brokers, lagging replicas or full disks.
          runbook: docs/operations/alerts.md#felixunderreplicated
      - alert: FelixChangeStopped
        expr: felix_operator_broker_replicas{which="ready"} != on (namespace, name) felix_operator_broker_replicas{which="target"} unless on (namespace, name) felix_operator_broker_hibernated == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has not had its target number of ready pods for 30 minutes.
          description: A rollout or scaling operation may have stalled. Check the Progressing condition.
          runbook: docs/operations/alerts.md#felixchangestopped
      - alert: FelixClockWrong
        expr: felix_clock_problem == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.namespace }}/{{ $labels.pod }} is {{ $labels.problem }}.
          description: Check the node's time synchronization. Expiry by age may be suspended, and a jump is accepted after an hour.
          runbook: docs/operations/alerts.md#felixclockwrong
      - alert: FelixExpiryDelayed
        expr: felix_clock_unconfirmed_downtime_seconds > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.namespace }}/{{ $labels.pod }} shows a downtime of more than an hour.
          description: If the brokers were not down that long, correct the nodes' clocks now. Cache keys expire 10 minutes after the start, and records within an hour.
          runbook: docs/operations/alerts.md#felixexpirydelayed
      - alert: FelixMemoryFull
        expr: increase(felix_memory_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.namespace }}/{{ $labels.pod }} refuses requests because it has no memory for {{ $labels.purpose }}.
          description: Raise the memory limit in spec.resources of the FelixBroker, add brokers, or delete data.
          runbook: docs/operations/alerts.md#felixmemoryfull
      - alert: FelixCertificateExpiring
        expr: felix_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.namespace }}/{{ $labels.pod }} expires in {{ $value | humanizeDuration }}.
          description: Renewal may have failed. Check the CertificatesValid condition.
          runbook: docs/operations/alerts.md#felixcertificateexpiring
      - alert: FelixCertificatesInvalid
        expr: felix_operator_broker_condition{condition="CertificatesValid"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has missing, invalid or expiring certificates.
          description: Check the CertificatesValid condition for the affected certificate and the cause.
          runbook: docs/operations/alerts.md#felixcertificatesinvalid
  - name: felix.storage
    rules:
      - alert: FelixPVCDeleted
        expr: felix_operator_pvc_deleted == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A PVC of FelixBroker {{ $labels.namespace }}/{{ $labels.name }} was deleted, and its volume can still be saved.
          description: Do not delete or restart broker pods. Run `kubectl felix recover {{ $labels.name }} -n {{ $labels.namespace }}` for the steps.
          runbook: docs/operations/alerts.md#felixpvcdeleted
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
          summary: PVC {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free space.
          description: Increase spec.storage.size of the FelixBroker, or reduce spec.retention of its FelixStreams.
          runbook: docs/operations/alerts.md#felixdiskfilling
      - alert: FelixDiskFull
        expr: sum by (namespace, pod) (felix_shard_problems{problem="disk_full"}) > 0 or sum by (namespace, pod) (increase(felix_log_errors_total{kind="disk_full"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.namespace }}/{{ $labels.pod }} is full.
          description: The broker rejects publishes that need its disk. Subscribers can still read. Increase spec.storage.size of the FelixBroker.
          runbook: docs/operations/alerts.md#felixdiskfull
      - alert: FelixLogDamaged
        expr: sum by (namespace, pod, problem) (felix_shard_problems{problem=~"damaged|poisoned|unavailable|read_only|write"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.namespace }}/{{ $labels.pod }} has {{ $value }} shards with a storage error ({{ $labels.problem }}).
          description: Reads or writes on these shards may fail. Check the broker log and the volume.
          runbook: docs/operations/alerts.md#felixlogdamaged
      - alert: FelixWriteAheadLogPoisoned
        expr: felix_wal_poisoned == 1
        labels: {severity: critical}
        annotations:
          summary: The write-ahead log of {{ $labels.namespace }}/{{ $labels.pod }} no longer accepts writes.
          description: A write or fsync failed. Check the disk, then delete the pod to restart the broker.
          runbook: docs/operations/alerts.md#felixwriteaheadlogpoisoned
      - alert: FelixStateNotLoaded
        expr: sum by (namespace, pod) (felix_shard_problems{problem="memory"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.namespace }}/{{ $labels.pod }} has no memory to load the state of {{ $value }} shards.
          description: Raise the memory limit in spec.resources of the FelixBroker, or delete caches or streams.
          runbook: docs/operations/alerts.md#felixstatenotloaded
      - alert: FelixPostgresStreamStopped
        expr: sum by (namespace, pod) (felix_shard_problems{problem="database"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.namespace }}/{{ $labels.pod }} cannot use the database of {{ $value }} PostgreSQL shards.
          description: Their subscriptions are paused and publishes are rejected. Run `kubectl felix streams` for the database's error.
          runbook: docs/operations/alerts.md#felixpostgresstreamstopped
  - name: felix.clients
    rules:
      - alert: FelixOIDCKeysUnavailable
        expr: felix_oidc_failing_issuers > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.namespace }}/{{ $labels.pod }} cannot fetch the keys of {{ $value }} OIDC issuers.
          description: Tokens signed with a new key are rejected. After a restart, or if an issuer lists no usable key, the broker rejects all its tokens. Check the broker log.
          runbook: docs/operations/alerts.md#felixoidckeysunavailable
      - alert: FelixRevocationListStale
        expr: felix_revocation_list_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Broker or relay {{ $labels.namespace }}/{{ $labels.pod }} cannot refresh its revocation lists.
          description: It still accepts the tokens of users that were revoked since. Check its connection to the upstream or the metadata leader.
          runbook: docs/operations/alerts.md#felixrevocationliststale
      # Every broker exports the groups of a PostgreSQL stream, so the group alerts take the maximum of each shard.
      - alert: FelixConsumerGroupLagging
        expr: |-
          sum by (namespace, stream, group) (max by (namespace, stream, group, shard) (felix_consumer_group_lag_records)) > 1000
          unless sum by (namespace, stream, group) (max by (namespace, stream, group, shard) (felix_consumer_group_lag_records))
            < 0.9 * sum by (namespace, stream, group) (max by (namespace, stream, group, shard) (felix_consumer_group_lag_records offset 15m))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Consumer group {{ $labels.group }} is {{ $value | humanize }} records behind on {{ $labels.stream }} and is not catching up.
          description: Its consumers are stopped, failing or too slow. Retention can remove records before the group processes them.
          runbook: docs/operations/alerts.md#felixconsumergrouplagging
      - alert: FelixDeadLetters
        expr: sum by (namespace, stream, group) (max by (namespace, stream, group, shard) (felix_consumer_group_dead_letters)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Consumer group {{ $labels.group }} has {{ $value }} dead letters on {{ $labels.stream }}.
          description: The group does not receive these records again. Redrive or discard them before retention removes them.
          runbook: docs/operations/alerts.md#felixdeadletters
      - alert: FelixSubscriptionsLagging
        expr: sum by (namespace) (felix_subscriptions{state="blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} subscriptions in {{ $labels.namespace }} are blocked.'
          description: For 5 minutes, at least one subscriber has not been reading the records sent to it. Run `kubectl felix top` to list the slowest subscribers.
          runbook: docs/operations/alerts.md#felixsubscriptionslagging
      - alert: FelixSubscriptionsLoseTheirPlace
        expr: sum by (namespace, reason) (increase(felix_subscriptions_ended_total{reason=~"lagged|slow_consumer|too_old|storage"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Brokers in {{ $labels.namespace }} ended subscriptions with reason {{ $labels.reason }}.
          description: Subscribers can resume from their last offset if it is still retained. The broker logs identify the subscriptions.
          runbook: docs/operations/alerts.md#felixsubscriptionslosetheirplace
      - alert: FelixRecordsDropped
        expr: sum by (namespace, stream) (increase(felix_subscription_dropped_records_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Slow subscribers of {{ $labels.stream }} missed {{ $value | humanize }} records in the last 10 minutes.
          description: The stream uses the DropNew policy. For a stream on disk, set subscriberQueue.onFull to CatchUp to serve slow subscribers from the log.
          runbook: docs/operations/alerts.md#felixrecordsdropped
      - alert: FelixStreamFull
        expr: sum by (namespace) (increase(felix_publish_shed_total{reason="stream_full"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A stream in {{ $labels.namespace }} is full and is rejecting publishes.
          description: The stream uses the RejectNew policy. Increase retention.maxBytes, or set retention.maxAge.
          runbook: docs/operations/alerts.md#felixstreamfull
      - alert: FelixKeysEvicted
        expr: sum by (namespace, pod) (increase(felix_compaction_evictions_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A size limit has removed the oldest keys of a compacted stream on {{ $labels.pod }} in {{ $labels.namespace }}.
          description: The broker's log names the stream. Increase its retention.maxBytes, and publish the lost keys again.
          runbook: docs/operations/alerts.md#felixkeysevicted
      - alert: FelixPublishesFail
        expr: |-
          sum by (namespace) (rate(felix_publish_requests_total{result!~"ok|refused|draining"}[5m]))
            / sum by (namespace) (rate(felix_publish_requests_total[5m])) > 0.01
          unless on (namespace) min by (namespace) (felix_operator_broker_hibernated) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of publishes in {{ $labels.namespace }} are failing.'
          description: Group felix_publish_requests_total by the result label to find the cause.
          runbook: docs/operations/alerts.md#felixpublishesfail
  - name: felix.operator
    rules:
      - alert: FelixOperatorAbsent
        expr: absent(felix_operator_status_writes_total)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no metrics from the Felix operator.
          description: Check the operator pods and the PodMonitor. Without the operator, brokers keep serving, but reconciliation and certificate renewal stop.
          runbook: docs/operations/alerts.md#felixoperatorabsent
      - alert: FelixBrokersNotScraped
        expr: >-
          max by (namespace, name) (felix_operator_broker_replicas{which="ready"}) > 0
          unless count by (namespace, name) (label_replace(felix_build_info, "name", "$1", "pod", "(.+)-[0-9]+"))
          >= max by (namespace, name) (felix_operator_broker_replicas{which="ready"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus does not scrape all ready pods of FelixBroker {{ $labels.namespace }}/{{ $labels.name }}.
          description: Alerts that use their metrics cannot fire. Check that Prometheus selects the brokers' PodMonitor.
          runbook: docs/operations/alerts.md#felixbrokersnotscraped
      - alert: FelixBackupStale
        expr: felix_operator_backup_stale == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: FelixBroker {{ $labels.namespace }}/{{ $labels.name }} has no recent backup.
          description: No backup has succeeded for spec.backup.staleAfter. Check status.backup and the backup Jobs.
          runbook: docs/operations/alerts.md#felixbackupstale
      - alert: FelixMirrorUnhealthy
        expr: felix_operator_broker_condition{condition="MirrorHealthy"} == 0 unless on (namespace, name) felix_operator_broker_hibernated == 1 unless on (namespace) felix_mirror_drill == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The mirror of FelixBroker {{ $labels.namespace }}/{{ $labels.name }} needs attention.
          description: Its standby streams may be out of date. The MirrorHealthy condition gives the reason.
          runbook: docs/operations/alerts.md#felixmirrorunhealthy
      - alert: FelixMirrorLagging
        expr: max by (namespace, stream) (felix_mirror_lag_seconds) > 60 or max by (namespace, stream) (felix_mirror_retrying) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Standby stream {{ $labels.stream }} is falling behind its source.
          description: A forced promotion would lose the newer records. Run kubectl felix mirror status.
          runbook: docs/operations/alerts.md#felixmirrorlagging
      - alert: FelixMirrorDrillNotEnded
        expr: max by (namespace, stream) (felix_mirror_drill) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: Stream {{ $labels.stream }} has been in a failover drill for four hours.
          description: Production is not copied during a drill. Run kubectl felix mirror drill end, which discards the drill's records.
          runbook: docs/operations/alerts.md#felixmirrordrillnotended
      - alert: FelixMirrorStopped
        expr: max by (namespace, stream) (felix_mirror_stopped) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Stream {{ $labels.stream }} is no longer mirrored.
          description: Copying does not resume automatically. Run kubectl felix mirror status for the reason.
          runbook: docs/operations/alerts.md#felixmirrorstopped
      - alert: FelixOperatorActionsFail
        expr: sum by (action) (increase(felix_operator_actions_total{result="failed"}[15m])) > 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The operator action {{ $labels.action }} is failing repeatedly.
          description: Check the operator log for the error.
          runbook: docs/operations/alerts.md#felixoperatoractionsfail
