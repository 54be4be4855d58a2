package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// Plan proposes the next changes to the table. Call it whenever the table, the members,
// the loads or the set of suspended members changes.
//
// Plan keeps no state between calls, so a new leader derives the same plan from the same
// table. If an op is lost before it is applied, the next call proposes it again.
//
// Shards are given only to eligible members. A member is eligible for an entity type if
// it is Up, hosts the type, has the type's role, and is neither cordoned nor suspended.
//
// For each entity type, Plan takes these steps in order:
//
//  1. It assigns all Unassigned shards. The first choice is the member that a shard is
//     pinned to. The second choice is the shard's planned next owner (Shard.To). If
//     neither is eligible, the type's strategy picks a member.
//  2. It evacuates members that are leaving, are being drained, or lack the role. All of
//     their Running shards start moving at the same time.
//  3. During a rolling update, it moves shards from old members to members with the
//     highest app version, at most MaxMoves at a time. This step waits until the number of
//     eligible new members has reached the number of members before the update. Otherwise
//     the first few new members would receive all shards, and would have to pass them on
//     later.
//  4. It moves pinned shards to the members that they are pinned to, at most MaxMoves at
//     a time.
//  5. It lets the strategy rebalance the load, at most MaxMoves shards at a time. The
//     limit is ten times as high for shards that were just assigned for the first time.
//     Shards that have lost their owner move before others.
//
// While members run different app versions, the strategy in steps 1 and 2 chooses among
// the members with the version that is being deployed, even if that version is lower.
// Other members get shards only when all of those have twice the average number.
//
// Steps 3 and 5 skip shards that are cordoned, are pinned, or were moved by an operator.
// Step 5 is postponed while shards are about to move anyway, which is the case if:
//
//   - a shard of the type is unassigned;
//   - a member is Joining, Leaving, Exiting or suspended; or
//   - members run different app versions ([Progress] limits this wait).
//
// Plan counts a moving shard as belonging to its destination, so that a move in progress
// does not cause further moves.
//
// If a type's number of shards is about to change (see [Wanted]), Plan skips the steps
// above. It asks the owners to release all shards of the type, which are then assigned
// again under the new number.
func Plan(in Input, p Policy) Decision {
	return p.PlanInParts(func(part func(Input)) { part(in) })
}

// partShards is the number of shards after which a part of a plan takes no further entity type.
const partShards = 8192

// PlanInParts is like [Plan], but plans a few entity types at a time, so that the table can be unlocked in
// between. It calls read for each part, and read must call part once with the current input.
//
// All ops of one type are based on the same input, and the limits of p apply to the whole decision. Types that
// are registered after the first part are left to the next plan.
func (p Policy) PlanInParts(read func(part func(Input))) Decision {
	pl := planner{policy: p.WithDefaults(), gained: map[member.NodeID]int{}}
	var types []string
	read(func(in Input) { types = pl.planPart(in, in.Table.Types()) })
	for len(types) > 0 {
		read(func(in Input) { types = pl.planPart(in, types) })
	}
	return pl.out
}

// planner is the state of one Plan.
type planner struct {
	in      Input
	policy  Policy
	members []member.Member       // in address order
	gained  map[member.NodeID]int // the net number of shards that out assigns to each member
	// moving counts the moves in out and in the table. tableMoves counts only the latter.
	moving, tableMoves int
	out                Decision
}

// planPart plans the first of the given types, and returns the remaining ones.
func (pl *planner) planPart(in Input, types []string) []string {
	pl.in, pl.members = in, append(pl.members[:0], in.Members...)
	slices.SortFunc(pl.members, func(a, b member.Member) int {
		return cmp.Or(member.CompareAddr(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID))
	})
	moves := 0
	for _, tr := range in.Table.types {
		moves += tr.states[Moving]
	}

	pl.moving += moves - pl.tableMoves
	pl.tableMoves = moves
	for shards := 0; shards < partShards && len(types) > 0; types = types[1:] {
		if tr := in.Table.types[types[0]]; tr != nil { // it may have been removed since the first part
			pl.planType(types[0])
			shards += len(tr.rows)
		}
	}
	return types
}

