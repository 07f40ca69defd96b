package controller

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/health"
	"kserver/protocol"
	"kserver/security/acl"
)

func atLevel(level int16) func(*Config) { return func(c *Config) { c.InitialMetadataVersion = level } }

func setMetadataVersion(level int16, kind UpgradeType) FeatureUpdate {
	return FeatureUpdate{metadata.MetadataVersionFeature, level, kind}
}

// update fails the test unless the updates are refused with a message that contains refusal, or, if that is "", take effect.
func (f *fleet) update(refusal string, updates ...FeatureUpdate) {
	f.t.Helper()
	before := fmt.Sprint(f.Image().Features())
	err := f.UpdateFeatures(f.t.Context(), updates, false)
	changed := fmt.Sprint(f.Image().Features()) != before
	if changed != (refusal == "") || !changed && !strings.Contains(fmt.Sprint(err), refusal) {
		f.t.Errorf("%+v: %v, want %q; the levels are %v", updates, err, refusal, f.Image().Features())
	}
}

func TestChangeMetadataVersion(t *testing.T) {
	f := newFleetWith(t, atLevel(21))
	elr := FeatureUpdate{metadata.EligibleReplicasFeature, 1, Upgrade}
	f.update("only supports versions 21-33", setMetadataVersion(20, UnsafeDowngrade))
	f.update("depends on metadata.version level 23", elr)
	f.update("depends on metadata.version level 23", setMetadataVersion(22, Upgrade), elr)
	f.update("", elr, setMetadataVersion(29, Upgrade))
	f.update("", setMetadataVersion(23, SafeDowngrade))
	f.update("downgrade from 23 to 22. Refusing", setMetadataVersion(22, SafeDowngrade))
	f.update("", setMetadataVersion(31, Upgrade))
	f.update("", setMetadataVersion(30, SafeDowngrade))
	f.update("", setMetadataVersion(33, Upgrade))
	f.update("Unsafe metadata downgrade is not supported", setMetadataVersion(32, UnsafeDowngrade))
}

// A broker of Kafka 3.9 can register at its level, and then keeps the level from being raised.
func TestKafka39Broker(t *testing.T) {
	f := newFleetWith(t, atLevel(21))
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs = 5, [16]byte{5}, [][16]byte{{5}}
	req.Features = []kmsg.BrokerRegistrationRequestFeature{
		{Name: metadata.MetadataVersionFeature, MinSupportedVersion: 1, MaxSupportedVersion: 21},
		{Name: "kraft.version", MaxSupportedVersion: 1},
	}
	if r := serve[*kmsg.BrokerRegistrationResponse](f.node, req); r.ErrorCode != 0 {
		t.Fatal(protocol.ErrorCode(r.ErrorCode))
	}
	f.update("Broker 5 only supports versions 1-21", setMetadataVersion(22, Upgrade))
	f.update("Broker 5 does not support this feature", FeatureUpdate{metadata.GroupFeature, 1, Upgrade})
}

func TestDedicatedControllersMustSupportALevel(t *testing.T) {
	var third []metadata.FeatureRange
	f := newFleetWith(t, func(c *Config) {
		c.InitialMetadataVersion = 30
		c.Members = func() []health.Controller {
			return []health.Controller{{ID: 1, Voter: true}, {ID: 2, Voter: true}, {ID: 7, Voter: true}, {ID: 8, Voter: true}, {ID: 9}}
		}
		c.AskFeatures = func(m health.Controller, done func([]metadata.FeatureRange, error)) {
			switch {
			case m.ID == 7:
				done(metadata.SupportedFeatures(), nil)
			case m.ID == 8 && third != nil:
				done(third, nil)
			default:
				done(nil, errors.New("down"))
			}
		}
	})
	f.update("Controller 8 may not support this level", setMetadataVersion(33, Upgrade))
	f.update("", FeatureUpdate{metadata.TransactionFeature, 1, SafeDowngrade})
	third = []metadata.FeatureRange{{Name: metadata.MetadataVersionFeature, Min: 30, Max: 30}}
	f.update("Controller 8 only supports versions 30-30", setMetadataVersion(33, Upgrade))
	third = metadata.SupportedFeatures()
	f.update("", setMetadataVersion(33, Upgrade))
}

