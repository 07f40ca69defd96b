package control

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"kserver/cluster/control/observer"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/protocol"
)

// standby runs a controller on the directory of a Kafka voter: first with an observer, and after the takeover with the
// quorum. See package takeover. Its methods run on the observer's executor.
type standby struct {
	p       *Plane
	log     *engine.Log
	watcher *takeover.Watcher
	// configured holds the configured voters and bootstrap addresses.
	configured quorum.Config
	// kafka is the last state of Kafka's voter.
	kafka takeover.KafkaState
	// stored is what the directory held when the log ended at storedEnd.
	stored    takeover.Stored
	storedEnd int64
	// complete is false while a voter that started with an empty log has not caught up.
	complete bool
}

// openStandby opens the observer and the idle quorum of a standby.
func (p *Plane) openStandby(log *engine.Log, cfg quorum.Config, kafka takeover.KafkaState) (err error) {
	s := &standby{p: p, log: log, configured: cfg, kafka: kafka, complete: log.LogEndOffset() > 0}
	if err := s.read(); err != nil {
		return fmt.Errorf("cannot stand by for Kafka's voter: %w; the directory is unchanged, so Kafka can start on it", err)
	}
	if err := s.checkVoters(); err != nil {
		if !p.cfg.Broker.JoinsCluster() {
			return err
		}
		p.cfg.Logger.Warn("this controller cannot take part in a takeover", "err", err) // it can join one that is done
	}
	voters := s.voters()
	if p.Quorum.raft, err = quorum.OpenStandby(cfg, voters); err != nil {
		return err
	}
	p.Access.stored.Store(s.stored.Image)
	p.Access.storedEpoch = s.stored.Epoch

	observing := s.observerConfig(voters)
	if p.Quorum.observer, err = observer.Open(observing); err != nil {
		return err
	}
	p.Quorum.standingBy.Store(true)
	s.watcher = takeover.NewWatcher(takeover.Config{
		Self: cfg.Self, Cluster: p.cfg.Logs.ClusterID(), Consents: p.cfg.Broker.Quorum.Takeover, Bootstrap: cfg.Addresses,
		State: s.state, Act: s.act,
		KafkaIsBack: func() {
			p.cfg.Fail(fmt.Errorf("the takeover has not begun, and Kafka runs on a majority of the voters again: %w", ErrRestart))
		},
		Node: s.node, Timeout: p.cfg.Broker.Quorum.RequestTimeout,
		Peers: p.cfg.Peers, Clock: p.cfg.Clock, Executor: observing.Executor, Logger: p.cfg.Logger,
	})
	p.standby = s.watcher
	p.cfg.Logger.Info("this controller is a standby for a voter of Apache Kafka: it does not vote, and Kafka can still start on its directories",
		"voters", s.watcher.Report().Voters, takeover.Setting, p.cfg.Broker.Quorum.Takeover)
	return nil
}

func (s *standby) node(m quorum.Member) peer.Node {
	return s.p.cfg.controllerNode(m.ID, m.Host, m.Port)
}

// observerConfig configures an observer that Kafka does not take for the voter, and that writes no snapshots.
func (s *standby) observerConfig(voters []quorum.Member) observer.Config {
	cfg := s.p.observerConfig(s.log)
	cfg.NodeID = protocol.StandbyID(cfg.NodeID)
	cfg.Snapshots = snapshots.Policy{Bytes: math.MaxInt64, Interval: math.MaxInt64}
	cfg.Voters, cfg.Bootstrap = nil, nil
	for _, v := range voters {
		if v.ID != s.configured.Self.ID || len(voters) == 1 { // an observer needs at least one address
			cfg.Voters = append(cfg.Voters, s.node(v))
		}
	}
	for _, a := range s.configured.Addresses {
		cfg.Bootstrap = append(cfg.Bootstrap, s.node(a))
	}
	register := cfg.Current
	cfg.Current = func() {
		s.complete = true
		register()
	}
	return cfg
}

// read reads the directory, and checks that this release supports its metadata.
func (s *standby) read() error {
	end := s.log.LogEndOffset()
	stored, err := takeover.ReadStored(snapshots.Dir{FS: s.p.waitingFS(), Path: metadataLogDir(s.log)}, metadataLog{s.log, s.p})
	if err != nil {
		return err
	}
	s.stored, s.storedEnd = stored, end
	if _, found := stored.Image.Features()[metadata.MetadataVersionFeature]; !found {
		return nil
	}
	return stored.Image.CheckSupported()
}

