package api

import (
	"testing"
	"time"
)

// No text causes a panic, and every time that the driver stores is read back.
func FuzzSQLiteTime(f *testing.F) {
	f.Add("2030-05-01T10:00:00Z", int64(0), int8(0))
	f.Add("m=+0.000012", int64(1903860000123456789), int8(-14))
	f.Fuzz(func(t *testing.T, text string, nanos int64, quarters int8) {
		parseSQLiteTime(text)

		want := time.Unix(0, nanos).In(time.FixedZone(text, int(quarters)%96*15*60))
		if got, ok := parseSQLiteTime(want.String()); !ok || !got.Equal(want) {
			t.Errorf("got %v, %v, want %v", got, ok, want)
		}
	})
}
