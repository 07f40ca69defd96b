package takeover

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/protocol"
)

// Announcer tells the voters that still run Kafka who leads the quorum, with Kafka's BeginQuorumEpoch request. They
// then fetch the log as followers. Their fetches count as those of observers. Its methods may be called from any goroutine.
type Announcer struct {
	cfg                  AnnouncerConfig
	requests, bids, logs loglimit.Limiter[int32] // by node id
}

// AnnouncerConfig configures an Announcer.
type AnnouncerConfig struct {
	NodeID  int32
	Cluster func() string
	// Status and Outbid are those of this node's quorum.Quorum.
	Status  func() quorum.Status
	Outbid  func(epoch int32)
	Timeout time.Duration // of a request
	Peers   peer.Client
	Clock   clock.Clock
	Logger  *slog.Logger
}

// NewAnnouncer returns an Announcer.
func NewAnnouncer(cfg AnnouncerConfig) *Announcer {
	a := &Announcer{cfg: cfg}
	// A voter that cannot fetch raises its epoch for ever, and must not cause one election after another.
	a.requests.Interval, a.bids.Interval = 100*time.Millisecond, 5*time.Second
	return a
}

// RunsKafka is called whenever a Raft message cannot be sent to a voter because it runs Kafka.
func (a *Announcer) RunsKafka(voter peer.Node) {
	s, now := a.cfg.Status(), a.cfg.Clock.Now()
	if voter.ID < 0 || !a.requests.Allow(voter.ID, now) {
		return
	}
	switch {
	case !a.logs.Allow(voter.ID, now):
	case s.LogEnd == 0: // Kafka's quorum may be running, and need that voter
		a.cfg.Logger.Warn("a voter runs Apache Kafka, and this controller has no metadata log: do not stop it. Before the takeover, kserver "+
			"can only replace a controller whose directories Kafka has used; see docs/cluster/replace-kafka.md", "node", voter.ID)
	default:
		a.cfg.Logger.Warn("a voter runs Apache Kafka, and cannot vote in kserver's quorum: stop it, and start kserver with the same "+
			"settings; see docs/cluster/replace-kafka.md", "node", voter.ID)
	}
	if s.Leader != a.cfg.NodeID || !s.Active {
		return
	}
	req := kmsg.NewPtrBeginQuorumEpochRequest()
	req.Version, req.ClusterID, req.VoterID = 1, new(a.cfg.Cluster()), voter.ID
	partition := kmsg.BeginQuorumEpochRequestTopicPartition{LeaderID: s.Leader, LeaderEpoch: s.Epoch}
	req.Topics = []kmsg.BeginQuorumEpochRequestTopic{
		{Topic: protocol.ClusterMetadataTopic, Partitions: []kmsg.BeginQuorumEpochRequestTopicPartition{partition}},
	}
	a.cfg.Peers.Send(voter, class, req, a.cfg.Timeout, func(r kmsg.Response, err error) {
		resp, _ := r.(*kmsg.BeginQuorumEpochResponse)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return
		}
		p := resp.Topics[0].Partitions[0]
		if protocol.ErrorCode(p.ErrorCode) == protocol.FencedLeaderEpoch && p.LeaderID < 0 && a.bids.Allow(voter.ID, a.cfg.Clock.Now()) {
			a.cfg.Outbid(p.LeaderEpoch)
		}
	})
}
