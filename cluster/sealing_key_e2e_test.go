//go:build e2e

package cluster

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/adopt/mixedtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/certificates/certificatestest"
)

// filesWith lists the files of a node that contain text.
func filesWith(t *testing.T, b *Broker, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(b.cfg.Broker.Storage.Dirs[0], func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) { // a temporary file may be gone
			found = append(found, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestDynamicSecretsAreSealed(t *testing.T) {
	t.Parallel()
	const key, secret = "listener.name.ssl.ssl.key.password", "open sesame"
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker", "broker"})
	pair, free := certificatestest.New(t, "Ours").Issue(t, "broker", nil), freeAddresses(t, 2)
	c.set(2, "listeners", "PLAINTEXT://"+free[0]+",SSL://"+free[1],
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
		"ssl.keystore.type", "PEM", "ssl.keystore.key", pair.Key, "ssl.keystore.certificate.chain", pair.Certificate)
	c.start(1, 2, 3)
	cl := client(t, c.nodes[1])
	set := func(value string) {
		t.Helper()
		results, err := kadm.NewClient(cl).AlterBrokerConfigs(testContext(t), []kadm.AlterConfig{{Name: key, Value: &value}}, 2)
		if err != nil || results[0].Err != nil {
			t.Fatal(err, results)
		}
		awaitMetadata(t, c.nodes)
	}
	inUse := func() string {
		return c.nodes[1].live.Current().Network.Security["SSL"].TLS.Certificates.Keys.KeyPassword
	}
	stored := func() string { return c.nodes[2].image().Configs(metadata.BrokerResource("2"))[key] }

	set(secret)
	for _, b := range c.nodes {
		if files := filesWith(t, b, secret); len(files) > 0 || len(filesWith(t, b, key)) == 0 {
			t.Errorf("the secret is in %q, or its key is nowhere", files)
		}
	}
	c.stop(2)
	if c.start(2); inUse() != secret {
		t.Errorf("after a restart, the broker has %q", inUse())
	}

	// Without its key, the broker starts, and says what it lacks.
	keyFile := filepath.Join(c.nodes[1].cfg.Broker.Storage.Dirs[0], sealingKeyFile)
	c.stop(2)
	if err := os.Remove(keyFile); err != nil {
		t.Fatal(err)
	}
	if c.start(2); inUse() != "" {
		t.Errorf("without its key, the broker has %q", inUse())
	}
	cl = client(t, c.nodes[1])
	awaitWarning(t, c.nodes[1], key, true)
	set(secret)
	awaitWarning(t, c.nodes[1], key, false)

	// A secret from before the feature level is named until it is replaced.
	controllerDir := c.nodes[0].cfg.Broker.Storage.Dirs[0]
	c.stop(1)
	if err := mixedtest.AddKafka(controllerDir); err != nil {
		t.Fatal(err)
	}
	c.start(1)
	waitFor(t, "Kafka's level", func() bool { return !c.nodes[1].image().HasOwnFeatures() })
	set("early")
	removeKafka(t, c.nodes[1])
	awaitWarning(t, c.nodes[1], "all nodes can read", true)
	if set(secret); stored() == secret || inUse() != secret {
		t.Errorf("%q is stored, and %q in use", stored(), inUse())
	}
	awaitWarning(t, c.nodes[1], "all nodes can read", false)

	// A dedicated controller has no key.
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: new(secret)}},
	}}
	resp, err := clientOf(t, c.nodes[0].cfg.Broker.Network.Controller[0].Addr()).SeedBrokers()[0].Request(testContext(t), req)
	if err != nil {
		t.Fatal(err)
	}
	r := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	if r.ErrorCode != int16(protocol.InvalidConfig) || !strings.Contains(*r.ErrorMessage, "file") {
		t.Errorf("a secret for a controller: %+v", r)
	}
}
