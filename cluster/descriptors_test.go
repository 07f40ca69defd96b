package cluster

import (
	"math"
	"testing"

	"kserver/cluster/configs"
)

func TestSharesOfDescriptors(t *testing.T) {
	b := parseSettings(t)
	if d := DivideDescriptors(b, 10_000); d.IdleSegments != 4375 || d.Segments != 5000 || d.Front.Connections != 3750 {
		t.Errorf("the manual has other numbers than %+v", d)
	}
	b.Registry.Listeners, b.Console.Listeners = make([]configs.Listener, 2), make([]configs.Listener, 2)
	for _, limit := range []int{64, 1024, 10_000, 1 << 20, math.MaxInt32} {
		for _, b.Storage.MaxOpenFiles = range []int{0, 16, 4096, 1 << 20} {
			d := DivideDescriptors(b, limit)
			counted := d.Segments + d.Front.Connections + 2*d.Front.Pending + 2*d.Registry + 2*d.Console
			if counted > limit || d.IdleSegments < 16 || d.IdleSegments >= d.Segments || d.Front.Connections < limit/5 {
				t.Errorf("%d files, log.max.open.files=%d: %+v", limit, b.Storage.MaxOpenFiles, d)
			}
		}
	}
}
