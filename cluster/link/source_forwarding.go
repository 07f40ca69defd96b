package link

import (
	"errors"
	"slices"

	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// tryForwarding adds to a trial what would keep the link from forwarding, and reports whether there is any such thing.
// It also adds the groups that could not go back, which keep nothing from moving.
func (l *link) tryForwarding(t *serial.Task, s *survey) (refused bool, _ error) {
	if len(l.selects.forward) == 0 {
		return false, nil
	}
	before := len(s.faults)
	if err := l.findLoops(t, s); err != nil {
		return false, err
	}
	names := slices.DeleteFunc(slices.Clone(s.mirrored), func(name string) bool { return !l.selects.forwards(name) })
	c, err := l.source.catalog(t, append([]string{}, names...), true)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if topic := c.topics[name]; topic != nil && topic.denies(acl.Write) {
			s.fault(name, "", errors.New(deniesWrite))
		}
	}
	refused = len(s.faults) > before
	return refused, l.tryReturns(t, &s.omissions)
}

// findLoops refuses to forward to a mirror of another kserver cluster, which would refuse the records, or pass them on, perhaps
// to this one. A loop that it misses carries no record: in a ring of mirrors one is not current, because it has lost its source.
func (l *link) findLoops(t *serial.Task, s *survey) error {
	theirs, err := l.source.describeLinks(t, operations.DescribeLinks{})
	if errors.Is(err, peer.ErrUnsupported) || isStop(err) {
		return nil
	} else if err != nil {
		return err
	}
	for _, other := range theirs.Links {
		for _, m := range other.Mirrors {
			if m.State == operations.Mirroring && l.selects.topic(m.Topic) && l.selects.forwards(m.Topic) {
				s.fault(m.Topic, "", stopf("it is a mirror at the source too, so forwarding could form a loop of links: link to the original"))
			}
		}
	}
	return nil
}
