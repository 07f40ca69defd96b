package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestNotesAreStable pins the names and bytes of the notes, which other releases read and write too.
func TestNotesAreStable(t *testing.T) {
	m, id := NewImage(""), PartitionID{UUID{1}, 2}
	topic := &Topic{ID: id.TopicID, Configs: map[string]string{"retention.ms": "9"}}
	var got strings.Builder
	for _, r := range slices.Concat([]Record{
		FormedRecord(time.UnixMilli(3)), ProducerIDsRestored(5)[1], ReservedSchemaIDRecord(6), RehearsalRecord(),
		DefaultBackupRecord(topic.ID), RemoteOnlyRecord(topic.ID),
		StoreIDRecord("s"), StoreGenerationRecord(7), m.UploadRecord(), Recovery{Number: 1, Lost: []int32{2}}.Record(),
		NodeStateRecord(1, NodeInMaintenance), NodeStateRecord(2, NodeDraining), HeldBackRecord(3, true),
		DamageRecord(ReplicaID{id, 3}, &DamageNote{}), DamageRecord(ReplicaID{id, 4}, &DamageNote{Repairing: true, Epoch: 5}),
		UncleanElectionRecord(id, 8), RetentionHeldRecord(topic, time.UnixMilli(3)), RestoredRecords(topic.ID, []int64{1, 2})[0],
		RestoredRecords(topic.ID, make([]int64, 1001))[1], FromAppendRecord(topic.ID, time.UnixMilli(3)),
	}, m.BeginTimeline(topic.ID), m.SetMoveNote(id, MoveNote{Rate: 1, Dirs: map[int32]UUID{2: topic.ID}, Rebuilt: []int32{2}})) {
		c := r.(*ConfigRecord)
		fmt.Fprintf(&got, "\n%d %s %s=%s;", c.Resource.Type, c.Resource.Name, c.Name, *c.Value)
	}
	want := strings.ReplaceAll(`
127 cluster formed=3;
127 cluster first.producer.id=5;
127 cluster reserved.schema.id=6;
127 cluster rehearsal=true;
127 ID default.backup=true;
127 ID remote.only=true;
127 store id=s;
127 store generation=7;
127 store upload=0;
127 quorum recovery={"number":1,"id":"AAAAAAAAAAAAAAAAAAAAAA","node":0,"offset":0,"epoch":0,"lost":[2]};
127 nodes 1=maintenance;
127 nodes 2=draining;
127 held.back 3=true;
127 damage ID/2/3=damaged;
127 damage ID/2/4=repairing 5;
127 ID unclean.2=8;
127 ID retention.held=3 9;
127 ID restored.ends=1,2;
127 ID restored.ends.1=0;
127 ID retention.from.append=604800003;
127 store timeline.0=ID ;
127 moves ID/2={"rate":1,"dirs":{"2":"ID"},"rebuilt":[2]};`, "ID", "AQAAAAAAAAAAAAAAAAAAAA")
	if got.String() != want {
		t.Errorf("the notes are:%s\nwant:%s", &got, want)
	}
}

func TestLinkNotesAreStable(t *testing.T) {
	id := UUID{1}
	l := Link{Name: "prod", ID: id, Revision: 2, SourceCluster: "c", State: "active"}
	l.Settings.Topics = []string{"t"}
	var got strings.Builder
	for _, r := range []Record{
		l.Record(), Mirror{id, "c", id, "sealing", true, 3, 4, 5, 6}.Record(id), CutRecords(id, []Cut{{1, 2, 3, 4, 0, 0}})[0],
		CutRecords(id, []Cut{{Start: 5}})[1], CutRecords(id, []Cut{{Exposed: -1}})[1],
		MirrorSettings{[]string{"a"}, true, map[string]string{"b": "c"}}.Record(id),
		MirrorCurrentRecord(id, 7), MirrorFailureRecord(PartitionID{id, 2}, "why"), NewImage("").PromotedBy(&l).Set("t", ""),
		MirrorEndsRecords(id, []int64{8, 9})[0],
		NewImage("").MergeMirrorHistories(&Topic{ID: id, Partitions: make([]*Partition, 2)}, map[int32]MirrorHistory{1: {1, 2, 3, 4, 5, 6}})[0],
	} {
		c := r.(*ConfigRecord)
		fmt.Fprintf(&got, "\n%s %s=%s;", c.Resource.Name, c.Name, *c.Value)
	}
	want := strings.ReplaceAll(`
links prod={"name":"prod","id":"ID","revision":2,"source_cluster":"c","state":"active","settings":{"topics":["t"]}};
ID mirror={"link":"ID","source_cluster":"c","source_id":"ID","state":"sealing","failover":true,"start_ms":3,"first_epoch":4,`+
		`"since_ms":5,"stopped_ms":6};
ID mirror.cuts=1,2,3,4;
ID mirror.starts=5;
ID mirror.exposed=-1;
ID mirror.settings={"inherited":["a"],"unset_retention":true,"raised":{"b":"c"}};
ID mirror.current=7;
ID mirror.failure.2=why;
link.ID t=;
ID mirror.current.ends=8,9;
ID mirror.histories=0,0,0,0,0,0,1,2,3,4,5,6;`, "ID", id.String())
	if got.String() != want {
		t.Errorf("the notes are:%s\nwant:%s", &got, want)
	}
}
