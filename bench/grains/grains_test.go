package grains

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const kind = "echo"

// echo is a grain that answers with what it is asked. It and its client do what the code
// does that protoc-gen-go-grain generates for one method.
type echo struct{ calls int }

func (e *echo) Receive(ctx actor.Context) {
	request, ok := ctx.Message().(*cluster.GrainRequest)
	if !ok {
		return
	}
	q := &wrapperspb.BytesValue{}
	if err := proto.Unmarshal(request.GetMessageData(), q); err != nil {
		ctx.Respond(cluster.NewGrainErrorResponse(cluster.ErrorReason_INVALID_ARGUMENT, err.Error()))
		return
	}
	e.calls++
	ctx.Respond(q)
}

func ask(c *cluster.Cluster, id string, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
	data, err := proto.Marshal(q)
	if err != nil {
		return nil, err
	}
	v, err := c.Request(id, kind, &cluster.GrainRequest{MessageData: data})
	if err != nil {
		return nil, err
	}
	reply, ok := v.(*wrapperspb.BytesValue)
	if !ok {
		return nil, fmt.Errorf("the reply is a %T: %v", v, v)
	}
	return reply, nil
}

// startGrains starts the first of the members with these ports, of which there are as many as
// ports, and knows all others as soon as they listen.
func startGrains(ctx context.Context, self int, ports []int) *cluster.Cluster {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
	system.ID = strconv.Itoa(self)
	config := cluster.Configure("bench", &members{ctx: ctx, ports: ports}, disthash.New(), remote.Configure("127.0.0.1", self), wallets,
		cluster.WithKinds(cluster.NewKind(kind, actor.PropsFromProducer(func() actor.Actor { return &echo{} }))))
	c := cluster.New(system, config)
	c.StartMember()
	return c
}

// members is a discovery that knows the ports of all members, whose ids these are.
type members struct {
	ctx   context.Context //nolint:containedctx // a lifetime: protoactor's interface has no ctx
	ports []int
}

func (m *members) StartMember(c *cluster.Cluster) error {
	go func() {
		all := make([]*cluster.Member, 0, len(m.ports))
		for _, port := range m.ports {
			if !m.listens(port) {
				return
			}
			all = append(all, &cluster.Member{Id: strconv.Itoa(port), Host: "127.0.0.1", Port: int32(port), Kinds: c.GetClusterKinds()})
		}
		c.MemberList.UpdateClusterTopology(all)
	}()
	return nil
}

// listens waits until somebody listens at the port; it returns false when ctx ended.
func (m *members) listens(port int) bool {
	for m.ctx.Err() == nil {
		var d net.Dialer
		if conn, err := d.DialContext(m.ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
			_ = conn.Close()
			return true
		}
		time.Sleep(50 * time.Millisecond)
	}
	return false
}

func (m *members) StartClient(c *cluster.Cluster) error { return m.StartMember(c) }

func (m *members) Shutdown(bool) error { return nil }
