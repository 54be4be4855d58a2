//go:build system && unix

package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// The offsets of a node's ports.
const (
	apiPort = iota
	managementPort
	grpcPort
	clusterPort
	portsPerNode
)

// A rolling update of real processes fails no unary call, although the client has no retry policy, and logs no warning.
func TestRollingUpdate(t *testing.T) {
	program, dir, base := buildtest.Program(t, "examples/wallet"), t.TempDir(), porttest.Row(t, 3*portsPerNode)
	addr := func(node, port int) string { return fmt.Sprint("127.0.0.1:", base+node*portsPerNode+port) }
	startNode := func(i int, version string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, "serve", "--data="+dir, "--app-version="+version, "--advertise=127.0.0.1",
			"--api-addr="+addr(i, apiPort), "--management-addr="+addr(i, managementPort), "--cluster-addr="+addr(i, clusterPort),
			"--contact-points="+addr(0, managementPort)+","+addr(1, managementPort)+","+addr(2, managementPort),
			"--stable-margin=200ms", "--drain-idle=100ms", "--rpc-drain=1s", "--log-level=warn")
		log := &strings.Builder{}
		cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, log, log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}

		t.Cleanup(func() {
			_ = cmd.Wait() // the context has killed it
			if t.Failed() {
				t.Logf("node %d of version %s: %v\n%s", i, version, cmd.ProcessState, log)
			}
		})
		return cmd
	}
	nodes := []*exec.Cmd{startNode(0, "1.0.0"), startNode(1, "1.0.0"), startNode(2, "1.0.0")}
	client := dialNodes(t, addr(0, grpcPort), addr(1, grpcPort), addr(2, grpcPort))

	var served sync.Map
	var calls atomic.Int64
	var callers sync.WaitGroup
	running, stop := context.WithCancel(t.Context())
	defer callers.Wait()
	defer stop()

	for wallet := range 8 {
		callers.Go(func() {
			for n := int64(1); wait.Sleep(running, 20*time.Millisecond); n++ {
				var server peer.Peer
				ctx, cancel := context.WithTimeout(addMetadata(context.WithoutCancel(running), "acme", fmt.Sprint(n)), waittest.Limit(t))
				got, err := client.Deposit(ctx, &pb.Amount{WalletId: fmt.Sprint(wallet), Cents: 1}, grpc.Peer(&server), grpc.WaitForReady(n == 1))
				cancel()
				if got.GetCents() != n {
					t.Errorf("got %v and %v, want %d cents", got, err, n)
					stop()
					return
				}
				served.Store(server.Addr.String(), true)
				calls.Add(1)
			}
		})
	}

	awaitCalls := func() {
		served.Clear()
		for i := range nodes {
			waittest.Until(t, fmt.Sprint("a call to node ", i), func() bool {
				_, ok := served.Load(addr(i, grpcPort))
				return ok || running.Err() != nil
			})
		}
	}
	for _, version := range []string{"2.0.0", "1.0.0"} {
		for i, old := range nodes {
			awaitCalls()
			stopNode(t, old)
			nodes[i] = startNode(i, version)
		}
	}
	awaitCalls()
	t.Logf("%d calls succeeded", calls.Load())
}

// stopNode stops a node gracefully, and checks its log.
func stopNode(t *testing.T, cmd *exec.Cmd) {
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the node exited with %v", err)
	}

	for line := range strings.Lines(fmt.Sprint(cmd.Stdout)) {
		t.Errorf("got the warning %s", line)
	}
}

// dialNodes returns a client that balances its calls among the healthy nodes.
func dialNodes(t *testing.T, addrs ...string) pb.WalletsClient {
	var state resolver.State
	for _, addr := range addrs {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: addr})
	}
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(state)

	reconnect := backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	conn, err := grpc.NewClient("nodes:///wallet", grpc.WithResolvers(nodes), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: waittest.Limit(t)}),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}`))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewWalletsClient(conn)
}
