package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/internal/machine"
)

// The values of Capacity.Limit.
const (
	LimitQuota   = "quota"
	LimitCluster = "cluster"
	LimitKbench  = "kbench"
	LimitMaxRate = "max-rate"
	LimitUnknown = "unknown" // kbench or the cluster
)

// Capacity is the outcome of a search for the highest sustained rate. The other fields of its Result are
// those of the step at that rate. The rates are absent if none was sustained.
type Capacity struct {
	RecordsPerSecond float64       `json:"records_per_second,omitzero"`
	BytesPerSecond   float64       `json:"bytes_per_second,omitzero"`
	P99              time.Duration `json:"p99_ns,omitzero"`
	Seconds          float64       `json:"seconds,omitzero"`        // for which the rate was sustained
	Producers        int           `json:"producers,omitzero"`      // of each topic, at the end of the search
	Times            float64       `json:"times_recorded,omitzero"` // the rate in multiples of that of recorded traffic
	P99Bound         time.Duration `json:"p99_bound_ns"`
	Limit            string        `json:"limit"`
	Reason           string        `json:"reason"`            // the limit and its evidence, in words
	Confirm          string        `json:"confirm,omitempty"` // the command line that runs the result's rate again
	Steps            []*Step       `json:"steps"`             // in the order in which they ran

	// Asked is the rate of the result's step, if less of the recorded traffic was due in it. The rates above are then what was sent.
	Asked float64 `json:"asked_records_per_second,omitzero"`
}

// Step is one run of a search at a fixed rate.
type Step struct {
	Rate           float64 `json:"records_per_second"` // asked for
	BytesPerSecond float64 `json:"bytes_per_second"`   // asked for
	Seconds        float64 `json:"seconds"`
	Long           bool    `json:"long"`
	Producers      int     `json:"producers,omitzero"`
	MoreProducers  bool    `json:"more_producers,omitzero"` // a test whether the producers are the limit
	PastBurst      bool    `json:"past_burst,omitzero"`     // the warm-up was long enough to use up the burst of a quota

	Achieved float64 `json:"achieved_records_per_second"` // by the producers or the consumers, whichever is less
	// P50 and P99 are the higher of the latencies to the acknowledgement and to the consumers. They are
	// absent if records were outstanding at the end.
	P50           time.Duration       `json:"p50_ns,omitzero"`
	P99           time.Duration       `json:"p99_ns,omitzero"`
	Behind        bool                `json:"behind"`                  // the backlog of the producers or of the consumers grew
	OnlyConsumers bool                `json:"only_consumers,omitzero"` // it is behind, but the producers held the rate
	Sustained     bool                `json:"sustained"`
	Throttled     bool                `json:"throttled"`
	ClientCores   float64             `json:"client_cores"`
	BusyPercent   float64             `json:"busy_percent"` // of the CPUs of kbench's machine
	Lateness      *Lateness           `json:"lateness,omitempty"`
	CPUQuota      *machine.Throttling `json:"cpu_quota,omitempty"`
}

// Outcome says in a few words how the step went.
func (s *Step) Outcome() string {
	text := "sustained"
	switch {
	case s.Behind:
		text = "backlog grows"
	case !s.Sustained:
		text = "p99 above the bound"
	case !s.Long:
		text = "held for a short step"
	}
	if s.Throttled {
		text += ", throttled"
	}
	if s.Producers > 0 {
		text += fmt.Sprintf(", %d producer(s)", s.Producers)
	}
	return text
}

// Progress returns the line that is shown after the step.
func (s *Step) Progress() string {
	return fmt.Sprintf("%9s  %10s records/s  %3.0f s  p99 %-8s %s", Rate(s.BytesPerSecond), Count(s.Rate), s.Seconds, Latency(s.P99), s.Outcome())
}

// Sentence answers the question of the search.
func (c *Capacity) Sentence() string {
	if c.RecordsPerSecond == 0 {
		return fmt.Sprintf("No rate was sustained with a p99 within %v; the limit is %s.", c.P99Bound, c.Reason)
	}
	rate := fmt.Sprintf("%s (%s records/s)", Rate(c.BytesPerSecond), Count(c.RecordsPerSecond))
	if c.Times > 0 {
		rate = fmt.Sprintf("%s times the recorded traffic, or %s,", floorTo2Digits(c.Times), rate)
	}
	return fmt.Sprintf("The cluster sustained %s for %.3g s with a p99 of %s, within the bound of %v; the limit is %s.",
		rate, c.Seconds, Duration(c.P99), c.P99Bound, c.Reason)
}

// floorTo2Digits formats a positive factor without claiming more than it is.
func floorTo2Digits(factor float64) string {
	decimals := max(0, 1-int(math.Floor(math.Log10(factor))))
	unit := math.Pow10(decimals)
	return strconv.FormatFloat(math.Floor(factor*unit+1e-6)/unit, 'f', decimals, 64)
}

// ByRate returns all steps, from the lowest rate up.
func (c *Capacity) ByRate() []*Step {
	steps := slices.DeleteFunc(slices.Clone(c.Steps), func(s *Step) bool { return s == nil }) // a stored result may have anything
	slices.SortStableFunc(steps, func(a, b *Step) int { return cmp.Compare(a.Rate, b.Rate) })
	return steps
}

// bar draws a p99 on a logarithmic scale, from a thirtieth of the bound to thirty times the bound. A step without a
// p99 has the full length.
func (c *Capacity) bar(p99 time.Duration) string {
	const half, reach = 18, 30
	length := 2 * half
	if p99 > 0 && c.P99Bound > 0 {
		length = max(1, min(length, half+int(math.Ceil(half*math.Log(float64(p99)/float64(c.P99Bound))/math.Log(reach)))))
	}
	text := strings.Repeat("#", length) + strings.Repeat(" ", 2*half-length)
	return text[:half] + "|" + text[half:]
}

func (t *rows) capacity(c *Capacity) {
	t.add("\nrate\tp99, on a logarithmic scale; | is %v", c.P99Bound)
	for _, s := range c.ByRate() {
		outcome := s.Outcome()
		if s.Long && s.Sustained && s.Rate == cmp.Or(c.Asked, c.RecordsPerSecond) {
			outcome += "  <- the result"
		}
		t.add("%9s\t%s %8s  %3.0f s  %s", Rate(s.BytesPerSecond), c.bar(s.P99), Latency(s.P99), s.Seconds, outcome)
	}
	t.add("\n%s", c.Sentence())
	if c.Confirm != "" {
		*t = append(*t, []string{"To confirm it: " + c.Confirm}) // one cell, whatever it contains
	}
}
