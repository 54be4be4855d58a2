package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

var update = flag.Bool("update", false, "write what commands print into the pages and transcripts that show it")

// recorded is a cluster of five that a node once described.
const recorded = "testdata/members.json"

// fakeNode serves the management API of the recorded cluster.
type fakeNode struct {
	list httpapi.MemberList
}

func (f fakeNode) Self() member.Node { return member.Node{ID: f.list.Self} }

func (f fakeNode) View() member.View {
	view, _ := f.list.View()
	return view
}

func (f fakeNode) Voters() (ids []member.NodeID, derived bool) {
	_, ids = f.list.View()
	return ids, f.list.VotersDerived
}

func (f fakeNode) ShardTypes() []string                       { return nil }
func (f fakeNode) ShardRows(string) ([]placement.Shard, bool) { return nil, false }
func (f fakeNode) ShardsOwned() map[member.NodeID]int {
	out := map[member.NodeID]int{}
	for _, m := range f.list.Members {
		out[m.ID] = m.Shards
	}
	return out
}

func recordedList(t *testing.T) httpapi.MemberList {
	t.Helper()
	data, err := os.ReadFile(recorded)
	if err != nil {
		t.Fatal(err)
	}
	list, err := httpapi.DecodeMemberList(data)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// serve serves the management API of a fake node until the test ends, and returns its URL.
func serve(t *testing.T, cfg httpapi.Config) string {
	t.Helper()
	cfg.Addr, cfg.Health, cfg.SeedNodes = "127.0.0.1:0", httpapi.NewHealth(httpapi.HealthConfig{}), http.NotFoundHandler()
	s, err := httpapi.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Errorf("the fake node: %v", err)
		}
	})
	return "http://" + s.Addr()
}

// startNode serves the recorded cluster, changed, and returns its URL.
func startNode(t *testing.T, change func(*httpapi.MemberList)) string {
	t.Helper()
	list := recordedList(t)
	sb, err := list.SplitBrain.SplitBrain()
	if err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(&list)
	}
	node := fakeNode{list}
	return serve(t, httpapi.Config{Cluster: node, Shards: node, SplitBrain: sb})
}

// TestTranscripts plays the commands that testdata shows after "$ ",
// and compares what follows them. -update writes it.
func TestTranscripts(t *testing.T) {
	slowtest.Skip(t)
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	t.Setenv("HOLDFAST_URL", startNode(t, nil))
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			page, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			checkPage(t, file, string(page))
		})
	}
}

// checkPage plays a page, and writes it with -update.
func checkPage(t *testing.T, file, page string) {
	t.Helper()
	got, played := playPage(t, page)
	if played == 0 {
		t.Fatal("no command is shown")
	}
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got != page {
		t.Errorf("got:\n%s\nwant:\n%s\nrun with -update to accept", got, page)
	}
}

// playPage runs every line "$ holdfast …" of a page and puts what it prints in
// the place of what follows, up to the next command or the end of the block.
func playPage(t *testing.T, page string) (out string, played int) {
	t.Helper()
	var b strings.Builder
	printing := false
	for line := range strings.Lines(page) {
		command, ok := strings.CutPrefix(strings.TrimRight(line, "\n"), "$ holdfast")
		switch {
		case ok:
			printing = true
			played++
			var printed bytes.Buffer
			code := run(words(command), strings.NewReader(""), &printed, &printed)
			b.WriteString(line + printed.String())
			if code != 0 {
				fmt.Fprintf(&b, "(exit code %d)\n", code)
			}
		case strings.HasPrefix(line, "```"), strings.HasPrefix(line, "#"):
			if printing && line[0] == '#' {
				b.WriteString("\n")
			}
			printing = false
			b.WriteString(line)
		case !printing:
			b.WriteString(line)
		}
	}
	return b.String(), played
}

// words splits a command line at spaces outside of single quotes.
func words(line string) (out []string) {
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			out = append(out, part)
		} else {
			out = append(out, strings.Fields(part)...)
		}
	}
	return out
}

