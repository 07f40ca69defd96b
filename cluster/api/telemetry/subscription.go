package telemetry

import (
	"encoding/base64"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Subscription is a client metrics subscription: which clients push which metrics, and how often.
type Subscription struct {
	// Metrics holds metric name prefixes, or allMetrics.
	Metrics  []string
	Interval time.Duration // between pushes
	// Match holds regular expressions by client property name. All of them must match.
	Match map[string]*regexp.Regexp
}

// allMetrics is the prefix that selects all metrics.
const allMetrics = "*"

// defaultInterval is the longest push interval. Clients without a subscription ask again after it.
const defaultInterval = 5 * time.Minute

// ID names a client instance. It is chosen by the first broker the client asks.
type ID [16]byte

// String is Kafka's form of the id.
func (id ID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// reserved reports whether Kafka reserves the id: the zero id and the topic id of the metadata log.
func (id ID) reserved() bool { return id == ID{} || id == ID{15: 1} }

// hash is the id's Java hash code.
func (id ID) hash() uint32 {
	var h uint32
	for i := 0; i < len(id); i += 4 {
		h ^= uint32(id[i])<<24 | uint32(id[i+1])<<16 | uint32(id[i+2])<<8 | uint32(id[i+3])
	}
	return h
}

// Client holds the properties of a request's sender.
type Client struct {
	ClientID                      string
	SoftwareName, SoftwareVersion string // empty if the client did not send them
	Address, Port                 string
}

// clipped returns a copy of c with its names truncated to maxNameBytes.
func (c *Client) clipped() Client {
	out := *c
	for _, name := range []*string{&out.ClientID, &out.SoftwareName, &out.SoftwareVersion} {
		if len(*name) > maxNameBytes {
			*name = strings.Clone(strings.ToValidUTF8((*name)[:maxNameBytes], ""))
		}
	}
	return out
}

// property returns a client property for Subscription.Match; ok is false if it is unknown.
func (c *Client) property(name string, id ID) (value string, ok bool) {
	switch name {
	case "client_instance_id":
		return id.String(), true
	case "client_id":
		return c.ClientID, true
	case "client_software_name":
		return c.SoftwareName, c.SoftwareName != ""
	case "client_software_version":
		return c.SoftwareVersion, c.SoftwareVersion != ""
	case "client_source_address":
		return c.Address, true
	case "client_source_port":
		return c.Port, true
	}
	return "", false
}

// mergedSubscription is the merged result of all subscriptions that match a client.
type mergedSubscription struct {
	subscriptionID int32
	metrics        []string // sorted, without duplicates
	interval       time.Duration
}

// match merges the subscriptions that match a client: the union of their metrics, at the shortest interval.
func match(subscriptions []Subscription, c *Client, id ID) mergedSubscription {
	w := mergedSubscription{interval: defaultInterval}
	for i := range subscriptions {
		s := &subscriptions[i]
		if s.matches(c, id) {
			w.metrics = append(w.metrics, s.Metrics...)
			w.interval = min(w.interval, s.Interval)
		}
	}
	slices.Sort(w.metrics)
	w.metrics = slices.Compact(w.metrics)
	if slices.Contains(w.metrics, allMetrics) {
		w.metrics = []string{allMetrics}
	}
	w.subscriptionID = subscriptionID(w.metrics, w.interval, id)
	return w
}

func (s *Subscription) matches(c *Client, id ID) bool {
	for name, expression := range s.Match {
		if value, ok := c.property(name, id); !ok || !expression.MatchString(value) {
			return false
		}
	}
	return true
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// subscriptionID identifies a client's merged subscription. It uses Kafka's checksum, over the sorted
// metrics.
func subscriptionID(metrics []string, interval time.Duration, id ID) int32 {
	text := "[" + strings.Join(metrics, ", ") + "]" + strconv.FormatInt(interval.Milliseconds(), 10)
	return int32(crc32.Checksum([]byte(text), castagnoli) ^ id.hash())
}
