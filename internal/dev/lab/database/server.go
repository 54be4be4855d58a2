//go:build linux

package database

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

const (
	port = 5432
	// user owns all.
	user = "holdfast"
	// askEvery is the time between two questions to a server.
	askEvery = 100 * time.Millisecond
	// startWithin bounds making the data and starting the server.
	startWithin = 2 * time.Minute
	// stopWithin bounds its end, then it is killed.
	stopWithin = 10 * time.Second
)

// Server is a PostgreSQL that runs, and a place for another one that takes over. Make it with
// [Start].
type Server struct {
	net *vpc.VPC
	// dir has the password file, and the disks of both places.
	dir, logs, bin string
	as             *syscall.Credential

	mu     sync.Mutex
	places [2]*place
	now    int    // which place has the server that writes
	secret string // the password that the server wants
}

// place is where a server can run.
type place struct {
	task *vpc.Task
	disk *vpc.Disk // nil until there is a server
	dir  string
	proc *task.Process // nil until it was started
}

func (p *place) dataDir() string { return filepath.Join(p.dir, "data") }

// Start makes an empty database, starts its server in a task of its own, and returns
// when it answers. Its log goes to postgres.log in the directory logs. A VPC has one at
// a time.
func Start(ctx context.Context, network *vpc.VPC, logs string) (*Server, error) {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	bin, err := pgtest.FindBinaries()
	if err != nil {
		return nil, err
	}

	as, err := pgtest.FindUser()
	if err != nil {
		return nil, err
	}
	s := &Server{net: network, dir: filepath.Join(vpc.Scratch, "postgres"), logs: logs, bin: bin, as: as}
	if err := os.Mkdir(s.dir, 0o755); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}

	for i := range s.places {
		at, err := network.AddTask(ctx, vpc.Zone(i+1))
		if err != nil {
			return nil, err
		}
		s.places[i] = &place{task: at, dir: filepath.Join(s.dir, strconv.Itoa(i+1))}
	}

	s.secret = rand.Text()
	if err := s.initialize(ctx); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// initialize fills the first place, and waits until the store can be opened, which makes its tables.
func (s *Server) initialize(ctx context.Context) error {
	p := s.places[0]
	if err := s.createDisk(p); err != nil {
		return err
	}
	if err := s.TellPassword(ctx); err != nil {
		return err
	}

	first := filepath.Join(p.dir, "first-password") // the server's own user reads it
	if err := errors.Join(os.WriteFile(first, []byte(s.secret), 0o600), os.Chown(first, int(s.as.Uid), int(s.as.Gid))); err != nil {
		return fmt.Errorf("database: %w", err)
	}
	if err := s.run(ctx, p, "initdb", "-D", p.dataDir(), "-U", user, "--pwfile", first, "--auth-local=trust", "--auth-host=scram-sha-256", "-E", "UTF8", "--no-sync", "--locale=C.UTF-8"); err != nil {
		return err
	}

	for name, text := range map[string]string{
		"postgresql.conf": "\nmax_connections=300\nmax_wal_size=256MB\n",
		"pg_hba.conf":     "\nhost replication all 10.77.0.0/16 trust\nhost all all 10.77.0.0/16 scram-sha-256\n",
	} {
		f, err := os.OpenFile(filepath.Join(p.dataDir(), name), os.O_APPEND|os.O_WRONLY, 0)
		if err != nil {
			return fmt.Errorf("database: %w", err)
		}
		_, err = f.WriteString(text)
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("database: %w", err)
		}
	}

	if err := s.launch(ctx, p); err != nil {
		return err
	}
	store, err := open.Wait(ctx, s.URL(), open.Config{})
	if err != nil {
		return fmt.Errorf("database: the server does not answer, see %s: %w", s.logs, err)
	}
	return store.Close()
}

// createDisk creates a disk for p that is owned by the server's user.
func (s *Server) createDisk(p *place) (err error) {
	if p.disk, err = vpc.NewDisk(p.dir, 0); err != nil {
		return err
	}
	return errors.Join(os.Chmod(p.dir, 0o700), os.Chown(p.dir, int(s.as.Uid), int(s.as.Gid)))
}

