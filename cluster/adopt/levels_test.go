package adopt

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/security/acl"
)

func level(name string, n int16) metadata.Record {
	return &metadata.FeatureLevelRecord{Name: name, Level: n}
}

func TestAdoptionKeepsTheLevels(t *testing.T) {
	for kafka, want := range map[int16]int16{minMetadataVersion: metadata.MinMetadataVersion, 25: 25, 33: 33} {
		fsys := goldenFS(t)
		appendKafka(t, fsys, level(metadata.MetadataVersionFeature, kafka), level(metadata.ShareFeature, 2))
		carry(t, Adopt, fsys)
		got := readLog(t, fsys, metadataDir).draft.Image().Features()
		if got[metadata.MetadataVersionFeature] != want || got[metadata.ShareFeature] != 2 {
			t.Errorf("from metadata.version %d: %v", kafka, got)
		}
	}
}

func TestAdoptionAcceptsWhatKafkaLeaves(t *testing.T) {
	fsys := goldenFS(t)
	must(t, fsys.MkdirAll(filepath.Join(goldenDir, "remote-log-index-cache")))
	must(t, fsys.MkdirAll(filepath.Join(goldenDir, "lost+found")))
	must(t, vfs.WriteFile(fsys, filepath.Join(goldenDir, "bootstrap.checkpoint"), []byte{1}))
	carry(t, Adopt, fsys)
	carry(t, GiveBack, fsys)
}

// Kafka 3.9 gets only records that it can read, also after the levels were raised in kserver.
func TestGivingBackToALowerLevel(t *testing.T) {
	fsys := goldenFS(t)
	appendKafka(t, fsys, level(metadata.MetadataVersionFeature, 21), level(metadata.EligibleReplicasFeature, 0))
	carry(t, Adopt, fsys)
	topic, _ := readLog(t, fsys, metadataDir).draft.Image().Topic("txns")
	subnet := acl.Binding{
		Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "User:*", Host: "10.0.0.0/8",
		Operation: acl.Read, Permission: acl.Deny,
	}
	appendKafka(t, fsys, level(metadata.MetadataVersionFeature, 33), level(metadata.EligibleReplicasFeature, 1),
		&metadata.PartitionChangeRecord{
			TopicID: topic.ID, Leader: new(metadata.NoLeader), ISR: []int32{}, ELR: []int32{1}, LastKnownELR: []int32{1},
		},
		&metadata.AccessControlEntryRecord{ID: metadata.UUID{1}, Rule: subnet})
	refused(t, GiveBack, fsys, "an ACL is for the subnet 10.0.0.0/8")

	appendKafka(t, fsys, &metadata.RemoveAccessControlEntryRecord{ID: metadata.UUID{1}})
	p := carry(t, GiveBack, fsys)
	if !slices.ContainsFunc(p.Findings, func(f Finding) bool { return strings.Contains(f.Text, "(eligible.leader.replicas.version=0)") }) {
		t.Errorf("no warning among %+v", p.Findings)
	}
	for _, r := range p.records {
		if metadata.RequiredLevel(r) > 21 {
			t.Errorf("Kafka 3.9 cannot read %+v", r)
		}
	}
	image := readLog(t, fsys, metadataDir).draft.Image()
	if topic, _ = image.Topic("txns"); image.MetadataVersion() != 21 || !slices.Equal(topic.Partitions[0].ISR, []int32{1}) {
		t.Errorf("metadata.version %d, partition %+v", image.MetadataVersion(), topic.Partitions[0])
	}
}

// Kafka's controller would stop at kserver.version in a log that kserver created.
func TestGivingAwayOwnDirectory(t *testing.T) {
	own := func(records ...metadata.Record) *vfs.Mem {
		fsys := goldenFS(t)
		carry(t, Adopt, fsys)
		must(t, fsys.RemoveAll(filepath.Join(goldenDir, keptDir)))
		must(t, fsys.Remove(filepath.Join(goldenDir, metadataDir, quorumStateFile)))
		appendKafka(t, fsys, records...)
		return fsys
	}
	fsys := own(level(metadata.KServerFeature, 1), metadata.NodeStateRecord(7, metadata.NodeDraining))
	before := readLog(t, fsys, metadataDir)
	carry(t, GiveBack, fsys)
	after := readLog(t, fsys, metadataDir)
	if want := (metadata.SnapshotID{EndOffset: before.end, Epoch: before.epoch}).FileName(); after.snapshot != want || after.kserverFeature {
		t.Errorf("snapshot %q, want %q; kserver.version is read: %v", after.snapshot, want, after.kserverFeature)
	}
	if changes := metadata.Difference(before.draft.Image(), after.draft.Image()); len(changes) != 2 {
		t.Errorf("%d changes, want only the feature, and the note of the node", len(changes))
	}
	carry(t, Adopt, fsys)

	for name, fsys := range map[string]*vfs.Mem{
		"no kserver.version": own(metadata.NoOpRecord{}),
		"another broker":     own(level(metadata.KServerFeature, 1), &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}}),
	} {
		files := contents(t, fsys, goldenDir)
		if carry(t, GiveBack, fsys); !maps.Equal(without(files), without(contents(t, fsys, goldenDir))) {
			t.Errorf("%s: files have changed", name)
		}
	}
}

func TestTieredTopicsAreNotGivenToKafka(t *testing.T) {
	for _, createdByKafka := range []bool{true, false} {
		fsys := goldenFS(t)
		carry(t, Adopt, fsys)
		if !createdByKafka {
			must(t, fsys.RemoveAll(filepath.Join(goldenDir, keptDir)))
			must(t, fsys.Remove(filepath.Join(goldenDir, metadataDir, quorumStateFile)))
		}
		topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "txns"}
		appendKafka(t, fsys, &metadata.ConfigRecord{Resource: topic, Name: "remote.storage.enable", Value: new("true")})
		plan, err := PlanReturn(Options{FS: fsys, Dirs: []string{goldenDir}})
		must(t, err)
		if !plan.Refused() || !strings.Contains(fmt.Sprint(plan.Findings), "tiered storage") {
			t.Errorf("created by Kafka %v: %v", createdByKafka, plan.Findings)
		}
	}
}

func TestOwnTopicSettingsAreNamedOnReturn(t *testing.T) {
	fsys := goldenFS(t)
	carry(t, Adopt, fsys)
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "txns"}
	appendKafka(t, fsys, &metadata.ConfigRecord{Resource: topic, Name: "write.caching", Value: new("false")})
	plan, err := PlanReturn(Options{FS: fsys, Dirs: []string{goldenDir}})
	must(t, err)
	if !strings.Contains(fmt.Sprint(plan.Findings), "sets write.caching, which has no effect") {
		t.Error(plan.Findings)
	}
}
