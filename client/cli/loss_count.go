package cli

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/retention"
)

// countLosses counts the records of topics that are beyond lowered limits. It leaves out the topics that have none.
func (cc *clusterClient) countLosses(ctx context.Context, limits retention.Limits, topics kadm.TopicDetails) (losses []command.Loss) {
	if limits == retention.All {
		return nil
	}
	c := cc.newLossCounter(ctx, limits, topics.Names())
	for _, t := range topics.Sorted() {
		var sizes map[int32]client.TieredSize
		if limits.Bytes != retention.Unlimited {
			sizes = client.TieredSizes(ctx, cc.cl, t)
		}
		losses = append(losses, c.count(t, sizes, limits.Removes())...)
	}
	for i := range losses {
		losses[i].EndsTiering = !limits.Tiered
		losses[i].Compacts = min(limits.CompactionLagMs, limits.TombstoneMs) != retention.Unlimited
		losses[i].BySegment = min(limits.Ms, limits.Bytes) != retention.Unlimited && losses[i].Records < losses[i].Of
		if losses[i].BySegment && losses[i].Precision == command.Exact {
			losses[i].Precision = command.AtMost
		}
	}
	return losses
}

// deletionLosses counts all records of a topic.
func (cc *clusterClient) deletionLosses(t kadm.TopicDetail) []command.Loss {
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	c := cc.newLossCounter(ctx, retention.All, []string{t.Topic})
	c.kept = append(c.kept, c.end)
	return c.count(t, nil, "the topic is deleted")
}

// lossCounter has the offsets that a count needs. Those that could not be listed are missing.
type lossCounter struct {
	maxBytes               int64
	start, localStart, end client.Offsets
	// kept has, for each limit, the first offset that stays.
	kept []client.Offsets
	// uncompacted is the first offset that compaction cannot remove, or nil if that does not change.
	uncompacted client.Offsets
}

func (cc *clusterClient) newLossCounter(ctx context.Context, limits retention.Limits, topics []string) *lossCounter {
	list := func(how func(context.Context, ...string) (kadm.ListedOffsets, error)) client.Offsets {
		listed, _ := client.ListOffsets(ctx, how, topics...)
		known, _ := client.KnownOffsets(listed, nil)
		return known
	}
	youngerThan := func(ms int64) client.Offsets {
		return list(func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return cc.adm.ListOffsetsAfterMilli(ctx, max(0, time.Now().UnixMilli()-ms+1), topics...)
		})
	}
	c := &lossCounter{maxBytes: limits.Bytes, start: list(cc.adm.ListStartOffsets), end: list(cc.adm.ListEndOffsets)}
	if limits.Ms != retention.Unlimited {
		c.kept = append(c.kept, youngerThan(limits.Ms))
	}
	if !limits.Tiered || limits.Bytes != retention.Unlimited {
		c.localStart = list(cc.adm.ListLocalLogStartOffsets)
	}
	if !limits.Tiered {
		c.kept = append(c.kept, c.localStart)
	}
	if age := min(limits.CompactionLagMs, limits.TombstoneMs); age == 0 { // timestamps may be in the future
		c.uncompacted = c.end
	} else if age != retention.Unlimited {
		c.uncompacted = youngerThan(age)
	}
	return c
}

// count returns the loss of a topic, if it has one.
func (c *lossCounter) count(t kadm.TopicDetail, sizes map[int32]client.TieredSize, cause string) []command.Loss {
	loss := command.Loss{Topic: t.Topic, Cause: cause}
	for _, p := range t.Partitions.Sorted() {
		start, hasStart := c.start.Get(t.Topic, p.Partition)
		end, hasEnd := c.end.Get(t.Topic, p.Partition)
		if !hasStart || !hasEnd {
			cause = fmt.Sprintf("%s; partition %d is not available", cause, p.Partition)
			return []command.Loss{{Topic: t.Topic, Precision: command.Unknown, Cause: cause}}
		}
		kept, precision := c.firstKept(p, start, end, sizes[p.Partition])
		if precision == command.Unknown {
			cause += "; the sizes of the partitions are unknown, and need Describe on the cluster"
			return []command.Loss{{Topic: t.Topic, Precision: command.Unknown, Cause: cause}}
		}
		loss.Records, loss.Of, loss.Precision = loss.Records+kept-start, loss.Of+end-start, max(loss.Precision, precision)
	}
	if loss.Records == 0 {
		return nil
	}
	return []command.Loss{loss}
}

// firstKept returns the offset from which all records of a partition stay. It is Unknown if it depends on a size that is.
func (c *lossCounter) firstKept(p kadm.PartitionDetail, start, end int64, size client.TieredSize) (int64, command.Precision) {
	kept, precision := start, command.Exact
	raise := func(offset int64, known bool, how command.Precision) {
		if !known || offset < 0 {
			offset, how = end, command.AtMost
		}
		if offset = min(offset, end); offset > kept {
			kept, precision = offset, how
		}
	}
	for _, offsets := range c.kept {
		offset, known := offsets.Get(p.Topic, p.Partition)
		raise(offset, known, command.Exact)
	}
	if c.maxBytes != retention.Unlimited { // estimate by the average size of the local records, or else of the remote ones
		if size.Local == nil && kept < end {
			return kept, command.Unknown
		}
		localStart, _ := c.localStart.Get(p.Topic, p.Partition) // old brokers have none
		bytes, records := size.Local, end-max(start, localStart)
		if records == 0 {
			bytes, records = size.Remote, end-start
		}
		known, fit := bytes != nil && *bytes > 0, 0.0
		if known {
			fit = math.Ceil(float64(c.maxBytes) / float64(*bytes) * float64(records))
		}
		raise(end-int64(min(fit, float64(end))), known, command.About)
	}
	if c.uncompacted != nil {
		offset, known := c.uncompacted.Get(p.Topic, p.Partition)
		raise(offset, known, command.AtMost)
	}
	return kept, precision
}