// run runs one of PostgreSQL's programs as the server's own user.
func (s *Server) run(ctx context.Context, p *place, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, program), args...)
	cmd.Dir, cmd.SysProcAttr = p.dir, &syscall.SysProcAttr{Credential: s.as}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("database: %s: %w: %s", program, err, out)
	}
	return nil
}

// launch starts the server of a place, and returns when it answers.
func (s *Server) launch(ctx context.Context, p *place) error {
	var err error
	if p.proc, err = task.Launch(task.Config{
		Name: "postgres", Log: filepath.Join(s.logs, "postgres.log"), Dir: p.dir, User: fmt.Sprintf("%d:%d", s.as.Uid, s.as.Gid),
		Image: task.Here(filepath.Join(s.bin, "postgres"), "-D", p.dataDir(),
			"-c", "listen_addresses="+p.task.Addr.String(), "-c", "port="+strconv.Itoa(port), "-c", "unix_socket_directories="+p.dir),
	}, p.task); err != nil {
		return err
	}
	return s.awaitResult(ctx, p, "SELECT 1", "1")
}

// awaitResult polls the server at p until the query returns want.
func (s *Server) awaitResult(ctx context.Context, p *place, question, want string) error {
	return wait.Until(ctx, askEvery, func(ctx context.Context) error {
		got, err := s.execSQL(ctx, p, question)
		switch {
		case err == nil && got == want:
			return nil
		case p.proc.Ended():
			return wait.Final(fmt.Errorf("database: the server has ended: postgres.log in %s says why", s.logs))
		}
		return errors.Join(fmt.Errorf("database: got %q to %s, want %q", got, question, want), err)
	})
}

