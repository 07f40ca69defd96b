package cli

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// kubernetesObject has the fields that say what a document is. Kind is empty for kserver's own format.
type kubernetesObject struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct {
		Name                string
		Labels, Annotations map[string]string
	}
}

// kubernetesBody has all fields of a KafkaTopic, a KafkaUser or a list.
type kubernetesBody struct {
	APIVersion                   string `yaml:"apiVersion"`
	Kind, Metadata, Spec, Status yamlPart
	Items                        []yamlPart
}

// addList adds the items of a list, as kubectl get prints it.
func (p *manifestParser) addList(document yamlPart) error {
	var list kubernetesBody
	err := document.strict(&list)
	for _, item := range list.Items {
		if item.node != nil {
			err = cmp.Or(err, p.addObject(item))
		}
	}
	return err
}

// addObject adds a KafkaTopic or KafkaUser of Strimzi, and notes any other object as skipped.
func (p *manifestParser) addObject(document yamlPart) error {
	var o kubernetesObject
	if err := document.node.Decode(&o); err != nil {
		return err
	}
	line, cluster := document.node.Line, o.Metadata.Labels["strimzi.io/cluster"]
	if reason := o.whySkipped(); reason != "" {
		p.skip(line, o, reason)
		return nil
	}
	p.cluster = cmp.Or(p.cluster, cluster)
	if cluster != "" && cluster != p.cluster {
		return fmt.Errorf("line %d: the objects belong to two clusters, %q and %q; give a file for each", line, p.cluster, cluster)
	}
	var body kubernetesBody
	if err := cmp.Or(p.repeated[document.node], document.strict(&body)); err != nil {
		return err
	}
	if o.Kind == "KafkaUser" {
		p.hasObjects = true
		return p.addKafkaUser(line, o.Metadata.Name, body.Spec)
	}
	return p.addKafkaTopic(line, o, body.Spec)
}

func (p *manifestParser) skip(line int, o kubernetesObject, reason string) {
	p.Skipped = append(p.Skipped, visible(fmt.Sprintf("%s:%d: %s %s is skipped: %s", p.file, line, o.Kind, o.Metadata.Name, reason)))
}

func (p *manifestParser) addKafkaTopic(line int, o kubernetesObject, part yamlPart) error {
	var spec struct {
		TopicName  string `yaml:"topicName"`
		Partitions int32
		Replicas   int16
		Config     map[string]strimziValue
	}
	if part.node != nil {
		if err := cmp.Or(normalizeValues(part.node, "", "config"), part.strict(&spec)); err != nil {
			return err
		}
	}
	config := make(map[string]string)
	for key, value := range spec.Config {
		config[key] = strings.Join(value, ",")
	}
	name := cmp.Or(spec.TopicName, o.Metadata.Name)
	if systemTopicLoss[name] != "" { // older operators create resources for these topics
		p.skip(line, o, "the cluster manages the topic "+name+" by itself")
		return nil
	}
	p.hasObjects = true
	p.addTopic(line, ManifestTopic{Name: name, Partitions: spec.Partitions, Replicas: spec.Replicas, Config: config})
	return nil
}

// whySkipped returns "" for an object that Strimzi's operator would apply.
func (o kubernetesObject) whySkipped() string {
	switch annotations := o.Metadata.Annotations; {
	case (o.Kind != "KafkaTopic" && o.Kind != "KafkaUser") || !strings.HasPrefix(o.APIVersion, "kafka.strimzi.io/"):
		return "only Strimzi's KafkaTopic and KafkaUser are supported"
	case annotations["strimzi.io/managed"] == "false", annotations["strimzi.io/pause-reconciliation"] == "true":
		return "an annotation marks it as unmanaged or paused"
	}
	return ""
}

// strimziValue is the value of a setting, which may be written as a list.
type strimziValue []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (v *strimziValue) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*v = strimziValue{n.Value}
		return nil
	}
	return n.Decode((*[]string)(v))
}
