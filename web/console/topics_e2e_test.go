//go:build e2e

package console

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTieredTopicShowsItsRemoteSize(t *testing.T) {
	b := open(t, "remote.log.storage.url", "file://"+t.TempDir(), "remote.log.manager.task.interval.ms", "20",
		"remote.log.upload.max.delay.ms", "1")
	if _, err := b.admin().CreateTopic(t.Context(), 2, 1, map[string]*string{"remote.storage.enable": new("true")}, "orders"); err != nil {
		t.Fatal(err)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.await("/topic?name=orders", "<dt>Size in the object store</dt><dd>69 B</dd>", "Remote size")
}

func TestTopicPageShowsProtection(t *testing.T) {
	b := open(t)
	admin := b.admin()
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "topic.policy.protected", Value: new("ord*")}}); err != nil {
		t.Fatal(err)
	}
	shows(t, b.get(http.StatusOK, "/topic?name=orders"), "<dt>Protected by</dt><dd>ord*</dd>")
}
