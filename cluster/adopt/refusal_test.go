package adopt

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// replace changes a file's contents.
func replace(t *testing.T, fsys vfs.FS, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := vfs.ReadFile(fsys, path, 64<<20)
	if err == nil {
		err = vfs.WriteFile(fsys, path, change(b))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// appendKafka appends records to Kafka's metadata, as its controller would.
func appendKafka(t *testing.T, fsys vfs.FS, records ...metadata.Record) {
	t.Helper()
	appendTo(t, fsys, metadataDir, records...)
}

// appendTo appends records to the metadata log in dir, as a new segment.
func appendTo(t *testing.T, fsys vfs.FS, dir string, records ...metadata.Record) {
	t.Helper()
	l := readLog(t, fsys, dir)
	b, err := metadata.EncodeBatches(records, l.end, l.epoch, 1)
	if err == nil {
		err = vfs.WriteFile(fsys, filepath.Join(goldenDir, dir, offsetName(l.end)+segmentSuffix), b)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// appendKafkaBatch appends a raw batch to Kafka's metadata log.
func appendKafkaBatch(t *testing.T, fsys vfs.FS, cfg recordbatch.BuilderConfig, key, value []byte) {
	t.Helper()
	l := readLog(t, fsys, metadataDir)
	cfg.BaseOffset, cfg.PartitionLeaderEpoch = l.end, l.epoch
	build := recordbatch.NewBuilder(cfg)
	build.Append(1, key, value)
	b, err := build.Build()
	if err == nil {
		err = vfs.WriteFile(fsys, filepath.Join(goldenDir, metadataDir, offsetName(l.end)+segmentSuffix), b)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// leaderChange returns the control record of a leader elected by the given number of voters.
func leaderChange(voters int) (key, value []byte) {
	value = []byte{0, 0, 0, 0, 0, 1}
	for range 2 {
		value = append(value, byte(voters+1))
		for i := range voters {
			value = append(binary.BigEndian.AppendUint32(value, uint32(i)), 0)
		}
	}
	return []byte{0, 0, 0, metadata.ControlLeaderChange}, append(value, 0)
}

// Every obstacle to adoption causes a refusal with a reason, in a dry run and in a real run, and
// nothing changes.
func TestAdoptionRefuses(t *testing.T) {
	in := func(name ...string) string { return filepath.Join(append([]string{goldenDir}, name...)...) }
	id := metadata.UUID{1, 2, 3}
	for name, test := range map[string]struct {
		break_ func(t *testing.T, fsys *vfs.Mem)
		want   string
	}{
		"unclean stop": {func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.Remove(in(engine.CleanShutdownFile))) },
			"was not stopped cleanly"},
		"no directory": {func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.RemoveAll(in(metadataDir))) }, "no directory contains KRaft metadata"},
		"only formatted": {func(t *testing.T, fsys *vfs.Mem) {
			must(t, fsys.RemoveAll(in(metadataDir)))
			must(t, fsys.MkdirAll(in(metadataDir)))
			must(t, vfs.WriteFile(fsys, in(metadataDir, "00000000000000000000-0000000000.checkpoint"), nil))
			if err := CheckStart(fsys, []string{goldenDir}, false); !strings.Contains(fmt.Sprint(err), formattedAdvice) {
				t.Errorf("a start: %v", err)
			}
		}, formattedAdvice},
		"ZooKeeper era": {func(t *testing.T, fsys *vfs.Mem) {
			replace(t, fsys, in("meta.properties"), func([]byte) []byte { return []byte("version=0\nbroker.id=1\ncluster.id=x\n") })
		}, "only version 1 (KRaft)"},
		"torn metadata": {func(t *testing.T, fsys *vfs.Mem) {
			replace(t, fsys, in(metadataDir, lastSegment(t, fsys)), func(b []byte) []byte { return b[:len(b)-7] })
		}, "metadata is corrupt"},
		"flipped bit": {func(t *testing.T, fsys *vfs.Mem) {
			replace(t, fsys, in(metadataDir, lastSegment(t, fsys)), func(b []byte) []byte { b[len(b)/2] ^= 4; return b })
		}, "metadata is corrupt"},
		"move under way": {func(t *testing.T, fsys *vfs.Mem) {
			must(t, fsys.MkdirAll(in("txns-0.0123456789abcdef0123456789abcdef-future")))
		}, "move between log directories"},
		"strange name":      {func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.MkdirAll(in("some-backup"))) }, "not a partition directory"},
		"unknown partition": {func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.MkdirAll(in("lost-0"))) }, "no topic in the metadata"},
		"missing partition": {func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.RemoveAll(in("txns-0"))) }, "in none of the directories"},
		"other topic id": {func(t *testing.T, fsys *vfs.Mem) {
			must(t, vfs.WriteFile(fsys, in("txns-0", "partition.metadata"), []byte("version: 0\ntopic_id: "+id.String()+"\n")))
		}, "has topic id"},
		"second broker": {func(t *testing.T, fsys *vfs.Mem) {
			appendKafka(t, fsys, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Incarnation: id}})
		}, "broker 2 is also registered"},
		"replicas elsewhere": {func(t *testing.T, fsys *vfs.Mem) {
			appendKafka(t, fsys, &metadata.TopicRecord{Name: "r", ID: id}, &metadata.PartitionRecord{TopicID: id, Partition: metadata.Partition{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}}})
			must(t, fsys.MkdirAll(in("r-0")))
		}, "replicas on brokers [1 2]"},
		"other log directory": {func(t *testing.T, fsys *vfs.Mem) {
			appendKafka(t, fsys, &metadata.TopicRecord{Name: "r", ID: id}, &metadata.PartitionRecord{TopicID: id, Partition: metadata.Partition{
				Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: []metadata.UUID{id},
			}})
		}, "not among the given directories"},
		"several voters": {func(t *testing.T, fsys *vfs.Mem) {
			key, value := leaderChange(3)
			appendKafkaBatch(t, fsys, recordbatch.BuilderConfig{Control: true}, key, value)
		}, "the quorum has 3 voters"},
		"several voters of a dynamic quorum": {func(t *testing.T, fsys *vfs.Mem) {
			// A VotersRecord. Each voter has an id, a directory, no endpoint, and kraft.version 0 to 1.
			voter := func(id byte) []byte { return []byte{3: id, 20: 1, 24: 1, 26: 0} }
			value := slices.Concat([]byte{0, 0, 3}, voter(1), voter(2), []byte{0})
			appendKafkaBatch(t, fsys, recordbatch.BuilderConfig{Control: true}, []byte{0, 0, 0, 6}, value)
		}, "the quorum has 2 voters"},
		"newer metadata.version": {func(t *testing.T, fsys *vfs.Mem) {
			appendKafka(t, fsys, &metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion + 1})
		}, "install a newer kserver"},
		"older metadata.version": {func(t *testing.T, fsys *vfs.Mem) {
			appendKafka(t, fsys, &metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: 16})
		}, "kafka-features.sh upgrade"},
		"tiered storage": {func(t *testing.T, fsys *vfs.Mem) {
			yes := "true"
			appendKafka(t, fsys, &metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "txns"}, Name: "remote.storage.enable", Value: &yes})
		}, "tiered storage"},
		"old record format": {func(t *testing.T, fsys *vfs.Mem) {
			replace(t, fsys, in("deleted-0", firstSegment(t, fsys, "deleted-0")), func(b []byte) []byte { b[16] = 1; return b })
		}, "format v1"},
		"adopted already": {func(t *testing.T, fsys *vfs.Mem) { carry(t, Adopt, fsys) }, "is already adopted"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := goldenFS(t)
			test.break_(t, fsys)
			before := contents(t, fsys, goldenDir)
			refused(t, PlanAdoption, fsys, test.want)
			refused(t, Adopt, fsys, test.want)
			if after := contents(t, fsys, goldenDir); len(without(after)) != len(without(before)) {
				t.Error("a refused adoption changed files")
			}
		})
	}
}

