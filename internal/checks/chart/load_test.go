//go:build e2e

package chart

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// load is an idempotent acks=all producer and a consumer group, both with the client's defaults.
type load struct {
	*cluster
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	sent     int
	acked    int
	consumed map[string]bool // by key
	slowest  time.Duration   // of the acknowledgements since the last call of await
}

func (c *cluster) startLoad() *load {
	ctx, stop := context.WithCancel(c.t.Context())
	l := &load{cluster: c, stop: stop, consumed: map[string]bool{}, sent: c.produced, acked: c.produced}
	producer := c.client(kgo.DefaultProduceTopic(topic))
	consumer := c.client(kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers"))
	l.running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			l.send(producer)
		}
	})
	l.running.Go(func() {
		for ctx.Err() == nil {
			records := consumer.PollFetches(ctx).Records()
			l.mu.Lock()
			for _, r := range records {
				l.consumed[string(r.Key)] = true
			}
			l.mu.Unlock()
		}
	})
	c.t.Cleanup(l.running.Wait)
	return l
}

func (l *load) send(producer *kgo.Client) {
	l.mu.Lock()
	key, begun := fmt.Append(nil, l.sent), time.Now()
	l.sent++
	l.mu.Unlock()
	producer.Produce(l.t.Context(), &kgo.Record{Key: key}, func(_ *kgo.Record, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			l.acked, l.slowest = l.acked+1, max(l.slowest, time.Since(begun))
		} else if l.t.Context().Err() == nil {
			l.t.Errorf("record %s has failed: %v", key, err)
		}
	})
}

// await waits until the group has read all that was sent so far. It returns the longest wait for an acknowledgement since the last call.
func (l *load) await() time.Duration {
	l.t.Helper()
	l.mu.Lock()
	sent := l.sent
	l.mu.Unlock()
	eventually(l.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i := range sent {
			if !l.consumed[fmt.Sprint(i)] || l.acked < sent {
				return fmt.Errorf("of %d records, %d are acknowledged, and the group has read %d", sent, l.acked, len(l.consumed))
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	slowest := l.slowest
	l.slowest = 0
	return slowest.Round(100 * time.Millisecond)
}

// finish stops the load, and checks that the topic has every record once.
func (l *load) finish() {
	l.t.Helper()
	l.stop()
	l.running.Wait()
	eventually(l.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.acked < l.sent {
			return fmt.Errorf("%d of %d records are acknowledged", l.acked, l.sent)
		}
		return nil
	})
	l.produced = l.sent
	l.checkRecords()
	l.t.Logf("all %d acknowledged records are in the topic", l.produced)
}
