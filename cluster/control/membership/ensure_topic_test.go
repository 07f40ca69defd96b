package membership

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

func TestEnsureTopicWithEmptyResponse(t *testing.T) {
	m := New(Config{Logger: slog.New(slog.DiscardHandler), Clock: clock.System, Controller: &ToController{
		Clock:  clock.NewManual(time.Unix(1_000_000, 0)),
		Local:  func(_ kmsg.Request, done func(kmsg.Response)) { done(&kmsg.CreateTopicsResponse{}) },
		Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
	}})
	var got error
	m.EnsureTopic(Topic{Name: "t"}, func(err error) { got = err })
	if protocol.CodeOf(got) != protocol.UnknownServerError {
		t.Errorf("got %v, want UNKNOWN_SERVER_ERROR", got)
	}
}
