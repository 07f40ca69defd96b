package group_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/internal/testkit/fuzzing"
	"kserver/protocol"
	"kserver/protocol/flexible"
	"kserver/protocol/recordbatch"
)

// scripted runs a test whose steps need Go as well as directives.
func scripted(t *testing.T, test func(s *script)) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		test(s)
	})
}

// expect runs a directive, whose output must contain want.
func (s *script) expect(directive, want string) {
	s.t.Helper()
	cmd, cmdArgs, err := datadriven.ParseLine(directive)
	if err != nil {
		s.t.Fatal(err)
	}
	if got := s.run(s.t, &datadriven.TestData{Cmd: cmd, CmdArgs: cmdArgs}); !strings.Contains(got, want) {
		s.t.Errorf("%.100s:\n%.500s\nwant %q in it", directive, got, want)
	}
}

// store appends a record as if another broker had written it, and loads the partition again.
func (s *script) store(key, value []byte) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(1, key, value)
	batch, err := b.Build()
	if err != nil {
		s.t.Fatal(err)
	}
	s.coordinator.Unload(0, -1)
	s.storage.AppendRaw(0, batch)
	s.load()
}

// joinAsClassic sends JoinGroup for a member of the consumer group g.
func (s *script) joinAsClassic(member string) (code protocol.ErrorCode) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.ProtocolType = 9, "g", member, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 30_000, 30_000
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	code = protocol.RequestTimedOut
	s.coordinator.JoinGroup(group.Client{ID: "c"}, req, func(r *kmsg.JoinGroupResponse) { code = protocol.ErrorCode(r.ErrorCode) })
	synctest.Wait()
	return code
}

var tooLong = strings.Repeat("x", 40_000)

func TestLongStringsAreRefused(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("consume a instance="+tooLong, "INVALID_REQUEST")
		var code protocol.ErrorCode
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: tooLong}
		s.coordinator.AlterShareGroupOffsets(req, func(r *kmsg.AlterShareGroupOffsetsResponse) {
			code = protocol.ErrorCode(r.ErrorCode)
		})
		if code != protocol.InvalidRequest || s.storage.Appended() != 0 {
			t.Errorf("a long share group id gets %v, and %d batches are stored", code, s.storage.Appended())
		}
	})
}

// The record of a consumer group member can hold an instance id that the record of a classic group cannot.
func TestStoredLongInstanceIDPreventsDowngrade(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("consume a", "NONE")
		key := flexible.AppendClassicString(flexible.AppendClassicString([]byte{0, 5}, "g"), "a")
		value := flexible.AppendNullableString(flexible.AppendString([]byte{0, 0}, tooLong), nil) // instance id, rack
		value = flexible.AppendStrings(flexible.AppendString(flexible.AppendString(value, "c"), "/host"), []string{"t"})
		value = flexible.AppendInt32(flexible.AppendString(value, ""), 60_000) // pattern, rebalance timeout
		s.store(key, flexible.NoTags(flexible.AppendNullableString(value, nil)))
		if code := s.joinAsClassic("a"); code != protocol.None {
			t.Errorf("JoinGroup: %v", code)
		}
		s.expect("consume b", "NONE")
		s.expect("consume b epoch=-1", "NONE")
		s.expect("restart", "")
		s.expect("describe-consumers d groups=(g)", "NONE")
		if n := s.coordinator.Metrics().SkippedRecords.Load(); n != 0 {
			t.Errorf("%d records do not decode", n)
		}
	})
}

// Earlier versions could write a classic group whose instance id overflows its length.
func TestDamagedGroupRecordIsSkipped(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("commit a group=g topics=(t-0:5)", "NONE")
		s.expect("commit a group=other topics=(t-0:7)", "NONE")
		value := (&kmsg.GroupMetadataValue{
			Version: 3, ProtocolType: "consumer", Members: []kmsg.GroupMetadataValueMember{{MemberID: "a", InstanceID: new("id")}},
		}).AppendTo(nil)
		overflowed := append(binary.BigEndian.AppendUint16(nil, uint16(len(tooLong))), tooLong...) // kmsg refuses to encode it
		s.store((&kmsg.GroupMetadataKey{Version: 2, Group: "g"}).AppendTo(nil), bytes.Replace(value, []byte("\x00\x02id"), overflowed, 1))
		s.store((&kmsg.OffsetCommitKey{Version: 1, Group: "other", Topic: "t"}).AppendTo(nil), []byte{0, 4, 1})
		s.store([]byte{0}, nil)
		s.expect("dump", "group g Empty")
		s.expect("dump", "offset t-0 = 5")
		s.expect("dump", "offset t-0 = 7")
		before := s.storage.Appended()
		s.expect("advance 11m", "")
		if s.storage.Appended() != before+1 {
			t.Error("the damaged group is not stored again")
		}
		s.expect("consume a", "NONE")
	})
}

