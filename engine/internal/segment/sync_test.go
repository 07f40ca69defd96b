package segment

import (
	"slices"
	"syscall"
	"testing"

	"kserver/engine/vfs"
)

// The kernel reports a failed write only once, so the success of a later sync proves nothing.
func TestFailedSyncIsRemembered(t *testing.T) {
	inRound := func(s *Segment) error {
		f, err := s.BeginSync()
		if err == nil {
			err = f.Sync()
		}
		s.EndSync(err)
		return err
	}
	for name, first := range map[string]func(*Segment) error{"alone": (*Segment).Sync, "in a round": inRound} {
		fault := vfs.NewFault(vfs.NewMem())
		s := openPinned(t, NewPool(fault, 10, 0, nil), 1)[0]
		fault.AddRule(vfs.Rule{Op: vfs.OpSync, Count: 1, Err: syscall.EIO})
		if errs := []error{first(s), s.Sync(), inRound(s)}; slices.Contains(errs, nil) {
			t.Errorf("%s: the syncs returned %v", name, errs)
		}
	}
}
