package agreement

import (
	"maps"
	"slices"
	"strconv"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// broker holds the result of configs.SharedValues for one broker.
type broker struct {
	id     int32
	values map[string]string
	unset  unsetKeys
}

// unsetKeys says which keys a broker leaves unset, of those that then keep more than with the same value set.
type unsetKeys struct{ logRetention, offsetsRetention bool }

func (b broker) agrees(other broker) bool {
	return maps.Equal(b.values, other.values) && b.unset == other.unset
}

// resolve returns the values that a broker would have with further dynamic settings, which may be nil.
func resolve(image *metadata.MetadataImage, b *metadata.Broker, further map[string]string) broker {
	if !b.DeclaresDefaults() {
		return broker{id: b.ID}
	}
	levels := []map[string]string{b.DeclaredDefaults(), image.Configs(metadata.BrokerResource("")), dynamic(image, b.ID), further}
	values := configs.SharedValues(levels[0], levels[1:]...)
	if b.Release() == "" && values[configs.AuthorizerClass] != "" { // 0.9.0 knows no groups, and does not say whether it takes tokens
		values[configs.GroupsClaim] = ""
	}
	return broker{b.ID, values, unsetKeys{configs.RetentionUnset(levels...), b.KeepsOffsets()}}
}

func dynamic(image *metadata.MetadataImage, id int32) map[string]string {
	return image.Configs(metadata.BrokerResource(strconv.Itoa(int(id))))
}

// established resolves the brokers that count.
func established(image *metadata.MetadataImage, further map[string]string) (brokers []broker) {
	for _, b := range image.Brokers() {
		if b.DeclaresDefaults() && !image.HeldBack(b.ID) {
			brokers = append(brokers, resolve(image, b, further))
		}
	}
	return brokers
}

func (b broker) keys() []string { return slices.Sorted(maps.Keys(b.values)) }

// Affected reports whether a change can alter any result of this package.
func Affected(d *metadata.Delta) bool {
	return d.BrokersChanged() || slices.ContainsFunc(d.Configs(), func(r metadata.ConfigResource) bool {
		return r.Type == metadata.ResourceBroker || r == metadata.HeldBackNotes
	})
}
