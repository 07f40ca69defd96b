//go:build e2e

package cluster

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// setQuota sets a quota for the connections of dialRaw; 0 removes it.
func setQuota(t *testing.T, cl *kgo.Client, key string, value float64) {
	t.Helper()
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	entry.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: str("raw")}}
	entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value, Remove: value == 0}}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	resp, err := req.RequestWith(testContext(t), cl)
	if err != nil || resp.Entries[0].ErrorCode != 0 {
		t.Fatalf("%s=%v: %v, %+v", key, value, err, resp)
	}
}

// quotas counts the quotas that are described.
func quotas(t *testing.T, cl *kgo.Client) (n int) {
	t.Helper()
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(testContext(t), cl)
	if err != nil || resp.ErrorCode != 0 {
		t.Fatalf("%v, %+v", err, resp)
	}
	for _, e := range resp.Entries {
		n += len(e.Values)
	}
	return n
}

// produceOf makes a produce request with one record of n bytes for t-0.
func produceOf(t *testing.T, acks int16, n int) *kmsg.ProduceRequest {
	t.Helper()
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	builder.Append(time.Now().UnixMilli(), nil, make([]byte, n))
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, acks, 5000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	return req
}

// A client over its quota gets its response at once, with the throttle time. Its next request waits
// until the throttle time is over; those of other connections do not.
func TestQuotaPausesConnection(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		dir := t.TempDir()
		b := startBroker(t, backend, dir)
		cl := client(t, b)
		createTopic(t, cl, "t", 1, nil)
		setQuota(t, cl, "producer_byte_rate", 10_000)
		stopBroker(t, b)
		b = startBroker(t, backend, dir) // quotas survive a restart
		defer stopBroker(t, b)
		cl = client(t, b)
		if n := quotas(t, cl); n != 1 {
			t.Fatalf("%d quotas after a restart", n)
		}
		c, other := dialRaw(t, b), dialRaw(t, b)
		versions := kmsg.NewPtrApiVersionsRequest()
		produce := func(c *rawConn, acks int16, n int) (pause int32) {
			req := produceOf(t, acks, n)
			c.send(1, req)
			if acks != 0 {
				resp := req.ResponseKind().(*kmsg.ProduceResponse)
				c.receive(1, resp)
				if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
					t.Fatalf("code %d", code)
				}
				return resp.ThrottleMillis
			}
			return 0
		}
		next := func(c *rawConn) {
			c.send(2, versions)
			c.receive(2, versions.ResponseKind())
		}
		throttled := func(n int64) {
			t.Helper()
			waitFor(t, fmt.Sprint(n, " throttled requests"), func() bool { return b.front.Throttled() == n })
		}
		if pause := produce(c, 1, 1000); pause != 0 {
			t.Fatalf("pause %d ms below the quota", pause)
		}
		// Ten windows allow 100,000 bytes. The 20,000 bytes above that take 2 s, and then the connection is served again.
		began := time.Now()
		pause := produce(c, 1, 119_000)
		if pause <= 0 || pause > 5000 {
			t.Fatalf("pause %d ms", pause)
		}
		next(c)
		// A lower bound, which a slow machine cannot break. The event loop's clock may be a few milliseconds old.
		if took := time.Since(began).Milliseconds(); took < int64(pause)-5 {
			t.Errorf("the next request was served after %d ms, pause %d ms", took, pause)
		}
		// This pause outlasts the test.
		if pause := produce(c, 1, 1_000_000); pause < 60_000 {
			t.Fatalf("pause %d ms", pause)
		}
		c.send(2, versions)
		throttled(1)
		next(other) // it has not exceeded the quota itself
		throttled(1)
		// With acks=0 there is no response, but the same pause.
		produce(other, 0, 10_000)
		other.send(2, versions)
		throttled(2)
		setQuota(t, cl, "producer_byte_rate", 0)
		if pause := produce(dialRaw(t, b), 1, 200_000); pause != 0 || quotas(t, cl) != 0 {
			t.Errorf("pause %d ms and %d quotas after the quota was taken back", pause, quotas(t, cl))
		}
	})
}

// A fetch over the quota gets an empty response. A shutdown does not wait for the throttle time, and a
// connection that closes while throttled leaks nothing.
func TestQuotaEmptiesFetch(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		b := startBroker(t, backend, t.TempDir())
		cl := client(t, b, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		createTopic(t, cl, "t", 1, nil)
		if err := cl.ProduceSync(testContext(t), kgo.SliceRecord(make([]byte, 10_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		setQuota(t, cl, "consumer_byte_rate", 50)
		c := dialRaw(t, b)
		fetch := func(c *rawConn) *kmsg.FetchResponse {
			resp := c.waitingFetch("t").ResponseKind().(*kmsg.FetchResponse)
			c.receive(1, resp)
			return resp
		}
		first := fetch(c) // exceeds the quota by itself
		if len(first.Topics) != 1 || len(first.Topics[0].Partitions[0].RecordBatches) < 10_000 || first.ThrottleMillis < 100_000 {
			t.Fatalf("throttle %d ms, topics %d", first.ThrottleMillis, len(first.Topics))
		}
		second := fetch(dialRaw(t, b))
		if len(second.Topics) != 0 || second.ErrorCode != 0 || second.ThrottleMillis < first.ThrottleMillis-10_000 {
			t.Errorf("code %d, %d topics, throttle %d ms, after %d ms", second.ErrorCode, len(second.Topics), second.ThrottleMillis, first.ThrottleMillis)
		}
		versions := kmsg.NewPtrApiVersionsRequest()
		gone := dialRaw(t, b)
		fetch(gone)
		gone.send(2, versions)
		c.send(2, versions)
		waitFor(t, "two requests in a pause", func() bool { return b.front.Throttled() == 2 })
		if err := gone.Conn.(*net.TCPConn).SetLinger(0); err != nil { // send a reset, not a half-close
			t.Fatal(err)
		}
		gone.Close()
		waitFor(t, "one request in a pause", func() bool { return b.front.Throttled() == 1 })
		stopBroker(t, b) // its timeout is far shorter than the throttle time
		c.receive(2, versions.ResponseKind())
	})
}
