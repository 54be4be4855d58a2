package projection_test

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// victim is the environment variable by which this program runs as a process
// that is to be killed: directory, and epoch.
const victim = "HOLDFAST_PROJECTION_VICTIM"

func TestMain(m *testing.M) {
	if v := os.Getenv(victim); v != "" {
		if err := runVictim(v); err != nil {
			fmt.Println("ended:", err)
		}
		return
	}
	os.Exit(m.Run())
}

// runVictim runs a projection until its parent closes standard input or kills it.
func runVictim(v string) error {
	dir, epochText, _ := strings.Cut(v, "\n")
	epoch, err := strconv.ParseUint(epochText, 10, 64)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	store, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(dir, "journal.db")})
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	db, err := sql.Open("sqlite", "file:"+filepath.Join(dir, "view.db")+"?_pragma=busy_timeout(15000)&_pragma=journal_mode(WAL)&_pragma=synchronous(NORMAL)")
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()

	cfg := fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Batch: 4, Observe: func(projection.SliceStats) { fmt.Println("moved") },
	})
	b, err := projection.New(cfg).Bind(store, persistence.BindOptions{})
	if err != nil {
		return err
	}

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return b.Run(ctx, process(0, 1, epoch))
}

// TestEventsApplyOnceDespiteKills: processes of the operating
// system, two at a time, are killed with SIGKILL at any moment, and their
// successors go on.
func TestEventsApplyOnceDespiteKills(t *testing.T) {
	slowtest.Skip(t)
	dir := t.TempDir()
	store := openJournal(t, filepath.Join(dir, "journal.db"))
	l := newLedger(t, store)
	db := openFile(t, filepath.Join(dir, "view.db"))
	execute(t, db, total)
	var previous *exec.Cmd
	for epoch := 1; epoch <= 6; epoch++ {
		cmd := exec.CommandContext(t.Context(), os.Args[0])
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s\n%d", victim, dir, epoch))
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = in.Close() }()

		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}

		moved := make(chan struct{})
		go func() {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				select {
				case moved <- struct{}{}:
				case <-t.Context().Done():
				}
			}
		}()
		// After some of its transactions, while more is to do.
		for n := 1 + rand.N(20); n > 0; {
			l.deposit(account(rand.N(40)), rand.N(9), 1)
			select {
			case <-moved:
				n--
			default:
			}
		}

		if previous != nil { // overlapped until now
			kill(previous)
		}
		previous = cmd
	}

	kill(previous)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), store, persistence.BindOptions{})
	start(t, b, process(0, 1, 100))
	wantBehind(t, b, 0)
	l.wantTotals(db)
}

func kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // it may have ended, superseded
	_ = cmd.Wait()
}
