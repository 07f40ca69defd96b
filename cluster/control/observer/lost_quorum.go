package observer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/protocol"
)

// noteAnswer records whether a controller has answered a request.
func (o *Observer) noteAnswer(from peer.Node, answered bool) {
	if answered && len(o.silent) == 0 {
		return
	}
	address := from.Addr()
	silent := slices.DeleteFunc(slices.Clone(o.silent), func(a string) bool { return a == address }) // a Status has the old list
	if !answered && slices.ContainsFunc(slices.Concat(o.cfg.Voters, o.cfg.Bootstrap), func(n peer.Node) bool { return n.Addr() == address }) {
		silent = append(silent, address)
	}
	if slices.Sort(silent); !slices.Equal(silent, o.silent) {
		o.silent = silent
		o.publishStatus()
	}
}

// otherGeneration reports whether a response comes from a controller whose log has another history. An
// old voter that does not send its generation is ignored anyway, because its epoch is far too low.
func (o *Observer) otherGeneration(from peer.Node, resp *kmsg.FetchResponse) bool {
	theirs, told := protocol.GenerationIn(&resp.UnknownTags)
	if !told || o.cfg.Log.End() == 0 || !o.generation.Conflicts(theirs) {
		return false
	}
	if o.cfg.OtherGeneration != nil {
		o.cfg.OtherGeneration(from, o.generation, theirs)
	}
	return true
}
