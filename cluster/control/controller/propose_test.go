package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// stepped is a controller that runs on the test's goroutine. Its proposals stay pending until the test
// calls decide.
type stepped struct {
	*Controller
	vast     // the executor
	batches  []recordbatch.Batch
	outcomes []func(error)
	resigned int
}

func newStepped(t *testing.T, cfg Config, records ...metadata.Record) *stepped {
	t.Helper()
	d := metadata.NewDelta(metadata.NewImage("c"))
	first := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion}}
	if err := d.ApplyAll(append(first, records...)); err != nil {
		t.Fatal(err)
	}
	s := &stepped{}
	cfg.Executor, cfg.Resign = &s.vast, func(int32) { s.resigned++ }
	if cfg.Clock == clock.System { // a timer must not call Post from another goroutine
		cfg.Clock = clock.NewManual(time.Now())
	}
	cfg.Await = func(_ int64, done func(error)) { done(nil) }
	cfg.Propose = func(b recordbatch.Batch, done func(error)) {
		s.batches, s.outcomes = append(s.batches, b), append(s.outcomes, done)
	}
	var err error
	if s.Controller, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	s.Lead(1, d.Image())
	return s
}

// decide completes all pending proposals with err.
func (s *stepped) decide(err error) {
	for len(s.outcomes) > 0 {
		done := s.outcomes[0]
		s.outcomes = s.outcomes[1:]
		done(err)
	}
}

// wideCluster returns the ids and metadata records of a cluster with the topic "wide", whose replicas
// are all on the first brokers.
func wideCluster(brokers, partitions, replicas int) (ids []int32, records []metadata.Record) {
	for id := range int32(brokers) {
		ids = append(ids, id)
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id}})
	}
	records = append(records, &metadata.TopicRecord{Name: "wide", ID: metadata.UUID{9}})
	for i := range int32(partitions) {
		p := metadata.Partition{Replicas: ids[:replicas], ISR: ids[:replicas]}
		records = append(records, &metadata.PartitionRecord{TopicID: metadata.UUID{9}, Index: i, Partition: p})
	}
	return ids, records
}

func many[T any](n int, one func(name string) T) (out []T) {
	for i := range n {
		out = append(out, one(fmt.Sprint("n", i)))
	}
	return out
}

func largeTopics(n int) []CreatableTopic {
	value := strings.Repeat("v", 30_000)
	return many(n, func(name string) CreatableTopic {
		return CreatableTopic{Name: name, NumPartitions: 1, ReplicationFactor: 1, Configs: []TopicSetting{{"k", &value}}}
	})
}

func readACL(name string) acl.Binding {
	return acl.Binding{Resource: acl.Topic, Name: name, Pattern: acl.Literal, Principal: "User:a", Host: "*", Operation: acl.Read, Permission: acl.Allow}
}

// TestTooManyBytes checks that every request whose records exceed a batch is refused and changes nothing.
func TestTooManyBytes(t *testing.T) {
	const n, limit = 300, time.Minute
	long := strings.Repeat("v", 30_000)
	ids, records := wideCluster(150, 9000, 50)
	cfg := testConfig()
	cfg.Tokens.Secret = "secret"
	s := newStepped(t, cfg, records...)
	c := s.Controller
	var got *protocol.Error
	first := func(errs []*protocol.Error) { got = errs[0] }
	for name, request := range map[string]func(){
		"topics":        func() { c.CreateTopics(limit, largeTopics(n), false, nil, func(r []TopicResult) { got = r[0].Err }) },
		"validate only": func() { c.CreateTopics(limit, largeTopics(n), true, nil, func(r []TopicResult) { got = r[0].Err }) },
		"settings": func() {
			c.AlterConfigs(limit, many(n, func(name string) ConfigAlteration {
				group := metadata.ConfigResource{Type: metadata.ResourceGroup, Name: name}
				return ConfigAlteration{Resource: group, Changes: []ConfigChange{{Name: "k", Value: long}}}
			}), false, first)
		},
		"ACLs": func() {
			c.CreateACLs(limit, many(n, func(name string) acl.Binding { return readACL(name + long) }), first)
		},
		"quotas": func() {
			c.AlterClientQuotas(limit, many(n, func(name string) QuotaAlteration {
				return QuotaAlteration{
					Parts:   []metadata.QuotaPart{{Type: metadata.QuotaUser, Name: new(name + long)}},
					Changes: []QuotaChange{{Key: "producer_byte_rate", Value: 1}},
				}
			}), false, first)
		},
		"credentials": func() {
			c.AlterCredentials(limit, many(n, func(name string) CredentialChange {
				return CredentialChange{User: name, Mechanism: 1, Iterations: 4096, Salt: []byte(long), SaltedPassword: []byte{1}}
			}), first)
		},
		"token": func() {
			token := NewToken{Renewers: slices.Repeat([]string{long}, n/3)} // fits into a batch, but not into a record
			c.CreateToken(limit, token, func(_ metadata.DelegationToken, err *protocol.Error) { got = err })
		},
		"partitions": func() {
			c.CreatePartitions(limit, []NewPartitions{{Name: "wide", Count: 18_000}}, false, nil, func(r []PartitionsResult) { got = r[0].Err })
		},
		"reassignments": func() {
			move := Reassignment{Topic: "wide"}
			for i := range int32(9000) {
				move.Partitions = append(move.Partitions, PartitionReassignment{Index: i, Replicas: ids[50:]})
			}
			c.AlterReassignments(limit, []Reassignment{move}, func(o Outcomes) { got = o.Err })
		},
	} {
		before := c.draft
		got = nil
		request()
		if got == nil || got.Code != protocol.PolicyViolation || c.draft != before || len(s.batches) > 0 || s.resigned > 0 {
			t.Fatalf("%s: answer %v, %d batches proposed, resigned %d times", name, got, len(s.batches), s.resigned)
		}
	}
}

