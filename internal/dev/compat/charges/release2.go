//go:build release2

package main

import (
	"fmt"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
)

type charge struct {
	Ref      string `json:"ref"`
	Discount int    `json:"discount"`
}

type refund struct {
	Ref string `json:"ref"`
}

func declareCommands(accounts *accountType) (addRoutes func(*api.Mux)) {
	charges := persistence.Handle(accounts, "charge", func(_ account, c charge) ([]booked, error) {
		return []booked{{c.Ref, fmt.Sprintf("charge coupon=0 discount=%d", c.Discount)}}, nil
	}, account.count)
	refunds := persistence.Handle(accounts, "refund", func(_ account, r refund) ([]booked, error) {
		return []booked{{r.Ref, "refund"}}, nil
	}, account.count)

	return func(m *api.Mux) {
		api.Handle(m, "POST /accounts/{id}/charge", charges)
		api.Handle(m, "POST /accounts/{id}/refund", refunds)
	}
}
