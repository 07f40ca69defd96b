package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/internal/lazy"
	"kserver/protocol"
)

// This file judges settings that were made for Apache Kafka, before kserver starts with them.

// Effect says what becomes of a setting of Kafka under kserver.
type Effect int8

const (
	// Breaks means that kserver does not start, or not as the same node, until the node's file is changed.
	Breaks Effect = iota
	// Weakens means that kserver starts without the setting, and would then admit or serve clients wrongly.
	Weakens
	// Changes means that kserver starts and behaves differently.
	Changes
	// Informs means that the difference rarely needs action, as with a tuning key that kserver ignores.
	Informs
	// Undecided means that the effect depends on a value that Kafka does not show.
	Undecided
)

// Remark is one result of a review.
type Remark struct {
	Effect Effect
	Text   string
}

// described is the Setting.Where of a value from a DescribeConfigs response.
const described = "described"

// ReviewSettings judges the settings of a node on this machine. It reads the files that they name.
func ReviewSettings(settings []Setting) []Remark {
	p := parser{values: make(map[string]value)}
	return p.review(settings)
}

// ReviewDescribed judges a running node by its DescribeConfigs response, which must include the synonyms.
// The response has no secrets, so certificates and logins are not checked.
func ReviewDescribed(entries []Entry) (remarks []Remark) {
	var static []Setting
	for _, e := range entries {
		for _, s := range e.Synonyms {
			switch {
			case s.Name != e.Name:
			case s.Source == SourceDynamicBroker || s.Source == SourceDynamicDefault:
				remarks = append(remarks, reviewDynamic(e.Name, s.Value)...)
			case s.Source == SourceStaticBroker && s.Value == nil:
				remarks = append(remarks, reviewHidden(e.Name)...)
			case s.Source == SourceStaticBroker:
				static = append(static, Setting{Key: e.Name, Value: *s.Value, Layer: FromFile, Where: described})
			}
		}
		remarks = append(remarks, reviewDefault(e)...)
	}
	p := parser{values: make(map[string]value), withoutSecrets: true}
	for _, r := range p.review(static) {
		remarks = append(remarks, Remark{r.Effect, strings.TrimPrefix(r.Text, described+": ")})
	}
	return remarks
}

// review is ParseBroker for a node that Kafka has run so far.
func (p *parser) review(settings []Setting) (remarks []Remark) {
	p.parse(settings)
	for _, problem := range p.problems {
		remarks = append(remarks, Remark{Breaks, problem.String()})
	}
	remarks = append(remarks, p.reviewZooKeeper()...)
	remarks = append(remarks, reviewEncoding(settings)...)
	for _, key := range sortedKeys(p.values) {
		if v := p.values[key]; v.setting.Layer != FromDefault && v.def.ignores(*v.text) {
			notice := v.def.noEffect(v.setting)
			p.notices = slices.DeleteFunc(p.notices, func(other string) bool { return other == notice })
			remarks = append(remarks, Remark{v.def.effectOfIgnoring(*v.text), notice})
		}
	}
	for _, notice := range p.notices {
		remarks = append(remarks, Remark{Changes, notice})
	}
	return append(remarks, p.reviewDeviations()...)
}

// reviewZooKeeper finds the keys of a node that still depends on ZooKeeper. Otherwise they are leftovers.
func (p *parser) reviewZooKeeper() []Remark {
	const advice = "finish the migration from ZooKeeper to KRaft with Kafka first"
	if s := p.values["zookeeper.metadata.migration.enable"].setting; strings.EqualFold(trim(s.Value), "true") {
		return []Remark{{Breaks, Problem{Setting: s, Message: advice}.String()}}
	}
	if p.isSet("zookeeper.connect") && !p.isSet("process.roles") {
		return []Remark{{Breaks, "zookeeper.connect is set, and process.roles is not: " + advice}}
	}
	return nil
}

