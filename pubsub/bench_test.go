package pubsub_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// fixed is a cluster with static membership.
type fixed struct {
	self    member.Node
	members []member.Member
}

func (f *fixed) Self() member.Node { return f.self }

func (f *fixed) Observe(o sharding.TableObserver) {
	o.TableReset(sharding.TableView{Generation: 1, Index: 1, Members: f.members})
}

// BenchmarkFanOut publishes on one node to subscribers on both of two, over
// loopback. An operation is one message to all; bare is the same number of sends
// to channels.
func BenchmarkFanOut(b *testing.B) {
	for _, n := range []int{10, 1000} {
		var bare float64
		b.Run(fmt.Sprint("bare channels/", n), func(b *testing.B) { bare = benchmarkChannels(b, n) })
		b.Run(fmt.Sprint("topic on two nodes/", n), func(b *testing.B) {
			if rate := benchmarkFanOut(b, n); bare > 0 {
				b.ReportMetric(rate/bare, "of-bare")
			}
		})
	}
}

func benchmarkChannels(b *testing.B, subscribers int) float64 {
	var readers sync.WaitGroup
	chs := make([]chan line, subscribers)
	for i := range chs {
		chs[i] = make(chan line, pubsub.DefaultBuffer)
		readers.Go(func() {
			for range chs[i] {
			}
		})
	}

	b.ResetTimer()
	for i := range b.N {
		for _, ch := range chs {
			ch <- line{"a", i}
		}
	}

	for _, ch := range chs {
		close(ch)
	}
	readers.Wait()
	rate := float64(b.N*subscribers) / b.Elapsed().Seconds()
	b.ReportMetric(rate, "deliveries/s")
	return rate
}

func benchmarkFanOut(b *testing.B, subscribers int) float64 {
	var run sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	b.Cleanup(func() { cancel(); run.Wait() })
	var endpoints []*remote.Endpoint
	var members []member.Member
	for _, id := range []member.NodeID{"a", "b"} {
		e, err := remote.New(remote.Config{Self: member.Node{ID: id, Addr: "127.0.0.1:0"}, Cluster: "bench"})
		if err != nil {
			b.Fatal(err)
		}
		endpoints = append(endpoints, e)
		members = append(members, member.Member{Node: e.Self(), Status: member.Up})
	}

	var nodes []*pubsub.PubSub
	for _, e := range endpoints {
		ps, err := pubsub.New(pubsub.Config{Cluster: &fixed{e.Self(), members}, Transport: e})
		if err != nil {
			b.Fatal(err)
		}
		run.Go(func() { _ = e.Run(ctx) })
		run.Go(func() { _ = ps.Run(ctx) })
		nodes = append(nodes, ps)
	}

	var readers sync.WaitGroup
	credit := make(chan struct{}, pubsub.DefaultBuffer/2) // so that nothing is dropped
	for i := range subscribers {
		s, err := room.Subscribe(nodes[i%2], pubsub.Options{})
		if err != nil {
			b.Fatal(err)
		}
		if i == 1 { // on the other node, behind the wire
			readers.Go(func() {
				for range s.C() {
					<-credit
				}
			})
			continue
		}

		readers.Go(func() {
			for range s.C() {
			}
		})
	}

	if err := nodes[1].AwaitSubscriptions(ctx); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		credit <- struct{}{}
		if err := room.Publish(ctx, nodes[0], line{"a", i}); err != nil {
			b.Fatal(err)
		}
	}

	for range cap(credit) {
		credit <- struct{}{}
	}
	b.StopTimer()
	rate := float64(b.N*subscribers) / b.Elapsed().Seconds()
	b.ReportMetric(rate, "deliveries/s")
	dropped := nodes[0].Stats().Dropped + nodes[1].Stats().Dropped
	b.ReportMetric(float64(dropped)/float64(b.N*subscribers), "dropped/delivery")
	cancel()
	run.Wait()
	readers.Wait()
	return rate
}
