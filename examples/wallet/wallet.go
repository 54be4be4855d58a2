package main

import (
	"math"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	errAmount = sharding.Reject("invalid-amount")
	errFunds  = sharding.Reject("insufficient-funds")

	wallets = newWallets()
	deposit = persistence.Handle(wallets, "deposit", decideDeposit, showWallet)
	pay     = persistence.Handle(wallets, "pay", decidePayment, showWallet)
	get     = persistence.Query(wallets, "get", func(w *pb.Wallet, _ struct{}) (*pb.Wallet, error) { return w, nil })
)

func newWallets() *persistence.Type[*pb.Wallet, proto.Message] {
	t := persistence.NewType("wallet", applyEvent)
	persistence.Event[*pb.Deposited](t, "deposited")
	persistence.Event[*pb.Paid](t, "paid")
	return t
}

func applyEvent(w *pb.Wallet, event proto.Message) *pb.Wallet {
	if w == nil {
		w = &pb.Wallet{}
	}

	switch e := event.(type) {
	case *pb.Deposited:
		w.Cents += e.GetCents()
	case *pb.Paid:
		w.Cents -= e.GetCents()
	}
	return w
}

func decideDeposit(w *pb.Wallet, q *pb.Amount) ([]proto.Message, error) {
	if q.GetCents() <= 0 || q.GetCents() > math.MaxInt64-w.GetCents() {
		return nil, errAmount
	}
	return []proto.Message{&pb.Deposited{Cents: q.GetCents()}}, nil
}

func decidePayment(w *pb.Wallet, q *pb.Amount) ([]proto.Message, error) {
	switch {
	case q.GetCents() <= 0:
		return nil, errAmount
	case q.GetCents() > w.GetCents():
		return nil, errFunds
	}
	return []proto.Message{&pb.Paid{Cents: q.GetCents()}}, nil
}

func showWallet(w *pb.Wallet) *pb.Wallet { return w }