// typePlan is the state of the plan for one entity type.
type typePlan struct {
	*planner
	*typeRows
	name       string
	strategy   allocation.Strategy
	eligible   map[member.NodeID]bool
	leaving    map[member.NodeID]bool // whose shards go
	old        map[member.NodeID]bool // whose shards go because new members take over
	mixed      bool                   // eligible members run different app versions
	board      *allocation.Board
	nodes      []allocation.Node // of board, which keeps their counts up to date
	arrival    *arrival          // nil unless the nodes of board run different app versions
	weights    weights
	heldWeight map[member.NodeID]float64 // what members hold; nil when nothing was measured
}

// shardToMove is a shard that should leave its owner.
type shardToMove struct {
	shard int
	row   *Shard
}

// planType decides for one entity type.
func (pl *planner) planType(name string) {
	tp := typePlan{planner: pl, typeRows: pl.in.Table.types[name], name: name, strategy: pl.strategy(name)}
	if n := Wanted(pl.members, name, len(tp.rows)); n > 0 {
		tp.recall(n)
		return
	}

	// The rows are scanned only if the counts show that some shard has to be placed or moved.
	mustScan := tp.prepare() || tp.states[Unassigned] > 0
	var unassigned []int
	var evacuees, replaced []shardToMove
	for i := 0; mustScan && i < len(tp.rows); i++ {
		switch row := &tp.rows[i]; {
		case row.State == Unassigned:
			unassigned = append(unassigned, i)
		case row.State == Running && tp.leaving[row.Owner]:
			evacuees = append(evacuees, shardToMove{i, row})
		case tp.old[row.Owner] && !tp.isExempt(Key{tp.name, i}, row):
			replaced = append(replaced, shardToMove{i, row})
			// If no further move may start, it only matters that there is such a shard.
			mustScan = tp.moving < tp.policy.MaxMoves || len(tp.leaving)+tp.states[Unassigned] > 0
		}
	}

	if n := len(unassigned) + len(evacuees); n > 0 && tp.board.Len() == 0 {
		pl.addReason(name, Wait, n, fmt.Sprintf("%d shards have no owner and %d should move, but no node can take them: %s", len(unassigned), len(evacuees), pl.explainNoneEligible(name, tp.typeRows)))
		return
	}

	tp.place(unassigned)
	tp.evacuate(evacuees)
	tp.replace(replaced)
	tp.followPins()
	if len(unassigned)+len(evacuees)+len(replaced) == 0 {
		tp.rebalance()
	}
}

func (pl *planner) strategy(name string) allocation.Strategy {
	if pl.in.Strategy != nil {
		if s := pl.in.Strategy(name); s != nil {
			return s
		}
	}
	return allocation.Balanced{}
}

