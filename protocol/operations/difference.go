package operations

import (
	"fmt"
	"strconv"
	"strings"
)

// ClockKey is the Key of a Difference between clocks.
const ClockKey = "clock"

// Difference is a setting that all brokers should share, or the time, on which a node disagrees with the others.
type Difference struct {
	Node  int32  `json:"node"`
	Key   string `json:"key"`
	Value string `json:"value"`
	// OtherNode is one of the nodes with the usual value.
	OtherNode  int32  `json:"other_node"`
	OtherValue string `json:"other_value"`
	// HeldBack means that the node is a new broker, which gets no replicas unasked.
	HeldBack bool `json:"held_back"`
	// Serious differences make the cluster unhealthy: those of such a broker, a large clock skew, a missing authorizer, claim of
	// groups or bucket that the cluster needs, and a retention that a stopped broker decides. Other settings may be in a rolling change,
	// which must be able to continue.
	Serious bool `json:"serious"`
	// Overruled is set if the value of one of the two nodes does not apply.
	Overruled *Overruled `json:"overruled,omitempty"`
}

// Overruled is a broker's limit of retention that does not apply, because at least half of the brokers keep more.
type Overruled struct {
	Node    int32  `json:"node"`
	Key     string `json:"key"`
	Value   string `json:"value"`
	Applies string `json:"applies"`
}

// String says which value applies, and how to change that.
func (o Overruled) String() string {
	return fmt.Sprintf("broker %d applies %s, because at least half of the brokers keep that much. "+
		"To lower it there alone, run kserver config set broker %d %s=%s", o.Node, setting(o.Key, o.Applies), o.Node, o.Key, o.Value)
}

// String describes the difference in a sentence.
func (d Difference) String() string {
	if d.Key == ClockKey {
		return fmt.Sprintf("the clock of node %d shows %s, but that of node %d shows %s", d.Node, d.Value, d.OtherNode, d.OtherValue)
	}
	text := fmt.Sprintf("broker %d has %s, but broker %d has %s", d.Node, setting(d.Key, d.Value), d.OtherNode, setting(d.Key, d.OtherValue))
	if d.Overruled != nil {
		text += ": " + d.Overruled.String()
	}
	if d.HeldBack {
		text += ": the new broker is held back until they agree"
	}
	return text
}

func setting(key, value string) string {
	const hourMs = 3_600_000
	switch ms, _ := strconv.ParseInt(value, 10, 64); {
	case value == "":
		return "no " + key
	case strings.HasSuffix(key, ".ms") && ms > hourMs && ms%hourMs == 0: // most files have log.retention.hours
		return fmt.Sprintf("%s=%s (%d hours)", key, value, ms/hourMs)
	}
	return key + "=" + value
}