func TestOwnLevelIsRaisedWhenNoNodeRunsKafka(t *testing.T) {
	now, cfg := clock.NewManual(time.Unix(1_000_000, 0)), testConfig()
	cfg.Clock = now
	register := func(kind string) metadata.Record {
		return &metadata.RegisterBrokerRecord{Broker: *brokerRunning(2, kind)}
	}
	s := newStepped(t, cfg, register("kafka"))
	expect := func(when string, level int16) {
		t.Helper()
		now.Advance(levelCheckInterval)
		s.decide(nil)
		if got := s.draft.KServerVersion(); got != level {
			t.Errorf("%s: level %d, want %d", when, got, level)
		}
	}
	expect("with a Kafka broker", 0)
	s.besideKafkaVoter(true)
	s.write("replace the broker", register("plain"))
	expect("with a Kafka voter", 0)
	s.besideKafkaVoter(false)
	expect("without Kafka", metadata.KServerLevel)
}

func TestStoredOwnLevelIsRaisedAndStays(t *testing.T) {
	for level := int16(1); level < metadata.KServerLevel; level++ {
		s := newStepped(t, testConfig(), &metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: level},
			&metadata.RegisterBrokerRecord{Broker: *brokerRunning(2, "kafka")})
		if got := s.draft.KServerVersion(); got != metadata.KServerLevel {
			t.Errorf("level %d becomes %d", level, got)
		}
	}
	newFleet(t).update("cannot be lowered", FeatureUpdate{metadata.KServerFeature, 0, UnsafeDowngrade})
}

// At the level of Kafka 3.9, the controller writes nothing that this release cannot read, and keeps the level.
func TestRecordsFollowTheLevel(t *testing.T) {
	f := newFleetWith(t, atLevel(21))
	f.topic("t", 2, 3)
	f.gone(3)
	f.gone(2)
	f.untracked = true
	f.join(2, 2)
	f.expect("t", "2 2 [2]")
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version, req.BrokerID, req.BrokerEpoch, req.CordonedLogDirs = 2, 4, f.epochs[4], [][16]byte{{4}}
	if r := serve[*kmsg.BrokerHeartbeatResponse](f.node, req); r.ErrorCode != 0 {
		t.Errorf("a heartbeat with cordoned directories: %v", protocol.ErrorCode(r.ErrorCode))
	}
	refused := make(chan error)
	f.submit(&operation{
		plan: func(*elect.Plan) []metadata.Record { return []metadata.Record{&metadata.ClearELRRecord{}} },
		done: func(err error) { refused <- err },
	})
	if <-refused == nil {
		t.Error("a record of level 23 was written")
	}
}

func TestLevelOfAnExistingLogIsKept(t *testing.T) {
	log, cfg := &quorumtest.Log{}, testConfig()
	cfg.InitialMetadataVersion = 25
	open(t, log, cfg).Stop()
	if features := open(t, log, testConfig()).Image().Features(); features[metadata.MetadataVersionFeature] != 25 || len(features) != 4 {
		t.Errorf("features %v", features)
	}
}

func TestSubnetACLs(t *testing.T) {
	f := newFleetWith(t, atLevel(31))
	create := func(host string, want protocol.ErrorCode) {
		t.Helper()
		r := acl.Binding{
			Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "User:*", Host: host,
			Operation: acl.Read, Permission: acl.Deny,
		}
		if err := f.CreateACLs(t.Context(), []acl.Binding{r})[0]; (err == nil) != (want == protocol.None) || err != nil && err.Code != want {
			t.Errorf("%s: %v, want %v", host, err, want)
		}
	}
	create("10.0.0.0/8", protocol.UnsupportedVersion)
	f.update("", setMetadataVersion(32, Upgrade))
	create("10.0.0.0/8", protocol.None)
	create("2001:db8::/32", protocol.None)
	create("", protocol.InvalidRequest)
	create("10.0.0.0/33", protocol.InvalidRequest)
	create("::ffff:10.0.0.0/104", protocol.InvalidRequest)
	create("example.com/8", protocol.InvalidRequest)
}
