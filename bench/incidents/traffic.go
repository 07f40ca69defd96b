package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/wire"
)

// Each broker leads two partitions of the topic. All clients write and read the steady partitions, which come first. The others take
// the extra load of some incidents, and have no consumers.
const (
	topic            = "incidents"
	steadyPartitions = brokers
	partitions       = 2 * brokers
	steadyInterval   = 250 * time.Millisecond
)

// impatient are the settings of the clients that are not measured.
var impatient = append([]kgo.Opt{
	kgo.RetryBackoffFn(func(int) time.Duration { return steadyInterval }), kgo.UnknownTopicRetries(-1),
}, tunedFranz...)

// every calls f at an interval in a new goroutine, until ctx ends.
func every(ctx context.Context, interval time.Duration, f func()) {
	go func() {
		for ticks := time.Tick(interval); ctx.Err() == nil; <-ticks {
			f()
		}
	}()
}

// startClients starts the clients and the steady traffic.
func (r *run) startClients() {
	r.senders = []sender{r.startProgram(java), r.startProgram(librdkafka), r.startFranz()}
	for _, send := range r.senders {
		every(r.traffic, steadyInterval, func() {
			for p := range int32(steadyPartitions) {
				if slices.Contains(r.roles, acksOne) {
					send(acksOne, p, r.ledger.add(p, time.Now()), "steady")
				}
				send(acksAll, p, r.ledger.add(p, time.Now()), "steady")
			}
		})
	}
	// This producer finds a new leader quickly, so that the consumers have records to read while the other producers wait.
	feeder := r.newFranz(r.traffic, impatient)
	every(r.traffic, steadyInterval, func() {
		for p := range int32(steadyPartitions) {
			feeder.Produce(r.traffic, newRecord(p, r.ledger.add(p, time.Now()), "feeder"), nil)
		}
	})
}

// loaded calls f while the producers with acks=1 together send further records to a partition of r.leader.
func (r *run) loaded(recordsPerSecond, recordBytes int, f func()) {
	ctx, cancel := context.WithCancel(r.traffic)
	defer cancel()
	p := int32(steadyPartitions + r.leader.Node - 1)
	for _, send := range r.senders {
		random := make([]byte, base64.StdEncoding.DecodedLen(recordBytes)) // franz-go compresses by default
		every(ctx, time.Duration(len(r.senders))*time.Second/time.Duration(recordsPerSecond), func() {
			rand.Read(random)
			send(acksOne, p, r.ledger.add(p, time.Now()), base64.StdEncoding.EncodeToString(random))
		})
	}
	f()
}

// busy calls f under so many small records that a change of leader is likely to meet some that are not yet replicated.
func (r *run) busy(f func()) {
	r.loaded(600, 100, func() {
		r.sleep(time.Second)
		f()
	})
}

// startCrowd opens connections to each broker that keep requesting the metadata of all topics.
func (r *run) startCrowd(perBroker int) {
	for i := range perBroker * brokers {
		conn, err := wire.Dial(r.ctx, r.nodes[i%brokers].Addr(), "crowd", requestTimeout)
		if !r.ok(err) {
			return
		}
		ctx, cancel := context.WithCancel(r.traffic)
		every(ctx, 20*time.Millisecond, func() {
			if _, err := conn.Do(&kmsg.MetadataRequest{Version: 9}, stepTimeout); err != nil {
				cancel() // its broker was killed
			}
		})
	}
}

// readBack returns the keys in the topic, or fails the run and returns nil. It appends a last record to each partition and reads up
// to that record, because a high watermark may still be below records that were acknowledged with acks=1.
func (r *run) readBack() map[int]bool {
	ctx, cancel := context.WithTimeout(r.ctx, stepTimeout)
	defer cancel()
	client := r.newFranz(ctx, impatient, consumeFirst(partitions), kgo.RequestTimeoutOverhead(requestTimeout))
	kept, awaited := map[int]bool{}, map[int]bool{}
	for p := range int32(partitions) {
		key := r.ledger.add(p, time.Now())
		awaited[key] = true
		client.Produce(ctx, newRecord(p, key, "last"), nil)
	}
	for len(awaited) > 0 {
		if ctx.Err() != nil {
			r.cancel(fmt.Errorf("read-back: %d of %d partitions could not be written and read to the end", len(awaited), partitions))
			return nil
		}
		client.PollFetches(ctx).EachRecord(func(rec *kgo.Record) {
			if key, err := strconv.Atoi(string(rec.Key)); r.ok(err) {
				kept[key] = true
				delete(awaited, key)
			}
		})
	}
	return kept
}
