package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

func TestStalledLogDirIsNotOK(t *testing.T) {
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.UnknownTags.Set(protocol.TagDirStalled, nil)
	if line := newLogDirLine(1, &dir); line.health() != "stalled" {
		t.Errorf("health is %q", line.health())
	}
}
