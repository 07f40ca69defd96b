package differential

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/wire"
)

const (
	// clientID is the default client id of a script's connections. Kafka includes it in member ids.
	clientID = "differential"
	// answerTimeout is the timeout for one response. No script requests a wait of more than a few hundred
	// milliseconds.
	answerTimeout = 10 * time.Second
	// settleTimeout bounds the wait for a topic to become usable or a coordinator to become available.
	settleTimeout = 20 * time.Second
	// idleTime is how long "idle" waits for a response that should not arrive.
	idleTime = 80 * time.Millisecond
	// lagTime is how long to wait for a lagging broker to apply a change.
	lagTime = 200 * time.Millisecond
	// pollInterval is the pause between checks of a condition.
	pollInterval = 10 * time.Millisecond
)

// Settings are the properties that both brokers must be started with, besides listeners and directories.
// The scripts depend on these values.
var Settings = map[string]string{
	"num.partitions":                   "4",
	"offsets.topic.num.partitions":     "4",
	"offsets.topic.replication.factor": "1",
	"group.initial.rebalance.delay.ms": "0",
	// Kafka's defaults; other tests use shorter intervals.
	"group.consumer.min.heartbeat.interval.ms": "5000",
	"group.consumer.heartbeat.interval.ms":     "5000",
	// Assign immediately: members in scripts do not wait for each other.
	"group.consumer.assignment.interval.ms":    "0",
	"group.streams.initial.rebalance.delay.ms": "0",
	"group.streams.assignment.interval.ms":     "0",
	"group.share.assignment.interval.ms":       "0",
	// Retention never runs: it would delete the records of whichever script is running, because batchTime is years ago.
	"log.initial.task.delay.ms": "86400000",
}

// Transcript holds a broker's responses for one case: one per step, by version.
type Transcript map[int16][]Answer

// Answer is the rendered text of one response. It is empty for a step without a response.
type Answer struct {
	lines   []string
	without []reduced // the text without fields in Target.More: all of them, and each alone
}

// reduced is the text of a response without some fields.
type reduced struct{ lines, omitted []string }

// answers returns the responses to step i, by version.
func (t Transcript) answers(i int) map[int16][]string {
	out := make(map[int16][]string)
	for v, steps := range t {
		out[v] = steps[i].lines
	}
	return out
}

// Target is the broker that scripts run against.
type Target struct {
	// Lagging is set for a broker that responds before a change is visible everywhere, as Apache Kafka does.
	// The "catchup" step waits for such a broker.
	Lagging bool
	// More lists fields, as Type.Field. Each response is also rendered without them.
	More []string

	addr  string
	env   environment
	ids   map[string][16]byte // the last known id of a topic of the case
	side  *wire.Conn          // for requests that are not part of a script
	from  net.IP              // source address of script connections; nil lets the system choose
	ruled bool                // a script has changed its ACLs since the last request
}

// Connect prepares a broker for scripts.
func Connect(ctx context.Context, addr string) (*Target, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	t := &Target{addr: addr, env: environment{host: host, topicNames: make(map[[16]byte]string)}, ids: make(map[string][16]byte)}
	if t.env.port, err = strconv.Atoi(port); err != nil {
		return nil, err
	}
	if t.side, err = wire.Dial(ctx, addr, clientID); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 12, []kmsg.MetadataRequestTopic{}
	resp, err := t.side.Do(req)
	if err != nil {
		return nil, err
	}
	m := resp.(*kmsg.MetadataResponse)
	if m.ClusterID != nil {
		t.env.cluster = *m.ClusterID
	}
	if t.env.place, err = findPlace(m.Brokers, t.env.port); err != nil {
		return t, err
	}
	return t, errors.Join(t.prepareTransactions(), t.prepareShares())
}

