package main

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
	"github.com/holdfast-go/holdfast/sharding"
)

// service implements the gRPC methods on one node.
type service struct {
	pb.UnimplementedWalletsServer

	node *holdfast.Node
	log  *slog.Logger
	// streams is canceled when the open streams must end.
	streams context.Context //nolint:containedctx // it lives as long as the server
}

// Deposit adds money to a wallet.
func (s *service) Deposit(ctx context.Context, q *pb.Amount) (*pb.Wallet, error) {
	return s.runCommand(ctx, deposit, q)
}

// Pay takes money from a wallet.
func (s *service) Pay(ctx context.Context, q *pb.Amount) (*pb.Wallet, error) {
	return s.runCommand(ctx, pay, q)
}

func (s *service) runCommand(ctx context.Context, m sharding.Method[*pb.Amount, *pb.Wallet], q *pb.Amount) (*pb.Wallet, error) {
	id, err := scopeID(ctx, q.GetWalletId())
	if err != nil {
		return nil, err
	}

	key := readMetadata(ctx, "idempotency-key")
	if key == "" {
		return nil, status.Error(codes.InvalidArgument, "exactly one idempotency-key is required")
	}

	wallet, err := m.Ask(sharding.CommandID(ctx, "rpc:"+key), s.node, id, q)
	if err != nil {
		return nil, s.convertError(ctx, err)
	}
	return wallet, nil
}

// Watch streams a wallet until the client or the node stops.
func (s *service) Watch(q *pb.WatchRequest, stream grpc.ServerStreamingServer[pb.Wallet]) error {
	id, err := scopeID(stream.Context(), q.GetWalletId())
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(s.streams, cancel)()

	for wallet, err := range get.Watch(ctx, s.node, id, struct{}{}) {
		if s.streams.Err() != nil {
			break
		}
		if err != nil {
			return s.convertError(ctx, err)
		}
		if err := stream.Send(wallet); err != nil {
			return err
		}
	}
	return status.Error(codes.Unavailable, "the node is stopping; call Watch again")
}

// scopeID returns the entity ID of a tenant's wallet. It trusts x-tenant, which an authenticating gateway must set.
func scopeID(ctx context.Context, wallet string) (string, error) {
	tenant := readMetadata(ctx, "x-tenant")
	switch {
	case tenant == "" || strings.Contains(tenant, "/"):
		return "", status.Error(codes.Unauthenticated, "exactly one x-tenant without a slash is required")
	case wallet == "":
		return "", status.Error(codes.InvalidArgument, "wallet_id is required")
	}
	return api.Caller{Tenant: tenant}.Scope(wallet), nil
}

// readMetadata returns "" unless the key has exactly one value.
func readMetadata(ctx context.Context, key string) string {
	if values := metadata.ValueFromIncomingContext(ctx, key); len(values) == 1 {
		return values[0]
	}
	return ""
}

var statusCodes = map[sharding.Code]codes.Code{
	sharding.Malformed:     codes.InvalidArgument,
	sharding.TooLarge:      codes.InvalidArgument,
	sharding.CommandReused: codes.InvalidArgument,
	sharding.Overloaded:    codes.ResourceExhausted,
	sharding.Unavailable:   codes.Unavailable,
	sharding.Dropped:       codes.Unavailable,
	sharding.Stopped:       codes.Unavailable,
	sharding.UnknownMethod: codes.Unavailable,
	sharding.Lost:          codes.Unavailable,      // may have run
	sharding.Timeout:       codes.DeadlineExceeded, // may have run
}

// convertError returns the status for a failed call. It logs internal details instead of sending them.
func (s *service) convertError(ctx context.Context, err error) error {
	code := sharding.CodeOf(err)
	refusal, _ := sharding.AsRefusal(err)
	switch {
	case code == sharding.Rejected && errors.Is(err, errAmount):
		return status.Error(codes.InvalidArgument, refusal.Code)
	case code == sharding.Rejected:
		return status.Error(codes.FailedPrecondition, refusal.Code)
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case statusCodes[code] != codes.OK:
		return status.Error(statusCodes[code], string(code))
	}

	s.log.ErrorContext(ctx, "call failed", slog.Any("error", err))
	return status.Error(codes.Internal, string(code))
}
