package nemesis

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/chaos"
)

// Kind of fault.
type Kind string

// Kinds.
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
)

// Trait of a kind.
type Trait struct {
	Kind Kind
	// About is one line for a list.
	About string
	// Needs are the abilities of the target.
	Needs []chaos.Ability
	// Lasts is how long it lasts unless a plan says otherwise; 0 for what has no end
	// of its own.
	Lasts time.Duration
	// Planned says that an operator may do it on any day: no request may fail, and the service
	// names no problem.
	Planned bool
	// Alone says that it is not started while another such kind is under way: the
	// service does one at a time.
	Alone bool
}

// Traits of all kinds, in the order of the constants.
func Traits() []Trait {
	const s = time.Second
	needs := func(a ...chaos.Ability) []chaos.Ability { return a }
	return []Trait{
		{Kind: Kill, About: "SIGKILL to a task that does not lead", Needs: needs(chaos.Killing, chaos.Leading)},
		{Kind: KillLeader, About: "SIGKILL to the leader", Needs: needs(chaos.Killing, chaos.Leading)},
		{Kind: KillTwo, About: "SIGKILL to two tasks at once", Needs: needs(chaos.Killing)},
		{Kind: KillHalf, About: "SIGKILL to half of the tasks at once, or one more", Needs: needs(chaos.Killing)},
		{Kind: KillMost, About: "SIGKILL to all tasks but one at the same time", Needs: needs(chaos.Killing)},
		{Kind: KillAll, About: "SIGKILL to all tasks at once", Needs: needs(chaos.Killing)},
		{Kind: StopOne, About: "SIGTERM to a task", Needs: needs(chaos.StoppingIt), Planned: true},
		{Kind: Pause, About: "SIGSTOP to a task that does not lead, then SIGCONT", Needs: needs(chaos.Pausing, chaos.Leading), Lasts: 10 * s},
		{Kind: PauseLeader, About: "SIGSTOP to the leader, then SIGCONT", Needs: needs(chaos.Pausing, chaos.Leading), Lasts: 10 * s},
		{Kind: PauseAll, About: "SIGSTOP to all tasks, for longer than a session lasts, then SIGCONT", Needs: needs(chaos.Pausing), Lasts: 16 * s},
		{Kind: CutZone, About: "a zone is cut from the others", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutZones, About: "each zone is cut from all others", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutOneWay, About: "a task is not heard by the others, but hears them", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: CutLeader, About: "the leader is cut from the others", Needs: needs(chaos.Cutting, chaos.Leading), Lasts: 10 * s},
		{Kind: Bridge, About: "two halves that see each other through one task only", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: Ring, About: "each task sees a majority, and no two the same one", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: Flap, About: "the link of a task goes down and up, again and again", Needs: needs(chaos.Cutting), Lasts: 10 * s},
		{Kind: RefuseBriefly, About: "connections from and to a task are refused for 2 s", Needs: needs(chaos.Refusing), Lasts: 2 * s},
		{Kind: RefuseBoth, About: "connections from and to a task are refused", Needs: needs(chaos.Refusing), Lasts: 10 * s},
		{Kind: RefuseInbound, About: "connections to the leader are refused", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseOutbound, About: "connections from the leader are refused", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseInTurn, About: "connections between the leader and the others are refused, for one task after the other", Needs: needs(chaos.Refusing, chaos.Leading), Lasts: 10 * s},
		{Kind: RefuseJoining, About: "connections of a task are refused while it starts", Needs: needs(chaos.Refusing, chaos.StoppingIt), Lasts: 10 * s},
		{Kind: RefuseLeaving, About: "connections of a task are refused while it stops", Needs: needs(chaos.Refusing, chaos.StoppingIt), Lasts: 10 * s},
		{Kind: RefuseElection, About: "SIGKILL to the leader while connections of another task are refused", Needs: needs(chaos.Refusing, chaos.Killing, chaos.Leading), Lasts: 10 * s},
		{Kind: Vanish, About: "a host disappears, for clients too, and comes back", Needs: needs(chaos.Vanishing), Lasts: 10 * s},
		{Kind: LoseHost, About: "a host is gone with all that is on it, and no connection to it is refused", Needs: needs(chaos.Vanishing, chaos.Killing)},
		{Kind: LoseAll, About: "all hosts are gone at once", Needs: needs(chaos.Vanishing, chaos.Killing)},
		{Kind: SlowLink, About: "packets of a zone take 200 ms more, 50 ms sooner or later", Needs: needs(chaos.Slowing), Lasts: 10 * s},
		{Kind: LossyLink, About: "every tenth packet of a zone disappears", Needs: needs(chaos.Slowing), Lasts: 10 * s},
		{Kind: ClockJump, About: "the wall clock of a task is wrong by up to an hour", Needs: needs(chaos.Clocks), Lasts: 10 * s},
		{Kind: ClockDrift, About: "the wall clock of a task runs away, 100 ms a second", Needs: needs(chaos.Clocks), Lasts: 10 * s},
		{Kind: Freeze, About: "a host hangs with all that is on it", Needs: needs(chaos.Freezing), Lasts: 10 * s},
		{Kind: StoreDown, About: "the store cannot be reached", Needs: needs(chaos.Stores), Lasts: 30 * s},
		{Kind: StoreGone, About: "the store cannot be reached for five minutes", Needs: needs(chaos.Stores), Lasts: 300 * s},
		{Kind: StoreSlow, About: "the store takes 200 ms more", Needs: needs(chaos.Stores), Lasts: 10 * s},
		{Kind: StoreMoved, About: "the store's server is gone, then its standby takes over", Needs: needs(chaos.Stores, chaos.Standbys), Lasts: 5 * s},
		{Kind: Password, About: "the store's password is replaced, then the tasks are told", Needs: needs(chaos.Passwords), Lasts: 10 * s},
		{Kind: DiskFull, About: "no space is left on the disk of the store", Needs: needs(chaos.Disks), Lasts: 10 * s},
		{Kind: Starve, About: "a task gets 2 % of a CPU", Needs: needs(chaos.Starving), Lasts: 20 * s},
		{Kind: Squeeze, About: "a task has hardly any memory left", Needs: needs(chaos.Starving), Lasts: 15 * s},
		{Kind: Certificate, About: "the certificate of all tasks ends in a week, then it is replaced", Needs: needs(chaos.Expiring), Lasts: 10 * s},
		{Kind: HotEntity, About: "an account gets more calls than it can do", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Overload, About: "thousands of clients deposit to accounts that are not in memory", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Damaged, About: "an event of an account cannot be read", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Partner, About: "the account that a remittance goes to fails", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: View, About: "the table of a view is gone", Needs: needs(chaos.Spoiling), Lasts: 15 * s},
		{Kind: Crashing, About: "a task of a new release crashes soon after each start", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: Unready, About: "a task of a new release is never ready", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: Wrong, About: "a task of a new release is ready, and answers with errors", Needs: needs(chaos.Spoiling), Lasts: 20 * s},
		{Kind: DNSStale, About: "DNS goes on with old answers while a task is killed", Needs: needs(chaos.StaleDNS, chaos.Killing), Lasts: 10 * s},
		{Kind: ECSThrottled, About: "the platform's API refuses while a task is killed", Needs: needs(chaos.Throttling, chaos.Killing), Lasts: 10 * s},
		{Kind: RollAll, About: "every task is replaced, all at once (200 %)", Needs: needs(chaos.Deploying), Planned: true, Alone: true},
		{Kind: RollOne, About: "every task is replaced, one by one", Needs: needs(chaos.Deploying), Planned: true, Alone: true},
		{Kind: ScaleOut, About: "three times as many tasks, then as before", Needs: needs(chaos.Scaling), Lasts: 15 * s, Planned: true, Alone: true},
		{Kind: SpotReclaim, About: "a task is reclaimed with a notice", Needs: needs(chaos.Spot), Planned: true},
	}
}

// TraitOf a kind; false when there is no such kind.
func TraitOf(k Kind) (Trait, bool) {
	all := Traits()
	i := slices.IndexFunc(all, func(t Trait) bool { return t.Kind == k })
	if i < 0 {
		return Trait{}, false
	}
	return all[i], true
}
