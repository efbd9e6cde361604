# Alert rules for novaplan's servers; see docs/servers/monitoring.md, which the package has in /usr/share/doc/novaplan.
# Give each cluster a scrape job of its own whose name begins with "novaplan". Rules about the fleet drop the label
# instance, so that an alert stays the same under a new leader. Severities are those of novaplan status.
groups:
  - name: novaplan-servers
    rules:
      - alert: NovaplanServerDown
        expr: up{job=~"novaplan.*"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} can't be scraped"
          description: See systemctl status novaplan there, and whether the token of the scrape job has ended.

      - alert: NovaplanNoLeader
        expr: |
          max by (job) (up{job=~"novaplan.*"})
          unless on (job) novaplan_leader == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.job }} is known to lead"
          description: Nothing is applied or mended. novaplan operator raft list says who is missing.

      - alert: NovaplanMemberUnhealthy
        expr: max by (job, member) (novaplan_member_healthy and on (job, instance) novaplan_leader == 1) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} is unhealthy"
          description: novaplan operator raft list says why.

      - alert: NovaplanLeaderFlapping
        expr: sum by (job) (increase(novaplan_leaderships_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} keeps changing"
          description: Look at the disks of the servers and at the network between them.

      - alert: NovaplanCertificateEnding
        expr: novaplan_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within 14 days"
          description: If it should renew itself, the server's log says why it can't. Otherwise use novaplan tls cert create.

      - alert: NovaplanTokenEnding
        expr: max by (job) (novaplan_tokens{note="ending"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A token that is in use ends within a week"
          description: novaplan token list shows which. Make another and hand it out.

      - alert: NovaplanArchiveOverdue
        expr: time() - novaplan_archive_timestamp_seconds > novaplan_archive_interval_seconds + 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} has no recent archive"
          description: See its log, and whether it hears a leader.

      - alert: NovaplanArchiveFailed
        expr: increase(novaplan_archive_failures_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} couldn't save an archive or delete an old one"
          description: Its log has the error.
      - alert: NovaplanNotificationsFail
        expr: sum by (job, receiver) (increase(novaplan_notifications_total{result="error"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Notifications to {{ $labels.receiver }} keep failing"
          description: The leader's log has the error. Try novaplan server notify.

  - name: novaplan-hosts
    rules:
      - alert: NovaplanHostUnreachable
        expr: |
          max by (job, host) (novaplan_host_reachable) == 0
          unless on (job, host) novaplan_host_info{mode="fenced"}
          unless on (job, host) novaplan_host_may_be_off == 1
          unless on (job, host) ( # A leader of release c779dc75 or earlier lacks the metric above.
            novaplan_host_info{mode="drain"} and on (job, host) novaplan_host_used{resource="instances"} == 0
            unless on (job, host) novaplan_host_may_be_off
          )
          unless on (job) novaplan_cut_off == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Host {{ $labels.host }} doesn't answer"
          description: Its guests may still run. novaplan doctor says what fails.

      - alert: NovaplanCutOff
        expr: max by (job) (novaplan_cut_off) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The leader of {{ $labels.job }} is cut off from its hosts"
          description: Check its network, or try novaplan operator raft transfer-leader.

      - alert: NovaplanFleetNearlyFull
        expr: |
          sum by (job, resource) (novaplan_host_promised and on (job, host) novaplan_host_info{mode=~"active|drain"})
          / sum by (job, resource) (novaplan_host_limit and on (job, host) novaplan_host_info{mode=~"active|drain"})
          > 0.9
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Over 90% of the active hosts' {{ $labels.resource }} is promised"
          description: New instances and drains may not fit. Add hosts.

      - alert: NovaplanPoolNearlyFull
        expr: |
          min by (job, host, pool) (
            novaplan_pool_free_bytes / (novaplan_pool_free_bytes + novaplan_pool_used_bytes)
          ) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} on {{ or $labels.host `shared storage` }} is over 90% full"
          description: Guests are paused when it is full. See novaplan trash list, or move instances.

      - alert: NovaplanPoolUnusable
        expr: max by (job, host) (novaplan_host_unusable_pools) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }} answers, but can't use one of its pools"
          description: Guests with disks there may stand still. novaplan doctor says how to mend it.

  - name: novaplan-attention # The kinds that these leave out have rules of their own.
    rules:
      - alert: NovaplanNeedsAttention
        expr: |
          max by (job, kind) (
            novaplan_attention{severity="critical",kind!~"host_silent|evacuation|cut_off|storage_missing"}
          ) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} of kind {{ $labels.kind }} need attention"
          description: novaplan status -all names each, with the command that leads out.
      - alert: NovaplanWarningLasts
        expr: |
          max by (job, kind) (
            novaplan_attention{severity="warning",
              kind!~"unreached|failover|n_plus_one|drift|plan_waiting|spec_refused",
              kind!~"backup_failing|backup_overdue|backup_damaged|backup_unreadable|backup_uncopied|replica_behind",
              kind!~"host_silent|storage_missing|pool_filling|fencing|fence_device|member_unhealthy|certificate"}
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of kind {{ $labels.kind }} need attention"
          description: novaplan status -all names each, with the command that leads out.
      - alert: NovaplanSpecNotReached
        expr: max by (job) (novaplan_attention{severity="warning",kind="unreached"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} parts of the applied spec are neither reached nor under way"
          description: A host that is meant to be drained may still have guests. novaplan status -all gives the reasons.
      - alert: NovaplanGuestsUnprotected
        expr: |
          max by (job, kind) (
            novaplan_attention{severity="warning",
              kind=~"backup_failing|backup_overdue|backup_damaged|backup_unreadable|backup_uncopied|replica_behind|failover|n_plus_one"}
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of kind {{ $labels.kind }} need attention"
          description: novaplan status -all names each, with the command that leads out.

  - name: novaplan-fencing
    rules:
      - alert: NovaplanFencingFails
        expr: max by (job, host) (novaplan_host_fence_stage{stage="fencing"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Host {{ $labels.host }} can't be proven off"
          description: Its guests wait. novaplan status has the evidence; see also novaplan fence -by-hand.

      - alert: NovaplanHostFenced
        expr: max by (job, host) (novaplan_host_fence_stage{stage="fenced"})
        labels: {severity: warning}
        annotations:
          summary: "Host {{ $labels.host }} is fenced"
          description: novaplan status has the evidence. Repair the host, then novaplan unfence.

      - alert: NovaplanGuestsNotEvacuated
        expr: |
          max by (job, host) (novaplan_host_fence_stage{stage="fenced"})
          and on (job, host) novaplan_host_used{resource="instances"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Guests are down with fenced host {{ $labels.host }}"
          description: novaplan plan says why they stay.

      - alert: NovaplanHostNotBack
        expr: max by (job, host) (novaplan_host_fence_stage{stage="returning"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Host {{ $labels.host }} isn't back from its fencing"
          description: novaplan status says what it waits for.

      - alert: NovaplanFenceDeviceFails
        expr: max by (job, host) (novaplan_host_fence_devices_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A fence device of host {{ $labels.host }} fails"
          description: novaplan doctor reads it again.

      - alert: NovaplanHostNotFenceable
        expr: |
          max by (job, host) (novaplan_host_fenceable) == 0
          and on (job, host) novaplan_host_fence_stage{stage="up"}
          and on (job) novaplan_fencing_enabled == 1
          unless on (job, host) novaplan_host_may_be_off == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Host {{ $labels.host }} couldn't be fenced if it died"
          description: Its guests would stay down. novaplan doctor says what is missing.

  - name: novaplan-instances
    rules:
      - alert: NovaplanInstanceDiffers
        expr: max by (job, address, wanted) (novaplan_instance_differs{state!~"unknown|absent"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.address }} isn't {{ $labels.wanted }}"
          description: novaplan status and novaplan explain say why.

      - alert: NovaplanDriftLasts
        expr: max by (job, kind) (novaplan_drift{kind!="host", policy!="ignore"}) > 0
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "Drift of kind {{ $labels.kind }} has lasted for an hour"
          description: novaplan status lists it.

      - alert: NovaplanOperationStuck
        expr: max by (job) (novaplan_operation_oldest_seconds and on (job, instance) novaplan_leader == 1) > 3600
        labels: {severity: warning}
        annotations:
          summary: "An operation has been open for over an hour"
          description: novaplan status says what it waits for.

      - alert: NovaplanOperationFailed
        expr: sum by (job) (increase(novaplan_operation_failures_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "An operation has failed"
          description: novaplan history -all has the error.

      - alert: NovaplanSpecRefused
        expr: novaplan_spec_dir_refused == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The spec_dir of {{ $labels.instance }} is refused"
          description: An earlier spec stays applied. novaplan status says what is wrong.

      - alert: NovaplanPlanWaiting
        expr: max by (job) (novaplan_plans_waiting) > 0
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "A plan has waited for approval for an hour"
          description: novaplan approve shows it.
