package odd

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// The prefixes of resource names. Each prefix says which permissions a test should grant to a
// restricted principal.
const (
	Own    = "own-"    // every operation
	Shown  = "shown-"  // Describe and DescribeConfigs
	Hidden = "hidden-" // nothing
)

// Partitions is the number of partitions that requests expect a topic to have.
const Partitions = 2

// Topics lists the topics that requests expect to exist. They also name others.
func Topics() []string {
	return []string{Own + "t0", Own + "t1", Shown + "t0", Shown + "t1", Hidden + "t0", Hidden + "t1"}
}

// Setting is the name of a setting and a valid value.
type Setting struct{ Name, Value string }

// Config describes the broker that gets the requests.
type Config struct {
	APIs      []protocol.VersionRange
	Settings  map[kmsg.ConfigResourceType][]Setting
	Features  []protocol.SupportedFeature
	NodeID    int32
	ClusterID string
	LogDir    string
	// TopicID returns the current id of a topic, zero if there is no such topic.
	TopicID func(name string) [16]byte
}

// Generator makes the scenes for one broker.
type Generator struct {
	cfg  Config
	rng  *rand.Rand
	apis map[int16]protocol.VersionRange
	past []*Scene // of privileged clients
}

// New returns a generator.
func New(cfg Config, rng *rand.Rand) *Generator {
	g := &Generator{cfg: cfg, rng: rng, apis: map[int16]protocol.VersionRange{}}
	for _, api := range cfg.APIs {
		g.apis[api.Key] = api
	}
	return g
}

// scripts are sequences of API keys in the order in which clients use them. The empty script means
// any API.
var scripts = [][]int16{
	{11, 11, 14, 12, 8, 9, 15, 11, 14, 8, 47, 16, 13, 42},    // classic group
	{68, 68, 8, 68, 9, 69, 68, 47, 16, 42},                   // consumer group
	{68, 68, 11, 11, 14, 68, 12, 8, 69, 68, 15, 13},          // a group with both protocols
	{11, 11, 14, 68, 68, 11, 14, 69, 13, 68, 15},             // the same, in the other order
	{91, 76, 76, 78, 0, 78, 79, 78, 77, 90, 76, 92, 42},      // share group
	{88, 88, 88, 8, 93, 89, 9, 88, 42},                       // streams group
	{22, 24, 0, 25, 28, 61, 65, 26, 9, 24, 0, 66, 26, 27},    // transaction
	{22, 0, 0, 1, 1, 2, 23, 1, 21, 35, 34},                   // records
	{19, 3, 37, 44, 32, 33, 75, 45, 46, 43, 74, 20},          // topics
	{30, 29, 31, 49, 48, 51, 50, 38, 41, 39, 40},             // security
	{44, 71, 72, 72, 18, 10, 60, 55, 57},                     // telemetry and discovery
	{62, 63, 67, 19, 56, 73, 58, 45, 63, 64, 80, 82, 81, 59}, // another broker
	{83, 84, 85, 87, 85, 86},                                 // share group state
	{}, {},
}

// Scene is a few clients that use the same names.
type Scene struct {
	*Generator
	privileged    bool
	script        []int16
	group         string
	transactional string
	topics        []string
	actors        []*actor
}

// actor is a client, and what it has learned from responses.
type actor struct {
	step     int // in the script
	member   string
	instance *string
	epoch    int32 // the generation or the member epoch
	assigned []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic

	session, sessionEpoch, shareEpoch int32
	sequences                         map[string]int32 // by topic and partition

	// learned has the fields of responses that requests repeat under the same name.
	learned map[string]any
}

// NewScene begins a scene. Privileged clients are expected to have every permission, so they avoid
// what would legitimately break the broker: its registration and its internal topics. They also
// avoid Own transactional ids, whose owner could end their transactions on other topics.
//
// Some scenes continue an earlier scene of privileged clients, and reuse its member ids, producer
// ids and epochs.
func (g *Generator) NewScene(privileged bool) *Scene {
	if len(g.past) > 0 && g.oneIn(3) {
		s := *pick(g, g.past...)
		s.privileged, s.actors = privileged, slices.Clone(s.actors)
		for i, a := range s.actors {
			copied := *a
			copied.session, copied.sessionEpoch = 0, 0 // the id of a fetch session is a secret, as in Kafka
			s.actors[i] = &copied
		}
		return &s
	}
	kind := g.rng.IntN(len(scripts))
	s := &Scene{Generator: g, privileged: privileged, script: scripts[kind]}
	s.group = fmt.Sprintf("%s%c%d", s.prefix(), 'a'+kind, g.rng.IntN(3))
	s.transactional = fmt.Sprintf("%sx%d", s.prefix(), g.rng.IntN(3))
	if privileged {
		s.transactional = fmt.Sprintf("%sx%d", pick(g, Shown, Hidden), g.rng.IntN(3))
		g.past = append(g.past, s)
	}
	for len(s.topics) < 2 {
		if topic := fmt.Sprintf("%st%d", s.prefix(), pick(g, 0, 0, 0, 1, 1, 1, 2)); !slices.Contains(s.topics, topic) {
			s.topics = append(s.topics, topic)
		}
	}
	for i := range pick(g, 1, 1, 2, 3) {
		a := &actor{sequences: map[string]int32{}, learned: map[string]any{}}
		if g.oneIn(3) {
			a.instance = new(fmt.Sprint("instance", i))
		}
		s.actors = append(s.actors, a)
	}
	return s
}

