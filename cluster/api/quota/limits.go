package quota

import "math"

// Kind is the resource that a quota limits.
type Kind uint8

// The kinds of quotas.
const (
	ProducerBytes Kind = iota // produce request bytes per second
	ConsumerBytes             // fetch response bytes per second
	RequestTime               // percent of one thread
	Mutations                 // partitions created and deleted per second (KIP-599)
	kinds
)

// String returns Kafka's key for the quota.
func (k Kind) String() string {
	return [...]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}[k]
}

// KindOf returns the kind for a Kafka quota key.
func KindOf(key string) (Kind, bool) {
	for k := range kinds {
		if k.String() == key {
			return k, true
		}
	}
	return 0, false
}

// Scope selects the users, or the client ids, that a quota applies to.
type Scope uint8

// The scopes.
const (
	Any     Scope = iota // this part is absent from the quota's entity
	Default              // all that have no quota under their own name
	Named                // only the given name
)

// Name is a scope, and the name when it is Named.
type Name struct {
	Scope Scope
	Name  string
}

// Quota is one configured limit. At least one of User and ClientID is not Any.
type Quota struct {
	Kind           Kind
	User, ClientID Name
	Bound          float64 // per second; positive
}

// limits indexes the quotas for lookup by client. It is immutable.
type limits struct {
	bounds [kinds]map[scopes]float64
	// present marks the precedence levels that have a quota.
	present [kinds][len(precedence)]bool
}

// scopes is the entity that a quota applies to.
type scopes struct{ user, clientID Name }

// precedence lists the possible scopes of a quota, most specific first. The first level with a quota
// for the client applies. At levels without a client id, all clients of a user share one rate. At
// levels without a user, all users of a client id share one rate.
var precedence = [...]struct{ user, clientID Scope }{
	{Named, Named}, {Named, Default}, {Named, Any},
	{Default, Named}, {Default, Default}, {Default, Any},
	{Any, Named}, {Any, Default},
}

// newLimits returns nil when there is no quota.
func newLimits(quotas []Quota) *limits {
	if len(quotas) == 0 {
		return nil
	}
	l := &limits{}
	for _, q := range quotas {
		if l.bounds[q.Kind] == nil {
			l.bounds[q.Kind] = make(map[scopes]float64)
		}
		l.bounds[q.Kind][scopes{q.User, q.ClientID}] = q.Bound
		for i, p := range precedence {
			if p.user == q.User.Scope && p.clientID == q.ClientID.Scope {
				l.present[q.Kind][i] = true
			}
		}
	}
	return l
}

// bound returns a client's quota, or +Inf if it has none, and the key of the bucket to charge. An
// empty user or client id in that key means all.
func (l *limits) bound(k Kind, user, clientID string) (bound float64, shared sensorKey) {
	for i, p := range precedence {
		if !l.present[k][i] {
			continue
		}
		b, ok := l.bounds[k][scopes{nameAt(p.user, user), nameAt(p.clientID, clientID)}]
		if !ok {
			continue
		}
		shared = sensorKey{kind: k}
		if p.user != Any {
			shared.user = user
		}
		if p.clientID != Any {
			shared.clientID = clientID
		}
		return b, shared
	}
	return math.Inf(1), sensorKey{}
}

// nameAt returns the lookup key for a name at a scope.
func nameAt(s Scope, name string) Name {
	if s == Named {
		return Name{Named, name}
	}
	return Name{Scope: s}
}
