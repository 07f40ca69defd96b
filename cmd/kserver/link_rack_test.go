//go:build e2e

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/protocol/recordbatch"
)

// rackSite is an imitation whose leader sends the readers of the rack b to its follower.
type rackSite struct {
	*imitation
	// lags makes the follower claim that it has nothing, and trimmed that it has deleted two records.
	// damaged makes it leave out the record c.
	lags, trimmed, damaged, cutOff atomic.Bool
	fromLeader, fromFollower       atomic.Int64 // the bytes of records
	lastFetch                      atomic.Pointer[exchange]
}

func (s *rackSite) edit(x exchange) {
	const followerID = 77
	if resp, ok := x.resp.(*kmsg.MetadataResponse); ok {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: followerID, Host: "127.0.0.1", Port: int32(s.follower.Port)})
	}
	x.fetched(func(p *kmsg.FetchResponseTopicPartition) {
		switch s.lastFetch.Store(&x); {
		case x.follower && s.cutOff.Load():
			p.RecordBatches, p.HighWatermark = nil, 2
		case x.follower && s.lags.Load():
			p.RecordBatches, p.HighWatermark = nil, 0
		case x.follower && s.damaged.Load():
			hiding(func(b recordbatch.Batch) bool { return b.BaseOffset() == 2 })(p)
		case x.follower && s.trimmed.Load():
			p.LogStartOffset = 2
		case x.follower:
			s.fromFollower.Add(int64(len(p.RecordBatches)))
		case x.req.(*kmsg.FetchRequest).Rack == "b":
			p.RecordBatches, p.PreferredReadReplica = nil, followerID
		default:
			s.fromLeader.Add(int64(len(p.RecordBatches)))
		}
	})
}

func linkInRack(t *testing.T, settings string, texts ...string) (*rackSite, user) {
	s := &rackSite{}
	s.imitation = imitate(t, s.edit)
	s.real.run(exitOK, words("topic create orders -c cleanup.policy=compact,delete")...)
	s.real.run(exitOK, "produce", "orders", "-k", "k", "--file", s.real.file("a\nb\n"))
	file := s.real.file(fmt.Sprintf("bootstrap.servers=%s\nclient.rack=b\n%s", s.leader, settings))
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting(configs.LinkDirKey, filepath.Dir(file)))}}
	u.contains(exitOK, "link create prod --topics orders --skip-deleted orders --source-config "+filepath.Base(file), texts...)
	u.awaitMirrored(2)
	return s, u
}

func TestLinkObeysItsFile(t *testing.T) {
	t.Parallel()
	s, _ := linkInRack(t, "client.id=site-b\nfetch.min.bytes=10\nfetch.max.bytes=5000\nfetch.wait.max.ms=200\n"+
		"max.partition.fetch.bytes=many\ngroup.id=g\nhunter2\n",
		"no effect: group.id, line 9, max.partition.fetch.bytes (its value is not valid)")
	x := s.lastFetch.Load()
	if req := x.req.(*kmsg.FetchRequest); x.clientID != "site-b" || req.MinBytes != 10 || req.MaxBytes != 5000 || req.MaxWaitMillis != 200 {
		t.Errorf("%s sends %+v", x.clientID, req)
	}
	if s.fromLeader.Load() > 0 || s.fromFollower.Load() == 0 {
		t.Errorf("%d bytes came from the leader, and %d from the follower", s.fromLeader.Load(), s.fromFollower.Load())
	}
}

func TestLinkFollowsTheLeadersStart(t *testing.T) {
	t.Parallel()
	s, u := linkInRack(t, "")
	s.trimmed.Store(true)
	s.real.run(exitOK, words("produce orders -k j -v c")...)
	u.awaitMirrored(3)
	u.prints("a\nb\nc\n", words("consume orders -e")...)
	s.real.run(exitOK, words("topic delete-records orders --before 1")...)
	testkit.Slow.WaitFor(t, "the deletion", func() bool {
		_, records, _ := u.execute(words("consume orders -e")...)
		return records == "b\nc\n"
	})
	if s.fromLeader.Load() > 0 {
		t.Error("the link has returned to the leader")
	}
}

func TestLinkDoesNotBelieveAFollower(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*rackSite){
		"that lags":           func(s *rackSite) { s.lags.Store(true); s.disconnect() },
		"that is cut off":     func(s *rackSite) { s.cutOff.Store(true) },
		"that lacks a record": func(s *rackSite) { s.damaged.Store(true) },
		"whose end returns":   func(s *rackSite) { s.lags.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, u := linkInRack(t, "")
			fault(s)
			s.real.run(exitOK, words("produce orders -k j -v c")...)
			s.real.run(exitOK, words("produce orders -k i -v d")...)
			u.awaitMirrored(4)
			u.prints("a\nb\nc\nd\n", words("consume orders -e")...)
			if status, _ := u.run(exitOK, words("link status prod")...); strings.Contains(status, "unverified") {
				t.Error(status)
			}
		})
	}
}
