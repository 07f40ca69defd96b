package controller

import (
	"fmt"
	"sync"
	"testing"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// TestOpenKafkaLog opens a log that Kafka wrote, and writes to it.
func TestOpenKafkaLog(t *testing.T) {
	log := logOfKafka(t)
	c := open(t, log, testConfig())
	if _, ok := c.Image().Topic("golden"); !ok {
		t.Error("topic is not there")
	}
	create(t, c, "new", 1)
	if got, want := dump(t, loadImage(t, log.Copy())), dump(t, c.Image()); got != want {
		t.Errorf("replayed:\n%s\nlive:\n%s", got, want)
	}
}

// TestImagesStay checks that later changes do not modify older images.
func TestImagesStay(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	type held struct {
		image *metadata.MetadataImage
		text  string
	}
	var images []held
	for i := range 30 {
		create(t, c, fmt.Sprintf("t.%d", i), 1)
		if i%2 == 1 {
			c.CreatePartitions(t.Context(), []NewPartitions{{Name: fmt.Sprintf("t.%d", i/2), Count: 7}}, false, nil)
		}
		if i%3 == 2 {
			name := fmt.Sprintf("t.%d", i/3)
			c.DeleteTopics(t.Context(), []TopicRef{{Name: &name}}, nil)
		}
		images = append(images, held{c.Image(), dump(t, c.Image())})
	}
	for i, h := range images {
		if dump(t, h.image) != h.text {
			t.Errorf("image %d changed", i)
		}
	}
}

// TestConcurrent creates, grows and deletes topics from many goroutines. For every name, the creations
// equal the deletions plus the topic that remains, if any. A caller always sees its own acknowledged
// changes.
func TestConcurrent(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	const workers, rounds = 16, 25
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := range rounds {
				own, shared := fmt.Sprintf("own%d.%d", w, i), fmt.Sprintf("shared%d", i%5)
				create(t, c, own, 1)
				if _, ok := c.Image().Topic(own); !ok {
					t.Errorf("%s was answered and is not visible", own)
				}
				if r := c.CreatePartitions(t.Context(), []NewPartitions{{Name: own, Count: 3}}, false, nil); r[0].Err != nil {
					t.Error(r[0].Err)
				}
				r := c.CreateTopics(t.Context(), []CreatableTopic{{Name: shared, NumPartitions: 1, ReplicationFactor: 1}}, false, nil)
				if r[0].Err != nil {
					if r[0].Err.Code != protocol.TopicAlreadyExists {
						t.Error(r[0].Err)
					}
					continue
				}
				d := c.DeleteTopics(t.Context(), []TopicRef{{ID: r[0].Topic.ID}}, nil)
				if d[0].Err != nil {
					t.Error(d[0].Err)
				}
				if _, ok := c.Image().TopicByID(r[0].Topic.ID); ok {
					t.Errorf("%s was deleted and is visible", shared)
				}
			}
		})
	}
	wg.Wait()
	if n := c.Image().TopicCount(); n != workers*rounds {
		t.Errorf("%d topics", n)
	}
	if got, want := dump(t, loadImage(t, log.Copy())), dump(t, c.Image()); got != want {
		t.Error("replay differs from the live image")
	}
}
