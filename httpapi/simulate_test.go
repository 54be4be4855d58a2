package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
	"github.com/holdfast-go/holdfast/sbr"
)

// threeZones is a cluster of five; the fake lets only a vote.
func threeZones() member.View {
	up := func(id, addr, zone string, joined uint64) member.Member {
		return member.Member{Node: member.Node{ID: member.NodeID(id), Addr: addr + ":25520"}, Zone: zone, Status: member.Up, JoinedAt: joined}
	}
	return member.View{Generation: 1, Index: 9, Leader: "a", Members: []member.Member{
		up("a", "10.0.0.1", "eu-1a", 1), up("b", "10.0.0.2", "eu-1b", 2), up("c", "10.0.0.3", "eu-1c", 3), up("d", "10.0.0.4", "eu-1a", 4), up("e", "10.0.0.5", "eu-1b", 5),
	}}
}

func simulate(t *testing.T, base, body string) (int, string) {
	t.Helper()
	status, answer, _ := call(t, client(t), http.MethodPost, base+"/cluster/sbr/simulate", body, "Content-Type", "application/json")
	return status, answer
}

func TestPartitionIsSimulatedOnLiveView(t *testing.T) {
	slowtest.Skip(t)
	cluster := &fakeCluster{view: threeZones()}
	base, _ := management(t, func(c *httpapi.Config) {
		c.Cluster = cluster
		c.SplitBrain = httpapi.SplitBrain{Strategy: sbr.StaticQuorum{QuorumSize: 3}, Store: true, Timing: partition.Timing{SessionEnds: 3 * time.Second}}
	})
	for _, tt := range []struct {
		name, body string
		status     int
		want       []string // parts of the answer
	}{
		{
			"one voter decides", `{"partition":"1a,1c|1b"}`, 200,
			[]string{
				`"partition":"1a,1c|1b","strategy":"static-quorum(quorum-size=3)","voters":1,"votersFrom":"raft","store":true,"allowLossy":false`,
				`{"name":"1a,1c","members":[{"id":"a","addr":"10.0.0.1:25520","zone":"eu-1a","status":"up","voter":true},{"id":"c",`,
				`"voters":1,"quorum":true,"verdict":"continue","fate":"goes-on","afterMs":0,"lossy":false,"abdicate":false,"afterAbdication":false,"downs":[{"id":"b","addr":"10.0.0.2:25520","zone":"eu-1b","status":"up","voter":false},{"id":"e"`,
				`"rule":"voter-quorum","words":"this side has the majority`, `"reason":"continue: static-quorum(quorum-size=3): here 3 (`,
				`"verdict":"stop","fate":"stops"`, `"events":[{"atMs":3000,"what":"its sessions expire`,
				`"dead":[],"gone":[],"down":[],"survivors":1,"survivor":"1a,1c","conclusion":"1a,1c keeps running with 1 of 1 voters`,
			},
		},
		{"the node's strategy with another parameter", `{"partition":"1a,1c|1b","parameters":{"quorum-size":"4"}}`, 200, []string{`"strategy":"static-quorum(quorum-size=4)"`, `"rule":"no-quorum"`, `"survivors":0,"survivor":""`}},
		{"another strategy", `{"partition":"1a|*","strategy":"keep-oldest","parameters":{"strict":"true"}}`, 200, []string{`"strategy":"keep-oldest(down-if-alone=true strict=true)"`}},
		{"other voters", `{"partition":"1a|1b,1c","voters":["*"]}`, 200, []string{`"voters":5,"votersFrom":"given"`, `"survivor":"1b,1c"`}},
		{"with loss", `{"partition":"dead:a|*","allowLossy":true,"store":true}`, 200, []string{`"allowLossy":true`, `"verdict":"may-force","fate":"contends"`, `"lossy":true`, `"dead":[{"id":"a"`, "claims the next generation and keeps running"}},
		{"without a store", `{"partition":"gone:a|*","store":false}`, 200, []string{`"store":false`, `"gone":[{"id":"a"`, `"rule":"others-may-have-quorum"`}},

		{"no partition", `{}`, 422, []string{`"code":"partition","field":"partition"`, "side 1 is empty: name a zone"}},
		{"nobody is left out in silence", `{"partition":"1a|1b"}`, 422, []string{`"field":"partition"`, "c@10.0.0.3:25520 in zone eu-1c is not on any side: name them, or put *"}},
		{"unknown name", `{"partition":"1x|*"}`, 422, []string{`\"1x\" is neither a member nor a zone; there are zones eu-1a, eu-1b, eu-1c`}},
		{"unknown voter", `{"partition":"*","voters":["x"]}`, 422, []string{`"code":"voters","field":"voters"`, `\"x\" is neither a member`}},
		{"unknown strategy", `{"partition":"*","strategy":"keep-newest"}`, 422, []string{`"field":"strategy"`, "use keep-majority, static-quorum"}},
		{"a parameter is missing", `{"partition":"*","strategy":"static-quorum"}`, 422, []string{`"field":"strategy"`, "quorum-size is 0: set it"}},
		{"unknown parameter", `{"partition":"*","parameters":{"quorum":"3"}}`, 422, []string{`"field":"parameters"`, `parameter \"quorum\" is unknown`}},
		{"a long parameter", `{"partition":"*","parameters":{"role":"` + strings.Repeat("x", 201) + `"}}`, 422, []string{`"field":"parameters"`, "longer than 200 bytes"}},
		{"a long strategy", `{"partition":"*","strategy":"` + strings.Repeat("x", 201) + `"}`, 422, []string{`"field":"strategy"`, "longer than 200 bytes"}},
		{"unknown field", `{"partition":"*","strategie":"down-all"}`, 422, []string{`"field":"strategie"`}},
		{"no JSON", `partition=1a`, 400, []string{`"code":"body-not-json"`}},
		{"too long", `{"partition":"` + strings.Repeat(" ", 64<<10) + `"}`, 413, []string{`"code":"body-too-large"`}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			status, body := simulate(t, base, tt.body)
			if status != tt.status {
				t.Fatalf("got %d %s, want %d", status, body, tt.status)
			}
			for _, want := range tt.want {
				if !strings.Contains(body, want) {
					t.Errorf("got %s, want %s in it", body, want)
				}
			}
			if !json.Valid([]byte(body)) {
				t.Errorf("got %s, want JSON", body)
			}
		})
	}
}

