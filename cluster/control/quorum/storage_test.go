package quorum_test

import "testing"

// TestReplayIsLinear: a start reads the log a few times, not once for each entry.
func TestReplayIsLinear(t *testing.T) {
	w := formed(t, 1, 1)
	n := w.nodes[0]
	for range 1000 {
		n.propose(record("x"), func(int64, error) {})
	}
	w.run(0, nil)
	n.kill()
	n.log.BytesRead.Store(0)
	n.start()
	w.run(0, nil)
	if read, size := n.log.BytesRead.Load(), n.log.Size(); !n.current || read > 10*size {
		t.Errorf("current: %t, after reading %d bytes of a log of %d", n.current, read, size)
	}
}
