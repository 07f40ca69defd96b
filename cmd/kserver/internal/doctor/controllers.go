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
	for _, dir := range b.Storage.AllDirs() {
		members, err := quorum.StoredMembers(vfs.OS, filepath.Join(dir, quorum.StateFile))
		if err != nil || len(members) < 2 { // other checks report a directory that cannot be read
			continue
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
	return nil
}