// prepare finds the eligible and the leaving members and creates the board. It reports whether shards should
// leave their owners.
func (tp *typePlan) prepare() (mustMove bool) {
	tp.eligible, tp.leaving = make(map[member.NodeID]bool, len(tp.members)), make(map[member.NodeID]bool)
	candidates := make([]member.Member, 0, len(tp.members))
	joining := false
	newest := ""

	for _, m := range tp.members {
		if tp.held[m.ID] > 0 && tp.shouldEvacuate(m) {
			tp.leaving[m.ID], mustMove = true, true
		}
		joining = joining || (m.Status == member.Joining && tp.hosts(m))
		if !tp.mayOwn(m, tp.name, tp.typeRows) {
			continue
		}
		if len(candidates) == 0 || (m.AppVersion != newest && member.CompareVersions(m.AppVersion, newest) > 0) {
			newest = m.AppVersion
		}
		tp.eligible[m.ID] = true
		candidates = append(candidates, m)
	}

	isUpdated := func(m member.Member) bool {
		return m.AppVersion == newest || member.CompareVersions(m.AppVersion, newest) == 0
	}
	updated := 0
	for _, m := range candidates {
		if isUpdated(m) {
			updated++
		}
	}

	// The new members take over once there are at least as many of them as there were members before the update.
	tp.mixed = updated < len(candidates)
	u := tp.in.Table.updates[tp.role]
	takeover := u.Mixed && u.Had > 0 && updated >= u.Had

	// Versions are ignored by treating all members as updated. candidates holds copies, so the input does not change.
	if tp.in.Progress == Abandoned || (tp.in.Progress == Stalled && !takeover) {
		for i := range candidates {
			candidates[i].AppVersion = newest
		}
		tp.mixed = false
	}

	// In a takeover, the old members get no more shards, and lose those that they have.
	if takeover && !joining && tp.mixed {
		tp.old = make(map[member.NodeID]bool)
		candidates = slices.DeleteFunc(candidates, func(m member.Member) bool {
			if isUpdated(m) {
				return false
			}
			tp.old[m.ID] = true
			mustMove = mustMove || tp.held[m.ID] > 0
			return true
		})
	}

	tp.makeBoard(candidates)
	if tp.mixed && tp.old == nil {
		version := newest
		if !takeover && !tp.isUpgrading(newest) {
			version = tp.arrivingVersion(candidates)
		}
		tp.arrival = newArrival(version, tp.nodes, len(tp.rows), tp.weights)
	}
	return mustMove
}

// pickOwner asks the strategy for the next owner of a shard.
func (tp *typePlan) pickOwner(shard int) (member.NodeID, bool) {
	board := tp.board
	if tp.arrival != nil {
		board = tp.arrival.candidates()
	}
	return tp.strategy.Pick(board, shard, tp.weights.forShard(shard))
}

// makeBoard creates the board of the members that can get shards.
func (tp *typePlan) makeBoard(candidates []member.Member) {
	tp.weights, tp.heldWeight = tp.in.Loads.weigh(tp.name, tp.typeRows)
	nodes := make([]allocation.Node, len(candidates))
	for i, m := range candidates {
		nodes[i] = allocation.Node{
			ID: m.ID, Addr: m.Addr, Zone: m.Zone, Status: m.Status, Version: m.AppVersion,
			Shards: tp.held[m.ID], Total: tp.in.Table.held[m.ID] + tp.gained[m.ID], Weight: float64(tp.held[m.ID]),
		}
		if tp.heldWeight != nil {
			nodes[i].Weight = tp.heldWeight[m.ID]
		}
	}
	tp.nodes, tp.board = nodes, allocation.NewSortedBoard(len(tp.rows), nodes) // as the members are
	tp.board.Weigh(tp.weights.unit, tp.weights.load)
}

// preferredOwner returns the member that a shard should go to without asking the strategy.
func (tp *typePlan) preferredOwner(shard int) (member.NodeID, bool) {
	row := &tp.rows[shard]
	switch {
	case tp.eligible[row.Pinned]:
		return row.Pinned, true
	case row.State == Unassigned && (tp.board.Has(row.To) || (tp.eligible[row.To] && tp.isPulledTo(Key{tp.name, shard}, row.To))):
		return row.To, true
	}
	return "", false
}

// shouldEvacuate reports whether a member must give up its shards: it is leaving, is being drained, or cannot host the
// type.
func (tp *typePlan) shouldEvacuate(m member.Member) bool {
	return m.Status == member.Leaving || m.Status == member.Exiting || (m.Status == member.Up && (!tp.hosts(m) || tp.cordonOf(m.ID) == Draining))
}

// hosts reports whether a member can own shards of the type.
func (tp *typePlan) hosts(m member.Member) bool { return m.Hosts(tp.name, tp.role, len(tp.rows)) }

