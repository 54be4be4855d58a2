package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/examples/shop/internal/devqueue"
)

// dev stands in for the broker, the warehouse and the login service on a developer's machine.
func dev(d *app.Dev) error {
	if flags.Queue == "" {
		q, err := devqueue.Start(context.Background(), filepath.Join(d.Data, "queue"))
		if err != nil {
			return err
		}
		if err := q.Deliver(context.Background(), Delivery{"first", "demo", "mug", 100, 300}); err != nil {
			return err
		}
		d.Args = append(d.Args, "--queue="+q.URL())
		d.Hints = append(d.Hints, [2]string{"NATS", q.URL()})
	}

	secret := cmp.Or(flags.Secret, rand.Text())
	d.Args = append(d.Args, "--jwt-secret="+secret)
	token, err := signIn(secret, "demo", "anna", true)
	put := fmt.Sprintf(`curl -X PUT -H "Authorization: Bearer $TOKEN" %s`, d.URLs[0])
	d.Hints = append(d.Hints,
		[2]string{"Live page", d.URLs[0] + "/#" + token},
		[2]string{"Sign in", "TOKEN=" + token},
		[2]string{"Add to cart", put + "/cart/mug -d quantity=2"},
		[2]string{"Check out", put + "/orders/1"})
	return err
}

// signIn returns a token that is valid for a day.
func signIn(secret, tenant, user string, staff bool) (string, error) {
	c := claims{jwt.RegisteredClaims{Subject: user, ExpiresAt: jwt.NewNumericDate(time.Now().Add(24 * time.Hour))}, tenant, staff}
	return jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString([]byte(secret))
}
