//go:build unix

package pgtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// Server is a PostgreSQL server with its own data, which listens on a reserved port and on a socket. It runs as a user
// other than root, and trusts all local connections. Its superuser is holdfast.
type Server struct {
	// Bin is the directory of PostgreSQL's programs.
	Bin string
	// Dir is the temporary directory that contains the data, the log and the socket.
	Dir string
	// Port is the TCP port on 127.0.0.1.
	Port int
	// As is the user that runs the server, or nil for the current user.
	As *syscall.Credential

	release func() // releases the port
}

// Start starts an empty server. Each setting is a line of postgresql.conf. The caller must call Remove.
func Start(settings ...string) (*Server, error) {
	return StartWith(func(s *Server) error {
		return s.Command("initdb", "-D", s.Data(), "-U", "holdfast", "-A", "trust", "-E", "UTF8", "--no-sync", "--locale=C.UTF-8")
	}, settings...)
}

// StartWith is like Start, but fill creates the data directory.
func StartWith(fill func(s *Server) error, settings ...string) (_ *Server, err error) {
	s := &Server{release: func() {}}
	if s.Bin, err = FindBinaries(); err != nil {
		return nil, err
	}
	if s.Dir, err = os.MkdirTemp("", "holdfast-pg-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Remove())
		}
	}()

	if os.Getuid() == 0 {
		if s.As, err = FindUser(); err != nil {
			return nil, err
		}
		if err := os.Chown(s.Dir, int(s.As.Uid), int(s.As.Gid)); err != nil {
			return nil, err
		}
	}

	if s.Port, s.release, err = porttest.Hold(1); err != nil {
		return nil, err
	}
	if err := fill(s); err != nil {
		return nil, err
	}

	conf := fmt.Sprintf("\nlisten_addresses='127.0.0.1'\nport=%d\nunix_socket_directories='%s'\nmax_connections=800\nmax_prepared_transactions=1\nshared_buffers=512MB\nmax_wal_size=4GB\n", s.Port, s.Dir)
	f, err := os.OpenFile(filepath.Join(s.Data(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}

	_, err = f.WriteString(conf + strings.Join(settings, "\n") + "\n")
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return s, s.Start()
}

// FindBinaries returns the directory of the newest installed PostgreSQL, unless HOLDFAST_TEST_POSTGRES_BIN selects another.
func FindBinaries() (string, error) {
	if dir := os.Getenv("HOLDFAST_TEST_POSTGRES_BIN"); dir != "" {
		return dir, nil
	}

	dirs, err := filepath.Glob("/usr/lib/postgresql/*/bin") // Debian's
	if err != nil {
		return "", err
	}
	slices.SortFunc(dirs, func(a, b string) int {
		n := func(dir string) int { v, _ := strconv.Atoi(filepath.Base(filepath.Dir(dir))); return v }
		return n(b) - n(a)
	})
	if path, err := exec.LookPath("initdb"); err == nil {
		dirs = append(dirs, filepath.Dir(path))
	}

	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "initdb")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("PostgreSQL's initdb is missing: install the server (Debian: apt-get install postgresql)")
}

// FindUser returns the user as whom root can run a server.
func FindUser() (*syscall.Credential, error) {
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
		gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(uidErr, gidErr)
	}
	return nil, errors.New("PostgreSQL does not run as root, and there is neither a user postgres nor nobody")
}

// Data returns the data directory.
func (s *Server) Data() string { return filepath.Join(s.Dir, "data") }

// Command runs one of PostgreSQL's programs as the server's user.
func (s *Server) Command(name string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(s.Bin, name), args...)
	cmd.Dir = s.Dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.As}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

// Start starts a stopped server, and waits until it accepts connections.
func (s *Server) Start() error {
	err := s.Command("pg_ctl", "-D", s.Data(), "-l", filepath.Join(s.Dir, "log"), "-w", "-t", "500", "start")
	if err != nil {
		text, _ := os.ReadFile(filepath.Join(s.Dir, "log"))
		return fmt.Errorf("%w\n%s", err, text)
	}
	return nil
}

// Stop stops the server in a mode of pg_ctl. The mode "immediate" resembles a crash.
func (s *Server) Stop(mode string) error {
	return s.Command("pg_ctl", "-D", s.Data(), "-w", "-m", mode, "stop")
}

// Remove stops the server and deletes its files.
func (s *Server) Remove() error {
	var err error
	if _, statErr := os.Stat(filepath.Join(s.Data(), "postmaster.pid")); statErr == nil {
		err = s.Stop("immediate")
	}
	s.release()
	return errors.Join(err, os.RemoveAll(s.Dir))
}

// URL returns a connection string for the socket.
func (s *Server) URL() string {
	return fmt.Sprintf("host=%s port=%d user=holdfast database=postgres", s.Dir, s.Port)
}

// Options returns the connection options for PostgreSQL's own programs.
func (s *Server) Options() []string {
	return []string{"-h", s.Dir, "-p", strconv.Itoa(s.Port), "-U", "holdfast"}
}

// Addr returns the TCP address.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.Port)) }

// Env returns the variables that direct PostgreSQL's clients to the server.
func (s *Server) Env() []string {
	return []string{"PGHOST=127.0.0.1", "PGPORT=" + strconv.Itoa(s.Port), "PGUSER=holdfast", "PGPASSWORD=unused", "PGDATABASE=postgres"}
}
