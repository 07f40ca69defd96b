package acl

import "testing"

func TestGains(t *testing.T) {
	read := func(p Permission, user, prefix, host string) Binding {
		return Binding{Resource: Topic, Name: prefix, Pattern: Prefixed, Principal: "User:" + user, Host: host, Operation: Read, Permission: p}
	}
	for name, c := range map[string]struct {
		open bool
		acls []Binding
		want string
	}{
		"no ACLs":        {true, nil, ""},
		"one prefix":     {false, []Binding{read(Allow, "ann", "t.", "*")}, ""},
		"fewer readers":  {false, []Binding{read(Allow, "*", "t.old", "*"), read(Allow, "ann", "t.new", "*")}, ""},
		"a new reader":   {false, []Binding{read(Allow, "ann", "t.new", "*")}, "ann"},
		"a super user":   {false, []Binding{read(Allow, "root", "t.new", "*")}, ""},
		"an open name":   {true, []Binding{read(Allow, "ann", "t.old", "*")}, "*"},
		"a lost denial":  {false, []Binding{read(Allow, "*", "t.", "*"), read(Deny, "bob", "t.old", "*")}, "bob"},
		"a denied host":  {false, []Binding{read(Allow, "ann", "t.", "*"), read(Deny, "*", "t.old", "::1")}, "ann"},
		"a wider subnet": {false, []Binding{read(Allow, "ann", "t.old", "10.0.0.0/24"), read(Allow, "ann", "t.new", "10.0.0.0/8")}, "ann"},
		"a part of it":   {false, []Binding{read(Allow, "ann", "t.old", "10.0.0.0/8"), read(Allow, "ann", "t.new", "10.0.0.0/24")}, ""},
		"a gap": {false, []Binding{
			read(Allow, "ann", "t.old", "10.0.0.0/26"), read(Allow, "ann", "t.old", "10.0.0.128/25"), read(Allow, "ann", "t.new", "10.0.0.0/24"),
		}, "ann"},
	} {
		var s Set
		for i, b := range c.acls {
			s = s.With(ID{byte(i)}, b)
		}
		a := Authorizer{Open: c.open, SuperUsers: []Principal{{"User", "root"}}}
		if who, found := a.Gains(&s, Read, Topic, "t.old", "t.new"); who.Name != c.want || found != (c.want != "") {
			t.Errorf("%s: got %v, %v, want %q", name, who, found, c.want)
		}
	}
}
