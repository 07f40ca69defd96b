package recovery

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

var topicID = metadata.UUID{1}

// survey returns the survey of node 1. Nodes 1 to 3 are voters, nodes 1 to 5 are brokers, and only node 1 has answered.
func survey(t *testing.T, state metadata.Partition) Survey {
	t.Helper()
	records := []metadata.Record{
		&metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1},
		&metadata.TopicRecord{Name: "t", ID: topicID}, &metadata.PartitionRecord{TopicID: topicID, Partition: state},
	}
	for id := range int32(5) {
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id + 1}})
	}
	d := metadata.NewDelta(metadata.NewImage("c"))
	if err := d.ApplyAll(records); err != nil {
		t.Fatal(err)
	}
	return Survey{Self: *voter(1, Position{3, 100}), Image: d.Image(), Voters: []int32{1, 2, 3}}
}

func voter(id int32, at Position) *Report {
	return &Report{Node: id, Position: at, Controller: true, CanVote: at.End > 0, Leader: -1}
}

func TestRefusals(t *testing.T) {
	with := func(r *Report, change func(*Report)) Answer {
		change(r)
		return Answer{Node: r.Node, Report: r}
	}
	plain := func(*Report) {}
	for name, tc := range map[string]struct {
		answer Answer
		want   string
	}{
		"unreachable voter":    {Answer{Node: 2, Err: errors.New("refused")}, ""},
		"voter with new disk":  {with(voter(2, Position{}), func(r *Report) { r.Generation = protocol.NoGeneration }), ""},
		"older non-voter":      {with(voter(4, Position{2, 200}), plain), ""},
		"newer non-voter":      {with(voter(4, Position{4, 90}), plain), "node 4 has newer metadata"},
		"longer log":           {with(voter(2, Position{3, 101}), func(r *Report) { r.CanVote = false }), "node 2 has newer metadata"},
		"majority":             {with(voter(2, Position{3, 50}), plain), "the quorum is not lost"},
		"broker with a leader": {with(&Report{Node: 5, Leader: 3}, plain), "the quorum is alive"},
		"recovered elsewhere":  {with(voter(2, Position{3, 50}), func(r *Report) { r.Generation.Number = 1 }), "recovered already"},
		"voter that denies":    {Answer{Node: 2, Err: errors.New("denied"), Running: true}, "cannot be examined (denied)"},
	} {
		s := survey(t, metadata.Partition{Replicas: []int32{1}, Leader: 1, ISR: []int32{1}})
		s.Answers = []Answer{tc.answer}
		p, err := NewPlan(s)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(p.Refusals, "\n"); (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
		if tc.want == "" && !slices.Equal(p.Lost, []int32{2, 3}) {
			t.Errorf("%s: lost voters %v", name, p.Lost)
		}
	}
}

func TestPartitions(t *testing.T) {
	type ids = []int32
	type logs = map[int32]Replica
	for name, tc := range map[string]struct {
		replicas, isr, elr ids
		logs               logs // by node; broker 5 never answers
		outcome            Outcome
		wantISR            ids
	}{
		"in the ISR":            {ids{2, 1, 3}, ids{1, 2, 3}, nil, logs{1: {End: 9}}, InSync, ids{1}},
		"in the ELR":            {ids{2, 1, 3}, ids{2}, ids{1}, logs{1: {End: 9}}, InSync, ids{1}},
		"out of sync":           {ids{2, 1, 3}, ids{2, 3}, nil, logs{1: {End: 9}}, OutOfSync, ids{1}},
		"longer log":            {ids{1, 4, 2}, ids{1, 2, 4}, nil, logs{1: {End: 9}, 4: {End: 10}}, InSync, ids{4}},
		"ISR is outdated":       {ids{1, 4, 2}, ids{1, 2}, nil, logs{1: {Epoch: 5, End: 20}, 4: {Epoch: 8, End: 10}}, InSync, ids{4}},
		"running leader":        {ids{1, 4, 2}, ids{1, 4}, nil, logs{1: {End: 10}, 4: {End: 9, Leads: true}}, InSync, ids{4}},
		"emptied by retention":  {ids{1, 4, 2}, ids{2, 4}, nil, logs{1: {Epoch: 2, End: 10}, 4: {Epoch: -1, End: 50}}, InSync, ids{4}},
		"in-sync broker silent": {ids{1, 2, 5}, ids{2, 5}, nil, logs{1: {End: 9}}, Waiting, ids{5}},
		"lagging broker silent": {ids{2, 5}, ids{2}, nil, nil, Waiting, ids{2}},
		"log missing":           {ids{1, 2}, ids{1, 2}, nil, nil, NoReplica, ids{1, 2}},
	} {
		s := survey(t, metadata.Partition{Replicas: tc.replicas, Leader: tc.isr[0], ISR: tc.isr, ELR: tc.elr, LeaderEpoch: 5})
		four := &Report{Node: 4, Leader: -1, Replicas: []Replica{{Topic: "new", TopicID: metadata.UUID{2}}}}
		s.Answers = []Answer{{Node: 4, Report: four}}
		newest := int32(5)
		for _, r := range []*Report{&s.Self, four} {
			if l, ok := tc.logs[r.Node]; ok {
				l.TopicID, newest = topicID, max(newest, l.Epoch)
				r.Replicas = append(r.Replicas, l)
			}
		}
		p, err := NewPlan(s)
		if err != nil {
			t.Fatal(err)
		}
		outcome := InSync
		if len(p.AtRisk) > 0 {
			outcome = p.AtRisk[0].Outcome
		}
		image, err := p.Image(metadata.UUID{9})
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		got := topic.Partitions[0]
		if outcome != tc.outcome || !slices.Equal(got.ISR, tc.wantISR) || len(got.ELR) > 0 || got.Leader != metadata.NoLeader ||
			got.LeaderEpoch != newest+epochGap {
			t.Errorf("%s: %s, %+v", name, outcome, got)
		}
		if !slices.Equal(p.Strays, []Stray{{"new", 0, 4}}) {
			t.Errorf("%s: strays %v", name, p.Strays)
		}
		if slices.ContainsFunc(image.Brokers(), (*metadata.Broker).Active) {
			t.Errorf("%s: a broker is not fenced", name)
		}
	}
}

// A replica under repair reports its old files, which must not win against an intact log of the same length.
func TestIntactReplicaWinsATie(t *testing.T) {
	s := survey(t, metadata.Partition{Replicas: []int32{1, 4, 2}, Leader: 2, ISR: []int32{2, 4}})
	d := metadata.NewDelta(s.Image)
	damaged := metadata.ReplicaID{PartitionID: metadata.PartitionID{TopicID: topicID}, Broker: 1}
	if err := d.ApplyAll([]metadata.Record{metadata.DamageRecord(damaged, &metadata.DamageNote{Repairing: true})}); err != nil {
		t.Fatal(err)
	}
	logs := []Replica{{TopicID: topicID, End: 9}}
	s.Image, s.Self.Replicas, s.Answers = d.Image(), logs, []Answer{{Node: 4, Report: &Report{Node: 4, Leader: -1, Replicas: logs}}}
	p, err := NewPlan(s)
	if err != nil {
		t.Fatal(err)
	}
	topic, _ := s.Image.Topic("t")
	if _, best := p.assess(topic, 0); best != 4 {
		t.Errorf("broker %d leads", best)
	}
}

// TestUnconfirmedMetadata: if no other node answers, this node may have been down for long, and its place in the ISR
// proves nothing. It must not make the in-sync replica on a surviving broker truncate.
func TestUnconfirmedMetadata(t *testing.T) {
	for name, tc := range map[string]struct {
		answers []Answer
		isr     []int32
		want    int32
	}{
		"no answer":              {nil, []int32{1, 2, 5}, 5},
		"empty replacement":      {[]Answer{{Node: 2, Report: voter(2, Position{})}}, []int32{1, 2, 5}, 5},
		"confirmed by a broker":  {[]Answer{{Node: 4, Report: &Report{Node: 4, Position: Position{3, 100}, Leader: -1}}}, []int32{1, 2, 5}, 1},
		"silent one out of sync": {nil, []int32{1, 2}, 1},
	} {
		s := survey(t, metadata.Partition{Replicas: []int32{1, 2, 5}, Leader: 1, ISR: tc.isr})
		s.Self.Replicas, s.Answers = []Replica{{TopicID: topicID, End: 9}}, tc.answers
		p, err := NewPlan(s)
		if err != nil {
			t.Fatal(err)
		}
		image, err := p.Image(metadata.UUID{9})
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		got, waits := topic.Partitions[0], len(p.AtRisk) == 1 && p.AtRisk[0].Outcome == Waiting
		if !slices.Equal(got.ISR, []int32{tc.want}) || waits != (tc.want == 5) || waits && !slices.Equal(got.LastKnownELR, []int32{1}) {
			t.Errorf("%s: %+v, %+v", name, p.AtRisk, got)
		}
	}
}

func TestEpochsDoNotOverflow(t *testing.T) {
	p, err := NewPlan(survey(t, metadata.Partition{Replicas: []int32{1}, Leader: 1, ISR: []int32{1}, LeaderEpoch: math.MaxInt32 - 5}))
	if err == nil {
		_, err = p.Image(metadata.UUID{9})
	}
	if !errors.Is(err, errEpochs) {
		t.Error(err)
	}
}
