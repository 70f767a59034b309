# promtool test rules alerts_test.yml: alerts start when they should, and end with their cause.
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a healthy cluster in which one node restarts
    interval: 15s
    input_series:
      - series: 'up{job="crane",instance="a"}'
        values: "1x60"
      - series: 'up{job="crane",instance="b"}'
        values: "1x20 0x2 1x40"
      - series: 'crane_shards_owned{job="crane",instance="a"}'
        values: "256x20 512x10 256x30"
      - series: 'crane_shards_owned{job="crane",instance="b"}'
        values: "256x20 0x10 256x30"
      - series: 'crane_cluster_members{job="crane",instance="a",state="alive"}'
        values: "2x20 1x2 2x40"
      - series: 'crane_cluster_members{job="crane",instance="b",state="alive"}'
        values: "2x60"
      - series: 'crane_fenced_writes_total{job="crane",instance="a"}'
        values: "0x20 3x40"
      - series: 'crane_gossip_dropped_total{job="crane",instance="a",reason="forged"}'
        values: "0x20 1x40"
    alert_rule_test:
      - { alertname: CraneDown, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneNodesDoNotSeeEachOther, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneShardsAreUnowned, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneShardsAreUneven, eval_time: 15m, exp_alerts: [] }
      - { alertname: CraneWritesAreFenced, eval_time: 15m, exp_alerts: [] }
      - { alertname: CraneGossipIsRefused, eval_time: 15m, exp_alerts: [] }

  - name: a single node, without shards to own
    interval: 15s
    input_series:
      - series: 'up{job="crane",instance="a"}'
        values: "1x60"
      - series: 'crane_replication_has_leader{job="crane",instance="a"}'
        values: "0x60"
    alert_rule_test:
      - { alertname: CraneStoreHasNoLeader, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneDown, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneNodesDoNotSeeEachOther, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneShardsAreUnowned, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneShardsAreUneven, eval_time: 15m, exp_alerts: [] }
      - { alertname: CraneWritesAreFenced, eval_time: 15m, exp_alerts: [] }
      - { alertname: CraneGossipIsRefused, eval_time: 15m, exp_alerts: [] }

  - name: a busy tool whose calls end, one whose calls hang, and a call that is old
    interval: 15s
    input_series:
      - { series: 'crane_tool_waiting{job="crane",instance="a",tool="busy"}', values: "50x60" }
      - series: 'crane_tool_calls_total{job="crane",instance="a",tool="busy",outcome="success"}'
        values: "0+100x60"
      - { series: 'crane_tool_waiting{job="crane",instance="a",tool="http"}', values: "0x10 4x50" }
      - series: 'crane_tool_calls_total{job="crane",instance="a",tool="http",outcome="success"}'
        values: "7x60"
      - series: 'crane_tool_oldest_call_seconds{job="crane",instance="a",tool="http"}'
        values: "3500+15x60"
    alert_rule_test:
      - { alertname: CraneToolIsSaturated, eval_time: 2m, exp_alerts: [] }
      - alertname: CraneToolIsSaturated
        eval_time: 10m
        exp_alerts:
          - exp_labels: { instance: a, tool: http, severity: warning }
            exp_annotations:
              summary: "4 calls wait for http on a"
              description: "All places for calls are taken, and calls end too slowly."
              command: "crane tools show http --server http://a"
              runbook_url: "docs/alerts.md#cranetoolissaturated"
      - { alertname: CraneCallIsOld, eval_time: 1m, exp_alerts: [] }
      - alertname: CraneCallIsOld
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: crane, instance: a, tool: http, severity: warning }
            exp_annotations:
              summary: "a call of http on a has run for 1h 0m 20s"
              description: "The call may hang."
              command: "crane runs list --status running --server http://a"
              runbook_url: "docs/alerts.md#cranecallisold"

  - name: no shard has an owner
    interval: 15s
    input_series:
      - series: 'crane_shards_owned{job="crane",instance="a"}'
        values: "256x20 0x40"
      - series: 'crane_shards_owned{job="crane",instance="b"}'
        values: "256x20 0x40"
    alert_rule_test:
      - alertname: CraneShardsAreUnowned
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "only 0 of 512 shards have an owner"
              description: "The runs of the other shards stand still."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#craneshardsareunowned"

  - name: a partition, fenced writes, strangers
    interval: 15s
    input_series:
      - series: 'crane_cluster_members{job="crane",instance="a",state="alive"}'
        values: "2x100"
      - series: 'crane_cluster_members{job="crane",instance="b",state="alive"}'
        values: "1x100"
      - series: 'crane_fenced_writes_total{job="crane",instance="a"}'
        values: "0+2x100"
      - series: 'crane_gossip_dropped_total{job="crane",instance="a",reason="forged"}'
        values: "0+30x100"
      - series: 'crane_shards_owned{job="crane",instance="a"}'
        values: "500x100"
      - series: 'crane_shards_owned{job="crane",instance="b"}'
        values: "12x100"
    alert_rule_test:
      - alertname: CraneNodesDoNotSeeEachOther
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "a node of crane sees only 1 nodes, and there are more"
              description: >-
                The network between nodes is interrupted, or a node has another secret.
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranenodesdonotseeeachother"
      - alertname: CraneShardsAreUneven
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "a node of crane owns 500 shards, far more than the others"
              description: "Another node is not ready for shards, or does not get any."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#craneshardsareuneven"
      - alertname: CraneWritesAreFenced
        eval_time: 20m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: "a loses shards while it works on them"
              description: "The node cannot renew its lease in time."
              command: "crane health --server http://a"
              runbook_url: "docs/alerts.md#cranewritesarefenced"
      - alertname: CraneGossipIsRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: { instance: a, reason: forged, severity: warning }
            exp_annotations:
              summary: "a refuses datagrams (forged)"
              description: >-
                Another cluster, a node with a wrong secret, or an attacker sends them.
              command: "journalctl --unit crane --grep gossip"
              runbook_url: "docs/alerts.md#cranegossipisrefused"

  - name: two halves that see equally few, and a node that Prometheus does not reach
    interval: 15s
    input_series:
      - series: 'crane_cluster_members{job="crane",instance="a",state="alive"}'
        values: "4x20 2x40"
      - series: 'crane_cluster_members{job="crane",instance="b",state="alive"}'
        values: "4x20 2x40"
      - series: 'crane_cluster_members{job="crane",instance="c",state="alive"}'
        values: "4x20 2x40"
      - series: 'crane_cluster_members{job="crane",instance="d",state="alive"}'
        values: "4x20 2x40"
      - series: 'crane_cluster_members{job="other",instance="e",state="alive"}'
        values: "3x60"
      - series: 'crane_cluster_members{job="other",instance="f",state="alive"}'
        values: "2x60"
      - series: 'crane_cluster_members{job="healthy",instance="g",state="alive"}'
        values: "3x20 2x40"
      - series: 'crane_cluster_members{job="healthy",instance="h",state="alive"}'
        values: "3x20 2x40"
      - series: 'crane_cluster_members{job="healthy",instance="i",state="alive"}'
        values: "3x20 stale"
    alert_rule_test:
      - alertname: CraneNodesDoNotSeeEachOther
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: other, severity: critical }
            exp_annotations:
              summary: "a node of other sees only 2 nodes, and there are more"
              description: >-
                The network between nodes is interrupted, or a node has another secret.
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranenodesdonotseeeachother"
      - alertname: CraneNodesDoNotSeeEachOther
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "a node of crane sees only 2 nodes, and there are more"
              description: >-
                The network between nodes is interrupted, or a node has another secret.
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranenodesdonotseeeachother"
          - exp_labels: { job: other, severity: critical }
            exp_annotations:
              summary: "a node of other sees only 2 nodes, and there are more"
              description: >-
                The network between nodes is interrupted, or a node has another secret.
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranenodesdonotseeeachother"

  - name: actors that fail, and a store that refuses
    interval: 15s
    input_series:
      - series: 'crane_actor_restarts_total{job="crane",instance="a",kind="run",reason="store"}'
        values: "0+3x100"
      - series: 'crane_actor_restarts_total{job="crane",instance="b",kind="run",reason="failed"}'
        values: "0+3x100"
      - series: 'crane_restart_budget_exhausted_total{job="crane",instance="c",kind="tool"}'
        values: "0x40 1x60"
    alert_rule_test:
      - alertname: CraneActorsFail
        eval_time: 12m
        exp_alerts:
          - exp_labels: { instance: b, kind: run, severity: warning }
            exp_annotations:
              summary: "actors of kind run fail on b"
              description: "This is a bug in Crane, or in a tool."
              command: "curl http://b/api/v1/supervision"
              runbook_url: "docs/alerts.md#craneactorsfail"
          - exp_labels: { instance: c, kind: tool, severity: warning }
            exp_annotations:
              summary: "actors of kind tool fail on c"
              description: "This is a bug in Crane, or in a tool."
              command: "curl http://c/api/v1/supervision"
              runbook_url: "docs/alerts.md#craneactorsfail"
      - alertname: CraneActorsFail
        eval_time: 17m
        exp_alerts:
          - exp_labels: { instance: b, kind: run, severity: warning }
            exp_annotations:
              summary: "actors of kind run fail on b"
              description: "This is a bug in Crane, or in a tool."
              command: "curl http://b/api/v1/supervision"
              runbook_url: "docs/alerts.md#craneactorsfail"

  - name: a node that is gone, runs that fail, a full disk
    interval: 15s
    input_series:
      - series: 'up{job="crane",instance="a"}'
        values: "0x200"
      - series: 'crane_runs_finished_total{job="crane",instance="a",outcome="failed"}'
        values: "0+1x200"
      - series: 'crane_runs_finished_total{job="crane",instance="a",outcome="completed"}'
        values: "0+1x200"
      - series: 'crane_runs_rejected_total{job="crane",instance="a",reason="disk_reserve"}'
        values: "0+1x200"
      - series: 'crane_store_errors_total{job="crane",instance="a",op="renew"}'
        values: "0x20 1x200"
      - series: 'crane_store_errors_total{job="crane",instance="a",op="journal_space"}'
        values: "0x20 1x200"
    alert_rule_test:
      - alertname: CraneDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: crane, instance: a, severity: critical }
            exp_annotations:
              summary: "a does not respond"
              description: "Prometheus gets no metrics from this node."
              command: "crane health --live --server http://a"
              runbook_url: "docs/alerts.md#cranedown"
      - alertname: CraneRunsFail
        eval_time: 40m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: "50% of the runs of a fail"
              description: "More than one run in five fails."
              command: "crane runs list --status failed --server http://a"
              runbook_url: "docs/alerts.md#cranerunsfail"
      - alertname: CraneRefusesRuns
        eval_time: 10m
        exp_alerts:
          - exp_labels: { instance: a, reason: disk_reserve, severity: critical }
            exp_annotations:
              summary: "a refuses new runs (disk_reserve)"
              description: "Clients get 503 or 429 for new runs. Accepted runs continue."
              command: "crane health --server http://a"
              runbook_url: "docs/alerts.md#cranerefusesruns"
      - alertname: CraneStoreTrouble
        eval_time: 6m
        exp_alerts:
          - exp_labels: { instance: a, op: journal_space, severity: critical }
            exp_annotations:
              summary: "the store of a has errors (journal_space)"
              description: "The node cannot read or write runs as it should."
              command: "crane health --server http://a"
              runbook_url: "docs/alerts.md#cranestoretrouble"
      - { alertname: CraneStoreTrouble, eval_time: 8m, exp_alerts: [] }

  - name: errors that last, errors that are over soon, intended 503s, and errors of providers
    interval: 15s
    input_series:
      - series: 'crane_http_requests_total{job="crane",instance="a",route="/docs",code="500"}'
        values: "0+30x12 360x80"
      - series: 'crane_http_requests_total{job="crane",instance="b",route="/docs",code="500"}'
        values: "0+30x40 1200x60"
      - series: 'crane_http_requests_total{job="crane",instance="c",route="/docs",code="503"}'
        values: "0+30x100"
      - series: 'crane_http_requests_total{instance="d",route="/api/v1/proxy/{token}",code="502"}'
        values: "0+30x100"
    alert_rule_test:
      - { alertname: CraneAnswersWithErrors, eval_time: 4m, exp_alerts: [] }
      - alertname: CraneAnswersWithErrors
        eval_time: 6m
        exp_alerts:
          - exp_labels: { instance: b, route: /docs, severity: warning }
            exp_annotations:
              summary: "b answers /docs with errors"
              description: "Requests fail with an internal error."
              command: "journalctl --unit crane --since '10 minutes ago' --grep request_id"
              runbook_url: "docs/alerts.md#craneanswerswitherrors"
      - alertname: CraneAnswersWithErrors
        eval_time: 9m
        exp_alerts:
          - exp_labels: { instance: b, route: /docs, severity: warning }
            exp_annotations:
              summary: "b answers /docs with errors"
              description: "Requests fail with an internal error."
              command: "journalctl --unit crane --since '10 minutes ago' --grep request_id"
              runbook_url: "docs/alerts.md#craneanswerswitherrors"
      - { alertname: CraneAnswersWithErrors, eval_time: 13m, exp_alerts: [] }

  - name: restarts that continue, and restarts that have ended
    interval: 15s
    input_series:
      - series: 'process_start_time_seconds{job="crane",instance="a"}'
        values: "1x4 2x4 3x4 4x80"
      - series: 'process_start_time_seconds{job="crane",instance="b"}'
        values: "1x20 2x20 3x20 4x20 5x20"
    alert_rule_test:
      - alertname: CraneRestartsAgainAndAgain
        eval_time: 4m
        exp_alerts:
          - exp_labels: { instance: a, job: crane, severity: critical }
            exp_annotations:
              summary: "a was started 3 times in 15 minutes"
              description: >-
                The process ends again and again. The last lines of its log have the reason.
              command: "journalctl --unit crane --lines 50"
              runbook_url: "docs/alerts.md#cranerestartsagainandagain"
      - alertname: CraneRestartsAgainAndAgain
        eval_time: 16m
        exp_alerts:
          - exp_labels: { instance: b, job: crane, severity: critical }
            exp_annotations:
              summary: "b was started 3 times in 15 minutes"
              description: >-
                The process ends again and again. The last lines of its log have the reason.
              command: "journalctl --unit crane --lines 50"
              runbook_url: "docs/alerts.md#cranerestartsagainandagain"

  - name: tasks without a worker and lost tasks, but not busy workers or an earlier crash
    interval: 1m
    input_series:
      - series: 'crane_tasks_waiting{job="crane",instance="a",tool="bad"}'
        values: "5x20"
      - series: 'crane_tasks_waiting{job="crane",instance="a",tool="good"}'
        values: "5x20"
      - series: 'crane_worker_slots{job="crane",instance="a",tool="bad",state="busy"}'
        values: "0x20"
      - series: 'crane_worker_slots{job="crane",instance="a",tool="good",state="busy"}'
        values: "8x20"
      - series: 'crane_tasks_total{instance="a",tool="bad",outcome="lost"}'
        values: "0+1x20"
      - series: 'crane_tasks_total{instance="a",tool="good",outcome="lost"}'
        values: "0x4 8x16"
    alert_rule_test:
      - alertname: CraneTasksHaveNoWorker
        eval_time: 2m
        exp_alerts:
          - exp_labels: { instance: a, job: crane, tool: bad, severity: warning }
            exp_annotations:
              summary: "no worker takes the tasks of bad on a"
              description: "Steps wait until a worker serves the tool."
              command: "crane tools show bad --server http://a"
              runbook_url: "docs/alerts.md#cranetaskshavenoworker"
      - alertname: CraneTasksAreLost
        eval_time: 13m
        exp_alerts:
          - exp_labels: { instance: a, tool: bad, outcome: lost, severity: warning }
            exp_annotations:
              summary: "workers have lost tasks of bad on a"
              description: "Workers die, or are silent for longer than their lease."
              command: "crane tools show bad --server http://a"
              runbook_url: "docs/alerts.md#cranetasksarelost"

  - name: CraneModelFails, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_model_calls_total{job="crane",model="bad",outcome="broken"}'
        values: "0+5x40"
      - series: 'crane_model_calls_total{job="crane",model="bad",outcome="success"}'
        values: "0+5x40"
      - series: 'crane_model_calls_total{job="crane",model="good",outcome="broken"}'
        values: "0+1x40"
      - series: 'crane_model_calls_total{job="crane",model="good",outcome="success"}'
        values: "0+9x40"
    alert_rule_test:
      - alertname: CraneModelFails
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, model: bad, severity: warning }
            exp_annotations:
              summary: "requests to the model bad fail"
              description: "More than one request in five fails."
              command: "crane runs list --status failed"
              runbook_url: "docs/alerts.md#cranemodelfails"

  - name: CraneModelIsOutOfMoney, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_model_calls_total{job="crane",model="bad",outcome="out_of_money"}'
        values: "0x27 1x12"
      - series: 'crane_model_calls_total{job="crane",model="good",outcome="out_of_money"}'
        values: "0x5 1x34"
    alert_rule_test:
      - alertname: CraneModelIsOutOfMoney
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, model: bad, severity: critical }
            exp_annotations:
              summary: "the account of the model bad is empty"
              description: "The provider refuses requests until somebody pays."
              command: "crane runs list --status failed"
              runbook_url: "docs/alerts.md#cranemodelisoutofmoney"

  - name: CraneModelIsRateLimited, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_model_calls_total{job="crane",model="bad",outcome="limited"}'
        values: "0+5x40"
      - series: 'crane_model_calls_total{job="crane",model="good",outcome="limited"}'
        values: "0x25 50x14"
    alert_rule_test:
      - alertname: CraneModelIsRateLimited
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, model: bad, severity: warning }
            exp_annotations:
              summary: "the provider limits requests to the model bad"
              description: "Steps wait for the provider, and runs are slow."
              command: "crane top"
              runbook_url: "docs/alerts.md#cranemodelisratelimited"

  - name: CraneSpendsQuickly, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_model_cost_usd_total{job="crane",instance="a"}'
        values: "0+0.5x40"
      - series: 'crane_model_cost_usd_total{job="crane",instance="b"}'
        values: "0+0.5x40"
      - series: 'crane_model_cost_usd_total{job="restarted"}'
        values: "100+0.5x22 0+0.5x17"
    alert_rule_test:
      - alertname: CraneSpendsQuickly
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "the models of crane cost more than expected"
              description: "An agent may be in a loop, or a client starts too many runs."
              command: "crane runs list --status running"
              runbook_url: "docs/alerts.md#cranespendsquickly"

  - name: CraneBudgetsAreExhausted, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_budget_exhausted_total{job="crane",kind="usd"}'
        values: "0+1x40"
      - series: 'crane_budget_exhausted_total{job="crane",kind="time"}'
        values: "0x25 2x14"
    alert_rule_test:
      - alertname: CraneBudgetsAreExhausted
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, kind: usd, severity: warning }
            exp_annotations:
              summary: "runs keep reaching their budgets (usd)"
              description: "They fail, finish early, or wait for a person."
              command: "crane runs list --status failed,waiting"
              runbook_url: "docs/alerts.md#cranebudgetsareexhausted"

  - name: CraneWorkersAreBehind, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_tasks_oldest_seconds{job="crane",tool="bad"}'
        values: "0+60x40"
      - series: 'crane_worker_slots{job="crane",tool="bad"}'
        values: "4x40"
      - series: 'crane_tasks_oldest_seconds{job="crane",tool="unserved"}'
        values: "0+60x40"
      - series: 'crane_worker_slots{job="crane",tool="unserved"}'
        values: "0x40"
    alert_rule_test:
      - alertname: CraneWorkersAreBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, tool: bad, severity: warning }
            exp_annotations:
              summary: "tasks of bad wait for more than 5 minutes"
              description: "The tool has workers, but they do not keep up."
              command: "crane workers"
              runbook_url: "docs/alerts.md#craneworkersarebehind"

  - name: CraneUndosHaveFailed, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_undos_failed_total{job="crane",instance="a"}'
        values: "0x10 1x30"
      - series: 'crane_undos_failed_total{job="crane",instance="b"}'
        values: "3x40"
    alert_rule_test:
      - alertname: CraneUndosHaveFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, instance: a, severity: warning }
            exp_annotations:
              summary: "undos have failed on a"
              description: "Steps of failed or cancelled runs were not taken back."
              command: "journalctl --unit crane --grep :undo"
              runbook_url: "docs/alerts.md#craneundoshavefailed"

  - name: CraneNobodyAnswers, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_wait_oldest_seconds{job="crane",kind="approval"}'
        values: "86400+60x40"
      - series: 'crane_wait_oldest_seconds{job="crane",kind="signal"}'
        values: "86400+60x40"
      - series: 'crane_wait_oldest_seconds{job="crane",kind="ask"}'
        values: "0+60x40"
    alert_rule_test:
      - alertname: CraneNobodyAnswers
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, kind: approval, severity: warning }
            exp_annotations:
              summary: "a run has waited for a person for over a day (approval)"
              description: "The question may not have reached anybody."
              command: "crane waits"
              runbook_url: "docs/alerts.md#cranenobodyanswers"

  - name: CraneSpansAreDropped, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_spans_total{job="crane",instance="a",outcome="dropped"}'
        values: "0+9x40"
      - series: 'crane_spans_total{job="crane",instance="b",outcome="sent"}'
        values: "0+9x40"
    alert_rule_test:
      - alertname: CraneSpansAreDropped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, instance: a, severity: warning }
            exp_annotations:
              summary: "traces of a are incomplete"
              description: "The collector is down, too slow, or refuses spans. Runs continue."
              command: "journalctl --unit crane --grep telemetry.otlp"
              runbook_url: "docs/alerts.md#cranespansaredropped"

  - name: CraneTicksAreSkipped, and a case that must not fire
    interval: 1m
    input_series:
      - series: 'crane_schedule_skipped_total{job="crane",reason="overlap"}'
        values: "0x10 1x30"
      - series: 'crane_schedule_skipped_total{job="crane",reason="missed"}'
        values: "3x40"
    alert_rule_test:
      - alertname: CraneTicksAreSkipped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: crane, reason: overlap, severity: warning }
            exp_annotations:
              summary: "schedules skip ticks (overlap)"
              description: "Runs overlap, no node was up, or a stored plan is refused."
              command: "crane schedules"
              runbook_url: "docs/alerts.md#craneticksareskipped"

  - name: an election, a node that is cut off, and then the loss of the majority
    interval: 15s
    input_series:
      - series: 'crane_replication_term{job="crane",instance="a"}'
        values: "3x80"
      - series: 'crane_replication_has_leader{job="crane",instance="a"}'
        values: "1x3 0 1x34 0x20 1x20"
      - series: 'crane_replication_has_leader{job="crane",instance="b"}'
        values: "1x3 0 1x5 0x49 1x20"
      - series: 'crane_store_unavailable_seconds{job="crane",instance="b"}'
        values: "0x3 0.5 0x5 0+15x49 0x20"
    alert_rule_test:
      - { alertname: CraneStoreHasNoLeader, eval_time: 1m, exp_alerts: [] }
      - { alertname: CraneStoreHasNoLeader, eval_time: 6m, exp_alerts: [] }
      - { alertname: CraneStoreHasNoLeader, eval_time: 17m, exp_alerts: [] }
      - alertname: CraneStoreHasNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "the nodes of crane have no leader"
              description: "No majority of the voters is connected. No run makes progress."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranestorehasnoleader"

  - name: a member restarts, and later stays away; a follower has an old view
    interval: 15s
    input_series:
      - series: 'crane_replication_leader{job="crane",instance="a"}'
        values: "1x160"
      - series: 'crane_replication_leader{job="crane",instance="b"}'
        values: "0x160"
      - series: 'crane_replication_members{job="crane",instance="a",state="unreachable"}'
        values: "0x3 1x3 0x31 1x100 0x20"
      - series: 'crane_replication_members{job="crane",instance="a",state="voter"}'
        values: "3x160"
      - series: 'crane_replication_members{job="crane",instance="b",state="unreachable"}'
        values: "1x160"
    alert_rule_test:
      - { alertname: CraneMemberIsUnreachable, eval_time: 105s, exp_alerts: [] }
      - { alertname: CraneMemberIsUnreachable, eval_time: 8m, exp_alerts: [] }
      - { alertname: CraneMemberIsUnreachable, eval_time: 38m, exp_alerts: [] }
      - { alertname: CraneHasOnlyTwoVoters, eval_time: 30m, exp_alerts: [] }
      - alertname: CraneMemberIsUnreachable
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "the leader of crane cannot reach 1 of its members"
              description: "One more failure may stop the cluster."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranememberisunreachable"

  - name: one member catches up, and another does not
    interval: 15s
    input_series:
      - series: 'crane_replication_lag_entries{job="crane",instance="a",member="b"}'
        values: "50000x20 12x60"
      - series: 'crane_replication_lag_entries{job="crane",instance="a",member="c"}'
        values: "20000x60 0x20"
    alert_rule_test:
      - { alertname: CraneMemberLags, eval_time: 4m, exp_alerts: [] }
      - { alertname: CraneMemberLags, eval_time: 17m, exp_alerts: [] }
      - alertname: CraneMemberLags
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: crane, member: c, severity: warning }
            exp_annotations:
              summary: "c is 20000 entries behind the leader"
              description: "The member is down, slow, or still copies the store."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranememberlags"

  - name: two voters until a third one joins
    interval: 15s
    input_series:
      - series: 'crane_replication_leader{job="crane",instance="a"}'
        values: "1x120"
      - series: 'crane_replication_members{job="crane",instance="a",state="voter"}'
        values: "2x80 3x40"
      - series: 'crane_replication_members{job="crane",instance="a",state="unreachable"}'
        values: "0x120"
    alert_rule_test:
      - { alertname: CraneHasOnlyTwoVoters, eval_time: 5m, exp_alerts: [] }
      - { alertname: CraneHasOnlyTwoVoters, eval_time: 25m, exp_alerts: [] }
      - alertname: CraneHasOnlyTwoVoters
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "crane has only two voters"
              description: "The cluster stops when either of them fails."
              command: "crane cluster status"
              runbook_url: "docs/alerts.md#cranehasonlytwovoters"

  - name: trial calls do not hide an open breaker; one closes, the other stays half-open
    interval: 30s
    input_series:
      - series: 'crane_tool_breaker_state{instance="a",tool="http"}'
        values: "2x3 1 2x3 1 2x3 1 0x10"
      - series: 'crane_tool_breaker_state{instance="a",tool="model:m"}'
        values: "2x12 1x12"
    alert_rule_test:
      - alertname: CraneToolIsCutOff
        eval_time: 7m
        exp_alerts:
          - exp_labels: { instance: a, tool: http, severity: warning }
            exp_annotations:
              summary: "the breaker of http is open on a"
              description: "Steps wait until the tool works again, and fail if that takes too long."
              command: "crane tools show http --server http://a"
              runbook_url: "docs/alerts.md#cranetooliscutoff"
          - exp_labels: { instance: a, tool: "model:m", severity: warning }
            exp_annotations:
              summary: "the breaker of model:m is open on a"
              description: "Steps wait until the tool works again, and fail if that takes too long."
              command: "crane models --server http://a"
              runbook_url: "docs/alerts.md#cranetooliscutoff"
      - { alertname: CraneToolIsCutOff, eval_time: 9m, exp_alerts: [] }

  - name: calls to other hosts do not hide one that hangs
    interval: 1m
    input_series:
      - series: 'crane_tool_waiting{job="crane",instance="a",tool="http"}'
        values: "4x12 0x3"
      - series: 'crane_tool_oldest_call_seconds{job="crane",instance="a",tool="http"}'
        values: "0+60x12 0x3"
      - series: 'crane_tool_calls_total{job="crane",instance="a",tool="http"}'
        values: "0+600x16"
    alert_rule_test:
      - alertname: CraneToolIsSaturated
        eval_time: 12m
        exp_alerts:
          - exp_labels: { instance: a, tool: http, severity: warning }
            exp_annotations:
              summary: "4 calls wait for http on a"
              description: "All places for calls are taken, and calls end too slowly."
              command: "crane tools show http --server http://a"
              runbook_url: "docs/alerts.md#cranetoolissaturated"
      - { alertname: CraneToolIsSaturated, eval_time: 14m, exp_alerts: [] }

  - name: a tenant waits on one node, until its backlog is gone
    interval: 1m
    input_series:
      - series: 'crane_tenant_oldest_wait_seconds{job="crane",instance="a"}'
        values: "0+60x20 0x5"
      - series: 'crane_tenant_oldest_wait_seconds{job="crane",instance="b"}'
        values: "30x26"
    alert_rule_test:
      - { alertname: CraneTenantWaitsLong, eval_time: 14m, exp_alerts: [] }
      - alertname: CraneTenantWaitsLong
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "a tenant of crane has waited for more than ten minutes"
              description: "It has a backlog of its own or is at a cap, or all places are taken."
              command: "crane tenants list"
              runbook_url: "docs/alerts.md#cranetenantwaitslong"
      - { alertname: CraneTenantWaitsLong, eval_time: 23m, exp_alerts: [] }

  - name: caps have a short takeover, and later no owner
    interval: 30s
    input_series:
      - series: 'crane_caps_without_owner{job="crane",instance="a"}'
        values: "0 1 1 0x5 1x9 0x4"
      - series: 'crane_caps_without_owner{job="crane",instance="b"}'
        values: "0x24"
    alert_rule_test:
      - { alertname: CraneCapsHaveNoOwner, eval_time: 1m, exp_alerts: [] }
      - { alertname: CraneCapsHaveNoOwner, eval_time: 3m, exp_alerts: [] }
      - alertname: CraneCapsHaveNoOwner
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: crane, severity: critical }
            exp_annotations:
              summary: "no node of crane grants the permits of caps"
              description: "Every call that a cap covers is waiting."
              command: "crane caps list"
              runbook_url: "docs/alerts.md#cranecapshavenoowner"
      - { alertname: CraneCapsHaveNoOwner, eval_time: 11m, exp_alerts: [] }

  - name: failed attempts count only when a delivery is overdue or given up
    interval: 1m
    input_series:
      - series: 'crane_delivery_attempts_total{job="crane",instance="a",outcome="failed"}'
        values: "0+1x160"
      - series: 'crane_deliveries_overdue_total{job="crane",instance="a"}'
        values: "0x19 1x140"
      - series: 'crane_deliveries_total{job="crane",instance="a",outcome="failed"}'
        values: "0x99 1x60"
      - series: 'crane_deliveries_total{job="crane",instance="a",outcome="completed"}'
        values: "0+5x160"
    alert_rule_test:
      - { alertname: CraneDeliveriesFail, eval_time: 15m, exp_alerts: [] }
      - alertname: CraneDeliveriesFail
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "notifications of crane do not reach their receiver"
              description: "A delivery has failed three times or more, or has been given up."
              command: "crane subscriptions list"
              runbook_url: "docs/alerts.md#cranedeliveriesfail"
      - { alertname: CraneDeliveriesFail, eval_time: 90m, exp_alerts: [] }
      - alertname: CraneDeliveriesFail
        eval_time: 105m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "notifications of crane do not reach their receiver"
              description: "A delivery has failed three times or more, or has been given up."
              command: "crane subscriptions list"
              runbook_url: "docs/alerts.md#cranedeliveriesfail"

  - name: all nodes report the same paused subscriptions
    interval: 1m
    input_series:
      - series: 'crane_subscriptions{job="crane",instance="a",state="paused"}'
        values: "0x4 2x9 0x3"
      - series: 'crane_subscriptions{job="crane",instance="b",state="paused"}'
        values: "0x4 2x9 0x3"
      - series: 'crane_subscriptions{job="crane",instance="a",state="active"}'
        values: "3x18"
    alert_rule_test:
      - { alertname: CraneSubscriptionIsPaused, eval_time: 8m, exp_alerts: [] }
      - alertname: CraneSubscriptionIsPaused
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: crane, severity: warning }
            exp_annotations:
              summary: "2 subscriptions of crane are paused"
              description: "Their receivers have responded with 410, and get no notifications."
              command: "crane subscriptions list"
              runbook_url: "docs/alerts.md#cranesubscriptionispaused"
      - { alertname: CraneSubscriptionIsPaused, eval_time: 17m, exp_alerts: [] }

  - name: a wrong secret is reported, but no scanner and no single refusal
    interval: 1m
    input_series:
      - series: 'crane_hooks_refused_total{job="crane",instance="a",reason="bad_signature"}'
        values: "0+1x40 40x20"
      - series: 'crane_hooks_refused_total{job="crane",instance="a",reason="unknown_hook"}'
        values: "0+9x60"
      - series: 'crane_hooks_refused_total{job="crane",instance="a",reason="old_timestamp"}'
        values: "0 1x60"
    alert_rule_test:
      - { alertname: CraneHooksAreRefused, eval_time: 10m, exp_alerts: [] }
      - alertname: CraneHooksAreRefused
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: crane, reason: bad_signature, severity: warning }
            exp_annotations:
              summary: "crane keeps refusing webhooks (bad_signature)"
              description: "Events of a sender start no runs, or a stranger forges them."
              command: "journalctl --unit crane --grep hook"
              runbook_url: "docs/alerts.md#cranehooksarerefused"
      - { alertname: CraneHooksAreRefused, eval_time: 60m, exp_alerts: [] }

  - name: one incident, also before the first scrape after a restart, but no old one
    interval: 15s
    input_series:
      - series: 'process_start_time_seconds{job="crane",instance="a"}'
        values: "-9000x80"
      - series: 'process_start_time_seconds{job="crane",instance="restarted"}'
        values: "-9000x3 50x76"
      - series: 'process_start_time_seconds{job="crane",instance="old"}'
        values: "-9000x80"
      - series: 'crane_unknown_outcomes_total{job="crane",instance="a",kind="step"}'
        values: "0x3 1x76"
      - series: 'crane_unknown_outcomes_total{job="crane",instance="restarted",kind="step"}'
        values: "1x80"
      - series: 'crane_unknown_outcomes_total{job="crane",instance="old",kind="step"}'
        values: "1x80"
      - series: 'crane_leases_lost_total{job="crane",instance="a"}'
        values: "0x3 1x76"
      - series: 'crane_leases_lost_total{job="crane",instance="restarted"}'
        values: "1x80"
      - series: 'crane_leases_lost_total{job="crane",instance="old"}'
        values: "1x80"
      - series: 'crane_tasks_total{job="crane",instance="a",tool="pay",outcome="lost"}'
        values: "0x3 1x76"
      - series: 'crane_tasks_total{job="crane",instance="restarted",tool="pay",outcome="lost"}'
        values: "1x80"
      - series: 'crane_tasks_total{job="crane",instance="old",tool="pay",outcome="lost"}'
        values: "1x80"
      - series: 'crane_actor_failures_total{job="crane",instance="a",kind="task"}'
        values: "0x3 1x76"
      - series: 'crane_actor_failures_total{job="crane",instance="restarted",kind="task"}'
        values: "1x80"
      - series: 'crane_actor_failures_total{job="crane",instance="old",kind="task"}'
        values: "1x80"
    alert_rule_test:
      - { alertname: CraneOutcomeIsUnknown, eval_time: 30s, exp_alerts: [] }
      - { alertname: CraneOutcomeIsUnknown, eval_time: 17m, exp_alerts: [] }
      - { alertname: CraneLeaseWasLost, eval_time: 30s, exp_alerts: [] }
      - { alertname: CraneLeaseWasLost, eval_time: 17m, exp_alerts: [] }
      - { alertname: CraneTasksAreLost, eval_time: 30s, exp_alerts: [] }
      - { alertname: CraneTasksAreLost, eval_time: 17m, exp_alerts: [] }
      - { alertname: CraneActorsFail, eval_time: 30s, exp_alerts: [] }
      - { alertname: CraneActorsFail, eval_time: 17m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CraneOutcomeIsUnknown",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="restarted"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertname="CraneLeaseWasLost",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="restarted"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertname="CraneTasksAreLost",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="restarted"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertname="CraneActorsFail",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="restarted"}', value: 1 }

  - name: a new tool loses its first task, and tasks are given again once or for minutes
    interval: 15s
    input_series:
      - series: 'up{job="crane",instance="a"}'
        values: "1x50"
      - series: 'crane_tasks_total{job="crane",instance="a",tool="new",outcome="lost"}'
        values: "_x24 1x26"
      - series: 'crane_tasks_total{job="crane",instance="a",tool="once",outcome="given_again"}'
        values: "0 1x49"
      - series: 'crane_tasks_total{job="crane",instance="a",tool="often",outcome="given_again"}'
        values: "0+4x20 80x29"
    alert_rule_test:
      - { alertname: CraneTasksAreLost, eval_time: 12m, exp_alerts: [] }
      - { alertname: CraneTasksAreGivenAgain, eval_time: 1m, exp_alerts: [] }
      - { alertname: CraneTasksAreGivenAgain, eval_time: 8m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (tool) (ALERTS{alertname="CraneTasksAreLost",alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{tool="new"}', value: 1 }
      - expr: count by (tool) (ALERTS{alertname="CraneTasksAreGivenAgain",alertstate="firing"})
        eval_time: 150s
        exp_samples:
          - { labels: '{tool="often"}', value: 1 }

  - name: a slow probe during a takeover, and then an outage of the store
    interval: 15s
    input_series:
      - series: 'crane_store_unavailable_seconds{job="crane",instance="a"}'
        values: "0 0.5 0 0.5 15 0"
      - series: 'crane_shards_owned{job="crane",instance="a"}'
        values: "256 256 512 0 0 512"
      - series: 'crane_shards_unowned_seconds{job="crane",instance="a"}'
        values: "0 4 0 1 16 0"
    alert_rule_test:
      - { alertname: CraneStoreIsUnavailable, eval_time: 15s, exp_alerts: [] }
      - { alertname: CraneStoreIsUnavailable, eval_time: 75s, exp_alerts: [] }
      - { alertname: CraneShardsAreUnowned, eval_time: 15s, exp_alerts: [] }
      - { alertname: CraneShardsAreUnowned, eval_time: 75s, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CraneStoreIsUnavailable",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{job="crane"}', value: 1 }
      - expr: count by (job) (ALERTS{alertname="CraneShardsAreUnowned",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{job="crane"}', value: 1 }

  - name: a dead node is no partition, and a partition leaves no shard unowned
    interval: 15s
    input_series:
      - series: 'crane_cluster_link_down_seconds{job="crane",instance="a",link="a/c"}'
        values: "0+15x5"
      - series: 'crane_cluster_link_down_seconds{job="crane",instance="b",link="b/c"}'
        values: "0+15x5"
      - series: 'crane_cluster_link_down_seconds{job="crane",instance="a",link="a/b"}'
        values: "0x3 9 0"
      - series: 'crane_cluster_link_down_seconds{job="crane",instance="b",link="a/b"}'
        values: "0x3 9 0"
      - series: 'crane_shards_owned{job="crane",instance="a"}'
        values: "256x5"
      - series: 'crane_shards_owned{job="crane",instance="b"}'
        values: "256x5"
      - series: 'crane_shards_unowned_seconds{job="crane",instance="a"}'
        values: "0x3 12 0"
    alert_rule_test:
      - { alertname: CraneNetworkIsPartitioned, eval_time: 45s, exp_alerts: [] }
      - { alertname: CraneNetworkIsPartitioned, eval_time: 75s, exp_alerts: [] }
      - { alertname: CraneShardsAreUnowned, eval_time: 1m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (link) (ALERTS{alertname="CraneNetworkIsPartitioned",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{link="a/b"}', value: 1 }

  - name: a call in doubt, until somebody answers for it
    interval: 15s
    input_series:
      - series: 'crane_waits{job="crane",instance="a",kind="outcome"}'
        values: "0 1x10 0x10"
      - series: 'crane_waits{job="crane",instance="a",kind="approval"}'
        values: "1x22"
    alert_rule_test:
      - { alertname: CraneOutcomeQuestions, eval_time: 4m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CraneOutcomeQuestions",alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{job="crane"}', value: 1 }

  - name: one alert for a rewind on all nodes, until it is cleared
    interval: 15s
    input_series:
      - series: 'crane_store_rewound{job="crane",instance="a",extent="certain"}'
        values: "1x10 0x10"
      - series: 'crane_store_rewound{job="crane",instance="b",extent="certain"}'
        values: "1x11 0x9"
      - series: 'crane_store_rewound{job="crane",instance="a",extent="possible"}'
        values: "0x21"
    alert_rule_test:
      - { alertname: CraneStoreIsRewound, eval_time: 4m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (extent) (ALERTS{alertname="CraneStoreIsRewound",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{extent="certain"}', value: 1 }

  - name: one held run, a clock that is behind, and the loss of the synchronous standby
    interval: 15s
    input_series:
      - series: 'crane_waits{job="crane",instance="a",kind="diverged"}'
        values: "0 1x10 0x10"
      - series: 'crane_clock_offset_seconds{job="crane",instance="a"}'
        values: "-7200x12 0x10"
      - series: 'crane_clock_offset_seconds{job="crane",instance="b"}'
        values: "0.3x22"
      - series: 'crane_store_standbys{job="crane",instance="a",mode="asynchronous"}'
        values: "1x50"
      - series: 'crane_store_standbys{job="crane",instance="a",mode="synchronous"}'
        values: "1x24 0x25"
    alert_rule_test:
      - { alertname: CraneRunIsHeld, eval_time: 4m, exp_alerts: [] }
      - { alertname: CraneClockIsWrong, eval_time: 4m, exp_alerts: [] }
      - { alertname: CraneStandbyIsAsynchronous, eval_time: 6m, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="CraneRunIsHeld",alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{job="crane"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertname="CraneClockIsWrong",alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
      - expr: count by (job) (ALERTS{alertname="CraneStandbyIsAsynchronous",alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{job="crane"}', value: 1 }
