package postgres

import (
	"context"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// lastHost remembers the host of the URL that has accepted the latest connection. If an earlier host is frozen, each new
// connection would otherwise wait for it for ConnectTimeout.
type lastHost struct {
	host atomic.Pointer[pgconn.FallbackConfig]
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

// reorderHosts makes cc try the remembered host first, and remember the host that it connects to. It does nothing if l is nil.
func (l *lastHost) reorderHosts(cc *pgconn.Config) {
	if l == nil {
		return
	}

	// A host can have two entries, with and without TLS, which must keep their order.
	var first, others []*pgconn.FallbackConfig
	last := l.host.Load()
	for _, h := range listHosts(cc) {
		if last != nil && h.Host == last.Host && h.Port == last.Port {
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
	l.watchConnection(cc)
}

// watchConnection makes cc remember its host. The driver reports only the address, so the lookups are recorded too.
func (l *lastHost) watchConnection(cc *pgconn.Config) {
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

	hosts := listHosts(cc)
	findHost := func(conn net.Conn) *pgconn.FallbackConfig {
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

	next := cc.AfterConnect // a Login may have set it
	cc.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		l.host.Store(findHost(conn.Conn()))
		if next == nil {
			return nil
		}
		return next(ctx, conn)
	}
}

// listHosts returns the hosts of cc in the order in which the driver tries them.
func listHosts(cc *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: cc.Host, Port: cc.Port, TLSConfig: cc.TLSConfig}}, cc.Fallbacks...)
}
