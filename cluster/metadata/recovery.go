package metadata

import (
	"slices"

	"kserver/protocol"
)

// Recovery describes the last recovery from a lost quorum. It is stored as a note. A recovered log
// starts with a snapshot that has the note, so a node never has records of that log without it.
type Recovery struct {
	// Number and ID are the protocol.Generation that the recovery started.
	Number int32 `json:"number"`
	ID     UUID  `json:"id"`
	// Node is the controller that became the only voter.
	Node int32 `json:"node"`
	// Offset is the first offset of the recovered log, and Epoch its first quorum epoch.
	Offset int64 `json:"offset"`
	Epoch  int32 `json:"epoch"`
	// Lost lists the voters that were given up.
	Lost []int32 `json:"lost,omitempty"`
	// Survivors lists the metadata directories of the controllers that took part.
	Survivors []UUID `json:"survivors,omitempty"`
	// SetAgain names the secrets that the recovery did not get.
	SetAgain []string `json:"set_again,omitempty"`
}

// RecoveryEpochGap is what a recovery adds to every epoch.
const RecoveryEpochGap = 1_000_000

var noteRecovery = note{"quorum", "recovery"}

// Recovery returns the last recovery, or the zero value if there was none.
func (m *MetadataImage) Recovery() (r Recovery) {
	if !noteRecovery.jsonIn(m, &r) {
		return Recovery{}
	}
	return r
}

// Record returns the record that stores r.
func (r Recovery) Record() Record { return noteRecovery.setJSON(r) }

// Generation returns the generation that the recovery started.
func (r Recovery) Generation() protocol.Generation {
	return protocol.Generation{Number: r.Number, ID: r.ID}
}

// GaveUp reports whether the recovery gave up the node of a broker, which has not registered since.
func (r Recovery) GaveUp(b *Broker) bool { return b.Epoch < r.Offset && slices.Contains(r.Lost, b.ID) }
