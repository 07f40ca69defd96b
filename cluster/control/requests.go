package control

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/protocol"
)

// Leads implements handlers.ControlPlane.
func (p *Plane) Leads() bool {
	_, here, _ := p.Quorum.activeController()
	return here
}

// Controllers implements handlers.ControlPlane.
func (p *Plane) Controllers() []peer.Node { return p.Quorum.voters() }

// Ask implements handlers.ControlPlane.
func (p *Plane) Ask(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	p.toController.Send(class, req, timeout, done)
}

// Offset implements handlers.ControlPlane.
func (p *Plane) Offset() int64 { return p.Image().Version }

// Await implements handlers.ControlPlane.
func (p *Plane) Await(offset int64, done func(error)) { p.loader.Await(offset, done) }

// AwaitLeaders implements handlers.ControlPlane.
func (p *Plane) AwaitLeaders(known func()) bool { return p.detector.suspects.wait(known) }

// Serve implements handlers.ControlPlane.
func (p *Plane) Serve(req kmsg.Request, done func(kmsg.Response)) {
	if h, ok := req.(*kmsg.BrokerHeartbeatRequest); ok {
		p.detector.heard(h.BrokerID, h.BrokerEpoch)
	}
	p.controller.Serve(req, done)
}

// FetchMetadata implements handlers.ControlPlane.
func (p *Plane) FetchMetadata(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func()) {
	return p.Quorum.source.Fetch(req, done)
}

// FetchSnapshot implements handlers.ControlPlane.
func (p *Plane) FetchSnapshot(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	return p.Quorum.source.FetchSnapshot(req)
}

// Disconnected implements handlers.ControlPlane.
func (p *Plane) Disconnected(node int32) {
	if p.Leads() {
		p.detector.disconnected(node)
	} else if q := p.Quorum.raft; q != nil {
		q.Disconnected(node) // that node may have been the leader
	}
}

// MetadataState implements handlers.ControlPlane.
func (p *Plane) MetadataState(clusterID string) *protocol.MetadataState {
	return p.Access.metadataState(clusterID)
}
