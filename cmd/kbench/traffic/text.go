package traffic

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kserver/cmd/kbench/wire"
)

// Syntax is the reference of the lines that describe traffic.
const Syntax = `Recorded traffic is described by lines of FIELD=VALUE. The commands e2e and capacity of its scenario run all of it at once.

  topics NAME FIELD...     a topic, or several similar ones; the name is only a label
    count=1 partitions=1   the number of topics, and the partitions of each
    replicas=0             the replication factor; 0 is the cluster's default
    skew=LIST              the relative rates of the partitions, if they differ
    bursts=LIST period=N   the relative rates that follow each other in every N seconds, if they differ
    groups=3,a:1,2@40      the members of each consumer group; each group reads all these topics. The group a also reads the
                           other topics that name it. The last group reads only 40 % of the records, and falls behind
    KEY=VALUE              a setting of the topics, such as cleanup.policy=compact
  producers FIELD...       producers of the preceding topics; may be repeated
    count=1 rate=N         their number, and the records per second of all together
    name=NAME              lines with the same name are the same producers, whose requests and transactions span those lines
    size=LIST batch=LIST   the bytes of a value, where 0 is a tombstone, and the records of a batch
    request=1              the batches that a producer sends at once, each to another partition
    codec=none ratio=1     the compression, and the bytes before it for each byte after it
    acks=all               or 1 or 0
    idempotent=false       transaction=N, the records of a transaction, implies it
    keys=0 key-size=16     the number of distinct keys, and their bytes
    key-skew=0             the exponent of Zipf's law: with 1, the nth key occurs 1/n as often as the first
    headers=0 header-size=32
                           the headers of a record, and the bytes of one with its name

A LIST is a number, or numbers with their percentages: size=100:90,5KiB:10. Sizes and rates take the units of the flags.`

// The first words of the lines.
const (
	TopicsLine    = "topics"
	ProducersLine = "producers"
)

// Bounds of a description. They catch mistakes, and limit what the generator of one batch allocates.
const (
	MaxPartitions        = 100_000
	MaxClients           = 100_000
	maxValueBytes        = 64 << 20
	maxBatch             = 1_000_000
	maxBatchBytes        = 1 << 30
	maxRequest           = 10_000_000 // records
	maxKeyBytes          = 1 << 20
	maxHeaders           = 1000
	minPeriod, maxPeriod = 0.01, 86400
)

// field is a named value of a line. value is a pointer.
type field struct {
	name  string
	value any
}

func newTopics(name string) *Topics { return &Topics{Name: name, Count: 1, Partitions: 1} }

// NewProducers returns producers with the defaults of Syntax.
func NewProducers() *Producers {
	return &Producers{Count: 1, Batch: Constant(1), Request: 1, Codec: "none", Ratio: 1, Acks: "all", KeySize: 16, HeaderSize: 32}
}

func (t *Topics) fields() []field {
	return []field{
		{"count", &t.Count}, {"partitions", &t.Partitions}, {"replicas", &t.Replicas}, {"skew", &t.Skew}, {"bursts", &t.Bursts},
		{"period", &t.Period}, {"groups", &t.Groups},
	}
}

func (p *Producers) fields() []field {
	return []field{
		{"count", &p.Count}, {"rate", &p.Rate}, {"size", &p.Size}, {"batch", &p.Batch}, {"request", &p.Request}, {"codec", &p.Codec},
		{"ratio", &p.Ratio}, {"acks", &p.Acks}, {"idempotent", &p.Idempotent}, {"transaction", &p.Transaction}, {"keys", &p.Keys},
		{"key-size", &p.KeySize}, {"key-skew", &p.KeySkew}, {"headers", &p.Headers}, {"header-size", &p.HeaderSize}, {"name", &p.Name},
	}
}

func (f field) String() string {
	switch v := f.value.(type) {
	case *float64:
		return number(*v)
	case *[]Group:
		return strings.ReplaceAll(strings.Trim(fmt.Sprint(*v), "[]"), " ", ",")
	}
	return fmt.Sprint(reflect.ValueOf(f.value).Elem())
}

func (g Group) String() string {
	return strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(g.Name, ":", g.Members, "@", number(g.Percent)), ":"), "@100")
}

