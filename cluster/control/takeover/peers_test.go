package takeover

import (
	"encoding/json"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

// fakePeers responds at once.
type fakePeers func(to int32, req kmsg.Request) (kmsg.Response, error)

func (f fakePeers) Send(to peer.Node, _ string, req kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	done(f(to.ID, req))
}

func (fakePeers) Close() {}

// onClock runs functions when the clock advances.
type onClock struct{ *clock.Manual }

func (c onClock) Post(f func()) { c.AfterFunc(0, f) }

// TestKafkaComesBack: the other standby is given back to Kafka after this one has decided to vote.
func TestKafkaComesBack(t *testing.T) {
	now := onClock{clock.NewManual(time.Unix(0, 0))}
	answers := map[int32]error{2: peer.ErrUnreachable, 3: peer.ErrUnsupported}
	var events []string
	NewWatcher(Config{
		Self: quorum.Member{ID: 1}, Cluster: "c", Timeout: time.Second, Clock: now, Executor: now, Logger: slog.New(slog.DiscardHandler),
		State: func() State {
			return State{Voters: []quorum.Member{{ID: 1, Port: 1}, {ID: 2, Port: 2}, {ID: 3, Port: 3}}, Complete: true}
		},
		Node: func(m quorum.Member) peer.Node { return peer.Node{ID: m.ID} },
		Peers: fakePeers(func(to int32, _ kmsg.Request) (kmsg.Response, error) {
			result, _ := json.Marshal(Report{Node: to, Cluster: "c", Phase: Standby, Voters: []int32{1, 2, 3}, CanVote: true, Consents: true})
			return &protocol.DescribeTakeoverResponse{Result: result}, answers[to]
		}),
		Act:         func(Action, State) { events = append(events, "act") },
		KafkaIsBack: func() { events = append(events, "back") },
	}).Start()
	for _, step := range []struct {
		node2 error
		want  []string
	}{
		{peer.ErrUnsupported, nil},
		{nil, []string{"act"}},
		{peer.ErrUnreachable, []string{"act"}},
		{peer.ErrUnsupported, []string{"act", "back"}},
	} {
		answers[2] = step.node2
		if now.Advance(time.Minute); !slices.Equal(events, step.want) {
			t.Fatalf("node 2 answers %v: %v, want %v", step.node2, events, step.want)
		}
	}
}

// TestLastAnswerCounts: the first answer makes a majority, but the second shows that the takeover is done.
func TestLastAnswerCounts(t *testing.T) {
	now := onClock{clock.NewManual(time.Unix(0, 0))}
	var actions []Action
	NewWatcher(Config{
		Self: quorum.Member{ID: 1}, Cluster: "c", Timeout: time.Second, Clock: now, Executor: now, Logger: slog.New(slog.DiscardHandler),
		State: func() State {
			return State{Voters: []quorum.Member{{ID: 1, Port: 1}, {ID: 2, Port: 2}, {ID: 3, Port: 3}}, Complete: true, SnapshotEpoch: 2}
		},
		Node: func(m quorum.Member) peer.Node { return peer.Node{ID: m.ID} },
		Peers: fakePeers(func(to int32, _ kmsg.Request) (kmsg.Response, error) {
			report := Report{Node: to, Cluster: "c", Phase: Electing, Voters: []int32{1, 2, 3}, CanVote: true, Consents: true}
			if to == 3 {
				report.Phase, report.Epoch = Done, 2
			}
			result, err := json.Marshal(report)
			return &protocol.DescribeTakeoverResponse{Result: result}, err
		}),
		Act: func(a Action, _ State) { actions = append(actions, a) },
	}).Start()
	if now.Advance(time.Minute); !slices.Equal(actions, []Action{Rejoin}) {
		t.Errorf("actions %v, want only Rejoin", actions)
	}
}

// TestAnnouncer: only the active controller announces itself, and a voter that keeps raising its epoch causes few elections.
func TestAnnouncer(t *testing.T) {
	now, status := clock.NewManual(time.Unix(0, 0)), quorum.Status{Leader: 2, Epoch: 5}
	var announced, bids []int32
	a := NewAnnouncer(AnnouncerConfig{
		NodeID: 1, Cluster: func() string { return "c" }, Clock: now, Logger: slog.New(slog.DiscardHandler),
		Status: func() quorum.Status { return status }, Outbid: func(epoch int32) { bids = append(bids, epoch) },
		Peers: fakePeers(func(_ int32, req kmsg.Request) (kmsg.Response, error) {
			announced = append(announced, req.(*kmsg.BeginQuorumEpochRequest).Topics[0].Partitions[0].LeaderEpoch)
			fenced := kmsg.BeginQuorumEpochResponseTopicPartition{ErrorCode: int16(protocol.FencedLeaderEpoch), LeaderID: -1, LeaderEpoch: 40}
			return &kmsg.BeginQuorumEpochResponse{Topics: []kmsg.BeginQuorumEpochResponseTopic{
				{Partitions: []kmsg.BeginQuorumEpochResponseTopicPartition{fenced}},
			}}, nil
		}),
	})
	for i := range 4 {
		a.RunsKafka(peer.Node{ID: 3})
		now.Advance(time.Second)
		status = quorum.Status{Leader: 1, Active: true, Epoch: int32(6 + i)}
	}
	if !slices.Equal(announced, []int32{6, 7, 8}) || !slices.Equal(bids, []int32{40}) {
		t.Errorf("announced epochs %v, outbid %v", announced, bids)
	}
}
