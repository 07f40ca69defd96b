package migrate

import (
	"fmt"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/control/takeover"
	"kserver/protocol/operations"
)

// cluster builds a Cluster whose nodes have the ids 1, 2, and so on. Each word describes one node:
//
//	role      b broker, c dedicated controller, m combined node
//	software  K Kafka, S standby, k kserver, - down
//	then      * active controller, ~ lagging, ! not following the leader, ? controller listener out of reach
func cluster(nodes string) *Cluster {
	c := &Cluster{Leader: none, LeaderRuns: Unknown, Balancer: operations.BalancerBalanced}
	words := strings.Fields(nodes)
	software := map[byte]Runs{'K': Kafka, 'S': KServer, 'k': KServer, '-': Down}
	for i, word := range words {
		if strings.Contains(word, "*") {
			c.Leader, c.LeaderRuns = int32(i+1), software[word[1]]
		}
	}
	for i, word := range words {
		n := c.node(int32(i + 1))
		n.Broker, n.Voter, n.Answer = word[0] != 'c', word[0] != 'b', software[word[1]]
		progress := CaughtUp
		switch {
		case word[1] == '-', c.Leader == none, strings.Contains(word, "!"):
			progress = Absent
		case strings.Contains(word, "~"):
			progress = Lagging
		}
		switch {
		case word[1] == 'S':
			n.AsStandby = progress
		case !n.Voter, word[1] == 'K' && c.takenOver():
			n.AsObserver = progress
		default:
			n.AsVoter = progress
		}
		if strings.Contains(word, "?") {
			n.Answer = Unknown
		}
	}
	return c
}

