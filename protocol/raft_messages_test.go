package protocol

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRaftMessages(t *testing.T) {
	req := &RaftMessagesRequest{
		ClusterID: "c", From: 2, Ask: true, Forgot: true, Messages: [][]byte{{1, 2}, {}, {3}},
		Index: 9, Members: []RaftMember{{ID: 2, Directory: [16]byte{7}, Host: "h", Port: 5, Votes: true}},
	}
	want := []byte{2, 'c', 0, 0, 0, 2, 0, 1, 1, 4, 3, 1, 2, 1, 2, 3, 0, 0, 0, 0, 0, 0, 0, 9, 2}
	want = append(want, 0, 0, 0, 2, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 'h', 0, 0, 0, 5, 1, 0, 0)
	body := req.AppendTo(nil)
	if !bytes.Equal(body, want) {
		t.Errorf("request is % x, want % x", body, want)
	}
	got := &RaftMessagesRequest{}
	if err := Decode(got, body); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(req, got, cmpopts.IgnoreUnexported(kmsg.Tags{})); diff != "" {
		t.Error(diff)
	}

	resp := &RaftMessagesResponse{ErrorCode: 104, Messages: [][]byte{{7}}, MaxRequestBytes: 4000, ClusterACLs: []byte{8}}
	resp.Metadata = &MetadataState{Offset: -1, Epoch: 3, Current: true}
	again := req.ResponseKind()
	if err := again.ReadFrom(resp.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(resp, again, cmpopts.IgnoreUnexported(kmsg.Tags{})); diff != "" {
		t.Error(diff)
	}
	if again.ReadFrom([]byte{0}) == nil {
		t.Error("half an answer is accepted")
	}
	if name := APIName(KeyRaftMessages); name != "RaftMessages" {
		t.Error(name)
	}
}
