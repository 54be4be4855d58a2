//go:build !release2

package main

import (
	"fmt"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
)

type charge struct {
	Ref    string `json:"ref"`
	Coupon int    `json:"coupon"`
}

func declareCommands(accounts *accountType) (addRoutes func(*api.Mux)) {
	charges := persistence.Handle(accounts, "charge", func(_ account, c charge) ([]booked, error) {
		return []booked{{c.Ref, fmt.Sprintf("charge coupon=%d discount=0", c.Coupon)}}, nil
	}, account.count)
	return func(m *api.Mux) { api.Handle(m, "POST /accounts/{id}/charge", charges) }
}