func TestDecide(t *testing.T) {
	underReplicated := func(c *Cluster) { c.Problems = []string{"under-replicated partitions: 3"} }
	lowLevels := func(c *Cluster) { c.Raisable = []string{"kserver.version"} }
	reduced := func(s operations.Status) func(*Cluster) { return func(c *Cluster) { c.LeaderRuns = reducedBy(&s) } }
	phases := func(phase takeover.Phase, consents bool) func(*Cluster) {
		return func(c *Cluster) {
			for _, id := range c.ids(func(n *Node) bool { return n.Answer == KServer }) {
				c.node(id).Takeover = takeover.Report{Phase: phase, Consents: consents}
			}
		}
	}
	for _, c := range []struct {
		nodes  string
		change func(*Cluster)
		want   string // action, node, safety and way back
		says   string
	}{
		// Three combined nodes.
		{"mK* mK mK", nil, "replace 2 safe open", "standby"},
		{"mK mK* mK", nil, "replace 1 safe open", ""},
		{"mK* mS mK", nil, "takeover 3 safe open", "controller.takeover.enable=true. This is the point of no return"},
		{"mK mS mK*", nil, "takeover 1 safe open", ""},
		{"mK mk* mk", nil, "replace 1 safe closed", "becomes a voter"},
		{"mk mk* mk", lowLevels, "raise-features -1 safe closed", "kserver.version"},
		{"mk mk* mk", nil, "done -1 safe closed", ""},
		{"mK mk* mk", lowLevels, "replace 1 safe closed", ""},

		// Dedicated brokers go first, also if a controller has been replaced too early.
		{"cK* cK cK bK bK", nil, "replace 4 safe open", ""},
		{"cK* cS cK bk bK", nil, "replace 5 safe open", ""},
		{"cK* cK cK bk bk", nil, "replace 2 safe open", ""},
		{"cK* cS cK bk bk", nil, "takeover 3 safe open", ""},
		{"cK ck* ck bk bK", nil, "replace 1 safe closed", ""},
		{"ck ck* ck bk bK", lowLevels, "replace 5 safe closed", ""},

		// Other numbers of voters.
		{"mK*", nil, "adopt 1 safe open", "kserver adopt"},
		{"mk*", nil, "done -1 safe unknown", "adopt --back"},
		{"mK* bK", nil, "replace 2 safe open", ""},
		{"mK* bk", nil, "takeover 1 safe open", ""},
		{"cK* bk", nil, "takeover 1 safe open", ""},
		{"mK* mS mK mK mK", nil, "replace 3 safe open", ""},
		{"mK* mS mS mK mK", nil, "takeover 4 safe open", ""},
		{"mK mk mk* mk mK", nil, "replace 1 safe closed", ""},
		{"mK* mK", nil, "blocked -1 unsafe open", "nodes 2 and 1 together"},
		{"mK* mK mK mK", nil, "replace 2 safe open", ""},
		{"mK* mS mK mK", nil, "blocked -1 unsafe open", "with 4 voters"},

		// The cluster has not recovered from the last step.
		{"mK* mS mK", underReplicated, "takeover 3 unsafe open", "under-replicated"},
		{"cK* cK cK bk bK", underReplicated, "replace 5 unsafe open", "under-replicated"},
		{"mK mk* mk", underReplicated, "replace 1 unsafe closed", ""},
		{"mk mk* mk", underReplicated, "done -1 unsafe closed", ""},
		{"mK* mK mK", func(c *Cluster) { c.node(2).StopRisks = []string{"offline"} }, "replace 2 unsafe open", "offline"},
		{"mK* mK mK", func(c *Cluster) { c.node(2).StopWarnings = []string{"single"} }, "replace 2 safe open", "single"},
		{"mK* mS~ mK", nil, "wait -1 unsafe open", "standby 2 is behind"},
		{"mK* mS! mK", nil, "wait -1 unsafe open", "standby 2 does not fetch"},
		{"mK* m- mK", nil, "wait -1 unsafe open", "node 2 is down"},
		{"mK* mK mK~", nil, "wait -1 unsafe open", "voter 3 has not caught up"},
		{"mK* mS mK!", nil, "wait -1 unsafe unknown", "voter 3 has not caught up"},
		{"cK* cS cK bk b-", nil, "wait -1 unsafe open", "broker 5 is down"},
		{"mK* mS mK", func(c *Cluster) { c.node(2).Answer = Down }, "wait -1 unsafe open", "node 2 is down"},
		{"mK mk* mk~", nil, "wait -1 unsafe closed", "voter 3 has not caught up"},
		{"c- ck* ck bk", nil, "wait -1 unsafe closed", "start kserver on it"},
		{"ck! ck* ck bk", lowLevels, "wait -1 unsafe closed", "voter 1"},

		// The balancer of a migrated cluster is off.
		{"mk mk* mk", func(c *Cluster) { c.Balancer = operations.BalancerOff }, "enable-balancer -1 safe closed", "balancer.enable=true"},
		{"mk mk* mk", func(c *Cluster) { c.Balancer, c.BalancerDeclined = operations.BalancerOff, true }, "done -1 safe closed", "is off"},
		{"mk mk* mk", func(c *Cluster) { c.NeverHeals = true }, "done -1 safe closed", "are not replaced"},
		{"mk mk* mk", func(c *Cluster) { c.Balancer = "" }, "wait -1 unsafe closed", "unknown whether"},

		// No quorum.
		{"mK mS mS", nil, "wait -1 unsafe unknown", "restart one of them with controller.takeover.enable=true"},
		{"mK mS mS", phases(takeover.Standby, false), "wait -1 unsafe open", "standbys (nodes 2, 3): either restart one"},
		{"m- mS mS", phases(takeover.Standby, false), "wait -1 unsafe unknown", "standbys (nodes 2, 3)"},
		{"mK mS mS", phases(takeover.Standby, true), "wait -1 unsafe unknown", ""},
		{"mK mk mk", phases(takeover.Electing, true), "wait -1 unsafe unknown", ""},
		{"mK m- mk", phases(takeover.Done, true), "wait -1 unsafe closed", ""},
		{"bk bk", nil, "wait -1 unsafe unknown", ""},
		{"mK* mS mS", nil, "wait -1 unsafe unknown", "has lost its majority"},
		{"mk m- m-", func(c *Cluster) { c.Features = map[string]int16{"kserver.version": 1} }, "wait -1 unsafe closed", "start the controllers"},

		// The controller listeners are out of reach.
		{"cK*? cK? cK? bK", func(c *Cluster) { c.LeaderRuns = Unknown }, "replace 4 safe unknown", ""},
		{"ck*? ck? ck? bK", func(c *Cluster) { c.LeaderRuns = Unknown }, "replace 4 safe unknown", "true unknown}"},
		{"cK*? cK? cK? bK", func(c *Cluster) { c.LeaderRuns, c.node(2).Answer = Unknown, Down }, "replace 4 safe unknown", ""},
		{"ck*? ck? ck? bk", reduced(operations.Status{}), "replace 2 safe unknown", ""},
		{"cK*? cK? cK? bk", reduced(operations.Status{Unsupported: true}), "replace 2 safe open", ""},
		{"cK*? cS? cK? bk", nil, "takeover 3 safe open", ""},
		{"cK*? c-? cK? bk", nil, "wait -1 unsafe open", "node 2 is down"},
		{"cK? ck*? ck? bk", nil, "replace 1 safe closed", "if it still runs Kafka"},
		{"c-? ck*? ck? bk", lowLevels, "replace 1 safe closed", "if it still runs Kafka"},
		{"ck? ck*? ck? bk", nil, "done -1 safe closed", ""},

		{"mK* mK mK", func(c *Cluster) { c.Blockers = []string{"tiered"} }, "blocked -1 unsafe open", "tiered"},
		{"mk mk* mk", func(c *Cluster) { c.node(7) }, "done -1 safe closed", "node 7 is neither a broker nor a voter"},
	} {
		in := cluster(c.nodes)
		if c.change != nil {
			c.change(in)
		}
		s := Decide(in)
		safety := map[bool]string{true: "safe", false: "unsafe"}[s.Next.Safe]
		got := fmt.Sprint(s.Next.Action, " ", s.Next.Node, " ", safety, " ", s.WayBack)
		if got != c.want || !strings.Contains(fmt.Sprint(*s), c.says) {
			t.Errorf("%s: %s, want %s and %q in %+v", c.nodes, got, c.want, c.says, *s)
		}
	}
}

