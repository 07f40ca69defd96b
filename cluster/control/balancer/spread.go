package balancer

import (
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/metadata"
)

// To spread each topic can copy much of a cluster's data. So the balancer does that only on request, or after the
// set of brokers that hold replicas has changed. A restart or an outage does not change it, but the replacement of a
// broker that is gone does. The first set that the balancer sees is no change, so an upgrade copies nothing.
const (
	// noteHolders lists the brokers that hold replicas.
	noteHolders = "holders"
	// noteSpread exists from a change of noteHolders until the topics are spread.
	noteSpread = "spread"
)

// updateSpread returns the records that bring noteHolders and noteSpread up to date. There must be a plan.
func (b *Balancer) updateSpread(image *metadata.MetadataImage) []metadata.Record {
	own, holders := image.BalancerNotes(), fmt.Sprint(slices.Sorted(maps.Keys(b.plan.holders)))
	switch {
	case len(b.plan.holders) == 0:
	case !own.Has(noteHolders):
		return []metadata.Record{own.Set(noteHolders, holders)}
	case own.Values[noteHolders] != holders:
		// Leaders that were chosen for other brokers would keep the busy topics off the new ones. The change is
		// noted last, because the records may take several batches.
		b.cfg.Logger.Info("other brokers hold replicas now: topics are due to be spread, and leaders chosen by traffic may move",
			"before", own.Values[noteHolders], "brokers", holders)
		return append(releaseAll(image), own.Set(noteSpread, ""), own.Set(noteHolders, holders))
	case own.Has(noteSpread) && b.idle() && b.pause == "":
		return []metadata.Record{own.Remove(noteSpread)}
	}
	return nil
}
