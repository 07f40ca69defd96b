package elect

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/protocol"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScripts runs the scripts in testdata on one partition and four brokers; script.run lists the commands. Each prints the
// partition afterwards, and what it waits for. The flag -rewrite updates the expected output.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &script{t: t, image: metadata.NewImage(""), now: time.Unix(1_000_000, 0)}
		s.known = evidence.NewTracker(evidence.Config{
			Now: func() time.Time { return s.now }, SessionTimeout: time.Hour, Unconfirmed: func() time.Duration { return 0 },
			Logger: slog.New(slog.DiscardHandler),
		}, s.image)
		s.apply(&metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1})
		for id := range int32(4) {
			s.register(id+1, true)
		}
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			s.TestData, s.output = d, ""
			s.run()
			s.carryOut((*Plan).ReconcileAll)
			return s.output + s.describe()
		})
	})
}

// script stands in for the controller: it applies what a plan returns, and passes on what the plan wants to ask.
type script struct {
	*datadriven.TestData
	t      *testing.T
	image  *metadata.MetadataImage
	known  *evidence.Tracker
	now    time.Time
	minISR int
	output string
}

var scripted = metadata.PartitionID{TopicID: metadata.UUID{1}}

func (s *script) run() {
	topic, p := s.image.Partition(scripted)
	switch s.Cmd {
	case "partition":
		replicas := s.brokers("replicas")
		s.ScanArgs(s.t, "min-isr", &s.minISR)
		s.apply(&metadata.TopicRecord{Name: "t", ID: scripted.TopicID}, &metadata.PartitionRecord{
			TopicID: scripted.TopicID, Partition: metadata.Partition{Leader: replicas[0], Replicas: replicas, ISR: replicas},
		})
	case "fence":
		s.apply(&metadata.BrokerRegistrationChangeRecord{ID: s.broker().ID, Epoch: s.broker().Epoch, Fenced: new(true)})
		s.known.Fenced(s.broker().ID)
	case "restart":
		s.register(s.broker().ID, s.HasArg("clean"))
	case "report":
		s.report(s.broker())
	case "wait":
		var seconds int
		s.ScanArgs(s.t, "seconds", &seconds)
		s.now = s.now.Add(time.Duration(seconds) * time.Second)
	case "elect":
		s.request(func(pl *Plan) (metadata.Record, *protocol.Error) {
			if s.HasArg("unclean") {
				return pl.Unclean(topic, 0)
			}
			return pl.Preferred(topic, 0)
		})
	case "propose":
		s.request(func(pl *Plan) (metadata.Record, *protocol.Error) {
			isr := s.brokers("isr")
			record, _, err := pl.AlterISR(topic, 0, isr, slices.Repeat([]int64{-1}, len(isr)), p.RecoveryState)
			return record, err
		})
	case "reassign":
		s.request(func(pl *Plan) (metadata.Record, *protocol.Error) {
			return pl.BeginReassignment(topic, 0, s.brokers("to")), nil
		})
	default:
		s.Fatalf(s.t, "unknown command %s", s.Cmd)
	}
}

func (s *script) brokers(key string) (ids []int32) {
	var list []int
	s.ScanArgs(s.t, key, &list)
	for _, id := range list {
		ids = append(ids, int32(id))
	}
	return ids
}

func (s *script) broker() *metadata.Broker {
	b, _ := s.image.Broker(s.brokers("broker")[0])
	return b
}

// register starts a broker, after a clean shutdown or a crash.
func (s *script) register(id int32, clean bool) {
	features := metadata.BrokerFeatures()
	b := metadata.Broker{ID: id, Epoch: s.image.Version + 1, Features: features}
	s.apply(&metadata.RegisterBrokerRecord{Broker: b})
	s.known.Registered(id)
	if !clean {
		s.carryOut(func(pl *Plan) []metadata.Record { return pl.Restarted(id, Unproven, nil) })
	}
}

// report is a heartbeat that answers the controller: with the end of the log, or with a complete drain.
func (s *script) report(b *metadata.Broker) {
	var report metadata.BrokerReport
	if _, p := s.image.Partition(scripted); s.HasArg("end") {
		report.LogEnds = []metadata.LogEnd{{PartitionID: scripted, LeaderEpoch: p.LeaderEpoch}}
		s.ScanArgs(s.t, "end", &report.LogEnds[0].Offset)
	}
	if s.HasArg("drained") {
		for _, h := range s.known.GrantLease(s.image, b, &report).Handovers {
			report.Drained = append(report.Drained, h.ID)
		}
	}
	s.known.Heartbeat(s.image, b, &kmsg.BrokerHeartbeatRequest{CurrentMetadataOffset: s.image.Version}, &report, true)
}

func (s *script) request(intent func(*Plan) (metadata.Record, *protocol.Error)) {
	s.carryOut(func(pl *Plan) []metadata.Record {
		switch record, err := intent(pl); {
		case pl.Undecided:
			s.output += fmt.Sprintf("undecided: %d drains, %d questions\n", len(pl.Drains), len(pl.Questions))
		case err != nil:
			s.output += fmt.Sprintf("refused: %v\n", err.Code)
		case record != nil:
			return []metadata.Record{record}
		}
		return nil
	})
}

func (s *script) plan() *Plan {
	return NewPlan(s.image, &s.known.View, Settings{
		MinISR:  func(*metadata.MetadataImage, *metadata.Topic) int { return s.minISR },
		Unclean: func(*metadata.MetadataImage, *metadata.Topic) bool { return false },
	}, s.now)
}

func (s *script) carryOut(intent func(*Plan) []metadata.Record) {
	pl := s.plan()
	s.apply(intent(pl)...)
	for _, d := range pl.Drains {
		s.known.Drain(d)
	}
	for _, q := range pl.Questions {
		s.known.Ask(s.image, q)
	}
}

func (s *script) apply(records ...metadata.Record) {
	d := metadata.NewDelta(s.image)
	if err := d.ApplyAll(records); err != nil {
		s.t.Fatal(err)
	}
	s.image = d.Image()
}

func (s *script) describe() string {
	topic, p := s.image.Partition(scripted)
	text := fmt.Sprintf("leader %d, replicas %v, ISR %v, ELR %v, last known ELR %v", p.Leader, p.Replicas, p.ISR, p.ELR, p.LastKnownELR)
	if p.Leader == metadata.NoLeader {
		wait := s.plan().Why(topic, 0)
		text += fmt.Sprintf("\nwaits for %v: %s", wait.Brokers, wait.Reason)
	}
	return text
}