// reviewEncoding finds the lines that have another value in Kafka. It shows no value, because that may be a password.
func reviewEncoding(settings []Setting) (remarks []Remark) {
	for _, s := range settings {
		if s.NonASCII {
			remarks = append(remarks, Remark{Breaks, s.Where + ": the line has characters outside ASCII, which Kafka reads as Latin-1 " +
				`and kserver as UTF-8; to keep Kafka's value, write each of their bytes as an escape, such as \u00c2\u00a7 for § in UTF-8`})
		}
	}
	return remarks
}

// kafkaClasses is the prefix of Kafka's own Java classes.
const kafkaClasses = "org.apache.kafka."

// className matches the full name of a Java class.
var className = lazy.Regexp(`\A[a-z]\w*(\.\w+)*\.[A-Z][\w$]*\z`)

// effectOfIgnoring tells plugins from tuning. A listener's classes authenticate its clients or name their principals.
func (d *Def) effectOfIgnoring(text string) Effect {
	plugin := slices.ContainsFunc(splitList(text), func(item string) bool {
		if strings.HasSuffix(d.Name, "principal.builder.class") { // Kafka has only one
			return item != defaultPrincipalBuilder
		}
		return (d.Type == Class || className().MatchString(item)) && !strings.HasPrefix(item, kafkaClasses)
	})
	switch {
	case plugin && (perListener(d.Name) || strings.HasPrefix(d.Name, listenerPrefix)):
		return Weakens
	case plugin:
		return Changes
	}
	return Informs
}

// reviewDeviations names the defaults of kserver that the node would get, if they matter.
func (p *parser) reviewDeviations() (remarks []Remark) {
	broker := slices.Contains(p.list("process.roles"), "broker")
	for _, v := range deviations {
		effect := Informs
		switch {
		case v.Topic || p.isSet(v.Key):
			continue
		case v.Key == "log.dir" && !p.isSet("log.dirs") && (broker || !p.isSet("metadata.log.dir")), v.Key == "listeners" && broker:
			effect = Breaks
		case !v.Notable:
			continue
		}
		ours := v.Ours
		if v.Rule != "" {
			ours = "(" + v.Rule + ")"
		}
		text := fmt.Sprintf("%s is not set, and its default is %s instead of %s: %s", v.Key, ours, v.Kafka, v.Reason)
		if effect == Breaks {
			text += "; set the key"
		}
		remarks = append(remarks, Remark{effect, text})
	}
	return remarks
}

// reviewDefault finds a default that Kafka itself has changed since the node's release.
func reviewDefault(e Entry) []Remark {
	d, ok := brokerTable.byName[e.Name]
	if !ok || d.Support != Obeyed || d.Default != d.KafkaDefault || d.Default == nil || e.Source != SourceDefault || e.Value == nil {
		return nil
	}
	parsed, err := d.Parse(*e.Value)
	if err != nil || format(d.Type, parsed) == format(d.Type, kafkaDefault(d)) || strings.HasPrefix(*e.Value, kafkaClasses) {
		return nil
	}
	effect := Informs
	if strings.HasPrefix(e.Name, "log.") { // the defaults of topics
		effect = Changes
	}
	return []Remark{{effect, fmt.Sprintf("%s is not set, and its default is %s instead of %s, as in later releases of Kafka",
		e.Name, *d.Default, *e.Value)}}
}

// reviewHidden judges a key of the node's file by its name. Kafka hides secrets, and the values of
// all keys that it does not define itself.
func reviewHidden(key string) []Remark {
	d, ok := findDef(foldListener(key))
	switch {
	case !ok:
		return []Remark{{Breaks, unknownKey(Setting{Key: key}).String()}}
	case d.Support == Inert:
		return []Remark{{Informs, key + " has no effect: " + d.Note}}
	case d.Support == Refused:
		return []Remark{{Undecided, key + " is hidden, and is supported only if it is off: " + d.Note}}
	case strings.HasSuffix(key, ".class"):
		return []Remark{{Undecided, key + " is hidden, and kserver supports only Kafka's own classes"}}
	}
	return nil
}