// place assigns unassigned shards: first those with a preferred owner, so that the others even out the rest.
func (tp *typePlan) place(unassigned []int) {
	if len(unassigned) == 0 || tp.atLimit() {
		return
	}
	var rest []int
	n := 0
	for _, i := range unassigned {
		to, ok := tp.preferredOwner(i)
		if !ok || tp.atLimit() {
			rest = append(rest, i)
			continue
		}
		tp.propose(Op{Kind: Assign, Key: Key{tp.name, i}, Node: to}, "")
		n++
	}

	tp.sortByUrgency(rest)
	for _, i := range rest {
		to, ok := tp.pickOwner(i)
		if !ok || tp.atLimit() {
			break
		}
		tp.propose(Op{Kind: Assign, Key: Key{tp.name, i}, Node: to}, "")
		n++
	}

	if n > 0 {
		tp.addReason(tp.name, Place, n, fmt.Sprintf("%d of %d shards had no owner; they are spread over %s", len(unassigned), len(tp.rows), formatNodes(tp.board.Len())))
	}
}

// formatNodes returns "1 node" or "n nodes".
func formatNodes(n int) string {
	if n == 1 {
		return "1 node"
	}
	return fmt.Sprintf("%d nodes", n)
}

// sortByUrgency puts the shards first that should get the best nodes. In a rolling update these are the
// shards that have already moved, so that they go to a new member and stay there. Then come the heaviest, so
// that the light ones even out the rest.
func (tp *typePlan) sortByUrgency(shards []int) {
	number := tp.in.Table.updates[tp.role].Number
	slices.SortStableFunc(shards, func(i, j int) int {
		if tp.mixed {
			if c := cmp.Compare(tp.rows[j].Moves.In(number), tp.rows[i].Moves.In(number)); c != 0 {
				return c
			}
		}
		return cmp.Compare(tp.weights.forShard(j), tp.weights.forShard(i))
	})
}

// evacuate moves shards away from members that leave, all at once.
func (tp *typePlan) evacuate(evacuees []shardToMove) {
	if owners, n := tp.beginMoves(evacuees, tp.policy.MaxOps); n > 0 {
		tp.addReason(tp.name, Evacuate, n, fmt.Sprintf("the shards of %s are spread over the other %d", formatNodes(owners), tp.board.Len()))
	}
}

// replace moves shards from members with older app versions to the new ones.
func (tp *typePlan) replace(replaced []shardToMove) {
	if owners, n := tp.beginMoves(replaced, tp.policy.MaxMoves-tp.moving); n > 0 {
		tp.addReason(tp.name, Replace, n, fmt.Sprintf("the new version runs on as many nodes as the old one did; the shards of %s move to %d newer ones; %d are moving, %d more may",
			formatNodes(owners), tp.board.Len(), tp.moving, max(0, tp.policy.MaxMoves-tp.moving)))
	}
}

// beginMoves begins to move at most limit shards.
func (tp *typePlan) beginMoves(evacuees []shardToMove, limit int) (owners, n int) {
	if len(evacuees) == 0 || limit <= 0 {
		return 0, 0
	}
	order := make([]int, len(evacuees))
	for i, e := range evacuees {
		order[i] = e.shard
	}

	tp.sortByUrgency(order)
	from := map[member.NodeID]bool{}
	for _, i := range order {
		row := &tp.rows[i]
		to, ok := tp.preferredOwner(i)
		if !ok {
			to, ok = tp.pickOwner(i)
		}
		if !ok || n >= limit || tp.atLimit() {
			break
		}
		tp.propose(Op{Kind: BeginMove, Key: Key{tp.name, i}, Node: to, Epoch: row.Epoch}, row.Owner)
		from[row.Owner] = true
		n++
	}
	return len(from), n
}

