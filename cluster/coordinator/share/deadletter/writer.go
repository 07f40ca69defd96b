package deadletter

import (
	"log/slog"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/protocol"
)

// Run is a range of records that failed in the same way. Both offsets are inclusive.
type Run struct {
	First, Last int64
	Deliveries  int16
	Rejected    bool // by a member; otherwise the records reached the delivery limit
}

// Request names the records of one partition that are due for a group's dead-letter topic.
type Request struct {
	Group       string
	Source      *replica.Partition
	LeaderEpoch int32 // the epoch in which this broker leads Source
	Runs        []Run // sorted, and not empty
	// Abandoned reports whether the caller no longer waits for the result, which ends the retries.
	Abandoned func() bool
}

// Metrics counts what a Writer did. The fields may be read at any time.
type Metrics struct {
	Written  atomic.Int64 // dead letters that their topic acknowledged
	Uncopied atomic.Int64 // those of Written that lack the key and value although the group asks for them
	Dropped  atomic.Int64 // records that were due when their group lost its dead-letter topic
	Waiting  atomic.Int64 // records in unfinished requests
	Stalled  atomic.Int64 // those of Waiting that need the operator; see job.retry
	Attempts atomic.Int64 // attempts to produce a batch
	Failures atomic.Int64 // those of Attempts that failed
}

// Writer writes dead letters. Its exported fields are set once, before use. Any goroutine may call it.
type Writer struct {
	NodeID int32
	Image  func() *metadata.MetadataImage
	// Settings returns a group's current settings, and TopicSettings those of a topic.
	Settings      func(group string) configs.DeadLetters
	TopicSettings func(t *metadata.Topic) configs.Topic
	// CreateTopic creates a dead-letter topic unless it exists.
	CreateTopic func(name string, done func(error))
	Replicas    *replica.Manager
	Peers       peer.Client
	// Nodes returns the address of a broker.
	Nodes func(id int32) (peer.Node, bool)
	// Do schedules a function that may block. bytes is the memory that it is expected to use.
	Do    func(bytes int64, run func())
	Clock clock.Clock
	// Majority keeps a clock that is behind from making dead letters expire early. It may be nil.
	Majority *clock.Majority
	Logger   *slog.Logger

	Metrics Metrics
	closed  atomic.Bool
	memory  budget
	stalls  loglimit.Limiter[string] // by group
}

// How long retriable errors last before they count as a stall, the timeout of one Produce request, and
// the initial and maximum backoff.
const (
	stallTimeout   = 30 * time.Second
	produceTimeout = 15 * time.Second
	initialBackoff = 50 * time.Millisecond
	maxBackoff     = 2 * time.Second
)

// Write writes the dead letters of the first records of r, as many as fit in one batch. It calls done
// once, on any goroutine. Without an error, the records before the offset next are finished: they have
// a dead letter, or the group no longer has a dead-letter topic. The only error is NOT_LEADER_OR_FOLLOWER, for r.Source.
func (w *Writer) Write(r Request, done func(next int64, err *protocol.Error)) {
	w.Metrics.Waiting.Add(r.count(r.end()))
	j := &job{w: w, Request: r, done: done, began: w.Clock.Now(), backoff: clock.Backoff{Min: initialBackoff, Max: maxBackoff}}
	j.attempt()
}

// Close ends the retries. The unfinished requests fail, which leaves their records to the next leader.
func (w *Writer) Close() { w.closed.Store(true) }

// end returns the offset after the last record.
func (r *Request) end() int64 { return r.Runs[len(r.Runs)-1].Last + 1 }

// count returns the number of records before the offset next.
func (r *Request) count(next int64) (n int64) {
	for _, run := range r.Runs {
		n += max(0, min(run.Last+1, next)-run.First)
	}
	return n
}

// job is a Request in progress. Its steps run one after the other.
type job struct {
	Request
	w       *Writer
	done    func(next int64, err *protocol.Error)
	topic   string // the dead-letter topic of the latest attempt
	began   time.Time
	stalled bool // counted in Metrics.Stalled
	backoff clock.Backoff
}

var errMoved = &protocol.Error{Code: protocol.NotLeaderOrFollower}

