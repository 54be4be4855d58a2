package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/dns"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/gateway"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/cmd/internal/peers"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

type serveFlags struct {
	Query           string        `arg:"--query,env:HOLDFAST_CHAT_QUERY" help:"DNS name that resolves to all nodes, such as chat.test.example.local. Equivalent to --discovery dns:NAME?polling-interval=…"`
	PollingInterval time.Duration `arg:"--polling-interval,env:HOLDFAST_CHAT_POLLING_INTERVAL" default:"5s" help:"Time between DNS lookups of --query."`

	TokenSecret     string        `arg:"--token-secret,env:HOLDFAST_CHAT_TOKEN_SECRET" help:"Secret for signing tokens. It must be at least 32 bytes and the same on all nodes. To rotate it, list multiple secrets separated by spaces; the first one signs."`
	TokenSecretFile app.Path      `arg:"--token-secret-file,env:HOLDFAST_CHAT_TOKEN_SECRET_FILE" help:"File with one token secret per line."`
	TokenTTL        time.Duration `arg:"--token-ttl,env:HOLDFAST_CHAT_TOKEN_TTL" default:"1h" help:"Lifetime of a token. The page renews its token automatically."`
	Origins         app.List      `arg:"--origins,env:HOLDFAST_CHAT_ORIGINS" help:"Additional hosts whose pages may connect, such as chat.example.com or *.example.com."`
	APIPeers        app.List      `arg:"--api-peers,env:HOLDFAST_API_PEERS" help:"Addresses of this chat on other nodes, such as http://127.0.0.1:9101, which the page uses if its own node fails."`
	MaxSockets      int           `arg:"--max-sockets,env:HOLDFAST_CHAT_MAX_SOCKETS" default:"5000" help:"Maximum number of WebSockets on this node."`
	MaxRooms        int           `arg:"--max-rooms,env:HOLDFAST_CHAT_MAX_ROOMS" default:"1000" help:"Maximum number of rooms that this node's clients may be in."`
	Rate            float64       `arg:"--rate,env:HOLDFAST_CHAT_RATE" default:"10" help:"Requests per second per client, with bursts of four times as many. Clients with the same name on this node share twice this rate."`
	PingEvery       time.Duration `arg:"--ping-every,env:HOLDFAST_CHAT_PING_EVERY" default:"25s" help:"Maximum time between pings to a client. It must be shorter than the load balancer's idle timeout."`
	IdleTimeout     time.Duration `arg:"--idle-timeout,env:HOLDFAST_CHAT_IDLE_TIMEOUT" default:"2h" help:"Time after which an inactive client is disconnected."`
	AskTimeout      time.Duration `arg:"--ask-timeout,env:HOLDFAST_CHAT_ASK_TIMEOUT" default:"15s" help:"Time limit for a request to a room, including all retries."`
	DrainSpread     time.Duration `arg:"--drain-spread,env:HOLDFAST_CHAT_DRAIN_SPREAD" default:"10s" help:"Period over which a stopping node asks its clients to reconnect elsewhere."`

	signer *token.Signer // set by check
}

// maxSecrets limits the size of the secrets file in bytes.
const maxSecrets = 8 << 10

// secrets returns the token secrets from the flag or the file.
func (c *serveFlags) secrets() ([]string, error) {
	switch {
	case c.TokenSecret != "" && c.TokenSecretFile != "":
		return nil, app.Usagef("--token-secret and --token-secret-file are both given: leave one out")
	case c.TokenSecret != "":
		return splitSecrets(c.TokenSecret), nil
	case c.TokenSecretFile == "":
		return nil, app.Usagef("there is no secret for tokens: give --token-secret-file, or HOLDFAST_CHAT_TOKEN_SECRET, the same on all nodes; 'openssl rand -hex 32' makes one")
	}

	text, err := textfile.File(string(c.TokenSecretFile), maxSecrets)
	if err != nil {
		return nil, app.Usagef("--token-secret-file: %v", err)
	}
	var secrets []string
	for _, line := range textfile.Lines(text) {
		secrets = append(secrets, splitSecrets(line)...)
	}
	return secrets, nil
}

