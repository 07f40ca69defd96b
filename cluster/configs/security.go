package configs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/security/sasl"
)

// Security holds the TLS and SASL settings of one listener, for inbound and outbound connections.
type Security struct {
	Protocol Protocol
	TLS      *TLS  // nil without TLS
	SASL     *SASL // nil without SASL
	// Login is the SASL client for connecting to this listener on other nodes. It is nil if this node
	// does not log in there.
	Login sasl.Client
	// HTTPS marks the entry of an HTTP service, which is not a Kafka listener.
	HTTPS bool
}

// ScramLogin names a SCRAM credential in the metadata.
type ScramLogin struct {
	User      string `json:"user"`
	Mechanism int8   `json:"mechanism"`
}

// ScramLogins returns the credentials with which this node logs in to other nodes.
func (n *Network) ScramLogins() (out []ScramLogin) {
	mechanisms := map[string]int8{sasl.ScramSHA256: int8(sasl.SHA256), sasl.ScramSHA512: int8(sasl.SHA512)}
	for _, listener := range []string{n.InterBroker, n.ToController} {
		if login := n.Security[listener].Login; login != nil && mechanisms[login.Name()] != 0 {
			out = append(out, ScramLogin{sasl.User(login), mechanisms[login.Name()]})
		}
	}
	return slices.Compact(out)
}

// buildSecurity fills n.Security once the listeners are known. A controller listener without a
// security protocol defaults to PLAINTEXT if all broker listeners use PLAINTEXT.
func (p *parser) buildSecurity(b *Broker, controllers []string, protocols map[string]Protocol) {
	n := &b.Network
	n.Security = make(map[string]Security)
	protected := false
	for _, l := range n.Listeners {
		n.Security[l.Name] = Security{Protocol: protocols[l.Name]}
		protected = protected || protocols[l.Name] != Plaintext
	}
	n.ToController = controllers[0]
	reached := names(n.Controller)
	if !b.Roles.Controller {
		reached = controllers[:1]
	}
	for _, name := range reached {
		protocol, mapped := protocols[name]
		if !mapped && protected {
			p.fail("controller.listener.names", fmt.Sprintf("listener %s has no security protocol", name),
				fmt.Sprintf("add %s:SSL to listener.security.protocol.map, or %s:PLAINTEXT "+
					"if only this cluster's nodes can reach its port", name, name))
		}
		n.Security[name] = Security{Protocol: protocol}
	}
	for _, name := range sortedKeys(n.Security) {
		s := n.Security[name]
		if s.Protocol.TLS() {
			s.TLS = p.buildTLS(name, s.Protocol, len(n.Controller) > 0 || slices.Contains(names(n.Listeners), name))
		}
		n.Security[name] = s
	}
	p.buildLogins(b, controllers[0])
	p.buildHTTPS(b, protocols)
	p.tellUnused(n, controllers, protocols)
}

// tellUnused adds notices for settings of unknown listeners, and for ssl.* settings where TLS is not used.
func (p *parser) tellUnused(n *Network, controllers []string, protocols map[string]Protocol) {
	encrypted := func(s Security) bool { return s.TLS != nil }
	none := !slices.ContainsFunc(slices.Collect(maps.Values(n.Security)), encrypted)
	for _, key := range sortedKeys(p.values) {
		v := p.values[key]
		listener, base, own := splitListenerKey(key)
		if !own {
			base = key
		}
		listener, _, _ = strings.Cut(listener, ".") // a mechanism may follow
		_, mapped := protocols[listener]
		reason := ""
		switch {
		case v.setting.Layer == FromDefault, v.def.Support != Obeyed, v.def.Default != nil && v.text != nil && *v.text == *v.def.Default:
		case own && !mapped && !slices.Contains(controllers, listener):
			reason = "listener.security.protocol.map has no such listener"
		case !strings.HasPrefix(base, "ssl."):
		case own && !protocols[listener].TLS():
			reason = "this listener is not encrypted"
		case !own && none:
			reason = "no listener uses SSL or SASL_SSL"
		}
		if reason != "" {
			p.notices = append(p.notices, fmt.Sprintf("%s: %s has no effect: %s", v.setting.Where, v.setting.shown(v.def.Sensitive()), reason))
		}
	}
}

// scope looks up values for one listener: listener.name.NAME.KEY overrides KEY.
type scope struct {
	values   map[string]value
	prefixes []string // prefixes of the overriding keys, highest precedence first
}

// forListener returns the values for a listener.
func forListener(values map[string]value, name string) scope {
	return scope{values: values, prefixes: []string{listenerPrefix + strings.ToLower(name) + "."}}
}

// forMechanism returns the scope of one SASL mechanism of the listener:
// listener.name.NAME.MECHANISM.KEY overrides all other forms of KEY.
func (s scope) forMechanism(name string) scope {
	own := s.prefixes[0] + strings.ToLower(name) + "."
	return scope{values: s.values, prefixes: append([]string{own}, s.prefixes...)}
}

// value returns the value with the highest precedence. Its setting names the key that supplied it.
func (s scope) value(key string) value {
	for _, prefix := range s.prefixes {
		if v, ok := s.values[prefix+key]; ok {
			return v
		}
	}
	return s.values[key]
}

// text returns "" for null.
func (s scope) text(key string) string {
	text, _ := s.value(key).parsed.(string)
	return text
}

// list returns nil for null.
func (s scope) list(key string) []string {
	items, _ := s.value(key).parsed.([]string)
	return items
}

func (s scope) long(key string) int64 { return s.value(key).parsed.(int64) }

// splitListenerKey splits listener.name.NAME.KEY, where KEY is a broker key. listener is NAME in
// upper case, or NAME.MECHANISM for the key of a SASL mechanism.
func splitListenerKey(key string) (listener, base string, ok bool) {
	rest, ok := strings.CutPrefix(key, listenerPrefix)
	for base = rest; ok; {
		if _, base, ok = strings.Cut(base, "."); !ok {
			break
		}
		if _, known := brokerTable.byName[base]; known {
			listener = strings.ToUpper(strings.TrimSuffix(rest, "."+base))
			return listener, base, listener != ""
		}
	}
	return "", "", false
}

// perListener reports whether a listener can override a key.
func perListener(key string) bool {
	return strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.") ||
		slices.Contains([]string{"connections.max.reauth.ms", "principal.builder.class", maxConnections, maxCreationRate}, key)
}

// listenerKey defines listener.name.NAME.KEY.
func listenerKey(key string) (*Def, bool) {
	_, base, ok := splitListenerKey(key)
	if !ok {
		return nil, false
	}
	d := brokerTable.byName[base]
	if !perListener(base) {
		own := &Def{Name: key, Type: d.Type, Support: Refused, Note: "this key cannot be set per listener in this version; set " + base}
		if d.Support != Obeyed {
			own.Support, own.Note = Inert, d.Note
		}
		return own, true
	}
	own := *d
	own.Name, own.Default, own.KafkaDefault, own.Update = key, nil, nil, PerBroker
	own.Doc = "The same as " + base + ", for one listener."
	return &own, true
}
