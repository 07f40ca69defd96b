package records

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// serveMetadata answers every request with resp, as a broker of Kafka 0.9 does.
func serveMetadata(conn net.Conn, resp *kmsg.MetadataResponse) {
	defer conn.Close()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		req := make([]byte, size)
		if _, err := io.ReadFull(conn, req); err != nil {
			return
		}
		frame := resp.AppendTo(append(make([]byte, 4), req[4:8]...)) // the size and the correlation id
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		if _, err := conn.Write(frame); err != nil {
			return
		}
	}
}

func TestDeletionNeedsAllBrokers(t *testing.T) {
	const down = -1
	known, unknown := int16(0), kerr.UnknownTopicOrPartition.Code
	for _, test := range []struct {
		answers [2]int16
		deleted bool
	}{
		{[2]int16{unknown, unknown}, true},
		{[2]int16{unknown, down}, true},
		{[2]int16{unknown, known}, false},
		{[2]int16{known, unknown}, false},
		{[2]int16{down, down}, false},
	} {
		answers := map[string]int16{"seed:1": unknown, "b0:1": test.answers[0], "b1:1": test.answers[1]}
		dial := func(_ context.Context, _, address string) (net.Conn, error) {
			if answers[address] == down {
				return nil, errors.New("connection refused")
			}
			resp := &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{Topic: new("t"), ErrorCode: answers[address]}}}
			for id := range int32(2) {
				resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: fmt.Sprint("b", id), Port: 1})
			}
			conn, broker := net.Pipe()
			go serveMetadata(broker, resp)
			return conn, nil
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers("seed:1"), kgo.Dialer(dial), kgo.MaxVersions(kversion.V0_9_0()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		r := GapReader{Client: cl}
		if _, err := r.HasRecords(t.Context(), Gap{Topic: "t", To: 1}, true); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.Fatalf("the first broker's answer is %v, want UNKNOWN_TOPIC_OR_PARTITION", err)
		}
		if got := r.Deleted(t.Context(), "t"); got != test.deleted {
			t.Errorf("with the answers %v, deleted is %v, want %v", test.answers, got, test.deleted)
		}
	}
}