func (s *Scene) prefix() string {
	if s.privileged {
		return pick(s.Generator, Own, Own, Shown, Hidden, Hidden)
	}
	return pick(s.Generator, Own, Own, Own, Own, Shown, Hidden)
}

// Request is a generated request.
type Request struct {
	kmsg.Request
	ClientID string
	// Actor numbers the client within its scene.
	Actor int
	// Grow is nil for most requests. It grows the chosen arrays to n entries and returns true. An array
	// gets fewer entries if it would exceed maxBytes.
	Grow func(n, maxBytes int) bool
}

// growOneIn means that one in this many requests grows.
const growOneIn = 12

// Next returns the next request of the scene.
func (s *Scene) Next() *Request {
	actor := s.rng.IntN(len(s.actors))
	api := pick(s.Generator, s.cfg.APIs...)
	offScript := s.oneIn(12) || !s.privileged && s.oneIn(3)
	if a := s.actors[actor]; len(s.script) > 0 && !offScript {
		key := pick(s.Generator, s.script...)
		if !s.oneIn(6) {
			key = s.script[a.step%len(s.script)]
			a.step++
		}
		api = s.apis[key]
	}
	version := api.Max
	if s.oneIn(2) {
		version -= int16(s.rng.IntN(int(api.Max-api.Min) + 1))
	}
	r := s.Plain(actor, api.Key, version)
	if s.oneIn(6) {
		s.repeatEntry(r.Request)
	}
	for range pick(s.Generator, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 2, 3) {
		s.makeOdd(reflect.ValueOf(r.Request))
	}
	if s.oneIn(50) {
		r.ClientID = stretch(r.ClientID, protocol.MaxStringBytes, " ")
	}
	if s.oneIn(growOneIn) {
		r.Grow = s.growth(r.Request)
	}
	return r
}

// Plain returns a request with nothing odd in it.
func (s *Scene) Plain(actor int, key, version int16) *Request {
	b := builder{Scene: s, actor: s.actors[actor], req: protocol.NewRequest(key, version), topic: s.topics[0]}
	b.build()
	return &Request{Request: b.req, ClientID: "odd", Actor: actor}
}

// Observe gives the scene the response to one of its requests.
func (s *Scene) Observe(r *Request, resp kmsg.Response) {
	a, v := s.actors[r.Actor], reflect.ValueOf(resp).Elem()
	var code protocol.ErrorCode
	if f := v.FieldByName("ErrorCode"); f.IsValid() {
		code = protocol.ErrorCode(f.Int())
	}
	switch code {
	case protocol.None, protocol.MemberIDRequired:
		a.learn(v)
	case protocol.UnknownMemberID, protocol.FencedMemberEpoch:
		a.member, a.epoch = "", 0
	}
	switch resp := resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if resp.Assignment != nil {
			a.assigned = resp.Assignment.Topics
		}
	case *kmsg.FetchResponse:
		if a.sessionEpoch++; resp.SessionID != a.session {
			a.session, a.sessionEpoch = resp.SessionID, 1
		}
		if a.session == 0 {
			a.sessionEpoch = 0
		}
	case *kmsg.ShareFetchResponse, *kmsg.ShareAcknowledgeResponse:
		if a.shareEpoch++; code != protocol.None {
			a.shareEpoch = 0
		}
	}
}

// learn remembers the ids and epochs of a response.
func (a *actor) learn(resp reflect.Value) {
	for field, v := range resp.Fields() {
		if v = reflect.Indirect(v); !v.IsValid() {
			continue
		}
		switch field.Name {
		case "MemberID":
			a.member = v.String()
		case "Generation", "MemberEpoch":
			a.epoch = max(0, int32(v.Int()))
		case "ProducerID", "ProducerEpoch":
			if v.Int() >= 0 { // older versions of EndTxn have none
				a.learned[field.Name] = v.Interface()
				clear(a.sequences)
			}
		case "BrokerEpoch", "ClientInstanceID", "SubscriptionID", "HMAC":
			a.learned[field.Name] = v.Interface()
		}
	}
}

func (g *Generator) oneIn(n int) bool { return g.rng.IntN(n) == 0 }

func pick[T any](g *Generator, from ...T) T { return from[g.rng.IntN(len(from))] }
