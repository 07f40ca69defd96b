package cluster

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLimitsBeforeALogin(t *testing.T) {
	const frameBytes = 10 << 20
	b := startBroker(t, "epoll", t.TempDir(), withSASL("sasl.server.max.receive.size", "10485760")...)
	defer stopBroker(t, b)
	versions := func(c *rawConn) {
		c.send(1, kmsg.NewPtrApiVersionsRequest())
		c.receive(1, kmsg.NewPtrApiVersionsResponse())
	}

	c := dialRaw(t, b)
	for range 32 {
		versions(c)
	}
	if c.send(1, kmsg.NewPtrApiVersionsRequest()); !c.ended() {
		t.Error("a client may send any number of requests")
	}

	// The memory limit allows only one of two such frames. The other connection is closed long before
	// its login times out.
	ended := make(chan bool, 2)
	for range 2 {
		c := dialRaw(t, b)
		if _, err := c.Write(binary.BigEndian.AppendUint32(nil, frameBytes)); err != nil {
			t.Fatal(err)
		}
		go func() { ended <- c.ended() }()
	}
	select {
	case <-ended:
	case <-time.After(8 * time.Second):
		t.Error("both frames are admitted")
	}
	versions(dialRaw(t, b)) // short frames do not count against the limit
}
