package control

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// newClusterAge is the age up to which a cluster counts as new. A controller of a new cluster stops
// when another cluster lists it as a member.
const newClusterAge = time.Hour

// Formation detects that this node has formed a second cluster by mistake.
//
// A controller that knows no other controller forms a cluster alone when its disk is empty. If it
// was the first node of a cluster that has since grown, the result is a second cluster. The same
// happens when all bootstrap servers lose their disks. The other controllers send their member list
// to a member that does not respond. This node stops permanently when such a list proves the
// mistake:
//
//   - this cluster has never had another controller, or this process formed it, and
//   - the list has this node's id and advertised address with a directory id, so it comes from a
//     metadata log and not from a misconfiguration, and
//   - this cluster is new, or the list names this directory, restored from before the cluster grew.
//
// Any other request from another cluster is refused and logged, but does not stop the node.
type Formation struct {
	cfg    *Config
	quorum *QuorumView
	self   quorum.Member
	dir    string // the log directory with the metadata log
	// formed is when the cluster was formed, in Unix milliseconds; 0 if the log no longer has that record.
	formed             atomic.Int64
	stopOnce, selfOnce sync.Once
}

func newFormation(cfg *Config, view *QuorumView, log *engine.Log) *Formation {
	f := &Formation{cfg: cfg, quorum: view, self: cfg.self(log), dir: log.Dir()}
	if log.LogEndOffset() > 0 {
		return f
	}
	f.formed.Store(cfg.Clock.Now().UnixMilli())
	switch q := &cfg.Broker.Quorum; {
	case len(q.Others) == 0 || len(q.Voters) > 0 || q.Standalone:
	case q.Own.Host != "":
		cfg.Logger.Info("this controller has no metadata: it joins the cluster at controller.quorum.bootstrap.servers, "+
			"or forms a new cluster when all listed controllers have started empty with the same list", "others", q.Others)
	default:
		cfg.Logger.Info("this controller has no metadata and waits for a cluster at controller.quorum.bootstrap.servers; "+
			quorum.FormingAdvice, "others", q.Others)
	}
	return f
}

// Self returns this node as a quorum member.
func (f *Formation) Self() quorum.Member { return f.self }

// noteFormed records the timestamp of the batch that sets the cluster id.
func (f *Formation) noteFormed(batch metadata.Committed) {
	if len(batch.Records) == 0 {
		return
	}
	if r, ok := batch.Records[0].(*metadata.QuorumRecord); ok && r.ClusterID != "" {
		f.formed.Store(batch.Time)
	}
}

// IsSecondCluster reports whether a message proves that this node belongs to the sender's cluster, and
// has formed a second cluster by mistake.
func (f *Formation) IsSecondCluster(m *protocol.RaftMessagesRequest, now time.Time) bool {
	at := slices.IndexFunc(m.Members, func(o protocol.RaftMember) bool { return o.ID == f.self.ID })
	if m.Ask || m.Empty || at < 0 || len(m.Members) < 2 {
		return false
	}
	s, listed := f.quorum.raft.Status(), m.Members[at]
	if !s.AlwaysAlone && !s.Formed || listed.Directory == [16]byte{} {
		return false
	}
	if listed.Directory == f.self.Directory {
		return s.AlwaysAlone
	}
	isNew := now.Sub(time.UnixMilli(f.formed.Load())) < newClusterAge
	return isNew && slices.ContainsFunc(s.Voters, func(v quorum.MemberStatus) bool {
		return v.ID == listed.ID && v.Host == listed.Host && v.Port == listed.Port
	})
}

// stopSecondCluster stops this node, and keeps it from starting on the same directories.
func (f *Formation) stopSecondCluster(m *protocol.RaftMessagesRequest) {
	f.stopOnce.Do(func() {
		var servers []string
		var lost metadata.UUID
		for _, o := range m.Members {
			if o.ID == f.self.ID {
				lost = o.Directory
			}
			servers = append(servers, quorum.Member{Host: o.Host, Port: o.Port}.Address())
		}
		slices.Sort(servers)
		reason := fmt.Errorf("node %d is a controller of cluster %s, but has formed a second cluster on a new or outdated disk, "+
			"and must not serve it. If its disk is just not mounted, mount it. Otherwise rejoin with empty log.dirs, "+
			"controller.quorum.bootstrap.servers=%s and lost.log.dirs=%s (keep the present directories if you need the records "+
			"written to the second cluster). If the original cluster is obsolete, stop its nodes and delete %s",
			f.self.ID, m.ClusterID, strings.Join(servers, ","), lost, recovery.SecondCluster.Path(f.dir))
		f.cfg.Executor().Post(func() { // do not block the thread that read the request
			defer f.cfg.Fail(reason)
			if err := f.cfg.markers().Write(recovery.SecondCluster, f.dir, reason.Error()); err != nil {
				f.cfg.Logger.Error("cannot mark the log directory as belonging to a second cluster", "err", err)
			}
		})
	})
}

// isOwnRequest reports whether a request came from this node itself, through an address that leads
// back to it.
func (f *Formation) isOwnRequest(sender quorum.Member) bool {
	if sender.ID != f.self.ID || sender.Directory != f.self.Directory {
		return false
	}
	if q := &f.cfg.Broker.Quorum; len(q.Voters) == 0 && !q.Standalone && !q.JoinOnly {
		f.selfOnce.Do(func() {
			f.cfg.Logger.Warn("an address in controller.quorum.bootstrap.servers reaches this node but is not its advertised address, "+
				"and may reach other nodes too: waiting for an existing cluster at that address; "+quorum.FormingAdvice,
				"addresses", q.Others)
		})
	}
	return true
}
