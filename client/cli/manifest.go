package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"kserver/internal/lazy"
	"kserver/security/acl"
)

// Manifest is the YAML file of export and apply. A nil section says nothing about the cluster, whereas an
// empty one says that there is nothing of its kind.
type Manifest struct {
	// Incomplete lists what export was not allowed to see.
	Incomplete []string               `yaml:"incomplete,omitempty"`
	Topics     section[ManifestTopic] `yaml:"topics,omitempty"`
	Users      section[manifestUser]  `yaml:"users,omitempty"`
	ACLs       section[manifestACL]   `yaml:"acls,omitempty"`
	Quotas     section[manifestQuota] `yaml:"quotas,omitempty"`
	// Skipped names the Kubernetes objects of the file that are not applied, and says why.
	Skipped []string `yaml:"-"`
}

type section[T any] []T

// IsZero implements yaml.IsZeroer, so that an empty section is written.
func (s section[T]) IsZero() bool { return s == nil }

// declare makes a missing section an empty one.
func (s *section[T]) declare() {
	if *s == nil {
		*s = section[T]{}
	}
}

// ManifestTopic is a topic with its own settings. A count of 0 means the cluster's default for a new topic, and
// no change for an existing one.
type ManifestTopic struct {
	Name       string            `yaml:"name"`
	Partitions int32             `yaml:"partitions,omitempty"`
	Replicas   int16             `yaml:"replicas,omitempty"`
	Config     map[string]string `yaml:"config,omitempty"`
	// Where is the place of the entry, for errors.
	Where string `yaml:"-"`
	// Inherited are values that the topic had from its brokers when it was exported; see carriedDefaults.
	Inherited map[string]string `yaml:"inherited,omitempty"`
	// described are all values of an existing topic. uncarried are those from its brokers' settings that Inherited lacks, as key=value.
	described map[string]string
	uncarried []string
	// obsolete are the settings that a topic still has, although the broker does not know their keys.
	obsolete map[string]string
}

var topicName = lazy.Regexp(`^[\w.-]+$`) // the broker checks the rest

// Check refuses a topic that is not an application's to create or change.
func (t ManifestTopic) Check() error {
	_, leaders := t.Config[leaderReplicasKey]
	_, followers := t.Config[followerReplicasKey]
	switch {
	case t.Name == "":
		return errors.New("the topic has no name")
	case !topicName().MatchString(t.Name):
		return fmt.Errorf("%.300q is not a valid topic name", t.Name)
	case systemTopicLoss[t.Name] != "":
		return fmt.Errorf("the cluster manages the topic %s by itself: leave it out", t.Name)
	case leaders || followers:
		return errors.New("reassignments set and remove their throttles: leave these settings out")
	}
	return nil
}

// manifestACL stands for one ACL for each operation.
type manifestACL struct {
	Principal  string   `yaml:"principal"`
	Host       string   `yaml:"host,omitempty"`
	Permission string   `yaml:"permission,omitempty"`
	Resource   string   `yaml:"resource"`
	Name       string   `yaml:"name"`
	Pattern    string   `yaml:"pattern,omitempty"`
	Operations []string `yaml:"operations,flow"`
	where      string
}

type manifestQuota struct {
	Entity quotaEntity       `yaml:",inline"`
	Limits map[string]string `yaml:"limits"`
	where  string
}

// ParseManifest parses and checks a file, as far as that needs no cluster. Errors name the file and the line.
func ParseManifest(file string, text []byte) (*Manifest, error) {
	documents, err := yamlDocuments(text)
	p := manifestParser{file: file, seen: make(map[string]int), repeated: make(repeatedKeys)}
	for _, document := range documents {
		err = cmp.Or(err, p.addDocument(document))
	}
	switch {
	case err != nil:
		return nil, yamlError(file, err)
	case p.hasSections || p.hasObjects:
		return &p.Manifest, errors.Join(p.errs...)
	case len(p.Skipped) > 0:
		return nil, fmt.Errorf("%s has nothing to apply\n%s", file, strings.Join(p.Skipped, "\n"))
	}
	return nil, fmt.Errorf("%s is empty; give topics, users, acls or quotas", file)
}

// manifestParser collects the documents of a file.
type manifestParser struct {
	Manifest
	file        string
	hasSections bool           // a document in kserver's own format was added
	hasObjects  bool           // a KafkaTopic or KafkaUser was added
	cluster     string         // the cluster that Strimzi's objects name
	seen        map[string]int // the line of each topic, user and quota
	repeated    repeatedKeys
	errs        []error // of single entries
}

func (p *manifestParser) addDocument(document yamlPart) error {
	p.repeated.remove(document.node)
	var o kubernetesObject
	switch err := document.node.Decode(&o); {
	case err != nil:
		return err
	case o.Kind == "List" || o.Kind == "KafkaTopicList" || o.Kind == "KafkaUserList":
		return p.addList(document)
	case o.Kind != "":
		return p.addObject(document)
	case p.repeated[document.node] != nil:
		return p.repeated[document.node]
	case p.hasSections:
		return fmt.Errorf("line %d: a second document has topics, users, acls or quotas; put them in one", document.node.Line)
	}
	return p.addSections(document)
}

