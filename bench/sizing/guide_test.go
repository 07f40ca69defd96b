package sizing

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/google/go-cmp/cmp"
)

var write = flag.Bool("write", false, "measure again, and rewrite the tables of README.md and docs/sizing.md")

const derivation, guide = "README.md", "../../docs/sizing.md"

// stage is a row of the table of measurements.
type stage struct {
	id      string // names its benchmark, and is used by ceilings
	name    string
	per     string // the unit of work
	bytes   int    // in that unit, if the time depends on them
	measure func(testing.TB) time.Duration
}

const kib, mib = 1 << 10, 1 << 20

func typical(threads int) rounds {
	return rounds{partitions: 128, batches: 8, batchBytes: kib, threads: threads, journaled: true}
}

// spread is the committer's worst case: no two batches of a round share a partition.
func spread(threads int) rounds {
	return rounds{partitions: 1024, batches: 1, batchBytes: kib, threads: threads, journaled: true}
}

func medium(threads int) rounds {
	return rounds{partitions: 48, batches: 1, batchBytes: 64 * kib, threads: threads, journaled: true}
}

var large = rounds{partitions: 16, batches: 1, batchBytes: mib, threads: 1}

// request is the unit of the rows that measure whole brokers.
const request = "whole request of 1 KiB"

var stages = []stage{
	{"commit", "committer with 1 thread, rounds of 8 batches for each of 128 partitions", "1 KiB batch", kib, typical(1).committer},
	{"commit8", "committer with 8 threads, the same rounds", "1 KiB batch", kib, typical(8).committer},
	{"commit32", "committer with 32 threads, the same rounds", "1 KiB batch", kib, typical(32).committer},
	{"spread", "committer with 1 thread, rounds of 1 batch for each of 1,024 partitions", "1 KiB batch", kib, spread(1).committer},
	{"spread32", "committer with 32 threads, the same rounds", "1 KiB batch", kib, spread(32).committer},
	{"journal", "committer with 1 thread, 48 partitions, through the journal", "64 KiB batch", 64 * kib, medium(1).committer},
	{"journal8", "committer with 8 threads, the same rounds", "64 KiB batch", 64 * kib, medium(8).committer},
	{"direct", "committer with 1 thread, 16 partitions, without the journal", "1 MiB batch", mib, large.committer},
	{"wake", "waking an event loop for a response", "wake-up", 0, wakeUp},
	{"flush", "journal flush, 256 partitions", "sync of a partition", 0, journalFlush},
	{"checkpoint", "checkpoint, 10,000 partitions", "checkpoint", 0, checkpoint},
	{"append", "append", "1 KiB batch", kib, appendOf(kib)},
	{"appendLarge", "append of a large batch", "1 MiB batch", mib, appendOf(mib)},
	{"follower", "leader's read for a follower", "1 KiB batch", kib, followerFetch},
	{"fetcherSmall", "replica fetcher with small batches, all of its threads", "fetch of 32 x 1 KiB", 32 * kib, fetcher("32x1KiB")},
	{"fetcher", "replica fetcher, all of its threads", "fetch of 8 x 512 KiB", 4 * mib, fetcher("8x512KiB")},
	{"topics", "topic lookup", "topic of a fetch", 0, topicLookup},
	{"sessions", "fetch session lookup", "fetch", 0, sessionLookup},
	{"quotas", "two quotas of a client", "request", 0, quotas},
	{"pagecache", "page cache check", "range of 64 KiB", 0, pageCacheCheck},
	{"workers", "queue of the I/O threads", "task", 0, workerQueue},
	{"accept", "accepting and closing a connection", "connection", 0, accept},
	{"oneDir", "one node with one log directory", request, 0, oneDir},
	{"fourDirs", "one node with four log directories", request, 0, fourDirs},
	{"threeNodes", "three nodes with three replicas, in sum", request, 0, threeNodes},
}

func BenchmarkStage(b *testing.B) {
	for _, s := range stages {
		b.Run(s.id, func(b *testing.B) {
			var sum time.Duration
			for b.Loop() {
				sum += s.measure(b)
			}
			each := float64(sum) / float64(b.N)
			b.ReportMetric(0, "ns/op") // the elapsed time includes the setup
			b.ReportMetric(each, "cpu-ns/op")
			if s.bytes > 0 {
				b.ReportMetric(each/float64(s.bytes), "cpu-s/GB")
			}
		})
	}
}