// Tombstones repeat the group id, so those of one group may need several batches.
func TestTombstonesOfLongGroupID(t *testing.T) {
	scripted(t, func(s *script) {
		id := tooLong[:30_000]
		s.storage.MaxBytes = 50_000
		s.expect("commit a group="+id+" topics=(t-0:5)", "NONE")
		s.expect("commit a group="+id+" topics=(t-1:5)", "NONE")
		s.expect("delete-groups a groups=("+id+")", "NONE")
	})
}

// Each record of a commit repeats the group id. A commit that cannot fit one batch is refused before they are encoded.
func TestLargeCommitIsRefusedEarly(t *testing.T) {
	scripted(t, func(s *script) {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.Generation = 8, tooLong[:30_000], -1
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 2000)}}
		var code protocol.ErrorCode
		fuzzing.Bounded(t, 16<<20, func() {
			s.coordinator.OffsetCommit(req, func(r *kmsg.OffsetCommitResponse) {
				code = protocol.ErrorCode(r.Topics[0].Partitions[0].ErrorCode)
			})
		})
		if code != protocol.UnknownServerError {
			t.Errorf("the commit gets %v", code)
		}
	})
}

// Neither a long group id nor the partitions of a group are copied for each entry of a request.
func TestRepeatedEntriesAllocateLittle(t *testing.T) {
	const entries, limit = 10_000, 16 << 20
	id := tooLong[:30_000]
	scripted(t, func(s *script) {
		s.expect("commit a group="+id+" topics=(t-0:5)", "NONE")
		req := kmsg.NewPtrOffsetDeleteRequest()
		req.Group = id
		req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, entries)}}
		var resp *kmsg.OffsetDeleteResponse
		fuzzing.Bounded(t, limit, func() { s.coordinator.OffsetDelete(req, func(r *kmsg.OffsetDeleteResponse) { resp = r }) })
		if resp == nil || resp.ErrorCode != 0 {
			t.Errorf("OffsetDelete gets %+v", resp)
		}
	})
	scripted(t, func(s *script) {
		s.cfg.AddToTxn = func(_ group.TxnPartition, done func(protocol.ErrorCode)) { done(protocol.None) }
		s.expect("config", "")
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.Group, req.Generation = id, -1
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, entries)}}
		var code protocol.ErrorCode
		fuzzing.Bounded(t, limit, func() {
			s.coordinator.TxnOffsetCommit(req, func(r *kmsg.TxnOffsetCommitResponse) {
				code = protocol.ErrorCode(r.Topics[0].Partitions[0].ErrorCode)
			})
		})
		if code != protocol.UnknownServerError {
			t.Errorf("TxnOffsetCommit gets %v", code)
		}
	})
	scripted(t, func(s *script) {
		s.cfg.ShareStates = &shareStates{epoch: make(map[assign.Partition]int32)}
		s.expect("config", "")
		s.topics.create("wide", 500)
		m := &shareMember{topics: []string{"wide"}}
		m.heartbeat(s, "a")
		m.epoch = -1
		m.heartbeat(s, "a")
		req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
		req.GroupID, req.Topics = "g", slices.Repeat([]kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "wide"}}, entries)
		var resp *kmsg.DeleteShareGroupOffsetsResponse
		allocated := fuzzing.Allocated(func() { // Bounded would try again, with nothing left to delete
			s.coordinator.DeleteShareGroupOffsets(req, func(r *kmsg.DeleteShareGroupOffsetsResponse) { resp = r })
		})
		if code := resp.Topics[entries-1].ErrorCode; code != 0 || allocated > limit {
			t.Errorf("DeleteShareGroupOffsets gets code %d and allocates %d bytes", code, allocated)
		}
	})
}
