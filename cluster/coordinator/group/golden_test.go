package group_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"kserver/protocol/recordbatch"
)

// loadKafkaLog loads a partition of __consumer_offsets written by Apache Kafka 4.3.1, and describes
// its contents.
func loadKafkaLog(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s := newScript(t)
	defer func() { s.coordinator.Close() }()
	for len(data) > 0 {
		batch, rest, err := recordbatch.Next(data)
		if err != nil {
			t.Fatal(err)
		}
		s.storage.AppendRaw(0, batch)
		data = rest
	}
	s.coordinator.Unload(0, -1)
	s.load()
	if n := s.coordinator.Metrics().SkippedRecords.Load(); n != 0 {
		t.Errorf("%d records skipped", n)
	}
	if err := s.coordinator.CheckInvariants(0); err != nil {
		t.Error(err)
	}
	return s.coordinator.Dump(0, false)
}

// TestKafkaLog loads two groups with several generations, one of them Empty with
// offsets, the other with a static member and an offset that expires.
func TestKafkaLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := strings.ReplaceAll(loadKafkaLog(t, "golden/kafka-4.3.1.log"), strings.Repeat("ä", 3000), "ä...")
		member := "ia-" + got[strings.Index(got, "leader=ia-")+len("leader=ia-"):][:36]
		want := `group g Empty gen=4 type="consumer" protocol="" leader=
  offset t-0 = 5 epoch=-1 "md"
  offset t-1 = 5 epoch=-1 "md"
  offset t-2 = 5 epoch=-1 "ä..."
  offset t-3 = 5 epoch=-1 ""
group s Stable gen=3 type="consumer" protocol="range" leader=MEMBER
  subscribed [t]
  member MEMBER instance=ia cid/127.0.0.1 session=1800000 rebalance=5000 meta="\x00\x03\x00\x00\x00\x01\x00\x01t" assignment="as"
  offset t-1 = 5 epoch=-1 "md" expires
`
		if want = strings.ReplaceAll(want, "MEMBER", member); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	})
}

// TestKafkaConsumerLog loads a consumer group with a member that reads topics by name, a static one that has a pattern,
// and one that speaks the classic protocol. Its topics are not here, so they have no names.
func TestKafkaConsumerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := loadKafkaLog(t, "golden/kafka-4.3.1-consumer.log")
		const want = `consumer group kg Reconciling epoch=4 assigned=4
  pattern "golden-.*" [golden-a golden-b]
  member a epoch=2/0 state=0 topics=[golden-a golden-b] has=[-0@2 -1@2 -2@2 -3@2 -0@2 -1@2] revoking=[] target=[-0 -1]
  member b instance=ib epoch=2/0 state=0 topics=[]golden-.* has=[] revoking=[] target=[-1 -3]
  member rsmC_Gb8SAC8scTBa01G8w classic epoch=4/0 state=2 topics=[golden-a] has=[] revoking=[] target=[-0 -2]
`
		if got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	})
}
