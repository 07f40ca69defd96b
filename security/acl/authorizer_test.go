package acl

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func set(rules ...Binding) (s Set) {
	for i, r := range rules {
		s = s.With(ID{byte(i >> 8), byte(i)}, r)
	}
	return s
}

func asker(name, host string) *Requester {
	return &Requester{Type: "User", Name: name, Host: netip.MustParseAddr(host)}
}

// rule parses an ACL such as "ALLOW User:ann READ TOPIC LITERAL orders 10.0.0.1". Without a host, it
// applies to all hosts.
func rule(t testing.TB, text string) Binding {
	f := strings.Fields(text)
	if len(f) == 6 {
		f = append(f, Wildcard)
	}
	r := Binding{Principal: f[1], Name: f[5], Host: f[6]}
	r.Permission = Permission(slices.Index(permissionNames, f[0]))
	r.Operation = Operation(slices.Index(operationNames, f[2]))
	r.Resource = Resource(slices.Index(resourceNames, f[3]))
	r.Pattern = Pattern(slices.Index(patternNames, f[4]))
	if min(int(r.Permission), int(r.Operation), int(r.Resource), int(r.Pattern)) < 2 {
		t.Fatalf("rule %q: %+v", text, r)
	}
	return r
}

func TestPermitted(t *testing.T) {
	ann, bob := asker("ann", "10.0.0.1"), asker("bob", "10.0.0.2")
	for _, test := range []struct {
		rules string // separated by commas
		who   *Requester
		op    Operation
		topic string
		want  bool
	}{
		{"", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL orders", ann, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC LITERAL orders", bob, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL orders", ann, Write, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL orders", ann, Describe, "orders", true},
		{"ALLOW User:ann CREATE TOPIC LITERAL orders", ann, Describe, "orders", false},
		{"ALLOW User:ann ALTER_CONFIGS TOPIC LITERAL orders", ann, DescribeConfigs, "orders", true},
		{"ALLOW User:ann ALTER_CONFIGS TOPIC LITERAL orders", ann, Describe, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL orders", ann, Read, "order", false},
		{"ALLOW User:ann READ TOPIC LITERAL orders", ann, Read, "orders2", false},
		{"ALLOW User:ann READ GROUP LITERAL orders", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC PREFIXED ord", ann, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC PREFIXED orders", ann, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC PREFIXED orders", ann, Read, "order", false},
		{"ALLOW User:ann READ TOPIC PREFIXED *", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL *", ann, Read, "orders", true},
		{"ALLOW User:* READ TOPIC LITERAL *", bob, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC LITERAL * 10.0.0.1", ann, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC LITERAL * 10.0.0.2", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL * 10.0.0.0/31", ann, Read, "orders", true},
		{"ALLOW User:* READ TOPIC LITERAL * 10.0.0.0/31", bob, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL *, DENY User:* READ TOPIC LITERAL * 10.9.9.9/8", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL * 2001:db8::/32", asker("ann", "2001:db8::7"), Read, "orders", true},
		{"ALLOW User:ann READ TOPIC LITERAL * 010.000.00.0/08", ann, Read, "orders", true},
		{"ALLOW User:ann READ TOPIC LITERAL * ::/0", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL * 10.0.0.0/33", ann, Read, "orders", false},
		{"ALLOW User:ann READ TOPIC LITERAL * ann.example", ann, Read, "orders", false},
		{"ALLOW User:ann ALL TOPIC LITERAL *, DENY User:* READ TOPIC PREFIXED ord", ann, Read, "orders", false},
		{"ALLOW User:ann ALL TOPIC LITERAL *, DENY User:* READ TOPIC PREFIXED ord", ann, Describe, "orders", true},
		{"ALLOW User:ann ALL TOPIC LITERAL *, DENY User:bob READ TOPIC PREFIXED ord", ann, Read, "orders", true},
		{"ALLOW User:ann ALL TOPIC LITERAL orders, DENY User:ann ALL TOPIC LITERAL *", ann, Read, "orders", false},
		{"DENY User:ann ALL TOPIC LITERAL *", asker("root", "10.0.0.3"), Read, "orders", true},
	} {
		var s Set
		for i, text := range strings.Split(test.rules, ", ") {
			if text != "" {
				s = s.With(ID{byte(i + 1)}, rule(t, text))
			}
		}
		a := Authorizer{SuperUsers: []Principal{{"User", "root"}}}
		if got := a.Permitted(&s, test.who, Topic, test.topic).Has(test.op); got != test.want {
			t.Errorf("%q: %s may %s %s: %v", test.rules, test.who.Name, test.op, test.topic, got)
		}
	}
}

func TestOpen(t *testing.T) {
	a := Authorizer{Open: true}
	s := set(rule(t, "ALLOW User:ann READ TOPIC LITERAL orders"), rule(t, "ALLOW User:ann READ TOPIC PREFIXED team-"))
	for name, want := range map[string]bool{"other": true, "order": true, "orders2": true, "orders": false, "team-1": false, "team": true} {
		if got := a.Permitted(&s, asker("bob", "::1"), Topic, name).Has(Write); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// isFor reports whether an ACL's principal names the client.
func isFor(r Binding, who *Requester) bool {
	group, forGroup := strings.CutPrefix(r.Principal, "Group:")
	isMember := forGroup && who.Groups != nil && (group == "*" || slices.Contains(who.Groups.Names(), group))
	return isMember || r.Principal == "User:*" || r.Principal == who.Type+":"+who.Name
}

// naive authorizes as Kafka's documentation describes, by checking every ACL.
func (a *Authorizer) naive(rules map[ID]Binding, who *Requester, op Operation, kind Resource, name string) bool {
	if slices.Contains(a.SuperUsers, Principal{who.Type, who.Name}) {
		return true
	}
	any, allowed := false, false
	for _, r := range rules {
		if r.Resource != kind || !(r.Name == name || r.Pattern == Literal && r.Name == "*" || r.Pattern == Prefixed && strings.HasPrefix(name, r.Name)) {
			continue
		}
		any = true
		if !isFor(r, who) || (r.Host != "*" && r.Host != who.Host.String()) {
			continue
		}
		implied := r.Permission == Allow && (op == Describe && slices.Contains([]Operation{Read, Write, Delete, Alter}, r.Operation) ||
			op == DescribeConfigs && r.Operation == AlterConfigs)
		if r.Operation != op && r.Operation != All && !implied {
			continue
		}
		if r.Permission == Deny {
			return false
		}
		allowed = true
	}
	return allowed || a.Open && !any
}

// naiveSomewhere is Kafka's authorizeByResourceType.
func (a *Authorizer) naiveSomewhere(rules map[ID]Binding, who *Requester, op Operation, kind Resource) bool {
	if a.naive(rules, who, op, kind, "hardcode") {
		return true
	}
	var allow, deny []Binding
	for _, r := range rules {
		if r.Resource != kind || r.Operation != op && r.Operation != All || r.Host != "*" && r.Host != who.Host.String() ||
			!isFor(r, who) {
			continue
		}
		if r.Permission == Allow {
			allow = append(allow, r)
		} else if deny = append(deny, r); r.Pattern == Literal && r.Name == "*" {
			return false
		}
	}
	return slices.ContainsFunc(allow, func(r Binding) bool {
		return r.Pattern == Literal && r.Name == "*" || !slices.ContainsFunc(deny, func(d Binding) bool {
			return d.Pattern == Prefixed && strings.HasPrefix(r.Name, d.Name) || d.Pattern == Literal && r.Pattern == Literal && d.Name == r.Name
		})
	})
}

// TestRandom changes ACL sets at random. It compares their decisions with the naive ones, and checks
// that older sets are unchanged.
func TestRandom(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 1))
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		name := func() string {
			b := make([]byte, 1+random.IntN(4))
			for i := range b {
				b[i] = "ab*"[random.IntN(3)]
			}
			return string(b)
		}
		a := Authorizer{Open: seed%2 == 0, SuperUsers: []Principal{{"User", "root"}}}
		rules := map[ID]Binding{}
		var s, before Set
		kept := 0
		// These outlive the changes, so a result that they remember wrongly would show.
		groups := []*Groups{nil, member("", "ann").Groups, member("", "a:b", "a").Groups, member("", "a,ann").Groups}
		for step := range 120 {
			id := ID{byte(random.IntN(40))}
			if old, ok := rules[id]; ok {
				var found bool
				if s, found = s.Without(id); !found {
					t.Fatalf("seed %d step %d: rule is not there", seed, step)
				}
				delete(rules, id)
				if got, ok := s.Get(id); ok {
					t.Fatalf("seed %d step %d: %v is still there, was %v", seed, step, got, old)
				}
			} else {
				r := Binding{
					Resource: Topic + Resource(random.IntN(2)), Name: name(), Pattern: Literal + Pattern(random.IntN(2)),
					Principal: pick("User:*", "User:ann", "User:a", "Group:ann", "Group:a", "Group:a:b", "Group:a,ann", "Group:*"),
					Host:      pick("*", "*", "10.0.0.1", "::1"),
					Operation: All + Operation(random.IntN(10)), Permission: Deny + Permission(min(1, random.IntN(4))),
				}
				if random.IntN(4) == 0 {
					r.Name, r.Pattern = "*", Literal
				}
				rules[id] = r
				s = s.With(id, r)
				if got, ok := s.Get(id); !ok || got != r || !s.Has(r) {
					t.Fatalf("seed %d step %d: %v, want %v", seed, step, got, r)
				}
			}
			if step == 60 {
				before, kept = s, len(rules)
			}
			if s.Len() != len(rules) {
				t.Fatalf("seed %d step %d: %d rules, want %d", seed, step, s.Len(), len(rules))
			}
			for range 10 {
				who := &Requester{
					Type: "User", Name: pick("ann", "a", "root"), Groups: groups[random.IntN(len(groups))],
					Host: netip.MustParseAddr(pick("10.0.0.1", "::1")),
				}
				op, kind, name := Read+Operation(random.IntN(9)), Topic+Resource(random.IntN(2)), name()
				if got, want := a.Permitted(&s, who, kind, name).Has(op), a.naive(rules, who, op, kind, name); got != want {
					t.Fatalf("seed %d step %d: %v %v %v %q: %v\n%v", seed, step, who, op, kind, name, got, rules)
				}
				if got, want := a.PermittedSomewhere(&s, who, op, kind), a.naiveSomewhere(rules, who, op, kind); got != want {
					t.Fatalf("seed %d step %d: %v %v any %v: %v\n%v", seed, step, who, op, kind, got, rules)
				}
			}
		}
		n := 0
		for id, r := range before.All() {
			if got, ok := before.Get(id); !ok || got != *r {
				t.Fatalf("seed %d: an old set has changed", seed)
			}
			n++
		}
		if n != kept || before.Len() != kept {
			t.Fatalf("seed %d: an old set has %d rules, had %d", seed, n, kept)
		}
	}
}

func TestFilter(t *testing.T) {
	orders, star := rule(t, "ALLOW User:ann READ TOPIC LITERAL orders"), rule(t, "DENY User:* ALL TOPIC LITERAL *")
	prefix := rule(t, "ALLOW User:ann WRITE TOPIC PREFIXED ord 10.0.0.1")
	any := Filter{Resource: AnyResource, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
	for want, change := range map[string]func(*Filter){
		"orders star prefix":         func(*Filter) {},
		"":                           func(f *Filter) { f.Resource = Group },
		"orders":                     func(f *Filter) { f.Name = new("orders") },
		"orders star prefix, match":  func(f *Filter) { f.Name, f.Pattern = new("orders"), Match },
		"star":                       func(f *Filter) { f.Name, f.Pattern = new("other"), Match },
		"prefix":                     func(f *Filter) { f.Pattern = Prefixed },
		"orders prefix":              func(f *Filter) { f.Principal = new("User:ann") },
		"orders star":                func(f *Filter) { f.Host = new("*") },
		"star, by operation":         func(f *Filter) { f.Operation = All },
		"orders prefix, by allowing": func(f *Filter) { f.Permission = Allow },
	} {
		f := any
		change(&f)
		var got []string
		for _, r := range []struct {
			name string
			Binding
		}{{"orders", orders}, {"star", star}, {"prefix", prefix}} {
			if f.Matches(&r.Binding) {
				got = append(got, r.name)
			}
		}
		if want, _, _ = strings.Cut(want, ","); strings.Join(got, " ") != want {
			t.Errorf("%+v: %q, want %q", f, got, want)
		}
	}
}

// many returns ACLs for n teams, each with a prefix, a topic and a group.
func many(n int) (s Set) {
	for i := range n {
		team := i / 4
		r := Binding{Topic, fmt.Sprintf("team-%d-", team), Prefixed, fmt.Sprintf("User:member-%d", i), Wildcard, All, Allow}
		switch i % 4 {
		case 1:
			r.Name, r.Pattern = r.Name+"orders", Literal
		case 2:
			r.Resource = Group
		case 3:
			r.Principal = "User:*"
		}
		s = s.With(ID{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)}, r)
	}
	return s
}

func TestPermittedAllocatesNothing(t *testing.T) {
	s, a, who := many(4_000), Authorizer{SuperUsers: []Principal{{"User", "root"}}}, asker("member-400", "10.0.0.1")
	var got Operations
	if n := testing.AllocsPerRun(100, func() { got = a.Permitted(&s, who, Topic, "team-100-payments") }); n > 0 || !got.Has(Write) {
		t.Errorf("%v allocations, operations %b", n, got)
	}
}

func BenchmarkPermitted(b *testing.B) {
	s, a := many(100_000), Authorizer{SuperUsers: []Principal{{"User", "root"}}}
	var who []*Requester
	var topics []string
	for i := range 1 << 12 {
		member := i * 24 % 100_000
		who, topics = append(who, asker(fmt.Sprintf("member-%d", member), "10.0.0.1")), append(topics, fmt.Sprintf("team-%d-payments", member/4))
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if k := i & (1<<12 - 1); !a.Permitted(&s, who[k], Topic, topics[k]).Has(Read) {
			b.Fatal(who[k], topics[k])
		}
	}
}

func BenchmarkWith(b *testing.B) {
	for b.Loop() {
		many(100_000)
	}
}
