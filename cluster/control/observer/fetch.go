package observer

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// clusterRequest returns a request for the cluster id, which Kafka's metadata log does not contain.
func clusterRequest() kmsg.Request {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version, req.EndpointType = 2, 2 // endpoint type 2 is controllers (KIP-919)
	return req
}

// onDescribeCluster handles the DescribeCluster response with the cluster id.
func (o *Observer) onDescribeCluster(from peer.Node, r kmsg.Response) {
	resp := r.(*kmsg.DescribeClusterResponse)
	if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None || resp.ClusterID == "" {
		o.cfg.Logger.Debug("controller did not return a cluster id", "node", from.ID, "address", from.Addr(), "err", code)
		o.tryNextController()
		return
	}
	if err := o.cfg.Found(resp.ClusterID); err != nil {
		o.fail(fmt.Errorf("controller at %s: %w", from.Addr(), err))
		return
	}
	o.clusterID = resp.ClusterID
	o.asked-- // fetch from the same controller: it may be the leader
	o.sendNext()
}

// maxFetchBytes limits a fetch response; a single batch may exceed it (Kafka's
// controller.quorum.fetch.max.bytes).
const maxFetchBytes = 1 << 20

// fetchRequest returns a request that fetches from the log end offset.
func (o *Observer) fetchRequest() *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 18
	req.ClusterID, req.ReplicaState.ID = new(o.clusterID), o.cfg.NodeID
	req.MaxWaitMillis, req.MaxBytes = int32(o.cfg.Wait.Milliseconds()), maxFetchBytes
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = o.epoch, o.cfg.Log.End(), o.lastEpoch()
	p.ReplicaDirectoryID, p.HighWatermark = o.cfg.DirectoryID, o.highWatermark
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = protocol.ClusterMetadataTopic, metadata.MetadataTopicID
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// lastEpoch is the leader epoch of the last record that this node has, 0 when it has none.
func (o *Observer) lastEpoch() int32 {
	if epoch := o.cfg.Log.LatestEpoch(); epoch >= 0 {
		return epoch
	}
	return o.snapshot.Epoch
}

// onFetch handles a fetch response.
func (o *Observer) onFetch(from peer.Node, r kmsg.Response) {
	resp := r.(*kmsg.FetchResponse)
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		o.cfg.Logger.Warn("controller rejected the metadata fetch", "node", from.ID, "address", from.Addr(), "err", protocol.ErrorCode(resp.ErrorCode))
		o.tryNextController()
		return
	}
	if o.otherGeneration(from, resp) {
		o.tryNextController()
		return
	}
	data := &resp.Topics[0].Partitions[0]
	leader := data.CurrentLeader
	leads := o.follow(from, leader.LeaderID, leader.LeaderEpoch, func() (peer.Node, bool) {
		for _, b := range resp.Brokers {
			if b.NodeID == leader.LeaderID {
				return peer.Node{ID: b.NodeID, Host: b.Host, Port: b.Port, Listener: from.Listener}, true
			}
		}
		return peer.Node{}, false
	})
	if !leads {
		return
	}
	var err error
	switch code := protocol.ErrorCode(data.ErrorCode); {
	case code == protocol.FencedLeaderEpoch, code == protocol.UnknownLeaderEpoch, code == protocol.NotLeaderOrFollower:
		if from.Addr() == o.leader.Addr() { // that controller has just gained or lost the leadership
			o.scheduleNext()
			return
		}
	case code != protocol.None:
		o.cfg.Logger.Warn("active controller rejected the metadata fetch", "node", from.ID, "err", code)
		o.scheduleNext()
		return
	case data.DivergingEpoch.Epoch >= 0:
		err = o.truncate(data.DivergingEpoch.Epoch, data.DivergingEpoch.EndOffset)
	case data.SnapshotID.Epoch >= 0 && data.SnapshotID.EndOffset >= 0:
		err = o.beginDownload(metadata.SnapshotID{EndOffset: data.SnapshotID.EndOffset, Epoch: data.SnapshotID.Epoch})
	default:
		err = o.append(data)
	}
	if err != nil {
		o.fail(err)
		return
	}
	o.sendNext()
}

// append appends the fetched records and applies those that are committed.
func (o *Observer) append(data *kmsg.FetchResponseTopicPartition) error {
	if len(data.RecordBatches) > 0 {
		if err := o.cfg.Log.Append(data.RecordBatches, o.epoch); err != nil {
			return err
		}
	}
	if data.HighWatermark >= 0 {
		o.highWatermark = max(o.highWatermark, data.HighWatermark)
		if o.target < 0 {
			o.target = o.highWatermark
		}
	}
	return o.commit()
}

// ErrOtherLog means that the active controller lacks records that this node knows to be committed.
var ErrOtherLog = errors.New("the active controller lacks metadata that this node knows to be committed: the controller belongs to another cluster, or has lost its disk")

// truncate removes the records that diverge from the leader: everything after the last epoch that both
// logs share.
func (o *Observer) truncate(epoch int32, end int64) error {
	if found, own := o.cfg.Log.EndOffsetForEpoch(epoch); found == epoch || own >= 0 && own < end {
		end = min(end, own)
	}
	o.cfg.Logger.Info("truncating the metadata log to match the active controller", "from", o.cfg.Log.End(), "to", end, "epoch", epoch)
	if committed := max(o.applied, o.cfg.KnownCommitted); end < committed {
		return fmt.Errorf("%w: its log ends at offset %d, but the committed offset is %d. Restore the controllers' disks. To join their "+
			"cluster anyway, add -delete to the name of %s: partitions unknown to that cluster are then set aside as stray", ErrOtherLog, end, committed, o.cfg.Dir)
	}
	return o.cfg.Log.Truncate(end)
}
