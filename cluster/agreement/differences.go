package agreement

import (
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// Fits reports whether each value of a broker that joins, or is held back, is also that of an established broker. One is enough,
// because a rolling change may be under way.
func Fits(image *metadata.MetadataImage, b *metadata.Broker) bool {
	others := established(image, nil)
	for key, value := range resolve(image, b, nil).values {
		_, known := mostCommon(others, key)
		if known && !slices.ContainsFunc(others, func(o broker) bool { v, ok := o.values[key]; return ok && v == value }) {
			return false
		}
	}
	return true
}

// Differences lists the values that differ from the most common one, by broker and key.
func Differences(image *metadata.MetadataImage) (found []operations.Difference) {
	others, usual := established(image, nil), map[string]broker{}
	for _, registration := range image.Brokers() {
		b := resolve(image, registration, nil)
		for _, key := range b.keys() {
			other, known := usual[key]
			if !known {
				if other, known = mostCommon(others, key); !known {
					continue
				}
				usual[key] = other
			}
			if b.values[key] != other.values[key] {
				found = append(found, operations.Difference{
					Node: b.id, Key: configs.BrokerKey(key), Value: b.values[key], OtherNode: other.id, OtherValue: other.values[key],
					Serious: image.HeldBack(b.id),
				})
			}
		}
	}
	return found
}

// mostCommon returns a broker with the most common value of a key, if any broker has declared one.
func mostCommon(brokers []broker, key string) (found broker, ok bool) {
	counts, most := map[string]int{}, 0
	for _, b := range brokers {
		if value, declared := b.values[key]; declared {
			if counts[value]++; counts[value] > most {
				found, most = b, counts[value]
			}
		}
	}
	return found, most > 0
}
