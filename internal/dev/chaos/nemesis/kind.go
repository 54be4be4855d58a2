package nemesis

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// Kind identifies a kind of fault.
type Kind string

// The kinds of fault. [Traits] describes them.
const (
	Kill           Kind = "kill"
	KillLeader     Kind = "kill-leader"
	KillTwo        Kind = "kill-two"
	KillHalf       Kind = "kill-half"
	KillMost       Kind = "kill-all-but-one"
	KillAll        Kind = "kill-all"
	StopOne        Kind = "stop"
	Pause          Kind = "pause"
	PauseLeader    Kind = "pause-leader"
	PauseAll       Kind = "pause-all"
	CutZone        Kind = "cut-zone"
	CutZones       Kind = "cut-zones"
	CutOneWay      Kind = "cut-one-way"
	CutLeader      Kind = "cut-leader"
	Bridge         Kind = "bridge"
	Ring           Kind = "majorities-ring"
	Flap           Kind = "flap"
	RefuseBriefly  Kind = "refuse-briefly"
	RefuseBoth     Kind = "refuse"
	RefuseInbound  Kind = "refuse-inbound"
	RefuseOutbound Kind = "refuse-outbound"
	RefuseJoining  Kind = "refuse-joining"
	RefuseLeaving  Kind = "refuse-leaving"
	RefuseElection Kind = "refuse-election"
	RefuseInTurn   Kind = "refuse-in-turn"
	Vanish         Kind = "vanish"
	LoseHost       Kind = "lose-host"
	LoseAll        Kind = "lose-all"
	SlowLink       Kind = "slow-link"
	LossyLink      Kind = "lossy-link"
	ClockJump      Kind = "clock-jump"
	ClockDrift     Kind = "clock-drift"
	Freeze         Kind = "freeze"
	StoreDown      Kind = "store-down"
	StoreGone      Kind = "store-gone"
	StoreSlow      Kind = "store-slow"
	StoreMoved     Kind = "store-moved"
	Password       Kind = "password"
	DiskFull       Kind = "disk-full"
	Starve         Kind = "starve"
	Squeeze        Kind = "squeeze"
	Certificate    Kind = "certificate"
	HotEntity      Kind = Kind(chaos.HotEntity)
	Overload       Kind = Kind(chaos.Overload)
	Damaged        Kind = Kind(chaos.DamagedEntity)
	Partner        Kind = Kind(chaos.FailingPartner)
	View           Kind = Kind(chaos.BrokenView)
	Crashing       Kind = Kind(chaos.CrashingRelease)
	Unready        Kind = Kind(chaos.UnreadyRelease)
	Wrong          Kind = Kind(chaos.WrongRelease)
	DNSStale       Kind = "dns-stale"
	ECSThrottled   Kind = "ecs-throttled"
	RollAll        Kind = "roll-all"
	RollOne        Kind = "roll-one-by-one"
	ScaleOut       Kind = "scale-3-9-3"
	SpotReclaim    Kind = "spot"
	BlockLogs      Kind = "block-logs"
)

// Trait describes a kind of fault.
type Trait struct {
	Kind Kind
	// About is a one-line description.
	About string
	// Needs lists the abilities that the target must have.
	Needs []chaos.Ability
	// Lasts is the default duration. It is 0 for a fault that is a single event, such as a crash.
	Lasts time.Duration
	// Planned marks a routine operation, during which no request may fail and no problem may be reported.
	Planned bool
	// Alone marks an operation that must not overlap with another operation that has this mark.
	Alone bool
}

