package traffic

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// eachSeed runs a check with random numbers that repeat.
func eachSeed(t *testing.T, check func(rng *rand.Rand)) {
	for seed := uint64(0); seed < 300; seed++ {
		if check(rand.New(rand.NewPCG(seed, 0))); t.Failed() {
			t.Fatalf("with seed %d", seed)
		}
	}
}

func near(a, b float64) bool { return math.Abs(a-b) <= 1e-6*max(a, b) }

// randomTraffic returns valid traffic whose numbers have few enough digits for its text.
func randomTraffic(rng *rand.Rand) (all Traffic) {
	count := func(n int) int { return 1 + rng.IntN(n) }
	number := func() float64 { return float64(count(999)) / []float64{1, 10, 100}[rng.IntN(3)] }
	list := func() Distribution {
		return []Distribution{Constant(float64(count(99))), {{1, number()}, {float64(count(999)), number()}}}[rng.IntN(2)]
	}
	for i := range count(5) {
		t := &Topics{Name: fmt.Sprint("t", i), Count: count(count(9)), Partitions: count(count(9)), Replicas: rng.IntN(4)}
		t.Config = map[string]string{}
		for range rng.IntN(3) {
			t.Groups, t.Skew, t.Config["cleanup.policy"] = append(t.Groups, Group{"", count(20), float64(count(100))}), list(), "compact,delete"
			t.Bursts, t.Period = list(), number()
		}
		for range rng.IntN(3) {
			p := NewProducers()
			p.Count, p.Rate, p.Size = count(20), number(), list()
			if rng.IntN(2) == 0 || t.Compacted() {
				p.Batch, p.Request, p.Codec, p.Ratio, p.Idempotent, p.Transaction = list(), float64(count(9)), "zstd", number(), true, number()
				p.Keys, p.KeySize, p.KeySkew, p.Headers, p.HeaderSize = count(1e9), count(99), float64(count(20))/10, number(), count(99)
			} else {
				p.Acks = []string{"all", "1", "0"}[rng.IntN(3)]
			}
			t.Producers = append(t.Producers, p)
		}
		all = append(all, t)
	}
	return all
}

func TestTextRoundTrip(t *testing.T) {
	eachSeed(t, func(rng *rand.Rand) {
		all := randomTraffic(rng)
		if again, err := ParseArgs(all.Args()); err != nil || !reflect.DeepEqual(again, all) {
			t.Errorf("%q became %q, %v", all.Args(), again.Args(), err)
		}
	})
}

func parse(text string) error {
	_, err := ParseArgs(strings.Split(strings.ReplaceAll(text, " ", separator), "\n"))
	return err
}

