package control

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/takeover"
	"kserver/engine"
	"kserver/protocol"
)

// A corrupt metadata log is repaired in one of two ways:
//
//   - A running controller has the metadata in memory. It writes a snapshot, and drops the log before it.
//   - A starting node sets the log aside, and fetches it again like a node with a new disk.

var metadataPartition = engine.TopicPartition{Topic: protocol.ClusterMetadataTopic}

// OnDamage is called when the engine has found damage in any log, or a repair has ended.
func (p *Plane) OnDamage() {
	if d, _ := p.cfg.Logs.DamageOf(metadataPartition); d.Found() && !d.Unusable {
		p.dropDamaged(d.Offset, errors.New(d.Reason))
	}
	p.Heartbeat()
}

// dropDamaged tells a running controller that its metadata log cannot be read at offset. A broker does not read
// its log again before its next start.
func (p *Plane) dropDamaged(offset int64, damage error) {
	if p.opened.Load() && p.Quorum.raft != nil {
		p.Quorum.raft.DropDamaged(offset, damage)
	}
}

// SetAsideIfCorrupt takes an error of Open. If the metadata log is corrupt and other nodes have a copy, it sets
// the log aside and returns ErrRestart. Otherwise it changes nothing, and returns why the node cannot start.
func (p *Plane) SetAsideIfCorrupt(openErr error) error {
	log, found := p.cfg.Logs.Log(metadataPartition)
	isController := p.cfg.Broker.Roles.Controller
	if corrupt := errors.Is(openErr, engine.ErrCorrupt) || !isController && errors.Is(openErr, quorum.ErrState); !corrupt || !found {
		return openErr
	}
	lockedOut := false
	if isController {
		if err := p.checkOtherVoters(log); err != nil {
			return fmt.Errorf("the metadata log in %s is corrupt, and stays as it is: %w: %w", metadataLogDir(log), err, openErr)
		}
		_, err := p.cfg.FS.Stat(filepath.Join(metadataLogDir(log), takeover.QuorumStateFile))
		lockedOut = err == nil
	}
	// The order matters: after a crash, a voter must never find an empty log together with its right to vote.
	if err := quorum.MarkLost(p.cfg.FS, quorumPath(log)); err != nil {
		return errors.Join(openErr, err)
	}
	aside, err := p.cfg.Logs.SetAside(metadataPartition)
	if err == nil {
		log, err = p.openLog()
	}
	if err == nil && lockedOut {
		err = takeover.LockOutKafka(p.waitingFS(), metadataLogDir(log))
	}
	if err != nil {
		return errors.Join(openErr, err)
	}
	p.cfg.Logger.Error("the metadata log is corrupt: moved it aside, and fetching it again from the active controller; check the disk",
		"dir", aside, "err", openErr)
	return ErrRestart
}

// checkOtherVoters returns an error unless this controller knows that other voters of kserver have the metadata.
func (p *Plane) checkOtherVoters(log *engine.Log) error {
	_, kafkas, kafkaErr := takeover.ReadKafkaState(p.cfg.FS, metadataLogDir(log))
	members, err := quorum.StoredMembers(p.cfg.FS, quorumPath(log))
	switch {
	case kafkaErr != nil || err != nil:
		return errors.Join(kafkaErr, err)
	case kafkas:
		return errors.New("it belongs to a voter of Apache Kafka")
	case !slices.ContainsFunc(members, func(m quorum.Member) bool { return m.Votes && m.ID != p.cfg.Broker.NodeID }):
		return errors.New("there is no other voter to fetch it from; restore it from a backup, or see docs/restore.md")
	case !p.cfg.Broker.JoinsCluster():
		return errors.New("to fetch it from the other voters, set controller.quorum.bootstrap.servers")
	}
	return nil
}