// splitSecrets splits a line into secrets at spaces. A comma can be part of a secret, so it is a separator only if
// every resulting part is long enough.
func splitSecrets(line string) (secrets []string) {
	for word := range strings.FieldsSeq(line) {
		parts := strings.FieldsFunc(word, func(r rune) bool { return r == ',' })
		if slices.ContainsFunc(parts, func(part string) bool { return len(part) < token.MinSecret }) {
			parts = []string{word}
		}
		secrets = append(secrets, parts...)
	}
	return secrets
}

// applyQuery turns --query into the node's discovery.
func (c *serveFlags) applyQuery(cfg *holdfast.Config) error {
	switch {
	case c.Query == "":
		return nil
	case cfg.Discovery != nil:
		return errors.New("--query cannot be combined with --discovery or --contact-points")
	case strings.ContainsAny(c.Query, "?:/ "):
		return fmt.Errorf("--query must be a plain DNS name; got %q", c.Query)
	}
	d, err := dns.New(dns.Config{Query: c.Query, PollingInterval: c.PollingInterval, Logger: cfg.Logger})
	if err != nil {
		return fmt.Errorf("--query: %w", err)
	}
	cfg.Discovery = d
	return nil
}

// check validates the chat's own flags and creates the signer for tokens.
func (c *serveFlags) check(cfg *holdfast.Config) error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, app.Usagef(format, args...)) }
	secrets, err := c.secrets()
	if err == nil {
		if c.signer, err = token.New(secrets...); err != nil {
			err = app.Usagef("--token-secret: %v", err)
		}
	}

	errs = append(errs, err, peers.Check(c.APIPeers), c.applyQuery(cfg))
	for _, f := range []struct {
		flag string
		v    float64
	}{
		{"--polling-interval", c.PollingInterval.Seconds()},
		{"--token-ttl", c.TokenTTL.Seconds()},
		{"--max-sockets", float64(c.MaxSockets)},
		{"--max-rooms", float64(c.MaxRooms)},
		{"--rate", c.Rate},
		{"--ping-every", c.PingEvery.Seconds()},
		{"--idle-timeout", c.IdleTimeout.Seconds()},
		{"--ask-timeout", c.AskTimeout.Seconds()},
		{"--drain-spread", c.DrainSpread.Seconds()},
	} {
		if f.v <= 0 {
			report("%s is %v: it must be positive", f.flag, f.v)
		}
	}

	if c.Rate > maxRate {
		report("--rate is %v: at most %d", c.Rate, maxRate)
	}
	return errors.Join(errs...)
}

// maxRate is the maximum value of --rate.
const maxRate = 1_000_000

// gatewayConfig returns the configuration of the node's part of the chat.
func (c *serveFlags) gatewayConfig(cfg *holdfast.Config) gateway.Config {
	_, port, _ := net.SplitHostPort(cfg.HTTP.Addr) // already validated
	burst := max(1, int(4*c.Rate))
	return gateway.Config{
		Tokens: c.signer, Store: cfg.Journal, Logger: cfg.Logger, NodeName: cmp.Or(cfg.Name, net.JoinHostPort(cfg.Host, port)),
		TokenTTL: c.TokenTTL, Origins: c.Origins, Peers: c.APIPeers, MaxRooms: c.MaxRooms, PingEvery: c.PingEvery, IdleTimeout: c.IdleTimeout, AskTimeout: c.AskTimeout,
		SocketRate: gateway.Rate{PerSecond: c.Rate, Burst: burst}, NameRate: gateway.Rate{PerSecond: 2 * c.Rate, Burst: 2 * burst},
	}
}

// socketsConfig returns the configuration for draining WebSockets at shutdown.
func (c *serveFlags) socketsConfig() httpapi.SocketsConfig {
	return httpapi.SocketsConfig{Max: c.MaxSockets, Spread: c.DrainSpread}
}