// Adoption reports settings that cannot be parsed, and their consequence for the records.
func TestAdoptionNamesUnreadableSettings(t *testing.T) {
	fsys := goldenFS(t)
	policy := "compact,archive"
	appendKafka(t, fsys,
		&metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "txns"}, Name: "cleanup.policy", Value: &policy},
		&metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Name: "log.cleanup.policy", Value: &policy})
	var warned []string
	for _, f := range carry(t, PlanAdoption, fsys).Findings {
		if f.Severity == Warning && strings.Contains(f.Text, "no records are deleted until") {
			warned = append(warned, f.Subject)
		}
	}
	if !slices.Equal(warned, []string{"broker", "txns"}) {
		t.Errorf("warned of %v", warned)
	}
}

// If a topic was compacted because of the broker's default, the directory does not record that policy.
func TestAdoptionWarnsOfTopicsCompactedByDefault(t *testing.T) {
	fsys := goldenFS(t)
	must(t, vfs.WriteFile(fsys, filepath.Join(goldenDir, "cleaner-offset-checkpoint"), []byte("0\n2\ncompacted 0 9\ntxns 0 9\n")))
	var warned []string
	for _, f := range carry(t, PlanAdoption, fsys).Findings {
		if strings.HasPrefix(f.Text, "was compacted") {
			warned = append(warned, f.Subject)
		}
	}
	if !slices.Equal(warned, []string{"txns"}) {
		t.Errorf("warned of %v", warned)
	}
}

