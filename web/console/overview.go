package console

import (
	"cmp"
	"slices"
	"sync"
)

// overview is the data of overview.html.
type overview struct {
	Cluster string
	status
	Topics     int
	Partitions int
	Size       int64 // of all replicas, -1 if unknown
	Groups     int   // -1 if unknown
	LagKnown   bool
	// BlockersErr is the reason why the open transactions are unknown, or nil.
	BlockersErr error
	LinkCount   int
	Problems    []issue
	Slowness    slowness
	// Lagging lists the groups with the highest lag.
	Lagging []groupRow

	Metrics clusterPlots
}

// maxLagging is the number of groups that the overview lists.
const maxLagging = 5

func showOverview(v *visit) (any, error) {
	v.Title = "Overview"
	m, s, err := v.status()
	if err != nil {
		return nil, err
	}
	var (
		disks             *storage
		groups            []groupRow
		noDisks, noGroups error // a user without access to these still sees the rest
		metrics           clusterPlots
		lagKnown          bool
		links             int
		slow              slowness
		blocked           []issue
		noBlockers        error
		requests          sync.WaitGroup
	)
	requests.Go(func() { disks, noDisks = v.cluster.Storage(v.ctx) })
	requests.Go(func() { groups, lagKnown, noGroups = v.groups(m) })
	requests.Go(func() { metrics = v.clusterPlots(m) })
	requests.Go(func() { links = len(v.knownLinks(m)) })
	requests.Go(func() { slow = v.cluster.Slowness(v.ctx, m, s) })
	requests.Go(func() { blocked, noBlockers = v.blockedGroups(m) })
	requests.Wait()
	if _, s, err = v.status(); err != nil { // a silent broker may have delayed the requests
		return nil, err
	}
	o := overview{status: s, Cluster: m.Cluster, Topics: len(m.Topics), Partitions: m.Partitions, Size: -1, Groups: -1, Metrics: metrics}
	if noDisks == nil {
		o.Size = 0
		for _, d := range disks.Dirs {
			o.Size += d.Size
		}
	}
	if noGroups == nil {
		o.Groups, o.LagKnown = len(groups), lagKnown
		slices.SortFunc(groups, func(a, b groupRow) int {
			return cmp.Or(cmp.Compare(b.Lag.Behind, a.Lag.Behind), cmp.Compare(b.Lag.Records, a.Lag.Records))
		})
		for _, g := range groups[:min(len(groups), maxLagging)] {
			if g.Lag.Records > 0 {
				o.Lagging = append(o.Lagging, g)
			}
		}
	}
	o.Problems = slices.Concat(v.issues(s, disks, groups), blocked, slow.Issues)
	o.Slowness, o.LinkCount, o.BlockersErr = slow, links, noBlockers
	return o, nil
}
