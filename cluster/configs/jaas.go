package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/security/sasl"
)

const (
	jaasKey       = "sasl.jaas.config"
	serverSection = "KafkaServer"
)

// loginModule is the JAAS configuration of one mechanism on one listener. It is empty if there is none.
type loginModule struct {
	sasl.JAAS
	setting Setting          // the JAAS line, or the name of the JAAS file
	section sasl.JAASSection // the file section with the module; nil for a JAAS line
}

// jaas finds the login module of a mechanism. As in Kafka, it looks first at
// listener.name.NAME.MECHANISM.sasl.jaas.config, then at the JAAS file. Finally it tries a
// sasl.jaas.config without the mechanism in its key, which Kafka ignores. jaas returns an error if
// the file is needed but cannot be used.
func (p *parser) jaas(listener, mechanism string) (loginModule, error) {
	s := forListener(p.values, listener).forMechanism(mechanism)
	line := p.jaasLine(s, mechanism)
	if p.text(sasl.JAASFileKey) == "" || strings.HasPrefix(line.setting.Key, s.prefixes[0]) {
		return line, nil
	}
	file := p.values[sasl.JAASFileKey].setting
	section, err := sasl.ReadJAASSection(p.text(sasl.JAASFileKey), strings.ToLower(listener)+"."+serverSection, serverSection)
	found := loginModule{section.Module(mechanism), file, section}
	switch {
	case line.Mechanism == "":
		return found, err
	case err != nil:
		p.noticeOnce("%s: %s has no effect: %v", file.Where, file.Key, err)
	case found.Mechanism != "":
		p.noticeOnce("%s: %s has no effect for %s at listener %s: the JAAS file overrides it", line.setting.Where, line.setting.Key, mechanism, listener)
		return found, nil
	}
	return line, nil
}

// jaasLine returns the module in sasl.jaas.config. A line without a mechanism in its key applies to
// the mechanisms that its module supports.
func (p *parser) jaasLine(s scope, mechanism string) loginModule {
	v := s.value(jaasKey)
	text, _ := v.parsed.(string)
	if text == "" {
		return loginModule{}
	}
	j, err := sasl.ParseJAAS(text)
	switch {
	case err != nil:
		p.problem(v.setting, err.Error(), `correct it, as in org.apache.kafka.common.security.plain.PlainLoginModule required username="..." password="...";`)
	case j.Serves(mechanism):
		return loginModule{JAAS: j, setting: v.setting}
	case strings.HasPrefix(v.setting.Key, s.prefixes[0]):
		p.problem(v.setting, "uses the login module for "+j.Mechanism, "use the login module for "+mechanism)
	}
	return loginModule{}
}

// reportUnusedOptions adds a notice for each option without effect in a module that is in use.
func (p *parser) reportUnusedOptions(m loginModule) {
	for _, unused := range slices.Concat(m.Unused(), m.section.Unused()) {
		p.noticeOnce("%s: %s: %s", m.setting.Where, m.setting.Key, unused)
	}
}

// noticeOnce adds a notice unless it is already there. Several listeners may cause the same notice.
func (p *parser) noticeOnce(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.notices, text) {
		p.notices = append(p.notices, text)
	}
}