// transfer is the assumed time to move a cache line from one core to another.
const transfer = 100 * time.Nanosecond

// ceiling is a row of the table of derived figures. One unit of work takes the measured time of its
// stage, plus the wake-ups and the transfers of cache lines that must happen one after another.
type ceiling struct {
	name, scope string
	stage       string  // the id, or a sum such as "a+b"; "" for a counter, whose time is only its transfers
	wakeUps     float64 // of event loops
	transfers   float64
}

// committerOf returns the ceiling of a committer stage. Its threads share the wake-up and 3 transfers
// for each request (the request, its result and the loop's mailbox), and 12 transfers for each partition
// of a round (the log, its segment, the partition and its waiters). 4 more for each partition are serial.
func committerOf(name, stage string, r rounds) ceiling {
	threads, batches := float64(r.threads), float64(r.batches)
	return ceiling{name, "log directory", stage, 1 / threads, (3+12/batches)/threads + 4/batches}
}

const replicated = "append+follower+follower"

// The transfers of the other stages are one for each write to a shared cache line. Taking and releasing a
// lock are two writes.
var ceilings = []ceiling{
	committerOf("committer, 1 KiB batches, 16 cores", "commit8", typical(8)),
	committerOf("committer, 1 KiB batches, 64 cores", "commit32", typical(32)),
	committerOf("committer, 1 KiB batches that all go to different partitions, 64 cores", "spread32", spread(32)),
	committerOf("committer, 64 KiB batches through the journal, 16 cores", "journal8", medium(8)),
	committerOf("committer, 1 MiB batches, 1 thread", "direct", large),
	{"syncs of the journal flush, without the disk", "log directory", "flush", 0, 0},
	{"checkpoints, 10,000 partitions", "log directory", "checkpoint", 0, 0},
	{"append lock and the partition's waiters, 1 KiB batches", "partition", "append", 0, 10},
	{"the same, with two followers that fetch each batch", "partition", replicated, 0, 10 + 2*6},
	{"append lock, 1 MiB batches", "partition", "appendLarge", 0, 10},
	{"replica fetcher, small fetches", "leader and each of `num.replica.fetchers`", "fetcherSmall", 0, 0},
	{"replica fetcher, large fetches", "leader and each of `num.replica.fetchers`", "fetcher", 0, 0},
	{"the committer's queue", "log directory", "", 0, 3},
	{"counters of pending appends and of appended bytes", "log directory", "", 0, 5},
	{"request memory", "node", "", 0, 4},
	{"counters of waiting requests", "node", "", 0, 2},
	{"topic lookup, one topic in a request", "node", "topics", 0, 4},
	{"fetch sessions", "node", "sessions", 0, 4},
	{"quotas, if any are set", "node", "quotas", 0, 6},
	{"page cache check, for consumers more than 1 MiB behind", "node", "pagecache", 0, 4},
	{"queue of the I/O threads", "node", "workers", 0, 6},
	{"new connections, without TLS", "listener", "accept", 0, 0},
}

// figures holds the measured time of each stage, by id.
type figures map[string]time.Duration

// measureAll runs every stage three times, and takes the medians.
func measureAll(t *testing.T) figures {
	runs := map[string][]time.Duration{}
	for range 3 {
		for _, s := range stages {
			runs[s.id] = append(runs[s.id], s.measure(t))
		}
	}
	f := figures{}
	for id, times := range runs {
		slices.Sort(times)
		f[id] = time.Duration(rounded(float64(times[1])))
	}
	return f
}

// readFigures parses the table of measurements.
func readFigures(t *testing.T, table string) figures {
	rows := strings.Split(strings.TrimSpace(table), "\n")[2:]
	if len(rows) != len(stages) {
		t.Fatalf("%d rows for %d stages; run with -write", len(rows), len(stages))
	}
	f := figures{}
	for i, s := range stages {
		var err error
		f[s.id], err = time.ParseDuration(strings.ReplaceAll(strings.Split(rows[i], "|")[3], " ", ""))
		check(t, err)
	}
	return f
}

// rounded keeps two significant digits.
func rounded(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', 1, 64), 64)
	return x
}

func number(x float64) string { return humanize.Commaf(rounded(x)) }

