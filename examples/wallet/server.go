package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/holdfast-go/holdfast"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
)

// serveGRPC serves until the node stops. drain is how long load balancers need to notice a failing health check.
func serveGRPC(ctx context.Context, node *holdfast.Node, l net.Listener, drain time.Duration) error {
	streams, endStreams := context.WithCancel(context.WithoutCancel(ctx))
	defer endStreams()

	server, checks := grpc.NewServer(), health.NewServer()
	pb.RegisterWalletsServer(server, &service{node: node, log: slog.Default(), streams: streams})
	healthpb.RegisterHealthServer(server, checks)
	reflection.Register(server)

	shutdown := node.CoordinatedShutdown()
	_, errDrain := shutdown.AddTask(cs.BeforeServiceUnbind, "drain gRPC", 0, func(ctx context.Context) error {
		checks.Shutdown() // reports NOT_SERVING, while calls still succeed
		select {
		case <-time.After(drain):
		case <-ctx.Done():
		}
		return nil
	})
	_, errStop := shutdown.AddTask(cs.ServiceRequestsDone, "stop gRPC", 0, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, server.Stop)()
		// End the streams after clients have received GOAWAY, so that they reconnect to another node.
		defer time.AfterFunc(500*time.Millisecond, endStreams).Stop()
		server.GracefulStop()
		return nil
	})
	if err := errors.Join(errDrain, errStop); err != nil {
		return errors.Join(err, l.Close())
	}

	go func() {
		<-node.Done() // a node that has failed may skip the tasks
		server.Stop()
	}()
	return server.Serve(l)
}
