package interop

import (
	"strconv"
	"testing"

	"kserver/interop/tools"
)

// javaVersions are the tested Java clients: the oldest that Kafka 4 brokers support (KIP-896), one from
// each later series, and the newest.
var javaVersions = []string{"2.1.1", "3.0.2", "3.9.1", "4.4.0"}

// TestJavaClient runs a program, compiled against the oldest client, with each client version. It uses
// the classic group protocol and, if client and broker support it, the consumer protocol.
func TestJavaClient(t *testing.T) {
	t.Parallel()
	javaTools(t)
	for _, version := range javaVersions {
		for _, protocol := range []string{"classic", "consumer"} {
			// The new protocol came with 3.7 and was finished in 4.0.
			if major, _ := strconv.Atoi(version[:1]); protocol == "consumer" && (major < 4 || !served(t, 68)) {
				continue
			}
			t.Run(version+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				java, err := tools.LocateClient(version, javaVersions[0])
				if err != nil {
					t.Fatal(err)
				}
				argv := append(java.Command("JavaClient", "256m"), protocol)
				program(t, uniqueName(t), newTopic(t, 1, "retention.ms=-1"), argv...)
			})
		}
	}
}
