package docs_test

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/testkit/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// command is one that a page shows in a block.
type command struct{ page, text string }

func (c command) String() string { return c.page + ": " + c.text }

// How a command of the manual is run. A name that begins with Test is the test that does, and
// one that begins with step is the step of .ci/run.
const (
	// here: by TestTheCommandsOfTheManualRun, beside a bank of three nodes.
	here = "here"
	// refused: the same, and the page says that it fails.
	refused = "refused"
	// deploys: its parameters are checked with the template, as CloudFormation does.
	deploys = "deploys"
	// long: by TestTheLongCommandsOfTheManualRun, in the step manual.
	long = "long"
	// Everything else is the reason why it cannot run where the tests do.
)

// ways has one row for each kind of command, by the page and the beginning of the command. The
// first that fits counts.
func ways() [][2]string {
	return [][2]string{
		// What others run.
		{`.*: aws `, "TestEveryAWSCommandOfThePagesIsOne"},
		{`.*: export HOLDFAST_TOKEN=\$\(aws `, "TestEveryAWSCommandOfThePagesIsOne"},
		{`.*: deploy/ecs/up `, deploys},
		{`.*: deploy/ecs/down `, "TestTheWayFromNothingAndBack"},
		{`.*: deploy/ecs/look `, "TestLookingInsideOpensASessionWithATask"},
		{`.*: make image`, "step deploy"},
		{`.*: deploy/ecs/image push `, "it needs a registry"},
		{`.*: (go run .*deploy-files|deploy/ecs/image )`, "TestGeneratedFilesOnKubernetes"},
		{`tutorial/02-a-bank.md: kubectl `, "TestGeneratedFilesOnKubernetes"},
		{`README.md: go mod `, "TestTheReadmesProgramAnswersAsItSays"},
		{`reference/holdfast.md: go install `, "it changes the machine; TestTheCommandsOfTheManualRun builds the same program"},
		{`how-to/check-your-code.md: go `, "step holdfastvet"},
		{`.*: go run . dev --watch`, "TestDevWatchesSource"},
		{`README.md: go run ./cmd/demo-bank dev$`, "TestTheCommandsOfTheManualRun"},
		{`README.md: (HOLDFAST_STORE=|go run)`, "TestTheReadmeMovesABankToAnotherStore"},
		{`README.md: curl`, "TestTheReadmesProgramAnswersAsItSays"},
		{`reference/http.md: (npm|npx)`, "TestTheClientOfThePageFitsTheService"},
		{`how-to/write-a-workflow.md: curl`, "TestTheTutorialBuildsABank"},
		{`tutorial/02-a-bank.md: `, "TestTheTutorialBuildsABank"},
		{`how-to/operate-a-cluster.md: holdfast entity (show|history|call) `, "TestEntityCommands"},
		{`how-to/move-between-stores.md: holdfast .*postgres:`, "TestACopyToPostgreSQLAndBackIsTheSame"},
		{`how-to/move-between-stores.md: holdfast `, "TestJournalTranscripts"},
		{`how-to/observe.md: (OTEL_|curl 'http://127.0.0.1:8080)`, "TestTheProgramOfThePagePushesItsMetrics"},
		{`how-to/deploy-on-kubernetes.md: kubectl (apply|.* rollout) `, "TestTheBankFormsByWhatIsDeployed"},
		{`how-to/break-it.md: (make ecslab|\.bin/ecslab|tail|cat) ?`, "TestTheLabOfTheManualRuns"},
		{`how-to/use-dynamodb.md: (demo-bank|go run|npm|export) `, "TestTheBankNeedsWhatItsRoleAllows"},
		{`.*: (go test ./...$|make quick)`, "step test"},
		{`.*: make affected`, "TestAffectedIncludesUncommittedFiles"},
		{`.*: make fmt lint`, "step lint"},
		{`.*: make ci`, "step test"},
		{`.*: (.ci/run lab|make recovery)`, "step lab"},
		{`.*: (make (bench|build|chaos) ?|.bin/(chaos|recovery) )`, long},
		{`(explanation/simulation|reference/benchmarks).md: `, long},

		// What this test runs.
		{`tutorial/01-first-cluster.md: curl .*withdraw`, refused},
		{`reference/bank-api.md: curl .*resolve`, refused},      // there is no such remittance
		{`how-to/operate-a-cluster.md: holdfast free`, refused}, // nothing is stuck
		{`tutorial/01-first-cluster.md: git clone`, "the tests run in a clone"},
		{`.*: go run ./cmd/demo-(bank|chat) dev`, "TestTheCommandsOfTheManualRun"},
		{`reference/chat-protocol.md: (go build|.bin/demo-chat load)`, "it loads a chat with 5,000 clients for a minute"},
		{`how-to/chat.md: demo-chat serve`, "the page's DNS name is the reader's"},
		{`how-to/use-postgresql.md: PGPASSWORD`, "the page's server is the reader's"},
		{`how-to/operate-a-cluster.md: demo-bank serve`, "it lacks the reader's own settings"},
		{`how-to/break-it.md: chaos run --target ecs`, "it needs a service on AWS"},
		{`how-to/deploy-on-ecs.md: curl`, "it downloads certificates from AWS"},
		{`how-to/deploy-on-kubernetes.md: kubectl `, "it needs the kubelet of a real cluster"},
		{`how-to/find-nodes.md: `, "it changes the machine; the step templates checks the unit"},
		{`deploy/ecs/README.md: docker run`, "it needs a container engine; the step deploy runs the same image"},
		{`CONTRIBUTING.md: git clone`, "it is what runs the tests"},
		{`.*: (holdfast|openssl|printf|curl|export|kill|go run ./cmd/holdfast) ?`, here},
	}
}

