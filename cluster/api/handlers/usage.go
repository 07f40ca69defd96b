package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/usage"
	"kserver/protocol"
)

// Usage accounting, for DescribeUsage. Package front counts each request when it ends, and the handlers
// that move records count their topics when they respond. Replication is not counted.

// CountUsage counts a request that has ended, with the sizes of its frames. closed means that it ends
// its connection with an error. Loop only; package front calls it.
func (r *Request) CountUsage(in, out int, closed bool) {
	r.countUsage("", usage.Counts{BytesIn: int64(in), BytesOut: int64(out)}, r.failed || closed)
}

// countTopic counts the request for a topic, with the bytes of its records. Call it once the throttle
// time is known. Loop only.
func (r *Request) countTopic(topic string, bytes usage.Counts, failed bool) {
	if topic != "" && (!failed || protocol.ValidateTopicName(topic) == nil) { // an unknown topic id has no name
		r.countUsage(topic, bytes, failed)
	}
}

func (r *Request) countUsage(topic string, counts usage.Counts, failed bool) {
	if r.use.exempt {
		return
	}
	counts.Requests, counts.Throttled = 1, r.use.pause
	if failed {
		counts.Errors = 1
	}
	c := r.Client
	c.Usage.Add(usage.Client{
		User: c.Principal.Name, ID: r.ClientIDString(), Software: c.SoftwareName, Version: c.SoftwareVersion, Address: c.Addr.Addr(),
	}, topic, counts)
}

// countError counts an error code in the response.
func (r *Request) countError(code protocol.ErrorCode) {
	r.failed = r.failed || code != protocol.None
	r.Metrics.Error(r.Key, code)
}

// countErrors counts all error codes in the response.
func (r *Request) countErrors(resp kmsg.Response) {
	if r.Key != protocol.KeySchemaLog { // its codes are answers between brokers, such as that no schema exists yet
		r.failed = r.Metrics.errorsOf(r.Key, resp) || r.failed
	}
}

// countTopics counts the topics of a Produce request.
func (d *delayedProduce) countTopics() {
	for i := range d.resp.Topics {
		t, bytes, failed := &d.resp.Topics[i], 0, false
		for j := range t.Partitions {
			bytes += len(d.req.Topics[i].Partitions[j].Records)
			failed = failed || t.Partitions[j].ErrorCode != 0
		}
		batches := d.batches[i]
		if d.backToBack {
			batches = batches.BackToBack()
		}
		d.r.countTopic(t.Topic, usage.Counts{BytesIn: int64(bytes), Batches: batches}, failed)
	}
}

// countTopics counts the topics for which a Fetch request has records or errors. sent is false if a quota
// withholds the records.
func (f *delayedFetch) countTopics(sent bool) {
	if f.r.use.exempt {
		return
	}
	parts, bytes, failed := f.ctx.Partitions, 0, false
	for i := range f.results {
		res := &f.results[i]
		if failed = failed || res.Err != nil && !res.AwaitsRemote; res.Range != nil {
			bytes += res.Range.Len()
		}
		if bytes == 0 && !failed || i+1 < len(f.results) && parts[i+1].SameTopic(&parts[i].Key) {
			continue
		}
		var counts usage.Counts
		if sent {
			counts.BytesOut = int64(bytes)
		}
		if f.lacksRack() {
			counts.BytesOutNoRack = counts.BytesOut
		}
		f.r.countTopic(f.b.topicName(parts[i].Topic, parts[i].ID), counts, failed)
		bytes, failed = 0, false
	}
}

// countTopics counts the topics for which a ShareFetch response has records or errors.
func (a *shareFetchResponse) countTopics(b *Broker, r *Request) {
	for i := range a.topics {
		t, bytes, failed := &a.topics[i], 0, false
		for j := range t.partitions {
			p := &t.partitions[j]
			if failed = failed || p.err != nil; p.records != nil {
				bytes += p.records.Len()
				b.countShared(t.id, p.index, p.records.Len())
			}
		}
		if bytes > 0 || failed {
			r.countTopic(b.topicName("", t.id), usage.Counts{BytesOut: int64(bytes)}, failed)
		}
	}
}

// topicName returns the name of a topic that a request gives by name or by id, or "" if the id is unknown.
func (b *Broker) topicName(name string, id [16]byte) string {
	if name == "" {
		if t, ok := b.Image().TopicByID(id); ok { // unlike b.Replicas, the image needs no lock
			return t.Name
		}
	}
	return name
}
