package acl

import (
	"encoding/json"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// GroupType is the type of the principals that name a group of users, as in Group:shop. Group:* matches everyone who has a group.
const GroupType = "Group"

// Groups are the groups that a token names for its user. A nil Groups has none. It is safe for concurrent use.
type Groups struct {
	names   []string // sorted, and each only once
	set     map[string]bool
	expires time.Time
	// json and shortJSON are computed once, because every denial may need them.
	json, shortJSON func() string

	mu sync.Mutex
	// remembered has the results of long lists of ACLs. A list is immutable, so its result never becomes wrong.
	remembered map[question]decision
}

// NewGroups returns the groups of a token that expires at the given time, or nil if names is empty.
func NewGroups(names []string, expires time.Time) *Groups {
	if len(names) == 0 {
		return nil
	}
	g := &Groups{set: make(map[string]bool, len(names)), expires: expires}
	for _, name := range names {
		g.set[name] = true
	}
	g.names = slices.Sorted(maps.Keys(g.set))
	g.json = sync.OnceValue(func() string { return encodeNames(g.names, math.MaxInt) })
	g.shortJSON = sync.OnceValue(func() string { return encodeNames(g.names, shortJSONBytes) })
	return g
}

// encodeNames returns a JSON array of as many names as have maxBytes together, followed by "..." if there are more.
func encodeNames(names []string, maxBytes int) string {
	for i, name := range names {
		maxBytes -= len(name) + len(`"",`)
		if maxBytes < 0 {
			names = append(names[:i:i], "...")
			break
		}
	}
	text, _ := json.Marshal(names) // strings cannot fail
	return string(text)
}

// Names returns the sorted names, without the type. The caller must not modify them.
func (g *Groups) Names() []string {
	if g == nil {
		return nil
	}
	return g.names
}

// Expires returns when the token ends, or the zero time if there are no groups.
func (g *Groups) Expires() time.Time {
	if g == nil {
		return time.Time{}
	}
	return g.expires
}

// JSON returns the names as a JSON array, or "" if there are none. A name may contain any separator.
func (g *Groups) JSON() string {
	if g == nil {
		return ""
	}
	return g.json()
}

const shortJSONBytes = 1000

// ShortJSON is like JSON, but ends with the name "..." after about 1,000 bytes.
func (g *Groups) ShortJSON() string {
	if g == nil {
		return ""
	}
	return g.shortJSON()
}

func (g *Groups) contains(name string) bool {
	return g != nil && g.set[name]
}

// groupACLs are the ACLs of all groups and of User:* for one name or prefix.
type groupACLs struct {
	count int
	list  tree[compiledACL] // by id
}

// question is all that the result of a groupACLs depends on, apart from the groups.
type question struct {
	list  tree[compiledACL]
	host  netip.Addr
	whole bool // see compiledACL.applies
}

const (
	// shortList is the most ACLs that are faster to evaluate than to remember.
	shortList = 2
	// maxRemembered bounds the memory of a Groups to about 100 kB.
	maxRemembered = 800
)

// decide evaluates the ACLs of one name or prefix.
func (g *Groups) decide(acls *groupACLs, host netip.Addr, whole bool) decision {
	q := question{acls.list, host, whole}
	if acls.count <= shortList {
		return g.answer(q)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	d, known := g.remembered[q]
	if !known {
		if g.remembered == nil || len(g.remembered) == maxRemembered {
			g.remembered = make(map[question]decision)
		}
		d = g.answer(q)
		g.remembered[q] = d
	}
	return d
}

func (g *Groups) answer(q question) (d decision) {
	for h := range q.list.values {
		group, _ := h.binding.requiredGroup()
		if h.applies(q.host, q.whole) && (group == Wildcard || g.contains(group)) {
			d.add(h.decision)
		}
	}
	return d
}
