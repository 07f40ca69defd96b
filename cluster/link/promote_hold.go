package link

import (
	"errors"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
)

const (
	// holdLifetime is how long a leader holds batches unless the promotion renews that. It outlasts a broker that does not report.
	holdLifetime = reportTimeout + 2*time.Second
	// drainTimeout is how long a promotion holds batches before it gives up.
	drainTimeout = 5 * time.Second
	// drainPoll is the time between two rounds of reports meanwhile.
	drainPoll = 20 * time.Millisecond
)

var errNotDrained = errors.New("the source has not answered the forwarded records in time: try again")

// drain holds the forwarded batches, waits until the mirrors have all that the source has then, and checks them again.
// Unless the promotion takes its first step, the caller must call release.
func (p *promotion) drain(t *serial.Task, mirrors []*mirror, before *snapshot) error {
	for _, m := range mirrors {
		if m.forwards {
			p.held = append(p.held, m.ID)
		}
	}
	if len(p.held) == 0 {
		return nil
	}
	deadline := p.l.m.now().Add(drainTimeout)
	await := func(met func(m *mirror, index int, own progress) bool) (*view, bool) {
		for ; ; t.Sleep(drainPoll) {
			v := p.l.gatherAfter(t, &NodeRequest{Hold: p.held, HoldMs: holdLifetime.Milliseconds()})
			if all := v.all(mirrors, met); all || p.l.m.now().After(deadline) {
				return v, all
			}
		}
	}
	if _, drained := await(func(m *mirror, _ int, own progress) bool { return own.Drained || !m.forwards }); !drained {
		return errNotDrained
	}
	ends, err := p.l.source.ends(t, mirrors)
	if err != nil {
		return err
	}
	v, _ := await(func(m *mirror, index int, own progress) bool {
		end, err := ends.get(m.partition(index))
		return err != nil || own.Problem != "" || min(own.End, own.SourceEnd) >= end
	})
	p.checkMirrors(v, mirrors, before, ends, true)
	return nil
}

// release lets the leaders forward again. If it does not reach one, that one's hold expires.
func (p *promotion) release() {
	if held := p.held; len(held) > 0 {
		p.l.tasks.Go(func(t *serial.Task) { p.l.gatherAfter(t, &NodeRequest{Hold: held}) })
	}
}

// all reports whether the reports on all partitions of the mirrors meet a condition.
func (v *view) all(mirrors []*mirror, met func(m *mirror, index int, own progress) bool) bool {
	return !slices.ContainsFunc(mirrors, func(m *mirror) bool {
		for i := range m.Partitions {
			if !met(m, i, v.of(m, i)) {
				return true
			}
		}
		return false
	})
}

// holdMirrors is a leader's part; see NodeRequest.Hold.
func (l *link) holdMirrors(topics []metadata.UUID, ms int64) {
	held := make(map[metadata.UUID]bool, len(topics))
	for _, id := range topics {
		held[id] = true
	}
	until := l.m.now().Add(min(time.Duration(ms)*time.Millisecond, holdLifetime))
	for _, p := range l.led {
		if held[p.id.TopicID] {
			p.forwarding.heldUntil = until
		}
	}
}