// addSections adds a document in kserver's own format.
func (p *manifestParser) addSections(document yamlPart) error {
	var m Manifest
	var entries struct{ Topics, Users, ACLs, Quotas []yaml.Node }
	if err := cmp.Or(normalizeValues(document.node, "", ""), document.strict(&m), document.node.Decode(&entries)); err != nil {
		return err
	}
	p.hasSections, p.Incomplete = true, m.Incomplete
	addSection(&p.Topics, m.Topics, entries.Topics, p.addTopic)
	addSection(&p.Users, m.Users, entries.Users, p.addUser)
	addSection(&p.ACLs, m.ACLs, entries.ACLs, p.addACL)
	addSection(&p.Quotas, m.Quotas, entries.Quotas, p.addQuota)
	return nil
}

// addSection declares all if the document has that section, and calls add for each of its entries.
func addSection[T any](all *section[T], entries section[T], nodes []yaml.Node, add func(line int, entry T)) {
	if entries != nil {
		all.declare()
	}
	for i, entry := range entries {
		add(nodes[i].Line, entry)
	}
}

func (p *manifestParser) addTopic(line int, t ManifestTopic) {
	for _, values := range []map[string]string{t.Config, t.Inherited} {
		for key, value := range values {
			if !strings.HasSuffix(key, ".ratio") && !strings.HasSuffix(key, ".version") {
				values[key] = wholeNumber(value)
			}
		}
	}
	t.Where = p.check(line, "topic "+strings.ReplaceAll(t.Name, ".", "_"), t.Check()) // to Kafka, a.b is a_b
	p.Topics = append(p.Topics, t)
}

func (p *manifestParser) addUser(line int, u manifestUser) {
	u.Name = userName(u.Name)
	u.where = p.check(line, "password of "+u.Name, u.check()) // the key differs from that of the user's quota
	p.Users = append(p.Users, u)
}

func (p *manifestParser) addACL(line int, a manifestACL) {
	_, err := a.lines()
	a.where = p.check(line, "", err)
	p.ACLs = append(p.ACLs, a)
}

func (p *manifestParser) addQuota(line int, q manifestQuota) {
	q.where = p.check(line, q.Entity.String(), q.check())
	p.Quotas = append(p.Quotas, q)
}

// check records the error of an entry, or that an earlier entry has its key. It returns the entry's place.
func (p *manifestParser) check(line int, key string, err error) string {
	where := fmt.Sprintf("%s:%d", p.file, line)
	if first, twice := p.seen[key]; twice && key != "" && err == nil {
		err = fmt.Errorf("the name collides with that in line %d", first)
	}
	if p.seen[key] = line; err != nil {
		p.errs = append(p.errs, fmt.Errorf("%s: %w", where, err))
	}
	return where
}

// lines checks the entry and returns its ACLs.
func (a manifestACL) lines() (lines []aclLine, err error) {
	kind, _ := kmsg.ParseACLResourceType(a.Resource)
	pattern, _ := kmsg.ParseACLResourcePatternType(cmp.Or(a.Pattern, "literal"))
	permission, _ := kmsg.ParseACLPermissionType(cmp.Or(a.Permission, "allow"))
	if kind == kmsg.ACLResourceTypeCluster {
		a.Name = cmp.Or(a.Name, acl.ClusterName)
	}
	principalType, principal, _ := strings.Cut(a.Principal, ":")
	_, subnetErr := netip.ParsePrefix(a.Host)
	switch {
	case principalType == "" || principal == "":
		return nil, fmt.Errorf("principal %q: give it as User:NAME or Group:NAME", a.Principal)
	case strings.Contains(a.Host, "/") && subnetErr != nil:
		return nil, fmt.Errorf("host %q: give an IP address, a subnet or *", a.Host)
	case kind <= kmsg.ACLResourceTypeAny:
		return nil, fmt.Errorf("resource %q: give topic, group, transactional_id, cluster, delegation_token or user", a.Resource)
	case a.Name == "":
		return nil, errors.New("the resource has no name")
	case kind == kmsg.ACLResourceTypeCluster && a.Name != acl.ClusterName:
		return nil, fmt.Errorf("name %q: the name of the cluster is %s", a.Name, acl.ClusterName)
	case pattern != kmsg.ACLResourcePatternTypeLiteral && pattern != kmsg.ACLResourcePatternTypePrefixed:
		return nil, fmt.Errorf("pattern %q: give literal or prefixed", a.Pattern)
	case permission <= kmsg.ACLPermissionTypeAny:
		return nil, fmt.Errorf("permission %q: give allow or deny", a.Permission)
	case len(a.Operations) == 0:
		return nil, errors.New("give the operations, such as [read, write]")
	}
	ops, err := parseOperations(a.Operations)
	for _, op := range ops {
		lines = append(lines, newACLLine(kind, a.Name, pattern, a.Principal, cmp.Or(a.Host, acl.Wildcard), op, permission))
	}
	return lines, err
}

func (q manifestQuota) check() error {
	if e := q.Entity; (e.IP == nil) == (e.User == nil && e.ClientID == nil) {
		return errors.New("select the clients with user, client_id, both, or ip")
	}
	for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
		if _, err := parseQuotas([]string{key + "=" + q.Limits[key]}); err != nil {
			return err
		}
	}
	return nil
}
