package cluster

import (
	"cmp"

	"kserver/cluster/api/front"
	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
)

// Descriptors divides the process's limit of open files. Every part that clients can make grow has a
// share of its own, so that none can take what another needs:
//
//	| log segments    | reserve                | connections                          |
//	| idle   | in use | front.Pending | others | Kafka listeners | registry | console |
//
// The rest of the reserve is not counted. It covers what is few or short-lived: checkpoints, snapshots,
// directories, rings, the tier cache, the metrics listeners, and connections that the node opens.
type Descriptors struct {
	// Segments is the share of the log segments. Fetches open no segment beyond it.
	Segments int
	// IdleSegments is engine.Config.MaxOpenFiles: log.max.open.files, unless that is 0 or exceeds the share.
	IdleSegments int
	// Front is the share of the Kafka listeners.
	Front front.Descriptors
	// Registry and Console are the shares of the HTTP services, for each of their listeners.
	Registry, Console int
}

const (
	// baseSegments is the part of the segments' share that does not grow with the limit, by default.
	baseSegments = 4096
	// maxReserve limits the reserve, which is otherwise an eighth of the limit.
	maxReserve = 8192
	// maxRegistryConnections limits the connections of one registry listener. Every serializer keeps one open.
	maxRegistryConnections = 8192
	// maxConsoleConnections limits the connections of one console listener. A browser opens up to six.
	maxConsoleConnections = 256
)

// DivideDescriptors returns the shares of a node that may open limit files; see machine.OpenFiles.
func DivideDescriptors(b *configs.Broker, limit int) (d Descriptors) {
	d.Segments = min(cmp.Or(b.Storage.MaxOpenFiles, baseSegments)+limit/8, limit/2)
	d.IdleSegments = min(cmp.Or(b.Storage.MaxOpenFiles, limit), d.Segments-d.Segments/8)
	reserve := min(limit/8, maxReserve)
	connections := limit - d.Segments - reserve
	registries, consoles := len(b.Registry.Listeners), len(b.Console.Listeners)
	d.Registry = min(maxRegistryConnections, max(1, connections/4/max(1, registries)))
	d.Console = min(maxConsoleConnections, max(1, connections/8/max(1, consoles)))
	d.Front = front.Descriptors{Connections: connections - registries*d.Registry - consoles*d.Console, Pending: reserve / 2}
	return d
}

// openTo returns the part of the segments' share that reads of a rank may fill. Each rank adds a quarter
// of the descriptors above IdleSegments. The last quarter is for appends.
func (d *Descriptors) openTo(rank handlers.FileRank) int {
	return d.IdleSegments + int(rank)*(d.Segments-d.IdleSegments)/4
}

// segmentFilesExhausted reports whether the segments that are in use leave no descriptor for reads of a rank.
func (n *Node) segmentFilesExhausted(rank handlers.FileRank) bool {
	d := &n.env.Descriptors
	return d.Segments > 0 && n.logs.UsesFiles(d.openTo(rank)+1)
}
