package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Generation identifies the history of a metadata log. A recovery from a lost quorum starts a new
// generation, and logs of different generations must never mix. The zero value is the generation of a
// cluster that was never recovered.
type Generation struct {
	// Number counts the recoveries.
	Number int32
	// ID is random. It distinguishes two recoveries that were made independently of each other.
	ID [16]byte
}

// NoGeneration is the generation of an empty metadata log, which can continue any history.
var NoGeneration = Generation{Number: -1}

// Conflicts reports whether the two logs have different histories.
func (g Generation) Conflicts(other Generation) bool {
	return g != other && g != NoGeneration && other != NoGeneration
}

// AddTo sets TagGeneration in the tags of a request or response.
func (g Generation) AddTo(tags *kmsg.Tags) {
	tags.Set(TagGeneration, kbin.AppendUuid(kbin.AppendInt32(nil, g.Number), g.ID))
}

// GenerationIn returns the Generation in tags, if there is a valid one. Kafka sends none.
func GenerationIn(tags *kmsg.Tags) (Generation, bool) {
	value, _ := Tag(tags, TagGeneration)
	b := kbin.Reader{Src: value}
	g := Generation{Number: b.Int32(), ID: b.Uuid()}
	return g, b.Ok()
}