// prepareTransactions waits until the transaction coordinator is ready; Kafka starts it on first use. It
// also uses up the first producer id, because 0 is not rendered in responses.
func (t *Target) prepareTransactions() error {
	if _, err := t.side.Do(kmsg.NewPtrInitProducerIDRequest()); err != nil {
		return err
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKey = 1, 1, "any"
	if _, err := t.side.Do(find); err != nil {
		return err
	}
	if err := settle("__transaction_state", t.usable); err != nil {
		return err
	}
	if err := t.leadGroups(); err != nil {
		return err
	}
	return settle("any", func(id string) (bool, error) { return t.inTransactionState(id, "") })
}

// prepareShares waits until the share coordinator is ready, if the broker has one.
func (t *Target) prepareShares() error {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 6, 2, []string{"any:AAAAAAAAAAAAAAAAAAAAAQ:0"}
	versions, err := t.side.Do(kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return err
	}
	isShareFetch := func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey == int16(kmsg.ShareFetch) }
	if !slices.ContainsFunc(versions.(*kmsg.ApiVersionsResponse).ApiKeys, isShareFetch) {
		return nil
	}
	return settle("__share_group_state", func(topic string) (bool, error) {
		resp, err := t.side.Do(find)
		if err != nil {
			return false, err
		}
		const notAvailable = 15 // COORDINATOR_NOT_AVAILABLE
		switch resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode {
		case 0:
			return t.usable(topic)
		case notAvailable:
			return false, nil
		}
		return true, nil
	})
}

// leadGroups makes the target the coordinator of all groups.
func (t *Target) leadGroups() error {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "any"
	if _, err := t.side.Do(find); err != nil {
		return err
	}
	return settle("__consumer_offsets", t.usable)
}

// Close closes the target's connection.
func (t *Target) Close() error { return t.side.Close() }

// Run plays a case in each of its versions.
func (t *Target) Run(ctx context.Context, c *Case) (Transcript, error) {
	out := make(Transcript)
	var made []string
	for _, v := range c.Versions {
		r := &run{target: t, version: v, names: newNames(), client: clientID, conns: make(map[string]*link), numbers: make(numbering)}
		r.build = builder{names: r.names, topicID: t.topicID}
		r.render = renderer{names: r.names, env: t.env}
		steps, err := r.play(ctx, c)
		made = append(made, r.names.made()...)
		for _, l := range r.conns {
			l.conn.Close()
		}
		if err != nil {
			return nil, fmt.Errorf("case %q v%d: %w", c.Name, v, err)
		}
		out[v] = steps
		if err := t.disallow(); err != nil {
			return nil, err
		}
	}
	return out, t.forget(made)
}

// forget deletes the topics of a case, so that the next case sees few topics.
func (t *Target) forget(made []string) error {
	clear(t.env.topicNames)
	clear(t.ids)
	t.env.place.elected = false
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis, req.TopicNames = 4, 10_000, made
	_, err := t.side.Do(req) // most of the names are not topics
	return err
}

// topicID returns the id of a topic, or zero if the topic does not exist.
func (t *Target) topicID(name string) (id [16]byte, err error) {
	if id, ok := t.ids[name]; ok {
		return id, nil
	}
	m, err := t.metadata(name)
	if err == nil && m.ErrorCode == 0 {
		t.know(m.TopicID, name)
	}
	return m.TopicID, err
}

// know remembers the id of a topic of the case.
func (t *Target) know(id [16]byte, name string) {
	t.env.topicNames[id], t.ids[name] = name, id
}

// metadata describes one topic.
func (t *Target) metadata(name string) (topic kmsg.MetadataResponseTopic, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	rt := kmsg.NewMetadataRequestTopic()
	rt.Topic = &name
	req.Topics = append(req.Topics, rt)
	resp, err := t.side.Do(req)
	if err != nil {
		return topic, err
	}
	m := resp.(*kmsg.MetadataResponse)
	if len(m.Topics) != 1 {
		return topic, fmt.Errorf("metadata of %q: the response has %d topics, expected 1", name, len(m.Topics))
	}
	return m.Topics[0], nil
}

// link is a connection of a run, with its in-flight requests.
type link struct {
	conn    *wire.Conn
	waiting []wire.Sent
	held    []byte // to be written before the next request
}

// run is a case being played in one version.
type run struct {
	target  *Target
	version int16
	names   *names
	build   builder
	render  renderer
	numbers numbering
	client  string // client id of the connections made from now on
	conns   map[string]*link
	last    kmsg.Response // the last response, for let; nil if there is none
}

