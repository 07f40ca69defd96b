package controller

import "kserver/cluster/metadata"

// maxPreferredElections limits the elections of one rebalance (Kafka's
// ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE).
const maxPreferredElections = 1000

// rebalance runs preferred leader elections once per Config.RebalanceInterval. As in Kafka, it covers
// all partitions: there is no leader.imbalance.per.broker.percentage threshold.
func (c *Controller) rebalance() {
	now := c.cfg.Clock.Now()
	if c.epoch == 0 || c.cfg.RebalanceInterval <= 0 || now.Sub(c.sessions.balanced) < c.cfg.RebalanceInterval {
		return
	}
	elected := 0
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) []metadata.Record {
			records := preferredElections(image, maxPreferredElections)
			elected = len(records)
			return records
		},
		done: c.logFailure("elect preferred leaders"),
	})
	if elected > 0 {
		c.log.Info("elected preferred leaders", "partitions", elected)
	}
	if c.epoch != 0 && elected < maxPreferredElections { // otherwise continue at the next session check
		c.sessions.balanced = now
	}
}

// preferredElections returns at most limit records that make preferred replicas the leaders again.
func preferredElections(image *metadata.MetadataImage, limit int) (records []metadata.Record) {
	for t := range image.Topics() {
		for i := range t.Partitions {
			if change, err := planElection(image, ElectPreferred, t.Name, int32(i)); err == nil {
				if records = append(records, change); len(records) == limit {
					return records
				}
			}
		}
	}
	return records
}
