package schemalog

import (
	"context"
	"errors"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

const (
	// confirmLife is how long a confirmation holds while this broker is in touch with the controller. It is
	// shorter than a pause after which the controller replaces a leader.
	confirmLife = 400 * time.Millisecond
	// confirmWait is how long such a broker waits for a follower that is silent.
	confirmWait = confirmLife / 2
)

var errUnconfirmed = protocol.Errorf(codeSoon,
	"neither the controller nor all in-sync replicas confirm the leader of %s", protocol.SchemasTopic)

// confirmLeader asks the in-sync followers whether the leader in this broker's metadata has been replaced. A
// leader that was paused or cut off does not know that, and would serve a log without its successor's changes.
func (l *Log) confirmLeader(ctx context.Context, t *metadata.Topic) error {
	p, began := t.Partitions[0], l.Clock.Now()
	successors := p.ISR
	if len(successors) < 2 && !l.InTouch() { // an unclean election may have chosen any replica
		successors = p.Replicas
	}
	if last := l.confirmed.Load(); len(successors) < 2 || last != nil && began.Sub(*last) < confirmLife && l.InTouch() {
		return nil
	}
	r := request{leaderEpoch: p.LeaderEpoch}
	r.at.Topic = t.ID
	answers, asked := make(chan error, len(successors)), 0
	for _, id := range successors {
		if id == p.Leader {
			continue
		}
		asked++
		l.send(id, classConfirms, &r, findTimeout, func(resp *protocol.SchemaLogResponse, err error) {
			switch {
			case err == nil && protocol.ErrorCode(resp.ErrorCode) == codeReplaced:
				answers <- errReplaced
			case err == nil || errors.Is(err, peer.ErrUnsupported): // a broker without the API accepts no change
				answers <- nil
			default:
				answers <- errUnconfirmed
			}
		})
	}
	late := make(chan struct{}, 1)
	stop := l.Clock.AfterFunc(confirmWait, func() { late <- struct{}{} })
	defer stop()
	for asked > 0 {
		select {
		case err := <-answers:
			if asked--; errors.Is(err, errReplaced) || err != nil && !l.InTouch() {
				return err
			}
		case <-late:
			if l.InTouch() {
				asked = 0
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	l.confirmed.Store(&began)
	return nil
}
