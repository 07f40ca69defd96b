package balancer

import (
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/control/balancer/planner"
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

// holdersNote returns the value that noteHolders should have.
func (p *plan) holdersNote() string { return fmt.Sprint(slices.Sorted(maps.Keys(p.holders))) }

// changesHolders reports whether noteSpread is about to be set, because the holders have changed or result adds one. The plan must
// already spread the topics then: if its moves only evened out the totals, the next plan would undo some of them.
func (p *plan) changesHolders(image *metadata.MetadataImage, result *planner.Result) bool {
	own := image.BalancerNotes()
	changed := own.Has(noteHolders) && own.Values[noteHolders] != p.holdersNote()
	return changed || result.Any(func(m planner.Move) bool {
		return slices.ContainsFunc(m.Copies, func(c planner.Copy) bool { return !p.holders[c.Broker] })
	})
}

// updateSpread returns the records that bring noteHolders and noteSpread up to date. There must be a plan.
func (b *Balancer) updateSpread(image *metadata.MetadataImage) []metadata.Record {
	own, holders := image.BalancerNotes(), b.plan.holdersNote()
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
