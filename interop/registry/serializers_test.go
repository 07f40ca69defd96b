package registry

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// login is that of a user who may read and write the topics whose names begin with "shop".
const login = "shop:shop-secret"

// TestSerializers lets every client write two versions of a schema with a reference, to a topic that validates
// its records. Every client then reads all records. Each request goes to the next node.
func TestSerializers(t *testing.T) {
	t.Parallel()
	var clients []client
	if os.Getenv("KSERVER_BINARY") != "" {
		clients = allClients(t)
	}
	for _, size := range []int{1, 3} {
		for _, secured := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes-%d-login-%t", size, secured), func(t *testing.T) {
				s := startShop(t, size, secured)
				for _, schemaType := range []string{"AVRO", "JSON", "PROTOBUF"} {
					t.Run(schemaType, func(t *testing.T) { s.exchange(t, clients, schemaType) })
				}
			})
		}
	}
}

type shop struct {
	nodes []*broker.Broker
	login string
	turn  int
}

func startShop(t *testing.T, size int, secured bool) *shop {
	if !secured {
		return &shop{nodes: startNodes(t, size, broker.Spec{Settings: map[string]string{}})}
	}
	user, password, _ := strings.Cut(login, ":")
	s := &shop{login: login, nodes: startNodes(t, size, broker.Spec{Listeners: "SASL_PLAINTEXT://127.0.0.1:0", Settings: map[string]string{
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		"cluster.initial.scram.users":    "SCRAM-SHA-512=[name=" + user + ",password=" + password + "]",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})}
	acls := kadm.NewACLs().Allow("User:" + user).Topics("shop").ResourcePatternType(kadm.ACLPatternPrefixed)
	acls.Operations(kadm.OpRead, kadm.OpWrite)
	must(kadm.NewClient(newClient(t, s.nodes)).CreateACLs(testContext(t), acls))
	for _, node := range s.nodes {
		eventually(t, "the ACLs", func() error {
			_, err := franzGo(s.job("AVRO", "first").at(node.RegistryURL()))
			return err
		})
	}
	return s
}

// job returns a job for a version of the order's schema in testdata, without a URL.
func (s *shop) job(schemaType, version string) job {
	read := func(name string) string {
		return string(must(os.ReadFile(filepath.Join("testdata", strings.ToLower(schemaType), name))))
	}
	j := job{Login: s.login, Topic: "shop-" + schemaType, Type: schemaType, Schema: read(version)}
	j.Reference = map[string]reference{
		"AVRO": {Name: "shop.Customer", Subject: "shop.Customer"}, "JSON": {Name: "customer.json", Subject: "shop/customer.json"},
		"PROTOBUF": {Name: "shop/customer.proto", Subject: "shop/customer.proto"},
	}[schemaType]
	if j.Reference.Schema = read("customer"); schemaType == "PROTOBUF" {
		j.Descriptors = must(compileOrder(j.Schema, j.Reference))
	}
	j.Order.ID, j.Order.Customer.Name = 7, "Zoë"
	return j
}

func (j job) at(url string) job {
	j.URL = url
	return j
}

func (s *shop) nextURL() string {
	s.turn++
	return s.nodes[s.turn%len(s.nodes)].RegistryURL()
}

func (s *shop) exchange(t *testing.T, clients []client, schemaType string) {
	ctx, topic := testContext(t), s.job(schemaType, "first").Topic
	kafka := newClient(t, s.nodes, kgo.DefaultProduceTopic(topic))
	must(kadm.NewClient(kafka).CreateTopic(ctx, 1, -1, map[string]*string{"confluent.value.schema.validation": new("true")}, topic))

	var written []order
	for _, version := range []string{"first", "second"} {
		for _, c := range clients {
			for _, inHeader := range []bool{false, true} {
				j := s.job(schemaType, version).at(s.nextURL())
				if j.InHeader, j.Order.ID = inHeader, len(written)+1; version == "second" {
					j.Order.Note = "from " + c.name
				}
				r, err := c.run(j)
				if errors.Is(err, errNoHeaders) {
					continue
				}
				record := &kgo.Record{Value: r.Value}
				if inHeader {
					record.Headers = []kgo.RecordHeader{{Key: idHeader, Value: r.Header}}
				}
				if err == nil {
					err = kafka.ProduceSync(ctx, record).FirstErr()
				}
				if err != nil {
					t.Fatalf("%s writes the %s version, id in a header %t: %v", c.name, version, inHeader, err)
				}
				written = append(written, j.Order)
			}
		}
	}
	for _, subject := range []struct {
		name     string
		versions int
	}{{topic + "-value", 2}, {s.job(schemaType, "first").Reference.Subject, 1}} {
		if all := must(newFranz(s.nextURL(), s.login).Schemas(ctx, subject.name)); len(all) != subject.versions {
			t.Errorf("the clients' spellings of %s are %d versions, want %d: %+v", subject.name, len(all), subject.versions, all)
		}
	}
	s.expectRefusals(t, clients, schemaType, kafka)

	consumer := newClient(t, s.nodes, kgo.ConsumeTopics(topic))
	for read := 0; read < len(written) && ctx.Err() == nil; {
		for record := range consumer.PollFetches(ctx).RecordsAll() {
			s.expectOrder(t, clients, schemaType, record, written[read])
			read++
		}
	}
	must(0, ctx.Err())
}

func (s *shop) expectRefusals(t *testing.T, clients []client, schemaType string, kafka *kgo.Client) {
	for _, c := range clients {
		j := s.job(schemaType, "incompatible").at(s.nextURL())
		j.Order.ID = "seven"
		if _, err := c.run(j); err == nil || !strings.Contains(err.Error(), "incompatible") {
			t.Errorf("%s writes an incompatible version: %v", c.name, err)
		}
		if j = s.job(schemaType, "first").at(s.nextURL()); s.login == "" {
			continue
		}
		for _, j.Login = range []string{"", login + "?"} {
			if _, err := c.run(j); err == nil {
				t.Errorf("%s writes with the login %q", c.name, j.Login)
			}
		}
	}
	unregistered := &kgo.Record{Value: []byte{0, 0, 1, 0, 0, 2}}
	if err := kafka.ProduceSync(testContext(t), unregistered).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a record with an unregistered id: %v", err)
	}
}

func (s *shop) expectOrder(t *testing.T, clients []client, schemaType string, record *kgo.Record, want order) {
	for _, c := range clients {
		j := s.job(schemaType, "second").at(s.nextURL())
		j.Value = record.Value
		for _, h := range record.Headers {
			j.Header = h.Value
		}
		if r, err := c.run(j); !errors.Is(err, errNoHeaders) && (err != nil || fmt.Sprint(r.Order) != fmt.Sprint(want)) {
			t.Errorf("%s reads offset %d as %v, want %v: %v", c.name, record.Offset, r.Order, want, err)
		}
	}
}
