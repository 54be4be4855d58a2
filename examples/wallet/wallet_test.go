package main

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/holdfast-go/holdfast"
	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// runCluster calls f with an in-memory connection to the first node of a simulated cluster.
func runCluster(t *testing.T, f func(c *holdfasttest.Cluster, conn *grpc.ClientConn)) {
	var listeners sync.Map
	startServer := func(n *holdfast.Node) http.Handler {
		l := bufconn.Listen(1 << 16)
		listeners.Store(n, l)
		go func() { _ = serveGRPC(context.Background(), n, l, 3*time.Second) }() // calls fail if it does
		return http.NotFoundHandler()
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{wallets}, Handler: startServer}, func(c *holdfasttest.Cluster) {
		found, _ := listeners.Load(c.Node(0))
		l, _ := found.(*bufconn.Listener)
		conn, err := grpc.NewClient("passthrough:wallet", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
		if err != nil {
			c.Fatal(err)
		}
		defer func() { _ = conn.Close() }()

		f(c, conn)
	})
}

func addMetadata(ctx context.Context, tenant, key string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-tenant", tenant, "idempotency-key", key)
}

func TestStatusCodes(t *testing.T) {
	runCluster(t, func(c *holdfasttest.Cluster, conn *grpc.ClientConn) {
		client := pb.NewWalletsClient(conn)
		if _, err := client.Deposit(addMetadata(c.Context(), "acme", "first"), &pb.Amount{WalletId: "w", Cents: 100}); err != nil {
			c.Fatal(err)
		}

		for _, tt := range []struct {
			name, tenant, key string
			cents, left       int64
			want              codes.Code
		}{
			{"payment", "acme", "a", 30, 70, codes.OK},
			{"retry", "acme", "a", 30, 70, codes.OK},
			{"reused key", "acme", "a", 31, 0, codes.InvalidArgument},
			{"no key", "acme", "", 30, 0, codes.InvalidArgument},
			{"negative amount", "acme", "b", -1, 0, codes.InvalidArgument},
			{"insufficient funds", "acme", "c", 71, 0, codes.FailedPrecondition},
			{"other tenant", "other", "a", 30, 0, codes.FailedPrecondition},
			{"no tenant", "", "d", 30, 0, codes.Unauthenticated},
		} {
			got, err := client.Pay(addMetadata(c.Context(), tt.tenant, tt.key), &pb.Amount{WalletId: "w", Cents: tt.cents})
			if status.Code(err) != tt.want || got.GetCents() != tt.left {
				c.Errorf("%s: got %v and %v, want %d cents and %v", tt.name, got, err, tt.left, tt.want)
			}
		}
	})
}

// A stopping node first fails its health check while it still serves, and then closes its streams.
func TestStreamDuringStop(t *testing.T) {
	runCluster(t, func(c *holdfasttest.Cluster, conn *grpc.ClientConn) {
		ctx, client := addMetadata(c.Context(), "acme", "a"), pb.NewWalletsClient(conn)
		stream, err := client.Watch(ctx, &pb.WatchRequest{WalletId: "w"})
		if err != nil {
			c.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			c.Fatal(err)
		}

		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(func() { c.Replace(0) })
		time.Sleep(time.Second)
		if got, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); got.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			c.Errorf("got the health %v and %v, want NOT_SERVING", got, err)
		}

		if _, err := client.Deposit(ctx, &pb.Amount{WalletId: "w", Cents: 5}); err != nil {
			c.Error(err)
		}
		if got, err := stream.Recv(); got.GetCents() != 5 {
			c.Errorf("got %v and %v, want 5 cents", got, err)
		}
		if _, err := stream.Recv(); status.Code(err) != codes.Unavailable || status.Convert(err).Message() != "the node is stopping; call Watch again" {
			c.Errorf("got %v, want a request to reconnect", err)
		}
	})
}
