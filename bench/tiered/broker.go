package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
	"kserver/cmd/kbench/wire"
)

const (
	// A large batch has just under 1 MiB.
	largeRecords, recordBytes = 1000, 1024
	// earliestLocal is the ListOffsets timestamp of the local log start offset.
	earliestLocal = -4
	// promptly makes a broker upload and delete segments without delay.
	promptly = " --override remote.log.manager.task.interval.ms=100 --override log.retention.check.interval.ms=100" +
		" --override log.initial.task.delay.ms=100 --override log.segment.delete.delay.ms=100"
)

// broker is a connection to the broker that leads partition 0 of all topics.
type broker struct {
	*wire.Conn
	process *launch.Process
}

// withBrokers starts the brokers, calls f with the first, and kills them.
func withBrokers(ctx context.Context, places []*launch.Place, f func(broker) error) (err error) {
	var processes []*launch.Process
	for _, place := range places {
		p, startErr := place.Start()
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, p.Kill()) }()
		processes = append(processes, p)
	}
	var first broker
	for i, p := range processes {
		conn, err := p.Connect(ctx, places[i].Addr(), time.Minute)
		if err != nil {
			return err
		}
		defer conn.Close()
		if i == 0 {
			first = broker{conn, p}
		}
	}
	return f(first)
}

// await polls a condition until it is met.
func await(ctx context.Context, what string, met func() (bool, error)) error {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		if ok, err := met(); ok || err != nil {
			return err
		}
		if err := program.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return fmt.Errorf("waiting for %s: timed out after %v", what, timeout)
}

// create creates a topic with one partition and one replica, on node 1. settings are pairs of name and value.
func (b broker) create(ctx context.Context, topic string, settings ...any) error {
	t := kmsg.CreateTopicsRequestTopic{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
	}
	for i := 0; i < len(settings); i += 2 {
		key, value := fmt.Sprint(settings[i]), fmt.Sprint(settings[i+1])
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	resp, err := b.Do(&kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{t}}, timeout)
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		return fmt.Errorf("create topic %s: %w: %s", topic, kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new("")))
	}
	return await(ctx, "the new topic", func() (bool, error) {
		_, err := b.offset(topic, wire.LatestOffset)
		return err == nil, nil
	})
}

// offset returns the offset of partition 0 at a ListOffsets timestamp.
func (b broker) offset(topic string, at int64) (int64, error) {
	offsets, err := b.Offsets(topic, []int32{0}, at)
	return offsets[0], err
}

// awaitOffload waits until the records below an offset are only in the store.
func (b broker) awaitOffload(ctx context.Context, topic string, offset int64) error {
	return await(ctx, "the uploads", func() (bool, error) {
		start, err := b.offset(topic, earliestLocal)
		return start >= offset, err
	})
}

// newBatch returns a batch of random records.
func newBatch(records int, at time.Time) (*wire.Batch, error) {
	return wire.EncodeBatch(records, recordBytes, wire.CodecNone, at.UnixMilli(), func(_ int, value []byte) { rand.Read(value) })
}

// write produces a batch n times, each after the previous one is acknowledged.
func (b broker) write(topic string, batch *wire.Batch, n int) error {
	frame, err := b.NewProduceFrame(topic, 0, -1, 30_000, batch)
	if err != nil {
		return err
	}
	responses, err := b.NewProduceReader()
	if err != nil {
		return err
	}
	for i := range int32(n) {
		if err := errors.Join(b.SetDeadline(time.Now().Add(timeout)), b.WriteFrame(frame.Bytes(), i)); err != nil {
			return err
		}
		if r, err := responses.Next(); err != nil || r.Err != nil {
			return fmt.Errorf("produce to %s: %w", topic, errors.Join(err, r.Err))
		}
	}
	return nil
}

// read fetches the offsets [from, to), at most maxBytes at a time, and returns their size.
func (b broker) read(topic string, from, to int64, maxBytes int32) (bytes int64, err error) {
	requests, err := b.NewFetchWriter(topic, wire.FetchOptions{MinBytes: 1, MaxBytes: maxBytes, PartitionMaxBytes: maxBytes, MaxWaitMs: 500})
	if err == nil {
		err = b.SetDeadline(time.Now().Add(timeout))
	}
	if err != nil {
		return 0, err
	}
	for responses := b.NewFetchReader(); from < to; {
		if err := requests.Send(0, []wire.FetchPosition{{Offset: from}}); err != nil {
			return 0, err
		}
		_, partitions, err := responses.Next()
		if err != nil {
			return 0, err
		}
		for _, p := range partitions {
			if p.Err != nil {
				return 0, fmt.Errorf("fetch offset %d of %s: %w", from, topic, p.Err)
			}
			if p.Batches > 0 {
				from, bytes = p.NextOffset, bytes+p.Bytes
			}
		}
	}
	return bytes, nil
}

// addReplica gives the partition a second replica, on node 2, and returns the time until it is in sync.
func (b broker) addReplica(ctx context.Context, topic string) (time.Duration, error) {
	move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	move.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2}}},
	}}
	began := time.Now()
	resp, err := b.Do(move, timeout)
	if err != nil {
		return 0, err
	}
	r := resp.(*kmsg.AlterPartitionAssignmentsResponse)
	if r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		return 0, fmt.Errorf("the reassignment of %s is refused: %+v", topic, r)
	}
	err = await(ctx, "the new replica", func() (bool, error) {
		resp, err := b.Do(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}, timeout)
		return err == nil && len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions[0].ISR) == 2, err
	})
	return time.Since(began), err
}
