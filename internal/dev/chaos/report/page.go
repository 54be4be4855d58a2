package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"hash/fnv"
	"html/template"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

//go:embed page.html
var pageText string

// Size of a chart in its own units.
const (
	chartWidth, chartHeight = 1000.0, 180.0
	chartLeft               = 60.0
	// maxPoints bounds what is drawn along a chart; of more, some are put together.
	maxPoints = 500
)

// Page is the report as one HTML file.
func Page(r *Result) ([]byte, error) {
	t, err := template.New("page").Funcs(template.FuncMap{
		"round": round, "on": onWhat, "color": color, "trim": strings.TrimSpace, "keys": func(m map[string]int) []string {
			return slices.SortedFunc(maps.Keys(m), func(a, b string) int { return cmp.Or(m[b]-m[a], strings.Compare(a, b)) })
		},
		"violations": formatViolations, "isRemark": isRemark, "isWarning": isWarning,
		"isodate": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") },
	}).Parse(pageText)
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}

	c := newCharts(r)
	var b bytes.Buffer
	err = t.Execute(&b, map[string]any{
		"R": r, "Throughput": c.throughput(), "Latency": c.latency(), "Shards": c.shards(), "Sound": r.Sound(), "Tasks": c.tasks, "Slow": Slow,
	})
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	return b.Bytes(), nil
}

func onWhat(f Fault) string {
	f.On = regexp.MustCompile(`\b([0-9a-f]{8})[0-9a-f]{24}\b`).ReplaceAllString(f.On, "$1") // the IDs of ECS tasks are too wide
	if f.Missed != "" {
		return "not done: " + f.Missed
	}
	return cmp.Or(f.On, "the service")
}

// charts draws into one scale of time.
type charts struct {
	r     *Result
	end   time.Duration
	step  int // seconds of a point
	tasks []string
}

func newCharts(r *Result) *charts {
	c := &charts{r: r, end: max(r.Took, time.Second), step: 1 + len(r.Series)/maxPoints}
	seen := map[string]bool{}
	for _, s := range r.Shards {
		for task := range s.Of {
			seen[task] = true
		}
	}
	c.tasks = slices.Sorted(maps.Keys(seen))
	return c
}

func (c *charts) x(at time.Duration) float64 {
	return chartLeft + (chartWidth-chartLeft)*float64(at)/float64(c.end)
}

// frame draws the axes and a band for each fault around what is in it. ticks are
// the labels of heights from 0 to 1.
func (c *charts) frame(title, inside string, ticks map[string]float64) template.HTML {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg viewBox="0 -8 %g %g" role="img" aria-label="%s">`, chartWidth+20, chartHeight+30, template.HTMLEscapeString(title))
	for _, f := range c.r.Faults {
		if f.Missed != "" {
			continue
		}
		from, to := c.x(f.From), c.x(max(f.To, f.From))
		fmt.Fprintf(&b, `<rect class="band" x="%.1f" y="0" width="%.1f" height="%g"><title>%s</title></rect>`, from, max(1.5, to-from), chartHeight,
			template.HTMLEscapeString(fmt.Sprintf("fault %d: %s on %s, %v to %v", f.N, f.Kind, onWhat(f), round(f.From), round(f.To))))
		if f.Settled > f.To {
			fmt.Fprintf(&b, `<rect class="settling" x="%.1f" y="0" width="%.1f" height="%g"/>`, to, max(1, c.x(f.Settled)-to), chartHeight)
		}
	}

	for label, h := range ticks {
		y := chartHeight * (1 - h)
		fmt.Fprintf(&b, `<line class="grid" x1="%g" x2="%g" y1="%.1f" y2="%.1f"/><text class="tick" x="%g" y="%.1f" text-anchor="end">%s</text>`, chartLeft, chartWidth, y, y, chartLeft-6, y+4, label)
	}
	b.WriteString(inside)
	for _, f := range c.r.Faults {
		if f.Missed == "" && len(c.r.Faults) <= 60 {
			fmt.Fprintf(&b, `<text class="number" x="%.1f" y="10">%d</text>`, c.x(f.From)+2, f.N)
		}
	}

	for i := range 11 {
		at := c.end * time.Duration(i) / 10
		fmt.Fprintf(&b, `<text class="tick" x="%.1f" y="%g" text-anchor="middle">%s</text>`, c.x(at), chartHeight+16, at.Round(time.Second))
	}
	b.WriteString(`</svg>`)
	return template.HTML(b.String())
}

// groups are the seconds that make one point each.
func (c *charts) groups() [][]Point { return slices.Collect(slices.Chunk(c.r.Series, c.step)) }

// area draws layers upon each other.
func area(class, style string, xs, low, high []float64) string {
	if len(xs) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, `<polygon class="%s" %s points="`, class, style)
	for i := range xs {
		fmt.Fprintf(&b, "%.1f,%.1f ", xs[i], chartHeight*(1-high[i]))
	}
	for i, x := range slices.Backward(xs) {
		fmt.Fprintf(&b, "%.1f,%.1f ", x, chartHeight*(1-low[i]))
	}
	b.WriteString(`"/>`)
	return b.String()
}