func (s *standby) voters() []quorum.Member {
	return s.stored.Members(s.configured.Voters, s.p.cfg.Broker.Network.ToController)
}

// checkVoters returns an error if the voters come from the settings, and are not those that Kafka has used. A majority
// of them could commit while Kafka's quorum does.
func (s *standby) checkVoters() error {
	var ids []int32
	for _, v := range s.voters() {
		ids = append(ids, v.ID)
	}
	if s.stored.Voters != nil || slices.Equal(ids, s.kafka.Voters) {
		return nil
	}
	theirs := "a dynamic quorum"
	if len(s.kafka.Voters) > 0 {
		theirs = fmt.Sprint("the voters ", s.kafka.Voters)
	}
	return fmt.Errorf("the settings name the voters %v, but Kafka last ran on this node with %s: start kserver with Kafka's "+
		"controller.quorum.voters and controller.quorum.bootstrap.servers", ids, theirs)
}

// state implements takeover.Config.State. The voters may have changed, but that matters only once Kafka has no leader.
func (s *standby) state() takeover.State {
	if s.storedEnd != s.log.LogEndOffset() && !s.p.Quorum.observer.Status().Known {
		if err := s.read(); err != nil {
			s.p.cfg.Fail(err)
			return takeover.State{}
		}
	}
	return takeover.State{Voters: s.voters(), SnapshotEpoch: s.stored.SnapshotEpoch, Complete: s.complete && s.checkVoters() == nil}
}

// act implements takeover.Config.Act.
func (s *standby) act(action takeover.Action, decided takeover.State) {
	s.p.Quorum.observer.Close(func() {
		if s.p.closing.Load() {
			return
		}
		var err error
		if action == takeover.Rejoin {
			err = s.rejoin()
		} else {
			err = s.vote(decided)
		}
		if err != nil {
			s.p.cfg.Fail(err)
		}
	})
}

// rejoin returns the error with which the node restarts, to copy the metadata log from kserver's controllers.
func (s *standby) rejoin() error {
	if err := s.p.cfg.markers().Write(recovery.Rejoin, s.log.Dir(), takenOver); err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", takenOver, ErrRestart)
}

// takenOver is the reason in the marker of a standby that rejoins.
const takenOver = "kserver's controllers have taken over from Kafka, and this node must copy their metadata log"

// lockOutAfterRejoin keeps Kafka from starting on the new metadata log of a former standby.
func (p *Plane) lockOutAfterRejoin(mark recovery.Mark) error {
	if mark.Reason != takenOver {
		return nil
	}
	log, err := p.openLog()
	if err != nil {
		return err
	}
	return takeover.LockOutKafka(p.waitingFS(), metadataLogDir(log))
}

// vote hands the log from the closed observer to the quorum.
func (s *standby) vote(decided takeover.State) error {
	if err := errors.Join(s.log.WaitDurable(context.Background(), s.log.LogEndOffset()), s.read()); err != nil {
		return err
	}
	if !slices.Equal(s.voters(), decided.Voters) || s.checkVoters() != nil {
		return fmt.Errorf("the voters have changed during the takeover: %w", ErrRestart)
	}
	p := s.p
	if err := p.foundCluster(p.cfg.Logs.ClusterID()); err != nil {
		return err
	}
	observed := p.Quorum.observer.Status()
	p.Quorum.source.Committed(observed.Committed)
	p.Quorum.raft.TakeOver(quorum.Takeover{
		Voters: decided.Voters, Dynamic: s.stored.Voters != nil, Epoch: max(s.kafka.Epoch, observed.Epoch), Committed: observed.Committed,
		LockOutKafka: s.lockOutKafka,
	}, func() {
		p.Quorum.standingBy.Store(false)
		p.cfg.Logger.Info("this standby takes part in the election of a kserver controller", "offset", s.storedEnd)
	})
	return nil
}

// lockOutKafka runs on the quorum's executor.
func (s *standby) lockOutKafka() error {
	if err := takeover.LockOutKafka(s.p.waitingFS(), metadataLogDir(s.log)); err != nil {
		return err
	}
	s.watcher.Stop()
	s.p.cfg.Logger.Info("this controller has passed the point of no return: Kafka cannot start on its directories any more")
	return nil
}

// DescribeTakeover tells a standby how far this controller is in taking over from Kafka.
func (p *Plane) DescribeTakeover() takeover.Report {
	if p.Quorum.observing() != nil {
		return p.standby.Report()
	}
	return takeover.ReportOf(p.cfg.Broker.NodeID, p.cfg.Logs.ClusterID(), p.Quorum.raft.Status())
}