// groupText has no leading zero, so that 1,024 is not two groups.
var groupText = regexp.MustCompile(`^(?:([\w.-]+):)?([1-9]\d{0,4}|100000)(?:@(100|[1-9]\d?))?$`)

func parseGroups(text string) (groups []Group, _ error) {
	for item := range strings.SplitSeq(text, ",") {
		m := groupText.FindStringSubmatch(item)
		if m == nil || (m[1] != "" && slices.ContainsFunc(groups, func(g Group) bool { return g.Name == m[1] })) {
			return nil, fmt.Errorf("a group must have 1 to %d members, and be given once, as [NAME:]MEMBERS[@PERCENT]", MaxClients)
		}
		members, _ := strconv.Atoi(m[2]) // both have only digits
		percent, _ := strconv.Atoi(cmp.Or(m[3], "100"))
		groups = append(groups, Group{m[1], members, float64(percent)})
	}
	return groups, nil
}

func (f field) set(text string) (err error) {
	parse := parseNumber
	if strings.HasSuffix(f.name, "size") {
		parse = parseSize
	}
	switch v := f.value.(type) {
	case *string:
		*v = text
	case *bool:
		*v, err = strconv.ParseBool(text)
	case *float64:
		*v, err = parse(text)
	case *Rate:
		err = v.Set(text)
	case *Distribution:
		*v, err = parseDistribution(text, parse)
	case *int:
		var n float64
		n, err = parse(text)
		*v = int(n)
		if float64(*v) != n {
			return errors.New("invalid value")
		}
	case *[]Group:
		*v, err = parseGroups(text)
	}
	if errors.As(err, new(*strconv.NumError)) {
		return errors.New("invalid value")
	}
	return err
}

// changed returns the fields that differ from their defaults, as NAME=VALUE.
func changed(fields, defaults []field) (words []string) {
	for i, f := range fields {
		if text := f.String(); text != defaults[i].String() {
			words = append(words, f.name+"="+text)
		}
	}
	return words
}

// Lines returns the words of each line of the description.
func (all Traffic) Lines() (lines [][]string) {
	for _, t := range all {
		line := append([]string{TopicsLine, t.Name}, changed(t.fields(), newTopics("").fields())...)
		for _, key := range slices.Sorted(maps.Keys(t.Config)) {
			line = append(line, key+"="+t.Config[key])
		}
		lines = append(lines, line)
		for _, p := range t.Producers {
			lines = append(lines, append([]string{ProducersLine}, changed(p.fields(), NewProducers().fields())...))
		}
	}
	return lines
}

// Add adds the words of a line, of which there must be at least one.
func (all *Traffic) Add(words []string) error {
	switch {
	case slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, separator) }):
		return errors.New("a line of traffic cannot have a semicolon")
	case words[0] == TopicsLine && len(words) > 1 && !strings.Contains(words[1], "="):
		t := newTopics(words[1])
		if slices.ContainsFunc(*all, func(other *Topics) bool { return other.Name == t.Name }) {
			return fmt.Errorf("duplicate topics %s", t.Name)
		}
		*all = append(*all, t)
		t.Config = map[string]string{}
		if err := setFields(t.fields(), words[2:], t.Config); err != nil {
			return err
		}
		return cmp.Or(t.check(all.Totals()), all.checkNames())
	case words[0] == ProducersLine && len(*all) > 0:
		t, p := (*all)[len(*all)-1], NewProducers()
		var rate Rate // in bytes, it depends on the size
		if err := setFields(append([]field{{"rate", &rate}}, p.fields()...), words[1:], nil); err != nil {
			return err
		}
		p.Rate = rate.Records(p.Size.Mean())
		if t.Compacted() && p.Keys == 0 {
			return errors.New("the producers of compacted topics need keys")
		}
		t.Producers = append(t.Producers, p)
		return cmp.Or(p.check(), all.checkNames())
	}
	return errors.New("topics need a name, and producers must follow topics")
}

// setFields also stores the names with a dot in config, unless that is nil.
func setFields(fields []field, words []string, config map[string]string) error {
	seen := map[string]bool{}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		i := slices.IndexFunc(fields, func(f field) bool { return f.name == name })
		switch {
		case value == "" || seen[name]:
			return fmt.Errorf("%s: give each field once, as NAME=VALUE", word)
		case i >= 0:
			if err := fields[i].set(value); err != nil {
				return fmt.Errorf("%s: %w", word, err)
			}
		case config != nil && strings.Contains(name, "."):
			config[name] = value
		default:
			return fmt.Errorf("unknown field %s", name)
		}
		seen[name] = true
	}
	return nil
}

