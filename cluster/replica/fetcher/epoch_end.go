package fetcher

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol"
)

// AskEpochEnd asks the leader of leaderEpoch where epoch ends in its log (OffsetForLeaderEpoch). Unless it returns
// an error, it calls done once, on any goroutine.
func (s *Set) AskEpochEnd(
	leader, leaderEpoch int32, tp engine.TopicPartition, epoch int32, done func(protocol.EpochEndOffset, error),
) error {
	node, ok := s.cfg.Nodes(leader)
	if !ok {
		return errors.New("the leader has no address")
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = 4, s.cfg.NodeID
	t, p := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = tp.Partition, leaderEpoch, epoch
	t.Topic, t.Partitions = tp.Topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	s.cfg.Peers.Send(node, "control", req, s.cfg.Replication.SocketTimeout, func(r kmsg.Response, err error) {
		var end protocol.EpochEndOffset
		if err == nil {
			end, err = epochEndOf(r)
		}
		done(end, err)
	})
	return nil
}

func epochEndOf(r kmsg.Response) (end protocol.EpochEndOffset, _ error) {
	resp, ok := r.(*kmsg.OffsetForLeaderEpochResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return end, errors.New("the leader sent an invalid OffsetForLeaderEpoch response")
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return end, fmt.Errorf("the leader answered OffsetForLeaderEpoch with %v", protocol.ErrorCode(p.ErrorCode))
	}
	return protocol.EpochEndOffset{Epoch: p.LeaderEpoch, EndOffset: p.EndOffset}, nil
}
