package interop

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"kserver/interop/wire"
)

// matrixClient is one row and one column of TestCodecMatrix. Its functions skip the test when the client
// is not installed.
type matrixClient struct {
	name string
	// write sends the records to partition 0 of each topic, with that topic's codec. It returns the records
	// that a reader must find, without the parts that the client cannot express.
	write func(t *testing.T, topics map[string]string, records []record) []record
	// read reads count records from the start of partition 0 of each topic; nil for a client that
	// only writes. committed selects read_committed, which is already the default of librdkafka and the JavaScript clients.
	read func(t *testing.T, topics []string, count int, committed bool) map[string][]record
	// sees reduces a record to the parts that read can report. It is nil if read reports everything.
	sees func(record) record
}

// seen returns records as the client's read reports them.
func (c matrixClient) seen(records []record) []record {
	records = slices.Clone(records)
	if c.sees != nil {
		for i := range records {
			records[i] = c.sees(records[i])
		}
	}
	return records
}

var matrixClients = []matrixClient{
	{name: "franz-go", write: eachTopic(franzProduce), read: franzReadTopics},
	{name: "librdkafka", write: eachTopic(librdkafkaProduce), read: librdkafkaReadTopics},
	{name: "sarama", write: eachTopic(saramaProduce), read: saramaReadTopics},
	{name: "kafka-go", write: eachTopic(kafkaGoProduce), read: kafkaGoReadTopics, sees: kafkaGoSees},
	programClient("confluent-kafka-python", pythonProgram("confluent_kafka_client.py")),
	programClient("kafka-python", pythonProgram("kafka_python_client.py")),
	programClient("aiokafka", pythonProgram("aiokafka_client.py")),
	programClient("kafkajs", nodeProgram("kafkajs_client.js")),
	programClient("platformatic-kafka", nodeProgram("platformatic_client.js")),
	programClient("java-2.1.1", javaProgram("2.1.1", "JavaRecords")),
	programClient("java-4.4.0", javaProgram("4.4.0", "JavaRecords")),
	{name: "kcat", write: kcatWrite, read: kcatRead, sees: kcatSees},
	{name: "rsyslog", write: rsyslogWrite},
	{name: "syslog-ng", write: syslogNGWrite},
}

// matrixRecords returns the records that the clients write. They use only what all libraries support:
// the Python libraries reject a record with neither key nor value, and some libraries reject null
// headers. TestCodecs covers those cases. The first record shrinks under every codec, even alone in a
// batch.
func matrixRecords() []record {
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	records := []record{
		{Key: []byte("compressible"), Value: bytes.Repeat([]byte("compressible "), 60)},
		{Value: []byte("no key")},
		{Key: []byte{}, Value: []byte{}},
		{Key: []byte("tombstone")},
		{Key: []byte("headers"), Value: []byte("v"), Headers: []header{{"twice", []byte("1")}, {"twice", []byte("2")},
			{"empty", []byte{}}, {"ключ", []byte("unicode")}, {"binary", []byte{255, 0, 1, '\n', '\r', '\t'}}}},
		{Key: []byte{0, 255}, Value: every},
		{Key: []byte("large"), Value: bytes.Repeat(every, 80), Headers: []header{{"h", []byte("v")}}},
		{Key: []byte("last"), Value: []byte("last")},
	}
	// The timestamps are out of order, and recent enough that retention does not delete the records.
	now := time.Now().UnixMilli()
	for i := range records {
		records[i].Offset, records[i].Timestamp = int64(i), now-int64(i%3)*1000
	}
	return records
}

// matrixTopic is a topic that one client wrote with one codec.
type matrixTopic struct {
	name, writer, codec string
	want                []record
}

// TestCodecMatrix writes with every client and codec, checks the stored batches, and reads all topics
// with every client. Each client starts twice: once to write and once to read.
func TestCodecMatrix(t *testing.T) {
	t.Parallel()
	records := matrixRecords()
	topicOf := func(client, codec string) string { return fmt.Sprintf("%s.%s.%s", t.Name(), client, codec) }
	var names []string
	for _, c := range matrixClients {
		for _, codec := range codecs {
			names = append(names, topicOf(c.name, codec))
		}
	}
	newTopics(t, names...)

	var mu sync.Mutex
	var written []matrixTopic
	t.Run("write", func(t *testing.T) {
		for _, c := range matrixClients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				topics := make(map[string]string)
				for _, codec := range codecs {
					topics[codec] = topicOf(c.name, codec)
				}
				want := c.write(t, topics, records)
				for _, codec := range codecs {
					wantStored(t, topics[codec], codec)
					mu.Lock()
					written = append(written, matrixTopic{name: topics[codec], writer: c.name, codec: codec, want: want})
					mu.Unlock()
				}
			})
		}
	})
	all := make([]string, len(written))
	for i, topic := range written {
		all[i] = topic.name
	}
	t.Run("read", func(t *testing.T) {
		for _, c := range matrixClients {
			if c.read == nil {
				continue
			}
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				got := c.read(t, all, len(records), false)
				for _, topic := range written {
					if err := sameRecords(got[topic.name], c.seen(topic.want)); err != nil {
						t.Errorf("written by %s with %s: %v", topic.writer, topic.codec, err)
					}
				}
			})
		}
	})
}

// wantStored checks that the broker stores a topic's batches with the producer's codec. A client may
// leave a batch uncompressed if it would not shrink, but the batch with the first record must be
// compressed.
func wantStored(t *testing.T, topic, codec string) {
	t.Helper()
	for i, b := range fetchBatches(t, newConn(t), topic, 0, 0) {
		got := int(b.Attributes & wire.AttrCodecMask)
		if got != slices.Index(codecs, codec) && (i == 0 || got != 0) {
			t.Errorf("%s: the batch at %d is stored with codec %d", topic, b.BaseOffset, got)
		}
	}
}

// newTopics creates topics of one partition, deleted with the test, and waits until they can be used.
func newTopics(t *testing.T, names ...string) {
	t.Helper()
	ctx := testContext(t)
	admin := newAdmin(t)
	created, err := admin.CreateTopics(ctx, 1, 1, nil, names...)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		t.Fatalf("create topics: %v", err)
	}
	t.Cleanup(func() { deleteTopics(suite.endpoint, names...) })
	eventually(t, "topics", func() error {
		offsets, err := admin.ListEndOffsets(ctx, names...)
		if err == nil {
			err = offsets.Error()
		}
		if err == nil && len(offsets) != len(names) {
			err = fmt.Errorf("%d of %d topics", len(offsets), len(names))
		}
		return err
	})
}

// eachTopic adapts a library's produce function to matrixClient.write.
func eachTopic(produce func(*testing.T, string, produceOptions, []record) []record) func(*testing.T, map[string]string, []record) []record {
	return func(t *testing.T, topics map[string]string, records []record) []record {
		var done []record
		for codec, topic := range topics {
			done = produce(t, topic, produceOptions{codec: codec, acks: "all", idempotent: true}, records)
			for i, r := range done {
				if r.Offset != int64(i) {
					t.Fatalf("%s: record %d got offset %d", codec, i, r.Offset)
				}
			}
		}
		return done
	}
}
