package postgres

import (
	"context"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// slowConnect is the duration of a connection attempt from which later ones skip the hosts that it has waited for.
const slowConnect = time.Second

// lastHost remembers the host that works while an earlier host of the URL is frozen. Each new connection would otherwise
// wait for that one for ConnectTimeout.
//
// Hosts that respond keep their order, because the timelineGuard must see them to mark a former primary or find a newer one.
type lastHost struct {
	host atomic.Pointer[pgconn.FallbackConfig]

	mu          sync.Mutex
	cancelProbe context.CancelFunc // nil unless a probe is running
	closed      bool
	probes      sync.WaitGroup
}

// newLastHost returns nil unless target_session_attrs asks for the writable server. In other URLs, the order of the hosts
// may be a preference, such as for the nearest of multiple poolers.
func newLastHost(url string) *lastHost {
	cc, err := pgconn.ParseConfig(url)
	if err != nil { // Validate reports it
		return nil
	}

	// The driver keeps the parameter, which may also come from the environment, only as a function.
	switch reflect.ValueOf(cc.ValidateConnect).Pointer() {
	case reflect.ValueOf(pgconn.ValidateConnectTargetSessionAttrsReadWrite).Pointer(),
		reflect.ValueOf(pgconn.ValidateConnectTargetSessionAttrsPrimary).Pointer():
		return new(lastHost)
	}
	return nil
}

// reorderHosts makes cc try the remembered host first, if there is one. It does nothing if l is nil.
func (l *lastHost) reorderHosts(ctx context.Context, cc *pgconn.Config) {
	if l == nil {
		return
	}

	last := l.host.Load()
	if last == nil {
		l.watchConnection(cc)
		return
	}
	l.startProbe(ctx, *cc)

	// A host can have two entries, with and without TLS, which must keep their order.
	var first, others []*pgconn.FallbackConfig
	for _, h := range listHosts(cc) {
		if h.Host == last.Host && h.Port == last.Port {
			first = append(first, h)
		} else {
			others = append(others, h)
		}
	}

	hosts := slices.Concat(first, others)
	cc.Host = hosts[0].Host
	cc.Port = hosts[0].Port
	cc.TLSConfig = hosts[0].TLSConfig
	cc.Fallbacks = hosts[1:]
}

// startProbe connects in the URL's order in the background, which updates the remembered host. At most one probe runs
// at a time, and it waits at most cc.ConnectTimeout for each address.
func (l *lastHost) startProbe(ctx context.Context, cc pgconn.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.cancelProbe != nil {
		return
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l.cancelProbe = cancel
	l.watchConnection(&cc)
	l.probes.Go(func() {
		defer cancel()
		if conn, err := pgconn.ConnectConfig(ctx, &cc); err == nil { // other connections report errors
			_ = conn.Close(ctx) // it was not used
		}

		l.mu.Lock()
		defer l.mu.Unlock()
		l.cancelProbe = nil
	})
}

// close stops probing. It does nothing if l is nil.
func (l *lastHost) close() {
	if l == nil {
		return
	}

	l.mu.Lock()
	l.closed = true
	if l.cancelProbe != nil {
		l.cancelProbe()
	}
	l.mu.Unlock()
	l.probes.Wait()
}

// watchConnection updates l when cc has connected. If the connection was slow and did not go to the first host, l
// remembers its host. Otherwise l forgets the remembered one.
func (l *lastHost) watchConnection(cc *pgconn.Config) {
	hosts := listHosts(cc)
	findHost := trackHosts(cc, hosts)
	slowAt := time.Now().Add(min(slowConnect, cc.ConnectTimeout))

	next := cc.AfterConnect // a Login may have set it
	cc.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		host := findHost(conn.Conn())
		if host == hosts[0] || time.Now().Before(slowAt) {
			host = nil
		}
		l.host.Store(host)

		if next == nil {
			return nil
		}
		return next(ctx, conn)
	}
}

// trackHosts returns a function that finds the host to which a connection of cc has gone, or returns nil. The driver
// reports only the IP address of a connection, so trackHosts makes cc record the results of its lookups.
func trackHosts(cc *pgconn.Config, hosts []*pgconn.FallbackConfig) func(net.Conn) *pgconn.FallbackConfig {
	type resolution struct{ host, ip string }
	var resolved sync.Map

	lookUp := cc.LookupFunc
	cc.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookUp(ctx, host)
		for _, ip := range ips {
			resolved.Store(resolution{host, net.ParseIP(ip).String()}, true)
		}
		return ips, err
	}

	return func(conn net.Conn) *pgconn.FallbackConfig {
		addr, ok := conn.RemoteAddr().(*net.TCPAddr)
		if !ok {
			return nil
		}
		for _, h := range hosts {
			if _, found := resolved.Load(resolution{h.Host, addr.IP.String()}); found && int(h.Port) == addr.Port {
				return h
			}
		}
		return nil
	}
}

// listHosts returns the hosts of cc in the order in which the driver tries them.
func listHosts(cc *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: cc.Host, Port: cc.Port, TLSConfig: cc.TLSConfig}}, cc.Fallbacks...)
}
