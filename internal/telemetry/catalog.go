package telemetry

import (
	"slices"
	"strings"
)

// Kind is the type of a metric.
type Kind string

// Kinds.
const (
	Counter   Kind = "counter"
	Gauge     Kind = "gauge"
	Histogram Kind = "histogram"
)

// Metric describes one of a node's metrics.
type Metric struct {
	// Name follows OpenTelemetry's conventions, for example "holdfast.ask.duration".
	Name string
	Kind Kind
	// Unit is in UCUM notation, for example "s" or "{call}".
	Unit string
	Help string
	// Attributes lists the attributes of the metric's data points.
	Attributes []string
}

// Prometheus returns the metric's name at /metrics.
func (m Metric) Prometheus() string {
	name := strings.ReplaceAll(m.Name, ".", "_")
	if m.Unit == "s" {
		name += "_seconds"
	}
	if m.Unit == "By" {
		name += "_bytes"
	}
	if m.Kind == Counter {
		name += "_total"
	}
	return name
}

// Attributes of the metrics and of the spans.
const (
	attrType         = "holdfast.entity.type"
	attrEntityMethod = "holdfast.method"
	attrOutcome      = "holdfast.outcome"
	attrPhase        = "holdfast.handoff.phase"
	attrResult       = "holdfast.transfer.result"
	attrLossReason   = "holdfast.loss.reason"
	attrStatus       = "holdfast.member.status"
	attrLog          = "holdfast.raft.log"
	attrStage        = "holdfast.workflow.stage"
	attrView         = "holdfast.view"
	attrViewVersion  = "holdfast.view.version"
	attrClass        = "holdfast.lane.class"
	attrOp           = "db.operation.name"
	attrMethod       = "http.request.method"
	attrCode         = "http.response.status_code"
	attrScheme       = "url.scheme"
	attrRoute        = "http.route"
	attrCloseCode    = "holdfast.socket.close_code"
	attrReason       = "holdfast.socket.reason"
	attrKind         = "kind"
	attrLevel        = "level"
)

// Names of the metrics, by where they come from.
const (
	asks, askDuration                = "holdfast.asks", "holdfast.ask.duration"
	buffered, parked                 = "holdfast.calls.buffered", "holdfast.calls.parked"
	refused, resent                  = "holdfast.calls.refused", "holdfast.calls.resent"
	overloaded, dropped              = "holdfast.calls.overloaded", "holdfast.calls.dropped"
	tellsLost                        = "holdfast.tells.lost"
	mailboxQueued, mailboxLongest    = "holdfast.mailbox.queued", "holdfast.mailbox.longest"
	entities, entitiesStarted        = "holdfast.entities", "holdfast.entities.started"
	entitiesPassivated               = "holdfast.entities.passivated"
	entitiesShed, entitiesReloaded   = "holdfast.entities.shed", "holdfast.entities.reloaded"
	entitiesSize                     = "holdfast.entities.size"
	entitiesFailed                   = "holdfast.entities.failed"
	grainErrors                      = "holdfast.grain.errors"
	statesLost                       = "holdfast.entities.states_lost"
	timersCanceled                   = "holdfast.timers.canceled"
	entitiesTransferred              = "holdfast.entities.transferred"
	backgroundFailing                = "holdfast.background.failing"
	effectsMissed                    = "holdfast.effects.missed"
	expiryExpired, expiryPostponed   = "holdfast.expiry.expired", "holdfast.expiry.postponed"
	expiryLag                        = "holdfast.expiry.lag"
	entitiesStuck, stuckLongest      = "holdfast.entities.stuck", "holdfast.entities.stuck.longest"
	shards                           = "holdfast.shards"
	workflowsOpen, workflowsEnded    = "holdfast.workflows", "holdfast.workflows.ended"
	workflowsFailed                  = "holdfast.workflows.failed"
	workflowsNotUndone               = "holdfast.workflows.not_undone"
	workflowsHandedOver              = "holdfast.workflows.handed_over"
	viewLag, viewBuilding            = "holdfast.view.lag", "holdfast.view.building"
	reactionRejections               = "holdfast.reaction.rejections"
	handoffs, handoffDuration        = "holdfast.handoffs", "holdfast.handoff.duration"
	sessionMargin                    = "holdfast.session.margin"
	generation, tableIndex           = "holdfast.generation", "holdfast.table.index"
	members, leader                  = "holdfast.members", "holdfast.leader"
	raftTerm, raftIndex              = "holdfast.raft.term", "holdfast.raft.index"
	raftSilence                      = "holdfast.raft.leader.silence"
	lanes, laneFailures              = "holdfast.lanes", "holdfast.lane.failures"
	laneTellsLost, repliesLost       = "holdfast.lane.tells.lost", "holdfast.lane.replies.lost"
	connectionsRefused               = "holdfast.connections.refused"
	actors, deadLetters              = "holdfast.actors", "holdfast.actor.dead_letters"
	journalDuration                  = "holdfast.journal.operation.duration"
	journalCommits, journalAppends   = "holdfast.journal.commits", "holdfast.journal.appends"
	journalBytes                     = "holdfast.journal.written"
	httpDuration, httpActive         = "http.server.request.duration", "http.server.active_requests"
	httpShed                         = "holdfast.http.shed"
	sockets, nodeReady, nodeDraining = "holdfast.sockets", "holdfast.ready", "holdfast.draining"
	socketMessageDuration            = "holdfast.socket.message.duration"
	socketCloses, socketRejections   = "holdfast.socket.closes", "holdfast.socket.rejections"
	nodeDrained                      = "holdfast.drained"
	problem                          = "holdfast.problem"
)

