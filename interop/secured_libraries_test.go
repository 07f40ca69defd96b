package interop

import (
	"bytes"
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	rd "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	kafkagoplain "github.com/segmentio/kafka-go/sasl/plain"
	kafkagoscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"kserver/interop/tools"
)

// franzSecurity returns the franz-go options for an authentication method.
func franzSecurity(a *account, way string) []kgo.Opt {
	options := []kgo.Opt{kgo.DialTLSConfig(a.tls())}
	switch way {
	case wayPlain:
		options = append(options, kgo.SASL(plain.Auth{User: a.name, Pass: a.password}.AsMechanism()))
	case wayScram:
		options = append(options, kgo.SASL(scram.Auth{User: a.name, Pass: a.password}.AsSha512Mechanism()))
	case wayToken:
		options = append(options, kgo.SASL(oauth.Auth{Token: a.token}.AsMechanism()))
	}
	return options
}

func franzSecured(t *testing.T, a *account, way, other string) (string, error) {
	t.Helper()
	options := append(franzSecurity(a, way), kgo.ConsumerGroup(a.name), kgo.ConsumeTopics(a.name), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx := testContext(t)
	client := newKgoAt(t, strings.Join(a.addresses(way), ","), options...)
	defer client.LeaveGroup()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: a.name, Value: []byte(way)}).FirstErr(); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	fetches := client.PollRecords(ctx, 1)
	if err := errors.Join(fetches.Err(), client.CommitRecords(ctx, fetches.Records()...)); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	return string(fetches.Records()[0].Value), client.ProduceSync(ctx, &kgo.Record{Topic: other, Value: []byte(way)}).FirstErr()
}

// rdSecurity returns the librdkafka settings for an authentication method. librdkafka fetches its own tokens.
func rdSecurity(a *account, way string) map[string]string {
	settings := map[string]string{"ssl.ca.location": a.file("ca.pem"), "security.protocol": "sasl_ssl", "sasl.mechanism": way}
	switch way {
	case waySSL:
		settings = map[string]string{"ssl.ca.location": a.file("ca.pem"), "security.protocol": "ssl",
			"ssl.certificate.location": a.file(a.name + ".pem"), "ssl.key.location": a.file(a.name + ".pem")}
	case wayToken:
		maps.Copy(settings, map[string]string{"sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": a.provider,
			"sasl.oauthbearer.client.id": a.name, "sasl.oauthbearer.client.secret": a.password})
	default:
		maps.Copy(settings, map[string]string{"sasl.username": a.name, "sasl.password": a.password})
	}
	return settings
}

func librdkafkaSecured(t *testing.T, a *account, way, other string) (string, error) {
	t.Helper()
	var security []any
	for name, value := range rdSecurity(a, way) {
		security = append(security, name, value)
	}
	addresses := strings.Join(a.addresses(way), ",")
	producer, err := rd.NewProducer(rdConfig(addresses, security...))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	produce := func(topic string) error {
		acks := make(chan rd.Event, 1)
		message := &rd.Message{TopicPartition: rd.TopicPartition{Topic: &topic, Partition: rd.PartitionAny}, Value: []byte(way)}
		if err := producer.Produce(message, acks); err != nil {
			return err
		}
		select {
		case event := <-acks:
			return event.(*rd.Message).TopicPartition.Error
		case <-time.After(testTimeout):
			return errors.New("no delivery report")
		}
	}
	if err := produce(a.name); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	consumer := newRdConsumer(t, addresses, append(security, "group.id", a.name)...)
	defer consumer.Close()
	if err := consumer.Subscribe(a.name, nil); err != nil {
		t.Fatal(err)
	}
	message := rdMessages(t, consumer, 1)[0]
	if _, err := consumer.CommitMessage(message); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	return string(message.Value), produce(other)
}

func kcatSecured(t *testing.T, a *account, way, other string) (string, error) {
	t.Helper()
	run := func(stdin string, args ...string) (string, error) {
		program, err := tools.Unpacked("usr/bin/kcat")
		available(t, err)
		all := []string{"-b", strings.Join(a.addresses(way), ",")}
		settings := rdSecurity(a, way)
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			all = append(all, "-X", name+"="+settings[name])
		}
		cmd := program.Command(append(all, args...)...)
		var stdout, stderr bytes.Buffer
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
		if err := runWithin(testContext(t), cmd); err != nil {
			return "", fmt.Errorf("kcat %q: %w\n%s", args, err, stderr.String())
		}
		return stdout.String(), nil
	}
	if _, err := run(way, "-P", "-t", a.name); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	read, err := run("", "-G", a.name, "-q", "-c", "1", "-X", "auto.offset.reset=earliest", a.name)
	if err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	_, refusal := run(way, "-P", "-t", other)
	return strings.TrimSpace(read), refusal
}