// commands are all that the blocks of the pages show.
func commands(t *testing.T) (all []command) {
	t.Helper()
	files := []string{"README.md", "CONTRIBUTING.md", "deploy/ecs/README.md"}
	root := os.DirFS("..")
	if err := fs.WalkDir(root, "docs", func(name string, d fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(name) == ".md" {
			files = append(files, name)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	begins := regexp.MustCompile(`^([A-Z_]+=\S* )*(\(cd|aws|bash|cat|chaos|curl|demo-bank|demo-chat|docker|export|git|go|holdfast|journalctl|kill|kubectl|make|mkdir|npm|npx|openssl|pg_virtualenv|printf|systemctl|tail|\.bin/\S+|\.ci/\S+|deploy/ecs/\S+) [^ ]`)
	for _, file := range files {
		text, err := fs.ReadFile(root, file)
		if err != nil {
			t.Fatal(err)
		}
		language, inside := "", false
		lines := strings.Split(string(text), "\n")
		for i := 0; i < len(lines); i++ {
			line := strings.TrimSpace(lines[i])
			if fence, ok := strings.CutPrefix(line, "```"); ok {
				language, inside = fence, !inside
				continue
			}
			shown, typed := strings.CutPrefix(line, "$ ")
			if !inside || language != "" && language != "sh" && language != "console" || language == "console" && !typed {
				continue
			}
			for strings.HasSuffix(shown, `\`) && i+1 < len(lines) {
				i++
				shown = strings.TrimSuffix(shown, `\`) + strings.TrimSpace(lines[i])
			}
			shown = strings.TrimPrefix(shown, "sudo ")
			if begins.MatchString(shown) {
				all = append(all, command{strings.TrimPrefix(file, "docs/"), shown})
			}
		}
	}
	return all
}

// way returns how a command is run, "" when no row knows.
func way(c command) string {
	for _, w := range ways() {
		if regexp.MustCompile("^" + w[0]).MatchString(c.String()) {
			return w[1]
		}
	}
	return ""
}

// TestEveryCommandOfTheManualIsRunOrSaysWhyNot keeps the table above complete, and what it
// names there.
func TestEveryCommandOfTheManualIsRunOrSaysWhyNot(t *testing.T) {
	slowtest.Skip(t)
	all := commands(t)
	if len(all) < 150 {
		t.Errorf("got %d commands, want all of the manual: %v", len(all), all)
	}
	tests, steps := declared(t), ciSteps(t)
	for _, c := range all {
		by := way(c)
		switch step, isStep := strings.CutPrefix(by, "step "); {
		case by == "":
			t.Errorf("%s: nothing runs it: add a row to ways, or to what one names", c)
		case isStep && !steps[step], strings.HasPrefix(by, "Test") && !tests[by]:
			t.Errorf("%s: there is no %s", c, by)
		case by == deploys:
			deploysAsTemplated(t, c)
		}
	}
	for _, w := range ways() {
		if !slices.ContainsFunc(all, func(c command) bool { return regexp.MustCompile("^" + w[0]).MatchString(c.String()) }) {
			t.Errorf("no page has a command like %s", w[0])
		}
	}
}

// ciSteps are the steps of .ci/run.
func ciSteps(t *testing.T) map[string]bool {
	t.Helper()
	files, err := filepath.Glob("../.ci/*.sh")
	if err != nil {
		t.Fatal(err)
	}
	steps := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file) //nolint:gosec // of the repository
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^step_([a-z-]+)\(\)`).FindAllStringSubmatch(string(text), -1) {
			steps[m[1]] = true
		}
	}
	return steps
}

// deploysAsTemplated checks the parameters of deploy/ecs/up with the template.
func deploysAsTemplated(t *testing.T, c command) {
	t.Helper()
	text, _, _ := strings.Cut(c.text, " #")
	words := strings.Fields(strings.ReplaceAll(text, "'", ""))
	file, wanted := "service.yaml", map[string]string{"Image": "bank:1", "Vpc": "vpc-1", "Subnets": "subnet-1"}
	if words[1] == "chat" {
		file = "chat.yaml"
	}
	for _, word := range words[2:] {
		name, value, ok := strings.Cut(word, "=")
		switch {
		case word == "--dry-run", name == "Stack", name == "Nat", value == "…":
		case !ok:
			t.Errorf("%s: %s is neither --dry-run nor NAME=VALUE", c, word)
		default:
			wanted[name] = strings.NewReplacer("sg-<group>", "sg-1").Replace(value)
		}
	}
	raw, err := os.ReadFile("../deploy/ecs/" + file)
	if err != nil {
		t.Fatal(err)
	}
	if wanted["DesiredCount"] == "0" {
		delete(wanted, "DesiredCount") // the template takes it, and the lab does not
	}
	if _, err := template.Load(raw, template.Input{Parameters: wanted}); err != nil {
		t.Errorf("%s: %v", c, err)
	}
}

// TestTheCommandsOfTheManualRun starts a bank as the tutorial does and runs the commands of the
// pages beside it, each page in one shell, but for addresses, ids and programs, which are built
// once.
func TestTheCommandsOfTheManualRun(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, program := range []string{"demo-bank", "holdfast"} {
		if err := os.Rename(buildtest.Program(t, "cmd/"+program), filepath.Join(dir, program)); err != nil {
			t.Fatal(err)
		}
	}
	base := porttest.Row(t, 400)
	port := func(above int) string { return "127.0.0.1:" + strconv.Itoa(base+above) }
	said := startBank(t, dir, base)
	awaitVoters(t, "http://"+port(102)+"/cluster/members", 3)
	token, pid := found(t, said, `#token=(\S+)`), found(t, said, `kill -9 (\d+)`)
	for name, text := range map[string]string{".curlrc": "fail-with-body\nsilent\nshow-error\n", ".holdfast-token": token} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	toHere := strings.NewReplacer(
		"go run ./cmd/holdfast", "holdfast",
		"$HOME", dir, "export HOLDFAST_URL", "unset HOLDFAST_TOKEN; export HOLDFAST_URL", `"1a|1b,1c"`, `"zone-a|zone-b,zone-c"`,
		`'1a|1b,1c'`, `'zone-a|zone-b,zone-c'`,
		"10.0.1.7:25520", port(320), "10.0.1.8:25520", port(220), "13a3d7cb", "node-3",
		"10.0.1.7:9002", port(102), "10.0.1.10:9002", port(102), "127.0.0.1:9002", port(102),
		"127.0.0.1:9000", port(0), "127.0.0.1:9001", port(0), "-9 4713", "-9 "+pid, "seconds=10", "seconds=1",
		"members.json", filepath.Join(root, "cmd/holdfast/testdata/members.json"), "sqlite://bank.db", "sqlite://holdfast-data/bank.sqlite",
	)
	all := commands(t)
	for len(all) > 0 {
		page := all[0].page
		script := "set -ex\n"
		for ; len(all) > 0 && all[0].page == page; all = all[1:] {
			switch way(all[0]) {
			case here:
				script += toHere.Replace(all[0].text) + "\n"
			case refused:
				script += "! " + toHere.Replace(all[0].text) + "\n"
			}
		}
		if strings.Count(script, "\n") == 1 {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
		cmd := exec.CommandContext(ctx, "bash", "-c", script)
		cmd.WaitDelay = time.Second
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "CURL_HOME="+dir,
			"HOLDFAST_URL=http://"+port(102), "HOLDFAST_TOKEN="+token, "TOKEN="+token)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", page, err, out)
		}
		cancel()
	}
}

// startBank runs 'demo-bank dev' until the test ends, and returns the file of what it says.
func startBank(t *testing.T, dir string, base int) (said string) {
	t.Helper()
	said = filepath.Join(dir, "said")
	file, err := os.Create(said) //nolint:gosec // of this test
	if err != nil {
		t.Fatal(err)
	}
	bank := exec.CommandContext(context.WithoutCancel(t.Context()), filepath.Join(dir, "demo-bank"), "dev", "--base-port", strconv.Itoa(base)) //nolint:gosec // built by this test
	bank.Dir, bank.Stdout, bank.Stderr = dir, file, file
	if err := bank.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = bank.Process.Signal(os.Interrupt)
		err := bank.Wait()
		if err != nil || t.Failed() {
			text, _ := os.ReadFile(said) //nolint:gosec // of this test
			t.Errorf("the bank ended with %v:\n%s", err, text)
		}
		_ = file.Close()
	})
	return said
}

// found waits until a file has a text, and returns its first group.
func found(t *testing.T, file, pattern string) string {
	t.Helper()
	for deadline := time.Now().Add(waittest.Limit(t)); time.Now().Before(deadline); <-time.After(50 * time.Millisecond) {
		text, err := os.ReadFile(file) //nolint:gosec // of this test
		if err != nil {
			t.Fatal(err)
		}
		if m := regexp.MustCompile(pattern).FindSubmatch(text); m != nil {
			return string(m[1])
		}
	}
	t.Fatalf("%s has no %s", file, pattern)
	return ""
}