// play runs the steps and returns the response to each, empty for steps without a response.
func (r *run) play(ctx context.Context, c *Case) (steps []Answer, err error) {
	for i := range c.Steps {
		s := &c.Steps[i]
		answered := r.last
		lines, err := r.step(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("step %d (%s): %w", i+1, s.verb, err)
		}
		answer := Answer{lines: lines}
		if s.receive && r.last != nil && r.last != answered {
			answer.without = r.reduce(r.last)
		}
		r.numbers.numberAll(answer.lines)
		for _, less := range answer.without {
			r.numbers.numberAll(less.lines)
		}
		steps = append(steps, answer)
	}
	return steps, nil
}

// reduce renders a response again: without all the fields in Target.More, and without each one that it has.
func (r *run) reduce(resp kmsg.Response) []reduced {
	without := func(fields ...string) reduced {
		less := r.render
		less.omit, less.omitted = slices.Concat(fields, r.render.omit), nil
		lines := less.response(resp)
		slices.Sort(less.omitted)
		return reduced{lines, slices.Compact(less.omitted)}
	}
	all := without(r.target.More...)
	out := []reduced{all}
	for _, field := range all.omitted {
		out = append(out, without(field))
	}
	return out
}

func (r *run) step(ctx context.Context, s *Step) ([]string, error) {
	switch s.verb {
	case "topic":
		return nil, r.createTopic(s.words)
	case "wait":
		return nil, r.settle(s.words[0], r.target.usable)
	case "gone":
		return nil, r.settle(s.words[0], r.target.gone)
	case "state":
		return nil, r.settle(s.words[0], func(group string) (bool, error) { return r.target.inState(group, s.words[1]) })
	case "transaction":
		return nil, r.settle(s.words[0], func(id string) (bool, error) { return r.target.inTransactionState(id, s.words[1]) })
	case "produce":
		return nil, r.produce(s.words)
	case "offload":
		return nil, r.offload(ctx, s.words)
	case "member":
		return nil, r.member(ctx, s.words)
	case "sharer":
		return nil, r.sharer(ctx, s.words)
	case "let":
		return nil, r.let(s.words)
	case "client":
		r.client = r.names.expand(s.words[0])
		return nil, nil
	case "allow", "deny":
		return nil, r.rule(s.verb, s.words)
	case "catchup":
		if r.target.Lagging {
			time.Sleep(lagTime)
		}
		return nil, nil
	}
	l, err := r.link(ctx, s.conn)
	if err != nil {
		return nil, err
	}
	switch s.verb {
	case "frame", "bytes":
		p, err := hex.DecodeString(strings.Join(s.words, ""))
		if err != nil {
			return nil, err
		}
		if s.verb == "frame" {
			p = append(binary.BigEndian.AppendUint32(nil, uint32(len(p))), p...)
		}
		if err := l.conn.Write(p); err != nil && !isClosed(err) {
			return nil, err
		}
		return r.receiveFrame(s.conn, l)
	case "idle":
		if err := l.conn.WaitClosed(idleTime); err == nil {
			return []string{"closed"}, nil
		} else if strings.Contains(err.Error(), "still open") {
			return []string{"waiting"}, nil
		}
		l.conn.Close() // part of the response has been read
		delete(r.conns, s.conn)
		return []string{"answered"}, nil
	}
	return r.exchange(ctx, s, l)
}

// link returns the named connection. It connects on first use, and again after the broker has closed the
// connection.
func (r *run) link(ctx context.Context, name string) (*link, error) {
	if l, ok := r.conns[name]; ok {
		return l, nil
	}
	conn, err := wire.DialFrom(ctx, r.target.from, r.target.addr, r.client)
	if err != nil {
		return nil, err
	}
	conn.SetTimeout(answerTimeout)
	r.conns[name] = &link{conn: conn}
	return r.conns[name], nil
}

