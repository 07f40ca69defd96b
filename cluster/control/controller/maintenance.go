package controller

import "kserver/cluster/metadata"

// A broker in maintenance stays in its ISRs, but leads only the partitions that no other replica can
// lead. Every election passes it over if it can, and reconcile takes leadership from it as soon as another
// replica is in sync.

func isInMaintenance(image *metadata.MetadataImage, broker int32) bool {
	return image.NodeState(broker) == metadata.NodeInMaintenance
}

// returnLeadership elects a broker wherever it is the preferred leader and in sync.
func (c *Controller) returnLeadership(broker int32) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (records []metadata.Record) {
			for t := range image.Topics() {
				for i, p := range t.Partitions {
					if p.Replicas[0] != broker {
						continue
					}
					if change, err := c.planElection(image, ElectPreferred, t.Name, int32(i)); err == nil {
						records = append(records, change)
					}
				}
			}
			return records
		},
		elects: true, done: c.logFailure("elect preferred leaders"),
	})
}
