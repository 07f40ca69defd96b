package control

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/loglimit"
	"kserver/protocol"
)

// ErrRestart is passed to Config.Fail when the node must be started again to follow another quorum.
// SetAsideIfCorrupt returns it too.
var ErrRestart = errors.New("this node restarts to follow that quorum")

// generations keeps this node apart from nodes whose metadata has another history, and stops it when
// its own history has been replaced; see package recovery.
type generations struct {
	cfg      *Config
	quorum   *QuorumView
	log      *engine.Log // the metadata log
	stopOnce sync.Once
	warnings loglimit.Limiter[int32] // by node id
}

// generationOf returns the generation of a controller's log.
func generationOf(s quorum.Status) protocol.Generation {
	if s.LogEnd == 0 {
		return protocol.NoGeneration
	}
	return s.Recovery.Generation()
}

// rejection returns the response to a request from another generation, or nil if the request is accepted.
// A request never changes this node's generation, whatever it claims.
func (g *generations) rejection(m *protocol.RaftMessagesRequest) *protocol.RaftMessagesResponse {
	s := g.quorum.raft.Status()
	own := generationOf(s)
	theirs, _ := protocol.GenerationIn(&m.UnknownTags)
	if !own.Conflicts(theirs) {
		return nil
	}
	if own.Number > theirs.Number && g.warnings.Allow(m.From, g.cfg.Clock.Now()) {
		g.cfg.Logger.Warn("rejecting a controller whose metadata is from before the recovery of the quorum", "node", m.From)
	}
	resp := &protocol.RaftMessagesResponse{ErrorCode: int16(protocol.FencedLeaderEpoch), Generation: &own}
	for _, dir := range s.Recovery.Survivors {
		resp.Survivors = append(resp.Survivors, dir[:]...)
	}
	return resp
}

// accepts reports whether the response of another controller belongs to this controller's generation.
func (g *generations) accepts(from quorum.Member, resp *protocol.RaftMessagesResponse) bool {
	s := g.quorum.raft.Status()
	own := generationOf(s)
	if resp.Generation == nil || !own.Conflicts(*resp.Generation) {
		return true
	}
	dir := g.cfg.directoryOf(g.log)
	isOwn := func(survivor []byte) bool { return bytes.Equal(survivor, dir[:]) }
	survivor := slices.ContainsFunc(slices.Collect(slices.Chunk(resp.Survivors, len(metadata.UUID{}))), isOwn)
	voter := slices.ContainsFunc(s.Voters, func(v quorum.MemberStatus) bool { return v.ID == g.cfg.Broker.NodeID })
	g.conflict(from.ID, from.Address(), own, *resp.Generation, voter && !survivor)
	return false
}

// conflict handles the response of a controller of another generation. givenUp is true if this node is a
// voter that took no part in that controller's recovery.
func (g *generations) conflict(node int32, address string, own, theirs protocol.Generation, givenUp bool) {
	switch {
	case theirs.Number > own.Number:
		g.stop(address, givenUp)
	case !g.warnings.Allow(node, g.cfg.Clock.Now()):
	case theirs.Number < own.Number:
		g.cfg.Logger.Warn("ignoring a controller whose metadata is from before the recovery of the quorum", "address", address)
	default:
		g.cfg.Logger.Error("the quorum was recovered twice, on different nodes, and there are now two clusters: "+
			"ignoring the other one; see docs/cluster/recover.md", "other", address)
	}
}

// stop stops this node because the controller at address has a later generation.
func (g *generations) stop(address string, givenUp bool) {
	g.stopOnce.Do(func() {
		marker, reason := recovery.Rejoin, fmt.Errorf("the controller at %s has recovered the quorum: %w", address, ErrRestart)
		if givenUp {
			marker, reason = recovery.Fenced, fmt.Errorf("node %d is fenced: the quorum was recovered without it, as the controller at %s "+
				"reports. Its disks may hold records that the cluster has lost, so copy them if you need those. To rejoin, run "+
				"kserver cluster recover --rejoin on this machine, or start the node with empty log.dirs; see docs/cluster/recover.md",
				g.cfg.Broker.NodeID, address)
		}
		g.cfg.Executor().Post(func() { // do not block the thread that read the response
			if err := g.cfg.markers().Write(marker, g.log.Dir(), reason.Error()); err != nil {
				reason = fmt.Errorf("%v; cannot record this in %s: %w", reason, g.log.Dir(), err) // a restart would change nothing
			}
			g.cfg.Fail(reason)
		})
	})
}

func (c *Config) markers() recovery.Markers {
	return recovery.Markers{FS: c.FS, Dirs: c.Broker.Storage.AllDirs(), Controller: c.Broker.Roles.Controller}
}

// DropOutdatedMetadata acts on the markers that an earlier run has left. It returns an error if the node
// must not start. If the node is to follow a recovered quorum, it sets the metadata log aside and deletes the
// vote, so that the node joins like one with a new disk. It must be called before Open.
func (p *Plane) DropOutdatedMetadata() error {
	markers := p.cfg.markers()
	for _, d := range p.cfg.Logs.Dirs() {
		if d.Err != nil {
			markers.Offline = append(markers.Offline, d.Path)
		}
	}
	mark, err := markers.Check()
	switch {
	case err != nil || mark.Marker == "":
		return err
	case mark.Marker != recovery.Rejoin:
		return errors.New(mark.Reason)
	}
	if !p.cfg.Broker.JoinsCluster() {
		return errors.New("this node must join the recovered quorum, but its settings name no other controller: " +
			"set controller.quorum.bootstrap.servers")
	}
	if _, found := p.cfg.Logs.Log(metadataPartition); found {
		aside, err := p.cfg.Logs.SetAside(metadataPartition)
		if err != nil {
			return err
		}
		p.cfg.Logger.Warn("moved the metadata log aside: it is from before the recovery or takeover of the quorum", "dir", aside)
	}
	if err := p.cfg.FS.Remove(filepath.Join(mark.Dir, quorum.StateFile)); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if err := p.lockOutAfterRejoin(mark); err != nil {
		return err
	}
	return markers.Rejoined(mark.Dir)
}
