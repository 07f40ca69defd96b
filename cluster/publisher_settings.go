package cluster

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// settings applies the dynamic settings of this node and the cluster's defaults, and reports whether they have changed.
func (p *publisher) settings(d *metadata.Delta, image *metadata.MetadataImage) bool {
	shared, own := brokerResource(""), brokerResource(strconv.Itoa(int(p.nodeID)))
	if changed := d.Configs(); !slices.Contains(changed, shared) && !slices.Contains(changed, own) {
		return false
	}
	for _, err := range p.live.Update(image.Configs(shared), image.Configs(own)) {
		p.logger.Warn("broker setting has no effect", "err", err)
	}
	p.configure(p.live.Current())
	return true
}

// reconfigureTopics applies changed broker settings to the topics that the delta does not name.
func (p *publisher) reconfigureTopics(d *metadata.Delta, image *metadata.MetadataImage) error {
	touched := make(map[metadata.UUID]bool)
	for _, c := range d.Topics() { // publishToBroker applies these afterwards
		if c.After != nil {
			touched[c.After.ID] = true
		}
	}
	for t := range image.Topics() {
		if touched[t.ID] {
			continue
		}
		if err := p.apply(t, t, true); err != nil {
			return err
		}
	}
	return nil
}

func brokerResource(name string) metadata.ConfigResource {
	return metadata.ConfigResource{Type: metadata.ResourceBroker, Name: name}
}