// followPins moves shards to the members that they are pinned to.
func (tp *typePlan) followPins() {
	n := 0
	for i := 0; tp.pinned > 0 && i < len(tp.rows); i++ {
		row := &tp.rows[i]
		// The shards of a leaving owner are skipped because evacuate has already handled them.
		if row.State != Running || row.Pinned == row.Owner || row.Cordoned || tp.leaving[row.Owner] || !tp.eligible[row.Pinned] {
			continue
		}
		if tp.moving >= tp.policy.MaxMoves || tp.atLimit() {
			break
		}
		tp.propose(Op{Kind: BeginMove, Key: Key{tp.name, i}, Node: row.Pinned, Epoch: row.Epoch}, row.Owner)
		n++
	}
	if n > 0 {
		tp.addReason(tp.name, FollowPins, n, fmt.Sprintf("%d shards are pinned to other nodes; %d of at most %d are moving", n, tp.moving, tp.policy.MaxMoves))
	}
}

// isExemptFromRebalance reports whether a shard must not move only to even out the load.
func isExemptFromRebalance(row *Shard) bool {
	return row.State != Running || row.Cordoned || row.Ordered || row.Pinned != ""
}

// rebalance evens out the load, a bounded number of shards at a time.
func (tp *typePlan) rebalance() {
	if tp.strategy.Even(tp.board) {
		return
	}
	spread := tp.board.Spread()
	if why := tp.unsettledReason(); why != "" {
		tp.addReason(tp.name, Wait, 0, fmt.Sprintf("members differ by %d shards, but %s", spread, why))
		return
	}

	limit := tp.policy.MaxMoves * freshMoves
	moves := tp.beginRebalanceMoves(limit, tp.isFresh)
	if len(moves) == 0 {
		// Orphans go first, so that a node that fails repeatedly gets the same shards each time.
		limit = tp.policy.MaxMoves
		moves = tp.beginRebalanceMoves(limit, func(shard int) bool { return tp.orphans[shard] })
	}

	if len(moves) == 0 {
		moves = tp.beginRebalanceMoves(limit, func(int) bool { return true })
	}
	if len(moves) == 0 {
		return
	}

	what := fmt.Sprintf("members differ by %d shards", spread)
	if tp.weights.load > 0 {
		what += ", and their loads were measured"
	}
	tp.addReason(tp.name, Rebalance, len(moves), fmt.Sprintf("%s; %d of at most %d are moving", what, tp.moving, limit))
}

// freshMoves is how many times MaxMoves fresh shards may move at a time.
const freshMoves = 10

// isFresh reports whether a shard came to its first owner a moment ago. A later loss of shards cancels that, because
// the orphans must move first.
func (tp *typePlan) isFresh(shard int) bool {
	row := &tp.rows[shard]
	return tp.in.Fresh != nil && row.Moves.Total == 0 && row.Epoch > tp.orphanedAt && tp.in.Fresh(row.Epoch)
}

// beginRebalanceMoves starts the moves that the strategy proposes among the movable shards, keeping at most limit in
// progress. It does nothing until a quarter of the limit is free, because each pass scans all shards.
func (tp *typePlan) beginRebalanceMoves(limit int, may func(shard int) bool) []allocation.Move {
	free := limit - tp.moving
	if tp.atLimit() || free <= 0 || free < limit/4 || !tp.anyMovable(may) {
		return nil
	}

	r := allocation.Request{Limit: min(free, tp.policy.MaxOps-len(tp.out.Ops)), Eager: tp.policy.Eager, Returning: true, Shards: make([]allocation.Shard, 0, len(tp.rows))}
	number := tp.in.Table.updates[tp.role].Number
	for i := range tp.rows {
		row := &tp.rows[i]
		if row.State == Unassigned {
			continue
		}
		movable := !tp.isExempt(Key{tp.name, i}, row) && may(i)
		r.Returning = r.Returning && (!movable || tp.orphans[i])

		// A loss makes all shards young. Otherwise, load would move the surviving states to the emptied node.
		r.Shards = append(r.Shards, allocation.Shard{
			Number: i, Owner: row.Owner, Epoch: row.Epoch, Weight: tp.weights.forShard(i), Moving: row.State == Moving, Stays: !movable,
			Young: tp.in.Young != nil && tp.in.Young(max(row.Epoch, tp.orphanedAt)), Moves: row.Moves.In(number),
		})
	}

	moves := tp.strategy.Rebalance(tp.board, r)
	for _, mv := range moves {
		tp.out.Ops = append(tp.out.Ops, Op{Kind: BeginMove, Key: Key{tp.name, mv.Shard}, Node: mv.To, Epoch: tp.rows[mv.Shard].Epoch})
		tp.gained[mv.To]++
		tp.gained[mv.From]--
		tp.moving++
	}
	return moves
}

