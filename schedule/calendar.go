package schedule

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // container images often have no time zone database

	cron "github.com/netresearch/go-cron"
)

const (
	// searchYears is how far ahead an occurrence may be. Leap days can be eight years apart.
	searchYears = 10
	allHours    = 1<<24 - 1
	// starBit is set by the parser in a field that contains a plain "*".
	starBit = 1 << 63
	// fieldCount is the number of fields in an expression. dayOfMonth and dayOfWeek are indexes.
	fieldCount, dayOfMonth, dayOfWeek = 5, 2, 4
)

// lastWeekday matches items such as 5L, the last Friday of the month, which the parser spells 5#L.
var lastWeekday = regexp.MustCompile(`(?i)\b([0-7]|sun|mon|tue|wed|thu|fri|sat)L\b`)

// calendar computes the occurrences of an expression. The parser sees only wall clock times,
// represented in UTC, so that this package decides how to handle daylight saving time.
type calendar struct {
	spec *cron.SpecSchedule
	zone *time.Location
}

func parse(expression, zone string) (c calendar, err error) {
	var zoneErr error
	if c.zone, err = time.LoadLocation(zone); err != nil || zone == "" || zone == "Local" {
		zoneErr = fmt.Errorf(`the time zone must be "UTC" or an IANA name such as "Europe/Berlin"; got %.200q`, zone)
	}
	if c.spec, err = parseExpression(strings.TrimSpace(expression)); err != nil {
		err = fmt.Errorf("cron expression %.200q: %w", expression, err)
	}
	return c, errors.Join(err, zoneErr)
}

func parseExpression(expression string) (*cron.SpecSchedule, error) {
	if strings.Contains(expression, "TZ=") {
		return nil, errors.New("the time zone must be passed as a separate argument")
	}
	const syntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.Extended
	parser, fields := cron.MustNewParser(syntax|cron.DowOrDom), strings.Fields(expression)
	if len(fields) == fieldCount {
		fields[dayOfWeek] = lastWeekday.ReplaceAllString(fields[dayOfWeek], "${1}#L")
		for i := range fields {
			fields[i] = withoutLongSteps(parser, i, fields[i])
		}
	}

	parsed, err := parser.Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, fmt.Errorf("%.300w (the fields are minute, hour, day of month, month and day of week)", err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New(`it must describe fixed times, such as "*/5 * * * *" for every five minutes`)
	}

	fields = strings.Fields(expression)
	if len(fields) == fieldCount {
		// In crontab, only the first character decides whether a day field is restricted.
		spec.DowOrDom = !strings.ContainsAny(fields[dayOfMonth][:1]+fields[dayOfWeek][:1], "*?")
		spec.Dom, spec.Dow = spec.Dom&^starBit, spec.Dow&^starBit
	}

	spec.Location, spec.MaxSearchYears = time.UTC, searchYears
	if spec.Next(time.Now()).IsZero() {
		return nil, fmt.Errorf("it matches no date in the next %d years", searchYears)
	}
	return spec, nil
}

// withoutLongSteps replaces each item of a field whose step spans its whole range, such as "*/60",
// with the first value of the range. That is its meaning in crontab, but the parser rejects it.
func withoutLongSteps(parser cron.Parser, index int, field string) string {
	items := strings.Split(field, ",")
	for i, item := range items {
		alone := slices.Repeat([]string{"*"}, fieldCount)
		alone[index] = item
		if _, err := parser.Parse(strings.Join(alone, " ")); err == nil || !strings.Contains(err.Error(), "must be less than range size") {
			continue
		}
		items[i] = item[:strings.IndexAny(item, "-/")]
		if items[i] == "*" || items[i] == "?" {
			items[i] = [fieldCount]string{"0", "0", "1", "1", "0"}[index]
		}
	}
	return strings.Join(items, ",")
}

// offset returns the zone's offset from UTC at t.
func (c calendar) offset(t time.Time) time.Duration {
	_, seconds := t.In(c.zone).Zone()
	return time.Duration(seconds) * time.Second
}

// next returns the first occurrence after a time, or the zero time if there is none. It searches
// each period with a constant offset in turn.
func (c calendar) next(after time.Time) time.Time {
	for at := after; ; {
		start, end := at.In(c.zone).ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds can end a leap year a day early
			end = end.Add(24 * time.Hour)
		}
		offset := c.offset(at)
		from := after.Add(offset)
		if !start.IsZero() {
			// A period continues at the wall clock time at which the previous one ended. That includes
			// skipped times and excludes repeated ones.
			first := start.Add(c.offset(start.Add(-time.Second)))
			if c.spec.Hour&allHours == allHours {
				first = start.Add(offset)
			}
			if after.Before(start) || first.After(from) {
				from = first.Add(-time.Second)
			}
		}

		wall := c.spec.Next(from.UTC())
		if wall.IsZero() {
			return time.Time{}
		}
		if t := later(wall.Add(-offset), start); end.IsZero() || t.Before(end) {
			return t.In(c.zone)
		}
		at = end
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
