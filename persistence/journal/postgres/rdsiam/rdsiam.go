package rdsiam

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/platform/awsapi"
)

const (
	// lifetime is the lifetime of a token, the longest that RDS accepts. The token is only needed to connect.
	lifetime = 15 * time.Minute
	// emptyPayload is the SHA-256 of an empty payload.
	emptyPayload = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// Login is a postgres.Login that creates a token for each connection. The zero value is
// ready to use.
type Login struct {
	// Region is the AWS region. It defaults to the region in the server's host name, and
	// then to AWS_REGION.
	Region string

	mu  sync.Mutex
	cfg *aws.Config // refreshes the credentials automatically
}

// BeforeConnect signs a token for the server and user of c, and sets it as the password.
func (l *Login) BeforeConnect(ctx context.Context, c *pgx.ConnConfig) error {
	if c.TLSConfig == nil {
		return errors.New("journal/postgres/rdsiam: RDS takes tokens over TLS only: add sslmode=verify-full to the URL")
	}
	for _, f := range c.Fallbacks {
		if f.Host != c.Host || f.Port != c.Port {
			return errors.New("journal/postgres/rdsiam: a token is good for one server: name one host, such as the cluster's endpoint")
		}
	}

	cfg, err := l.config(ctx, c.Host)
	if err != nil {
		return fmt.Errorf("journal/postgres/rdsiam: %w", err)
	}
	credentials, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return fmt.Errorf("journal/postgres/rdsiam: there are no credentials: give the task a role with rds-db:connect: %w", err)
	}
	c.Password, err = token(ctx, credentials, cfg.Region, net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), c.User, time.Now())
	return err
}

func (l *Login) config(ctx context.Context, host string) (*aws.Config, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg == nil {
		region := l.Region
		if region == "" {
			region = regionOf(host)
		}
		cfg, err := awsapi.Load(ctx, region)
		if err != nil {
			return nil, err
		}
		l.cfg = &cfg
	}
	return l.cfg, nil
}

// regionOf returns the region in a name such as bank.cluster-x.eu-central-1.rds.amazonaws.com, "" if it has
// none.
func regionOf(host string) string {
	before, _, found := strings.Cut(host, ".rds.amazonaws.com")
	if !found {
		return ""
	}
	return before[strings.LastIndexByte(before, '.')+1:]
}

// token returns a token, which is a signed URL without its scheme.
func token(ctx context.Context, credentials aws.Credentials, region, server, user string, now time.Time) (string, error) {
	query := url.Values{
		"Action": {"connect"}, "DBUser": {user}, "X-Amz-Expires": {strconv.Itoa(int(lifetime.Seconds()))},
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+server+"/?"+query.Encode(), http.NoBody)
	if err != nil {
		return "", fmt.Errorf("journal/postgres/rdsiam: %w", err)
	}
	signed, _, err := v4.NewSigner().PresignHTTP(ctx, credentials, r, emptyPayload, "rds-db", region, now.UTC())
	if err != nil {
		return "", fmt.Errorf("journal/postgres/rdsiam: %w", err)
	}
	return strings.TrimPrefix(signed, "https://"), nil
}
