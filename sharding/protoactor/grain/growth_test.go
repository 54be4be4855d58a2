package grain

import (
	"slices"
	"testing"
	"time"
)

func TestGrowthWarnings(t *testing.T) {
	for name, test := range map[string]struct{ lengths, want []int }{
		"growing":     {[]int{1, 100, 200, 300, 400, 500, 600}, []int{300, 600}},
		"burst":       {[]int{1, 9000, 8000, 7000, 6000}, nil},
		"fluctuating": {[]int{1, 500, 600, 500, 600, 700, 500}, nil},
		"small":       {[]int{1, 2, 3, 4, 5}, nil},
	} {
		var g growth
		var got []int
		for i, length := range test.lengths {
			if g.recordLength(time.Unix(0, 0).Add(time.Duration(i)*growthPeriod), length) {
				got = append(got, length)
			}
		}

		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got warnings at %v, want %v", name, got, test.want)
		}
	}
}