func TestExitCodes(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	live := startNode(t, nil)
	starting := startNode(t, func(l *httpapi.MemberList) { l.Members = nil })
	answers := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	says := func(kind, body string) string {
		return answers(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind)
			_, _ = io.WriteString(w, body)
		})
	}
	old := answers(func(w http.ResponseWriter, _ *http.Request) {
		httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusNotFound, Code: "not-found", Detail: "there is nothing"})
	})
	other, broken, endless := says("text/html", "<html>"), says("application/json", "[]"), says("application/json", strings.Repeat(" ", maxAnswer+1<<20))
	mistyped := filepath.Join(t.TempDir(), "mistyped.json")
	if err := os.WriteFile(mistyped, []byte(`{"members":[{"id":"a","adr":"x"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		name, args string
		code       int
		want       string // in the output
	}{
		{"help", "--help", 0, "sbr simulate"},
		{"nothing", "", 0, "Usage: holdfast"},
		{"help of a command", "sbr simulate --help", 0, "--require-survivor"},
		{"unknown command", "member", 2, "unexpected argument member"},
		{"unknown flag", "members --jason", 2, "unknown flag --jason"},
		{"no partition", "sbr simulate", 2, `expected "<partition>"`},
		{"members", "members --url " + live, 0, "VOTES"},
		{"without http://", "members --url " + strings.TrimPrefix(live, "http://"), 0, "VOTES"},
		{"nobody answers", "members --url 127.0.0.1:1", 1, "the node is not responding"},
		{"no URL", "members --url ftp://x", 2, "--url \"ftp://x\" must be http://host:port"},
		{"no host", "members --url http://", 2, "must be http://host:port"},
		{"no time", "members --timeout 0s", 2, "--timeout is 0s: it must be positive"},
		{"an older node", "sbr simulate * --url " + old, 1, "runs an older version"},
		{"another program", "members --url " + other, 1, "is not the management API of a node (it returned 200 OK): management is on port 9002"},
		{"an answer of another shape", "members --url " + broken, 1, "the response cannot be read"},
		{"a simulation of another shape", "sbr simulate * --url " + broken, 1, "the response cannot be read"},
		{"an answer without end", "members --url " + endless, 1, "is longer than"},
		{"a node in no cluster", "sbr simulate * --url " + starting, 1, "this node is not in a cluster yet"},
		{"members of a node in no cluster", "members --url " + starting, 0, "not in a cluster yet"},

		{"a partition that forgets somebody", "sbr simulate 1a|1b --url " + live, 2, "partition: 1706198c3965727e@127.0.0.1:23120 in zone eu-central-1c is not on any side"},
		{"the same from a file", "sbr simulate 1a|1b --file " + recorded, 2, "partition: 1706198c3965727e@127.0.0.1:23120 in zone eu-central-1c is not on any side"},
		{"unknown strategy", "sbr simulate * --strategy luck --file " + recorded, 2, `strategy: strategy "luck" is unknown: use keep-majority`},
		{"unknown voter", "sbr simulate * --voters x --file " + recorded, 2, `voters: "x" is neither a member`},
		{"two roles", "sbr simulate * --role a --param role=b --file " + recorded, 2, `--role is "a" and --param role is "b"`},
		{"no file", "sbr simulate * --file nowhere.json", 2, "nowhere.json"},
		{"no token file", "members --url " + live + " --cacert nowhere.pem", 2, "--url"},
		{"no export", "journal import nowhere.jsonl 'sqlite://" + t.TempDir() + "/a.sqlite'", 2, "nowhere.jsonl"},
		{"no export but another file", "journal import '" + mistyped + "' 'sqlite://" + t.TempDir() + "/a.sqlite'", 1, "line 1"},
		{"flag before the command", "--url " + live + " members", 2, "flags follow the command"},
		{"no store", "journal verify sqlite:///nowhere/a.sqlite", 2, "nowhere"},
		{"an empty file", "sbr simulate * --file -", 2, "--file -: the body is empty"},
		{"a file with a mistake", "sbr simulate * --file '" + mistyped + "'", 2, `field "adr" is not known here`},
		{"a survivor is required and there", "sbr simulate 1a|* --require-survivor --url " + live, 0, "Result: * keeps running"},
		{"a survivor is required and not there", "sbr simulate 1a|1b|1c --no-allow-lossy --require-survivor --url " + live, 3, "no side would keep running"},
		{"no survivor, and none required", "sbr simulate 1a|1b|1c --no-allow-lossy --url " + live, 0, "no side keeps running"},
		{"in JSON, too", "sbr simulate 1a|1b|1c --no-allow-lossy --require-survivor --json --file " + recorded, 3, `"survivors": 0`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			var out bytes.Buffer
			code := run(words(tt.args), strings.NewReader(""), &out, &out)
			if code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("holdfast %s: got exit code %d and %q, want %d and %q", tt.args, code, out.String(), tt.code, tt.want)
			}
		})
	}
}

func TestNodeAndFileSimulationsAgree(t *testing.T) {
	slowtest.Skip(t)
	t.Setenv("HOLDFAST_URL", startNode(t, nil))
	for _, args := range []string{
		"1a|1b,1c", "dead:1a|*", "gone:1a,1b|*", "1a|* --strategy down-all", "1a|* --strategy static-quorum --param quorum-size=3", "1a|* --role r",
		"1a|* --voters 1a", "1a|dead:1b,1c --allow-lossy --no-store",
	} {
		var answers [2]bytes.Buffer
		for i, more := range [][]string{nil, {"--file", recorded}} {
			if code := run(append(append(strings.Fields("sbr simulate "+args), "--json"), more...), nil, &answers[i], &answers[i]); code != 0 {
				t.Errorf("%s: got exit code %d and %s", args, code, answers[i].String())
			}
		}
		if answers[0].String() != answers[1].String() || !json.Valid(answers[0].Bytes()) {
			t.Errorf("%s: a node said\n%s\nand the file\n%s", args, answers[0].String(), answers[1].String())
		}
	}
}

func TestSimulateAcceptsMembersOutput(t *testing.T) {
	node := startNode(t, nil)
	var members, answer bytes.Buffer
	if code := run([]string{"members", "--json", "--url", node}, nil, &members, &members); code != 0 {
		t.Fatalf("got exit code %d and %s", code, members.String())
	}
	if code := run([]string{"sbr", "simulate", "1a|*", "--file", "-"}, &members, &answer, &answer); code != 0 || !strings.Contains(answer.String(), "voters     5 (raft)") {
		t.Errorf("got exit code %d and %s", code, answer.String())
	}
}

func TestDerivedVotersAreSaidToBe(t *testing.T) {
	node := startNode(t, func(l *httpapi.MemberList) { l.VotersDerived = true })
	bare := `{"members":[{"id":"a","addr":"10.0.0.1:1","status":"up"},{"id":"b","addr":"10.0.0.2:1","status":"up"}]}`
	for _, args := range []string{"members --url " + node, "sbr simulate * --url " + node, "sbr simulate a|b --file -"} {
		var out bytes.Buffer
		if code := run(strings.Fields(args), strings.NewReader(bare), &out, &out); code != 0 || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), derivedNote) {
			t.Errorf("%s: got exit code %d and %q, want it to say that voters are derived", args, code, out.String())
		}
	}
}
