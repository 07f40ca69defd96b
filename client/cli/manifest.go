package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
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
	ACLs       section[manifestACL]   `yaml:"acls,omitempty"`
	Quotas     section[manifestQuota] `yaml:"quotas,omitempty"`
}

type section[T any] []T

// IsZero implements yaml.IsZeroer, so that an empty section is written.
func (s section[T]) IsZero() bool { return s == nil }

// ManifestTopic is a topic with its own settings. A count of 0 means the cluster's default for a new topic, and
// no change for an existing one.
type ManifestTopic struct {
	Name       string            `yaml:"name"`
	Partitions int32             `yaml:"partitions,omitempty"`
	Replicas   int16             `yaml:"replicas,omitempty"`
	Config     map[string]string `yaml:"config,omitempty"`
	// Where is the place of the entry, for errors.
	Where string `yaml:"-"`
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
}

type manifestQuota struct {
	Entity quotaEntity       `yaml:",inline"`
	Limits map[string]string `yaml:"limits"`
	where  string
}

// ParseManifest parses and checks a file, as far as that needs no cluster. Errors name the file and the line.
func ParseManifest(file string, text []byte) (*Manifest, error) {
	var m Manifest
	var tree yaml.Node
	var entries struct{ Topics, ACLs, Quotas []yaml.Node }
	documents := yaml.NewDecoder(bytes.NewReader(text))
	if err := documents.Decode(&tree); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s is empty; give topics, acls or quotas", file)
	} else if err != nil {
		return nil, yamlError(file, err)
	}
	var second yaml.Node
	if err := documents.Decode(&second); !errors.Is(err, io.EOF) {
		return nil, yamlError(file, cmp.Or(err, fmt.Errorf("line %d: a second document begins; give only one", second.Line)))
	}
	if err := checkValues(&tree, ""); err != nil {
		return nil, yamlError(file, err)
	}
	strict := yaml.NewDecoder(bytes.NewReader(text)) // a Node cannot refuse unknown fields
	strict.KnownFields(true)
	if err := cmp.Or(strict.Decode(&m), tree.Decode(&entries)); err != nil {
		return nil, yamlError(file, err)
	}
	var errs []error
	seen := make(map[string]int)
	// check records the error of an entry, or that an earlier entry has its key. It returns the entry's place.
	check := func(entry yaml.Node, key string, err error) string {
		where := fmt.Sprintf("%s:%d", file, entry.Line)
		if first, twice := seen[key]; twice && key != "" && err == nil {
			err = fmt.Errorf("the name collides with that in line %d", first)
		}
		if seen[key] = entry.Line; err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", where, err))
		}
		return where
	}
	for i, t := range m.Topics {
		m.Topics[i].Where = check(entries.Topics[i], "topic "+strings.ReplaceAll(t.Name, ".", "_"), t.Check()) // to Kafka, a.b is a_b
	}
	for i, a := range m.ACLs {
		_, err := a.lines()
		check(entries.ACLs[i], "", err)
	}
	for i, q := range m.Quotas {
		m.Quotas[i].where = check(entries.Quotas[i], q.Entity.String(), q.check())
	}
	return &m, errors.Join(errs...)
}

// checkValues refuses what the decoder would take for something else: a missing value for an empty one, and 1.5 for 1. It
// also refuses the first key that is repeated, because the decoder would report each pair of them.
func checkValues(n *yaml.Node, key string) error {
	var number int
	switch {
	case n.ShortTag() == "!!null":
		return fmt.Errorf(`line %d: a value is missing; write [] for an empty list, or "" for an empty text`, n.Line)
	case (key == "partitions" || key == "replicas") && (n.ShortTag() != "!!int" || n.Decode(&number) != nil || number < 1):
		return fmt.Errorf("line %d: %s: give a number of 1 or more", n.Line, key)
	}
	seen := map[string]bool{}
	for i, child := range n.Content {
		key := ""
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			if key = n.Content[i-1].Value; seen[key] {
				return fmt.Errorf("line %d: mapping key %q is repeated", n.Content[i-1].Line, key)
			}
			seen[key] = true
		}
		if err := checkValues(child, key); err != nil {
			return err
		}
	}
	return nil
}

// yamlError rewrites the library's errors as FILE:LINE: text, without the names of Go types.
func yamlError(file string, err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "yaml: "), "unmarshal errors:\n")
	text = regexp.MustCompile(`field (.*) not found in type .*`).ReplaceAllString(text, "unknown field $1")
	text = regexp.MustCompile(`cannot unmarshal !!(.*) into .*`).ReplaceAllString(text, "unexpected $1; see kserver apply --help")
	var errs []error
	for line := range strings.Lines(text) {
		line, numbered := strings.CutPrefix(strings.TrimSpace(line), "line ")
		if !numbered {
			line = " " + line
		}
		errs = append(errs, errors.New(file+":"+line))
	}
	return errors.Join(errs...)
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
		return nil, fmt.Errorf("principal %q: give it as User:NAME", a.Principal)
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
