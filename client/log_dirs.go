package client

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// DirStalled reports whether a broker says that the disk of a log directory hangs, or did so recently. Kafka never does.
func DirStalled(dir *kmsg.DescribeLogDirsResponseDir) bool {
	_, stalled := protocol.Tag(&dir.UnknownTags, protocol.TagDirStalled)
	return stalled
}
