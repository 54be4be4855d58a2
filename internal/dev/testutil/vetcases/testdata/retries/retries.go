// Package retries has functions that may run again.
package retries

import (
	"context"
	"net/http"
	"net/smtp"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var (
	flags = persistence.NewState[bool]("flag")
	isSet = persistence.Query(flags, "is-set", func(b bool, _ int) (bool, error) { return b, nil })
	set   = persistence.Update(flags, "set", func(_, b bool) (bool, error) { return b, nil }, func(b bool) bool { return b })
)

func unlock(ctx context.Context, r sharding.Router) {
	_ = set.Tell(ctx, r, "lock", false) // want `deferred command`
}

func unlockLive(ctx context.Context, r sharding.Router) { _ = set.Tell(ctx, r, "lock", false) }

var _ = schedule.New("deferred", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	defer set.Ask(ctx, r, "lock", false) // want `deferred command`
	defer func() {
		_, _ = set.Ask(context.WithoutCancel(ctx), r, "lock", false) // want `deferred command`
	}()
	defer unlock(ctx, r)

	live := sharding.Live(ctx)
	defer set.Ask(context.WithoutCancel(live), r, "lock", false)
	defer unlockLive(live, r)
	defer set.Ask(sharding.CommandID(ctx, "done"), r, "lock", false)
	defer isSet.Ask(ctx, r, "lock", 0)
	return set.Tell(ctx, r, "lock", true)
})

func mail() error {
	return smtp.SendMail("", nil, "", nil, nil) // want `smtp.SendMail is guarded by a query`
}

var _ = schedule.New("guarded", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
	for _, id := range []string{"a", "b"} {
		mailed, err := isSet.Ask(ctx, r, id, 0)
		if err != nil {
			return err
		}
		_, _ = http.Post("", "", nil)
		if mailed {
			continue
		}
		_ = mail()
		_, _ = http.Get("")
		_, _ = sharding.Record(ctx, id, func(context.Context) (bool, error) { return true, smtp.SendMail("", nil, "", nil, nil) })
	}
	if done, _ := isSet.Ask(ctx, r, "c", 0); !done {
		_, _ = http.Post("", "", nil) // want `http.Post is guarded by a query`
	}
	if done, _ := isSet.Ask(sharding.Live(ctx), r, "c", 0); !done {
		_, _ = http.Post("", "", nil)
	}
	_, err := sharding.Record(ctx, "choice", func(context.Context) (bool, error) {
		return isSet.Ask(ctx, r, "c", 0) // want `Record uses the outer context ctx`
	})
	return err
})

var _ = schedule.New("keyed", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
	done, err := isSet.Ask(ctx, r, "c", 0)
	if !done {
		_, err = http.Post("?key="+sharding.Key(ctx), "", nil)
	}
	return err
})

var _ = workflow.New("steps", func(ctx context.Context, parent *workflow.Run, _ int) (string, error) {
	return workflow.Step(ctx, parent, "work", func(ctx context.Context) (string, error) {
		r := sharding.RouterOf(ctx)
		defer set.Ask(ctx, r, "lock", false) // want `deferred command`
		if done, _ := isSet.Ask(ctx, r, "c", 0); !done {
			_, _ = http.Post("", "", nil) // want `http.Post is guarded by a query`
		}
		return "", nil
	})
})

func socket() (c api.SocketConfig[int, int, int]) {
	c = api.SocketConfig[int, int, int]{
		Receive: func(ctx context.Context, r sharding.Router, _ string, _, _ int) (*int, error) {
			defer set.Ask(ctx, r, "lock", false) // want `deferred command`
			defer set.Ask(sharding.Live(ctx), r, "lock", false)
			return nil, nil
		},
	}
	c.Receive = func(ctx context.Context, r sharding.Router, _ string, _, _ int) (*int, error) {
		defer set.Ask(ctx, r, "lock", false) // want `deferred command`
		return nil, nil
	}
	return c
}