// The simulation uses the cluster's effective setting. It uses the node's own setting only if the store is unavailable.
func TestSimulationUsesClusterAllowLossy(t *testing.T) {
	allows, failure := false, error(nil)
	base, _ := management(t, func(c *httpapi.Config) {
		c.Cluster = &fakeCluster{view: threeZones()}
		c.SplitBrain = httpapi.SplitBrain{Store: true, AllowLossy: true}
		c.AllowsLossy = func(context.Context) (bool, error) { return allows, failure }
	})
	check := func(body string, want bool) {
		t.Helper()
		if _, got := simulate(t, base, body); !strings.Contains(got, fmt.Sprintf(`"allowLossy":%v`, want)) {
			t.Errorf("got %s, want allowLossy %v", got, want)
		}
	}
	check(`{"partition":"*"}`, false)
	check(`{"partition":"*","allowLossy":true}`, true)
	allows = true
	check(`{"partition":"*"}`, true)
	allows, failure = false, errors.New("the store does not answer")
	check(`{"partition":"*"}`, true)
}

func TestSimulationReportsVoterSource(t *testing.T) {
	cluster := &fakeCluster{view: threeZones(), derived: true}
	base, _ := management(t, func(c *httpapi.Config) { c.Cluster = cluster })
	if status, body := simulate(t, base, `{"partition":"*"}`); status != 200 || !strings.Contains(body, `"votersFrom":"derived"`) {
		t.Errorf("got %d %s, want derived voters", status, body)
	}
	if status, body, _ := get(t, client(t), base+"/cluster/members"); status != 200 || !strings.Contains(body, `"votersDerived":true`) {
		t.Errorf("got %d %s, want derived voters", status, body)
	}
}

func TestSimulationWithoutStableMembersIsRetryable(t *testing.T) {
	gone := threeZones()
	gone.Members = gone.Members[1:] // the voter
	for _, tt := range []struct {
		view member.View
		want string
	}{{member.View{}, `"code":"no-cluster"`}, {gone, `"code":"members-changing"`}} {
		base, _ := management(t, func(c *httpapi.Config) { c.Cluster = &fakeCluster{view: tt.view} })
		status, body := simulate(t, base, `{"partition":"*"}`)
		if status != 503 || !strings.Contains(body, tt.want) || !strings.Contains(body, `"retryable":true`) {
			t.Errorf("got %d %s, want 503 %s", status, body, tt.want)
		}
	}
}

func TestMemberListRoundTrip(t *testing.T) {
	base, _ := management(t, func(c *httpapi.Config) {
		c.Cluster = &fakeCluster{view: threeZones(), derived: true}
		c.SplitBrain = httpapi.SplitBrain{Strategy: sbr.LeaseMajority{Role: "r"}, Store: true, AllowLossy: true, MaxVoters: 9, Timing: partition.Timing{GiveUp: 13 * time.Second}}
	})
	_, body, _ := get(t, client(t), base+"/cluster/members")
	list, err := httpapi.DecodeMemberList([]byte(body))
	if err != nil {
		t.Fatal(err)
	}

	view, voters := list.View()
	if len(view.Members) != 5 || view.Members[0].Zone != "eu-1a" || view.Leader != "a" || len(voters) != 1 || voters[0] != "a" || !list.VotersDerived {
		t.Errorf("got %+v and voters %v, want what was served", list, voters)
	}
	sb, err := list.SplitBrain.SplitBrain()
	if err != nil || !sb.Store || !sb.AllowLossy || sb.MaxVoters != 9 || sb.Timing.GiveUp != 13*time.Second || sbr.Describe(sb.Strategy) != sbr.Describe(sbr.LeaseMajority{Role: "r"}) {
		t.Errorf("got %+v and %v, want what was configured", sb, err)
	}
}

