package netio

import "testing"

func TestFitBuffers(t *testing.T) {
	const small = 4096
	c := &Conn{}
	steps := []struct {
		name              string
		n                 int // bytes of each receive
		times             int
		change            bool // after the last of them
		wantsLargeBuffers bool
	}{
		{"a little", 100, 1000, false, false},
		{"a full buffer", small, 1, true, true},
		{"much more", 10 * small, 10, false, true},
		{"a few little ones", small - 1, maxSmallReceives - 1, false, true},
		{"much between them", small, 1, false, true},
		{"only little ones", 100, maxSmallReceives, true, false},
		{"a little more", 100, 10, false, false},
	}
	for _, s := range steps {
		var change bool
		for i := range s.times {
			if change = c.fitBuffers(s.n, small); change && i < s.times-1 {
				t.Errorf("%s: a change after %d receives", s.name, i+1)
			}
		}
		if change != s.change || c.io.wantsLargeBuffers != s.wantsLargeBuffers {
			t.Errorf("%s: change %v, much %v", s.name, change, c.io.wantsLargeBuffers)
		}
	}
}
