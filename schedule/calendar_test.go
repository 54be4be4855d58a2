package schedule

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

func nothing(context.Context, sharding.Router, time.Time) error { return nil }

func TestNext(t *testing.T) {
	for _, c := range []struct{ expression, zone, after, want string }{
		{"0,30 2 * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "03-28 03:00 +0200, 03-29 02:00 +0200"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-31T00:45:00Z", "11-01 02:30 +0100"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-31T01:15:00Z", "11-01 02:30 +0100"},
		{"0 9 * * 5L", "UTC", "2027-01-01T00:00:00Z", "01-29 09:00 +0000, 02-26 09:00 +0000"},
		{"0 9 * * monl,7L", "UTC", "2027-01-01T00:00:00Z", "01-25 09:00 +0000, 01-31 09:00 +0000"},
		{"@daily", "America/Santiago", "2024-09-07T12:00:00Z", "09-08 01:00 -0300, 09-09 00:00 -0300"},
		{"15 2 * * *", "Australia/Lord_Howe", "2024-10-05T00:00:00Z", "10-06 02:30 +1100, 10-07 02:15 +1100"},
		{"0 12 * * *", "Pacific/Apia", "2011-12-29T23:00:00Z", "12-31 00:00 +1400, 12-31 12:00 +1400"},
		{"0 12 * * *", "Europe/Berlin", "2040-12-30T00:00:00Z", "12-30 12:00 +0100, 12-31 12:00 +0100, 01-01 12:00 +0100"},
		{"0 0 13 * FRI", "UTC", "2027-01-07T00:00:00Z", "01-08 00:00 +0000, 01-13 00:00 +0000"},
		{" 0  9 * * 7\n", "Asia/Kolkata", "2027-01-01T00:00:00Z", "01-03 09:00 +0530"},
		{"0 0 L * *", "UTC", "2027-02-01T00:00:00Z", "02-28 00:00 +0000, 03-31 00:00 +0000"},
		{"0 0 * * FRI#3", "UTC", "2027-01-01T00:00:00Z", "01-15 00:00 +0000, 02-19 00:00 +0000"},
		{"0 0 1-7 * */7", "UTC", "2027-01-01T00:00:00Z", "01-03 00:00 +0000, 02-07 00:00 +0000"},
		{"0 0 */2 * MON", "UTC", "2027-01-01T00:00:00Z", "01-11 00:00 +0000, 01-25 00:00 +0000"},
		{"0 0 1-31/2 * MON", "UTC", "2027-01-02T00:00:00Z", "01-03 00:00 +0000, 01-04 00:00 +0000"},
		{"0 0 5,* * MON", "UTC", "2027-01-01T00:00:00Z", "01-02 00:00 +0000"},
		{"0 0 */31 * MON", "UTC", "2027-01-01T00:00:00Z", "02-01 00:00 +0000, 03-01 00:00 +0000, 11-01 00:00 +0000"},
		{"*/60 * * * *", "UTC", "2027-01-01T08:20:00Z", "01-01 09:00 +0000, 01-01 10:00 +0000"},
		{"0 */24 * * *", "UTC", "2027-01-01T08:20:00Z", "01-02 00:00 +0000, 01-03 00:00 +0000"},
		{"5-9/5,58/2 0 1 */12 *", "UTC", "2027-02-01T00:00:00Z", "01-01 00:05 +0000, 01-01 00:58 +0000"},
		{"0 0 * * TUE-FRI/7", "UTC", "2027-01-01T00:00:00Z", "01-05 00:00 +0000, 01-12 00:00 +0000"},
		{"0 0 29 2 *", "Europe/Berlin", "2096-03-01T00:00:00Z", "02-29 00:00 +0100"},
	} {
		s := New("job", c.expression, c.zone, nothing)
		at, err := time.Parse(time.RFC3339, c.after)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for range strings.SplitSeq(c.want, ",") {
			at = s.Next(at)
			got = append(got, at.Format("01-02 15:04 -0700"))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%q in %s after %s: got %v, %v, want %s", c.expression, c.zone, c.after, got, s.Validate(), c.want)
		}
	}
}

func TestErrorOmitsLongExpression(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	if err := New("job", long+" * * * *", long, nothing).Definition().Err; err == nil || len(err.Error()) > 2000 {
		t.Errorf("got %.3000v, want a short error", err)
	}
}

func TestInvalidSchedule(t *testing.T) {
	for want, s := range map[string]*Schedule{
		"the fields are minute": New("job", "0 0 3 * * *", "UTC", nothing),
		"matches no date":       New("job", "0 0 30 2 *", "UTC", nothing),
		"fixed times":           New("job", "@every 5m", "UTC", nothing),
		"separate argument":     New("job", "CRON_TZ=UTC 0 3 * * *", "UTC", nothing),
		`got "Local"`:           New("job", "@daily", "Local", nothing),
		`got ""`:                New("job", "@daily", "", nothing),
		`got "Berlin"`:          New("job", "@daily", "Berlin", nothing),
		"the name must":         New("", "@daily", "UTC", nothing),
		"function is required":  New("job", "@daily", "UTC", nil),
	} {
		if err := s.Definition().Err; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that contains %q", err, want)
		}
	}
}