func (f figures) measured() string {
	table := "| stage | unit of work | CPU time for one | CPU seconds per GB |\n|---|---|---|---|\n"
	for _, s := range stages {
		ns, perGB := float64(f[s.id]), ""
		if s.bytes > 0 {
			perGB = number(ns / float64(s.bytes))
		}
		each := number(ns/1e3) + " µs"
		if ns >= 1e6 {
			each = number(ns/1e6) + " ms"
		}
		table += fmt.Sprintf("| %s | %s | %s | %s |\n", s.name, s.per, each, perGB)
	}
	return table
}

// saturation returns the units of work per second at which a stage saturates, and their GB/s if they have a size.
func (f figures) saturation(c ceiling) (rate, gb string) {
	ns, ids := c.wakeUps*float64(f["wake"])+c.transfers*float64(transfer), strings.Split(c.stage, "+")
	for _, id := range ids {
		ns += float64(f[id])
	}
	if i := slices.IndexFunc(stages, func(s stage) bool { return s.id == ids[0] }); i >= 0 && stages[i].bytes > 0 {
		gb = number(float64(stages[i].bytes) / ns)
	}
	return number(1e9 / ns), gb
}

func (f figures) derived() string {
	table := "| stage | one for each | assumed transfers | saturates at, per second | GB/s |\n|---|---|---|---|---|\n"
	for _, c := range ceilings {
		rate, gb := f.saturation(c)
		table += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", c.name, c.scope, number(c.transfers), rate, gb)
	}
	return table
}

// forOperators names the ceilings that the manual shows, by the id of their stage.
var forOperators = map[string]string{
	"commit8":      "a log directory: 1 KiB batches, 16 cores",
	"commit32":     "a log directory: 1 KiB batches, 64 cores",
	"journal8":     "a log directory: 64 KiB batches, 16 cores",
	"append":       "a partition: 1 KiB batches",
	replicated:     "a partition: 1 KiB batches, three replicas",
	"fetcherSmall": "a replica fetcher: fetches of 32 batches of 1 KiB",
	"appendLarge":  "a partition: 1 MiB batches",
	"fetcher":      "a replica fetcher: fetches of 4 MiB",
	"quotas":       "a node with quotas: requests",
	"accept":       "a listener: new connections, without TLS",
}

func (f figures) limits() string {
	table := "| limit of | per second | GB/s |\n|---|--:|--:|\n"
	for _, c := range ceilings {
		if name, ok := forOperators[c.stage]; ok {
			rate, gb := f.saturation(c)
			table += fmt.Sprintf("| %s | %s | %s |\n", name, rate, gb)
		}
	}
	return table
}

func (f figures) layouts() string {
	table := "| layout | CPU time, µs/request | factor |\n|---|--:|--:|\n"
	for _, s := range stages {
		if ns := float64(f[s.id]); s.per == request {
			table += fmt.Sprintf("| %s | %s | %s |\n", s.name, number(ns/1e3), number(ns/float64(f["oneDir"])))
		}
	}
	return table
}

// findTable returns a page, divided into a generated table and the text around it.
func findTable(t *testing.T, page, name string) (before, table, after string) {
	text, err := os.ReadFile(page)
	check(t, err)
	m := regexp.MustCompile(`(?s)(.*<!-- ` + name + ` -->\n)(.*)(<!-- end of ` + name + ` -->.*)`).FindStringSubmatch(string(text))
	if m == nil {
		t.Fatalf("%s has no place for the table %q", page, name)
	}
	return m[1], m[2], m[3]
}

// TestGuide checks that README.md lists every stage, and that the derived figures there and in the manual follow from the
// measured ones.
func TestGuide(t *testing.T) {
	var f figures
	if *write {
		f = measureAll(t)
	} else {
		_, table, _ := findTable(t, derivation, "measured")
		f = readFigures(t, table)
	}
	for _, want := range []struct{ page, name, table string }{
		{derivation, "measured", f.measured()}, {derivation, "derived", f.derived()}, {guide, "limits", f.limits()},
		{guide, "layouts", f.layouts()},
	} {
		before, table, after := findTable(t, want.page, want.name)
		if *write {
			check(t, os.WriteFile(want.page, []byte(before+want.table+after), 0o644))
		} else if diff := cmp.Diff(table, want.table); diff != "" {
			t.Errorf("%s is out of date; run with -write:\n%s", want.page, diff)
		}
	}
}
