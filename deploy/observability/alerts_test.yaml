# promtool test rules alerts_test.yaml
#
# Each alert fires when it should, and is silent before, after or beside that. `go test -tags observability ./internal/telemetry` also
# runs whole clusters that start, are updated, stop and crash.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - name: all nodes vanish after 2 minutes; the alert ends after an hour, or when a node is back
    interval: 15s
    input_series:
      - {series: 'holdfast_ready{job="bank", instance="a"}', values: '1x7 stale'}
      - {series: 'holdfast_ready{job="bank", instance="b"}', values: '1x7 stale'}
      - {series: 'holdfast_draining{job="bank", instance="a"}', values: '0x7 stale'}
      - {series: 'holdfast_draining{job="bank", instance="b"}', values: '0x7 stale'}
      - {series: 'holdfast_ready{job="shop", instance="a"}', values: '1x7 stale _x20 1x400'}
      - {series: 'holdfast_draining{job="shop", instance="a"}', values: '0x7 stale _x20 0x400'}
      - {series: 'holdfast_ready{job="stopped", instance="a"}', values: '1x6 0 stale'}
      - {series: 'holdfast_draining{job="stopped", instance="a"}', values: '0x6 1 stale'}
    alert_rule_test:
      - {alertname: HoldfastClusterGone, eval_time: 2m, exp_alerts: []}
      - alertname: HoldfastClusterGone
        eval_time: 3m
        exp_alerts:
          - &bankGone
            exp_labels: {job: bank, severity: page}
            exp_annotations:
              summary: all nodes of bank are gone
              description: They exited without a graceful shutdown, or are unreachable. This alert resolves when a node is back, or an hour after the last one was seen.
          - exp_labels: {job: shop, severity: page}
            exp_annotations:
              summary: all nodes of shop are gone
              description: They exited without a graceful shutdown, or are unreachable. This alert resolves when a node is back, or an hour after the last one was seen.
      - alertname: HoldfastClusterGone
        eval_time: 8m
        exp_alerts: [*bankGone]
      - alertname: HoldfastClusterGone
        eval_time: 1h
        exp_alerts: [*bankGone]
      - {alertname: HoldfastClusterGone, eval_time: 75m, exp_alerts: []}

  - name: problems of each level, told by one node or more, and over
    interval: 15s
    input_series:
      - {series: 'holdfast_problem{job="bank", instance="a", kind="store-away", level="outage"}', values: '0x7 1x10 0x80'}
      - {series: 'holdfast_problem{job="bank", instance="b", kind="store-away", level="outage"}', values: '0x7 1x10 0x80'}
      - {series: 'holdfast_problem{job="bank", instance="a", kind="view-failing", level="partial"}', values: '0x7 1x30 0x60'}
      - {series: 'holdfast_problem{job="bank", instance="a", kind="node-gone", level="risk"}', values: '0x7 1x80'}
    alert_rule_test:
      - {alertname: HoldfastOutage, eval_time: 2m30s, exp_alerts: []}
      - alertname: HoldfastOutage
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: bank, kind: store-away, severity: page}
            exp_annotations:
              summary: "bank: store-away"
              description: Calls are failing or waiting. "holdfast status" shows the cause and the remedy.
      - {alertname: HoldfastOutage, eval_time: 6m, exp_alerts: []}
      - alertname: HoldfastPartlyDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: bank, kind: view-failing, severity: page}
            exp_annotations:
              summary: "bank: view-failing"
              description: Some calls are failing or waiting. "holdfast status" shows the cause and the remedy.
      - {alertname: HoldfastPartlyDown, eval_time: 12m, exp_alerts: []}
      - {alertname: HoldfastAtRisk, eval_time: 8m, exp_alerts: []}
      - alertname: HoldfastAtRisk
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: bank, kind: node-gone, severity: ticket}
            exp_annotations:
              summary: "bank: node-gone"
              description: No caller is affected yet. "holdfast status" shows the remedy.

  - name: the leader is lost after 2 minutes, and nobody leads for 3
    interval: 15s
    input_series:
      - {series: 'holdfast_leader{job="bank", instance="a"}', values: '1x7 0x40'}
      - {series: 'holdfast_leader{job="bank", instance="b"}', values: '0x19 1x28'}
    alert_rule_test:
      - {alertname: HoldfastNoLeader, eval_time: 2m30s, exp_alerts: []}
      - alertname: HoldfastNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: bank, severity: page}
            exp_annotations:
              summary: no node leads bank
              description: Shards are not moved or assigned. Check /cluster/members on any node, and search the logs for "roll call".
      - {alertname: HoldfastNoLeader, eval_time: 6m, exp_alerts: []}

  - name: one node stays in an older generation; a node that starts is in none
    interval: 15s
    input_series:
      - {series: 'holdfast_generation{job="bank", instance="a"}', values: '3x7 4x40'}
      - {series: 'holdfast_generation{job="bank", instance="b"}', values: '3x47'}
      - {series: 'holdfast_generation{job="shop", instance="a"}', values: '3x47'}
      - {series: 'holdfast_generation{job="shop", instance="b"}', values: '0x20 3x27'}
    alert_rule_test:
      - {alertname: HoldfastTwoGenerations, eval_time: 3m, exp_alerts: []}
      - alertname: HoldfastTwoGenerations
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: bank, severity: page}
            exp_annotations:
              summary: nodes of bank are in different generations
              description: The store fences the older one, and its nodes serve no calls. They should stop with exit code 17.

  - name: a is cut off, b renews late, c drains, d starts
    interval: 15s
    input_series:
      - {series: 'holdfast_session_margin_seconds{job="bank", instance="a"}', values: '2.7x7 -1x40'}
      - {series: 'holdfast_session_margin_seconds{job="bank", instance="b"}', values: '2.7x7 0.3x40'}
      - {series: 'holdfast_session_margin_seconds{job="bank", instance="c"}', values: '2.7x7 -60x40'}
      - {series: 'holdfast_session_margin_seconds{job="bank", instance="d"}', values: '-60x47'}
      - {series: 'holdfast_draining{job="bank", instance="a"}', values: '0x47'}
      - {series: 'holdfast_draining{job="bank", instance="b"}', values: '0x47'}
      - {series: 'holdfast_draining{job="bank", instance="c"}', values: '0x7 1x40'}
      - {series: 'holdfast_draining{job="bank", instance="d"}', values: '0x47'}
      - {series: 'holdfast_generation{job="bank", instance="a"}', values: '3x47'}
      - {series: 'holdfast_generation{job="bank", instance="b"}', values: '3x47'}
      - {series: 'holdfast_generation{job="bank", instance="c"}', values: '3x47'}
      - {series: 'holdfast_generation{job="bank", instance="d"}', values: '0x47'}
    alert_rule_test:
      - {alertname: HoldfastNoSession, eval_time: 2m, exp_alerts: []}
      - alertname: HoldfastNoSession
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: bank, instance: a, severity: page}
            exp_annotations:
              summary: a may not execute entities
              description: It cannot reach the leader, or there is none.
      - {alertname: HoldfastSessionMarginLow, eval_time: 3m, exp_alerts: []}
      - alertname: HoldfastSessionMarginLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: bank, instance: a, severity: ticket}
            exp_annotations:
              summary: a renews its session late
              description: The node has too little CPU, or a slow connection to the leader. Any further delay will make its shards move.
          - exp_labels: {job: bank, instance: b, severity: ticket}
            exp_annotations:
              summary: b renews its session late
              description: The node has too little CPU, or a slow connection to the leader. Any further delay will make its shards move.

  - name: of the nodes behind one collector, a drains, b is drained by an operator, and c is not ready
    interval: 15s
    input_series:
      - {series: 'holdfast_ready{job="bank", instance="127.0.0.1:9002", task="a"}', values: '0x40'}
      - {series: 'holdfast_ready{job="bank", instance="127.0.0.1:9002", task="b"}', values: '0x40'}
      - {series: 'holdfast_ready{job="bank", instance="127.0.0.1:9002", task="c"}', values: '1x7 0x32'}
      - {series: 'holdfast_draining{job="bank", instance="127.0.0.1:9002", task="a"}', values: '1x40'}
      - {series: 'holdfast_draining{job="bank", instance="127.0.0.1:9002", task="b"}', values: '0x40'}
      - {series: 'holdfast_draining{job="bank", instance="127.0.0.1:9002", task="c"}', values: '0x40'}
      - {series: 'holdfast_drained{job="bank", instance="127.0.0.1:9002", task="a"}', values: '0x40'}
      - {series: 'holdfast_drained{job="bank", instance="127.0.0.1:9002", task="b"}', values: '1x40'}
      - {series: 'holdfast_drained{job="bank", instance="127.0.0.1:9002", task="c"}', values: '0x40'}
    alert_rule_test:
      - {alertname: HoldfastNotReady, eval_time: 3m, exp_alerts: []}
      - alertname: HoldfastNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: bank, instance: "127.0.0.1:9002", task: c, severity: ticket}
            exp_annotations:
              summary: "127.0.0.1:9002 is not ready"
              description: The node's /ready endpoint shows the reason.

  - name: entities hang for a while
    interval: 15s
    input_series:
      - {series: 'holdfast_entities_stuck{job="bank", instance="a", holdfast_entity_type="account", holdfast_method="deposit"}', values: '_x8 2x12 stale'}
      - {series: 'holdfast_entities_stuck{job="bank", instance="a", holdfast_entity_type="account", holdfast_method="close"}', values: '_x8 1x12 stale'}
    alert_rule_test:
      - {alertname: HoldfastEntityStuck, eval_time: 2m30s, exp_alerts: []}
      - alertname: HoldfastEntityStuck
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bank, instance: a, holdfast_entity_type: account}
            exp_annotations:
              summary: "3 account entities are stuck on a"
              description: "'holdfast stuck' on that node lists them and their methods, and 'holdfast free' frees one."
      - {alertname: HoldfastEntityStuck, eval_time: 6m, exp_alerts: []}

  - name: a view that stays behind is a ticket, a short delay is none
    interval: 15s
    input_series:
      - {series: 'holdfast_view_lag_seconds{job="bank", instance="a", holdfast_view="statements", holdfast_view_version="2"}', values: '90x40'}
      - {series: 'holdfast_view_lag_seconds{job="bank", instance="b", holdfast_view="statements", holdfast_view_version="2"}', values: '0x40'}
      - {series: 'holdfast_view_lag_seconds{job="bank", instance="a", holdfast_view="search", holdfast_view_version="1"}', values: '0x8 90x3 0x28'}
    alert_rule_test:
      - {alertname: HoldfastViewBehind, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastViewBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bank, holdfast_view: statements, holdfast_view_version: "2"}
            exp_annotations:
              summary: "the view statements/v2 is 1m 30s behind"
              description: "'holdfast views list' shows whether it is stuck at an event or too slow."

  - name: a blocked workflow is a ticket, one that waits is none
    interval: 15s
    input_series:
      - {series: 'holdfast_workflows{job="bank", instance="a", holdfast_entity_type="transfer", holdfast_workflow_stage="blocked"}', values: '1x40'}
      - {series: 'holdfast_workflows{job="bank", instance="b", holdfast_entity_type="transfer", holdfast_workflow_stage="blocked"}', values: '2x40'}
      - {series: 'holdfast_workflows{job="bank", instance="a", holdfast_entity_type="booking", holdfast_workflow_stage="waiting"}', values: '9x40'}
    alert_rule_test:
      - {alertname: HoldfastWorkflowBlocked, eval_time: 4m, exp_alerts: []}
      - alertname: HoldfastWorkflowBlocked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bank, holdfast_entity_type: transfer}
            exp_annotations:
              summary: "3 transfer workflows are blocked"
              description: "'holdfast workflows list --stage blocked' shows the reasons. They need 'holdfast workflows retry' or code that matches their history."

  - name: a tenth of the asks fails in one burst, whose series begins with it; refusals by the domain do not count
    interval: 15s
    input_series:
      - {series: 'holdfast_asks_total{job="bank", instance="a", holdfast_entity_type="account", holdfast_outcome="ok"}', values: '0+900x60'}
      - {series: 'holdfast_asks_total{job="bank", instance="a", holdfast_entity_type="account", holdfast_outcome="timeout"}', values: '_x8 2000x52'}
      - {series: 'holdfast_asks_total{job="bank", instance="a", holdfast_entity_type="cart", holdfast_outcome="ok"}', values: '0+900x60'}
      - {series: 'holdfast_asks_total{job="bank", instance="a", holdfast_entity_type="cart", holdfast_outcome="rejected"}', values: '0+900x60'}
      - {series: 'holdfast_asks_total{job="bank", instance="a", holdfast_entity_type="cart", holdfast_outcome="malformed"}', values: '0+900x60'}
    alert_rule_test:
      - {alertname: HoldfastAsksFail, eval_time: 3m, exp_alerts: []}
      - alertname: HoldfastAsksFail
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: account, severity: page}
            exp_annotations:
              summary: 10% of the asks of account fail
              description: The outcome label shows the kind of failure. Rejections and invalid calls are not counted.
      - {alertname: HoldfastAsksFail, eval_time: 10m, exp_alerts: []}

  - name: two of a hundred asks of accounts are slow
    interval: 15s
    input_series:
      - {series: 'holdfast_ask_duration_seconds_bucket{job="bank", instance="a", holdfast_entity_type="account", le="0.5"}', values: '0+98x60'}
      - {series: 'holdfast_ask_duration_seconds_bucket{job="bank", instance="a", holdfast_entity_type="account", le="1"}', values: '0+100x60'}
      - {series: 'holdfast_ask_duration_seconds_bucket{job="bank", instance="a", holdfast_entity_type="account", le="+Inf"}', values: '0+100x60'}
      - {series: 'holdfast_ask_duration_seconds_bucket{job="bank", instance="a", holdfast_entity_type="cart", le="0.5"}', values: '0+100x60'}
      - {series: 'holdfast_ask_duration_seconds_bucket{job="bank", instance="a", holdfast_entity_type="cart", le="+Inf"}', values: '0+100x60'}
    alert_rule_test:
      - {alertname: HoldfastAsksSlow, eval_time: 5m, exp_alerts: []}
      - alertname: HoldfastAsksSlow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: account, severity: ticket}
            exp_annotations:
              summary: the 99th percentile latency of asks to account is above 500 ms

  - name: calls wait on one node, and for a moment on another; three nodes behind one collector are not one
    interval: 15s
    input_series:
      - {series: 'holdfast_calls_buffered{job="bank", instance="a", holdfast_entity_type="account"}', values: '0x7 700x40'}
      - {series: 'holdfast_calls_buffered{job="bank", instance="a", holdfast_entity_type="cart"}', values: '0x7 700x40'}
      - {series: 'holdfast_calls_buffered{job="bank", instance="b", holdfast_entity_type="account"}', values: '0x7 5000 0x39'}
      - {series: 'holdfast_calls_buffered{job="shop", instance="x", task="a", holdfast_entity_type="cart"}', values: '700x47'}
      - {series: 'holdfast_calls_buffered{job="shop", instance="x", task="b", holdfast_entity_type="cart"}', values: '700x47'}
    alert_rule_test:
      - {alertname: HoldfastCallsWait, eval_time: 2m15s, exp_alerts: []}
      - alertname: HoldfastCallsWait
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: bank, instance: a, severity: page}
            exp_annotations:
              summary: "1400 calls wait on a for shards without an owner"
              description: A move takes milliseconds. The node's /cluster/shards shows the state of each shard.

  - name: calls are turned away all the time on a, and once on b
    interval: 15s
    input_series:
      - {series: 'holdfast_calls_overloaded_total{job="bank", instance="a", holdfast_entity_type="account"}', values: '0+5x60'}
      - {series: 'holdfast_calls_overloaded_total{job="bank", instance="b", holdfast_entity_type="account"}', values: '0x10 50x50'}
    alert_rule_test:
      - {alertname: HoldfastOverloaded, eval_time: 4m, exp_alerts: []}
      - alertname: HoldfastOverloaded
        eval_time: 7m30s
        exp_alerts:
          - exp_labels: {job: bank, instance: a, holdfast_entity_type: account, severity: ticket}
            exp_annotations:
              summary: calls of account are being rejected on a
              description: A mailbox or a buffer is full. Look for a hot entity (holdfast_mailbox_longest).

  - name: one entity is hot
    interval: 15s
    input_series:
      - {series: 'holdfast_mailbox_longest{job="bank", instance="a", holdfast_entity_type="account"}', values: '10x7 900x12 10x20'}
    alert_rule_test:
      - {alertname: HoldfastHotEntity, eval_time: 2m30s, exp_alerts: []}
      - alertname: HoldfastHotEntity
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: bank, instance: a, holdfast_entity_type: account, severity: ticket}
            exp_annotations:
              summary: "900 calls wait for one entity of account on a"
      - {alertname: HoldfastHotEntity, eval_time: 6m, exp_alerts: []}

  - name: a node cuts handoffs and loses tells just before it ends, and a counter begins with its first value
    interval: 15s
    input_series:
      - {series: 'holdfast_handoffs_total{job="bank", instance="a", holdfast_entity_type="account", holdfast_outcome="cut"}', values: '0x7 3 stale'}
      - {series: 'holdfast_handoffs_total{job="bank", instance="a", holdfast_entity_type="account", holdfast_outcome="drained"}', values: '0x7 40 stale'}
      - {series: 'holdfast_handoffs_total{job="bank", instance="b", holdfast_entity_type="cart", holdfast_outcome="abandoned"}', values: '_x8 1 stale'}
      - {series: 'holdfast_handoffs_total{job="bank", instance="b", holdfast_entity_type="room", holdfast_outcome="drained"}', values: '0x7 40 stale'}
      - {series: 'holdfast_tells_lost_total{job="bank", instance="a", holdfast_entity_type="account"}', values: '0x7 3 stale'}
      - {series: 'holdfast_tells_lost_total{job="bank", instance="b", holdfast_entity_type="cart"}', values: '_x8 1 stale'}
      - {series: 'holdfast_tells_lost_total{job="bank", instance="b", holdfast_entity_type="room"}', values: '0x7 0 stale'}
    alert_rule_test:
      - {alertname: HoldfastForcedHandoffs, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastForcedHandoffs
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: account, severity: ticket}
            exp_annotations:
              summary: shards of account moved before their entities had processed all queued calls
              description: Calls failed with "lost" or were resent. Raise Handoff.Drain, or find the slow call.
          - exp_labels: {job: bank, holdfast_entity_type: cart, severity: ticket}
            exp_annotations:
              summary: shards of cart moved before their entities had processed all queued calls
              description: Calls failed with "lost" or were resent. Raise Handoff.Drain, or find the slow call.
      - {alertname: HoldfastForcedHandoffs, eval_time: 13m, exp_alerts: []}
      - {alertname: HoldfastTellsLost, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastTellsLost
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: account, severity: ticket}
            exp_annotations: {summary: tells to account were lost}
          - exp_labels: {job: bank, holdfast_entity_type: cart, severity: ticket}
            exp_annotations: {summary: tells to cart were lost}
      - {alertname: HoldfastTellsLost, eval_time: 13m, exp_alerts: []}

  - name: the store fails for a minute, and fences once; both series begin with that
    interval: 15s
    input_series:
      - {series: 'holdfast_journal_operation_duration_seconds_count{job="bank", instance="a", db_operation_name="append", holdfast_outcome="ok"}', values: '0+100x80'}
      - {series: 'holdfast_journal_operation_duration_seconds_count{job="bank", instance="a", db_operation_name="append", holdfast_outcome="unavailable"}', values: '_x8 500x72'}
      - {series: 'holdfast_journal_operation_duration_seconds_count{job="bank", instance="a", db_operation_name="append", holdfast_outcome="fenced"}', values: '_x8 37x72'}
      - {series: 'holdfast_journal_operation_duration_seconds_count{job="bank", instance="b", db_operation_name="append", holdfast_outcome="ok"}', values: '0+100x80'}
    alert_rule_test:
      - {alertname: HoldfastJournalFails, eval_time: 1m45s, exp_alerts: []}
      - alertname: HoldfastJournalFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: bank, severity: page}
            exp_annotations:
              summary: 11.02% of the journal's operations of bank fail
              description: Nodes stop with exit code 15 when the store has not responded for StoreLostAfter.
      - {alertname: HoldfastJournalFails, eval_time: 8m, exp_alerts: []}
      - {alertname: HoldfastFencedWrites, eval_time: 1m45s, exp_alerts: []}
      - alertname: HoldfastFencedWrites
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: bank, instance: a, severity: ticket}
            exp_annotations:
              summary: the store rejected writes from a for shards that it no longer owns
              description: Nothing is lost. It should happen only after long pauses of a process.
      - {alertname: HoldfastFencedWrites, eval_time: 8m, exp_alerts: []}

  - name: after 45 minutes in which nothing was scraped, old counts are no news
    interval: 1m
    input_series:
      - {series: 'holdfast_tells_lost_total{job="bank", instance="a", holdfast_entity_type="account"}', values: '7x20 _x45 7x30'}
      - {series: 'holdfast_journal_operation_duration_seconds_count{job="bank", instance="a", db_operation_name="append", holdfast_outcome="fenced"}', values: '7x20 _x45 7x30'}
    alert_rule_test:
      - {alertname: HoldfastTellsLost, eval_time: 68m, exp_alerts: []}
      - {alertname: HoldfastFencedWrites, eval_time: 68m, exp_alerts: []}

  - name: two of a hundred appends are slow, and reads do not count
    interval: 15s
    input_series:
      - {series: 'holdfast_journal_operation_duration_seconds_bucket{job="bank", instance="a", db_operation_name="append", holdfast_outcome="ok", le="0.25"}', values: '0+98x60'}
      - {series: 'holdfast_journal_operation_duration_seconds_bucket{job="bank", instance="a", db_operation_name="append", holdfast_outcome="ok", le="0.5"}', values: '0+100x60'}
      - {series: 'holdfast_journal_operation_duration_seconds_bucket{job="bank", instance="a", db_operation_name="append", holdfast_outcome="ok", le="+Inf"}', values: '0+100x60'}
      - {series: 'holdfast_journal_operation_duration_seconds_bucket{job="shop", instance="a", db_operation_name="tail", holdfast_outcome="ok", le="0.25"}', values: '0+10x60'}
      - {series: 'holdfast_journal_operation_duration_seconds_bucket{job="shop", instance="a", db_operation_name="tail", holdfast_outcome="ok", le="+Inf"}', values: '0+100x60'}
    alert_rule_test:
      - {alertname: HoldfastJournalSlow, eval_time: 5m, exp_alerts: []}
      - alertname: HoldfastJournalSlow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: bank, severity: ticket}
            exp_annotations:
              summary: the 99th percentile latency of appends in bank is above 250 ms

  - name: a member stays down
    interval: 15s
    input_series:
      - {series: 'holdfast_members{job="bank", instance="a", holdfast_member_status="down"}', values: '0x7 1x20 0x20'}
      - {series: 'holdfast_members{job="bank", instance="b", holdfast_member_status="down"}', values: '0x7 1x20 0x20'}
    alert_rule_test:
      - {alertname: HoldfastMemberDown, eval_time: 3m, exp_alerts: []}
      - alertname: HoldfastMemberDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: bank, severity: ticket}
            exp_annotations:
              summary: "1 members of bank are down and have not been removed"
      - {alertname: HoldfastMemberDown, eval_time: 8m, exp_alerts: []}

  - name: of the nodes behind one collector, one is behind
    interval: 15s
    input_series:
      - {series: 'holdfast_raft_index{job="bank", instance="x", task="a", holdfast_raft_log="committed"}', values: '5000x40'}
      - {series: 'holdfast_raft_index{job="bank", instance="x", task="a", holdfast_raft_log="applied"}', values: '5000x7 10x12 5000x20'}
      - {series: 'holdfast_raft_index{job="bank", instance="x", task="b", holdfast_raft_log="committed"}', values: '5000x40'}
      - {series: 'holdfast_raft_index{job="bank", instance="x", task="b", holdfast_raft_log="applied"}', values: '5000x40'}
    alert_rule_test:
      - {alertname: HoldfastRaftBehind, eval_time: 2m, exp_alerts: []}
      - alertname: HoldfastRaftBehind
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: bank, instance: x, task: a, severity: ticket}
            exp_annotations:
              summary: "x is 4990 entries behind"
      - {alertname: HoldfastRaftBehind, eval_time: 6m, exp_alerts: []}

  - name: connections break all the time; those of the shop do while its nodes are replaced
    interval: 15s
    input_series:
      - {series: 'holdfast_lane_failures_total{job="bank", instance="a", holdfast_lane_class="data"}', values: '0+3x80'}
      - {series: 'holdfast_lane_failures_total{job="shop", instance="a", holdfast_lane_class="data"}', values: '0+3x60 180x20'}
      - {series: 'holdfast_draining{job="shop", instance="b"}', values: '1x20 stale'}
      - {series: 'holdfast_draining{job="shop", instance="c"}', values: '0x20 1x20 stale'}
      - {series: 'holdfast_draining{job="shop", instance="d"}', values: '0x40 1x20 stale'}
    alert_rule_test:
      - {alertname: HoldfastLanesBreak, eval_time: 4m, exp_alerts: []}
      - alertname: HoldfastLanesBreak
        eval_time: 12m
        exp_alerts:
          - &lanesBreak
            exp_labels: {job: bank, instance: a, severity: ticket}
            exp_annotations:
              summary: connections of a to other nodes keep breaking
      - alertname: HoldfastLanesBreak
        eval_time: 19m
        exp_alerts: [*lanesBreak]

  - name: HoldfastWorkflowFailed fires for one failure, before a node's first scrape or much later
    interval: 1m
    input_series:
      - {series: 'holdfast_workflows_failed_total{job="bank", instance="a", holdfast_entity_type="payout"}', values: '_x2 1x5 0x150'}
      - {series: 'holdfast_workflows_failed_total{job="bank", instance="a", holdfast_entity_type="trip"}', values: '0x79 1x80'}
      - {series: 'holdfast_workflows_ended_total{job="bank", instance="a", holdfast_entity_type="trip", holdfast_workflow_stage="failed"}', values: '0+5x160'}
    alert_rule_test:
      - {alertname: HoldfastWorkflowFailed, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastWorkflowFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: payout, severity: ticket}
            exp_annotations:
              summary: payout workflows have failed unexpectedly
              description: "They are not retried. 'holdfast workflows list --stage failed' shows their errors."
      - alertname: HoldfastWorkflowFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: payout, severity: ticket}
            exp_annotations:
              summary: payout workflows have failed unexpectedly
              description: "They are not retried. 'holdfast workflows list --stage failed' shows their errors."
      - {alertname: HoldfastWorkflowFailed, eval_time: 79m, exp_alerts: []}
      - alertname: HoldfastWorkflowFailed
        eval_time: 80m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: trip, severity: ticket}
            exp_annotations:
              summary: trip workflows have failed unexpectedly
              description: "They are not retried. 'holdfast workflows list --stage failed' shows their errors."
      - {alertname: HoldfastWorkflowFailed, eval_time: 145m, exp_alerts: []}

  - name: HoldfastCompensationFailed fires for one failure, before a node's first scrape or much later
    interval: 1m
    input_series:
      - {series: 'holdfast_workflows_not_undone_total{job="bank", instance="a", holdfast_entity_type="payout"}', values: '_x2 1x5 0x150'}
      - {series: 'holdfast_workflows_not_undone_total{job="bank", instance="a", holdfast_entity_type="trip"}', values: '0x79 1x80'}
      - {series: 'holdfast_workflows_ended_total{job="bank", instance="a", holdfast_entity_type="trip", holdfast_workflow_stage="failed"}', values: '0+5x160'}
    alert_rule_test:
      - {alertname: HoldfastCompensationFailed, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastCompensationFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: payout, severity: ticket}
            exp_annotations:
              summary: compensations of payout workflows have failed
              description: "An effect such as a payment may remain. Search the log for 'compensation of a workflow failed'."
      - alertname: HoldfastCompensationFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: payout, severity: ticket}
            exp_annotations:
              summary: compensations of payout workflows have failed
              description: "An effect such as a payment may remain. Search the log for 'compensation of a workflow failed'."
      - {alertname: HoldfastCompensationFailed, eval_time: 79m, exp_alerts: []}
      - alertname: HoldfastCompensationFailed
        eval_time: 80m
        exp_alerts:
          - exp_labels: {job: bank, holdfast_entity_type: trip, severity: ticket}
            exp_annotations:
              summary: compensations of trip workflows have failed
              description: "An effect such as a payment may remain. Search the log for 'compensation of a workflow failed'."
      - {alertname: HoldfastCompensationFailed, eval_time: 145m, exp_alerts: []}