// anyMovable reports whether may accepts any shard that rebalancing can move.
func (tp *typePlan) anyMovable(may func(shard int) bool) bool {
	for i := range tp.rows {
		if row := &tp.rows[i]; !tp.isExempt(Key{tp.name, i}, row) && may(i) {
			return true
		}
	}
	return false
}

// propose adds op to the plan. from is the member that loses the shard, "" for none.
func (tp *typePlan) propose(op Op, from member.NodeID) {
	w := tp.weights.forShard(op.Key.Shard)
	tp.out.Ops = append(tp.out.Ops, op)
	tp.gained[op.Node]++
	tp.board.Give(op.Node, w)
	if tp.arrival != nil {
		tp.arrival.give(op.Node, w)
	}
	if from != "" {
		tp.gained[from]--
		tp.board.Take(from, w)
		tp.moving++
	}
}

// unsettledReason returns why shards are about to move anyway, "" if they are not.
func (tp *typePlan) unsettledReason() string {
	for _, m := range tp.members {
		switch {
		case !tp.hosts(m):
		case m.Status == member.Joining, m.Status == member.Leaving, m.Status == member.Exiting:
			return fmt.Sprintf("member %s is %s", m.Node, m.Status)
		case m.Status == member.Up && tp.isSuspended(m.ID):
			return fmt.Sprintf("member %s is silent", m.Node)
		}
	}
	if tp.mixed && tp.in.Progress == Progressing {
		return "members run different app versions"
	}
	return ""
}

// explainNoneEligible explains why no member is eligible.
func (pl *planner) explainNoneEligible(name string, tr *typeRows) string {
	up, withRole, hosts, silent, cordoned := 0, 0, 0, 0, 0
	for _, m := range pl.members {
		if m.Status != member.Up {
			continue
		}
		up++
		if !m.HasRole(tr.role) {
			continue
		}

		withRole++
		switch {
		case !m.Hosts(name, tr.role, len(tr.rows)):
			continue
		case pl.cordonOf(m.ID) != Open:
			cordoned++
		case pl.isSuspended(m.ID):
			silent++
		}
		hosts++
	}

	text := fmt.Sprintf("of %d members %d are up", len(pl.members), up)
	if tr.role != "" {
		text += fmt.Sprintf(", of which %d have role %q", withRole, tr.role)
	}
	if hosts < withRole {
		text += fmt.Sprintf(", of which %d host the type", hosts)
	}

	text += fmt.Sprintf(", of which %d are silent", silent)
	if cordoned > 0 {
		text += fmt.Sprintf(" and %d are cordoned", cordoned)
	}
	return text
}

func (pl *planner) cordonOf(id member.NodeID) Cordon {
	if pl.in.Cordoned == nil {
		return Open
	}
	return pl.in.Cordoned(id)
}

func (pl *planner) isSuspended(id member.NodeID) bool {
	return pl.in.Suspended != nil && pl.in.Suspended(id)
}

// atLimit reports whether the decision has MaxOps, and then sets More.
func (pl *planner) atLimit() bool {
	if len(pl.out.Ops) < pl.policy.MaxOps {
		return false
	}
	pl.out.More = true
	return true
}

func (pl *planner) addReason(name string, a Action, shards int, text string) {
	pl.out.Reasons = append(pl.out.Reasons, Reason{Type: name, Action: a, Shards: shards, Text: text})
}
