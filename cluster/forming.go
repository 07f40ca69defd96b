package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
)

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

const (
	// newClusterAge is the age up to which a cluster stops when another cluster lists its controllers.
	newClusterAge = time.Hour
	// secondClusterFile, beside the metadata log, holds the reason why the node must not start on
	// these directories. Without it, a restarted node would accept writes until the others contact
	// it again.
	secondClusterFile     = "kserver-second-cluster"
	maxSecondClusterBytes = 64 << 10
)

// forming holds what a controller knows about how its cluster was formed.
type forming struct {
	self quorum.Member
	dir  string // the log directory with the metadata log
	// founded is when the cluster was formed, in Unix milliseconds; 0 if the log no longer has that record.
	founded                       atomic.Int64
	stopOnce, selfOnce, aloneOnce sync.Once
}

// openForming refuses log directories that are known to hold a second cluster.
func (b *Node) openForming(f *forming, log *engine.Log) error {
	f.self, f.dir = b.controllerSelf(log), log.Dir()
	reason, err := vfs.ReadFile(b.cfg.fs(), filepath.Join(f.dir, secondClusterFile), maxSecondClusterBytes)
	if err == nil {
		return errors.New(strings.TrimSpace(string(reason)))
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if log.LogEndOffset() > 0 {
		return nil
	}
	f.founded.Store(b.env.Clock.Now().UnixMilli())
	switch q := &b.cfg.Broker.Quorum; {
	case len(q.Others) == 0 || len(q.Voters) > 0 || q.Standalone:
	case q.Own.Host != "":
		b.logger.Info("this controller has no metadata: it joins the cluster at controller.quorum.bootstrap.servers, "+
			"or forms a new one when all of them have started empty with the same list", "others", q.Others)
	default:
		b.logger.Info("this controller has no metadata and waits for a cluster at controller.quorum.bootstrap.servers; "+quorum.FormingAdvice,
			"others", q.Others)
	}
	return nil
}

// noteFounding records the timestamp of the batch that sets the cluster id.
func (f *forming) noteFounding(batch metadata.Committed) {
	if len(batch.Records) == 0 {
		return
	}
	if r, ok := batch.Records[0].(*metadata.QuorumRecord); ok && r.ClusterID != "" {
		f.founded.Store(batch.Time)
	}
}

// isSecondCluster reports whether a message proves that this node belongs to the sender's cluster, and has
// formed another by mistake.
func (b *Node) isSecondCluster(m *protocol.RaftMessagesRequest) bool {
	f := &b.control.forming
	at := slices.IndexFunc(m.Members, func(o protocol.RaftMember) bool { return o.ID == f.self.ID })
	if m.Ask || m.Empty || at < 0 || len(m.Members) < 2 {
		return false
	}
	s, listed := b.control.quorum.Status(), m.Members[at]
	if !s.AlwaysAlone && !s.Formed || listed.Directory == [16]byte{} {
		return false
	}
	if listed.Directory == f.self.Directory {
		return s.AlwaysAlone
	}
	isNew := b.env.Clock.Now().Sub(time.UnixMilli(f.founded.Load())) < newClusterAge
	return isNew && slices.ContainsFunc(s.Voters, func(v quorum.MemberStatus) bool {
		return v.ID == listed.ID && v.Host == listed.Host && v.Port == listed.Port
	})
}

// stopSecondCluster stops this node, and keeps it from starting on the same directories.
func (b *Node) stopSecondCluster(m *protocol.RaftMessagesRequest) {
	f := &b.control.forming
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
		path := filepath.Join(f.dir, secondClusterFile)
		reason := fmt.Errorf("node %d is a controller of cluster %s, but has started a second cluster on a new or older disk, and must not "+
			"serve it. If its disk is only not mounted, mount it. Otherwise rejoin with empty log.dirs, "+
			"controller.quorum.bootstrap.servers=%s and lost.log.dirs=%s (keep the present directories if you need the records "+
			"written since). If that cluster is obsolete, stop its nodes and delete %s",
			f.self.ID, m.ClusterID, strings.Join(servers, ","), lost, path)
		b.env.Executor().Post(func() { // not on the thread that read the request
			defer b.fail(reason)
			if err := vfs.ReplaceFileDurably(b.cfg.fs(), f.dir, path, []byte(reason.Error()+"\n")); err != nil {
				b.logger.Error("cannot mark the log directory as that of a second cluster", "err", err)
			}
		})
	})
}

// askedItself reports whether a request came from this node itself, through an address that leads
// back to it.
func (b *Node) askedItself(sender quorum.Member) bool {
	f := &b.control.forming
	if sender.ID != f.self.ID || sender.Directory != f.self.Directory {
		return false
	}
	if q := &b.cfg.Broker.Quorum; len(q.Voters) == 0 && !q.Standalone && !q.JoinOnly {
		f.selfOnce.Do(func() {
			b.logger.Warn("an address in controller.quorum.bootstrap.servers leads to this node, but is not its advertised address and may "+
				"lead to others too: the node waits for an existing cluster there; "+quorum.FormingAdvice, "addresses", q.Others)
		})
	}
	return true
}

// warnIfUnnamed warns once if the quorum has other members but this node's configuration names none.
func (b *Node) warnIfUnnamed() {
	q := b.control.quorum
	if q == nil || b.cfg.Broker.JoinsCluster() {
		return
	}
	s := q.Status()
	var servers []string
	for _, m := range slices.Concat(s.Voters, s.Followers) {
		servers = append(servers, m.Address())
	}
	if len(servers) > 1 {
		b.control.forming.aloneOnce.Do(func() {
			b.logger.Warn("this node's settings name no other controller, so it would start a second cluster if it lost its disk: "+
				"list all controllers in controller.quorum.bootstrap.servers", "controllers", strings.Join(servers, ","))
		})
	}
}
