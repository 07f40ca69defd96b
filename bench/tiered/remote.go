package main

import (
	"context"
	"time"

	"kserver/bench/internal/launch"
)

const (
	topic = "bench"
	// pairCommand starts a node of a cluster in which only this program moves replicas.
	pairCommand = "{binary} --node.id {node} --controller.quorum.voters {voters} --controller.listener.names CONTROLLER " +
		"--listeners PLAINTEXT://{host}:{port},CONTROLLER://{host}:{controller} --log.dirs {dir} --io.backend {backend} " +
		"--override balancer.enable=false --override min.insync.replicas=1"
	// fetchBytes is the default max.partition.fetch.bytes of Kafka's consumer.
	fetchBytes = mib
)

// measureRemote fills a tiered partition, and reads it or adds a replica to it.
func (o *options) measureRemote(ctx context.Context, catchUp, replica bool) error {
	var tiered, plain time.Duration
	err := o.withMinIO(ctx, func(s store) error {
		settings := []any{"remote.storage.enable", true, "local.retention.bytes", o.localMiB * mib}
		return o.withPartition(ctx, promptly+s.settings(), settings, func(b broker) (err error) {
			// Retention deletes a segment only if the rest of the log has local.retention.bytes.
			remote := o.partitionMiB - (o.localMiB+o.segmentMiB)*102/100 - 2
			if err := b.awaitOffload(ctx, topic, remote*largeRecords); err != nil {
				return err
			}
			if replica {
				tiered, err = b.addReplica(ctx, topic)
			}
			if err == nil && catchUp {
				err = o.catchUp(ctx, b, s)
			}
			return err
		})
	})
	if err != nil || !replica {
		return err
	}
	err = o.withPartition(ctx, "", nil, func(b broker) (err error) {
		plain, err = b.addReplica(ctx, topic)
		return err
	})
	if err == nil {
		o.report("replica", plain >= 10*tiered,
			"%d MiB in sync after %.2f s, and without tiering after %.2f s: %.1f times sooner (target: 10)",
			o.partitionMiB, tiered.Seconds(), plain.Seconds(), plain.Seconds()/tiered.Seconds())
	}
	return err
}

// withPartition starts two brokers, fills a partition on the first, and calls f.
func (o *options) withPartition(ctx context.Context, flags string, settings []any, f func(broker) error) error {
	cluster := o.Options
	cluster.Command = pairCommand + flags
	return cluster.InCluster(name, 2, "", func(places []*launch.Place) error {
		return withBrokers(ctx, places, func(b broker) error {
			if err := b.create(ctx, topic, append(settings, "segment.bytes", o.segmentMiB*mib)...); err != nil {
				return err
			}
			batch, err := newBatch(largeRecords, time.Now())
			if err != nil {
				return err
			}
			if err := b.write(topic, batch, int(o.partitionMiB)); err != nil {
				return err
			}
			return f(b)
		})
	})
}

// catchUp compares one consumer of the remote records with a plain download. The download runs before
// and after the consumer, and the faster one counts, so that the page cache cannot favour the consumer.
func (o *options) catchUp(ctx context.Context, b broker, s store) error {
	end, err := b.offset(topic, earliestLocal)
	if err != nil {
		return err
	}
	before, err := s.download(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	bytes, err := b.read(topic, 0, end, fetchBytes)
	if err != nil {
		return err
	}
	consumer := megabytesPerSecond(bytes, time.Since(began))
	after, err := s.download(ctx)
	if err != nil {
		return err
	}
	share := consumer / max(before, after)
	o.report("catch-up", share >= 0.8, "%d MiB at %.0f MB/s, and plain downloads at %.0f and %.0f MB/s: %.0f %% (target: 80)",
		bytes/mib, consumer, before, after, 100*share)
	return nil
}
