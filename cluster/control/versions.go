package control

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/health"
	"kserver/internal/version"
	"kserver/protocol"
)

// versionsClass is the connection class for asking a controller what it supports.
const versionsClass = "versions"

// askVersions sends ApiVersions to a controller.
func (p *Plane) askVersions(node peer.Node, done func(*kmsg.ApiVersionsResponse, error)) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 4 // earlier versions omit the features whose minimum is 0
	req.ClientSoftwareName, req.ClientSoftwareVersion = "kserver", version.Number
	p.cfg.Peers.Send(node, versionsClass, req, probeTimeout, func(r kmsg.Response, err error) {
		resp, _ := r.(*kmsg.ApiVersionsResponse)
		if err == nil && resp.ErrorCode != 0 {
			err = &protocol.Error{Code: protocol.ErrorCode(resp.ErrorCode)}
		}
		done(resp, err)
	})
}

// askFeatures asks a quorum member for the feature levels that it supports.
func (p *Plane) askFeatures(member health.Controller, done func([]metadata.FeatureRange, error)) {
	p.askVersions(p.cfg.controllerNode(member.ID, member.Host, member.Port), func(resp *kmsg.ApiVersionsResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		var supported []metadata.FeatureRange
		for _, f := range resp.SupportedFeatures {
			supported = append(supported, metadata.FeatureRange{Name: f.Name, Min: f.MinVersion, Max: f.MaxVersion})
		}
		done(supported, nil)
	})
}

// controllerAPIs caches the API versions of the active controller.
type controllerAPIs struct {
	mu       sync.Mutex
	epoch    int32                           // the quorum epoch of the last request; 0 if it failed
	versions map[int16]protocol.VersionRange // by API key; never modified
}

// ControllerAPIs returns the API versions of an active controller that may run an older release of Kafka
// or kserver, by API key. It returns nil if there is no such controller, or none has responded yet. It does not
// block: after an election it returns the versions of the previous controller, and asks the new one.
func (p *Plane) ControllerAPIs() map[int16]protocol.VersionRange {
	if p.Image().MetadataVersion() == metadata.MetadataVersion {
		return nil
	}
	epoch := p.Quorum.Status().Epoch
	node, here, found := p.Quorum.activeController()
	if here {
		return nil
	}
	c := &p.controllerAPIs
	c.mu.Lock()
	versions, ask := c.versions, found && c.epoch != epoch
	if ask {
		c.epoch = epoch
	}
	c.mu.Unlock()
	if ask {
		p.askVersions(node, func(resp *kmsg.ApiVersionsResponse, err error) { c.store(epoch, resp, err) })
	}
	return versions
}

func (c *controllerAPIs) store(epoch int32, resp *kmsg.ApiVersionsResponse, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.epoch != epoch:
	case err != nil:
		c.epoch = 0
	default:
		c.versions = make(map[int16]protocol.VersionRange, len(resp.ApiKeys))
		for _, k := range resp.ApiKeys {
			c.versions[k.ApiKey] = protocol.VersionRange{Key: k.ApiKey, Min: k.MinVersion, Max: k.MaxVersion}
		}
	}
}
