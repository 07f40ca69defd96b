package controller

import (
	"math"
	"net/netip"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// The quota keys (Kafka's QuotaConfig).
const (
	QuotaProducerBytes       = "producer_byte_rate"
	QuotaConsumerBytes       = "consumer_byte_rate"
	QuotaRequestPercentage   = "request_percentage"
	QuotaControllerMutations = "controller_mutation_rate"
	QuotaConnections         = "connection_creation_rate"
)

// quotaKey describes the entities and values that a quota key accepts.
type quotaKey struct {
	ofIP     bool
	integral string  // Kafka's name of the integer type, with "a" or "an"; "" if fractions are allowed
	max      float64 // maximum value, if integral is set
}

var quotaKeys = map[string]quotaKey{
	QuotaProducerBytes:       {integral: "a LONG", max: math.MaxInt64},
	QuotaConsumerBytes:       {integral: "a LONG", max: math.MaxInt64},
	QuotaRequestPercentage:   {},
	QuotaControllerMutations: {},
	QuotaConnections:         {ofIP: true, integral: "an INT", max: math.MaxInt32},
}

// QuotaChange sets or removes one quota.
type QuotaChange struct {
	Key    string
	Value  float64
	Remove bool
}

// QuotaAlteration changes the quotas of one entity atomically.
type QuotaAlteration struct {
	Parts   []metadata.QuotaPart
	Changes []QuotaChange
}

// AlterClientQuotas changes the quotas of each entity independently. done gets one result per entity,
// in request order: nil if the change is in effect. With validateOnly nothing is changed. After the
// timeout every result is REQUEST_TIMED_OUT, but the quotas may still be changed.
//
// Unlike Kafka's controller, it does not resolve host names, and it changes nothing for an entity that
// appears twice.
func (c *Controller) AlterClientQuotas(timeout time.Duration, alterations []QuotaAlteration, validateOnly bool, done func([]*protocol.Error)) {
	changeEach(c, timeout, validateOnly,
		func(image *metadata.MetadataImage) ([]*protocol.Error, []metadata.Record) {
			return planQuotas(image, alterations)
		},
		allFail(len(alterations)), done)
}

// planQuotas validates a request and returns its results and the records of the valid changes.
func planQuotas(image *metadata.MetadataImage, alterations []QuotaAlteration) ([]*protocol.Error, []metadata.Record) {
	times := make(map[metadata.QuotaEntity]int, len(alterations))
	for i := range alterations {
		if e, _, ok := metadata.QuotaEntityOf(alterations[i].Parts); ok {
			times[e]++
		}
	}
	results := make([]*protocol.Error, len(alterations))
	var records []metadata.Record
	for i := range alterations {
		a := &alterations[i]
		e, unknown, ok := metadata.QuotaEntityOf(a.Parts)
		var changes []metadata.Record
		switch {
		case !ok:
			results[i] = protocol.Errorf(protocol.InvalidRequest, "Unhandled client quota entity type: %s", unknown)
		case times[e] > 1:
			results[i] = protocol.Errorf(protocol.InvalidRequest, "Ignoring duplicate entity %s", e)
		default:
			changes, results[i] = planEntity(image, e, a.Changes)
		}
		records = append(records, changes...)
	}
	return results, records
}

// planEntity validates the changes to one entity and returns their records. Unchanged quotas get no record.
func planEntity(image *metadata.MetadataImage, e metadata.QuotaEntity, changes []QuotaChange) ([]metadata.Record, *protocol.Error) {
	if err := checkEntity(e); err != nil {
		return nil, err
	}
	before := image.ClientQuotas(e)
	seen := make(map[string]bool, len(changes))
	var records []metadata.Record
	for _, ch := range changes {
		if seen[ch.Key] {
			return nil, protocol.Errorf(protocol.InvalidRequest, "Ignoring duplicate entity %s", e)
		}
		seen[ch.Key] = true
		old, has := before[ch.Key]
		switch {
		case ch.Remove && has:
			records = append(records, &metadata.ClientQuotaRecord{Entity: e, Key: ch.Key, Remove: true})
		case ch.Remove:
		default:
			if err := checkQuota(e, ch.Key, ch.Value); err != nil {
				return nil, err
			}
			if !has || old != ch.Value {
				records = append(records, &metadata.ClientQuotaRecord{Entity: e, Key: ch.Key, Value: ch.Value})
			}
		}
	}
	return records, nil
}

// checkEntity rejects an entity that cannot have quotas.
func checkEntity(e metadata.QuotaEntity) *protocol.Error {
	for _, p := range e.Parts() {
		if p.Name != nil && *p.Name == "" {
			return protocol.Errorf(protocol.InvalidRequest, "Empty %s not supported", p.Type)
		}
	}
	switch {
	case e == metadata.QuotaEntity{}:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid empty client quota entity")
	case e.IP.Set && (e.User.Set || e.ClientID.Set):
		return protocol.Errorf(protocol.InvalidRequest, "Invalid quota entity combination, IP entity should not be combined with User or ClientId")
	case e.IP.Set && !e.IP.Default:
		if _, err := netip.ParseAddr(e.IP.Name); err != nil {
			return protocol.Errorf(protocol.InvalidRequest, "%s is not a valid IP or resolvable host.", e.IP.Name)
		}
	}
	return nil
}

// checkQuota rejects a key that does not apply to the entity, and a value that is out of range.
func checkQuota(e metadata.QuotaEntity, key string, value float64) *protocol.Error {
	k, ok := quotaKeys[key]
	_, fraction := math.Modf(value)
	switch {
	case !ok || k.ofIP != e.IP.Set:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid configuration key %s", key)
	case !(value > 0): // also catches NaN
		return protocol.Errorf(protocol.InvalidRequest, "Quota %s must be greater than 0", key)
	case k.integral != "" && value > k.max:
		return protocol.Errorf(protocol.InvalidRequest, "Proposed value for %s is too large for %s.", key, k.integral)
	case k.integral != "" && fraction > 1e-6:
		return protocol.Errorf(protocol.InvalidRequest, "%s cannot be a fractional value.", key)
	case math.IsInf(value, 1):
		return protocol.Errorf(protocol.InvalidRequest, "Quota %s must be finite", key)
	}
	return nil
}
