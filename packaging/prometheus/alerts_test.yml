# promtool test rules alerts_test.yml
# Each alert is quiet just before it is due, and then fires for the right series only.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: up{job="novaplan",instance="a"}
        values: 1x9 0x30
      - series: up{job="novaplan",instance="b"}
        values: 1x40
    alert_rule_test:
      - {alertname: NovaplanServerDown, eval_time: 19m, exp_alerts: []}
      - alertname: NovaplanServerDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: novaplan, instance: a, severity: warning}
            exp_annotations:
              summary: Server a can't be scraped
              description: See systemctl status novaplan there, and whether the token of the scrape job has ended.

  - interval: 1m
    input_series:
      - series: up{job="novaplan",instance="a"}
        values: 1x9 0x30
      - series: novaplan_leader{job="novaplan",instance="a"}
        values: 1x9 stale
      - series: novaplan_leader{job="novaplan",instance="b"}
        values: 0x40
    alert_rule_test:
      - {alertname: NovaplanNoLeader, eval_time: 11m, exp_alerts: []}
      - alertname: NovaplanNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: critical}
            exp_annotations:
              summary: No server of novaplan is known to lead
              description: Nothing is applied or mended. novaplan operator raft list says who is missing.

  - interval: 1m
    input_series:
      - series: novaplan_leader{job="novaplan",instance="a"}
        values: 1x40
      - series: novaplan_leader{job="novaplan",instance="b"}
        values: 0x40
      - series: novaplan_member_healthy{job="novaplan",instance="a",member="b"}
        values: 1x9 0x30
      - series: novaplan_member_healthy{job="novaplan",instance="b",member="a"}
        values: 0x40
    alert_rule_test:
      - {alertname: NovaplanMemberUnhealthy, eval_time: 19m, exp_alerts: []}
      - alertname: NovaplanMemberUnhealthy
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: novaplan, member: b, severity: warning}
            exp_annotations:
              summary: Member b is unhealthy
              description: novaplan operator raft list says why.

  - interval: 1m
    input_series:
      - series: novaplan_leaderships_total{job="novaplan",instance="a"}
        values: 0x5 1x14 1+1x10
      - series: novaplan_leaderships_total{job="novaplan",instance="b"}
        values: 0x20 0+1x10
    alert_rule_test:
      - {alertname: NovaplanLeaderFlapping, eval_time: 20m, exp_alerts: []}
      - alertname: NovaplanLeaderFlapping
        eval_time: 24m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: The leader of novaplan keeps changing
              description: Look at the disks of the servers and at the network between them.

  - interval: 1m
    input_series:
      - series: novaplan_certificate_expiry_timestamp_seconds{job="novaplan",instance="a"}
        values: 1210200x40
    alert_rule_test:
      - {alertname: NovaplanCertificateEnding, eval_time: 9m, exp_alerts: []}
      - alertname: NovaplanCertificateEnding
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: novaplan, instance: a, severity: warning}
            exp_annotations:
              summary: The certificate of a ends within 14 days
              description: If it should renew itself, the server's log says why it can't. Otherwise use novaplan tls cert create.

  - interval: 1m
    input_series:
      - series: novaplan_tokens{job="novaplan",note="ending"}
        values: 0x9 1x30
      - series: novaplan_tokens{job="novaplan",note="endless"}
        values: 3x40
    alert_rule_test:
      - {alertname: NovaplanTokenEnding, eval_time: 9m, exp_alerts: []}
      - alertname: NovaplanTokenEnding
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: A token that is in use ends within a week
              description: novaplan token list shows which. Make another and hand it out.

  - interval: 1m
    input_series:
      - series: novaplan_archive_timestamp_seconds{job="novaplan",instance="a"}
        values: 0x100
      - series: novaplan_archive_interval_seconds{job="novaplan",instance="a"}
        values: 3600x100
      - series: novaplan_archive_timestamp_seconds{job="novaplan",instance="b"}
        values: 0x59 3600x40
      - series: novaplan_archive_interval_seconds{job="novaplan",instance="b"}
        values: 3600x100
    alert_rule_test:
      - {alertname: NovaplanArchiveOverdue, eval_time: 89m, exp_alerts: []}
      - alertname: NovaplanArchiveOverdue
        eval_time: 92m
        exp_alerts:
          - exp_labels: {job: novaplan, instance: a, severity: warning}
            exp_annotations:
              summary: Server a has no recent archive
              description: See its log, and whether it hears a leader.

  - interval: 1m
    input_series:
      - series: novaplan_notifications_total{job="novaplan",receiver="ops",result="error"}
        values: 0+1x30
      - series: novaplan_notifications_total{job="novaplan",receiver="once",result="error"}
        values: 0 1x30
    alert_rule_test:
      - alertname: NovaplanNotificationsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: novaplan, receiver: ops, severity: warning}
            exp_annotations:
              summary: Notifications to ops keep failing
              description: The leader's log has the error. Try novaplan server notify.

  - interval: 1m
    input_series:
      - series: novaplan_archive_failures_total{job="novaplan",instance="a"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanArchiveFailed, eval_time: 9m, exp_alerts: []}
      - alertname: NovaplanArchiveFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: novaplan, instance: a, severity: warning}
            exp_annotations:
              summary: Server a couldn't save an archive or delete an old one
              description: Its log has the error.

  - interval: 1m
    input_series:
      - series: novaplan_host_reachable{job="novaplan",instance="a",host="kvm1"}
        values: 1x9 0 0 stale
      - series: novaplan_host_reachable{job="novaplan",instance="b",host="kvm1"}
        values: _x12 0x30
      - series: novaplan_host_info{job="novaplan",host="kvm1",mode="drain"}
        values: 1x40
      - series: novaplan_host_used{job="novaplan",host="kvm1",resource="instances"}
        values: 2x40
      - series: novaplan_host_reachable{job="novaplan",host="off"}
        values: 0x40
      - series: novaplan_host_info{job="novaplan",host="off",mode="fenced"}
        values: 1x40
      - series: novaplan_host_reachable{job="novaplan",host="empty"}
        values: 0x40
      - series: novaplan_host_may_be_off{job="novaplan",host="empty"}
        values: 1x40
      - series: novaplan_host_reachable{job="novaplan-old",host="empty"}
        values: 0x40
      - series: novaplan_host_info{job="novaplan-old",host="empty",mode="drain"}
        values: 1x40
      - series: novaplan_host_used{job="novaplan-old",host="empty",resource="instances"}
        values: 0x40
      - series: novaplan_cut_off{job="novaplan"}
        values: 0x19 1x20
    alert_rule_test:
      - {alertname: NovaplanHostUnreachable, eval_time: 14m, exp_alerts: []}
      - {alertname: NovaplanHostUnreachable, eval_time: 21m, exp_alerts: []}
      - alertname: NovaplanHostUnreachable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, host: kvm1, severity: critical}
            exp_annotations:
              summary: Host kvm1 doesn't answer
              description: Its guests may still run. novaplan doctor says what fails.

  - interval: 1m
    input_series:
      - series: novaplan_cut_off{job="novaplan"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanCutOff, eval_time: 14m, exp_alerts: []}
      - alertname: NovaplanCutOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: critical}
            exp_annotations:
              summary: The leader of novaplan is cut off from its hosts
              description: Check its network, or try novaplan operator raft transfer-leader.

  - interval: 1m
    input_series:
      - series: novaplan_host_promised{job="novaplan",host="kvm1",resource="vcpus"}
        values: 90x9 95x40
      - series: novaplan_host_limit{job="novaplan",host="kvm1",resource="vcpus"}
        values: 100x50
      - series: novaplan_host_info{job="novaplan",host="kvm1",mode="active"}
        values: 1x50
      - series: novaplan_host_limit{job="novaplan",host="kvm2",resource="vcpus"}
        values: 100x50
      - series: novaplan_host_info{job="novaplan",host="kvm2",mode="cordon"}
        values: 1x50
    alert_rule_test:
      - {alertname: NovaplanFleetNearlyFull, eval_time: 39m, exp_alerts: []}
      - alertname: NovaplanFleetNearlyFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: novaplan, resource: vcpus, severity: warning}
            exp_annotations:
              summary: Over 90% of the active hosts' vcpus is promised
              description: New instances and drains may not fit. Add hosts.

  - interval: 1m
    input_series:
      - series: novaplan_host_unusable_pools{job="novaplan",host="kvm1"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanPoolUnusable, eval_time: 14m, exp_alerts: []}
      - alertname: NovaplanPoolUnusable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, host: kvm1, severity: critical}
            exp_annotations:
              summary: kvm1 answers, but can't use one of its pools
              description: Guests with disks there may stand still. novaplan doctor says how to mend it.

  - interval: 1m
    input_series:
      - series: novaplan_pool_free_bytes{job="novaplan",pool="/srv"}
        values: 11x9 5x30
      - series: novaplan_pool_used_bytes{job="novaplan",pool="/srv"}
        values: 89x9 95x30
    alert_rule_test:
      - {alertname: NovaplanPoolNearlyFull, eval_time: 19m, exp_alerts: []}
      - alertname: NovaplanPoolNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: novaplan, pool: /srv, severity: warning}
            exp_annotations:
              summary: Pool /srv on shared storage is over 90% full
              description: Guests are paused when it is full. See novaplan trash list, or move instances.

  - interval: 1m
    input_series:
      - series: novaplan_instance_differs{job="novaplan",address="instance.db",state="paused",wanted="running"}
        values: 1x40
      - series: novaplan_instance_differs{job="novaplan",address="instance.web",state="unknown",wanted="running"}
        values: 1x40
    alert_rule_test:
      - {alertname: NovaplanInstanceDiffers, eval_time: 14m, exp_alerts: []}
      - alertname: NovaplanInstanceDiffers
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, address: instance.db, wanted: running, severity: warning}
            exp_annotations:
              summary: instance.db isn't running
              description: novaplan status and novaplan explain say why.

  - interval: 1m
    input_series:
      - series: novaplan_drift{job="novaplan",kind="disk",policy="report"}
        values: 1x70
      - series: novaplan_drift{job="novaplan",kind="host",policy="report"}
        values: 1x70
    alert_rule_test:
      - {alertname: NovaplanDriftLasts, eval_time: 59m, exp_alerts: []}
      - alertname: NovaplanDriftLasts
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: novaplan, kind: disk, severity: warning}
            exp_annotations:
              summary: Drift of kind disk has lasted for an hour
              description: novaplan status lists it.

  - interval: 1m
    input_series:
      - series: novaplan_operation_oldest_seconds{job="novaplan",instance="a"}
        values: 0+60x70
      - series: novaplan_leader{job="novaplan",instance="a"}
        values: 1x70
      - series: novaplan_operation_oldest_seconds{job="novaplan",instance="b"}
        values: 9000x70
    alert_rule_test:
      - {alertname: NovaplanOperationStuck, eval_time: 60m, exp_alerts: []}
      - alertname: NovaplanOperationStuck
        eval_time: 61m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: An operation has been open for over an hour
              description: novaplan status says what it waits for.

  - interval: 1m
    input_series:
      - series: novaplan_operation_failures_total{job="novaplan"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanOperationFailed, eval_time: 9m, exp_alerts: []}
      - {alertname: NovaplanOperationFailed, eval_time: 30m, exp_alerts: []}
      - alertname: NovaplanOperationFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: An operation has failed
              description: novaplan history -all has the error.

  - interval: 1m
    input_series:
      - series: novaplan_spec_dir_refused{job="novaplan",instance="a"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanSpecRefused, eval_time: 19m, exp_alerts: []}
      - alertname: NovaplanSpecRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: novaplan, instance: a, severity: warning}
            exp_annotations:
              summary: The spec_dir of a is refused
              description: An earlier spec stays applied. novaplan status says what is wrong.

  - interval: 1m
    input_series:
      - series: novaplan_plans_waiting{job="novaplan"}
        values: 0x9 1x70
    alert_rule_test:
      - {alertname: NovaplanPlanWaiting, eval_time: 69m, exp_alerts: []}
      - alertname: NovaplanPlanWaiting
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: A plan has waited for approval for an hour
              description: novaplan approve shows it.

  - interval: 1m
    input_series:
      - series: novaplan_host_fence_stage{job="novaplan",host="stuck",stage="fencing"}
        values: 1x40
      - series: novaplan_host_fence_stage{job="novaplan",host="empty",stage="fenced"}
        values: 1x40
      - series: novaplan_host_fence_stage{job="novaplan",host="full",stage="fenced"}
        values: 1x40
      - series: novaplan_host_fence_stage{job="novaplan",host="slow",stage="returning"}
        values: 1x40
      - series: novaplan_host_fence_stage{job="novaplan",host="bare",stage="up"}
        values: 1x40
      - series: novaplan_host_used{job="novaplan",host="empty",resource="instances"}
        values: 0x40
      - series: novaplan_host_used{job="novaplan",host="full",resource="instances"}
        values: 2x40
      - series: novaplan_host_fence_devices_failing{job="novaplan",host="bare"}
        values: 1x40
      - series: novaplan_host_fence_devices_failing{job="novaplan",host="full"}
        values: 0x40
      - series: novaplan_host_fenceable{job="novaplan",host="bare"}
        values: 0x40
      - series: novaplan_host_fenceable{job="novaplan",host="full"}
        values: 0x40
      - series: novaplan_fencing_enabled{job="novaplan"}
        values: 1x40
    alert_rule_test:
      - {alertname: NovaplanFencingFails, eval_time: 4m, exp_alerts: []}
      - alertname: NovaplanFencingFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: novaplan, host: stuck, severity: critical}
            exp_annotations:
              summary: Host stuck can't be proven off
              description: Its guests wait. novaplan status has the evidence; see also novaplan fence -by-hand.
      - alertname: NovaplanHostFenced
        eval_time: 0m
        exp_alerts:
          - exp_labels: {job: novaplan, host: empty, severity: warning}
            exp_annotations:
              summary: Host empty is fenced
              description: novaplan status has the evidence. Repair the host, then novaplan unfence.
          - exp_labels: {job: novaplan, host: full, severity: warning}
            exp_annotations:
              summary: Host full is fenced
              description: novaplan status has the evidence. Repair the host, then novaplan unfence.
      - {alertname: NovaplanGuestsNotEvacuated, eval_time: 9m, exp_alerts: []}
      - alertname: NovaplanGuestsNotEvacuated
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: novaplan, host: full, severity: critical}
            exp_annotations:
              summary: Guests are down with fenced host full
              description: novaplan plan says why they stay.
      - {alertname: NovaplanHostNotBack, eval_time: 29m, exp_alerts: []}
      - alertname: NovaplanHostNotBack
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: novaplan, host: slow, severity: warning}
            exp_annotations:
              summary: Host slow isn't back from its fencing
              description: novaplan status says what it waits for.
      - {alertname: NovaplanFenceDeviceFails, eval_time: 14m, exp_alerts: []}
      - alertname: NovaplanFenceDeviceFails
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, host: bare, severity: warning}
            exp_annotations:
              summary: A fence device of host bare fails
              description: novaplan doctor reads it again.
      - {alertname: NovaplanHostNotFenceable, eval_time: 29m, exp_alerts: []}
      - alertname: NovaplanHostNotFenceable
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: novaplan, host: bare, severity: warning}
            exp_annotations:
              summary: Host bare couldn't be fenced if it died
              description: Its guests would stay down. novaplan doctor says what is missing.

  - interval: 1m
    input_series:
      - series: novaplan_attention{job="novaplan",kind="guest_down",severity="critical"}
        values: 0x9 3x30
      - series: novaplan_attention{job="novaplan",kind="host_silent",severity="critical"}
        values: 1x40
    alert_rule_test:
      - {alertname: NovaplanNeedsAttention, eval_time: 11m, exp_alerts: []}
      - alertname: NovaplanNeedsAttention
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: novaplan, kind: guest_down, severity: critical}
            exp_annotations:
              summary: 3 of kind guest_down need attention
              description: novaplan status -all names each, with the command that leads out.

  - interval: 1m
    input_series:
      - series: novaplan_attention{job="novaplan",kind="backup_overdue",severity="warning"}
        values: 0x9 3x30
      - series: novaplan_attention{job="novaplan",kind="drift",severity="warning"}
        values: 1x40
      - series: novaplan_attention{job="novaplan",kind="unreached",severity="warning"}
        values: 0x9 2x30
      - series: novaplan_attention{job="novaplan",kind="copy_held",severity="warning"}
        values: 0x9 1x30
    alert_rule_test:
      - {alertname: NovaplanWarningLasts, eval_time: 24m, exp_alerts: []}
      - alertname: NovaplanWarningLasts
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: novaplan, kind: copy_held, severity: warning}
            exp_annotations:
              summary: 1 of kind copy_held need attention
              description: novaplan status -all names each, with the command that leads out.
      - {alertname: NovaplanSpecNotReached, eval_time: 14m, exp_alerts: []}
      - alertname: NovaplanSpecNotReached
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: novaplan, severity: warning}
            exp_annotations:
              summary: 2 parts of the applied spec are neither reached nor under way
              description: A host that is meant to be drained may still have guests. novaplan status -all gives the reasons.
      - {alertname: NovaplanGuestsUnprotected, eval_time: 24m, exp_alerts: []}
      - alertname: NovaplanGuestsUnprotected
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: novaplan, kind: backup_overdue, severity: warning}
            exp_annotations:
              summary: 3 of kind backup_overdue need attention
              description: novaplan status -all names each, with the command that leads out.
