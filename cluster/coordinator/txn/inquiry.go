package txn

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol/flexible"
)

// A broker that searches for hanging transactions needs proof that no coordinator knows a transaction.
// A plain ListTransactions response is no proof: ACLs filter it, and it does not say which partitions
// of __transaction_state it covers. So the broker marks its request as an inquiry, which needs
// ClusterAction, and the response carries a Report. Both are tagged fields, which Kafka ignores.

// inquiryTag is the tagged field of ListTransactions: empty in a request, a Report in a response.
const inquiryTag = 10000

// Report lists all open transactions of some producers in some partitions of __transaction_state.
type Report struct {
	// Shards are the partitions that were searched.
	Shards []ShardEpoch
	// Open are the partitions on which the producers' transactions have not ended.
	Open []OpenPartition
}

// ShardEpoch is a partition of __transaction_state and the leader epoch in which it was read.
type ShardEpoch struct{ Partition, LeaderEpoch int32 }

// OpenPartition says that a producer has a transaction on a partition.
type OpenPartition struct {
	ProducerID int64
	Partition  engine.TopicPartition
}

// NewInquiry makes a request for a Report on producers.
func NewInquiry(producerIDs []int64) *kmsg.ListTransactionsRequest {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = producerIDs
	req.UnknownTags.Set(inquiryTag, []byte{})
	return req
}

// IsInquiry reports whether a request asks for a Report.
func IsInquiry(req *kmsg.ListTransactionsRequest) (is bool) {
	req.UnknownTags.Each(func(tag uint32, _ []byte) { is = is || tag == inquiryTag })
	return is
}

// attach puts the report into a response.
func (r *Report) attach(resp *kmsg.ListTransactionsResponse) {
	slices.SortFunc(r.Shards, func(a, b ShardEpoch) int { return cmp.Compare(a.Partition, b.Partition) })
	slices.SortFunc(r.Open, func(a, b OpenPartition) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), comparePartitions(a.Partition, b.Partition))
	})
	b := flexible.AppendLength(nil, len(r.Shards))
	for _, s := range r.Shards {
		b = flexible.AppendInt32(flexible.AppendInt32(b, s.Partition), s.LeaderEpoch)
	}
	b = flexible.AppendLength(b, len(r.Open))
	for _, o := range r.Open {
		b = flexible.AppendString(flexible.AppendInt64(b, o.ProducerID), o.Partition.Topic)
		b = flexible.AppendInt32(b, o.Partition.Partition)
	}
	resp.UnknownTags.Set(inquiryTag, b)
}

// ReportOf reads the report in a response. ok is false if there is none, as in responses from Apache
// Kafka and from earlier versions of kserver.
func ReportOf(resp *kmsg.ListTransactionsResponse) (report Report, ok bool) {
	resp.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag != inquiryTag {
			return
		}
		r := flexible.NewReader(b)
		for range r.Length(4 + 4) {
			report.Shards = append(report.Shards, ShardEpoch{r.Int32(), r.Int32()})
		}
		for range r.Length(8 + 1 + 4) {
			report.Open = append(report.Open, OpenPartition{r.Int64(), engine.TopicPartition{Topic: r.String(), Partition: r.Int32()}})
		}
		ok = r.Finish() == nil
	})
	return report, ok
}
