package quorum

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func TestAddressee(t *testing.T) {
	whole, err := proto.Marshal(&pb.Message{Type: pb.MsgApp.Enum(), To: new(raftID(0)), From: new(raftID(7)), Context: make([]byte, 100)})
	if err != nil {
		t.Fatal(err)
	}
	if to, ok := Addressee([][]byte{whole}); !ok || to != 0 {
		t.Errorf("got %d, %t", to, ok)
	}
	for _, raft := range [][][]byte{nil, {nil}, {whole[:3]}, fragments(whole, 50)} {
		if to, ok := Addressee(raft); ok {
			t.Errorf("%x is for node %d", raft, to)
		}
	}
}
