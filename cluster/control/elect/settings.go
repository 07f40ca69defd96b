package elect

import (
	"strconv"

	"kserver/cluster/metadata"
)

// The topic and broker configs that Settings reads.
const (
	MinISRKey          = "min.insync.replicas"
	UncleanElectionKey = "unclean.leader.election.enable"
)

// Settings returns the values that the controller applies to a topic. Any goroutine may call its functions.
type Settings struct {
	// MinISR returns min.insync.replicas as metadata.Partition.MinISR takes it.
	MinISR  func(*metadata.MetadataImage, *metadata.Topic) int
	Unclean func(*metadata.MetadataImage, *metadata.Topic) bool
}

// StrictestMinISR is the highest min.insync.replicas that the controller or a broker applies to a topic, as
// metadata.Partition.MinISR takes it.
func (s Settings) StrictestMinISR(image *metadata.MetadataImage, t *metadata.Topic) int {
	if own, err := strconv.Atoi(t.Configs[MinISRKey]); err == nil {
		return own
	}
	n := s.MinISR(image, t)
	if _, shared := image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})[MinISRKey]; shared {
		return n
	}
	unset := false
	for _, b := range image.Brokers() {
		declared := b.DeclaredMinISR()
		n, unset = max(n, declared), unset || declared == 0
	}
	if unset && n <= 1 { // the default is 1 or 2
		return 0
	}
	return n
}
