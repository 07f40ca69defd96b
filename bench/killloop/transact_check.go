package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit/history"
)

// transactions holds the results of a run's transactions.
type transactions struct {
	Committed int              `json:"committed"`
	Aborted   int              `json:"aborted"`
	Unknown   int              `json:"unknown"` // their client was fenced or cut off
	Refused   map[string]int64 `json:"refused,omitempty"`
	Findings  []string         `json:"findings,omitempty"`
}

// check waits until everything is copied, stops the clients, and checks their observations.
func (t *transact) check(ctx context.Context, res *result) error {
	client, err := kgo.NewClient(append(clientOptions(t.o, t.addrs), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	t.fed()
	if err := until(ctx, func() error { return copied(ctx, client, admin) }); err != nil {
		return err
	}
	t.close()
	// Transactions that the last clients abandoned time out, and then none is open.
	if err := until(ctx, func() error { return closed(ctx, admin) }); err != nil {
		return err
	}
	if t.history.Final, err = readCommitted(ctx, client, admin); err != nil {
		return err
	}
	t.history.Finished = map[string]string{copyGroup: inputTopic}
	r := &transactions{Refused: t.refused}
	for _, f := range append(t.history.Check(), balance(t.history.Final)...) {
		r.Findings = append(r.Findings, f.String())
	}
	for i := range t.history.Txns {
		switch x := &t.history.Txns[i]; {
		case x.Group == "":
		case x.Outcome == history.Committed:
			r.Committed++
		case x.Outcome == history.Aborted:
			r.Aborted++
		default:
			r.Unknown++
		}
	}
	res.Transactions = r
	return nil
}

// close ends the clients.
func (t *transact) close() {
	t.fed()
	t.cancel()
	t.wg.Wait()
}

// copied returns an error until the copying group has committed the end offsets of its input, and no
// offset commit is pending in an open transaction.
func copied(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
	ends, err := admin.ListEndOffsets(ctx, inputTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	g, topic := kmsg.NewOffsetFetchRequestGroup(), kmsg.NewOffsetFetchRequestGroupTopic()
	topic.Topic = inputTopic
	ends.Each(func(o kadm.ListedOffset) { topic.Partitions = append(topic.Partitions, o.Partition) })
	g.Group, g.Topics = copyGroup, append(g.Topics, topic)
	req.Group, req.Groups, req.RequireStable = copyGroup, append(req.Groups, g), true
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				end, _ := ends.Lookup(inputTopic, p.Partition)
				if p.ErrorCode != 0 || p.Offset != end.Offset {
					err = errors.Join(err, fmt.Errorf("partition %d: %d of %d records were copied: %w",
						p.Partition, p.Offset, end.Offset, kerr.ErrorForCode(p.ErrorCode)))
				}
			}
		}
	}
	return err
}

// closed reports an error while a transaction is open on one of the topics.
func closed(ctx context.Context, admin *kadm.Client) error {
	topics := []string{outputTopic, accountsTopic, "__consumer_offsets"}
	all, err := admin.ListEndOffsets(ctx, topics...)
	if err = errors.Join(err, all.Error()); err != nil {
		return err
	}
	stable, err := admin.ListCommittedOffsets(ctx, topics...)
	err = errors.Join(err, stable.Error())
	all.Each(func(o kadm.ListedOffset) {
		if s, _ := stable.Lookup(o.Topic, o.Partition); s.Offset != o.Offset {
			err = errors.Join(err, fmt.Errorf("%s-%d: a transaction is still open at offset %d (end offset %d)",
				o.Topic, o.Partition, s.Offset, o.Offset))
		}
	})
	return err
}

// readCommitted reads the records that read_committed consumers see.
func readCommitted(ctx context.Context, client *kgo.Client, admin *kadm.Client) (map[history.Partition][]history.Record, error) {
	ends, err := admin.ListEndOffsets(ctx, inputTopic, outputTopic, accountsTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	out := map[history.Partition][]history.Record{}
	left := map[history.Partition]int64{}
	from := map[string]map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[history.Partition{Topic: o.Topic, Index: o.Partition}] = o.Offset
			if from[o.Topic] == nil {
				from[o.Topic] = map[int32]kgo.Offset{}
			}
			from[o.Topic][o.Partition] = kgo.NewOffset().AtStart()
		}
	})
	client.AddConsumePartitions(from)
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("read committed records: %d partitions are not read to their end: %w", len(left), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			s := seen(r)
			if !r.Attrs.IsControl() {
				out[s.Partition] = append(out[s.Partition], s)
			}
			if r.Offset+1 >= left[s.Partition] {
				delete(left, s.Partition)
			}
		})
	}
	return out, nil
}

// balance returns the sum of the accounts, which transfers must not change.
func balance(final map[history.Partition][]history.Record) []history.Finding {
	sum := 0
	for p, records := range final {
		if p.Topic != accountsTopic {
			continue
		}
		for _, r := range records {
			_, amount, _ := strings.Cut(r.Value, ":")
			n, err := strconv.Atoi(amount)
			if err != nil {
				return []history.Finding{{Kind: "changed record", Text: r.String()}}
			}
			sum += n
		}
	}
	if sum != 0 {
		return []history.Finding{{Kind: "torn transaction", Text: fmt.Sprintf("the accounts add up to %d", sum)}}
	}
	return nil
}

// verdict returns the failed checks, or nil.
func (r *transactions) verdict() error {
	switch {
	case r == nil:
		return nil
	case len(r.Findings) > 0:
		return errors.New("transactions: " + strings.Join(slices.Compact(r.Findings), "; "))
	case r.Committed == 0:
		return errors.New("no transaction was committed")
	}
	return nil
}
