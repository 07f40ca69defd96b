package metrics

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/replicatest"
	"kserver/protocol/recordbatch"
)

// imageWithoutBroker3 has three brokers, of which the third is fenced. Topic t has two replicas, and single has one.
func imageWithoutBroker3(t *testing.T) *metadata.MetadataImage {
	replicated, single := metadata.UUID{1}, metadata.UUID{2}
	records := []metadata.Record{&metadata.TopicRecord{Name: "t", ID: replicated}, &metadata.TopicRecord{Name: "single", ID: single}}
	for id := range int32(3) {
		broker := metadata.Broker{ID: id + 1, Fenced: id+1 == 3, Endpoints: []metadata.Endpoint{{Host: "h"}}}
		records = append(records, &metadata.RegisterBrokerRecord{Broker: broker})
	}
	for topic, partitions := range map[metadata.UUID][]metadata.Partition{
		replicated: {
			{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}},
			{Leader: 2, Replicas: []int32{2, 3}, ISR: []int32{2}},
			{Leader: 1, Replicas: []int32{3, 1}, ISR: []int32{1}},
		},
		single: {{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}, {Leader: metadata.NoLeader, Replicas: []int32{3}}},
	} {
		for i, p := range partitions {
			records = append(records, &metadata.PartitionRecord{TopicID: topic, Index: int32(i), Partition: p})
		}
	}
	draft := metadata.NewDraft("c")
	batch, err := metadata.EncodeBatches(records, draft.Image().Version+1, 1, 1)
	if err == nil {
		err = draft.Apply(recordbatch.Batch(batch))
	}
	if err != nil {
		t.Fatal(err)
	}
	return draft.Image()
}

// All nodes report the totals. Only the active controller names the topics.
func TestUnhealthyPartitions(t *testing.T) {
	image := imageWithoutBroker3(t)
	for _, active := range []bool{true, false} {
		c, registry, page := new(catalogue), prometheus.NewRegistry(), httptest.NewRecorder()
		c.partitions(&Sources{
			NodeID: 1, Replicas: replicatest.NewBroker(t).Manager, Image: func() *metadata.MetadataImage { return image },
			ActiveController: func() bool { return active }, MinISR: func(*metadata.Topic) int { return 2 },
		})
		registry.MustRegister(c)
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, Path, nil))
		for line, want := range map[string]bool{
			`kserver_controller_active 1`:                                                active,
			`kserver_controller_fenced_brokers 1`:                                        true,
			`kserver_controller_single_replica_partitions 2`:                             true,
			`kserver_controller_unhealthy_partitions{problem="offline"} 1`:               true,
			`kserver_controller_unhealthy_partitions{problem="under_replicated"} 3`:      true,
			`kserver_topic_unhealthy_partitions{problem="offline",topic="single"} 1`:     active,
			`kserver_topic_unhealthy_partitions{problem="under_min_isr",topic="t"} 2`:    active,
			`kserver_topic_unhealthy_partitions{problem="under_replicated",topic="t"} 2`: active,
			`kserver_topic_unhealthy_partitions{problem="offline",topic="t"} 0`:          false,
		} {
			if strings.Contains(page.Body.String(), "\n"+line+"\n") != want {
				t.Errorf("active controller %t: the presence of %s is not %t:\n%s", active, line, want, page.Body)
			}
		}
	}
}
