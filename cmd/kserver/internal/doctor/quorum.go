package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/control/recovery"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/protocol"
)

// lostQuorum is the only place that suggests a recovery of the quorum. It does so if too many controllers answer that they have no
// metadata, while another still has it. A controller that does not answer is no evidence: it may be starting.
// others is the number of other controllers in the settings.
func lostQuorum(b *configs.Broker, r *transport.Preflight, answering []peer.Node, others int) []Finding {
	var empty, survivors []string
	for _, node := range answering {
		switch report, err := recovery.ReportOf(r.Call(node, &protocol.DescribeLogsRequest{Arguments: []byte("{}")}, dialTimeout)); {
		case err != nil, report.Node == b.NodeID:
		case report.Position.End > 0:
			survivors = append(survivors, node.Addr())
		default:
			empty = append(empty, node.Addr())
		}
	}
	all := others
	if b.Roles.Controller {
		all++
		switch holds, err := holdsMetadata(b); {
		case err != nil:
		case holds:
			survivors = append(survivors, "this node")
		default:
			empty = append(empty, "this node")
		}
	}
	if len(survivors) == 0 || all-len(empty) > all/2 {
		return nil
	}
	return []Finding{{Problem, "quorum",
		fmt.Sprintf("%d of %d controllers have no metadata (%s), so no leader can be elected", len(empty), all, strings.Join(empty, ", ")),
		"check that their disks are mounted. If those are lost, stop a controller that has metadata (" + strings.Join(survivors, ", ") +
			") and run kserver cluster recover on its machine; see docs/cluster/recover.md"}}
}

// holdsMetadata reports whether this node's directories have a metadata log or snapshot that is not empty.
func holdsMetadata(b *configs.Broker) (bool, error) {
	for _, dir := range b.Storage.AllDirs() {
		entries, err := os.ReadDir(filepath.Join(dir, protocol.ClusterMetadataTopic+"-0"))
		if err != nil && !os.IsNotExist(err) {
			return false, err
		}
		if slices.ContainsFunc(entries, func(e os.DirEntry) bool {
			info, err := e.Info()
			return err == nil && info.Size() > 0 && slices.Contains([]string{".log", ".checkpoint"}, filepath.Ext(e.Name()))
		}) {
			return true, nil
		}
	}
	return false, nil
}