func TestMalformedListIsRejected(t *testing.T) {
	one := `{"id":"a","addr":"10.0.0.1:1","status":"up"}`
	for _, tt := range []struct {
		name, file string
		want       []string
	}{
		{"the least", `{"members":[` + one + `]}`, nil},
		{"a down member at the same address", `{"members":[` + one + `,{"id":"b","addr":"10.0.0.1:1","status":"down"}]}`, nil},
		{"a status as people write it", `{"members":[{"id":"a","addr":"10.0.0.1:1","status":" Up "}]}`, nil},
		{"nothing", ``, []string{"body is empty"}},
		{"no members", `{"members":[]}`, []string{"members is empty"}},
		{"mistyped", `{"members":[{"id":"a","addr":"x:1","status":"up","voters":true}]}`, []string{`"voters" is not known here`}},
		{
			"all at once", `{"members":[` + one + `,` + one + `,{"id":"","addr":"","status":"well"}],"splitBrain":{"strategy":"keep-majority","timingMs":{"giveUp":-1}}}`,
			[]string{`members[1].id "a" duplicates that of members[0]`, `members[1].addr "10.0.0.1:1" duplicates that of members[0]`, "members[2] has no id or no addr", `members[2].status is "well"`, "splitBrain.timingMs.giveUp is -1"},
		},
		{"unknown strategy", `{"members":[` + one + `],"splitBrain":{"strategy":"luck"}}`, []string{`splitBrain: strategy "luck" is unknown`}},
		{"too many", `{"members":[` + strings.Repeat(one+",", 5000) + one + `]}`, []string{"members has 5001 entries: the limit is 5000"}},
		{"too long", strings.Repeat(" ", httpapi.MaxMemberList+1), []string{"the limit is 4194304"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := httpapi.DecodeMemberList([]byte(tt.file))
			if len(tt.want) == 0 && err != nil {
				t.Fatalf("got %v, want no error", err)
			}
			for _, want := range tt.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}
		})
	}
}

// FuzzMemberLists: what is read can be simulated, and written and read again.
func FuzzMemberLists(f *testing.F) {
	for _, s := range []string{
		`{"members":[{"id":"a","addr":"10.0.0.1:1","status":"up","zone":"1a","voter":true},{"id":"b","addr":"10.0.0.2:1","status":"down"}],"leader":"a"}`,
		`{"generation":3,"index":7,"leader":"b","self":"a","votersDerived":true,"splitBrain":{"strategy":"static-quorum","parameters":{"quorum-size":"2"},"store":true,"allowLossy":true,"timingMs":{"giveUp":1}},"members":[{"id":"a","addr":"x","status":"joining","roles":["r"],"joinedAt":18446744073709551615}]}`,
		`{"members":null}`, `[]`, `{"members":[{}]}`, `{"members":[{"id":"a","addr":"b","status":"removed"}]}`, `null`, ``,
	} {
		f.Add([]byte(s))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := httpapi.DecodeMemberList(data)
		if err != nil {
			return
		}
		again, err := json.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}

		other, err := httpapi.DecodeMemberList(again)
		if err != nil {
			t.Fatalf("%s is refused when written again, %s: %v", data, again, err)
		}
		if third, err := json.Marshal(other); err != nil || !bytes.Equal(again, third) {
			t.Fatalf("got %s, want %s (%v)", third, again, err)
		}

		view, voters := list.View()
		s := httpapi.Simulation{View: view, Voters: voters, VotersFrom: httpapi.VotersRaft}
		if list.SplitBrain != nil {
			if s.SplitBrain, err = list.SplitBrain.SplitBrain(); err != nil {
				t.Fatalf("%s was accepted, but not its splitBrain: %v", data, err)
			}
		}

		answer, err := s.Run(httpapi.SimulateRequest{Partition: "*"})
		if err == nil && len(answer.Sides) != 1 {
			t.Fatalf("%s: got %+v, want one side", data, answer)
		}
		if err != nil && !strings.Contains(err.Error(), "there are no voters") && !strings.Contains(err.Error(), "nobody is on") {
			t.Fatalf("%s: got %v, want a simulation", data, err)
		}
	})
}

func TestSimulatedRoleChangesVoters(t *testing.T) {
	view := threeZones()
	view.Members = view.Members[:4]
	view.Members[2].Roles, view.Members[3].Roles = []string{"back"}, []string{"back"}
	s := httpapi.Simulation{View: view, Voters: []member.NodeID{"a", "b", "c"}, VotersFrom: httpapi.VotersRaft}
	for role, want := range map[string]string{"": "a,b", "back": "c,d"} {
		got, err := s.Run(httpapi.SimulateRequest{Partition: "a,b|c,d", Parameters: map[string]string{"role": role}})
		if err != nil || got.Survivor != want {
			t.Errorf("role %q: got the survivor %q, %v, want %q", role, got.Survivor, err, want)
		}
	}
}