// exchange sends a request and reads the response, or does only one of the two. It retries while the
// coordinator is not available.
func (r *run) exchange(ctx context.Context, s *Step, l *link) ([]string, error) {
	if r.target.Lagging && r.target.ruled {
		time.Sleep(lagTime)
	}
	r.target.ruled = false
	deadline := time.Now().Add(settleTimeout)
	for {
		if s.send {
			if err := r.send(s, l); err != nil {
				return nil, err
			}
		}
		if !s.receive {
			return nil, nil
		}
		r.render.omit = nil
		for _, field := range s.hide {
			r.render.omit = append(r.render.omit, s.verb+"Response."+field)
		}
		lines, err := r.receive(s.conn, l)
		waiting := settling(lines) || !strings.Contains(strings.Join(lines, "\n"), s.until)
		if err != nil || !s.send || !waiting || time.Now().After(deadline) {
			return lines, err
		}
		time.Sleep(pollInterval)
		if l, err = r.link(ctx, s.conn); err != nil {
			return nil, err
		}
	}
}

// settling reports whether a response only says that the coordinator is not available yet.
func settling(lines []string) bool {
	text := strings.Join(lines, "\n")
	return strings.Contains(text, "COORDINATOR_LOAD_IN_PROGRESS") || strings.Contains(text, "NOT_COORDINATOR") ||
		strings.Contains(text, "COORDINATOR_NOT_AVAILABLE")
}

func (r *run) send(s *Step, l *link) error {
	version := r.version
	if s.version >= 0 {
		version = s.version
	}
	req, err := r.build.request(s, version)
	if err != nil {
		return err
	}
	frame, sent := l.conn.AppendFrame(nil, req)
	if s.cut > 0 || s.pad > 0 {
		frame = append(frame[:len(frame)-s.cut], make([]byte, s.pad)...)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	}
	if p, ok := req.(*kmsg.ProduceRequest); !ok || p.Acks != 0 {
		l.waiting = append(l.waiting, sent)
	}
	if l.held = append(l.held, frame...); s.joined {
		return nil
	}
	frame, l.held = l.held, nil
	if err := l.conn.Write(frame); err != nil && !isClosed(err) {
		return err
	}
	return nil
}

// receive reads the response to the oldest in-flight request.
func (r *run) receive(name string, l *link) ([]string, error) {
	if len(l.waiting) == 0 {
		return []string{"closed"}, nil // closed before this response; l is a new connection
	}
	sent := l.waiting[0]
	l.waiting = l.waiting[1:]
	r.last = nil
	frame, err := l.conn.ReadFrame()
	if err != nil {
		return r.ended(name, l, err)
	}
	if v := sent.Request.GetVersion(); sent.Request.Key() == 18 && v > 0 && len(frame) >= 6 &&
		int16(binary.BigEndian.Uint16(frame[4:])) == unsupportedVersion {
		sent.Request.SetVersion(0) // KIP-511: so that every client can read it
	}
	resp, err := wire.Decode(frame, sent)
	if err != nil {
		return nil, err
	}
	if err := r.learn(resp); err != nil {
		return nil, err
	}
	r.last = resp
	return r.render.response(resp), nil
}

const unsupportedVersion = 35

// receiveFrame reads the response to raw bytes, which have no request to decode it by.
func (r *run) receiveFrame(name string, l *link) ([]string, error) {
	frame, err := l.conn.ReadFrame()
	if err != nil {
		return r.ended(name, l, err)
	}
	return []string{"frame " + hex.EncodeToString(frame)}, nil
}

// ended describes how a connection was closed.
func (r *run) ended(name string, l *link, err error) ([]string, error) {
	if !isClosed(err) {
		return nil, err
	}
	l.conn.Close()
	delete(r.conns, name)
	return []string{"closed"}, nil
}

// isClosed reports whether the broker has closed the connection, with or without a reset.
func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed)
}

// learn remembers which ids the case's topics have.
func (r *run) learn(resp kmsg.Response) error {
	remember := func(id [16]byte, name *string) {
		if id != [16]byte{} && name != nil {
			r.target.know(id, *name)
		}
	}
	switch m := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range m.Topics {
			remember(t.TopicID, &t.Topic)
		}
	case *kmsg.MetadataResponse:
		for _, t := range m.Topics {
			remember(t.TopicID, t.Topic)
		}
	}
	return nil
}

