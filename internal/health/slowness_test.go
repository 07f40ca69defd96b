package health

import (
	"slices"
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestSlowness(t *testing.T) {
	type three = [3]float64
	took := func(ms float64) operations.Mean { return operations.Mean{Ms: ms, Count: minSamples} }
	// Each broker leads, and follows the others.
	cluster := func(disk, link, bytes three) (brokers []operations.BrokerLoad) {
		for i := range int32(3) {
			b := operations.BrokerLoad{
				Broker: i, Sync: took(disk[i]), Traffic: &operations.Traffic{BytesIn: bytes[i]}, Followers: map[int32]operations.Mean{},
			}
			for _, f := range []int32{(i + 1) % 3, (i + 2) % 3} {
				b.Followers[f] = took(2*disk[f] + link[i] + link[f])
			}
			brokers = append(brokers, b)
		}
		return brokers
	}
	even, hot := three{1, 1, 1}, three{99e4, 1e4, 0}
	hiccup := cluster(even, even, even)
	hiccup[0].Sync = operations.Mean{Ms: 500, Count: 1}
	shortOfCPU := func(seconds float64) []operations.BrokerLoad {
		brokers := cluster(three{1, 20, 1}, even, even)
		brokers[1].CPU = &operations.CPUShortage{Seconds: seconds, Evidence: "a quota"}
		return brokers
	}
	for name, c := range map[string]struct {
		brokers []operations.BrokerLoad
		want    string
	}{
		"all alike":           {cluster(three{50, 50, 65}, even, three{1e6, 1e6, 1e6}), ""},
		"small difference":    {cluster(three{1, 1, 4}, even, even), ""},
		"one slow sync":       {hiccup, ""},
		"disk":                {cluster(three{1, 20, 1}, even, even), "a disk of broker 1"},
		"CPU, not disk":       {shortOfCPU(25), "broker 1 was short of CPU for 25 of the last 30 seconds: a quota"},
		"CPU of one broker":   {shortOfCPU(25)[1:2], "broker 1 was short of CPU"},
		"disk, and a burst":   {shortOfCPU(2), "a disk of broker 1"},
		"somewhat slow disk":  {cluster(three{1, 8, 1}, even, even), "a disk of broker 1"},
		"link":                {cluster(even, three{4, 4, 29}, even), "2 is a slow follower: it confirms records after 35.0 ms"},
		"follower unreported": {cluster(three{1, 1, 20}, even, even)[:2], "check its disks and"},
		"skew":                {cluster(even, even, hot), "broker 0 takes 99 %"},
		"nearly idle":         {cluster(even, even, three{1000}), ""},
		"traffic unreported":  {cluster(even, even, hot)[:2], ""},
		"just started":        {append(cluster(even, even, hot)[:2], operations.BrokerLoad{Broker: 2}), ""},
	} {
		got := FindSlowness(nil, c.brokers, len(c.brokers) == 3)
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0].Text, c.want)) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestThrottledClients(t *testing.T) {
	clients := append(slices.Repeat([]operations.UsageRow{{Client: "a\n", Throttled: 1000}}, 5), operations.UsageRow{Throttled: 10})
	got := FindSlowness(clients, nil, true)
	if len(got) != 4 || !strings.Contains(got[0].Text, `"a\n"`) || got[3].Text != "2 more clients are throttled" {
		t.Error(got)
	}
}

func TestSlownessWithFewPeers(t *testing.T) {
	ring := func(syncs, acks [3]float64) (brokers []operations.BrokerLoad) { // each broker has the next as its only follower
		for i := range int32(3) {
			brokers = append(brokers, operations.BrokerLoad{
				Broker: i, Sync: operations.Mean{Ms: syncs[i], Count: 100},
				Followers: map[int32]operations.Mean{(i + 1) % 3: {Ms: acks[i], Count: 100}},
			})
		}
		return brokers
	}
	link := FindSlowness(nil, ring([3]float64{1, 1, 1}, [3]float64{22, 22, 2}), true)
	if len(link) != 1 || !strings.Contains(link[0].Text, "replication with broker 1") {
		t.Errorf("a slow link: %v", link)
	}
	disks := FindSlowness(nil, ring([3]float64{20, 20, 1}, [3]float64{22, 2, 22}), true)
	if len(disks) != 2 || !strings.Contains(disks[0].Text, "disk of broker 0") || !strings.Contains(disks[1].Text, "disk of broker 1") {
		t.Errorf("two slow disks: %v", disks)
	}
}
