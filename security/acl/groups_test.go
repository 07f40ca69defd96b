package acl

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

func member(name string, groups ...string) *Requester {
	r := asker(name, "10.0.0.1")
	r.Groups = NewGroups(groups, time.Time{})
	return r
}

func TestExplain(t *testing.T) {
	shop := rule(t, "ALLOW Group:shop ALL TOPIC PREFIXED shop-")
	own := rule(t, "ALLOW User:ann READ TOPIC LITERAL shop-carts")
	guests := rule(t, "DENY Group:guests WRITE TOPIC LITERAL *")
	s := set(shop, own, guests, rule(t, "DENY Group:shop ALL TOPIC LITERAL * 10.9.9.9"))
	a := Authorizer{SuperUsers: []Principal{{GroupType, "platform"}}}
	for _, c := range []struct {
		who     *Requester
		op      Operation
		allowed bool
		acls    []Binding
	}{
		{member("ann", "shop"), Describe, true, []Binding{shop, own}},
		{member("ann", "shop", "guests"), Write, false, []Binding{guests}},
		{member("ann"), Write, false, nil},
		{member("shop"), Write, false, nil},
		{member("ann", "shop,guests"), Write, false, nil},
	} {
		v := a.Explain(&s, c.who, c.op, Topic, "shop-carts")
		if v.Allowed != c.allowed || !slices.Equal(v.ACLs, c.acls) || v.SuperUser != nil {
			t.Errorf("%s in %q, %v: %+v", c.who.Name, c.who.Groups.Names(), c.op, v)
		}
	}
	if v := a.Explain(&s, member("bob", "platform", "guests"), Write, Topic, "x"); !v.Allowed || v.SuperUser != &a.SuperUsers[0] {
		t.Errorf("a super user: %+v", v)
	}
	if a.IsSuperUser(member("platform")) {
		t.Error("a user with the name of the group is a super user")
	}
}

// TestGainsThroughGroups: any user may be in any group, so the ACLs of two principals can combine.
func TestGainsThroughGroups(t *testing.T) {
	for _, c := range []struct {
		allow, deny string
		want        bool
	}{
		{"User:ann", "Group:guests", true},
		{"Group:shop", "User:ann", true},
		{"Group:shop", "Group:guests", true},
		{"User:ann", "User:bob", false},
	} {
		s := set(rule(t, "ALLOW "+c.allow+" READ TOPIC PREFIXED t."), rule(t, "DENY "+c.deny+" READ TOPIC LITERAL t.old"))
		if _, found := new(Authorizer).Gains(&s, Read, Topic, "t.old", "t.new"); found != c.want {
			t.Errorf("%+v: %v", c, found)
		}
	}
}

// company returns 10,000 ACLs for 200 principals of one type. Each has 50 topics, its own or the same as all others.
func company(kind string, shared bool) (s Set, names []string) {
	for i := range 200 {
		names = append(names, fmt.Sprintf("team-%d", i))
		for j := range 50 {
			topic := fmt.Sprintf("team-%d-topic-%d", i, j)
			if shared {
				topic = fmt.Sprintf("team-100-topic-%d", j)
			}
			s = s.With(ID{byte(i), byte(j)}, Binding{Topic, topic, Literal, kind + ":" + names[i], Wildcard, Write, Allow})
		}
	}
	return s, names
}

func TestGroupsAllocateNothing(t *testing.T) {
	for _, shared := range []bool{false, true} {
		s, names := company(GroupType, shared)
		who := member("ann", names...)
		var got Operations
		n := testing.AllocsPerRun(100, func() { got = new(Authorizer).Permitted(&s, who, Topic, "team-100-topic-25") })
		if n > 0 || !got.Has(Write) {
			t.Errorf("shared topics %v: %v allocations, operations %b", shared, n, got)
		}
	}
}

func TestGroupsRememberABoundedNumber(t *testing.T) {
	who := member("ann", "g0")
	var s Set
	for i := range 3 * maxRemembered {
		s = s.With(ID{byte(i >> 8), byte(i)}, Binding{Topic, "t", Literal, fmt.Sprint("Group:g", i), Wildcard, Write, Allow})
		if !new(Authorizer).Permitted(&s, who, Topic, "t").Has(Write) || len(who.Groups.remembered) > maxRemembered {
			t.Fatalf("after %d changes: %d results", i, len(who.Groups.remembered))
		}
	}
}

// BenchmarkGroups compares a user in 200 groups with one that has its own ACLs.
func BenchmarkGroups(b *testing.B) {
	for _, shared := range []bool{false, true} {
		for _, kind := range []string{"User", GroupType} {
			s, names := company(kind, shared)
			a, who := Authorizer{SuperUsers: []Principal{{"User", "admin"}}}, member("team-100")
			if kind == GroupType {
				who = member("ann", names...)
			}
			b.Run(fmt.Sprintf("shared=%v/%s", shared, kind), func(b *testing.B) {
				for b.Loop() {
					if !a.Permitted(&s, who, Topic, "team-100-topic-25").Has(Write) {
						b.Fatal("denied")
					}
				}
			})
		}
	}
}

func TestShortJSON(t *testing.T) {
	_, names := company(GroupType, false)
	g := NewGroups(names, time.Time{})
	var all, some []string
	err := errors.Join(json.Unmarshal([]byte(g.JSON()), &all), json.Unmarshal([]byte(g.ShortJSON()), &some))
	if err != nil || !slices.Equal(all, g.Names()) || len(g.ShortJSON()) > shortJSONBytes+10 || some[len(some)-1] != "..." {
		t.Errorf("%s and %s: %v", g.JSON(), g.ShortJSON(), err)
	}
}
