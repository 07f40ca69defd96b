package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

func TestTopics(t *testing.T) {
	b := open(t)
	if _, err := b.admin().CreateTopics(t.Context(), 3, 1, nil, "orders", "payments"); err != nil {
		t.Fatal(err)
	}
	shows(t, b.get(http.StatusOK, "/"), "<dt>Topics</dt>", "<dt>Partitions</dt><dd>6</dd>")
	found := b.get(http.StatusOK, "/topics?q=ORD")
	shows(t, found, `href="/topic?name=orders"`, "1 of 2")
	if strings.Contains(found, "payments") {
		t.Error("a search for orders finds payments")
	}
}

// A replica that is being copied to replace another does not make its partition under-replicated.
func TestMovingTopicIsNotUnderReplicated(t *testing.T) {
	topic := kmsg.MetadataResponseTopic{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{
		{Partition: 0, Replicas: []int32{1, 3, 2}, ISR: []int32{1, 2}},
		{Partition: 1, Replicas: []int32{1, 3, 2}, ISR: []int32{1}},
		{Partition: 2, Replicas: []int32{1, 2}, ISR: []int32{1, 2}},
	}}
	var moves []operations.Move
	for i := range int32(2) {
		moves = append(moves, operations.Move{Partition: operations.Partition{Topic: "t", Index: i}, From: []int32{1, 2}, To: []int32{1, 3}})
	}
	if row := newTopicRow(topic, newMoving(moves)); row.Replicas != 2 || row.Moving != 2 || row.UnderReplicated != 1 {
		t.Errorf("%+v", row)
	}
}
