package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// strimziUser is the spec of a KafkaUser.
type strimziUser struct {
	Authentication *strimziAuthentication
	Authorization  *struct {
		Type string
		ACLs []yamlPart
	}
	Quotas map[string]string
	// Template describes the Secret that Strimzi's operator writes. It has no meaning for a cluster.
	Template yamlPart
}

type strimziAuthentication struct {
	Type     string
	Password *struct {
		ValueFrom struct {
			SecretKeyRef struct {
				Name, Key string
				Optional  bool // Strimzi requires the Secret regardless
			} `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
}

type strimziACL struct {
	Type, Host, Operation string
	Operations            []string
	Resource              struct {
		Type, Name  string
		PatternType string `yaml:"patternType"`
	}
}

// strimziQuotas maps the quotas of a KafkaUser to Kafka's keys.
var strimziQuotas = map[string]string{
	"producerByteRate": "producer_byte_rate", "consumerByteRate": "consumer_byte_rate",
	"requestPercentage": "request_percentage", "controllerMutationRate": "controller_mutation_rate",
}

// addKafkaUser adds the user, the ACLs and the quotas of a KafkaUser. The manifest gets only the sections that spec has, so that
// --prune deletes nothing of a kind about which the file is silent.
func (p *manifestParser) addKafkaUser(line int, name string, part yamlPart) error {
	var spec strimziUser
	if part.node != nil {
		if err := part.strict(&spec); err != nil {
			return err
		}
	}
	if name == "" {
		return fmt.Errorf("line %d: the user has no name", line)
	}
	switch a := spec.Authentication; {
	case a == nil:
	case a.Type == "scram-sha-512":
		p.addUser(line, a.scramUser(name))
	case (a.Type == "tls" || a.Type == "tls-external") && a.Password == nil:
		name = "CN=" + name
	default:
		return fmt.Errorf("line %d: authentication: give the type scram-sha-512, or tls or tls-external without a password", line)
	}
	if a := spec.Authorization; a != nil {
		if a.Type != "simple" {
			return fmt.Errorf("line %d: authorization: give the type simple", line)
		}
		if err := p.addStrimziACLs(userPrefix+name, a.ACLs); err != nil {
			return err
		}
	}
	if spec.Quotas == nil {
		return nil
	}
	limits := make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(spec.Quotas)) {
		if strimziQuotas[key] == "" {
			return fmt.Errorf("line %d: quotas: unknown field %s", line, visible(key))
		}
		limits[strimziQuotas[key]] = spec.Quotas[key]
	}
	p.Quotas.declare()
	if len(limits) > 0 {
		p.addQuota(line, manifestQuota{Entity: quotaEntity{User: &name}, Limits: limits})
	}
	return nil
}

// scramUser returns a user whose password is in a mounted Secret: the one that a names, or else the one that Strimzi generates.
func (a *strimziAuthentication) scramUser(name string) manifestUser {
	file := name + "/password"
	if a.Password != nil {
		ref := a.Password.ValueFrom.SecretKeyRef
		file = ref.Name + "/" + ref.Key
	}
	return manifestUser{Name: name, PasswordFile: &file, Mechanisms: []string{a.Type}, inSecret: true, generated: a.Password == nil}
}

func (p *manifestParser) addStrimziACLs(principal string, rules []yamlPart) error {
	p.ACLs.declare()
	for _, part := range rules {
		if part.node == nil {
			continue
		}
		var rule strimziACL
		if err := part.strict(&rule); err != nil {
			return err
		}
		entry, err := rule.convert(principal)
		if err != nil {
			return fmt.Errorf("line %d: %w", part.node.Line, err)
		}
		p.addACL(part.node.Line, entry)
	}
	return nil
}

func (r strimziACL) convert(principal string) (manifestACL, error) {
	entry := manifestACL{Principal: principal, Host: r.Host, Permission: r.Type, Resource: r.Resource.Type, Operations: r.Operations}
	if r.Operation != "" && r.Operations != nil {
		return entry, errors.New("give operation or operations, not both")
	}
	if r.Operation != "" {
		entry.Operations = []string{r.Operation}
	}
	if r.Resource.Type == "cluster" { // Strimzi ignores its name
		return entry, nil
	}
	entry.Name = r.Resource.Name
	switch cmp.Or(r.Resource.PatternType, "literal") {
	case "literal":
	case "prefix":
		entry.Pattern = "prefixed"
	default:
		return entry, errors.New("patternType: give literal or prefix")
	}
	return entry, nil
}
