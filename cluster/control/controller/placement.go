package controller

import (
	"encoding/binary"
	"slices"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/placement"
	"kserver/protocol"
)

// newPartition returns a new partition on the given brokers. The active brokers form the ISR, and the
// first of them that is not in maintenance is the leader. The partition takes ownership of replicas.
func newPartition(image *metadata.MetadataImage, replicas []int32) *metadata.Partition {
	p := &metadata.Partition{Leader: metadata.NoLeader, Replicas: replicas, Directories: make([]metadata.UUID, len(replicas))}
	active := 0
	for i, id := range replicas {
		p.Directories[i] = elect.FirstDirectory(image, id)
		if b, ok := image.Broker(id); ok && b.Active() {
			active++
		}
	}
	if active == len(replicas) {
		p.ISR = replicas // shared: neither is ever changed in place
	} else {
		for _, id := range replicas {
			if b, ok := image.Broker(id); ok && b.Active() {
				p.ISR = append(p.ISR, id)
			}
		}
	}
	if len(p.ISR) > 0 { // reconcile then considers the disks
		p.Leader = p.ISR[max(0, slices.IndexFunc(p.ISR, func(id int32) bool { return !image.InMaintenance(id) }))]
	}
	return p
}

// placer places the replicas of one change. It counts the replicas that it has placed, because the
// image does not show them yet.
type placer struct {
	image   *metadata.MetadataImage
	brokers []placement.Broker
	load    *placement.Load
	running bool // some broker that takes replicas is active
	added   int  // replicas of new partitions
}

// maxAddedReplicas limits the replicas that one change adds. It is checked before placement, which is
// slow. More replicas would not fit into a batch, because a partition record has a broker id and a
// directory id for each replica.
const maxAddedReplicas = metadata.MaxBatchBytes / (4 + 16)

// clusterLoad is the load of the brokers as last counted, plus what was placed since.
type clusterLoad struct {
	placement.Load
	partitions int   // at the time of counting
	version    int64 // version of the image that was counted
	uses       int64 // placers created since then
}

// recountPartitions limits the cost of recounting the broker load: on average, this many partitions
// are counted per placement or metadata record. A cluster with more partitions is not recounted every
// time, so its load may be slightly out of date. This affects only the choice between brokers that are
// equally good for the topic.
const recountPartitions = 512

// newPlacer returns a placer for a change of image.
func (c *Controller) newPlacer(image *metadata.MetadataImage) *placer {
	l := &c.load
	l.uses++
	if age := image.Version - l.version; age < 0 || (age+l.uses)*recountPartitions >= int64(l.partitions) {
		*l = clusterLoad{version: image.Version}
		for t := range image.Topics() {
			l.partitions += len(t.Partitions)
			for _, p := range t.Partitions {
				l.Add(p.Replicas)
			}
		}
	}
	brokers := make([]placement.Broker, len(image.Brokers()))
	running := false
	first := c.randomBelow(len(brokers)) // random, so that the lowest id does not win every tie
	for i, b := range image.Brokers() {
		to := &brokers[(first+i)%len(brokers)]
		if to.ID = b.ID; b.Rack != nil {
			to.Rack = *b.Rack
		}
		if !c.takesReplicas(image, b) || image.Draining(b.ID) {
			to.State = placement.Closed
		} else if !b.Active() || image.InMaintenance(b.ID) {
			to.State = placement.Fenced
		}
		running = running || b.Active() && to.State != placement.Closed
	}
	pl := &placer{image: image, brokers: brokers, load: &l.Load, running: running}
	if pl.count(placement.Active) == 0 { // a broker in maintenance must lead: a partition on fenced brokers alone has no ISR
		for i := range brokers {
			if b, _ := image.Broker(brokers[i].ID); b.Active() && brokers[i].State == placement.Fenced {
				brokers[i].State = placement.Active
			}
		}
	}
	return pl
}

