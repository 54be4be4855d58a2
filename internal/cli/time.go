package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var leadingDays = regexp.MustCompile(`^([-+]?)([0-9.]+)d([0-9.].*)?$`)

// ParseDuration is like time.ParseDuration, but also accepts leading days of 24 hours, as in 7d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	hours := strings.TrimSpace(text)
	if m := leadingDays.FindStringSubmatch(hours); m != nil {
		hours = m[1] + strings.Repeat(m[2]+"h", 24) + m[3] // package time checks the sum for overflow
	}
	d, err := time.ParseDuration(hours)
	if err != nil {
		return 0, fmt.Errorf("must be a duration such as 90s, 12h or 7d; got %q", text)
	}
	return d, nil
}

// ParseTime parses a time as RFC 3339, PostgreSQL, Go or Holdfast's commands write it. A time without a zone is in
// the location of now. Without a year or a date, it is the latest such time that is not after now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	tidy := strings.Join(strings.Fields(text), " ")
	for _, layout := range []string{"2006-01-02T15:04:05", time.DateTime, "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07", " -0700 MST", " MST"} {
			t, err := time.ParseInLocation(layout+zone, tidy, now.Location())
			if err != nil {
				continue
			}
			// Package time treats an unknown abbreviation as UTC.
			if name, _ := t.Zone(); zone == " MST" && name != "UTC" && name != "GMT" && t.Location() != now.Location() {
				return time.Time{}, fmt.Errorf("must have an offset such as +01 instead of the ambiguous zone %s; got %q", name, text)
			}
			return t, nil
		}
	}

	for back := range 2 {
		for _, c := range [][2]string{{"2006 " + time.Stamp, strconv.Itoa(now.Year() - back)}, {time.DateTime, now.AddDate(0, 0, -back).Format(time.DateOnly)}} {
			if t, err := time.ParseInLocation(c[0], c[1]+" "+tidy, now.Location()); err == nil && !t.After(now) {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("must be a time such as 2027-03-01T03:00:00+01:00 or '2027-03-01 02:00:00+00'; got %q", text)
}