// leads reports whether this broker still leads the source partition.
func (j *job) leads() bool {
	tp := j.Source.TopicPartition()
	current, _ := j.w.Replicas.Partition(tp.Topic, tp.Partition)
	l := j.Source.Leadership()
	return !j.w.closed.Load() && current == j.Source && l.IsLeader && l.LeaderEpoch == j.LeaderEpoch
}

// attempt makes one attempt, with the current settings and metadata.
func (j *job) attempt() {
	if !j.leads() || j.Abandoned() {
		j.finish(0, errMoved)
		return
	}
	w, s := j.w, j.w.Settings(j.Group)
	if s.Topic == "" {
		j.drop()
		return
	}
	j.topic = s.Topic
	to, err := w.destination(&s, j.Source.TopicPartition().Partition)
	switch {
	case err == errCreate:
		w.CreateTopic(s.Topic, j.created)
	case err != nil:
		j.retry(err)
	default:
		w.memory.acquire(to.maxBytes, func() {
			w.Do(j.buildMemory(to.maxBytes, s.CopyRecord), func() { j.send(&to, s.CopyRecord) })
		})
	}
}

// created continues after the creation of the topic.
func (j *job) created(err error) {
	if err != nil {
		j.retry(asError(err))
		return
	}
	j.retry(errNoLeader)
}

// send builds a batch and produces it. The job holds to.maxBytes of the memory budget.
func (j *job) send(to *destination, copyRecords bool) {
	w := j.w
	b, err := j.build(to.maxBytes, copyRecords, w.Majority.Latest(w.Clock.Now()).UnixMilli())
	held := min(len(b.batch), to.maxBytes)
	w.memory.release(to.maxBytes - held)
	if err != nil {
		j.retry(err)
		return
	}
	w.Metrics.Attempts.Add(1)
	w.produce(to, b.batch, func(err *protocol.Error) {
		w.memory.release(held)
		if err != nil {
			w.Metrics.Failures.Add(1)
			j.retry(err)
			return
		}
		w.Metrics.Written.Add(j.count(b.next))
		w.Metrics.Uncopied.Add(b.uncopied)
		j.finish(b.next, nil)
	})
}

// retry schedules the next attempt. It reports a stall if err is not retriable, or after stallTimeout.
func (j *job) retry(err *protocol.Error) {
	if !err.Code.Retriable() || j.w.Clock.Now().Sub(j.began) >= stallTimeout {
		j.reportStall(err)
	}
	j.w.Clock.AfterFunc(j.backoff.Next(), j.attempt)
}

// reportStall counts and logs that the records cannot get their dead letters. A former leader reports nothing.
func (j *job) reportStall(err *protocol.Error) {
	if !j.leads() {
		return
	}
	w := j.w
	if !j.stalled {
		j.stalled = true
		w.Metrics.Stalled.Add(j.count(j.end()))
	}
	if suppressed, ok := w.stalls.AllowCounted(j.Group, w.Clock.Now()); ok {
		w.Logger.Error("cannot write to the dead-letter topic: the records wait, and the group stops when they use up its record locks; "+
			"fix the topic, or unset the group's errors.deadletterqueue.topic.name to archive them without a dead letter",
			append(j.attrs(), "suppressed", suppressed, "err", err)...)
	}
}

// drop finishes the records without a dead letter.
func (j *job) drop() {
	j.w.Metrics.Dropped.Add(j.count(j.end()))
	j.w.Logger.Warn("the group no longer has a dead-letter topic: archiving records without a dead letter", j.attrs()...)
	j.finish(j.end(), nil)
}

// attrs describes the job in a log line.
func (j *job) attrs() []any {
	tp := j.Source.TopicPartition()
	return []any{
		"group", j.Group, "dead_letter_topic", j.topic, "topic", tp.Topic, "partition", tp.Partition,
		"first_offset", j.Runs[0].First, "last_offset", j.end() - 1, "records", j.count(j.end()),
	}
}

func (j *job) finish(next int64, err *protocol.Error) {
	if j.stalled {
		j.w.Metrics.Stalled.Add(-j.count(j.end()))
	}
	j.w.Metrics.Waiting.Add(-j.count(j.end()))
	j.done(next, err)
}
