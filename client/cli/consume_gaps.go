package cli

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/records"
	"kserver/internal/clock"
)

// gapTimeout limits the attempts to read a gap while the brokers can be reached.
const gapTimeout = 30 * time.Second

// maxEmptyPolls allows for a rebalance.
const maxEmptyPolls = 120

// gaps finds out why consume has got no records for some offsets. Compaction and aborted transactions leave gaps, but the
// client library also passes silently over deleted records, and over what it cannot parse.
type gaps struct {
	consumption
	watched *progress
	out     *output
	// reader has a client of its own, whose fetches do not queue behind those of the consumer. It connects on first use.
	reader clusterClient
	source records.GapReader // uses that client
	// checked holds the offset up to which each partition is known to have no malformed batch.
	checked client.Offsets
	// emptyPolls counts the polls in a row that returned nothing although records could be read.
	emptyPolls int
	// throttledPolls counts those that a quota explains.
	throttledPolls uint
}

func newGaps(s *session, c consumption, watched *progress) *gaps {
	g := &gaps{consumption: c, watched: watched, out: s.out, reader: *s.cluster, checked: make(client.Offsets)}
	g.reader.cl = nil
	return g
}

// expected returns the offset at which the records of a fetch should begin. commit is the group's offset, or 0.
func (g *gaps) expected(f kgo.FetchTopicPartition, commit int64) int64 {
	next, known := g.watched.next.Get(f.Topic, f.Partition)
	switch {
	case known || commit > 0:
		return max(next, commit)
	case g.from.Kind == client.AtStart:
		return f.LogStartOffset
	}
	return f.Records[0].Offset // only the client library knows where the group has begun
}

// check examines the offsets from next to a fetched record. It warns of deleted records, and fails at a malformed batch.
func (g *gaps) check(f kgo.FetchTopicPartition, next, record int64) error {
	if next >= record {
		return nil
	}
	if next < f.LogStartOffset {
		g.out.note("warning: %s/%d: offsets %d to %d were deleted before they were read; continuing at %d",
			f.Topic, f.Partition, next, f.LogStartOffset-1, record)
		return nil
	}
	gap := records.Gap{Topic: f.Topic, Partition: f.Partition, From: max(next, g.checked[f.Topic][f.Partition]), To: record}
	if gap.From >= gap.To {
		return nil
	}
	return g.read(gap, func(ctx context.Context) error {
		checked, err := g.source.Check(ctx, gap)
		g.checked.Set(f.Topic, f.Partition, checked)
		return err
	})
}

// exhausted is called after a poll without records. It reports whether the partitions have no more records before the requested end.
// It fails if they have, but the consumer does not fetch them, as after the client library has reset its position.
func (g *gaps) exhausted() (bool, error) {
	// A read would spend the quota for which the consumer waits. Other clients may keep it spent, so read after 128, 256, ... polls.
	if g.reader.watch.ThrottledSince(time.Now().Add(-pollPause)) {
		if g.throttledPolls++; g.throttledPolls < maxEmptyPolls || bits.OnesCount(g.throttledPolls) > 1 {
			return false, nil
		}
	}
	for topic, partitions := range g.watched.until {
		for partition, until := range partitions {
			gap := records.Gap{Topic: topic, Partition: partition, From: g.watched.next[topic][partition], To: until}
			if gap.From >= gap.To {
				continue
			}
			var found bool
			err := g.read(gap, func(ctx context.Context) (err error) {
				found, err = g.source.HasRecords(ctx, gap, g.committed)
				return err
			})
			if err == nil && !found {
				continue
			}
			if g.emptyPolls++; err == nil && g.emptyPolls > maxEmptyPolls {
				err = client.Failf(client.ExitFailed, "%s/%d has records from offset %d, but they do not arrive", topic, partition, gap.From)
			}
			return false, err
		}
	}
	return true, nil
}

// read repeats do until it has read the gap or found a malformed batch. Like the consumer, it waits for brokers that are down.
func (g *gaps) read(gap records.Gap, do func(context.Context) error) error {
	cc := &g.reader
	for began, timeout := time.Now(), cc.conn.Timeout; ; {
		ctx, cancel := context.WithTimeout(cc.signals, timeout)
		var err error
		if cc.cl == nil {
			cc.cl, err = cc.newClient(nil)
			g.source.Client = cc.cl
		}
		if err == nil {
			err = do(ctx)
		}
		deleted := errors.Is(err, kerr.UnknownTopicOrPartition) && g.source.Deleted(ctx, gap.Topic)
		cancel()
		malformed, isMalformed := errors.AsType[*records.MalformedError](err)
		switch {
		case err == nil:
			return nil
		case deleted:
			g.out.note("warning: %s/%d was deleted: offsets %d to %d can no longer be read", gap.Topic, gap.Partition, gap.From, gap.To-1)
			return nil
		case isMalformed:
			return client.Failf(client.ExitFailed, "%s/%d: %w; to skip it, continue at offset %d, "+
				"with --from or kserver group reset-offsets", gap.Topic, gap.Partition, err, malformed.Next)
		case clock.Wait(cc.signals, pollPause) != nil:
			return context.Canceled
		case errors.Is(err, context.DeadlineExceeded) && cc.watch.ThrottledSince(began):
			began, timeout = time.Now(), 2*timeout
		case time.Since(began) > gapTimeout && cc.watch.LastError() == "":
			return fmt.Errorf("%s/%d: cannot tell whether offsets %d to %d have records: %w",
				gap.Topic, gap.Partition, gap.From, gap.To-1, err)
		}
	}
}