// count returns the number of brokers in a state.
func (pl *placer) count(state placement.State) (n int) {
	for _, b := range pl.brokers {
		if b.State == state {
			n++
		}
	}
	return n
}

// open returns the number of brokers that take replicas.
func (pl *placer) open() int { return pl.count(placement.Active) + pl.count(placement.Fenced) }

// candidates returns the brokers for partitions with factor replicas. Those that are held back get one only if the others are too few,
// and then do not lead.
func (pl *placer) candidates(factor int) []placement.Broker {
	others, active := 0, false
	for _, b := range pl.brokers {
		if b.State != placement.Closed && !pl.image.HeldBack(b.ID) {
			others, active = others+1, active || b.State == placement.Active
		}
	}
	brokers := slices.Clone(pl.brokers)
	for i, b := range brokers {
		switch {
		case !active || b.State == placement.Closed || !pl.image.HeldBack(b.ID):
		case others >= factor:
			brokers[i].State = placement.Closed
		default:
			brokers[i].State = placement.Fenced
		}
	}
	return brokers
}

// add places count new partitions of a topic, given its settings and existing partitions. The error has Kafka's
// message, without the prefix.
func (pl *placer) add(t *metadata.Topic, count, factor int) ([]*metadata.Partition, *protocol.Error) {
	refuse := func(format string, args ...any) ([]*metadata.Partition, *protocol.Error) {
		return nil, protocol.Errorf(protocol.InvalidReplicationFactor, format, args...)
	}
	switch total := pl.open(); {
	case factor <= 0:
		return refuse("Invalid replication factor %d: the replication factor must be positive.", factor)
	case factor > total && pl.image.HasNodeIn(metadata.NodeDraining):
		return refuse("The target replication factor of %d cannot be reached because only %d broker(s) take new replicas: a broker is draining.",
			factor, total)
	case factor > total && heldBackHint(pl.image) != "":
		return refuse("The target replication factor of %d cannot be reached because only %d broker(s) take new replicas.%s",
			factor, total, heldBackHint(pl.image))
	case !pl.running:
		return refuse("All brokers are currently fenced, or have all their log directories cordoned.")
	case factor > total:
		return refuse("The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.", factor, total)
	}
	if pl.added+count*factor > maxAddedReplicas {
		return nil, errTooLarge
	}
	pl.added += count * factor
	topic := make([]placement.Partition, 0, len(t.Partitions)+count)
	for _, p := range t.Partitions {
		topic = append(topic, placement.Partition{Replicas: p.Replicas})
	}
	for range count {
		topic = append(topic, placement.Partition{Factor: factor})
	}
	brokers, racks := pl.candidates(factor), metadata.LeaderRacks(t.Configs)
	for i, b := range brokers {
		brokers[i].Preferred = slices.Contains(racks, b.Rack)
	}
	added := make([]*metadata.Partition, count)
	for i, replicas := range placement.Place(brokers, *pl.load, topic)[len(t.Partitions):] {
		pl.load.Add(replicas)
		added[i] = newPartition(pl.image, replicas)
	}
	return added, nil
}

// extend returns replicas with brokers appended until there are factor replicas or no broker is left.
func (pl *placer) extend(replicas []int32, factor int) []int32 {
	if factor <= len(replicas) {
		return replicas
	}
	extended := placement.Place(pl.candidates(factor), *pl.load, []placement.Partition{{Replicas: replicas, Factor: factor}})[0]
	pl.load.Move(replicas, extended)
	return extended
}

// randomBelow returns a random number in [0, n). If the random source fails it returns 0, which only
// makes the placement less even.
func (c *Controller) randomBelow(n int) int {
	if n <= 1 {
		return 0
	}
	var b [8]byte
	if _, err := c.cfg.Random.Read(b[:]); err != nil {
		return 0
	}
	return int(binary.BigEndian.Uint64(b[:]) % uint64(n))
}
