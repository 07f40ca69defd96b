// Package record describes the traffic of a running cluster, as package traffic does.
//
// It only reads: metadata, end offsets, settings, groups, and a sample of the new batches. It joins no group, and commits nothing. The
// rates come from the end offsets of each round. Everything else comes from the sample, which follows the ends of the logs, so that
// neither compaction nor deletion gets there first.
//
//	record.go     the rounds                     tally.go    the sums of the sampled batches
//	sample.go     what is read, within a bound   estimate.go keys, bursts, requests and transactions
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
	// A round takes roundTime, or longer if there are more than partitionsInRound, whose ends it lists.
	roundTime, partitionsInRound = time.Second, 2000
	// The recording has so many stages, and at most maxRounds.
	stages, maxRounds = 5, 1000
	// minSampleTime is how long a round may sample past its end.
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
	// SingleBatch says that each request of the producers has one batch.
	SingleBatch bool
	Progress    func(stage, of int)
}

// topic is what is known of a topic.
type topic struct {
	name       string
	id         kadm.TopicID
	replicas   int
	partitions []partition
	config     map[string]string // nil if it could not be read
	tallies    map[class]*tally
	open       map[int64]*tally // that has the last transactional batch of each producer id
	grown      []float64        // the offsets of each of the recorder's rounds
	// offsets is the weight of all sampled batches, markers included, and bytes what they took of those that are allowed so far.
	offsets        float64
	bytes, allowed int64
	// The rounds with a burst have their own sample, until joinBursts. They have got burstTotal, of which it stands for burstOffsets.
	burstTotal, burstOffsets float64
	inBurst                  bool // in the last round
	denied                   bool // reading it is not allowed
	recreated                bool // it was deleted and created again meanwhile
	readers                  []*group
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
	rounds  int
	seconds []float64 // of each round that has not failed
	lines   []*merged // of the file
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
	unmoved     int // groups whose commits do not show their progress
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
	each := roundTime * time.Duration(1+r.appeared/partitionsInRound)
	r.rounds, r.appeared = stages*int(min(max(1, o.Duration/each/stages), maxRounds/stages)), 0
	if err := r.readEnds(ctx); err != nil {
		return "", err
	}
	r.began = time.Now()
	began := pace.At(r.began)
	var failure error // of the last round that has failed
	for round := range r.rounds {
		err := r.round(ctx, round, began+int64(o.Duration)*int64(round+1)/int64(r.rounds))
		if ctx.Err() != nil {
			return "", ctx.Err()
		} else if err != nil {
			r.missed, failure = r.missed+1, err // the next round counts its records
		}
		if (round+1)%(r.rounds/stages) == 0 {
			r.endStage()
			o.Progress((round+1)*stages/r.rounds, stages)
		}
	}
	if r.missed == r.rounds {
		return "", failure
	}
	r.readConfigs(ctx) // of the topics that have appeared since
	r.readGroups(ctx, commits)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	return r.file()
}

// round samples until a time, and then counts what the partitions have got.
func (r *recorder) round(ctx context.Context, round int, until int64) error {
	sampling, cancel := context.WithDeadline(ctx, pace.Wall(max(until, pace.Now())).Add(minSampleTime)) // it also ends a wait for a quota
	defer cancel()
	cursors := r.choose(round, false)
	first := min(len(cursors), alwaysPolled)
	busy := slices.DeleteFunc(slices.Clone(cursors[first:]), func(c *cursor) bool { return c.partition().grown < quietOffsets })
	for more := true; more; {
		r.poll(sampling, slices.Concat(cursors[:first], busy))
		more = pace.SleepUntil(ctx, min(until, pace.Now()+int64(pollInterval))) == nil && pace.Now() < until
	}
	if err := r.readEnds(ctx); err != nil {
		return err
	}
	elapsed := time.Since(r.began)
	r.seconds, r.elapsed = append(r.seconds, (elapsed-r.elapsed).Seconds()), elapsed
	for _, t := range r.topics {
		grown := 0.0
		for _, p := range t.partitions {
			grown += float64(p.grown)
		}
		t.grown = append(append(t.grown, make([]float64, len(r.seconds)-1-len(t.grown))...), grown)
		t.inBurst = isBurst(grown, float64(t.total())/float64(len(r.seconds)))
		if t.inBurst {
			t.burstTotal += grown
		}
	}
	cursors = append(cursors, r.choose(round, true)...)
	r.catchUp(ctx, cursors)
	r.sampleBursts(ctx, cursors)
	r.tally(cursors)
	return nil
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
	r.appeared = r.addPartitions(details)
	if r.appeared == 0 {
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
			t = &topic{name: d.Topic, id: d.ID, replicas: d.Partitions.NumReplicas(), tallies: map[class]*tally{}, open: map[int64]*tally{}}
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

// readEnds ends a round: it finds the leaders, and how much each partition has grown.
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
