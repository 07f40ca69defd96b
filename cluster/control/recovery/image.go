package recovery

import (
	"errors"
	"math"
	"slices"

	"kserver/cluster/metadata"
)

// The gaps exceed anything that the lost voters can have used beyond what the survivors know.
const (
	offsetGap     = 1_000_000_000
	producerIDGap = 1_000_000_000
	epochGap      = metadata.RecoveryEpochGap
)

var errEpochs = errors.New("recovery: an epoch is too close to its limit")

// Image returns the metadata that the recovered cluster starts with. id must be random. The plan must
// have no refusals.
//
// All brokers are fenced and no partition has a leader. The controller elects the chosen replicas in the
// usual way, when their brokers have registered again.
func (p *Plan) Image(id metadata.UUID) (*metadata.MetadataImage, error) {
	r, err := p.recovery(id)
	if err != nil {
		return nil, err
	}
	var records []metadata.Record
	if p.base.OpenTransaction() {
		records = append(records, &metadata.AbortTransactionRecord{})
	}
	records = append(records, r.Record(), &metadata.ProducerIDsRecord{NextProducerID: p.base.NextProducerID + producerIDGap})
	for _, b := range p.base.Brokers() {
		records = append(records, &metadata.BrokerRegistrationChangeRecord{ID: b.ID, Epoch: b.Epoch, Fenced: new(true)})
	}
	for t := range p.base.Topics() {
		for i := range int32(len(t.Partitions)) {
			state, err := p.partition(t, i)
			if err != nil {
				return nil, err
			}
			records = append(records, &metadata.PartitionRecord{TopicID: t.ID, Index: i, Partition: state})
		}
	}
	d := metadata.NewDelta(p.base)
	if err := d.ApplyAll(records); err != nil {
		return nil, err
	}
	return d.Image(), nil
}

// recovery returns the note that describes this recovery.
func (p *Plan) recovery(id metadata.UUID) (metadata.Recovery, error) {
	last := p.base.Recovery()
	r := metadata.Recovery{Number: last.Number + 1, ID: id, Node: p.Node, Lost: slices.Clone(p.Lost), SetAgain: p.notedSecrets()}
	for _, b := range p.base.Brokers() {
		if last.GaveUp(b) && !slices.Contains(r.Lost, b.ID) {
			r.Lost = append(r.Lost, b.ID)
		}
	}
	for _, node := range p.reports {
		r.Offset, r.Epoch = max(r.Offset, node.Position.End), max(r.Epoch, node.Position.Epoch)
		if node.Controller {
			r.Survivors = append(r.Survivors, node.Directory)
		}
	}
	if r.Epoch > math.MaxInt32-2*epochGap {
		return r, errEpochs
	}
	r.Offset += offsetGap
	r.Epoch += epochGap
	return r, nil
}

// partition returns the state of a partition after the recovery.
func (p *Plan) partition(t *metadata.Topic, index int32) (metadata.Partition, error) {
	state := *t.Partitions[index]
	for _, id := range state.Replicas {
		state.LeaderEpoch = max(state.LeaderEpoch, p.logs[replicaKey{t.ID, index, id}].Epoch)
	}
	if max(state.LeaderEpoch, state.PartitionEpoch) > math.MaxInt32-2*epochGap {
		return state, errEpochs
	}
	state.LeaderEpoch += epochGap
	state.PartitionEpoch += epochGap
	state.Leader = metadata.NoLeader
	switch outcome, best := p.assess(t, index); {
	case outcome == InSync, outcome == OutOfSync:
		// The other survivors may have left the ISR in the lost tail. They rejoin when they have caught up.
		state.ISR, state.ELR, state.LastKnownELR, state.RecoveryState = []int32{best}, nil, nil, 0
	case slices.ContainsFunc(slices.Concat(state.ISR, state.ELR), p.mayReturn):
		// A broker that returns after a crash may have to wait for all other candidates, so remove those that are gone.
		gone := func(id int32) bool { return !p.mayReturn(id) }
		state.ISR, state.ELR = slices.DeleteFunc(slices.Clone(state.ISR), gone), slices.DeleteFunc(slices.Clone(state.ELR), gone)
		if best != metadata.NoLeader && p.base.Features()[metadata.EligibleReplicasFeature] > 0 && !slices.Contains(state.LastKnownELR, best) {
			state.LastKnownELR = append(slices.Clip(state.LastKnownELR), best) // an unclean election prefers it to an empty replacement
		}
	}
	return state, nil
}
