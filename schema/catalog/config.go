package catalog

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Config holds settings by their names in the answer to GET /config. It keeps those that another registry has
// stored and this one does not know.
type Config map[string]json.RawMessage

const (
	levelField = "compatibilityLevel"
	// levelUpdateField is the name of the level in an update.
	levelUpdateField = "compatibility"
	policyField      = "compatibilityPolicy"
	aliasField       = "alias"
	validateField    = "validateNewSchemas"
)

// setting returns the value of a field, or the zero value.
func setting[T any](config Config, field string) (value T) {
	if raw := config[field]; raw != nil && json.Unmarshal(raw, &value) != nil {
		return *new(T)
	}
	return value
}

func (config Config) metadata(field string) *metadata {
	m := setting[*metadata](config, field)
	m.normalize()
	return m
}

func (config Config) ruleSet(field string) *ruleSet {
	s := setting[*ruleSet](config, field)
	s.normalize()
	return s
}

// validatesNewSchemas reports whether a new version must be free of what a stored one may have: the mistakes that
// parsing tolerates, and references to soft-deleted versions.
func (config Config) validatesNewSchemas() bool { return string(config[validateField]) != "false" }

func (config Config) changesContracts() bool {
	return slices.ContainsFunc([]string{"defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"},
		func(field string) bool { return config[field] != nil })
}

// settings returns the fields of a record's value that are settings.
func (config Config) settings() Config {
	settings := Config{}
	for field, value := range config {
		if given(value) && field != "subject" && field != "offset" && field != "ts" {
			settings[field] = value
		}
	}
	return settings
}

func (config Config) size() int64 {
	size := 2 * itemBytes
	for field, value := range config {
		size += itemBytes + len(field) + len(value)
	}
	return int64(size)
}

// scopes returns where a subject or a context gets its settings from, the most general first.
func scopes(subject string) []string {
	context, _ := Split(subject)
	return slices.Compact([]string{":" + globalContext + ":", Join(context, ""), subject})
}

func (c *Catalog) effectiveConfig(subject string) Config {
	effective := Config{levelField: json.RawMessage(`"` + levelBackward + `"`)}
	for _, scope := range scopes(subject) {
		config, _ := c.configs.get(scope)
		delete(effective, aliasField)
		maps.Copy(effective, config)
	}
	return effective
}

// Config returns the settings of a subject or a context, always with a level. Unless inherit is set, it returns only
// their own, and fails if there are none. The default context always has settings.
func (c *Catalog) Config(subject string, inherit bool) (Config, error) {
	subject = canonical(subject)
	effective := c.effectiveConfig(subject)
	if inherit || isTop(subject) {
		return effective, nil
	}
	own, ok := c.configs.get(subject)
	if !ok {
		return nil, refuse(ConfigNotFound, "Subject '%s' has no compatibility level of its own.", subject)
	}
	return mergeMaps(Config{levelField: effective[levelField]}, own), nil
}

func isTop(scope string) bool { return scope == "" || scope == ":"+globalContext+":" }

// Alias returns the subject that a subject is an alias of, or else the subject itself. No other method follows
// aliases, so that the caller can authorize the subject that is really used.
func (c *Catalog) Alias(subject string) string {
	subject = canonical(subject)
	if config, _ := c.configs.get(subject); config[aliasField] != nil {
		if _, name := Split(subject); name != "" && setting[string](config, aliasField) != "" {
			return relativeTo(subject, setting[string](config, aliasField))
		}
	}
	return subject
}

// SetConfig plans a change of the settings of a subject or a context. update is the body of PUT /config, in which
// the level is "compatibility": a field that is absent stays, and one that is null or "" is removed. It returns the
// body of the answer.
func (c *Catalog) SetConfig(subject string, update Config) (Config, []Record, error) {
	subject, err := qualifyNew(subject, true)
	if err != nil {
		return nil, nil, err
	}
	old, _ := c.configs.get(subject)
	config, answer := mergeMaps(old, nil), Config{}
	for _, field := range slices.Sorted(maps.Keys(update)) {
		value, stored := update[field], field
		if field == levelUpdateField {
			stored = levelField
		}
		switch {
		case field == levelField && given(update[levelUpdateField]):
			// Some clients send both names.
		case !given(value) || string(value) == `""` && stored != levelField:
			delete(config, stored)
		default:
			if value, err = checkSetting(subject, stored, value); err != nil {
				return nil, nil, err
			}
			config[stored], answer[field] = value, value
		}
	}
	if len(update) == 0 {
		return nil, nil, refuse(InvalidConfig, "The request has no setting, such as \"compatibility\".")
	}
	if err := c.checkWritable(subject); err != nil {
		return nil, nil, err
	}
	if subject != "" {
		config["subject"] = marshal(subject)
	}
	return answer, []Record{key{Type: keyConfig, Subject: subject}.record(config)}, nil
}

// checkSetting returns the form in which a setting is stored.
func checkSetting(subject, field string, value json.RawMessage) (json.RawMessage, error) {
	var text string
	isText, isBool := json.Unmarshal(value, &text) == nil, string(value) == "true" || string(value) == "false"
	invalid := func(advice string) (json.RawMessage, error) {
		return nil, refuse(InvalidConfig, "Invalid %.100s %.100s: %s.", field, value, advice)
	}
	switch field {
	case levelField:
		level := strings.ToUpper(text)
		if level != levelNone && !slices.Contains([]string{levelBackward, levelForward, levelFull}, strings.TrimSuffix(level, transitive)) {
			return invalid("use NONE, BACKWARD, FORWARD, FULL, BACKWARD_TRANSITIVE, FORWARD_TRANSITIVE or FULL_TRANSITIVE")
		}
		return marshal(level), nil
	case policyField:
		if text = strings.ToUpper(text); text != "STRICT" && text != "LENIENT" {
			return invalid("use STRICT or LENIENT")
		}
		return marshal(text), nil
	case aliasField:
		if _, name := Split(subject); name == "" {
			return invalid("only a subject can have an alias")
		}
		if _, err := qualifyNew(text, false); err != nil {
			return invalid("use the name of a subject")
		}
	case "compatibilityGroup":
		if !isText || len(text) > maxSubjectBytes {
			return invalid("use the name of a metadata property")
		}
	case "normalize", validateField:
		if text = strings.ToLower(text); text == "true" || text == "false" {
			return json.RawMessage(text), nil
		}
		if !isBool {
			return invalid("use true or false")
		}
	case "validateFields", "validateRules":
		if string(value) != "false" {
			return invalid("this registry supports only false")
		}
	case "defaultMetadata", "overrideMetadata":
		m, err := parseMetadata(value)
		return marshal(m), err
	case "defaultRuleSet", "overrideRuleSet":
		s, err := parseRuleSet(value)
		return marshal(s), err
	default:
		return invalid("this registry does not have the setting")
	}
	return value, nil
}

// DeleteConfig plans the removal of the settings of a subject or a context, and returns them.
func (c *Catalog) DeleteConfig(subject string) (Config, []Record, error) {
	subject = canonical(subject)
	old, err := c.Config(subject, false)
	if err != nil {
		return nil, nil, subjectNotFound(subject)
	}
	if err := c.checkWritable(subject); err != nil {
		return nil, nil, err
	}
	return old, c.unset(key{Type: keyConfig, Subject: subject}), nil
}