// Traits returns the traits of all kinds, in the order of their constants.
func Traits() []Trait {
	const s = time.Second
	needs := func(a ...chaos.Ability) []chaos.Ability { return a }
	return []Trait{
		{Kind: Kill, About: "SIGKILL to a task other than the leader, if that is known", Needs: needs(chaos.Killing)},
		{Kind: KillLeader, About: "SIGKILL to the leader", Needs: needs(chaos.Killing, chaos.Leading)},
		{Kind: KillTwo, About: "SIGKILL to two tasks simultaneously", Needs: needs(chaos.Killing)},
		{Kind: KillHalf, About: "SIGKILL to half of the tasks, rounded up, simultaneously", Needs: needs(chaos.Killing)},
		{Kind: KillMost, About: "SIGKILL to all tasks but one at the same time", Needs: needs(chaos.Killing)},
		{Kind: KillAll, About: "SIGKILL to all tasks simultaneously", Needs: needs(chaos.Killing)},
		{Kind: StopOne, About: "SIGTERM to a task", Needs: needs(chaos.StoppingIt), Planned: true},
		{Kind: Pause, About: "SIGSTOP to a task other than the leader, if that is known, then SIGCONT", Needs: needs(chaos.Pausing), Lasts: 10 * s},
		{Kind: PauseLeader, About: "SIGSTOP to the leader, then SIGCONT", Needs: needs(chaos.Pausing, chaos.Leading), Lasts: 10 * s},
		{Kind: PauseAll, About: "SIGSTOP to all tasks, for longer than a session lasts, then SIGCONT", Needs: needs(chaos.Pausing), Lasts: 16 * s},
		{Kind: CutZone, About: "a zone is partitioned from the others", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutZones, About: "each zone is partitioned from all others", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutOneWay, About: "a task receives packets, but its own packets are dropped", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutLeader, About: "the leader is partitioned from the others", Needs: needs(chaos.Cutting, chaos.Leading), Lasts: 10 * s},
		{Kind: Bridge, About: "the cluster splits in two, and only one task reaches both halves", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: Ring, About: "each task reaches a different majority", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: Flap, About: "the link of a task goes down and up repeatedly", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: RefuseBriefly, About: "connections from and to a task are refused for 2 s", Needs: needs(chaos.Refusing), Lasts: 2 * s},
		{Kind: RefuseBoth, About: "connections from and to a task are refused", Needs: needs(chaos.Refusing), Lasts: 10 * s},
		{Kind: RefuseInbound, About: "connections to the leader are refused", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseOutbound, About: "connections from the leader are refused", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseInTurn, About: "connections between the leader and the others are refused, for one task after the other", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseJoining, About: "connections of a task are refused while it starts", Needs: needs(chaos.Refusing, chaos.StoppingIt), Lasts: 10 * s},
		{Kind: RefuseLeaving, About: "connections of a task are refused while it stops", Needs: needs(chaos.Refusing, chaos.StoppingIt), Lasts: 10 * s},
		{Kind: RefuseElection, About: "SIGKILL to the leader while connections of another task are refused", Needs: needs(chaos.Refusing, chaos.Killing, chaos.Leading), Lasts: 10 * s},
		{Kind: Vanish, About: "a host disappears, for clients too, and comes back", Needs: needs(chaos.Vanishing), Lasts: 10 * s},
		{Kind: LoseHost, About: "a host disappears permanently, without refusing connections", Needs: needs(chaos.Vanishing, chaos.Killing)},
		{Kind: LoseAll, About: "all hosts disappear simultaneously", Needs: needs(chaos.Vanishing, chaos.Killing)},
		{Kind: SlowLink, About: "a zone's packets are delayed by 200 ms, with 50 ms of jitter", Needs: needs(chaos.Slowing), Lasts: 10 * s},
		{Kind: LossyLink, About: "10% of a zone's packets are dropped", Needs: needs(chaos.Slowing), Lasts: 10 * s},
		{Kind: ClockJump, About: "the wall clock of a task is wrong by up to an hour", Needs: needs(chaos.Clocks), Lasts: 10 * s},
		{Kind: ClockDrift, About: "the wall clock of a task drifts by 100 ms per second", Needs: needs(chaos.Clocks), Lasts: 10 * s},
		{Kind: Freeze, About: "a host hangs", Needs: needs(chaos.Freezing), Lasts: 10 * s},
		{Kind: StoreDown, About: "the store cannot be reached", Needs: needs(chaos.Stores), Lasts: 30 * s},
		{Kind: StoreGone, About: "the store cannot be reached for five minutes", Needs: needs(chaos.Stores), Lasts: 300 * s},
		{Kind: StoreSlow, About: "the store's requests are delayed by 200 ms", Needs: needs(chaos.Stores), Lasts: 10 * s},
		{Kind: StoreMoved, About: "the store's primary fails, and its standby takes over", Needs: needs(chaos.Stores, chaos.Standbys), Lasts: 5 * s},
		{Kind: Password, About: "the store's password is changed before the tasks receive the new one", Needs: needs(chaos.Passwords), Lasts: 10 * s},
		{Kind: DiskFull, About: "no space is left on the disk of the store", Needs: needs(chaos.Disks), Lasts: 10 * s},
		{Kind: Starve, About: "a task gets 2 % of a CPU", Needs: needs(chaos.Starving), Lasts: 20 * s},
		{Kind: Squeeze, About: "a task has hardly any memory left", Needs: needs(chaos.Starving), Lasts: 15 * s},
		{Kind: Certificate, About: "the tasks' certificate expires in a week, and is then replaced", Needs: needs(chaos.Expiring), Lasts: 10 * s},
		{Kind: HotEntity, About: "an account gets more calls than it can handle", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Overload, About: "thousands of clients deposit to accounts that are not in memory", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Damaged, About: "an event of an account cannot be read", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Partner, About: "the receiving account of a remittance fails", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: View, About: "the table of a view is missing", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Crashing, About: "a task of a new release crashes soon after each start", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: Unready, About: "a task of a new release is never ready", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: Wrong, About: "a task of a new release is ready, but responds with errors", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: DNSStale, About: "DNS returns stale records while a task is killed", Needs: needs(chaos.StaleDNS, chaos.Killing), Lasts: 10 * s},
		{Kind: ECSThrottled, About: "the platform's API is throttled while a task is killed", Needs: needs(chaos.Throttling, chaos.Killing), Lasts: 10 * s},
		{Kind: RollAll, About: "all tasks are replaced concurrently (200%)", Needs: needs(chaos.Deploying), Planned: true, Alone: true},
		{Kind: RollOne, About: "every task is replaced, one by one", Needs: needs(chaos.Deploying), Planned: true, Alone: true},
		{Kind: ScaleOut, About: "the number of tasks is tripled, and then restored", Needs: needs(chaos.Scaling), Lasts: 15 * s, Planned: true, Alone: true},
		{Kind: SpotReclaim, About: "a task is reclaimed with a notice", Needs: needs(chaos.Spot), Planned: true},
		{Kind: BlockLogs, About: "a task is replaced while the log output of all others blocks", Needs: needs(chaos.Logs, chaos.StoppingIt), Lasts: 30 * s, Alone: true},
	}
}

// TraitOf returns the trait of a kind, and false if the kind is unknown.
func TraitOf(k Kind) (Trait, bool) {
	all := Traits()
	i := slices.IndexFunc(all, func(t Trait) bool { return t.Kind == k })
	if i < 0 {
		return Trait{}, false
	}
	return all[i], true
}
