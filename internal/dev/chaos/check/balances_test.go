package check

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

func TestTransfersWithoutStore(t *testing.T) {
	for name, c := range map[string]struct {
		class    load.Class
		status   int
		from, to int64
		readAt   time.Duration
		want     Rule
	}{
		"arrived":        {load.OK, 200, 70, 30, 5, ""},
		"lost":           {load.OK, 200, 70, 0, 5, MoneyConserved},
		"in progress":    {load.OK, 202, 70, 0, 5, ""},
		"unknown":        {load.Unknown, 0, 100, 0, 5, ""},
		"paid twice":     {load.Unknown, 0, 70, 60, 5, MoneyConserved},
		"rejected":       {load.Refused, 422, 100, 0, 5, ""},
		"not refunded":   {load.Refused, 422, 70, 0, 5, MoneyConserved},
		"read too early": {load.OK, 200, 100, 0, 3, Seen},
	} {
		found, _ := Responses([]load.Record{
			{Kind: load.Deposit, Account: "a", Key: "1", Amount: 100, Sent: 1, Done: 2, Class: load.OK, Sequence: 1, Balance: 100},
			{Kind: load.Transfer, Account: "a", To: "b", Key: "2", Amount: 30, Sent: 3, Done: 4, Class: c.class, Status: c.status},
			{Kind: load.Read, Account: "a", Sent: c.readAt, Done: 6, Class: load.OK, Balance: c.from},
			{Kind: load.Read, Account: "b", Sent: c.readAt, Done: 6, Class: load.OK, Balance: c.to},
		}, time.Minute)

		if got := append(found, Violation{})[0].Rule; got != c.want {
			t.Errorf("%s: got %v, want the rule %q", name, found, c.want)
		}
	}
}