// TestChangeAfterLargeRequest sends a request that is too large, and immediately deletes one of its topics.
func TestChangeAfterLargeRequest(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	created := make(chan []TopicResult, 1)
	c.Controller.CreateTopics(time.Minute, largeTopics(300), false, nil, func(r []TopicResult) { created <- r })
	if r := c.DeleteTopics(t.Context(), []TopicRef{{Name: new("n7")}}, nil); r[0].Err == nil || r[0].Err.Code != protocol.UnknownTopicOrPartition {
		t.Errorf("delete: %v", r[0].Err)
	}
	if r := <-created; r[0].Err == nil || r[0].Err.Code != protocol.PolicyViolation {
		t.Errorf("create: %v", r[0].Err)
	}
	if r := c.CreateTopics(t.Context(), largeTopics(275), false, nil); r[0].Err != nil {
		t.Errorf("a request just below the limit: %v", r[0].Err)
	}
	if epoch := c.Status().Epoch; epoch != 1 {
		t.Errorf("%d elections", epoch-1)
	}
	c.Stop()
	if got, want := loadImage(t, log).TopicCount(), 275; got != want {
		t.Errorf("%d topics after a replay, want %d", got, want)
	}
}

// TestRecordsThatWouldNotReplay checks that a planner's mistake reaches neither the draft nor the log.
func TestRecordsThatWouldNotReplay(t *testing.T) {
	s := newStepped(t, testConfig(), &metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: metadata.KServerLevel})
	before := s.draft
	for name, r := range map[string]metadata.Record{
		"does not apply":                    &metadata.RemoveTopicRecord{ID: metadata.UUID{1}},
		"applies only before it is encoded": &metadata.ClientQuotaRecord{Entity: metadata.QuotaEntity{User: metadata.QuotaName{Name: "unset"}}},
	} {
		var got error
		s.execute(time.Minute, func(*metadata.MetadataImage) []metadata.Record { return []metadata.Record{r} }, func(err error) { got = err })
		if got != errUnknown || s.draft != before || len(s.batches) > 0 || s.resigned > 0 {
			t.Errorf("%s: answer %v, %d batches proposed, resigned %d times", name, got, len(s.batches), s.resigned)
		}
	}
}

// TestAnswerRestsOnLostChange checks that "already exists" is not reported as success when the object
// exists only in a draft that was lost.
func TestAnswerRestsOnLostChange(t *testing.T) {
	s := newStepped(t, testConfig())
	var answers []*protocol.Error
	for range 2 {
		s.CreateACLs(time.Minute, []acl.Binding{readACL("t")}, func(errs []*protocol.Error) { answers = append(answers, errs...) })
	}
	s.decide(errors.New("lost"))
	if !slices.Equal(answers, []*protocol.Error{errNotController, errNotController}) || s.resigned != 1 {
		t.Errorf("answers %v, resigned %d times", answers, s.resigned)
	}
}

// TestMinISRWithManyEligible changes min.insync.replicas while more partitions have eligible leader replicas than a
// batch has records.
func TestMinISRWithManyEligible(t *testing.T) {
	_, records := wideCluster(2, metadata.MaxRecordsPerBatch+1, 2)
	for _, r := range records {
		if p, ok := r.(*metadata.PartitionRecord); ok {
			p.ISR, p.ELR = []int32{0}, []int32{1}
		}
	}
	s := newStepped(t, testConfig(), records...)
	got := []*protocol.Error{errTimedOut}
	s.AlterConfigs(time.Minute, []ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "wide"},
		Changes:  []ConfigChange{{Name: "min.insync.replicas", Value: "1"}},
	}}, false, func(errs []*protocol.Error) { got = errs })
	s.decide(nil)
	topic, _ := s.draft.Topic("wide")
	if got[0] != nil || len(topic.Configs) != 1 || slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return len(p.ELR) > 0 }) {
		t.Errorf("answer %v, settings %v", got[0], topic.Configs)
	}
}