// In every state of a quorum of up to five voters, the voter that a safe step stops leaves a majority: of Kafka's
// voters, of standbys once it is one of them, or of kserver's voters.
func TestSafeStepsKeepAMajority(t *testing.T) {
	states := []string{"cK", "cK~", "cS", "cS~", "c-", "c-?", "cS!?"}
	for _, leader := range []string{"cK*", "ck*"} {
		if leader == "ck*" {
			states = []string{"cK", "cK?", "ck", "ck~", "ck!", "c-", "c-?"}
		}
		var visit func(nodes []string)
		visit = func(nodes []string) {
			s := Decide(cluster(strings.Join(nodes, " ") + " bk"))
			count := map[string]int{}
			for i, word := range nodes {
				if int32(i+1) != s.Next.Node {
					count[strings.TrimSuffix(word, "*")]++
				}
			}
			remaining := count[leader[:2]]
			if s.Next.Action == Takeover {
				remaining = count["cS"] + 1
			}
			if s.Next.Safe && remaining <= len(nodes)/2 {
				t.Errorf("%s: %+v", nodes, s.Next)
			}
			for _, state := range states {
				if len(nodes) < 5 {
					visit(append(nodes, state))
				}
			}
		}
		visit([]string{leader})
	}
}

// kserver starts without a Java principal builder, so ACLs would apply to other principals.
func TestDecideWithTheSettingsOfTheNextNode(t *testing.T) {
	decide := func(key, value string) Step {
		c := cluster("cK* bK bK")
		synonyms := []configs.EntrySynonym{{Name: key, Value: &value, Source: configs.SourceStaticBroker}}
		c.addRemarks(2, configs.ReviewDescribed([]configs.Entry{{Name: key, Value: &value, Source: configs.SourceStaticBroker, Synonyms: synonyms}}))
		return Decide(c).Next
	}
	if s := decide("principal.builder.class", "com.example.Builder"); s.Action != Blocked || !strings.Contains(fmt.Sprint(s.Reasons), "com.example.Builder") {
		t.Errorf("with a principal builder: %+v", s)
	}
	if s := decide("create.topic.policy.class.name", "com.example.Policy"); !s.Safe || !strings.Contains(fmt.Sprint(s.Warnings), "com.example.Policy") {
		t.Errorf("with a policy: %+v", s)
	}
}
