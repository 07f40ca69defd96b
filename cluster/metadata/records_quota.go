package metadata

import (
	"fmt"
	"maps"
	"math"

	"kserver/protocol/flexible"
)

// ClientQuotaRecord sets or removes one client quota.
type ClientQuotaRecord struct {
	Entity QuotaEntity
	Key    string
	Value  float64 // ignored if Remove is set
	Remove bool
}

func (r *ClientQuotaRecord) kind() (recordType, int16) { return typeClientQuota, 0 }

func (r *ClientQuotaRecord) appendFields(dst []byte) []byte {
	parts := r.Entity.Parts()
	dst = append(dst, byte(len(parts)+1))
	for _, p := range parts {
		dst = flexible.NoTags(flexible.AppendNullableString(flexible.AppendString(dst, p.Type), p.Name))
	}
	dst = flexible.AppendString(dst, r.Key)
	dst = flexible.AppendInt64(dst, int64(math.Float64bits(r.Value)))
	return flexible.NoTags(flexible.AppendBool(dst, r.Remove))
}

func readClientQuota(r *flexible.Reader, _ int16) Record {
	out := &ClientQuotaRecord{}
	for range r.Length(3) {
		kind, name := r.String(), r.NullableString()
		r.Tags(nil)
		if r.Err() == nil && !out.Entity.set(kind, name) {
			r.Fail("invalid quota entity type %q", kind)
		}
	}
	out.Key = r.String()
	if out.Value = math.Float64frombits(uint64(r.Int64())); math.IsNaN(out.Value) {
		out.Value = math.Inf(1) // Kafka accepts NaN, which then limits nothing
	}
	out.Remove = r.Bool()
	r.Tags(nil)
	return out
}

func (r *ClientQuotaRecord) apply(d *Delta, _ int64) error {
	if r.Entity == (QuotaEntity{}) {
		return fmt.Errorf("%w: quota %s has no entity", ErrInconsistent, r.Key)
	}
	d.setQuota(r)
	return nil
}

func (d *Delta) setQuota(r *ClientQuotaRecord) {
	if d.quotasChanged = true; !d.owns.quotas {
		d.owns.quotas = true
		d.Next.quotas = maps.Clone(d.Next.quotas)
		if d.Next.quotas == nil {
			d.Next.quotas = make(map[QuotaEntity]map[string]float64)
		}
	}
	quotas := maps.Clone(d.Next.quotas[r.Entity])
	switch {
	case !r.Remove && quotas == nil:
		quotas = map[string]float64{r.Key: r.Value}
	case !r.Remove:
		quotas[r.Key] = r.Value
	default:
		delete(quotas, r.Key)
	}
	if len(quotas) == 0 {
		delete(d.Next.quotas, r.Entity)
	} else {
		d.Next.quotas[r.Entity] = quotas
	}
}