// openTransaction gives the first producer of txns-0 an open transaction.
func openTransaction(t *testing.T, fsys *vfs.Mem) {
	entries, err := fsys.List(filepath.Join(goldenDir, "txns-0"))
	must(t, err)
	newest := ""
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".snapshot") {
			newest = e.Name
		}
	}
	replace(t, fsys, filepath.Join(goldenDir, "txns-0", newest), func(b []byte) []byte {
		const firstOffsetAt = 10 + 38 // after version, checksum and count; the last field of an entry
		binary.BigEndian.PutUint64(b[firstOffsetAt:], 1)
		binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], crc32.MakeTable(crc32.Castagnoli)))
		return b
	})
}

// Kafka and kserver each complete the transactions that the other left open.
func TestCarriesOpenTransactions(t *testing.T) {
	fsys := goldenFS(t)
	openTransaction(t, fsys)
	carry(t, Adopt, fsys)
	carry(t, GiveBack, fsys)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func refused(t *testing.T, what func(Options) (*Plan, error), fsys vfs.FS, want string) {
	t.Helper()
	p, err := what(goldenOptions(fsys))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range p.Findings {
		if f.Severity == Refusal && strings.Contains(f.Subject+" "+f.Text, want) && !p.Done {
			return
		}
	}
	t.Errorf("no refusal says %q: %+v", want, p.Findings)
}

func lastSegment(t *testing.T, fsys vfs.FS) (name string) {
	t.Helper()
	entries, err := fsys.List(filepath.Join(goldenDir, metadataDir))
	must(t, err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, segmentSuffix) {
			name = e.Name
		}
	}
	return name
}

func firstSegment(t *testing.T, fsys vfs.FS, partition string) string {
	t.Helper()
	entries, err := fsys.List(filepath.Join(goldenDir, partition))
	must(t, err)
	for _, e := range entries {
		if info, err := fsys.Stat(filepath.Join(goldenDir, partition, e.Name)); err == nil && info.Size > 0 && strings.HasSuffix(e.Name, segmentSuffix) {
			return e.Name
		}
	}
	t.Fatal("no segment")
	return ""
}

// A directory in use is refused with a specific error. A dry run reports it as a finding.
func TestAdoptionRefusesDirectoriesInUse(t *testing.T) {
	fsys := goldenFS(t)
	held, err := fsys.Lock(filepath.Join(goldenDir, engine.LockFile))
	must(t, err)
	refused(t, PlanAdoption, fsys, "is in use by a broker")
	if _, err := Adopt(goldenOptions(fsys)); !errors.Is(err, vfs.ErrLocked) {
		t.Error(err)
	}
	must(t, held.Close())
	carry(t, Adopt, fsys)
}

