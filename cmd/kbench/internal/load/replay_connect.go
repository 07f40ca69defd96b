package load

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

const (
	// maxOutstanding limits the requests of a queue or a connection, and maxQueuedBytes the values in those of a line's producers.
	maxOutstanding, maxQueuedBytes = 1024, 1 << 30
	retryBackoff                   = 20 * time.Millisecond
)

// depth returns the requests that each of so many queues of the producer may hold.
func (p *replayer) depth(queues int) int {
	requestBytes := p.Request * p.Batch.Mean() * p.RecordBytes()
	return int(min(maxOutstanding, maxQueuedBytes/float64(queues*p.Count)/requestBytes))
}

// connect opens the connections, and gets the first producer id.
func (p *replayer) connect(ctx context.Context) (err error) {
	p.leaders, p.pipes = map[string]map[int32]string{}, map[string]*wire.Pipe{}
	for _, l := range p.lanes {
		for i, topic := range l.Topics {
			if err := p.follow(ctx, topic, l.Leaders[i]); err != nil {
				return err
			}
		}
	}
	p.idle = make(chan *identity, maxIdentities)
	id := p.newIdentity()
	p.idle <- id
	if !p.Idempotent && p.Transaction == 0 {
		return nil
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3) // later ones are for brokers
	if !p.v2 {
		versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 4)
	}
	p.client, err = p.o.Via.NewClient(p.o.Brokers, p.o.ClientID, kgo.MaxVersions(versions))
	if err != nil {
		return err
	}
	return p.initialize(ctx, id)
}

// follow makes these the leaders of a topic, and connects to those that lack a usable connection.
func (p *replayer) follow(ctx context.Context, topic string, leaders map[int32]string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(leaders) < len(p.leaders[topic]) { // it was deleted and created again
		return kerr.UnknownTopicOrPartition
	}
	highest := int16(11)
	if p.v2 {
		highest = 12 // it adds its partitions to the transaction
	}
	for _, leader := range leaders {
		if old := p.pipes[leader]; old != nil && old.Usable() {
			continue
		} else if old != nil {
			old.Close()
		}
		conn, err := p.o.Via.Dial(ctx, leader, p.o.ClientID, dialTimeout)
		if err == nil {
			conn.SetReadBuffer(smallReadBuffer)
			p.pipes[leader], err = conn.Pipe(max(5, p.depth(1)), kmsg.Produce, wire.MinProduceVersion, highest) // a client has five
		}
		if err != nil {
			return err
		}
	}
	p.leaders[topic] = leaders
	return nil
}

// reconnect finds the leaders of batches that have failed, unless they only wait for their coordinator.
func (p *replayer) reconnect(failed []batch) error {
	found := map[string]bool{}
	for _, b := range failed {
		if found[b.to.topic] || errors.Is(b.err, kerr.ConcurrentTransactions) {
			continue
		}
		found[b.to.topic] = true
		if p.drain.Err() == nil { // else the end of the run has closed the connection
			p.o.Incidents.repeated(b.err)
		}
		leaders, _, err := p.o.FindLeaders(p.drain, b.to.topic)
		if err == nil {
			err = p.follow(p.drain, b.to.topic, leaders[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// route divides batches among the connections to their leaders.
func (p *replayer) route(batches []batch) map[*wire.Pipe][]batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	routes := map[*wire.Pipe][]batch{}
	for _, b := range batches {
		pipe := p.pipes[p.leaders[b.to.topic][b.to.partition]]
		routes[pipe] = append(routes[pipe], b)
	}
	return routes
}

func (p *replayer) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pipe := range p.pipes {
		pipe.Close()
	}
}

// retry repeats f while its error is transient.
func retry(ctx context.Context, f func() error) error {
	for {
		if err := f(); !transient(err) || pace.Sleep(ctx, retryBackoff) != nil {
			return err
		}
	}
}

// transient reports whether a connection was lost, a leader or a coordinator is not ready, or the last transaction is still ending.
func transient(err error) bool {
	_, network := errors.AsType[net.Error](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, wire.ErrDisconnected)
	return network || closed || kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
}
