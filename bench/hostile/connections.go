package main

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/hostile/malformed"
)

const (
	announced = 100 << 20 // declared size of the frames that are never sent: the broker's maximum
	// slowInterval is the time between two bytes of a slow writer.
	slowInterval = 20 * time.Millisecond
	// mostSlow is the maximum number of concurrent slow peers.
	mostSlow = 1000
	// unreadRequests is the number of large responses that a non-reading peer requests.
	unreadRequests = 200
	// floodRequests is the number of requests that a flood sends before it reads the responses.
	floodRequests = 500
)

// opened dials n connections from several goroutines and hands each to f, which owns it.
func (a *attack) opened(n int, f func(c *net.TCPConn, rng *rand.Rand)) {
	a.each(n, func(_ *session, rng *rand.Rand) {
		if c := a.dial(); c != nil {
			f(c, rng)
		}
	})
}

// lengths sends frame lengths. For a valid length, it sends a few bytes and keeps the connection
// open; an invalid length must be rejected.
func (a *attack) lengths(n int) {
	impossible := []int32{-1, math.MinInt32, math.MaxInt32, 0, 1, announced + 1, 1 << 30}
	a.opened(n, func(c *net.TCPConn, rng *rand.Rand) {
		if rng.IntN(10) == 0 {
			s := newSession(a)
			s.conn = c
			s.send(append(binary.BigEndian.AppendUint32(nil, uint32(impossible[rng.IntN(len(impossible))])), malformed.RandomBytes(rng, rng.IntN(64))...))
			s.reset()
			return
		}
		p := binary.BigEndian.AppendUint32(nil, announced)
		switch rng.IntN(3) {
		case 0: // a Produce request with a large declared size
			p = append(p, 0, 0, 0, 9, 0, 0, 0, 1, 0, 1, 'h')
		case 1:
			p = append(p, malformed.RandomBytes(rng, rng.IntN(2000))...)
		default:
			p = p[:1+rng.IntN(4)] // only a part of the length field
		}
		a.hold(c, p)
	})
}

// hold sends p and keeps the connection to the end.
func (a *attack) hold(c net.Conn, p []byte) {
	if _, err := c.Write(p); err != nil {
		a.closed.Add(1)
		reset(c)
		return
	}
	a.silent.Add(1)
	a.holds.add(c)
}

// halfOpen connects and stays silent, or half-closes the connection before or during a request.
func (a *attack) halfOpen(n int) {
	a.opened(n, func(c *net.TCPConn, rng *rand.Rand) {
		var p []byte
		if rng.IntN(2) == 0 {
			p = malformed.Encode(kmsg.NewPtrApiVersionsRequest(), 0)
			p = p[:rng.IntN(len(p)+1)]
		}
		a.hold(c, p)
		if rng.IntN(2) == 0 {
			_ = c.CloseWrite() // the broker may have closed already
		}
	})
}

// slow writes a valid request byte by byte for as long as the attack lasts.
func (a *attack) slow(n int) {
	type writer struct {
		c    net.Conn
		rest []byte
	}
	var mu sync.Mutex
	var writers []writer
	a.opened(n, func(c *net.TCPConn, rng *rand.Rand) {
		a.hold(c, nil)
		p := malformed.Encode(malformed.Request(rng), rng.Int32())
		mu.Lock()
		defer mu.Unlock()
		if writers = append(writers, writer{c, p}); len(writers) > mostSlow {
			writers = writers[1:]
		}
	})
	a.holds.wg.Go(func() {
		tick := time.NewTicker(slowInterval)
		defer tick.Stop()
		for {
			select {
			case <-a.holds.ctx.Done():
				return
			case <-tick.C:
			}
			for i := range writers {
				if w := &writers[i]; len(w.rest) > 0 {
					_, _ = w.c.Write(w.rest[:1]) // a refused write is also a valid outcome
					w.rest = w.rest[1:]
				}
			}
		}
	})
}

// unread requests many responses and reads none, with a small receive buffer.
func (a *attack) unread(n int) {
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MaxBytes, fetch.MinBytes, fetch.MaxWaitMillis = 11, 50<<20, 1, 10
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = goodTopic
	for p := range int32(goodPartitions) {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes = p, 50<<20
		topic.Partitions = append(topic.Partitions, part)
	}
	fetch.Topics = append(fetch.Topics, topic)
	metadata := kmsg.NewPtrMetadataRequest() // all topics
	metadata.Version, metadata.Topics = 7, nil
	a.opened(n, func(c *net.TCPConn, rng *rand.Rand) {
		_ = c.SetReadBuffer(4096) // a failure only makes the attack milder
		_ = c.SetWriteDeadline(time.Now().Add(sendTimeout))
		req := []kmsg.Request{fetch, metadata, kmsg.NewPtrApiVersionsRequest()}[rng.IntN(3)]
		for i := range int32(unreadRequests) {
			if _, err := c.Write(malformed.Encode(req, i)); err != nil {
				break // the broker has stopped reading, which is correct
			}
		}
		a.silent.Add(1)
		a.holds.add(c)
	})
}

// resets resets connections at every stage.
func (a *attack) resets(n int) {
	a.opened(n, func(c *net.TCPConn, rng *rand.Rand) {
		p := malformed.Encode(malformed.Request(rng), rng.Int32())
		switch rng.IntN(4) {
		case 0:
			p = nil
		case 1:
			p = p[:rng.IntN(len(p))]
		case 2:
			p = append(p, p...)
		}
		_ = c.SetWriteDeadline(time.Now().Add(sendTimeout))
		if _, err := c.Write(p); err == nil && rng.IntN(4) == 0 {
			time.Sleep(time.Duration(rng.IntN(int(2 * time.Millisecond))))
		}
		a.closed.Add(1)
		reset(c)
	})
}

// floods sends many valid requests at once.
func (a *attack) floods(n int) {
	a.each(n, func(s *session, rng *rand.Rand) {
		var p []byte
		for i := range int32(floodRequests) {
			switch rng.IntN(3) {
			case 0:
				p = append(p, malformed.Encode(kmsg.NewPtrApiVersionsRequest(), i)...)
			case 1:
				m := kmsg.NewPtrMetadataRequest()
				m.Version = 7
				m.AllowAutoTopicCreation = false
				p = append(p, malformed.Encode(m, i)...)
			default:
				p = append(p, malformed.Encode(malformed.Produce(malformed.Topic(rng), 1, malformed.RecordBatch(rng, 0)), i)...)
			}
		}
		if s.conn = a.dial(); s.conn == nil {
			return
		}
		defer s.reset()
		done := make(chan struct{})
		go func(c net.Conn) { // ends with the connection
			defer close(done)
			_ = c.SetWriteDeadline(time.Now().Add(10 * sendTimeout))
			_, _ = c.Write(p) // requests that were not sent get no response
		}(s.conn)
		want := floodRequests
		if rng.IntN(2) == 0 {
			want = rng.IntN(floodRequests)
		}
		var err error
		for i := 0; i < want && err == nil; i++ {
			err = s.receive(10 * sendTimeout)
		}
		a.count(err)
		if want == floodRequests && err != nil {
			a.strange.Add(1) // these were all valid
		}
		s.reset()
		<-done
	})
}
