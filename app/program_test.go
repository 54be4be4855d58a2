package app_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/cli/interrupt"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func shop() app.Program { return app.Program{Config: holdfast.Config{Cluster: "shop"}} }

func TestCommandLine(t *testing.T) {
	type (
		store      struct{ Store string }
		positional struct {
			File string `arg:"positional"`
		}
	)
	greet := func(p *app.Program) {
		var flags positional
		p.Commands = []app.Command{{Name: "greet", Flags: &flags, Run: func(_ context.Context, stdout io.Writer) error {
			_, err := io.WriteString(stdout, "hello "+flags.File)
			return err
		}}}
	}
	for _, tt := range []struct {
		name, args string
		change     func(p *app.Program)
		code       int
		want       string
	}{
		{"version", "--version", nil, 0, " go1."},
		{"help", "", nil, 0, "Usage: shop <command>"},
		{"own command", "greet you", greet, 0, "hello you"},
		{"own flag in the help", "serve -h", func(p *app.Program) { p.Flags = &struct{ Queue string }{"nats"} }, 0, "[default: nats]"},
		{"flag without a command", "--zone=a", nil, 2, "no command is given"},
		{"no cluster", "serve", func(p *app.Program) { p.Config.Cluster = "" }, 2, "must set Config.Cluster"},
		{"path as a name", "serve", func(p *app.Program) { p.Config.Cluster = "../shop" }, 2, "set Program.Name"},
		{"flags by value", "serve", func(p *app.Program) { p.Flags = store{} }, 2, "pointer to a struct; got app_test.store"},
		{"nil pointer as flags", "serve", func(p *app.Program) { p.Flags = (*store)(nil) }, 2, "non-nil pointer"},
		{"standard flag redefined", "--help", func(p *app.Program) { p.Flags = &store{} }, 2, "serve already has --store"},
		{"positional flag", "serve", func(p *app.Program) { p.Flags = &positional{} }, 2, "must not have positional"},
		{"standard command redefined", "serve", func(p *app.Program) { greet(p); p.Commands[0].Name = "dev" }, 2, "dev is defined twice"},
		{"deployment with a fixed address", "deploy-files", func(p *app.Program) { p.Config.Host = "127.0.0.1" }, 2, "must not set Config.Host"},
		{"deployment with an invalid name", "deploy-files", func(p *app.Program) { p.Name = "My_Shop" }, 2, "choose one with --name"},
		{"two journals", "serve --journal=memory", func(p *app.Program) { p.Config.Journal = memory.New() }, 2, "the program sets Config.Journal"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := shop()
			if tt.change != nil {
				tt.change(&p)
			}
			var out strings.Builder
			if code := p.Run(t.Context(), strings.Fields(tt.args), &out, &out); code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("got exit code %d and %q, want %d and %q", code, &out, tt.code, tt.want)
			}
		})
	}
}

// serve runs one node on loopback until it stops, and returns its exit code and error output.
func serve(ctx context.Context, t *testing.T, p app.Program, args ...string) (code int, stderr string) {
	t.Helper()
	addrs := porttest.Addrs(t, 3) //nolint:contextcheck // it only reserves ports
	var out strings.Builder
	code = p.Run(ctx, append([]string{
		"serve", "--advertise=127.0.0.1", "--drain-idle=1ms", "--stable-margin=1ms",
		"--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2],
	}, args...), io.Discard, &out)
	return code, out.String()
}

func TestServeWarnsOfDefaultJournalInPod(t *testing.T) {
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	host, port, _ := strings.Cut(api.Listener.Addr().String(), ":")
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)

	// Unlike a buffer, a file can be read while another goroutine is still logging.
	logFile, err := os.Create(filepath.Join(t.TempDir(), "node.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer logFile.Close() //nolint:errcheck // it has been read by then
	defer slog.SetDefault(slog.Default())

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	p := shop()
	p.Config.Logger = slog.New(slog.NewTextHandler(logFile, nil))
	p.Background = func(context.Context, *holdfast.Node) error { stop(); return nil }
	if code, stderr := serve(ctx, t, p, "--data="+t.TempDir()); code != 0 {
		t.Fatalf("got exit code %d and %q, want 0", code, stderr)
	}

	log, err := os.ReadFile(logFile.Name())
	if err != nil || !strings.Contains(string(log), "set HOLDFAST_STORE") {
		t.Errorf("got the log %s and %v, want a warning about the journal", log, err)
	}
}

// Background can still call entities after it was canceled, and deferred functions run last.
func TestHooksRunInOrder(t *testing.T) {
	counters := persistence.NewState[int]("counter")
	add := persistence.Update(counters, "add", func(n, by int) (int, error) { return n + by, nil }, func(n int) int { return n })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var order []string
	p := shop()
	p.Setup = func(_ context.Context, env *app.Env) error {
		env.Config.Entities = []sharding.Entity{counters}
		for _, name := range []string{"first deferred", "second deferred"} {
			env.Defer(func() error { order = append(order, name); return nil })
		}
		return nil
	}
	p.Background = func(ctx context.Context, node *holdfast.Node) error {
		if node.APIAddr() == "" {
			t.Error("Background has started before the application port was bound")
		}
		// Wait for the shard to get an owner, because it gets none once the only node is leaving.
		if _, err := add.Ask(ctx, node, "a", 1); err != nil {
			return err
		}
		stop()
		<-ctx.Done()
		if n, err := add.Ask(context.WithoutCancel(ctx), node, "a", 1); n != 2 || err != nil {
			t.Errorf("got %d, %v during shutdown, want 2", n, err)
		}
		order = append(order, "background")
		return ctx.Err()
	}
	code, stderr := serve(ctx, t, p, "--journal=memory")
	if want := []string{"background", "second deferred", "first deferred"}; code != 0 || !slices.Equal(order, want) {
		t.Errorf("got exit code %d, %q and %q, want 0 and %q", code, stderr, order, want)
	}
}

func TestFailingHooks(t *testing.T) {
	broken := errors.New("the queue is gone")
	for _, tt := range []struct {
		name              string
		setup, background error
		code              int
	}{
		{"setup", broken, nil, 1},
		{"setup with an invalid setting", app.Usagef("%w", broken), nil, 2},
		{"background", nil, broken, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, closed := shop(), false
			p.Setup = func(_ context.Context, env *app.Env) error {
				env.Defer(func() error { closed = true; return nil })
				return tt.setup
			}
			p.Background = func(context.Context, *holdfast.Node) error { return tt.background }
			if code, stderr := serve(t.Context(), t, p, "--journal=memory"); code != tt.code || !strings.Contains(stderr, broken.Error()) || !closed {
				t.Errorf("got exit code %d, %q and closed=%v, want %d, the error and cleanup", code, stderr, closed, tt.code)
			}
		})
	}
}