// let captures a value from the last response: let $x = Topics.0.Partitions.0.Offset.
func (r *run) let(words []string) error {
	if len(words) != 3 {
		return errors.New("usage: let $name = Path")
	}
	if r.last == nil {
		return errors.New("there is no previous response to capture a value from")
	}
	v := reflect.ValueOf(r.last).Elem()
	for _, part := range strings.Split(words[2], ".") {
		if v.Kind() == reflect.Pointer {
			v = v.Elem()
		}
		if i, err := strconv.Atoi(part); err == nil && v.Kind() == reflect.Slice && i < v.Len() {
			v = v.Index(i)
		} else if v.Kind() == reflect.Struct {
			v = v.FieldByName(part)
		} else {
			return fmt.Errorf("the response has no field %s", words[2])
		}
	}
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	switch name := words[0]; v.Kind() {
	case reflect.String:
		r.names.bind(name, v.String())
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		r.names.number[name] = v.Int()
	case reflect.Array:
		id := v.Interface().([16]byte)
		r.names.bytes[name] = id[:]
	default:
		return fmt.Errorf("%s cannot be captured", words[2])
	}
	return nil
}

var errNotSettled = errors.New("timed out waiting for the condition")

// settle waits until ready returns true for a topic or group.
func (r *run) settle(name string, ready func(name string) (bool, error)) error {
	return settle(r.names.expand(name), ready)
}

func settle(name string, ready func(name string) (bool, error)) error {
	for deadline := time.Now().Add(settleTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if ok, err := ready(name); err != nil || ok {
			return err
		}
	}
	return fmt.Errorf("%s: %w", name, errNotSettled)
}

// inState reports whether a group of any type is in the state. An unknown group is Dead.
func (t *Target) inState(group, state string) (bool, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.Version = 4
	resp, err := t.side.Do(req)
	if err != nil {
		return false, err
	}
	for _, g := range resp.(*kmsg.ListGroupsResponse).Groups {
		if g.Group == group {
			return g.GroupState == state, nil
		}
	}
	return state == "Dead", nil
}

// inTransactionState reports whether a transactional id is in the state. An unknown id has the state "".
func (t *Target) inTransactionState(id, state string) (bool, error) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	resp, err := t.side.Do(req)
	if err != nil {
		return false, err
	}
	found := &resp.(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
	const unknown = 105 // TRANSACTIONAL_ID_NOT_FOUND
	return found.State == state && (found.ErrorCode == 0 || found.ErrorCode == unknown), nil
}

// gone reports whether the topic no longer exists.
func (t *Target) gone(name string) (bool, error) {
	m, err := t.metadata(name)
	return m.ErrorCode != 0, err
}

// usable reports whether every partition of a topic serves requests. Kafka lists a topic in its metadata
// before the topic can be used.
func (t *Target) usable(name string) (bool, error) {
	m, err := t.metadata(name)
	if err != nil || m.ErrorCode != 0 {
		return false, err
	}
	if len(t.env.place.others) > 0 {
		if ok, err := t.leads(name, m.Partitions); err != nil || !ok {
			return false, err
		}
	}
	t.know(m.TopicID, name)
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 4, -1
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = name
	for _, p := range m.Partitions {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = p.Partition, -1
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	resp, err := t.side.Do(req)
	if err != nil {
		return false, err
	}
	for _, topic := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 {
				return false, nil
			}
		}
	}
	return true, nil
}

// createTopic makes a topic: topic $t partitions=2 name=value...
func (r *run) createTopic(words []string) error {
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = r.names.expand(words[0]), 1, 1
	for _, w := range words[1:] {
		name, val, _ := strings.Cut(w, "=")
		if name == "partitions" {
			n, err := strconv.Atoi(val)
			if err != nil {
				return err
			}
			rt.NumPartitions = int32(n)
			continue
		}
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &val})
	}
	if p := r.target.env.place; len(p.others) > 0 {
		for i := range rt.NumPartitions {
			rt.ReplicaAssignment = append(rt.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: p.replicas()})
		}
		rt.NumPartitions, rt.ReplicationFactor = -1, -1
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 5, 10_000
	req.Topics = append(req.Topics, rt)
	resp, err := r.target.side.Do(req)
	if err != nil {
		return err
	}
	if t := resp.(*kmsg.CreateTopicsResponse).Topics[0]; t.ErrorCode != 0 {
		return fmt.Errorf("create topic: error code %d", t.ErrorCode)
	}
	return r.settle(words[0], r.target.usable)
}

