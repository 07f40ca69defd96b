package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/protocol"
	"kserver/security/acl"
)

// TestRequestsOfNodes: which requests are exempt from quotas without an authorizer, for a user without ClusterAction, and
// for a user with it.
func TestRequestsOfNodes(t *testing.T) {
	b, _, _ := guardedBroker(t)
	authorizers := []*acl.Authorizer{nil, {}, {Open: true}}
	never, unlessDenied := [3]bool{}, [3]bool{true, false, true}
	for _, test := range []struct {
		key     kmsg.Key
		version int16
		client  *Client
		want    [3]bool
	}{
		{kmsg.Key(protocol.KeyRaftMessages), 0, &Client{From: Controllers}, unlessDenied},
		{kmsg.BrokerHeartbeat, 0, &Client{From: Controllers}, unlessDenied},
		{kmsg.Envelope, 0, &Client{From: Controllers}, unlessDenied},
		{kmsg.Fetch, 17, &Client{From: Controllers}, unlessDenied},
		{kmsg.CreateTopics, 7, &Client{From: Controllers, IsNode: true}, unlessDenied},
		{kmsg.CreateTopics, 7, &Client{From: Controllers}, never}, // also the request in an envelope
		{kmsg.WriteTxnMarkers, 1, &Client{From: Clients}, unlessDenied},
		{kmsg.AddPartitionsToTxn, 4, &Client{From: Clients}, unlessDenied},
		{kmsg.AddPartitionsToTxn, 3, &Client{From: Clients}, never},
		{kmsg.ListOffsets, 7, &Client{From: Clients, IsNode: true}, unlessDenied},
		{kmsg.ListOffsets, 7, &Client{From: Clients}, never},
		{kmsg.Produce, 9, &Client{From: Clients, IsNode: true}, [3]bool{false, false, true}},
		{kmsg.Fetch, 17, &Client{From: Clients, IsNode: true}, never},
		{kmsg.Metadata, 12, &Client{From: Clients, IsNode: true}, never},
		{kmsg.CreateTopics, 7, &Client{From: Clients, IsNode: true}, never},
		{kmsg.SASLAuthenticate, 2, &Client{From: Clients, Login: &login.Session{}}, [3]bool{true, true, true}},
	} {
		for i, authorizer := range authorizers {
			r := NewRequest(protocol.RequestHeader{Key: int16(test.key), Version: test.version}, nil, test.client, nil, nil)
			if b.Configs.Authorizer = authorizer; authorizer != nil {
				r.access.broker = b
			}
			if got := r.outsideQuotas(); got != test.want[i] {
				t.Errorf("key %d v%d from %+v with authorizer %d: exempt is %v", test.key, test.version, test.client, i, got)
			}
		}
	}
}