func (c *charts) throughput() template.HTML {
	groups := c.groups()
	most := 1.0
	for _, g := range groups {
		n := 0
		for _, p := range g {
			for _, k := range p.Classes {
				n += k
			}
		}
		most = max(most, float64(n)/float64(len(g)))
	}

	most *= 1.1
	var b strings.Builder
	width := (chartWidth - chartLeft) * float64(c.step) * float64(time.Second) / float64(c.end)
	for _, g := range groups {
		y := chartHeight
		for _, class := range []load.Class{load.OK, load.Refused, load.Failed, load.Unknown} {
			n := 0
			for _, p := range g {
				n += p.Classes[class]
			}
			h := chartHeight * float64(n) / float64(len(g)) / most
			if n > 0 && (class == load.Failed || class == load.Unknown) {
				h = max(h, 2) // a single one is seen
			}
			y -= h
			if n > 0 {
				fmt.Fprintf(&b, `<rect class="%s" x="%.1f" y="%.1f" width="%.2f" height="%.1f"/>`, class, c.x(g[0].At), y, width+.3, h)
			}
		}
	}
	return c.frame("requests per second by outcome", b.String(), map[string]float64{"0": 0, fmt.Sprintf("%.0f", most/2): .5, fmt.Sprintf("%.0f/s", most): 1})
}

// latency is drawn by its logarithm, 1 ms to 10 s.
func (c *charts) latency() template.HTML {
	height := func(d time.Duration) float64 {
		return min(1, max(0, math.Log10(float64(max(d, time.Millisecond))/float64(time.Millisecond))/4))
	}
	groups := c.groups()
	var b strings.Builder
	for _, line := range []struct {
		class string
		of    func(Latency) time.Duration
	}{
		{"max", func(l Latency) time.Duration { return l.Max }},
		{"p99", func(l Latency) time.Duration { return l.P99 }},
		{"p50", func(l Latency) time.Duration { return l.P50 }},
	} {
		fmt.Fprintf(&b, `<polyline class="%s" points="`, line.class)
		for _, g := range groups {
			worst := time.Duration(0)
			for _, p := range g {
				worst = max(worst, line.of(p.Latency))
			}
			fmt.Fprintf(&b, "%.1f,%.1f ", c.x(g[0].At), chartHeight*(1-height(worst)))
		}
		b.WriteString(`"/>`)
	}
	return c.frame("latency from when a request was due", b.String(), map[string]float64{"1 ms": 0, "10 ms": .25, "100 ms": .5, "1 s": .75, "10 s": 1})
}

func (c *charts) shards() template.HTML {
	if len(c.r.Shards) == 0 {
		return ""
	}
	most := 1.0
	for _, s := range c.r.Shards {
		n := 0
		for _, k := range s.Of {
			n += k
		}
		most = max(most, float64(n))
	}

	samples := c.r.Shards
	for len(samples) > maxPoints {
		half := samples[:0:0]
		for i := 0; i < len(samples); i += 2 {
			half = append(half, samples[i])
		}
		samples = half
	}

	xs, low := make([]float64, len(samples)), make([]float64, len(samples))
	for i, s := range samples {
		xs[i] = c.x(s.At)
	}
	var b strings.Builder
	for _, task := range c.tasks {
		high := slices.Clone(low)
		for i, s := range samples {
			high[i] += float64(s.Of[task]) / most
		}
		b.WriteString(area("shards", fmt.Sprintf(`fill="%s"`, color(task)), xs, low, high))
		low = high
	}
	return c.frame("shards of each task", b.String(), map[string]float64{"0": 0, fmt.Sprintf("%.0f", most): 1})
}

// color of a task; the same on every page.
func color(task string) template.CSS {
	h := fnv.New32a()
	_, _ = h.Write([]byte(task))
	sum := h.Sum32()
	return template.CSS(fmt.Sprintf("hsl(%d %d%% %d%%)", sum%360, 35+sum/360%25, 45+sum/9000%25))
}
