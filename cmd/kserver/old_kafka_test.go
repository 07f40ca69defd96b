//go:build e2e

package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/protocol"
)

// Kafka advertises the APIs of group protocols that are switched off, as the consumer protocol is in 3.9 by default.
func TestGroupCommandsWithoutTheNewProtocols(t *testing.T) {
	t.Parallel()
	m := imitate(t, func(x exchange) {
		switch resp := x.resp.(type) {
		case *kmsg.ConsumerGroupDescribeResponse:
			resp.Groups[0].ErrorCode = int16(protocol.UnsupportedVersion)
		case *kmsg.StreamsGroupDescribeResponse:
			resp.Groups[0].ErrorCode = int16(protocol.UnsupportedVersion)
		}
	})
	m.real.run(exitOK, words("produce orders -v a")...)
	m.real.run(exitOK, words("group reset-offsets billing --topic orders --to-latest --execute")...)
	u := user{t, []string{cli.EnvBootstrap + "=" + m.leader.String()}}
	u.contains(exitOK, "group describe billing", "classic", "orders")
	u.run(exitOK, words("group reset-offsets billing --all-topics --to-earliest --execute")...)
}
