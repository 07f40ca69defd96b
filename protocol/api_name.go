package protocol

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// UnknownAPIName is the name of a key that no API has.
const UnknownAPIName = "Unknown"

// APIName returns Kafka's name of an API, such as InitProducerId, or UnknownAPIName.
func APIName(key int16) string {
	switch key {
	case KeyDescribeUsage:
		return "DescribeUsage"
	case KeyLinkNodes:
		return "LinkNodes"
	case KeyReadLinkSource:
		return "ReadLinkSource"
	case KeyAlterLink:
		return "AlterLink"
	case KeyDescribeLinks:
		return "DescribeLinks"
	case KeyTakePoint:
		return "TakePoint"
	case KeyCheckRestore:
		return "CheckRestore"
	case KeySchemaLog:
		return "SchemaLog"
	case KeyRestore:
		return "Restore"
	case KeyDescribeIdentity:
		return "DescribeIdentity"
	case KeyDescribeHistory:
		return "DescribeHistory"
	case KeyDescribeTakeover:
		return "DescribeTakeover"
	case KeyAlterBalancer:
		return "AlterBalancer"
	case KeyDescribeLogs:
		return "DescribeLogs"
	case KeyDescribeStatus:
		return "DescribeStatus"
	case KeyAlterNodeState:
		return "AlterNodeState"
	case KeyRaftMessages:
		return "RaftMessages"
	}
	return strings.ReplaceAll(kmsg.NameForKey(key), "ID", "Id")
}