// ACLs are adopted, and given back with later changes.
func TestACLsGoAlong(t *testing.T) {
	rule := func(id byte, name string) *metadata.AccessControlEntryRecord {
		return &metadata.AccessControlEntryRecord{ID: metadata.UUID{id}, Rule: acl.Binding{
			Resource: acl.Topic, Name: name, Pattern: acl.Literal, Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Allow,
		}}
	}
	names := func(image *metadata.MetadataImage) (out []string) {
		for _, r := range image.ACLs().All() {
			out = append(out, r.Name)
		}
		return out
	}
	fsys := goldenFS(t)
	appendKafka(t, fsys, rule(1, "kept"), rule(2, "removed"))
	carry(t, Adopt, fsys)
	if got := names(readLog(t, fsys, metadataDir).draft.Image()); !slices.Equal(got, []string{"kept", "removed"}) {
		t.Fatalf("adopted %q", got)
	}
	appendKafka(t, fsys, &metadata.RemoveAccessControlEntryRecord{ID: metadata.UUID{2}}, rule(3, "new"))
	carry(t, GiveBack, fsys)
	if got := names(readLog(t, fsys, metadataDir).draft.Image()); !slices.Equal(got, []string{"kept", "new"}) {
		t.Fatalf("given back %q", got)
	}
	carry(t, Adopt, fsys)
	appendKafka(t, fsys, &metadata.RemoveAccessControlEntryRecord{ID: metadata.UUID{1}}, &metadata.RemoveAccessControlEntryRecord{ID: metadata.UUID{3}})
	carry(t, GiveBack, fsys)
	if got := names(readLog(t, fsys, metadataDir).draft.Image()); len(got) > 0 {
		t.Fatalf("given back after all were deleted: %q", got)
	}
}

func TestSealedSecretIsNotGivenBack(t *testing.T) {
	const key = "listener.name.ssl.ssl.key.password"
	sealed, err := configs.Seal("secret", &[32]byte{9}, rand.Reader)
	must(t, err)
	fsys := goldenFS(t)
	node := carry(t, Adopt, fsys).NodeID
	appendKafka(t, fsys, &metadata.ConfigRecord{Resource: metadata.BrokerResource(fmt.Sprint(node)), Name: key, Value: &sealed})
	p, err := GiveBack(goldenOptions(fsys))
	must(t, err)
	if !p.Refused() || !strings.Contains(fmt.Sprint(p.Findings), key) {
		t.Errorf("findings: %+v", p.Findings)
	}
}

// Giving back requires a clean shutdown and an empty journal.
func TestGivingBackRefuses(t *testing.T) {
	for name, test := range map[string]struct {
		break_ func(t *testing.T, fsys *vfs.Mem)
		want   string
	}{
		"unclean stop": {func(t *testing.T, fsys *vfs.Mem) {
			must(t, fsys.Remove(filepath.Join(goldenDir, engine.CleanShutdownFile)))
		}, "was not stopped cleanly"},
		"journal left": {func(t *testing.T, fsys *vfs.Mem) {
			must(t, fsys.MkdirAll(filepath.Join(goldenDir, journal.DirName)))
		}, "records that are not in the segments"},
		"transaction index damaged": {func(t *testing.T, fsys *vfs.Mem) {
			entries, err := fsys.List(goldenDir)
			must(t, err)
			for _, e := range entries {
				if e.Dir && strings.HasSuffix(e.Name, "-0") && !strings.HasPrefix(e.Name, "_") {
					must(t, vfs.WriteFile(fsys, filepath.Join(goldenDir, e.Name, "00000000000000000000.txnindex"), []byte{0}))
				}
			}
		}, "rebuilds the index"},
		"Kafka's log damaged": {func(t *testing.T, fsys *vfs.Mem) {
			l, err := fsys.List(filepath.Join(goldenDir, keptDir))
			must(t, err)
			for _, e := range l {
				if strings.HasSuffix(e.Name, segmentSuffix) {
					replace(t, fsys, filepath.Join(goldenDir, keptDir, e.Name), func(b []byte) []byte { return append(b, 0) })
				}
			}
		}, "metadata is corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := goldenFS(t)
			carry(t, Adopt, fsys)
			test.break_(t, fsys)
			refused(t, PlanReturn, fsys, test.want)
			refused(t, GiveBack, fsys, test.want)
		})
	}
	refused(t, GiveBack, goldenFS(t), "already belongs to Kafka")
}
