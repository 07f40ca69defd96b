package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/limits"
)

// Rate formats bytes per second.
func Rate(bytesPerSecond float64) string {
	return humanize.BytesN(uint64(max(bytesPerSecond, 0)), 3) + "/s"
}

// Count formats a number of records.
func Count(n float64) string { return humanize.CommafWithDigits(n, 0) }

// Duration formats a latency with three significant digits.
func Duration(d time.Duration) string {
	switch {
	case d >= 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= 10*time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	case d >= time.Millisecond:
		return d.Round(10 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}

// Latency is Duration for a latency that is 0 if it is unknown.
func Latency(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return Duration(d)
}

// rows are the lines of a table, for the terminal and for the page.
type rows [][]string

// add appends a line whose cells are separated by tabs.
func (t *rows) add(format string, args ...any) {
	*t = append(*t, strings.Split(fmt.Sprintf(format, args...), "\t"))
}

// WriteRows writes lines of cells with aligned columns.
func WriteRows(out io.Writer, t [][]string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) // buffers until Flush, which returns any write error
	for _, row := range t {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// WriteTable writes the result as a text table.
func (r *Result) WriteTable(out io.Writer) error {
	var t rows
	if t.add("kbench %s\t%s", r.Command, r.Version); r.Interrupted {
		t[0][1] += ", INTERRUPTED: partial result"
	}
	t = slices.Concat(t, r.setting(), r.rates(), r.latencyRows())
	if note := r.vagueNote(); note != "" {
		t.add("\t%s", note)
	}
	t = append(t, r.costs()...)
	for _, w := range r.Warnings {
		t.add("warning\t%s", w)
	}
	if r.Capacity != nil {
		t.capacity(r.Capacity)
	} else if r.Error != "" {
		t.add("FAILED\t%s", r.Error)
	}
	return WriteRows(out, t)
}

// LimitRows returns the machine's limits as the lines of a table.
func LimitRows(l *limits.Limits) [][]string {
	var t rows
	if l.Dir != "" {
		t.add("disk measured in\t%s", l.Dir)
	}
	t.add("4 KiB append + fdatasync\t%s/s\t%s each", Count(l.SyncAppends), Duration(time.Duration(1e9/max(l.SyncAppends, 1e-9))))
	t.add("4 KiB overwrite + fdatasync\t%s/s\t%s each", Count(l.SyncOverwrites), Duration(time.Duration(1e9/max(l.SyncOverwrites, 1e-9))))
	t.add("1 MiB append + fdatasync\t%s", Rate(l.SyncedBytes))
	t.add("sendfile over loopback\t%s", Rate(l.SendfileBytes))
	for _, a := range l.SendfileAnswers {
		t.add("sendfile responses of %s x %d\t%s\t%.3f CPU s/GB",
			humanize.Bytes(uint64(a.Bytes)), a.Connections, Rate(a.BytesPerSecond), a.CPUPerGB)
	}
	t.add("memory copy\t%s", Rate(l.CopyBytes))
	t.add("loopback round trip\t%s", Duration(l.RoundTrip))
	return t
}

// Sentence returns the main figures of a run that has not failed as one sentence, or "".
func (r *Result) Sentence() string {
	switch p, c := r.Produce, r.Consume; {
	case r.Capacity != nil:
		return r.Capacity.Sentence()
	case r.Error != "":
	case r.Backlog != nil && r.Backlog.Drained && p != nil:
		return fmt.Sprintf("A backlog of %s drained in %.1f s, while the producers wrote %s with a p99 of %s.",
			humanize.Bytes(uint64(r.Backlog.Bytes)), r.Backlog.Seconds, Rate(p.BytesPerSecond), Latency(p.Latency.P99))
	case p != nil && r.EndToEnd != nil && r.EndToEnd.Count > 0:
		return fmt.Sprintf("At %s (%s records/s), the p99 was %s to the acknowledgement and %s to the consumers.",
			Rate(p.BytesPerSecond), Count(p.RecordsPerSecond), Latency(p.Latency.P99), Latency(r.EndToEnd.P99))
	case p != nil:
		return fmt.Sprintf("The cluster acknowledged %s (%s records/s) with a p99 of %s.",
			Rate(p.BytesPerSecond), Count(p.RecordsPerSecond), Latency(p.Latency.P99))
	case c != nil:
		return fmt.Sprintf("The consumers read %s (%s records/s).", Rate(c.BytesPerSecond), Count(c.RecordsPerSecond))
	}
	return ""
}

// String describes the machine.
func (m Machine) String() string {
	return fmt.Sprintf("%s, %d CPU(s) %s, %s, TCP %s", m.Kernel, m.CPUs, m.CPU, humanize.IBytes(uint64(m.MemoryBytes)), m.Congestion)
}

// String describes the settings of the producers.
func (p *Producer) String() string {
	acks, linger, batch := fmt.Sprint(p.Acks), fmt.Sprint("linger ", p.Linger), "batches of up to "+humanize.IBytes(uint64(p.BatchBytes))
	if p.Acks < 0 {
		acks = "all"
	}
	if p.Idempotent {
		acks += ", idempotent"
	}
	if p.Driver == "raw" {
		linger = "no linger (raw driver)"
	}
	if p.BatchBytes == 0 {
		batch = "one record per batch"
	}
	return fmt.Sprintf("acks=%s, %s, %s, compression %s", acks, linger, batch, p.Codec)
}

// Replication describes the replicas of the topic.
func (e *Endpoint) Replication() string {
	if e.MinInSync == 0 {
		return fmt.Sprintf("%d replica(s)", e.Replicas)
	}
	return fmt.Sprintf("%d replica(s), min.insync.replicas=%d", e.Replicas, e.MinInSync)
}

// Acknowledged says where a record is when the producer counts it.
func (r *Result) Acknowledged() string {
	if r.Producer != nil && r.Producer.Acks == 0 {
		return "only sent (acks=0)"
	}
	return cmp.Or(r.Endpoint.Durability, "unknown: the topic's configuration could not be read")
}

// DescribeWorkload returns Workload, and says so if that is only a part of the load.
func (r *Result) DescribeWorkload() string {
	if len(r.Runs) > 1 {
		return "in the first process, " + r.Workload
	}
	return r.Workload
}

// setting returns what was measured, and where.
func (r *Result) setting() (t rows) {
	e := &r.Endpoint
	t.add("endpoint\t%s, APIs of %s, %d broker(s)", strings.Join(e.Bootstrap, ","), e.Guess, e.Brokers)
	topic := fmt.Sprintf("%s, %d partition(s)", e.Topic, e.Partitions)
	if e.Topics > 1 {
		topic = fmt.Sprintf("%s-*, %d topics of %d partition(s)", e.Topic, e.Topics, e.Partitions)
	}
	if len(r.Replay) > 0 {
		topic = fmt.Sprintf("%s-*, %d topic(s), the first with %d partition(s)", e.Topic, e.Topics, e.Partitions)
	}
	if e.Replicas > 0 {
		topic += ", " + e.Replication()
	}
	t.add("topic\t%s", topic)
	if r.Workload != "" {
		t.add("workload\t%s", r.DescribeWorkload())
	}
	if r.Producer != nil {
		t.add("producers\t%v", r.Producer)
	}
	if r.Producer != nil || len(r.Replay) > 0 {
		t.add("acknowledged\t%s", r.Acknowledged())
	}
	if len(r.Runs) > 1 {
		t.add("processes\t%d, merged; the first on %v", len(r.Runs), r.Machine)
	} else {
		t.add("machine\t%v", r.Machine)
	}
	if r.MeasuredSeconds > 0 {
		t.add("measured\t%.1f s after %.1f s of warm-up", r.MeasuredSeconds, r.WarmUpSeconds)
	}
	return t
}

// rates returns what was done. A failed run has only counts.
func (r *Result) rates() (t rows) {
	t.flow("produce", r.Produce)
	t.flow("consume", r.Consume)
	t.replay(r)
	if x := r.Transactions; x != nil {
		rate := ""
		if x.PerSecond > 0 {
			rate = Count(x.PerSecond) + "/s; "
		}
		t.add("transactions\t%s%s committed, %d failed", rate, Count(float64(x.Committed)), x.Failed)
		t.failures(x.Errors)
	}
	if c := r.OffsetCommits; c != nil {
		t.add("offset commits\t%s/s; %s committed", Count(c.PerSecond), Count(float64(c.Committed)))
	}
	t.rebalances(r.Rebalances)
	if c := r.Compaction; c != nil {
		t.add("compacted\t%s records with %s keys, %s", Count(float64(c.Records)), Count(float64(c.Keys)), Rate(c.BytesPerSecond))
	}
	if b := r.Backlog; b != nil && b.Drained {
		t.add("backlog\t%s drained in %.2f s, consumed at %s", humanize.Bytes(uint64(b.Bytes)), b.Seconds, Rate(b.BytesPerSecond))
	} else if b != nil {
		t.add("backlog\t%s, NOT drained within the measured time", humanize.Bytes(uint64(b.Bytes)))
	}
	return t
}

func (t *rows) flow(name string, f *Flow) {
	if f == nil {
		return
	}
	if f.RecordsPerSecond > 0 {
		target := ""
		if f.TargetRate > 0 {
			target = fmt.Sprintf(" (asked for %s, %.1f %%)", Count(f.TargetRate), 100*f.RecordsPerSecond/f.TargetRate)
		}
		t.add("%s\t%s records/s%s, %s", name, Count(f.RecordsPerSecond), target, Rate(f.BytesPerSecond))
		name = ""
	}
	t.add("%s\t%s records, %s; %d failed, %d scheduled but never sent",
		name, Count(float64(f.Records)), humanize.Bytes(uint64(f.Bytes)), f.Failed, f.Unsent)
	t.failures(f.Errors)
}

func (t *rows) rebalances(r *Rebalances) {
	if r == nil {
		return
	}
	t.add("group\t%d members, %s protocol, formed in %s", r.Members, r.Protocol, Duration(r.Formed))
	cost := ""
	if r.BrokerCPUSeconds > 0 {
		cost = fmt.Sprintf(", %s of the broker's CPU", Duration(time.Duration(r.BrokerCPUSeconds*float64(time.Second))))
	}
	t.add("rebalances\t%d, each %s%s", r.Latency.Count, Latency(r.Latency.Mean), cost)
}

func (t *rows) failures(errors map[string]int64) {
	for _, text := range slices.Sorted(maps.Keys(errors)) {
		t.add("\tfailure: %d x %s", errors[text], text)
	}
}

// latencyRows returns a heading and a line for each latency, or nothing.
func (r *Result) latencyRows() (t rows) {
	for _, l := range r.Latencies() {
		if t == nil {
			t.add("latency\tp50\tp90\tp99\tp99.9\tp99.99\tmax\tmean\tcount")
		}
		row := []string{"  " + l.Name}
		for _, p := range l.Percentiles() {
			if row = append(row, Duration(p.Value)); p.Vague {
				row[len(row)-1] += "*"
			}
		}
		t = append(t, append(row, Duration(l.Mean), fmt.Sprint(l.Count)))
	}
	return t
}

// vagueNote explains the mark of latencyRows, if they have one.
func (r *Result) vagueNote() string {
	for _, l := range r.Latencies() {
		if slices.ContainsFunc(l.Percentiles(), func(p latency.Percentile) bool { return p.Vague }) {
			return "* too few samples: fewer than ten lie above this percentile"
		}
	}
	return ""
}

// costs returns what the run has used, and the result of its integrity check.
func (r *Result) costs() (t rows) {
	base, _, _ := r.CostBase()
	t.cost("broker", base, r.Broker)
	if r.WholeMachine != nil {
		t.cost("machine", base, r.WholeMachine)
		t.add("\tall but the client; that includes the kernel's writeback for the broker")
	}
	if r.Client.CPUSeconds > 0 {
		t.cost("client", base, &r.Client)
	}
	if r.Lateness != nil {
		t.add("client lateness\t%v", r.Lateness)
	}
	if r.OtherCores != nil {
		t.add("others\t%.2f cores, used by neither broker nor client", *r.OtherCores)
	}
	if r.StolenPercent > 0 {
		t.add("stolen\t%.1f %% of CPU time, by the hypervisor", r.StolenPercent)
	}
	for _, s := range r.OfLimits {
		t.add("%% of limit\t%5.1f %%  %s", s.Percent, s.Name)
	}
	t.integrity(r.Integrity)
	return t
}

func (t *rows) cost(name, base string, c *Cost) {
	if c == nil {
		return
	}
	perGB := ""
	if c.CPUPerGB > 0 {
		perGB = fmt.Sprintf(", %.2f CPU s/GB %s, %.2f CPU µs/record %s", c.CPUPerGB, base, c.CPUPerMillion, base)
	}
	t.add("%s CPU\t%.2f cores%s", name, c.Cores, perGB)
	if c.CompilerSeconds > 0 {
		t.add("\t%.0f %% of that in the JVM's compiler", 100*c.CompilerShare())
	}
	if c.RSSBytes > 0 {
		t.add("%s memory\tRSS %s mean, %s max; %d threads",
			name, humanize.IBytes(uint64(c.RSSBytes)), humanize.IBytes(uint64(c.MaxRSSBytes)), c.Threads)
	}
	if c.WrittenBytes > 0 {
		t.add("%s's disk\t%s written (%.2f per byte %s), %s read",
			name, humanize.Bytes(uint64(c.WrittenBytes)), c.WriteAmplified, base, humanize.Bytes(uint64(c.ReadBytes)))
	}
}

func (t *rows) integrity(r *integrity.Report) {
	if r == nil {
		return
	}
	verdict := "OK"
	if !r.OK() {
		verdict = "FAILED"
	}
	t.add("integrity\t%s: %d read, %d acknowledged, %d lost, %d duplicate, %d out of order, %d corrupt (%d unacknowledged, %d foreign)",
		verdict, r.Records, r.Acked, r.Lost, r.Duplicate, r.Disorder, r.Corrupt, r.Unacked, r.Foreign)
	for _, x := range r.Examples {
		t.add("\t%s", x)
	}
}
