# Alert rules for Crane, for `rule_files` of Prometheus. The nodes are the job "crane" (see
# prometheus.yml in this directory). Each alert has a description, a command to start with, and a
# runbook in the documents of this repository.
#   promtool check rules alerts.yml      promtool test rules alerts_test.yml
#
# An alert about a rate waits (`for`) at least as long as the rate looks back. So it never starts
# after its cause has ended, and it ends a few minutes after it. Scrape at least every 30 s.
#
# `increase` misses what a node has counted before its first scrape. So an alert about a single
# incident also fires for any count above 0 while the process is younger than the rule looks back.
groups:
  - name: crane
    rules:
      - alert: CraneDown
        expr: up{job="crane"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "Prometheus gets no metrics from this node."
          command: "crane health --live --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranedown"

      - alert: CraneRestartsAgainAndAgain
        expr: >-
          changes(process_start_time_seconds{job="crane"}[15m]) > 2 and
          changes(process_start_time_seconds{job="crane"}[6m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times in 15 minutes"
          description: >-
            The process ends again and again. The last lines of its log have the reason.
          command: "journalctl --unit crane --lines 50"
          runbook_url: "docs/alerts.md#cranerestartsagainandagain"

      # A slow renewal is repeated. If it stays away, CraneLeaseWasLost reports that.
      - alert: CraneStoreTrouble
        expr: sum by (instance, op) (increase(crane_store_errors_total{op!="renew"}[2m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "the store of {{ $labels.instance }} has errors ({{ $labels.op }})"
          description: "The node cannot read or write runs as it should."
          command: "crane health --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranestoretrouble"

      - alert: CraneRefusesRuns
        expr: >-
          sum by (instance, reason) (rate(crane_runs_rejected_total
          {reason=~"disk_reserve|too_many_runs|store|lost|unplaced"}[2m])) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses new runs ({{ $labels.reason }})"
          description: "Clients get 503 or 429 for new runs. Accepted runs continue."
          command: "crane health --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranerefusesruns"

      - alert: CraneDiskIsSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(crane_journal_append_seconds_bucket[2m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "1 in 100 writes of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: "Every step waits for the disk."
          command: "crane bench --concurrency 1 --runs 100 --data /var/lib/crane/bench"
          runbook_url: "docs/alerts.md#cranediskisslow"

      - alert: CraneRunsWaitForSlots
        expr: >-
          histogram_quantile(0.9, sum by (instance, le)
          (rate(crane_run_queue_wait_seconds_bucket[5m]))) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            1 in 10 runs of {{ $labels.instance }} waits {{ $value | humanizeDuration }} before it
            starts
          description: "All slots (limits.active_runs) are taken."
          command: "crane runs list --status running --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranerunswaitforslots"

      - alert: CraneRunsFail
        expr: >-
          sum by (instance) (rate(crane_runs_finished_total{outcome="failed"}[10m])) / sum by
          (instance) (rate(crane_runs_finished_total[10m])) > 0.2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the runs of {{ $labels.instance }} fail"
          description: "More than one run in five fails."
          command: "crane runs list --status failed --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranerunsfail"

      # The breaker is half-open (1) during each trial call, which must not restart the wait.
      - alert: CraneToolIsCutOff
        expr: max_over_time(crane_tool_breaker_state[2m]) == 2 and crane_tool_breaker_state > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the breaker of {{ $labels.tool }} is open on {{ $labels.instance }}"
          description: "Steps wait until the tool works again, and fail if that takes too long."
          command: >-
            crane {{ if match "^model:" $labels.tool }}models{{ else }}tools show
            {{ $labels.tool }}{{ end }} --server http://{{ $labels.instance }}
          runbook_url: "docs/alerts.md#cranetooliscutoff"

      # What waits would take more than a minute, as fast as calls end at the moment. Or calls wait
      # behind an old one, while those to other hosts end quickly.
      - alert: CraneToolIsSaturated
        expr: >-
          crane_tool_waiting > on (instance, tool)
          60 * sum by (instance, tool) (rate(crane_tool_calls_total[5m]))
          or sum by (instance, tool)
          (crane_tool_waiting > 0 and crane_tool_oldest_call_seconds > 300)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} calls wait for {{ $labels.tool }} on {{ $labels.instance }}"
          description: "All places for calls are taken, and calls end too slowly."
          command: "crane tools show {{ $labels.tool }} --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranetoolissaturated"

      - alert: CraneCallIsOld
        expr: crane_tool_oldest_call_seconds{tool!="sleep"} > 3600
        labels: { severity: warning }
        annotations:
          summary: >-
            a call of {{ $labels.tool }} on {{ $labels.instance }} has run for
            {{ $value | humanizeDuration }}
          description: "The call may hang."
          command: "crane runs list --status running --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranecallisold"

      # Restarts because the store refused a write (reason="store") belong to CraneStoreTrouble.
      - alert: CraneActorsFail
        expr: >-
          sum by (instance, kind) (increase(crane_actor_restarts_total{reason="failed"}[5m]))
          > 5 or sum by (instance, kind) (increase(crane_restart_budget_exhausted_total[5m]))
          > 0 or sum by (instance, kind) (increase(crane_actor_failures_total{kind="task"}[5m]) > 0
          or crane_actor_failures_total{kind="task"} > 0
          and on (job, instance) time() - process_start_time_seconds < 300)
        labels: { severity: warning }
        annotations:
          summary: "actors of kind {{ $labels.kind }} fail on {{ $labels.instance }}"
          description: "This is a bug in Crane, or in a tool."
          command: "curl http://{{ $labels.instance }}/api/v1/supervision"
          runbook_url: "docs/alerts.md#craneactorsfail"

      - alert: CraneMailboxesFillUp
        expr: crane_mailbox_depth > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} messages wait for {{ $labels.kind }} on {{ $labels.instance }}"
          description: "The node gets more work than it can do."
          command: "crane health --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranemailboxesfillup"

      # 503 is sent on purpose: while a node stops, or has no space for new runs.
      # The model proxy passes on the errors of providers.
      - alert: CraneAnswersWithErrors
        expr: >-
          sum by (instance, route)
          (rate(crane_http_requests_total{code=~"5..",code!="503",route!~".*/proxy/.*"}[2m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers {{ $labels.route }} with errors"
          description: "Requests fail with an internal error."
          command: "journalctl --unit crane --since '10 minutes ago' --grep request_id"
          runbook_url: "docs/alerts.md#craneanswerswitherrors"

      - alert: CraneRunsOutOfFiles
        expr: process_open_fds{job="crane"} / process_max_fds{job="crane"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open files"
          description: "At the limit the node cannot accept connections."
          command: "systemctl show crane --property LimitNOFILE"
          runbook_url: "docs/alerts.md#cranerunsoutoffiles"

  - name: crane-agents
    rules:
      - alert: CraneModelFails
        expr: >-
          sum by (job, model)
          (rate(crane_model_calls_total{outcome=~"overloaded|refused|broken|invalid"}[5m]))
          / sum by (job, model) (rate(crane_model_calls_total[5m])) > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "requests to the model {{ $labels.model }} fail"
          description: "More than one request in five fails."
          command: "crane runs list --status failed"
          runbook_url: "docs/alerts.md#cranemodelfails"

      - alert: CraneModelIsOutOfMoney
        expr: >-
          sum by (job, model) (increase(crane_model_calls_total{outcome="out_of_money"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "the account of the model {{ $labels.model }} is empty"
          description: "The provider refuses requests until somebody pays."
          command: "crane runs list --status failed"
          runbook_url: "docs/alerts.md#cranemodelisoutofmoney"

      - alert: CraneModelIsRateLimited
        expr: >-
          sum by (job, model) (rate(crane_model_calls_total{outcome="limited"}[5m]))
          / sum by (job, model) (rate(crane_model_calls_total[5m])) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the provider limits requests to the model {{ $labels.model }}"
          description: "Steps wait for the provider, and runs are slow."
          command: "crane top"
          runbook_url: "docs/alerts.md#cranemodelisratelimited"

      # US dollars an hour; choose your own limit.
      - alert: CraneSpendsQuickly
        expr: >-
          sum by (job) (3600 * rate(crane_model_cost_usd_total[10m])) > 50
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the models of {{ $labels.job }} cost more than expected"
          description: "An agent may be in a loop, or a client starts too many runs."
          command: "crane runs list --status running"
          runbook_url: "docs/alerts.md#cranespendsquickly"

      - alert: CraneBudgetsAreExhausted
        expr: >-
          sum by (job, kind) (increase(crane_budget_exhausted_total[10m])) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "runs keep reaching their budgets ({{ $labels.kind }})"
          description: "They fail, finish early, or wait for a person."
          command: "crane runs list --status failed,waiting"
          runbook_url: "docs/alerts.md#cranebudgetsareexhausted"

      - alert: CraneTicksAreSkipped
        expr: sum by (job, reason) (increase(crane_schedule_skipped_total[30m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "schedules skip ticks ({{ $labels.reason }})"
          description: "Runs overlap, no node was up, or a stored plan is refused."
          command: "crane schedules"
          runbook_url: "docs/alerts.md#craneticksareskipped"

      - alert: CraneWorkersAreBehind
        expr: >-
          max by (job, tool) (crane_tasks_oldest_seconds) > 300
          and sum by (job, tool) (crane_worker_slots) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "tasks of {{ $labels.tool }} wait for more than 5 minutes"
          description: "The tool has workers, but they do not keep up."
          command: "crane workers"
          runbook_url: "docs/alerts.md#craneworkersarebehind"

      - alert: CraneUndosHaveFailed
        expr: >-
          increase(crane_undos_failed_total[30m]) > 0 or crane_undos_failed_total > 0
          and on (job, instance) time() - process_start_time_seconds < 1800
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "undos have failed on {{ $labels.instance }}"
          description: "Steps of failed or cancelled runs were not taken back."
          command: "journalctl --unit crane --grep :undo"
          runbook_url: "docs/alerts.md#craneundoshavefailed"

      - alert: CraneNobodyAnswers
        expr: >-
          max by (job, kind) (crane_wait_oldest_seconds{kind=~"approval|ask"}) > 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a run has waited for a person for over a day ({{ $labels.kind }})"
          description: "The question may not have reached anybody."
          command: "crane waits"
          runbook_url: "docs/alerts.md#cranenobodyanswers"

      - alert: CraneSpansAreDropped
        expr: >-
          sum by (job, instance) (rate(crane_spans_total{outcome="dropped"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "traces of {{ $labels.instance }} are incomplete"
          description: "The collector is down, too slow, or refuses spans. Runs continue."
          command: "journalctl --unit crane --grep telemetry.otlp"
          runbook_url: "docs/alerts.md#cranespansaredropped"

      - alert: CraneTasksHaveNoWorker
        expr: >-
          crane_tasks_waiting > 0
          and on (job, tool) sum by (job, tool) (crane_worker_slots) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "no worker takes the tasks of {{ $labels.tool }} on {{ $labels.instance }}"
          description: "Steps wait until a worker serves the tool."
          command: "crane tools show {{ $labels.tool }} --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranetaskshavenoworker"

      # The series of a tool begins with its declaration, so its first sample can be above 0 too.
      - alert: CraneTasksAreLost
        expr: >-
          increase(crane_tasks_total{outcome="lost"}[5m]) > 0
          or (crane_tasks_total{outcome="lost"} > 0
          and on (job, instance) time() - process_start_time_seconds < 300)
          or ((crane_tasks_total{outcome="lost"} > 0 unless crane_tasks_total offset 5m)
          and on (job, instance) up offset 5m == 1)
        labels: { severity: warning }
        annotations:
          summary: "workers have lost tasks of {{ $labels.tool }} on {{ $labels.instance }}"
          description: "Workers die, or are silent for longer than their lease."
          command: "crane tools show {{ $labels.tool }} --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranetasksarelost"

  - name: crane-customers
    rules:
      - alert: CraneTenantWaitsLong
        expr: max by (job) (crane_tenant_oldest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a tenant of {{ $labels.job }} has waited for more than ten minutes"
          description: "It has a backlog of its own or is at a cap, or all places are taken."
          command: "crane tenants list"
          runbook_url: "docs/alerts.md#cranetenantwaitslong"

      # A takeover sets the gauge for about one lease.
      - alert: CraneCapsHaveNoOwner
        expr: max by (job) (crane_caps_without_owner) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "no node of {{ $labels.job }} grants the permits of caps"
          description: "Every call that a cap covers is waiting."
          command: "crane caps list"
          runbook_url: "docs/alerts.md#cranecapshavenoowner"

      # Attempts are minutes or hours apart, so this looks back for an hour.
      - alert: CraneDeliveriesFail
        expr: >-
          sum by (job) (increase(crane_deliveries_overdue_total[1h])) > 0 or
          sum by (job) (increase(crane_deliveries_total{outcome="failed"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "notifications of {{ $labels.job }} do not reach their receiver"
          description: "A delivery has failed three times or more, or has been given up."
          command: "crane subscriptions list"
          runbook_url: "docs/alerts.md#cranedeliveriesfail"

      - alert: CraneSubscriptionIsPaused
        expr: max by (job) (crane_subscriptions{state="paused"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} subscriptions of {{ $labels.job }} are paused"
          description: "Their receivers have responded with 410, and get no notifications."
          command: "crane subscriptions list"
          runbook_url: "docs/alerts.md#cranesubscriptionispaused"

      # Requests without a signature, or for an unknown hook, are usually those of scanners.
      - alert: CraneHooksAreRefused
        expr: >-
          sum by (job, reason)
          (rate(crane_hooks_refused_total{reason!~"unknown_hook|no_signature"}[15m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} keeps refusing webhooks ({{ $labels.reason }})"
          description: "Events of a sender start no runs, or a stranger forges them."
          command: "journalctl --unit crane --grep hook"
          runbook_url: "docs/alerts.md#cranehooksarerefused"

  # The nodes measure how long an outage has lasted, so its alert needs no `for`.
  - name: crane-outages
    rules:
      - alert: CraneOutcomeIsUnknown
        expr: >-
          increase(crane_unknown_outcomes_total[15m]) > 0 or crane_unknown_outcomes_total > 0
          and on (job, instance) time() - process_start_time_seconds < 900
        labels: { severity: critical }
        annotations:
          summary: "a call on {{ $labels.instance }} has an unknown outcome ({{ $labels.kind }})"
          description: "It may have had its effect. A person has to check that."
          command: "crane runs list --unknown-outcomes"
          runbook_url: "docs/alerts.md#craneoutcomeisunknown"

      - alert: CraneOutcomeQuestions
        expr: max by (job) (crane_waits{kind="outcome"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "calls of {{ $labels.job }} are in doubt"
          description: "Their runs wait until a person says whether they have had their effect."
          command: "crane waits --kind outcome"
          runbook_url: "docs/alerts.md#craneoutcomequestions"

      - alert: CraneStoreIsRewound
        expr: max by (job, extent) (crane_store_rewound) > 0
        labels: { severity: warning }
        annotations:
          summary: "the store of {{ $labels.job }} is marked as rewound ({{ $labels.extent }})"
          description: "Its runs may have come further than it has recorded."
          command: "crane store rewound --list"
          runbook_url: "docs/alerts.md#cranestoreisrewound"

      - alert: CraneRunIsHeld
        expr: max by (job) (crane_waits{kind="diverged"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "runs of {{ $labels.job }} are held"
          description: "Their code may repeat an effect or skip a recorded call."
          command: "crane runs list --waiting-for diverged"
          runbook_url: "docs/alerts.md#cranerunisheld"

      # A connection that closes at the wrong moment causes one harmless delivery, so this waits for
      # more.
      - alert: CraneTasksAreGivenAgain
        expr: increase(crane_tasks_total{outcome="given_again"}[90s]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps delivering tasks of {{ $labels.tool }} again"
          description: "Responses to workers are lost, or workers forget their tasks."
          command: "crane workers"
          runbook_url: "docs/alerts.md#cranetasksaregivenagain"

      - alert: CraneStoreIsUnavailable
        expr: crane_store_unavailable_seconds > 5
        labels: { severity: critical }
        annotations:
          summary: "the store does not respond to {{ $labels.instance }}"
          description: "The database or the disk is down or stalled, or the node has no quorum."
          command: "crane health --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranestoreisunavailable"

      - alert: CraneLeaseWasLost
        expr: >-
          increase(crane_leases_lost_total[15m]) > 0 or crane_leases_lost_total > 0
          and on (job, instance) time() - process_start_time_seconds < 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost its lease"
          description: "Its runs were interrupted, and steps may have been repeated."
          command: "journalctl --unit crane --grep lease"
          runbook_url: "docs/alerts.md#craneleasewaslost"

      # Both ends must report the link, which a node that is dead or frozen does not.
      - alert: CraneNetworkIsPartitioned
        expr: count by (job, link) (crane_cluster_link_down_seconds > 3) > 1
        labels: { severity: critical }
        annotations:
          summary: "the nodes {{ $labels.link }} are running, but cannot reach each other"
          description: "Requests and results may not get to the owners of their runs."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranenetworkispartitioned"

      - alert: CraneClockIsWrong
        expr: abs(crane_clock_offset_seconds) > 5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "the clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: "The clocks of the node's machine and of the store differ."
          command: "timedatectl"
          runbook_url: "docs/alerts.md#craneclockiswrong"

      - alert: CraneStandbyIsAsynchronous
        expr: >-
          max by (job) (crane_store_standbys{mode="asynchronous"}) > 0
          unless max by (job) (crane_store_standbys{mode="synchronous"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the database of {{ $labels.job }} has only asynchronous standbys"
          description: "A failover can lose runs, and repeat calls that are at most once."
          command: "crane check"
          runbook_url: "docs/alerts.md#cranestandbyisasynchronous"

  - name: crane-cluster
    rules:
      # Compares what each node sees with what others see, and with the nodes that respond to
      # Prometheus: two halves of a cluster see equally few. One job is one cluster.
      - alert: CraneNodesDoNotSeeEachOther
        expr: >-
          min by (job) (crane_cluster_members{state="alive"}) < count by (job)
          (crane_cluster_members{state="alive"}) or min by (job)
          (crane_cluster_members{state="alive"}) < max by (job)
          (crane_cluster_members{state="alive"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "a node of {{ $labels.job }} sees only {{ $value }} nodes, and there are more"
          description: "The network between nodes is interrupted, or a node has another secret."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranenodesdonotseeeachother"

      # A node measures the time only once it has joined; the last condition covers a cluster in
      # which none can. A node outside of a cluster has no shards to own.
      - alert: CraneShardsAreUnowned
        expr: >-
          sum by (job) (crane_shards_owned) < 512
          and (max by (job) (crane_shards_unowned_seconds) > 10
          or sum by (job) (max_over_time(crane_shards_owned[1m])) == 0
          and sum by (job) (max_over_time(crane_shards_owned[1h])) > 0)
        labels: { severity: critical }
        annotations:
          summary: "only {{ $value }} of 512 shards have an owner"
          description: "The runs of the other shards stand still."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#craneshardsareunowned"

      - alert: CraneShardsAreUneven
        expr: max by (job) (crane_shards_owned) > 1.5 * avg by (job) (crane_shards_owned)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "a node of {{ $labels.job }} owns {{ $value }} shards, far more than the others"
          description: "Another node is not ready for shards, or does not get any."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#craneshardsareuneven"

      - alert: CraneWritesAreFenced
        expr: sum by (instance) (increase(crane_fenced_writes_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} loses shards while it works on them"
          description: "The node cannot renew its lease in time."
          command: "crane health --server http://{{ $labels.instance }}"
          runbook_url: "docs/alerts.md#cranewritesarefenced"

      - alert: CraneGossipIsRefused
        expr: >-
          sum by (instance, reason)
          (rate(crane_gossip_dropped_total{reason=~"foreign|forged|malformed"}[2m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses datagrams ({{ $labels.reason }})"
          description: "Another cluster, a node with a wrong secret, or an attacker sends them."
          command: "journalctl --unit crane --grep gossip"
          runbook_url: "docs/alerts.md#cranegossipisrefused"

  # Only nodes that replicate their store have values in these metrics.
  - name: crane-replication
    rules:
      # An election takes about a second. A node that is cut off from the others has no leader
      # either; CraneMemberIsUnreachable reports that.
      - alert: CraneStoreHasNoLeader
        expr: >-
          max by (job) (crane_replication_has_leader) == 0
          and max by (job) (crane_replication_term) > 0
          and max by (job) (crane_store_unavailable_seconds) > 5
        labels: { severity: critical }
        annotations:
          summary: "the nodes of {{ $labels.job }} have no leader"
          description: "No majority of the voters is connected. No run makes progress."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranestorehasnoleader"

      # Only the leader knows which members it reaches.
      - alert: CraneMemberIsUnreachable
        expr: >-
          max by (job) (crane_replication_members{state="unreachable"}
          and on (job, instance) crane_replication_leader == 1) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "the leader of {{ $labels.job }} cannot reach {{ $value }} of its members"
          description: "One more failure may stop the cluster."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranememberisunreachable"

      - alert: CraneMemberLags
        expr: >-
          max by (job, member) (crane_replication_lag_entries) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} entries behind the leader"
          description: "The member is down, slow, or still copies the store."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranememberlags"

      - alert: CraneHasOnlyTwoVoters
        expr: >-
          max by (job) (crane_replication_members{state="voter"}) == 2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has only two voters"
          description: "The cluster stops when either of them fails."
          command: "crane cluster status"
          runbook_url: "docs/alerts.md#cranehasonlytwovoters"
