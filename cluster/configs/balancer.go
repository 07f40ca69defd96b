package configs

import (
	"strings"
	"time"

	"kserver/internal/lazy"
)

// Balancer holds the settings of the controller's balancer.
type Balancer struct {
	Enable         string        // balancer.enable: auto, true or false
	Delay          time.Duration // balancer.delay.ms
	HealDelay      time.Duration // balancer.heal.delay.ms; negative for never
	ExcludeTopics  []string      // balancer.exclude.topics
	MaxMoves       int           // balancer.max.moves.per.broker
	MaxDiskPercent int           // balancer.max.disk.percent
}

const (
	// BalancerEnable is the key that switches the balancer on and off.
	BalancerEnable = "balancer.enable"
	// BalancerHealDelay is the key of the time after which lost replicas are replaced.
	BalancerHealDelay = "balancer.heal.delay.ms"

	balancerDelay    = "balancer.delay.ms"
	balancerExclude  = "balancer.exclude.topics"
	balancerMaxMoves = "balancer.max.moves.per.broker"
	balancerMaxDisk  = "balancer.max.disk.percent"
)

var balancerKeys = []*Def{
	balancerKey(String, BalancerEnable, "auto", choice("auto", "true", "false"),
		"Whether the controller moves replicas to balance the cluster and to replace brokers that are gone. With false, it only reports "+
			"its plan, and empties brokers that are being decommissioned. auto means true in a cluster that was created with the "+
			"balancer, and false in any other, such as one from Kafka."),
	balancerKey(Long, balancerDelay, "30000", atLeast(1000),
		"Time for which the cluster must be stable before the balancer evens it out, in milliseconds. It counts from the last start or stop of a broker, and from the end of an operator's reassignment. The balancer also cancels its moves to a broker that has been down for this time."),
	balancerKey(Long, BalancerHealDelay, "900000", atLeast(-1),
		"Time for which a broker or a log directory must be down before its replicas are created again on other brokers, in milliseconds. It does not apply to a broker in maintenance. -1 means never."),
	balancerKey(List, balancerExclude, "", topicPatterns{},
		"Topics that the balancer leaves alone, separated by commas. * matches any characters. Their replicas move only to empty a broker that is being decommissioned."),
	balancerKey(Int, balancerMaxMoves, "10", between(1, 1000),
		"Maximum number of replicas that the balancer copies to or from one broker at a time."),
	balancerKey(Int, balancerMaxDisk, "80", between(1, 100),
		"Disk use up to which the balancer moves replicas to a log directory, in percent of the space that its replicas use or could use. It moves replicas away from one that is 5 points above this limit."),
}

// balancerKey makes the Def of a key of the balancer. At run time, it can be set only for the whole cluster.
func balancerKey(t Type, name, def string, valid Validator, doc string) *Def {
	return live(controllerOnly(clusterWide(own(t, name, def, valid, doc))))
}

func isBalancerKey(key string) bool { return strings.HasPrefix(key, "balancer.") }

// balancerConfig reads the settings of the balancer.
func balancerConfig(values map[string]value) Balancer {
	number := func(key string) int64 { return values[key].parsed.(int64) }
	excluded, _ := values[balancerExclude].parsed.([]string)
	return Balancer{
		Enable: values[BalancerEnable].parsed.(string), ExcludeTopics: excluded,
		Delay: millis(number(balancerDelay)), HealDelay: millis(number(BalancerHealDelay)),
		MaxMoves: int(number(balancerMaxMoves)), MaxDiskPercent: int(number(balancerMaxDisk)),
	}
}

// topicPatterns accepts a list of topic names in which * matches any characters.
type topicPatterns struct{}

var topicPattern = lazy.Regexp(`[a-zA-Z0-9._*-]+`)

func (topicPatterns) String() string { return "topic names, with * as a wildcard" }

func (topicPatterns) check(key string, v any) string {
	items, _ := v.([]string)
	for _, item := range items {
		if topicPattern().FindString(item) != item {
			return invalidValue(key, item, "Only letters, digits, '.', '_', '-' and the wildcard '*' are allowed")
		}
	}
	return ""
}
