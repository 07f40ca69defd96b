// Package record describes the traffic of a running cluster, as package traffic does.
//
// It only reads: metadata, end offsets, settings, groups, and a sample of the new batches. It joins no group, and commits nothing. The
// rates come from the end offsets. Everything else comes from the sample, which takes some batches of many partitions in each of a few
// rounds, just after they were written.
//
//	record.go     the rounds                     tally.go    the sums of the sampled batches
//	sample.go     what is read, within a bound   estimate.go keys, requests and transactions, from those sums
//	groups.go     who reads each topic           summary.go  sets of similar topics, and the file
//
// No byte of a key, value or header outlives its batch. Keys are counted by a hash with a random seed.
//
// Concurrency: Run uses one goroutine, and has one request under way.
package record

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
)

const (
	rounds = 5
	// minSampleTime is how long a round may sample, also if the next is due earlier.
	minSampleTime = 2 * time.Second
	// namesAtOnce limits the topics or groups of one request.
	namesAtOnce = 200
)

// Options say what is recorded.
type Options struct {
	Duration time.Duration
	Timeout  time.Duration // of a request
	// MaxBytes limits the sampled batches. Only a single batch that is larger than what is left can exceed it.
	MaxBytes int64
	Topics   *regexp.Regexp // nil selects all
	Names    bool           // the file may have the names of topics
	Progress func(round, of int)
}

// topic is what is known of a topic.
type topic struct {
	name       string
	id         kadm.TopicID
	replicas   int
	partitions []partition
	config     map[string]string // nil if it could not be read
	tallies    map[class]*tally
	// offsets is the weight of all sampled batches, markers included, and bytes what they took of the budget.
	offsets   float64
	bytes     int64
	next      int   // where the next sample begins, in the order of sampleTopic
	denied    bool  // reading it is not allowed
	recreated bool  // it was deleted and created again meanwhile
	readers   []int // the members of each of its groups
}

// partition holds the progress of a partition. Its end is -1 while it is unknown.
type partition struct {
	leader int32
	end    int64
	// grown counts the offsets of the last round, and total those of all.
	grown, total int64
	sampled      bool
}

// total counts the offsets that the topic has got.
func (t *topic) total() (n int64) {
	for _, p := range t.partitions {
		n += p.total
	}
	return n
}

// recorder is the state of one Run.
type recorder struct {
	Options
	client  *kgo.Client
	admin   *kadm.Client
	topics  []*topic
	byName  map[string]*topic
	began   time.Time
	elapsed time.Duration // from the first ends to the last
	sampler
	gaps
}

// gaps counts what could not be seen.
type gaps struct {
	missed      int // rounds without any end offset
	unlisted    int // partitions whose end was unknown in some round
	appeared    int // partitions that were not there at first
	groups      int // that could not be described
	groupsErr   bool
	memberless  int // groups that commit without members
	shareGroups int
	keyless     int // compacted topics whose keys are assumed
}

// Run records for o.Duration, and returns the text of a scenario file.
func Run(ctx context.Context, client *kgo.Client, o Options) (string, error) {
	r := &recorder{Options: o, client: client, admin: kadm.NewClient(client), byName: map[string]*topic{}, sampler: newSampler()}
	if err := r.listTopics(ctx); err != nil {
		return "", err
	}
	r.readConfigs(ctx)
	commits := r.readCommits(ctx)
	if err := r.readEnds(ctx); err != nil {
		return "", err
	}
	r.began = time.Now()
	began := pace.At(r.began)
	var failure error // of the last round that has failed
	for round := 1; round <= rounds; round++ {
		if err := pace.SleepUntil(ctx, began+int64(o.Duration)*int64(round)/rounds); err != nil {
			return "", err
		}
		if err := r.readEnds(ctx); err != nil {
			r.missed, failure = r.missed+1, err // the next round counts its records
		} else {
			r.elapsed = time.Since(r.began)
			r.sampleRound(ctx, round, max(o.Duration/rounds, minSampleTime))
		}
		o.Progress(round, rounds)
	}
	if r.missed == rounds {
		return "", failure
	}
	r.readConfigs(ctx) // of the topics that have appeared since
	r.readGroups(ctx, commits)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	return r.file()
}

// within runs a request with the timeout.
func within[T any](ctx context.Context, r *recorder, ask func(context.Context, ...string) (T, error), names ...string) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return ask(ctx, names...)
}

func (r *recorder) listTopics(ctx context.Context) error {
	details, err := within(ctx, r, r.admin.ListTopics) // without the internal ones
	if err != nil {
		return fmt.Errorf("list the topics: %w", err)
	}
	if r.addPartitions(details) == 0 {
		return errors.New("there is no topic to record, or the user may describe none")
	}
	return nil
}