// reviewDynamic judges a dynamic broker setting, as Live.Update would treat it. text is nil for a secret.
func reviewDynamic(key string, text *string) []Remark {
	d, ok := dynamicDef(foldListener(key))
	live := ok && d.changeable()
	if !ok {
		d, ok = findDef(foldListener(key))
	}
	switch {
	case !ok:
		return []Remark{{Changes, "the dynamic setting " + key + " has no effect: kserver does not know the key"}}
	case d.Support == Obeyed && !live:
		effect := Changes
		if d.Update != ClusterWide { // listeners and their security
			effect = Weakens
		}
		return []Remark{{effect, "the dynamic setting " + key + " has no effect: kserver reads this key only at startup; " +
			"put the value into the node's file, and delete the dynamic setting"}}
	case text == nil:
		return nil
	}
	remarks := d.review(*text)
	for i := range remarks {
		remarks[i].Text = "the dynamic setting " + remarks[i].Text
	}
	return remarks
}

// ReviewOverrides judges the settings of a topic or a group by its DescribeConfigs response.
func ReviewOverrides(entries []Entry) (remarks []Remark) {
	tables := map[Source]*table{SourceTopic: topicTable, SourceGroup: groupTable}
	for _, e := range entries {
		t, overridden := tables[e.Source]
		if !overridden {
			continue
		}
		if d, ok := t.byName[e.Name]; !ok {
			remarks = append(remarks, Remark{Changes, e.Name + " has no effect: kserver does not know the key"})
		} else if e.Value != nil {
			remarks = append(remarks, d.review(*e.Value)...)
		}
	}
	return remarks
}

// review judges a value in the cluster metadata.
func (d *Def) review(text string) []Remark {
	shown := Setting{Key: d.Name, Value: text}.shown(d.Sensitive())
	parsed, err := d.Parse(text)
	if err != nil {
		return []Remark{{Changes, shown + " has no effect: " + unreadable(d.Name, err).Error()}}
	}
	switch text = format(d.Type, parsed); {
	case d.refuses(text):
		return []Remark{{Breaks, shown + " is not supported: " + d.Note}}
	case d.Name == keyRemoteStorage && parsed == true:
		return []Remark{{Breaks, shown + " cannot be migrated: kserver cannot read Kafka's tiered storage"}}
	case (d.Name == KeySchemaValidation || d.Name == ValueSchemaValidation) && parsed == true:
		return []Remark{{Changes, shown + " has no effect until no node runs Kafka; from then on, the schemas must be in this " +
			"cluster's topic " + protocol.SchemasTopic}}
	case d.ignores(text):
		return []Remark{{d.effectOfIgnoring(text), shown + " has no effect: " + d.Note}}
	}
	return nil
}

// ControllerKeys are the keys that FindControllers reads.
var ControllerKeys = []string{
	"controller.quorum.voters", "controller.quorum.bootstrap.servers", "controller.listener.names", "listener.security.protocol.map",
}

// FindControllers tells from a broker's DescribeConfigs response how it reaches the controllers. It
// sets only Voters and Bootstrap of the Quorum, and leaves out what does not parse.
func FindControllers(entries []Entry) (Quorum, Protocol) {
	p := parser{values: make(map[string]value)}
	for _, e := range entries {
		if e.Value != nil && slices.Contains(ControllerKeys, e.Name) {
			p.takeOne(Setting{Key: e.Name, Value: *e.Value, Layer: FromFile})
		}
	}
	p.fillDefaults()
	q := Quorum{Voters: p.parseVoters("controller.quorum.voters", p.list("controller.quorum.voters")), Bootstrap: p.bootstrap()}
	protocols, _ := parseProtocolMap(p.text("listener.security.protocol.map"))
	if names := upper(p.list("controller.listener.names")); len(names) > 0 {
		return q, protocols[names[0]]
	}
	return q, Plaintext
}
