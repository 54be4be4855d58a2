package holdfasttest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	leagues     = persistence.NewState[[]string]("league")
	seasons     = persistence.Query(leagues, "seasons", func(s []string, _ struct{}) ([]string, error) { return s, nil })
	closeSeason = persistence.Update(leagues, "close", func(s []string, day string) ([]string, error) {
		return append(slices.Clone(s), day), nil
	}, func(s []string) int { return len(s) })
)

// weeklySchedule returns a schedule that closes a season, and then needs d to finish.
func weeklySchedule(d time.Duration) *schedule.Schedule {
	return schedule.New("season", "0 3 * * MON", "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		if _, err := closeSeason.Ask(ctx, r, "main", due.Format(time.DateOnly)); err != nil {
			return err
		}
		time.Sleep(d)
		return ctx.Err()
	})
}

func TestRunSchedule(t *testing.T) {
	weekly := weeklySchedule(0)
	Run(t, Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{leagues, weekly}}, func(c *Cluster) {
		due := weekly.Next(time.Now())
		c.RunSchedule("season", due)
		c.RunSchedule("season", weekly.Next(due))
		c.RunSchedule("season", due) // its commands have already run
		c.RunSchedule("season", due.AddDate(-1, 0, 0))
		got, err := seasons.Ask(c.Context(), c, "main", struct{}{})
		if want := []string{"2000-01-03", "2000-01-10", "1999-01-03"}; err != nil || !slices.Equal(got, want) {
			c.Errorf("got %v, %v, want %v", got, err, want)
		}
	})
}

// RunSchedule waits for a run that is interrupted and repeated, whichever node crashes.
func TestRunScheduleWithCrash(t *testing.T) {
	weekly := weeklySchedule(2 * time.Second)
	Run(t, Config{Runs: 3, Entities: []sharding.Entity{leagues, weekly}}, func(c *Cluster) {
		c.Go(func(context.Context) {
			time.Sleep(time.Second)
			c.Kill(int(c.Seed() % 3))
		})
		start := time.Now()
		c.RunSchedule("season", weekly.Next(start))
		if took := time.Since(start); took < 2*time.Second {
			c.Errorf("RunSchedule returned after %v, before the run could finish", took)
		}
		if got, err := seasons.Ask(c.Context(), c, "main", struct{}{}); err != nil || len(got) != 1 {
			c.Errorf("got %v, %v, want one season", got, err)
		}
	})
}

func TestRunScheduleFailures(t *testing.T) {
	broken := schedule.New("broken", "@weekly", "UTC", func(context.Context, sharding.Router, time.Time) error { return errors.New("no ledger") })
	for name, want := range map[string]string{"broken": "has failed 5 times: no ledger", "missing": errNoSchedule.Error()} {
		cfg := Config{Nodes: 1, Entities: []sharding.Entity{broken}}.withDefaults()
		if failure := runOnce(t, cfg, 1, func(c *Cluster) { c.RunSchedule(name, time.Now()) }); !strings.Contains(failure, want) {
			t.Errorf("%s: got the failure %q, want %q", name, failure, want)
		}
	}
}