// saramaScram is a SCRAM client, which sarama requires the application to provide.
type saramaScram struct{ *xdg.ClientConversation }

func (s *saramaScram) Begin(user, password, authorization string) error {
	client, err := xdg.HashGeneratorFcn(sha512.New).NewClient(user, password, authorization)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

// Token implements sarama's AccessTokenProvider.
func (a *account) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: a.token}, nil
}

// saramaSecurity configures sarama for an authentication method.
func saramaSecurity(config *sarama.Config, a *account, way string) {
	config.Net.TLS.Enable, config.Net.TLS.Config = true, a.tls()
	config.Net.SASL.Enable = way != waySSL
	if way != waySSL {
		config.Net.SASL.Mechanism = sarama.SASLMechanism(way)
		config.Net.SASL.User, config.Net.SASL.Password, config.Net.SASL.TokenProvider = a.name, a.password, a
		config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return new(saramaScram) }
	}
}

func saramaSecured(t *testing.T, a *account, way, other string) (string, error) {
	t.Helper()
	config := saramaConfig()
	saramaSecurity(config, a, way)
	producer, err := sarama.NewSyncProducer(a.addresses(way), config)
	if err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	defer producer.Close()
	if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: a.name, Value: sarama.StringEncoder(way)}); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	consumer, err := sarama.NewConsumerGroup(a.addresses(way), a.name, config)
	if err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	defer consumer.Close()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	reader := &saramaReader{want: 1, stop: cancel}
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{a.name}, reader); err != nil {
			t.Fatalf("%s: %v", way, err)
		}
	}
	_, _, refusal := producer.SendMessage(&sarama.ProducerMessage{Topic: other, Value: sarama.StringEncoder(way)})
	return string(reader.got[0].Value), refusal
}

// kafkaGoToken is an OAUTHBEARER mechanism, which kafka-go requires the application to provide.
type kafkaGoToken string

func (kafkaGoToken) Name() string { return wayToken }

func (token kafkaGoToken) Start(context.Context) (sasl.StateMachine, []byte, error) {
	return token, []byte("n,,\x01auth=Bearer " + string(token) + "\x01\x01"), nil
}

func (kafkaGoToken) Next(_ context.Context, challenge []byte) (done bool, response []byte, err error) {
	if len(challenge) > 0 {
		return false, nil, fmt.Errorf("refused: %s", challenge)
	}
	return true, nil, nil
}

// kafkaGoMechanism returns kafka-go's SASL mechanism for an authentication method, or nil for SSL.
func kafkaGoMechanism(t *testing.T, a *account, way string) sasl.Mechanism {
	t.Helper()
	switch way {
	case wayPlain:
		return kafkagoplain.Mechanism{Username: a.name, Password: a.password}
	case wayScram:
		mechanism, err := kafkagoscram.Mechanism(kafkagoscram.SHA512, a.name, a.password)
		if err != nil {
			t.Fatal(err)
		}
		return mechanism
	case wayToken:
		return kafkaGoToken(a.token)
	}
	return nil
}

func kafkaGoSecured(t *testing.T, a *account, way, other string) (string, error) {
	t.Helper()
	mechanism := kafkaGoMechanism(t, a, way)
	transport := kafkaGoTransport(t)
	transport.TLS, transport.SASL = a.tls(), mechanism
	w := &kafka.Writer{Addr: kafka.TCP(a.addresses(way)...), RequiredAcks: kafka.RequireAll, BatchTimeout: time.Millisecond, Transport: transport}
	defer w.Close()
	ctx := testContext(t)
	if err := w.WriteMessages(ctx, kafka.Message{Topic: a.name, Value: []byte(way)}); err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	dialer := &kafka.Dialer{Timeout: testTimeout, TLS: a.tls(), SASLMechanism: mechanism}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: a.addresses(way), GroupID: a.name, Topic: a.name, MaxWait: 250 * time.Millisecond,
		StartOffset: kafka.FirstOffset, Dialer: dialer})
	defer reader.Close()
	m, err := reader.ReadMessage(ctx) // commits, too
	if err != nil {
		t.Fatalf("%s: %v", way, err)
	}
	// The Writer uses the list of all topics, which omits unauthorized topics. A leader connection requests
	// its topic by name.
	conn, refusal := dialer.DialLeader(ctx, "tcp", a.addresses(way)[0], other, 0)
	if refusal == nil {
		conn.Close()
	}
	return string(m.Value), refusal
}
