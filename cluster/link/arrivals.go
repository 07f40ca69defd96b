package link

import (
	"cmp"
	"maps"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
)

// prepare positions the cursors of the arrivals. It asks their leaders, also if the fetcher reads from a follower.
func (f *fetcher) prepare(t *serial.Task) (arrived []*feed) {
	if arrived, f.arrivals = f.arrivals, nil; len(arrived) == 0 {
		return nil
	}
	var routes []route
	var names []string
	for _, e := range arrived {
		routes, names = append(routes, e.route), append(names, e.route.Topic)
	}
	s := f.l.source
	settings, err := s.settings(t, slices.Compact(slices.Sorted(slices.Values(names))))
	starts := s.listOffsets(t, f.on.class, routes, protocol.EarliestTimestamp)
	ends := s.listOffsets(t, f.on.class, routes, protocol.LatestTimestamp)
	for _, e := range arrived {
		theirs, settingsErr := settings.get(e.route.Topic)
		start, startErr := starts.get(e.route.Partition)
		end, endErr := ends.get(e.route.Partition)
		e.start, e.end, e.compacted, e.tombstoneLife = start, end, configs.MirrorCompacted(theirs.mirrored), tombstoneLife(theirs.mirrored)
		e.err = cmp.Or(err, startErr, endErr, settingsErr)
	}
	firsts := f.findFirsts(t, arrived)
	for _, e := range arrived {
		if e.err == nil {
			e.err = f.seek(t, e, firsts[e])
		}
	}
	return arrived
}

// findFirsts returns the offsets at which empty mirrors begin. A search by time may be slow, so the partitions share a request.
func (f *fetcher) findFirsts(t *serial.Task, arrived []*feed) map[*feed]int64 {
	firsts, searches := map[*feed]int64{}, map[int64][]*feed{}
	for _, e := range arrived {
		switch ms := e.p.of.StartMs; {
		case e.err != nil:
		case e.p.seen.ms != 0 && e.p.seen.end == 0: // it was empty at the source too
			firsts[e] = 0
		case ms != 0 && (!e.log.Loaded() || e.log.Log().LogEndOffset() == 0):
			searches[ms] = append(searches[ms], e)
		default:
			firsts[e] = e.start
		}
	}
	for _, ms := range slices.Sorted(maps.Keys(searches)) {
		var routes []route
		for _, e := range searches[ms] {
			routes = append(routes, e.route)
		}
		found := f.l.source.listOffsets(t, f.on.class, routes, ms)
		for _, e := range searches[ms] {
			if firsts[e], e.err = found.get(e.route.Partition); firsts[e] < 0 {
				firsts[e] = e.end
			}
		}
	}
	return firsts
}

func (f *fetcher) seek(t *serial.Task, e *feed, first int64) error {
	e.skipDeleted, e.wasShort = f.l.selects.skips(e.route.Topic), e.p.wasShort
	e.firstCopy, e.firstEnd, e.stored = e.p.history.CaughtUp == 0, e.p.history.FirstEnd, e.p.stored
	err := serial.Await(t, func(done func(error)) {
		f.l.m.disk(f.dir).Post(func() {
			err := e.seek(first)
			e.openTxns = len(e.log.Log().OpenTxns())
			done(err)
		})
	})
	e.p.history = e.p.history.Merge(metadata.MirrorHistory{FirstEnd: e.firstEnd, OvertakenAt: e.overtakenAt})
	if e.p.wasShort = e.wasShort; f.follower {
		e.gapless, e.skipDeleted = true, false // it may be silent because it lags
	} else {
		e.originEnd = e.end
	}
	return err
}
