package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/protocol"
)

// lostQuorum is the only place that suggests a recovery of the quorum. It does so on a controller whose disk names the voters, if too
// many of those answer that they have no metadata. A voter that does not answer is no evidence: it may be starting.
// led says whether one of the answering controllers follows another node.
func lostQuorum(b *configs.Broker, r *transport.Preflight, answering []peer.Node, led bool) []Finding {
	dir, members := storedMembers(b)
	if !b.Roles.Controller || len(members) == 0 || !holdsMetadata(dir) {
		return nil
	}
	var voters []int32
	for _, m := range members {
		if m.Votes {
			voters = append(voters, m.ID)
		}
	}
	if at := slices.IndexFunc(members, func(m quorum.Member) bool { return m.Votes && m.ID == b.NodeID }); at >= 0 {
		// This node knows better, if it runs: a controller without metadata does not notice that its leader is gone.
		self := peer.Node{ID: b.NodeID, Host: members[at].Host, Port: members[at].Port, Listener: b.Network.ToController}
		if active, _, err := r.CallController(self, dialTimeout); err == nil {
			led = active >= 0
		}
	}
	if led || len(voters) < 2 { // DescribeLogs loads all logs, so a working cluster is spared it
		return nil
	}
	var empty []int32
	for _, node := range answering {
		report, err := recovery.ReportOf(r.Call(node, &protocol.DescribeLogsRequest{Arguments: []byte("{}")}, dialTimeout))
		if err == nil && report.Position.End == 0 && slices.Contains(voters, report.Node) && report.Node != b.NodeID {
			empty = append(empty, report.Node)
		}
	}
	slices.Sort(empty)
	if empty = slices.Compact(empty); len(voters)-len(empty) > len(voters)/2 {
		return nil
	}
	return []Finding{{Problem, "quorum",
		fmt.Sprintf("%d of %d voters have no metadata (nodes %v), so no leader can be elected", len(empty), len(voters), empty),
		"check that their disks are mounted. If those are lost, stop this node and run kserver cluster recover; see docs/cluster/recover.md"}}
}

// holdsMetadata reports whether a log directory has a metadata log or snapshot that is not empty.
func holdsMetadata(dir string) bool {
	entries, _ := os.ReadDir(filepath.Join(dir, protocol.ClusterMetadataTopic+"-0")) // without them, nothing is suggested
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		info, err := e.Info()
		return err == nil && info.Size() > 0 && slices.Contains([]string{".log", ".checkpoint"}, filepath.Ext(e.Name()))
	})
}
