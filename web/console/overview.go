package console

import (
	"cmp"
	"slices"
	"sync"
)

// overview is what the first page shows.
type overview struct {
	Cluster    string
	Brokers    []brokerRow
	Topics     int
	Partitions int
	Size       int64 // of all replicas, -1 if unknown
	Groups     int   // -1 if unknown
	Problems   []trouble
	// Behind are the groups that are furthest behind.
	Behind []groupRow

	Node  int32 // whose figures Plots are
	Plots []*plot
}

// mostBehind is how many groups the overview names.
const mostBehind = 5

func showOverview(v *visit) (any, error) {
	v.Title = "Overview"
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var (
		disks             *storage
		groups            []groupRow
		noDisks, noGroups error // who may not see them sees the rest
		answers           sync.WaitGroup
	)
	answers.Go(func() { disks, noDisks = v.cluster.Storage(v.ctx) })
	answers.Go(func() { groups, _, noGroups = v.groups() })
	answers.Wait()
	o := overview{Cluster: m.Cluster, Topics: len(m.Topics), Partitions: m.Partitions, Size: -1, Groups: -1}
	if o.Brokers, err = v.cluster.brokers(v.ctx, m); err != nil {
		return nil, err
	}
	if noDisks == nil {
		o.Size = 0
		for _, d := range disks.Dirs {
			o.Size += d.Size
		}
	}
	if noGroups == nil {
		o.Groups = len(groups)
		slices.SortFunc(groups, func(a, b groupRow) int {
			return cmp.Or(cmp.Compare(b.Lag.Behind, a.Lag.Behind), cmp.Compare(b.Lag.Records, a.Lag.Records))
		})
		for _, g := range groups[:min(len(groups), mostBehind)] {
			if g.Lag.Records > 0 {
				o.Behind = append(o.Behind, g)
			}
		}
	}
	o.Problems = v.troubles(m, o.Brokers, disks, groups)
	if f, _, ok := v.handler.history.current(); ok {
		o.Node = f.ID
		o.Plots = v.handler.history.nodePlots()
	}
	return o, nil
}
