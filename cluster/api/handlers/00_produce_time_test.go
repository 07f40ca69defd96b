package handlers

import (
	"testing"
	"testing/synctest"
	"time"
)

// Few requests are timed, and they stand for all.
func TestProduceTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, us = 10 * timedEvery, time.Microsecond
		var m Metrics
		loop, timed := m.Shard(), 0
		for range n {
			r, began := &Request{use: use{pause: time.Second}}, time.Now()
			loop.BeginProduce(r, began)
			w := &r.watch
			time.Sleep(1 * us)
			w.mark(&w.appending)
			time.Sleep(20 * us)
			w.mark(&w.synced)
			time.Sleep(300 * us)
			w.mark(&w.acknowledged)
			loop.EndProduce(r, time.Since(began)+4*us)
			if w.synced.Load() != 0 {
				timed++
			}
		}
		want := ProduceTimes{n, n * 5 * us, n * 20 * us, n * 300 * us, n * time.Second}
		if got := m.ProduceTimes(); got != want || timed != timedEvery+9 {
			t.Errorf("%d timed: %+v, want %+v", timed, got, want)
		}
	})
}

// A request that ends before all its partitions are synced has waited for the disk, and is not reused.
func TestProduceTimeEndsEarly(t *testing.T) {
	var m Metrics
	loop, r := m.Shard(), new(Request)
	loop.BeginProduce(r, time.Now())
	r.watch.appending.Store(1)
	r.watch.synced.Store(2)
	r.watch.unsynced.Store(1)
	newProduce(nil, r).markReusable()
	if loop.EndProduce(r, 10); m.ProduceTimes() != (ProduceTimes{Requests: 1, Queue: 1, Local: 9}) || r.Reusable() {
		t.Errorf("%+v, reusable: %v", m.ProduceTimes(), r.Reusable())
	}
}
