package sim

import (
	"slices"
	"time"

	"kserver/internal/serial"
)

// maxFrameTime is the longest time that the write of a journal frame takes in a shape with Overlaps.
const maxFrameTime = 20 * time.Millisecond

// frames are the writes of a node's commit journals that are in flight. They complete in any order.
type frames struct {
	begun   int
	pending []int // oldest first
	// With awaitsGap, the next frame that overtakes another is the last to complete, and sets gap. The power fails soon afterwards.
	awaitsGap, gap bool
}

// slowDevice returns cluster.Environment.SlowDevice.
func (r *running) slowDevice() func(complete func()) {
	if !r.w.shape.Overlaps {
		return nil
	}
	return func(complete func()) {
		f := &r.frames
		number := f.begun
		f.begun, f.pending = f.begun+1, append(f.pending, number)
		serial.After(r.life, r.disks, r.w.upTo(pick(r.w, time.Millisecond, maxFrameTime)), func() {
			if f.gap {
				return
			}
			i := slices.Index(f.pending, number)
			f.pending, f.gap = slices.Delete(f.pending, i, i+1), i > 0 && f.awaitsGap
			if complete(); f.gap { // late enough for a wrong acknowledgement to get out
				r.AfterFunc(5*maxFrameTime, func() { r.machine.crash(true) })
			}
		})
	}
}

func (w *world) losePowerBetweenFrames(m *machine) bool {
	return w.shape.Overlaps && m.ifUp(func() { m.doomed, m.frames.awaitsGap = true, true })
}