func TestBadText(t *testing.T) {
	const producers = "topics t\nproducers rate=1 size=1 "
	const compacted = "topics t cleanup.policy=compact,delete\nproducers rate=1 size=1"
	for text, want := range map[string]string{
		"topics":                              "need a name",
		"topics count=2":                      "need a name",
		"producers rate=1 size=1":             "must follow topics",
		"topics t\ntopics t":                  "duplicate topics t",
		"topics t colour=red":                 "unknown field colour",
		"topics t count=1 count=2":            "each field once",
		"topics t count":                      "as NAME=VALUE",
		"topics t count=1.5":                  "count=1.5: invalid value",
		"topics t count=1000 partitions=1000": "may have 100000 partitions",
		"topics t count=4294967296 partitions=4294967296": "may have 100000 partitions",
		"topics t count=60000\ntopics u count=60000":      "may have 100000 partitions",
		"topics t skew=0":                                           "skew needs",
		"topics t groups=1,0":                                       "a group must have",
		"topics t groups=1,":                                        "a group must have",
		"topics t groups=1,024":                                     "a group must have",
		"topics t groups=a:1,a:1":                                   "be given once",
		"topics t groups=a:1\ntopics u groups=a:2":                  "the same members",
		"topics t bursts=1:50,0:50":                                 "go together",
		"topics t period=5":                                         "go together",
		"topics t\nproducers rate=1 size=1,024":                     "ambiguous",
		"topics t\nproducers rate=1 size=1,024:90,5:10":             "ambiguous",
		"topics t\nproducers rate=1,000 size=1":                     "ambiguous",
		producers + "name=a\nproducers rate=1 size=1 name=a acks=1": "must have the same",
		"topics t\nproducers rate=1e13":                             "rate=1e13: give records per second",
		"topics t\nproducers size=1":                                "need a rate",
		"topics t\nproducers rate=1 size=1GB":                       "a value may have",
		"topics t\nproducers rate=1 size=1:0":                       "with their percentages",
		producers + "batch=0.5":                                     "at least 1",
		producers + "batch=1e6 headers=1000":                        "a batch 1000000 records",
		producers + "request=100001":                                "a request may have",
		producers + "batch=1e4 request=1001":                        "a request may have",
		compacted:                                                   "need keys",
		producers + "codec=brotli":                                  "brotli",
		producers + "acks=2":                                        "acks must be",
		producers + "acks=1 transaction=5":                          "need acks=all",
		producers + "cleanup.policy=compact":                        "unknown field",
	} {
		if err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestBadNumbers(t *testing.T) {
	for _, bad := range []string{"NaN", "Inf", "-Inf", "-1", "1e13", "1e999", "99999999999999999999", "1:NaN", "x"} {
		refused := func(line string, f field) {
			if err := parse(line + " " + f.name + "=" + bad); err == nil || !strings.Contains(err.Error(), strings.TrimSuffix(f.name, "s")) {
				t.Errorf("%s=%s: %v", f.name, bad, err)
			}
		}
		for _, f := range newTopics("").fields() {
			refused("topics t", f)
		}
		for _, f := range NewProducers().fields() {
			if f.name == "name" {
				continue
			}
			others := slices.DeleteFunc([]string{"rate=1", "size=1"}, func(word string) bool { return word == f.name+"=1" })
			refused("topics t\nproducers "+strings.Join(others, " "), f)
		}
	}
}

func TestScaledKeepsTheShape(t *testing.T) {
	eachSeed(t, func(rng *rand.Rand) {
		all, factor := randomTraffic(rng), 10*rng.Float64()
		before, want := all.Args(), all.Totals()
		got, few := all.Scaled(factor, 3, 2).Totals(), all.Scaled(1, 1e-3, 1e-3)
		if !near(got.Rate, factor*want.Rate) || !near(got.Bytes, factor*want.Bytes) || !near(got.Consumed, factor*want.Consumed) ||
			got.Producers != 3*want.Producers || got.Members != 2*want.Members || got.Partitions != want.Partitions {
			t.Errorf("%v times %+v is %+v", factor, want, got)
		}
		if _, err := ParseArgs(few.Args()); err != nil || !slices.Equal(all.Args(), before) {
			t.Errorf("few clients: %v; or the original %q has changed", err, before)
		}
	})
}

func TestDivideKeepsTheTotals(t *testing.T) {
	eachSeed(t, func(rng *rand.Rand) {
		all, n := randomTraffic(rng), 1+rng.IntN(6)
		want, parts := all.Totals(), all.Divide(n)
		got := slices.Concat(parts...).Totals()
		if len(parts) != n || got.Partitions != want.Partitions || !near(got.Rate, want.Rate) || !near(got.Bytes, want.Bytes) ||
			!near(got.Consumed, want.Consumed) {
			t.Errorf("%d parts of %+v have %+v", n, want, got)
		}
		for _, part := range parts {
			if _, err := ParseArgs(part.Args()); err != nil {
				t.Errorf("%q: %v", part.Args(), err)
			}
		}
		// A part needs a client of each kind, so the sums only stay if there are enough.
		many := all.Scaled(1, float64(n), float64(n))
		if got, want := slices.Concat(many.Divide(n)...).Totals(), many.Totals(); got.Producers != want.Producers || got.Members != want.Members {
			t.Errorf("%d parts of %+v have %+v", n, want, got)
		}
	})
}

func TestSummaryKeepsTheMean(t *testing.T) {
	eachSeed(t, func(rng *rand.Rand) {
		var d Distribution
		for value := float64(rng.IntN(2)); len(d) == 0 || rng.IntN(30) > 0; value = (value + 1) * (1 + rng.ExpFloat64()/4) {
			d = append(d, Bucket{value, math.Exp(10 * rng.NormFloat64())})
		}
		short := d.Summary()
		if len(short) > len(summaryPercents) || !near(short.total(), 100) || math.Abs(short.Mean()-d.Mean()) > 1e-6*d.Mean()+1e-9*d.Max() {
			t.Errorf("%v with the mean %v became %v with %v", d, d.Mean(), short, short.Mean())
		}
	})
}

func TestSummaryKeepsTombstonesApart(t *testing.T) {
	if got := (Distribution{{0, 3}, {1000, 97}}).Summary().String(); got != "0:3,1000:97" {
		t.Errorf("3 %% of tombstones became %s", got)
	}
}

func TestUnitsOfTheFlags(t *testing.T) {
	all, err := ParseArgs([]string{"topics;t", "producers;rate=2MiB/s;size=1KiB;key-size=1kB"})
	if p := all[0].Producers[0]; err != nil || p.Rate != 2048 || p.Size.Mean() != 1024 || p.KeySize != 1000 {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestBurstsKeepTheMeanRate(t *testing.T) {
	set := &Topics{Bursts: Distribution{{6, 10}, {0, 50}, {1, 40}}, Period: 10}
	for steady, want := range map[float64]float64{-1: -1, 3: 0.5, 7: 7, 13: 10.5} {
		if got := set.When(steady); math.Abs(got-want) > 1e-9 {
			t.Errorf("second %v becomes %v, want %v", steady, got, want)
		}
	}
}

func TestWholePeriods(t *testing.T) {
	line := func(period, rate, size float64) *Topics {
		return &Topics{Period: period, Producers: []*Producers{{Rate: rate, Size: Constant(size)}}}
	}
	for small, want := range map[*Topics]time.Duration{
		line(60, 1, 1): 10 * time.Second, line(60, 1, 100_000): time.Minute, line(600, 1, 1): 10 * time.Minute,
	} {
		if got := (Traffic{line(0, 220, 1000), small}).WholePeriods(10 * time.Second); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
	if got := (Traffic{line(0, 100, 100), line(30, 100, 100), line(20, 100, 100)}).WholePeriods(10 * time.Second); got != time.Minute {
		t.Error(got)
	}
}