// Catalog lists every metric of a node, sorted by name. The table in docs/reference/metrics.md is
// generated from it.
func Catalog() []Metric {
	byType := []string{attrType}
	list := []Metric{
		{asks, Counter, "{ask}", "Calls made on this node that wait for a reply, by outcome: ok or the code of the error.", []string{attrType, attrOutcome}},
		{askDuration, Histogram, "s", "Duration of calls made on this node that wait for a reply, including retries, for all outcomes. Above 10,000 calls of a type per second, one in eight is measured and counts as eight.", byType},
		{buffered, Gauge, "{call}", "Calls on this node that wait until their shard has an owner that can run them.", byType},
		{parked, Gauge, "{call}", "Calls from other nodes that wait until this node has the table version they refer to.", byType},
		{refused, Counter, "{call}", "Calls that an owner returned without running them. They are sent again.", byType},
		{resent, Counter, "{call}", "Buffered calls that were sent to another node.", byType},
		{overloaded, Counter, "{call}", "Calls rejected because a mailbox or a buffer was full, or because an entity, the processors, the memory or the store was overloaded.", byType},
		{dropped, Counter, "{call}", "Calls rejected because their shard was moving and the type uses HandoffDrop.", byType},
		{tellsLost, Counter, "{call}", "Calls without a reply (Tell) that were accepted, then lost or rejected.", byType},
		{mailboxQueued, Gauge, "{call}", "Calls that wait or run in all mailboxes of this node's entities.", byType},
		{mailboxLongest, Gauge, "{call}", "Calls in the fullest mailbox of this node. A high value means a hot entity.", byType},
		{entities, Gauge, "{entity}", "Entities in memory.", byType},
		{entitiesStarted, Counter, "{entity}", "Entities loaded into memory.", byType},
		{entitiesPassivated, Counter, "{entity}", "Idle entities dropped from memory.", byType},
		{entitiesShed, Counter, "{entity}", "Entities evicted because the node was short of memory.", byType},
		{entitiesReloaded, Counter, "{entity}", "Estimate of the entities that were needed again within a minute of their eviction for lack of memory.", byType},
		{entitiesSize, Gauge, "By", "Estimated size of the entities in memory.", byType},
		{entitiesFailed, Counter, "{failure}", "Panics of entities, and entities that could not be loaded.", byType},
		{grainErrors, Counter, "{error}", "Errors that Proto.Actor grains have returned, including ordinary rejections.", byType},
		{entitiesTransferred, Counter, "{entity}", "Entity states sent to the next owner (transferred), not sent or not usable (untransferred), or received from the previous owner (adopted).", []string{attrType, attrResult}},
		{statesLost, Counter, "{entity}", "States that in-memory entities have lost. The reasons passivated, moved and shutdown are expected; failed, untransferred, unreadable and revoked are also logged.", []string{attrType, attrLossReason}},
		{timersCanceled, Counter, "{timer}", "Timers that moves have canceled. This includes the timers that OnStart restarts on the next owner.", byType},
		{backgroundFailing, Gauge, "{entity}", "Daemon processes, and entities with reminders, whose latest attempts have failed.", []string{attrType}},
		{effectsMissed, Counter, "{effect}", "Effects of stored commands that were skipped, or whose context was done before their turn in a batch. Each is also logged.", byType},
		{expiryExpired, Counter, "{entity}", "Idle entities and finished workflows whose history this node's sweep has deleted.", byType},
		{expiryPostponed, Gauge, "{entity}", "Entities and workflows that this node's sweep could not check or delete. It tries them again.", byType},
		{expiryLag, Gauge, "s", "Time for which the oldest event that this node's sweep has not passed has been due. Up to 15 minutes is normal for entities, and a day for workflows.", byType},
		{entitiesStuck, Gauge, "{entity}", "Entities whose code has run for longer than StuckAfter. GET /cluster/entities/stuck lists them.", []string{attrType, attrEntityMethod}},
		{stuckLongest, Gauge, "s", "Running time of the entity that has been stuck the longest.", []string{attrType, attrEntityMethod}},
		{shards, Gauge, "{shard}", "Shards that this node owns.", byType},
		{workflowsOpen, Gauge, "{workflow}", "Unfinished workflows on this node, by stage: running, waiting, retrying or blocked. GET /workflows lists them.", []string{attrType, attrStage}},
		{workflowsEnded, Counter, "{workflow}", "Workflows that finished on this node, by stage: done, failed or cancelled.", []string{attrType, attrStage}},
		{workflowsFailed, Counter, "{workflow}", "Workflows that failed unexpectedly on this node. Rejections, cancellations and terminations are not counted.", byType},
		{workflowsNotUndone, Counter, "{step}", "Compensating steps of finished workflows that failed or were rejected, so the original effects may remain.", byType},
		{workflowsHandedOver, Gauge, "{step}", "Steps of workflows that still run on this node although their shard has moved.", byType},
		{viewLag, Gauge, "s", "Age of the oldest event that the slices of a view on this node have not handled. Slices that are being built do not count.", []string{attrView, attrViewVersion}},
		{viewBuilding, Gauge, "{slice}", "Slices of a view on this node that have not caught up yet. A view has 64.", []string{attrView, attrViewVersion}},
		{reactionRejections, Counter, "{event}", "Events for which the function of a reaction returned a rejection on this node. They are not retried.", []string{attrView}},
		{handoffs, Counter, "{shard}", "Shards that left this node: drained, cut (calls were still waiting at the deadline) or abandoned (user code did not return).", []string{attrType, attrOutcome}},
		{handoffDuration, Histogram, "s", "Duration of each phase of a shard's move. The old owner reports barrier (until all nodes have stopped sending calls) and drain (until its entities have stopped). Senders report wait (how long the first call was buffered).", []string{attrType, attrPhase}},
		{sessionMargin, Gauge, "s", "Time left until this node's session expires. If it is negative, the node runs no entities.", nil},
		{generation, Gauge, "", "Generation of the cluster, 0 if the node is not in a cluster.", nil},
		{tableIndex, Gauge, "", "Version of the shard table on this node.", nil},
		{members, Gauge, "{member}", "Members that this node knows, by status.", []string{attrStatus}},
		{leader, Gauge, "", "1 on the node that considers itself the leader.", nil},
		{raftTerm, Gauge, "", "Raft term, 0 on a node that does not vote.", nil},
		{raftIndex, Gauge, "", "Index of the last, committed and applied entry of the Raft log.", []string{attrLog}},
		{raftSilence, Gauge, "s", "Time since a Raft follower last heard from the leader.", nil},
		{lanes, Gauge, "{lane}", "Open connections (lanes) to other nodes, by class.", []string{attrClass}},
		{laneFailures, Counter, "{failure}", "Connections to other nodes that broke.", []string{attrClass}},
		{laneTellsLost, Counter, "{message}", "Calls without a reply (Tell) that were lost with a broken connection.", []string{attrClass}},
		{repliesLost, Counter, "{message}", "Replies that were lost because a queue was full.", []string{attrClass}},
		{connectionsRefused, Counter, "{connection}", "Refused connections to the cluster port, by reason.", []string{attrOutcome}},
		{actors, Gauge, "{actor}", "Local actors, entities included.", nil},
		{deadLetters, Counter, "{message}", "Messages to actors that had already stopped.", nil},
		{journalDuration, Histogram, "s", "Duration of journal operations, by outcome: ok or the kind of error.", []string{attrOp, attrOutcome}},
		{journalCommits, Counter, "{commit}", "Commits of appends to the journal. Stores may group several appends into one commit.", nil},
		{journalAppends, Counter, "{append}", "Appends to the journal. Divide them by the commits for the mean group size.", nil},
		{journalBytes, Counter, "By", "Approximate number of bytes that this node added to the journal.", nil},
		{httpDuration, Histogram, "s", "Duration of requests to the application's server. For a stream, only the time until the response starts is counted.", []string{attrMethod, attrCode, attrScheme, attrRoute}},
		{httpActive, Gauge, "{request}", "Requests in flight on the application's server.", nil},
		{httpShed, Counter, "{event}", "Actions against overload of the application's server, by outcome: a request was paced, dropped or rejected, or an idle connection was closed.", []string{attrOutcome}},
		{sockets, Gauge, "{connection}", "Long-lived connections, such as WebSockets, that are registered with Node.Sockets.", nil},
		{socketMessageDuration, Histogram, "s", "Duration of incoming WebSocket messages, including delays under load, by outcome: ok, malformed, rejected, unavailable or failed.", []string{attrRoute, attrOutcome}},
		{socketCloses, Counter, "{connection}", "Closed WebSockets by close code, which is 1000 if the client has closed the socket and 1006 if the connection has failed.", []string{attrRoute, attrCloseCode}},
		{socketRejections, Counter, "{connection}", "WebSockets and event streams that were not accepted, by reason: count, memory, descriptors or draining.", []string{attrRoute, attrReason}},
		{nodeReady, Gauge, "", "1 while /ready returns 200.", nil},
		{nodeDraining, Gauge, "", "1 while the node is shutting down.", nil},
		{problem, Gauge, "", "Problems that this node sees. `holdfast status` explains them and shows their remedies.", []string{attrKind, attrLevel}},
		{nodeDrained, Gauge, "", "1 while an operator has drained the node: it runs, is not ready and gets no shards.", nil},
	}
	slices.SortFunc(list, func(a, b Metric) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// catalogEntry returns the entry of a metric in the catalog.
func catalogEntry(name string) Metric {
	list := Catalog()
	return list[slices.IndexFunc(list, func(m Metric) bool { return m.Name == name })]
}
