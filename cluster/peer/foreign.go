package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// errSkipsMarkers is about the releases that ignore protocol.TagEveryBatch.
var errSkipsMarkers = errors.New("it runs a release of kserver before 0.6.0, which hides transaction markers from consumers: upgrade it")

// foreignHandshake is the handshake of an ordinary client; see Config.Foreign.
func (l *lane) foreignHandshake(ctx context.Context, ask roundTripper) (versions, error) {
	answer, err := ask(l.versionsRequest(apiVersionsVersion))
	if err == nil && firstError(answer) == protocol.UnsupportedVersion {
		answer, err = ask(l.versionsRequest(0))
	}
	if err != nil {
		return nil, withProtocolHint(err)
	}
	offered, err := versionsIn(answer.(*kmsg.ApiVersionsResponse))
	if err != nil {
		return nil, err
	}
	_, kserver := offered[protocol.KeyDescribeStatus]
	if _, hasLinks := offered[protocol.KeyDescribeLinks]; kserver && !hasLinks {
		return nil, errSkipsMarkers
	}
	known := versions{}
	for _, ours := range protocol.ForeignAPIs() {
		if theirs, ok := offered[ours.Key]; ok {
			known[ours.Key] = protocol.VersionRange{Key: ours.Key, Min: max(ours.Min, theirs.Min), Max: min(ours.Max, theirs.Max)}
		}
	}
	if l.client != nil {
		if err := l.login(ctx, known, ask); err != nil {
			return nil, err
		}
	}
	return known, l.verifyCluster(known, ask)
}

// verifyCluster compares the cluster id in a Metadata response, which needs no permission.
func (l *lane) verifyCluster(known versions, ask roundTripper) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = req.MaxVersion(), []kmsg.MetadataRequestTopic{}
	if err := known.choose(req); err != nil {
		return err
	}
	answer, err := ask(req)
	if err != nil {
		return withProtocolHint(err)
	}
	id := answer.(*kmsg.MetadataResponse).ClusterID
	if id == nil || *id == "" {
		return errors.New("it reports no cluster id")
	}
	return l.checkIdentity(protocol.NodeIdentity{NodeID: -1, ClusterID: *id})
}

// decode is parse, after the check that the response of another cluster needs.
func (l *lane) decode(frame []byte, req kmsg.Request, correlation int32) (kmsg.Response, error) {
	const idBytes, codeBytes = 4, 2
	if !l.p.cfg.Foreign {
		return parse(frame, req, correlation)
	}
	if len(frame) < idBytes+codeBytes {
		return nil, fmt.Errorf("%w: the response has only %d bytes", protocol.ErrMalformed, len(frame))
	}
	if req.Key() == protocol.KeyApiVersions && protocol.ErrorCode(binary.BigEndian.Uint16(frame[idBytes:])) == protocol.UnsupportedVersion {
		req.SetVersion(0) // the version of this refusal (KIP-511)
	}
	if err := protocol.CheckForeign(req.Key(), req.GetVersion(), frame[idBytes:]); err != nil {
		return nil, err
	}
	return parse(frame, req, correlation)
}
