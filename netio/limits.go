package netio

import (
	"errors"
	"time"
)

// halfCloseGrace is how long a connection stays open for its pending requests after the peer has
// closed its side. A client that has closed the whole socket looks the same, so this also bounds
// how long such a client occupies a connection slot.
const halfCloseGrace = 30 * time.Second

var errTruncatedFrame = errors.New("netio: connection closed in the middle of a request")

// touch records activity on the connection, which restarts its idle timeout.
func (c *Conn) touch() { c.loop.idle.touch(c, c.loop.nowNs) }

// armIdle ensures that a timer runs for the connection that has been idle longest. Activity does
// not reset the timer; it is armed again when it fires.
func (l *Loop) armIdle() {
	limit := l.srv.cfg.IdleTimeout
	if l.idleTimer != nil || limit < 0 || l.idle.head == nil {
		return
	}
	at := l.idle.head.links[listIdle].at + int64(limit)
	l.idleTimer = l.After(time.Duration(at-l.nowNs), func() {
		l.idleTimer = nil
		l.closeIdle()
		l.armIdle()
	})
}

func (l *Loop) closeIdle() {
	limit := int64(l.srv.cfg.IdleTimeout)
	for c := l.idle.head; c != nil && c.links[listIdle].at+limit <= l.nowNs; c = l.idle.head {
		if c.inUse() {
			c.touch() // not idle: a request is pending, or the output stall timeout applies
			continue
		}
		l.idle.remove(c)
		l.stats.idleClosed.Add(1)
		c.Close(ErrIdle)
	}
}

// progress restarts the output stall timeout. It is called when output is sent or starts to wait.
func (c *Conn) progress() {
	c.loop.stalled.touch(c, c.loop.nowNs)
	c.loop.armStalled()
}

func (l *Loop) armStalled() {
	limit := l.srv.cfg.OutputStallTimeout
	if l.outTimer != nil || limit < 0 || l.stalled.head == nil {
		return
	}
	at := l.stalled.head.links[listStalled].at + int64(limit)
	l.outTimer = l.After(time.Duration(at-l.nowNs), func() {
		l.outTimer = nil
		l.closeStalled()
		l.armStalled()
	})
}

func (l *Loop) closeStalled() {
	limit := int64(l.srv.cfg.OutputStallTimeout)
	for c := l.stalled.head; c != nil && c.links[listStalled].at+limit <= l.nowNs; c = l.stalled.head {
		c.closeStalled()
	}
}

func (c *Conn) closeStalled() {
	l := c.loop
	l.stalled.remove(c)
	l.stats.stallClosed.Add(1)
	l.stats.outputStalled.Add(1)
	c.Close(ErrOutputStalled)
}

// ReclaimFiles closes the connections that hold file ranges and whose output has stalled for
// Config.InputStallTimeout. Call it while file descriptors are short. Any goroutine may call it.
func (s *Server) ReclaimFiles() {
	for _, l := range s.loops {
		if !l.reclaiming.Swap(true) {
			l.Post(l.reclaimFiles)
		}
	}
}

func (l *Loop) reclaimFiles() {
	l.reclaiming.Store(false)
	limit := int64(l.srv.cfg.InputStallTimeout)
	for c := l.stalled.head; c != nil && c.links[listStalled].at+limit <= l.nowNs; {
		next := c.links[listStalled].next
		if c.holdsFiles() {
			c.closeStalled()
		}
		c = next
	}
}

// holdsFiles reports whether a response with file ranges is not completely sent.
func (c *Conn) holdsFiles() bool {
	for i := range c.slots.len {
		if r := c.slots.at(i); r.state == requestAnswered && r.resp.ranges > 0 {
			return true
		}
	}
	return c.output.file.n > 0
}

// armGrace limits the remaining lifetime of a half-closed or finishing connection to halfCloseGrace.
func (c *Conn) armGrace() {
	if c.grace == nil {
		c.grace = c.loop.After(halfCloseGrace, c.endGrace)
	}
}

// OneWay may be implemented by the value of Conn.Attachment.
type OneWay interface {
	// SendsOneWay reports whether the peer expects no responses. It may then have closed the connection before its requests are handled,
	// and could not learn that they were dropped, so halfCloseGrace does not apply.
	SendsOneWay() bool
}

func (c *Conn) endGrace() {
	if peer, ok := c.Attachment.(OneWay); ok && !c.ending && !c.silent && peer.SendsOneWay() {
		c.grace.Start(halfCloseGrace)
		return
	}
	c.Close(ErrHalfClosed)
}

// watchFrame adds the connection to Loop.frames if it has an incomplete frame, and removes it
// otherwise. Frames in that list must arrive at a minimum rate.
func (c *Conn) watchFrame() {
	l := c.loop
	// All complete frames have already been delivered.
	partial := (c.input.buffered() > 0 || c.tls != nil && c.tls.wire.partial > 0) && c.mayDeliver()
	switch {
	case partial == c.links[listFrames].in:
	case partial:
		c.input.window = 0
		l.frames.touch(c, l.nowNs)
		l.armFrames()
	default:
		l.unwatchFrame(c)
	}
}

func (l *Loop) unwatchFrame(c *Conn) { l.frames.remove(c) }

func (l *Loop) armFrames() {
	limit := l.srv.cfg.FrameTimeout
	if l.frameTick != nil || limit < 0 || l.frames.head == nil {
		return
	}
	at := l.frames.head.links[listFrames].at + int64(limit)
	l.frameTick = l.After(time.Duration(at-l.nowNs), func() {
		l.frameTick = nil
		l.closeSlowFrames()
		l.armFrames()
	})
}

// closeSlowFrames checks each incomplete frame once per FrameTimeout. If the frame arrived below
// the minimum rate although reading was not paused, the connection is finished. A stalled frame is
// therefore detected within two timeouts.
func (l *Loop) closeSlowFrames() {
	cfg := &l.srv.cfg
	limit := int64(cfg.FrameTimeout)
	least := int(cfg.FrameTimeout.Seconds() * float64(cfg.FrameBytesPerSecond))
	for c := l.frames.head; c != nil && c.links[listFrames].at+limit <= l.nowNs; c = l.frames.head {
		if c.input.window >= max(least, 1) || c.input.starving || !c.io.reading {
			c.input.window = 0
			l.frames.touch(c, l.nowNs)
			continue
		}
		l.frames.remove(c)
		l.stats.frameTimeouts.Add(1)
		c.Finish(ErrFrameTimeout)
	}
}
