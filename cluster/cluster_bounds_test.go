//go:build e2e

package cluster

import (
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/configs"
)

// clusterKeys matches the configuration keys that affect only communication between nodes.
var clusterKeys = regexp.MustCompile(`^(controller\.quorum|broker\.(heartbeat|session)|replica\.|num\.replica|leader\.imbalance|auto\.leader)`)

// clusterSpoilers lists the keys that, by design, stop nodes from working together at an extreme
// value: a busy machine exceeds the smallest timeouts, and a follower waits for the largest number of
// bytes.
var clusterSpoilers = map[string][]string{
	"smallest": {
		"broker.session.timeout.ms", "controller.quorum.election.timeout.ms", "controller.quorum.request.timeout.ms",
		"replica.lag.time.max.ms", "replica.socket.timeout.ms",
	},
	"largest": {"replica.fetch.min.bytes"},
}

// TestClusterSettingBounds: three nodes replicate with extreme values of the clusterKeys, also after
// one node restarts.
func TestClusterSettingBounds(t *testing.T) {
	t.Parallel()
	for _, bound := range settingBounds[:2] {
		t.Run(bound.name, func(t *testing.T) {
			parse := func(key, value string) error {
				_, err := configs.ParseBroker(configs.FlagSetting("log.dirs", "/d"), configs.FlagSetting(key, value))
				return err
			}
			defs := slices.DeleteFunc(slices.Clone(configs.BrokerDefs()), func(d *configs.Def) bool {
				return d.Support == configs.Inert || !clusterKeys.MatchString(d.Name) || slices.Contains(clusterSpoilers[bound.name], d.Name)
			})
			var settings []string
			for _, s := range bound.settings(defs, func(key, value string) bool { return parse(key, value) == nil }) {
				settings = append(settings, s.Key, s.Value)
			}
			nodes := startNodes(t, 3, settings...)
			cl := client(t, nodes[0], kgo.SeedBrokers(nodes[0].address(), nodes[2].address()), kgo.DefaultProduceTopic("t"))
			createOnNodes(t, nodes, cl, "t", 1, 3, minInSync(3))
			for range 2 {
				if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil {
					t.Fatal(err)
				}
				nodes[1] = restartNode(t, nodes[1])
			}
		})
	}
}
