// Package report holds the result of a benchmark run, and formats it as JSON, as a table, as a web
// page, and as a progress line during the run. It also merges the results of several processes.
//
// Concurrency: values belong to one goroutine; the progress line is written by its own goroutine.
package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/limits"
	"kserver/internal/machine"
	"kserver/internal/version"
)

// GB is the gigabyte of all figures per GB: 10^9 bytes.
const GB = 1e9

// Result is one run. Rates are per second over the measured window, durations nanoseconds where the name ends in _ns
// and seconds where it ends in _seconds, sizes bytes.
type Result struct {
	Command     string    `json:"command"` // such as produce
	Version     string    `json:"version"` // of kbench
	Started     time.Time `json:"started"`
	Interrupted bool      `json:"interrupted"` // stopped by a signal: the figures are partial
	// Error says why the run has failed. The figures that the failure would falsify are then absent.
	Error string `json:"error,omitempty"`
	// Overloaded is set if the only cause of Error is a load that the cluster did not keep up with.
	Overloaded bool     `json:"overloaded,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
	// Runs has a random id for each process whose figures this result holds.
	Runs     []string          `json:"runs,omitempty"`
	StartAt  time.Time         `json:"start_at,omitzero"` // of the load, if it was set
	Labels   map[string]string `json:"labels,omitempty"`
	Args     []string          `json:"args"`
	Settings map[string]any    `json:"settings"` // every flag with its effective value
	Machine  Machine           `json:"machine"`
	Endpoint Endpoint          `json:"endpoint"`
	Producer *Producer         `json:"producer,omitempty"`
	Workload string            `json:"workload,omitempty"` // in words

	WarmUpSeconds   float64   `json:"warm_up_seconds"`
	MeasuredFrom    time.Time `json:"measured_from,omitzero"`
	MeasuredSeconds float64   `json:"measured_seconds"`

	Produce  *Flow            `json:"produce,omitempty"`
	Consume  *Flow            `json:"consume,omitempty"`
	EndToEnd *latency.Summary `json:"end_to_end,omitempty"` // due time to arrival at the consumer

	Transactions  *Transactions  `json:"transactions,omitempty"`
	OffsetCommits *OffsetCommits `json:"offset_commits,omitempty"`
	Rebalances    *Rebalances    `json:"rebalances,omitempty"`
	Compaction    *Compaction    `json:"compaction,omitempty"`
	Backlog       *Backlog       `json:"backlog,omitempty"`
	Capacity      *Capacity      `json:"capacity,omitempty"`
	Replay        []Replayed     `json:"replay,omitempty"`
	Throttled     *Throttled     `json:"throttled,omitempty"`

	Broker *Cost `json:"broker,omitempty"`
	Client Cost  `json:"client"`
	// WholeMachine is the CPU time of everything except this process, if the broker runs on its machine. Unlike Broker, it includes
	// the kernel's threads that write the broker's data to the disk. It is absent where those are hidden, as in a container.
	WholeMachine *Cost               `json:"whole_machine,omitempty"`
	Lateness     *Lateness           `json:"lateness,omitempty"`
	CPUQuota     *machine.Throttling `json:"cpu_quota,omitempty"` // of this process, if it has one
	// OtherCores is the CPU usage of everything except broker and client, in cores. It includes kernel threads.
	OtherCores *float64 `json:"other_cores,omitempty"`
	// StolenPercent is the percentage of CPU time that the hypervisor took from the machine (steal time).
	StolenPercent float64           `json:"stolen_percent"`
	BusyPercent   float64           `json:"busy_percent"` // of the machine's CPU time, used by anything or stolen
	Limits        *limits.Limits    `json:"limits,omitempty"`
	OfLimits      []Share           `json:"of_limits,omitempty"`
	Integrity     *integrity.Report `json:"integrity,omitempty"`
}

// Flow holds the results of the produce side or the consume side of a run.
type Flow struct {
	Records          int64   `json:"records"` // completed within the measured window
	Bytes            int64   `json:"bytes"`   // record values; raw consume: whole record batches
	RecordsPerSecond float64 `json:"records_per_second,omitzero"`
	BytesPerSecond   float64 `json:"bytes_per_second,omitzero"`
	TargetRate       float64 `json:"target_rate,omitempty"` // records per second asked for; 0 is as fast as possible
	Failed           int64   `json:"failed"`
	Unsent           int64   `json:"unsent"` // scheduled but never sent, because the client lagged too far
	// Latency is from the due time to the acknowledgement (produce), or the duration of a Fetch request (consume).
	Latency latency.Summary `json:"latency"`
	// Service counts from the time that the client accepted the record. The difference to Latency is the client's own lag.
	Service *latency.Summary `json:"service,omitempty"`
	// Series is the time series of the measured window; nil if the window has no fixed end.
	Series *Series          `json:"series,omitempty"`
	Errors map[string]int64 `json:"errors,omitempty"`
}

// Transactions holds the results of the producers' transactions.
type Transactions struct {
	Committed int64            `json:"committed"` // in the measured window
	PerSecond float64          `json:"per_second,omitzero"`
	Failed    int64            `json:"failed"`
	Latency   latency.Summary  `json:"latency"` // from the due time to the commit's response
	Commit    latency.Summary  `json:"commit"`  // of the commit alone
	Errors    map[string]int64 `json:"errors,omitempty"`
}

// OffsetCommits holds the results of a consumer group's offset commits.
type OffsetCommits struct {
	Committed int64           `json:"committed"` // in the measured window
	PerSecond float64         `json:"per_second"`
	Latency   latency.Summary `json:"latency"` // includes the wait behind earlier commits on the connection
}

// Rebalances holds the results of one consumer group's rebalances. Each is caused by one member joining or leaving.
type Rebalances struct {
	Protocol string        `json:"protocol"` // classic or consumer
	Members  int           `json:"members"`
	Formed   time.Duration `json:"formed_ns"` // from the first request until all members had partitions
	// Latency is from the request of the member that joined or left until all members had their new assignment.
	Latency latency.Summary `json:"latency"`
	// Waits are the times from a member's request to its new assignment: from JoinGroup to the SyncGroup response, or the duration of the
	// heartbeat that returned it. Latency also includes the time until the members send these requests.
	Waits latency.Summary `json:"waits"`
	// BrokerCPUSeconds is the broker's CPU time per rebalance, including the heartbeats of all members.
	BrokerCPUSeconds float64 `json:"broker_cpu_seconds,omitempty"`
}

// Compaction holds the result of compacting one log.
type Compaction struct {
	Records        int64   `json:"records"` // before compaction
	Bytes          int64   `json:"bytes"`   // keys and values of these records
	Keys           int64   `json:"keys"`    // number of distinct keys
	Seconds        float64 `json:"seconds"` // from the request that enables compaction until the log has shrunk
	BytesPerSecond float64 `json:"bytes_per_second"`
}

// Backlog says how the consumers caught up after a pause, while the producers went on.
type Backlog struct {
	Bytes          int64   `json:"bytes"`   // of all groups together, at the end of the pause
	Drained        bool    `json:"drained"` // within the measured window
	Seconds        float64 `json:"seconds,omitzero"`
	BytesPerSecond float64 `json:"bytes_per_second,omitzero"` // consumed in that time, new records included
}

// Throttled counts the responses that a quota has delayed.
type Throttled struct {
	Responses int64         `json:"responses"`
	Longest   time.Duration `json:"longest_ns"`
}

// Producer holds the effective settings of the producers.
type Producer struct {
	Driver     string        `json:"driver"`
	Acks       int16         `json:"acks"` // -1 is all
	Idempotent bool          `json:"idempotent"`
	Linger     time.Duration `json:"linger_ns"`
	BatchBytes int           `json:"batch_bytes"`
	Codec      string        `json:"codec"`
}

// Series is the time series of a flow, in equal intervals from the start of the measured window.
type Series struct {
	Interval time.Duration   `json:"interval_ns"`
	Bytes    []int64         `json:"bytes"`    // bytes completed in each interval
	Worst    []time.Duration `json:"worst_ns"` // maximum latency in each interval; 0 without responses
}

// Cost is what a process used during the measured window. Result.CostBase says which bytes and records divide it.
type Cost struct {
	PID             int     `json:"pid,omitempty"`
	CPUSeconds      float64 `json:"cpu_seconds"`
	UserSeconds     float64 `json:"user_seconds,omitempty"`
	SystemSeconds   float64 `json:"system_seconds,omitempty"`
	CompilerSeconds float64 `json:"compiler_seconds,omitempty"` // the part of CPUSeconds in a JVM's compiler threads
	Cores           float64 `json:"cores"`                      // CPU seconds per second
	CPUPerGB        float64 `json:"cpu_seconds_per_gb,omitempty"`
	CPUPerMillion   float64 `json:"cpu_seconds_per_million_records,omitempty"`
	RSSBytes        int64   `json:"rss_bytes,omitempty"`      // mean of the samples
	MaxRSSBytes     int64   `json:"max_rss_bytes,omitempty"`  // highest sample
	PeakRSSBytes    int64   `json:"peak_rss_bytes,omitempty"` // the kernel's high-water mark since the process started
	Threads         int     `json:"threads,omitempty"`
	WrittenBytes    int64   `json:"written_bytes,omitempty"` // by the disks that hold the broker's files, for all processes
	ReadBytes       int64   `json:"read_bytes,omitempty"`
	WriteAmplified  float64 `json:"written_per_byte,omitempty"` // WrittenBytes per payload byte
}

// With returns the sum of the costs of two processes, before DivideCosts. Either may be nil.
func (c *Cost) With(other *Cost) *Cost {
	if c == nil || other == nil {
		return cmp.Or(c, other)
	}
	return &Cost{
		CPUSeconds: c.CPUSeconds + other.CPUSeconds, UserSeconds: c.UserSeconds + other.UserSeconds,
		SystemSeconds: c.SystemSeconds + other.SystemSeconds, CompilerSeconds: c.CompilerSeconds + other.CompilerSeconds,
		Cores: c.Cores + other.Cores, Threads: c.Threads + other.Threads, RSSBytes: c.RSSBytes + other.RSSBytes,
		MaxRSSBytes: c.MaxRSSBytes + other.MaxRSSBytes, PeakRSSBytes: c.PeakRSSBytes + other.PeakRSSBytes,
		WrittenBytes: c.WrittenBytes + other.WrittenBytes, ReadBytes: c.ReadBytes + other.ReadBytes,
	}
}

// CompilerShare returns the share of the CPU time that went to a JVM's compiler. c may be nil.
func (c *Cost) CompilerShare() float64 {
	if c == nil || c.CPUSeconds == 0 {
		return 0
	}
	return min(1, c.CompilerSeconds/c.CPUSeconds)
}

// CostBase returns what the costs are divided by, and its name. If a run produces, each record counts once, however often it is consumed.
func (r *Result) CostBase() (name string, bytes, records int64) {
	switch {
	case r.Compaction != nil:
		return "compacted", r.Compaction.Bytes, r.Compaction.Records
	case r.Produce != nil:
		return "produced", r.Produce.Bytes, r.Produce.Records
	case r.Consume != nil:
		return "consumed", r.Consume.Bytes, r.Consume.Records
	}
	return "", 0, 0
}

// DivideCosts computes the costs per byte and per record.
func (r *Result) DivideCosts() {
	_, bytes, records := r.CostBase()
	for _, c := range []*Cost{r.Broker, r.WholeMachine, &r.Client} {
		if c != nil && bytes > 0 && records > 0 {
			c.CPUPerGB = c.CPUSeconds / (float64(bytes) / GB)
			c.CPUPerMillion = c.CPUSeconds / (float64(records) / 1e6)
			c.WriteAmplified = float64(c.WrittenBytes) / float64(bytes)
		}
	}
}

// Share is a result as a percentage of a limit of the machine.
type Share struct {
	Name    string  `json:"name"`
	Value   float64 `json:"value"`
	Limit   float64 `json:"limit"`
	Percent float64 `json:"percent"`
}

// Endpoint is what the broker says about itself.
type Endpoint struct {
	Bootstrap  []string         `json:"bootstrap"`
	ClusterID  string           `json:"cluster_id,omitempty"`
	Brokers    int              `json:"brokers"`
	Guess      string           `json:"guess"` // the Kafka release whose APIs are most like these
	Produce    [2]int16         `json:"produce_versions"`
	Fetch      [2]int16         `json:"fetch_versions"`
	APIs       int              `json:"apis"`
	Features   map[string]int16 `json:"finalized_features,omitempty"`
	Topic      string           `json:"topic"`
	Partitions int              `json:"partitions"`
	Topics     int              `json:"topics,omitzero"` // if more than one, their names are Topic and a number
	// The remaining fields describe the first topic, and are absent if they are unknown.
	Replicas   int    `json:"replicas,omitzero"`
	MinInSync  int    `json:"min_insync_replicas,omitzero"`
	Durability string `json:"durability,omitempty"` // Synced or Cached
}

// Where an acknowledged record is.
const (
	Synced = "on stable storage"
	Cached = "in the page cache"
)

// Local reports whether the address of the cluster is one of this machine's loopback addresses.
func (e *Endpoint) Local() bool {
	return slices.ContainsFunc(e.Bootstrap, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return host == "localhost" || net.ParseIP(host).IsLoopback()
	})
}

// Machine is where kbench ran.
type Machine struct {
	Host        string `json:"host"`
	Kernel      string `json:"kernel"`
	CPU         string `json:"cpu"`
	CPUs        int    `json:"cpus"`
	MemoryBytes int64  `json:"memory_bytes"`
	Go          string `json:"go"`
	// Congestion is the TCP congestion control algorithm. A pacing algorithm such as bbr sets a timer per packet if it underestimates the
	// loopback's bandwidth, which affects a broker's CPU cost per byte.
	Congestion string `json:"tcp_congestion_control,omitempty"`
}

// ThisMachine describes the machine. Unknown fields stay empty.
func ThisMachine() Machine {
	m := Machine{CPUs: runtime.NumCPU(), Go: runtime.Version()}
	m.Host, _ = os.Hostname()
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		m.Kernel = unix.ByteSliceToString(u.Sysname[:]) + " " + unix.ByteSliceToString(u.Release[:]) + " " + unix.ByteSliceToString(u.Machine[:])
	}
	var si unix.Sysinfo_t
	if unix.Sysinfo(&si) == nil {
		m.MemoryBytes = int64(si.Totalram) * int64(si.Unit)
	}
	if b, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control"); err == nil {
		m.Congestion = strings.TrimSpace(string(b))
	}
	if proc, err := procfs.NewDefaultFS(); err == nil {
		if cpus, _ := proc.CPUInfo(); len(cpus) > 0 {
			m.CPU = cpus[0].ModelName
		}
	}
	return m
}

// Version returns kbench's version, with the commit that it was built from if that is known.
func Version() string {
	v := version.Number
	commit, modified := version.Commit()
	if commit != "" {
		v += " " + commit
	}
	if modified {
		v += " (modified)"
	}
	return v
}

// WriteJSON atomically writes v as indented JSON to the named file.
func WriteJSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode result: %w", err)
	}
	return Replace(name, append(b, '\n'))
}

// Replace writes a file of results atomically.
func Replace(name string, content []byte) error {
	if err := os.WriteFile(name+".tmp", content, 0o644); err != nil {
		return fmt.Errorf("write result: %w", err)
	}
	return os.Rename(name+".tmp", name)
}

// AgainstLimits computes OfLimits. Which limit applies depends on the broker's durability and on
// the payload, so the reader has to choose the relevant one.
func (r *Result) AgainstLimits() {
	l := r.Limits
	if l == nil {
		return
	}
	add := func(name string, value, limit float64) {
		if value > 0 && limit > 0 {
			r.OfLimits = append(r.OfLimits, Share{name, value, limit, 100 * value / limit})
		}
	}
	if p := r.Produce; p != nil {
		add("produce bytes/s of synced 1 MiB appends", p.BytesPerSecond, l.SyncedBytes)
		add("produce bytes/s of memory copy", p.BytesPerSecond, l.CopyBytes)
		if p.Latency.Count > 0 && l.SyncAppends > 0 {
			r.OfLimits = append(r.OfLimits, Share{
				"one synced append / produce p50 latency", 1 / l.SyncAppends, p.Latency.P50.Seconds(), 100 / l.SyncAppends / p.Latency.P50.Seconds(),
			})
		}
	}
	if c := r.Consume; c != nil {
		add("consume bytes/s of loopback sendfile", c.BytesPerSecond, l.SendfileBytes)
	}
}
