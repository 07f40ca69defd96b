//go:build e2e

package cluster

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kserver/cluster/api/handlers"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// After a disk has failed, the status counts the offline partitions for every client that may describe the
// cluster, and names them only for clients that may describe their topic.
func TestStatusNamesOnlyVisibleTopics(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.NewMem())
	b := serveOn(t, fault, "/one,/two", "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users", "User:ANONYMOUS")
	defer b.Close() // it returns the error of the failed directory
	createTopic(t, client(t, b), "t", 4, nil)
	_, inTwo := split(t, b)
	produceCode(t, b, inTwo)
	for _, glob := range []string{"/two/*/*", "/two/*", "/two"} {
		fault.AddRule(vfs.Rule{Glob: glob, Err: syscall.EIO})
	}
	if code, _ := produceCode(t, b, inTwo); code != protocol.KafkaStorageError {
		t.Fatal(code)
	}
	j := &judge{Broker: b, t: t}
	ask := func(from handlers.Audience) (s operations.Status, code protocol.ErrorCode) {
		resp := j.asks(&protocol.DescribeStatusRequest{}, &handlers.Client{
			From: from, Listener: "PLAINTEXT", Principal: protocol.Principal{Type: "User", Name: "ann"},
			Addr: netip.MustParseAddrPort("127.0.0.1:5"),
		}).(*protocol.DescribeStatusResponse)
		if err := json.Unmarshal(resp.Result, &s); err != nil && resp.ErrorCode == 0 {
			t.Fatal(err)
		}
		return s, protocol.ErrorCode(resp.ErrorCode)
	}
	j.allow(describe)
	waitFor(t, "offline partitions", func() bool {
		s, _ := ask(handlers.Clients)
		return s.Health.Offline.Total == 2 && s.Nodes[0].OfflineLogDirs == 1
	})
	for _, test := range []struct {
		from        handlers.Audience
		permissions []string
		code        protocol.ErrorCode
		named       int
	}{
		{handlers.Clients, []string{describe}, open, 0},
		{handlers.Controllers, []string{describe}, open, 0},
		{handlers.Clients, []string{describe, action}, open, 0},
		{handlers.Clients, []string{describe, describeTopic}, open, 2},
		{handlers.Clients, []string{action, describeTopic}, noCluster, 0},
		{handlers.Controllers, []string{action}, open, 2}, // a broker
	} {
		j.allow(test.permissions...)
		if s, code := ask(test.from); code != test.code || len(s.Health.Offline.Items) != test.named {
			t.Errorf("%+v: %v, %+v", test, code, s.Health)
		}
	}
}

// Invalid arguments are refused with the reason. Changes are audited, unless they are only validated.
func TestPrivateRequests(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	b := startBroker(t, "epoll", t.TempDir(), "audit.log", audit)
	j := &judge{Broker: b, t: t}
	for arguments, want := range map[string]string{
		``:                                    "names no node",
		`{"state":"draining"}`:                "names no node",
		`{"node":1,"state":"draining","x":1}`: `unknown field "x"`,
		`{"node":1,"state":"draining"}]`:      "data after the JSON object",
		`{"node":`:                            "Invalid arguments",
		strings.Repeat("[", 5000):             "the limit is 4096",
	} {
		resp := j.overTheWire(&protocol.AlterNodeStateRequest{Arguments: []byte(arguments)}).(*protocol.AlterNodeStateResponse)
		if protocol.ErrorCode(resp.ErrorCode) != protocol.InvalidRequest || !strings.Contains(*resp.ErrorMessage, want) {
			t.Errorf("%.40s: %+v", arguments, resp)
		}
	}
	resp := j.overTheWire(&protocol.DescribeStatusRequest{Arguments: []byte(`{"x":1}`)}).(*protocol.DescribeStatusResponse)
	if protocol.ErrorCode(resp.ErrorCode) != protocol.InvalidRequest || len(resp.Result) > 0 {
		t.Errorf("%+v", resp)
	}

	j.overTheWire(&protocol.AlterNodeStateRequest{Arguments: []byte(`{"node":7,"state":"maintenance"}`)})
	j.overTheWire(&protocol.AlterNodeStateRequest{Arguments: []byte(`{"node":8,"state":"maintenance","validate_only":true}`)})
	stopBroker(t, b)
	events, err := os.ReadFile(audit)
	if text := string(events); err != nil || !strings.Contains(text, `"7 maintenance"`) || strings.Contains(text, "8 maintenance") {
		t.Errorf("the audit log: %s, %v", text, err)
	}
}