func (t *Topics) check(sum Totals) error {
	switch {
	case min(t.Count, t.Partitions) < 1 || max(t.Count, t.Partitions, sum.Partitions) > MaxPartitions:
		return fmt.Errorf("count and partitions must be positive, and all topics may have %d partitions", MaxPartitions)
	case t.Replicas < 0 || t.Replicas >= 1<<15:
		return errors.New("replicas is out of range")
	case len(t.Skew) > 0 && t.Skew.Max() == 0:
		return errors.New("skew needs a value above 0")
	case (t.Bursts.Max() > 0) != (t.Period >= minPeriod) || (len(t.Bursts) > 0) != (t.Period > 0) || t.Period > maxPeriod:
		return fmt.Errorf("bursts need a value above 0, and go together with a period of %v to %v seconds", minPeriod, maxPeriod)
	}
	return nil
}

// checkNames fails if two lines disagree about the clients that they share.
func (all Traffic) checkNames() (err error) {
	seen := map[string]string{}
	check := func(kind, name, fields, values string) {
		if first, known := seen[kind+name]; name != "" && known && first != values {
			err = fmt.Errorf("all lines of the %s %s must have the same %s", kind, name, fields)
		}
		seen[kind+name] = values
	}
	for _, t := range all {
		for _, g := range t.Groups {
			check("group", g.Name, "members and percentage", g.String())
		}
		for _, p := range t.Producers {
			check("producers", p.Name, "count, request, acks, idempotent and transaction",
				fmt.Sprint(p.Count, p.Request, p.Acks, p.Idempotent, p.Transaction))
		}
	}
	return err
}

func (p *Producers) check() error {
	_, err := wire.ParseCodec(p.Codec)
	switch {
	case err != nil:
		return err
	case p.Count < 1 || p.Count > MaxClients:
		return fmt.Errorf("count must be 1 to %d", MaxClients)
	case p.Rate <= 0 || len(p.Size) == 0:
		return errors.New("producers need a rate above 0, and a size")
	case p.Size.Max() > maxValueBytes || p.Batch.Max() > maxBatch || p.Batch.Max()*p.RecordBytes() > maxBatchBytes:
		return fmt.Errorf("a value may have %d bytes, and a batch %d records or %d bytes", maxValueBytes, maxBatch, maxBatchBytes)
	case slices.ContainsFunc(p.Batch, func(b Bucket) bool { return b.Value < 1 }) || p.Request < 1 || p.Ratio == 0:
		return errors.New("batch and request must be at least 1, and ratio above 0")
	case p.Request > MaxPartitions || p.Request*p.Batch.Mean() > maxRequest:
		return fmt.Errorf("a request may have %d batches, and %d records", MaxPartitions, maxRequest)
	case !slices.Contains([]string{"all", "1", "0"}, p.Acks):
		return errors.New("acks must be all, 1 or 0")
	case p.Acks != "all" && (p.Idempotent || p.Transaction > 0):
		return errors.New("idempotent and transactional producers need acks=all")
	case p.Keys < 0 || p.KeySkew > 10 || p.Headers > maxHeaders:
		return fmt.Errorf("keys must not be negative, key-skew is at most 10, and headers at most %d", maxHeaders)
	case min(p.KeySize, p.HeaderSize) < 1 || max(p.KeySize, p.HeaderSize) > maxKeyBytes:
		return fmt.Errorf("key-size and header-size must be 1 to %d", maxKeyBytes)
	}
	return nil
}

// separator joins the words of a line in a command line, which may be divided at its spaces.
const separator = ";"

// Args returns each line as one word.
func (all Traffic) Args() (args []string) {
	for _, line := range all.Lines() {
		args = append(args, strings.Join(line, separator))
	}
	return args
}

// ParseArgs is the reverse of Args.
func ParseArgs(args []string) (all Traffic, _ error) {
	for _, arg := range args {
		if err := all.Add(strings.Split(arg, separator)); err != nil {
			return nil, err
		}
	}
	return all, nil
}
