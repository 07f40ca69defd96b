package controller

import (
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
)

// A broker in maintenance stays in its ISRs, but leads only the partitions that no other replica can
// lead. Every election passes it over if it can, and package elect takes leadership from it as soon as another
// replica is in sync.

// returnLeadership elects a broker wherever it is the preferred leader and in sync.
func (c *Controller) returnLeadership(broker int32) {
	c.start(&operation{
		plan: func(plan *elect.Plan) (records []metadata.Record) {
			for t := range plan.Image.Topics() {
				racks := metadata.LeaderRacks(t.Configs)
				for i, p := range t.Partitions {
					if plan.Image.PreferredLeaders(p, racks)[0] != broker {
						continue
					}
					if change, err := plan.Preferred(t, int32(i)); err == nil {
						records = append(records, change)
					}
				}
			}
			return records
		},
		elects: true, done: c.logFailure("elect preferred leaders"),
	})
}