// addPartitions adds the topics and partitions that are not known yet, and counts the latter.
func (r *recorder) addPartitions(details kadm.TopicDetails) (added int) {
	for _, d := range details.Sorted() {
		if len(d.Partitions) == 0 || (r.Topics != nil && !r.Topics.MatchString(d.Topic)) {
			continue
		}
		t := r.byName[d.Topic]
		if t == nil {
			t = &topic{name: d.Topic, id: d.ID, replicas: d.Partitions.NumReplicas(), tallies: map[class]*tally{}}
			r.topics, r.byName[t.name] = append(r.topics, t), t
		}
		if t.id != d.ID { // its offsets have begun again
			t.id, t.config, t.recreated = d.ID, nil, true
			for i := range t.partitions {
				t.partitions[i].end = -1
			}
		}
		for ; len(t.partitions) < len(d.Partitions); added++ {
			t.partitions = append(t.partitions, partition{leader: -1, end: -1})
		}
	}
	return added
}

func (r *recorder) names() []string { return slices.Sorted(maps.Keys(r.byName)) }

// readEnds begins a round: it finds the leaders, and how much each partition has grown.
func (r *recorder) readEnds(ctx context.Context) error {
	details, detailsErr := within(ctx, r, r.admin.ListTopics)
	r.appeared += r.addPartitions(details) // one that was only hidden has old records, so none counts from offset 0
	// A topic that was deleted meanwhile is left out, and a broker that is down fails only its own partitions.
	present := slices.DeleteFunc(r.names(), func(name string) bool { return !details.Has(name) })
	if len(present) == 0 {
		return fmt.Errorf("list the topics: %w", cmp.Or(detailsErr, errors.New("they were deleted")))
	}
	ends, err := within(ctx, r, r.admin.ListEndOffsets, present...)
	anyListed := false
	ends.Each(func(end kadm.ListedOffset) { anyListed = anyListed || end.Err == nil })
	if !anyListed {
		return fmt.Errorf("list the end offsets: %w", cmp.Or(err, ends.Error(), errors.New("the cluster has returned none")))
	}
	for _, t := range r.topics {
		for i := range t.partitions {
			p := &t.partitions[i]
			p.grown, p.leader = 0, details[t.name].Partitions[int32(i)].Leader
			end, listed := ends.Lookup(t.name, int32(i))
			if !listed || end.Err != nil {
				r.unlisted++ // the next round counts its records
				continue
			}
			if p.end >= 0 {
				p.grown = max(0, end.Offset-p.end)
			}
			p.end, p.total = end.Offset, p.total+p.grown
		}
	}
	return nil
}

// costly holds the settings that cost a broker time, with Kafka's defaults.
var costly = map[string]string{
	"cleanup.policy": "delete", "compression.type": "producer", "message.timestamp.type": "CreateTime",
	"segment.bytes": "1073741824", "segment.ms": "604800000", "retention.ms": "604800000", "retention.bytes": "-1",
	"min.cleanable.dirty.ratio": "0.5", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": never, "flush.messages": never,
	"flush.ms": never, tiered: "false",
}

const (
	never  = "9223372036854775807"
	tiered = "remote.storage.enable"
)

// plainValue matches the values that Kafka defines for those settings, so that no other text reaches the file.
var plainValue = regexp.MustCompile(`^(-?[0-9.]+|((compact|delete),?)+|uncompressed|gzip|snappy|lz4|zstd|LogAppendTime|true)$`)

// readConfigs reads the settings that an operator has chosen. The defaults of a broker belong to that broker, and not to the traffic.
func (r *recorder) readConfigs(ctx context.Context) {
	unread := slices.DeleteFunc(r.names(), func(name string) bool { return r.byName[name].config != nil })
	for names := range slices.Chunk(unread, namesAtOnce) {
		resources, _ := within(ctx, r, r.admin.DescribeTopicConfigs, names...) // the file counts the topics without settings
		for _, resource := range resources {
			t := r.byName[resource.Name]
			if t == nil || resource.Err != nil {
				continue
			}
			t.config = map[string]string{}
			for _, c := range resource.Configs {
				usual, matters := costly[c.Key]
				chosen := c.Source != kmsg.ConfigSourceDefaultConfig && c.MaybeValue() != usual
				if matters && chosen && plainValue.MatchString(c.MaybeValue()) {
					t.config[c.Key] = c.MaybeValue()
				}
			}
		}
	}
}
