package controller

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// producerIDBlock is the number of producer ids that a broker gets at a time (Kafka's
// ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE). Ids that are unused when the broker stops are never used.
const producerIDBlock = 1000

// allocateProducerIDs handles AllocateProducerIds (key 67). No id is ever allocated twice.
func (c *Controller) allocateProducerIDs(req *kmsg.AllocateProducerIDsRequest, done func(*kmsg.AllocateProducerIDsResponse)) {
	resp := kmsg.NewPtrAllocateProducerIDsResponse()
	var refused *protocol.Error
	c.start(&operation{
		plan: func(plan *elect.Plan) []metadata.Record {
			if _, refused = registered(plan.Image, req.BrokerID, req.BrokerEpoch); refused != nil {
				return nil
			}
			first := plan.Image.NextProducerID
			if first > math.MaxInt64-producerIDBlock {
				refused = errUnknown
				return nil
			}
			resp.ProducerIDStart, resp.ProducerIDLen = first, producerIDBlock
			return []metadata.Record{&metadata.ProducerIDsRecord{BrokerID: req.BrokerID, BrokerEpoch: req.BrokerEpoch, NextProducerID: first + producerIDBlock}}
		},
		done: func(err error) {
			if err == nil && refused != nil {
				err = refused
			}
			resp.ErrorCode = int16(protocol.CodeOf(err))
			done(resp)
		},
	})
}
