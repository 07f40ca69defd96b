package doctor

import (
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
	"kserver/engine/vfs"
)

// rejoin checks that a controller in a multi-node quorum would find the others after losing its disk.
func rejoin(b *configs.Broker) []Finding {
	if !b.Roles.Controller || len(b.Quorum.Voters) > 1 || len(b.Quorum.Others) > 0 {
		return nil
	}
	_, members := storedMembers(b)
	if len(members) < 2 {
		return nil
	}
	var servers []string
	for _, m := range members {
		servers = append(servers, m.Address())
	}
	slices.Sort(servers)
	return []Finding{{
		Warning, "controllers", "the settings list no other controller: this node would start a second cluster if it lost its disk",
		"set controller.quorum.bootstrap.servers=" + strings.Join(servers, ","),
	}}
}

// storedMembers returns the controllers according to this node's disk, and the log directory that names them.
func storedMembers(b *configs.Broker) (dir string, members []quorum.Member) {
	for _, dir := range b.Storage.AllDirs() {
		// Other checks report a directory that cannot be read.
		if members, err := quorum.StoredMembers(vfs.OS, filepath.Join(dir, quorum.StateFile)); err == nil && len(members) > 0 {
			return dir, members
		}
	}
	return "", nil
}
