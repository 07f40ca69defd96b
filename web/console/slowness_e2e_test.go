//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestThrottledClientIsNamed(t *testing.T) {
	t.Parallel()
	b := open(t)
	b.change("/topic/create", url.Values{"topic": {"t"}}, nil)
	_, err := b.admin().AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	writer, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ClientID("<b>"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	writer.Produce(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 100_000)}, nil)
	for _, path := range []string{"/", "/health", "/top/brokers"} {
		if strings.Contains(b.await(path, "&lt;b&gt;", "waits long for its quota"), "No problems found") {
			t.Errorf("%s finds no problem", path)
		}
	}
	b.await("/top/past", "ANONYMOUS", `<span class="warn">`)
	b.get(http.StatusOK, "/top/partitions")
}

func TestSmallBatchesAreNamed(t *testing.T) {
	t.Parallel()
	b := open(t)
	b.change("/topic/create", url.Values{"topic": {"t"}}, nil)
	writer, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ClientID("<b>"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer writer.Close()
	writing.Go(func() {
		for writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr() == nil {
			time.Sleep(time.Millisecond)
		}
	})
	b.await("/top/batches", "<bdi>&lt;b&gt;</bdi>", "<td>none</td>", "Client &#34;&lt;b&gt;&#34;", "a higher linger.ms")
	b.await("/top/batches?by=topic", "<td>t</td>")
	b.get(http.StatusBadRequest, "/top/batches?by=address")
}