// produce appends batches of one record: produce $t n.
func (r *run) produce(words []string) error {
	n, err := strconv.Atoi(words[1])
	if err != nil {
		return err
	}
	for i := range n {
		req := kmsg.NewPtrProduceRequest()
		req.Version, req.Acks, req.TimeoutMillis = 7, -1, 5000
		rp := kmsg.NewProduceRequestTopicPartition()
		rp.Records = wire.NewBatch(batchTime+int64(i)*1000, []byte(fmt.Sprintf("value-%d", i))).Encode()
		rt := kmsg.NewProduceRequestTopic()
		rt.Topic, rt.Partitions = r.names.expand(words[0]), append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		resp, err := r.target.side.Do(req)
		if err != nil {
			return err
		}
		if p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 {
			return fmt.Errorf("produce: error code %d", p.ErrorCode)
		}
	}
	return nil
}

// sharer joins a share group that starts at the earliest offset, and waits for an assignment: sharer $m of $g $t.
func (r *run) sharer(ctx context.Context, words []string) error {
	id := sha256.Sum256([]byte(r.names.expand(words[2]) + words[0]))
	r.names.bind(words[0], base64.RawURLEncoding.EncodeToString(id[:16])) // as Kafka writes a UUID
	return r.mustPlay(ctx,
		"IncrementalAlterConfigs v1 Resources: {ResourceType: 32, ResourceName: "+words[2]+
			", Configs: {Name: share.auto.offset.reset, Value: earliest}}",
		"DescribeConfigs v4 until=earliest Resources: {ResourceType: 32, ResourceName: "+words[2]+", ConfigNames: share.auto.offset.reset}",
		"catchup",
		"ShareGroupHeartbeat v1 until=Partitions GroupID: "+words[2]+", MemberID: "+words[0]+", SubscribedTopicNames: "+words[3],
	)
}

// offload waits until partition 0 of a tiered topic has its records below an offset only in the
// remote store: offload $t n. Later records stay local.
func (r *run) offload(ctx context.Context, words []string) error {
	retention := "IncrementalAlterConfigs v1 Resources: {ResourceType: 2, ResourceName: " + words[0] +
		", Configs: {Name: local.retention.ms, "
	if err := r.mustPlay(ctx, retention+"Value: 1}}"); err != nil {
		return err
	}
	err := r.settle(words[0], func(string) (bool, error) {
		if err := r.mustPlay(ctx, "ListOffsets v8 Topics: {Topic: "+words[0]+", Partitions: {Partition: 0, Timestamp: -4}}"); err != nil {
			return false, err
		}
		return fmt.Sprint(r.last.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset) == words[1], nil
	})
	if err != nil {
		return err
	}
	return r.mustPlay(ctx, retention+"Op: 1}}", "catchup")
}

// mustPlay plays steps that are not part of the transcript. It fails if a response has an error.
func (r *run) mustPlay(ctx context.Context, steps ...string) error {
	for _, text := range steps {
		s, err := parseStep(text, nil)
		if err != nil {
			return err
		}
		lines, err := r.step(ctx, &s)
		if err != nil {
			return err
		}
		if text := strings.Join(lines, "\n"); strings.Contains(text, "ErrorCode") || text == "closed" {
			return fmt.Errorf("%s: %s", s.verb, text)
		}
	}
	return nil
}

// member joins a group alone and takes an assignment, on the connection @name: member $m of $g.
func (r *run) member(ctx context.Context, words []string) error {
	steps := []string{
		"JoinGroup v3 Group: " + words[2] + ", SessionTimeoutMillis: 30000, RebalanceTimeoutMillis: 30000, ProtocolType: consumer, " +
			"Protocols: {Name: range, Metadata: subscription(topic)}",
		"SyncGroup v2 Group: " + words[2] + ", Generation: 1, MemberID: " + words[0] +
			", GroupAssignment: {MemberID: " + words[0] + ", MemberAssignment: assignment}",
	}
	for i, text := range steps {
		if err := r.mustPlay(ctx, "@"+words[0][1:]+" "+text); err != nil {
			return err
		}
		if i == 0 {
			if err := r.let([]string{words[0], "=", "MemberID"}); err != nil {
				return err
			}
		}
	}
	return nil
}