// execSQL runs statements on the server at p via its socket and returns their output. The statements may use variables,
// which are passed as NAME=VALUE.
func (s *Server) execSQL(ctx context.Context, p *place, statements string, variables ...string) (string, error) {
	args := []string{"-X", "-q", "-A", "-t", "-h", p.dir, "-p", strconv.Itoa(port), "-U", user, "-v", "ON_ERROR_STOP=1"}
	for _, v := range variables {
		args = append(args, "-v", v)
	}
	psql := exec.CommandContext(ctx, filepath.Join(s.bin, "psql"), append(args, "postgres")...)
	psql.Stdin = strings.NewReader(statements)
	out, err := psql.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("database: %w: %s", err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (s *Server) passwordFile() string { return filepath.Join(s.dir, "password") }

// URL of the store, for tasks and for this program. It names both places, and the file of the
// password.
func (s *Server) URL() string {
	var hosts []string
	for _, p := range s.places {
		hosts = append(hosts, netip.AddrPortFrom(p.task.Addr, port).String())
	}
	return fmt.Sprintf("postgres://%s@%s/postgres?sslmode=disable&passfile=%s", user, strings.Join(hosts, ","), s.passwordFile())
}

// current is the place of the server that writes.
func (s *Server) current() *place {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.places[s.now]
}

// Addr is the address of the server.
func (s *Server) Addr() netip.Addr { return s.current().task.Addr }

// Tell has the server run statements, which may use variables, NAME=VALUE.
func (s *Server) Tell(ctx context.Context, statements string, variables ...string) error {
	_, err := s.execSQL(ctx, s.current(), statements, variables...)
	return err
}

// AddUser makes a user who logs in with a password, and a database of the same name.
func (s *Server) AddUser(ctx context.Context, name, password string) error {
	return s.Tell(ctx, "CREATE ROLE :\"name\" LOGIN PASSWORD :'password';\nCREATE DATABASE :\"name\" OWNER :\"name\";\n", "name="+name, "password="+password)
}

// ReplacePassword gives the user of [Server.URL] another password, and ends the connections that
// were made with the old one. [Server.TellPassword] writes it down for those who connect.
func (s *Server) ReplacePassword(ctx context.Context) error {
	s.mu.Lock()
	s.secret = rand.Text()
	secret := s.secret
	s.mu.Unlock()
	return s.Tell(ctx, "ALTER ROLE :\"name\" PASSWORD :'password';\nSELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_addr IS NOT NULL;\n", "name="+user, "password="+secret)
}

// TellPassword ends what ReplacePassword began.
func (s *Server) TellPassword(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.passwordFile() + ".next" // in one step: a reader finds the old one or the new one
	if err := os.WriteFile(next, []byte("*:*:*:"+user+":"+s.secret+"\n"), 0o600); err != nil {
		return fmt.Errorf("database: %w", err)
	}
	return os.Rename(next, s.passwordFile())
}

// AddStandby starts a second server at the other place. From then on every commit waits for it.
func (s *Server) AddStandby(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	writer, standby := s.current(), s.other()
	if err := s.createDisk(standby); err != nil {
		return err
	}
	if err := s.run(ctx, standby, "pg_basebackup", "-D", standby.dataDir(), "-R", "-c", "fast", "--no-sync", "-h", writer.task.Addr.String(), "-p", strconv.Itoa(port), "-U", user); err != nil {
		return err
	}
	if err := s.launch(ctx, standby); err != nil {
		return err
	}
	if _, err := s.execSQL(ctx, writer, "ALTER SYSTEM SET synchronous_standby_names = '*';\nSELECT pg_reload_conf();\n"); err != nil {
		return err
	}
	return s.awaitResult(ctx, writer, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'", "1")
}

func (s *Server) other() *place {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.places[1-s.now]
}

// Promote has the standby take the place of the server that writes, which ends.
func (s *Server) Promote(ctx context.Context) error {
	old, standby := s.current(), s.other()
	if standby.disk == nil {
		return nil
	}
	if err := s.stopServer(old, syscall.SIGKILL); err != nil {
		return err
	}
	if err := s.net.Return(ctx, old.task); err != nil { // its address refuses from now on
		return err
	}
	if _, err := s.execSQL(ctx, standby, "SELECT pg_promote();"); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = 1 - s.now
	return nil
}

// FillDisk leaves no space on the server's disk.
func (s *Server) FillDisk(context.Context) error { return s.current().disk.Fill() }

// FreeDisk gives the space back, and starts the server if it has ended for want of it.
func (s *Server) FreeDisk(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	p := s.current()
	if err := p.disk.Free(); err != nil {
		return err
	}
	err := s.awaitResult(ctx, p, "SELECT 1", "1")
	if p.proc.Ended() {
		err = s.launch(ctx, p)
	}
	return err
}

// link is the name of its link for [vpc.VPC.Slow].
const link = "database"

// Down takes it off the network: who waits for an answer gets none.
func (s *Server) Down(ctx context.Context) error { return s.net.Vanish(ctx, s.current().task) }

// Slow makes each answer take longer.
func (s *Server) Slow(ctx context.Context, by time.Duration) error {
	everyone := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	return s.net.Slow(ctx, link, vpc.Link{Delay: by}, vpc.Cut{From: s.current().task.Prefix(), To: everyone})
}

// Up ends Down and Slow.
func (s *Server) Up(ctx context.Context) error {
	return errors.Join(s.net.Return(ctx, s.current().task), s.net.Slow(ctx, link, vpc.Link{}))
}

// Stop ends the server. Its data is lost.
func (s *Server) Stop() error {
	var errs []error
	for _, p := range s.places {
		if p != nil && p.disk != nil {
			errs = append(errs, s.stopServer(p, syscall.SIGQUIT)) // this does not wait for clients
		}
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}

// stopServer stops the server at p and removes its disk.
func (s *Server) stopServer(p *place, by syscall.Signal) error {
	if p.proc != nil {
		_ = p.proc.Signal(by) // it may have ended just now
		timer := time.AfterFunc(stopWithin, func() { _ = p.proc.Signal(syscall.SIGKILL) })
		<-p.proc.Done()
		timer.Stop()
	}
	err := p.disk.Remove()
	p.disk, p.proc = nil, nil
	return err
}
