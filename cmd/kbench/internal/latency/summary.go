package latency

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Summary is a distribution in a few numbers. In JSON, durations are nanoseconds, and null if Count is 0.
type Summary struct {
	Count int64 `json:"count"` // of records
	// Samples is the number of measurements. It is below Count if the records of a batch share one.
	Samples int64         `json:"samples,omitempty"`
	Min     time.Duration `json:"min_ns"`
	Mean    time.Duration `json:"mean_ns"`
	P50     time.Duration `json:"p50_ns"`
	P90     time.Duration `json:"p90_ns"`
	P99     time.Duration `json:"p99_ns"`
	P999    time.Duration `json:"p999_ns"`
	P9999   time.Duration `json:"p9999_ns"`
	Max     time.Duration `json:"max_ns"`
	StdDev  time.Duration `json:"stddev_ns"`
	// Histogram lists the buckets that have records, as NANOSECONDS:COUNT with spaces between them.
	Histogram string `json:"histogram,omitempty"`
}

// MarshalJSON writes no latency for an empty summary, because 0 would read as a very good one.
func (s Summary) MarshalJSON() ([]byte, error) {
	if s.Count == 0 {
		return []byte(`{"count":0,"min_ns":null,"mean_ns":null,"p50_ns":null,"p90_ns":null,"p99_ns":null,` +
			`"p999_ns":null,"p9999_ns":null,"max_ns":null,"stddev_ns":null}`), nil
	}
	type plain Summary
	return json.Marshal(plain(s))
}

// Percentile is one value of a summary.
type Percentile struct {
	Name  string
	Value time.Duration
	// Vague is set if fewer than ten samples lie above the percentile, so that chance decides its value.
	Vague bool
}

// P99Samples is the number of samples from which a p99 is not vague.
const P99Samples = 1000

// Percentiles returns p50 to p99.99, and the maximum.
func (s *Summary) Percentiles() []Percentile {
	n := s.Samples
	return []Percentile{
		{"p50", s.P50, n < 20}, {"p90", s.P90, n < 100}, {"p99", s.P99, n < P99Samples},
		{"p99.9", s.P999, n < 10_000}, {"p99.99", s.P9999, n < 100_000}, {"max", s.Max, false},
	}
}

func summarise(h *hdrhistogram.Histogram) Summary {
	if h.TotalCount() == 0 {
		return Summary{}
	}
	at := func(q float64) time.Duration { return time.Duration(h.ValueAtQuantile(q)) }
	return Summary{
		Count: h.TotalCount(), Min: time.Duration(h.Min()), Mean: time.Duration(h.Mean()),
		P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), P9999: at(99.99),
		Max: time.Duration(h.Max()), StdDev: time.Duration(h.StdDev()),
	}
}

// mergeable returns a summary with its histogram.
func mergeable(h *hdrhistogram.Histogram, samples int64) Summary {
	s := summarise(h)
	var buckets []string
	for _, bar := range h.Distribution() {
		if bar.Count > 0 {
			buckets = append(buckets, fmt.Sprint(bar.From, ":", bar.Count))
		}
	}
	s.Samples, s.Histogram = samples, strings.Join(buckets, " ")
	return s
}

// Merge returns the summary that one recorder would give for the latencies of both.
func Merge(a, b Summary) (Summary, error) {
	sum := newHistogram()
	for _, s := range []Summary{a, b} {
		before := sum.TotalCount()
		for bucket := range strings.FieldsSeq(s.Histogram) {
			valueText, countText, _ := strings.Cut(bucket, ":")
			value, err := strconv.ParseUint(valueText, 10, 63)
			count, countErr := strconv.ParseInt(countText, 10, 64)
			if err != nil || countErr != nil || count <= 0 || count > math.MaxInt64-sum.TotalCount() ||
				sum.RecordValues(int64(value), count) != nil {
				return Summary{}, fmt.Errorf("invalid histogram bucket %.40q", bucket)
			}
		}
		if sum.TotalCount()-before != s.Count {
			return Summary{}, errors.New("a latency has no complete histogram")
		}
	}
	return mergeable(sum, a.Samples+b.Samples), nil
}