// User code that ignores its context must not make the program immune to Ctrl-C.
func TestSecondSignalInterruptsHooks(t *testing.T) {
	for _, args := range [][]string{{"serve", "--journal=memory"}, {"block"}} {
		kill := make(chan struct{})
		block := func() error {
			close(kill)
			<-t.Context().Done()
			return t.Context().Err()
		}
		p := shop()
		p.Setup = func(context.Context, *app.Env) error { return block() }
		p.Commands = []app.Command{{Name: "block", Run: func(context.Context, io.Writer) error { return block() }}}
		if code := p.Run(interrupt.WithKill(t.Context(), kill), args, io.Discard, io.Discard); code != 130 {
			t.Errorf("%v: got exit code %d, want 130", args, code)
		}
	}
}

func TestOpenView(t *testing.T) {
	done := errors.New("done")
	create := func(p app.Program, args ...string) string {
		p.Setup = func(ctx context.Context, env *app.Env) error {
			db, _, err := env.OpenView(ctx)
			if err == nil {
				_, err = db.ExecContext(ctx, "CREATE TABLE orders (id TEXT)")
			}
			return errors.Join(err, done)
		}
		_, stderr := serve(t.Context(), t, p, args...)
		return stderr
	}
	dir, own := t.TempDir(), shop()
	own.Config.Journal = memory.New()
	for _, tt := range []struct{ name, got, want string }{
		{"data directory", create(shop(), "--data="+dir), "shop: done"},
		{"same journal by URL", create(shop(), "--store=sqlite://"+filepath.Join(dir, "shop.sqlite")), "already exists"},
		{"memory", create(shop(), "--journal=memory"), "shop: done"},
		{"memory again", create(shop(), "--journal=memory"), "shop: done"},
		{"own journal", create(own), "must be a postgres:// or sqlite:// URL"},
	} {
		if !strings.Contains(tt.got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, tt.got, tt.want)
		}
	}
}

func TestDeployFilesOutsideTheModule(t *testing.T) {
	t.Chdir(t.TempDir())
	var out strings.Builder
	if code := shop().Run(t.Context(), []string{"deploy-files"}, &out, &out); code != 2 || !strings.Contains(out.String(), "must run inside") {
		t.Errorf("got exit code %d and %q, want 2 and where to run it", code, &out)
	}
}

func TestBuildTagsRemoveDependencies(t *testing.T) {
	slowtest.Skip(t)
	modules := map[string]string{"holdfast_noaws": "github.com/aws/", "holdfast_nopostgres": "github.com/jackc/", "holdfast_nosqlite": "modernc.org/"}
	for tag := range modules {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-tags", tag, ".").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for other, module := range modules {
			if got := strings.Contains(string(out), module); got != (other != tag) {
				t.Errorf("with %s: depends on %s is %v", tag, module, got)
			}
		}
	}
}

func TestBackgroundErrorOmitsPathOfURL(t *testing.T) {
	var log strings.Builder
	p := shop()
	p.Config.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
	p.Background = func(context.Context, *holdfast.Node) error {
		return &url.Error{Op: "Post", URL: "https://chat.test/SECRET", Err: errors.New("no route")}
	}
	_, stderr := serve(t.Context(), t, p, "--journal=memory")
	for _, text := range []string{stderr, log.String()} {
		if strings.Contains(text, "SECRET") || !strings.Contains(text, "chat.test") {
			t.Errorf("got %q, want only the host of the URL", text)
		}
	}
}
