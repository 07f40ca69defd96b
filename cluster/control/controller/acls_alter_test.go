package controller

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

func (n *node) CreateACLs(ctx context.Context, rules []acl.Binding) []*protocol.Error {
	return wait(ctx, func(t time.Duration, done func([]*protocol.Error)) { n.Controller.CreateACLs(t, rules, done) })
}

func (n *node) DeleteACLs(ctx context.Context, filters []acl.Filter) []DeletedACLs {
	return wait(ctx, func(t time.Duration, done func([]DeletedACLs)) { n.Controller.DeleteACLs(t, filters, done) })
}

// ACLs are created and deleted individually, and a duplicate is stored only once.
func TestACLs(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	good := acl.Binding{Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Allow}
	changed := func(change func(*acl.Binding)) acl.Binding {
		r := good
		change(&r)
		return r
	}
	for _, test := range []struct {
		rule acl.Binding
		want string
	}{
		{good, ""},
		{good, ""},
		{changed(func(r *acl.Binding) { r.Operation = acl.Write }), ""},
		{changed(func(r *acl.Binding) { r.Resource, r.Name = acl.Cluster, acl.ClusterName }), ""},
		{changed(func(r *acl.Binding) { r.Resource = acl.Cluster }), "The only valid name for the CLUSTER resource is kafka-cluster"},
		{changed(func(r *acl.Binding) { r.Name = "" }), "Invalid empty resource name"},
		{changed(func(r *acl.Binding) { r.Resource = acl.AnyResource }), "Invalid resourceType ANY"},
		{changed(func(r *acl.Binding) { r.Pattern = acl.Match }), "Invalid patternType MATCH"},
		{changed(func(r *acl.Binding) { r.Operation = acl.AnyOperation }), "Invalid operation ANY"},
		{changed(func(r *acl.Binding) { r.Permission = acl.AnyPermission }), "Invalid permissionType ANY"},
		{changed(func(r *acl.Binding) { r.Principal = "ann" }), "no colon is present"},
	} {
		err := c.CreateACLs(t.Context(), []acl.Binding{test.rule, good})
		if text := ""; err[0] != nil {
			if text = err[0].Message; test.want == "" || !strings.Contains(text, test.want) || err[0].Code != protocol.InvalidRequest {
				t.Errorf("%+v: %v", test.rule, err[0])
			}
		} else if test.want != "" || err[1] != nil {
			t.Errorf("%+v: %v, want %q", test.rule, err, test.want)
		}
	}
	if n := c.Image().ACLs().Len(); n != 3 {
		t.Fatalf("%d rules", n)
	}
	any := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission}
	topics, reads := any, any
	topics.Resource, reads.Operation = acl.Topic, acl.Read
	got := c.DeleteACLs(t.Context(), []acl.Filter{topics, reads})
	if len(got[0].Rules) != 2 || len(got[1].Rules) != 2 || !slices.Contains(got[0].Rules, good) || !slices.Contains(got[1].Rules, good) {
		t.Errorf("deleted %+v", got)
	}
	if n := loadImage(t, log).ACLs().Len(); n != 0 {
		t.Errorf("%d rules are left", n)
	}
}

// A request that deletes more ACLs than fit in one metadata batch deletes none.
func TestManyACLs(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	rules := make([]acl.Binding, metadata.MaxRecordsPerBatch)
	for i := range rules {
		rules[i] = acl.Binding{Resource: acl.Topic, Name: strings.Repeat("x", 1+i%100), Pattern: acl.Literal, Principal: "User:" + strings.Repeat("y", 1+i/100), Host: "*", Operation: acl.Read, Permission: acl.Allow}
	}
	more := acl.Binding{Resource: acl.Group, Name: "g", Pattern: acl.Literal, Principal: "User:ann", Host: "*", Operation: acl.Read, Permission: acl.Allow}
	if err := c.CreateACLs(t.Context(), append(slices.Clone(rules), more)); err[0] == nil || err[0].Code != protocol.PolicyViolation {
		t.Fatalf("too many at once: %v", err[0])
	}
	for _, some := range [][]acl.Binding{rules, {more}} {
		if err := c.CreateACLs(t.Context(), some); err[0] != nil {
			t.Fatal(err[0])
		}
	}
	any := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission}
	got := c.DeleteACLs(t.Context(), []acl.Filter{any})
	if got[0].Err == nil || !strings.Contains(got[0].Err.Message, "Cannot remove more than 10000") || c.Image().ACLs().Len() != len(rules)+1 {
		t.Errorf("%v, %d rules left", got[0].Err, c.Image().ACLs().Len())
	}
}

// TestACLBounds checks the limits on the number and total size of ACLs, and that deleting ACLs frees capacity.
func TestACLBounds(t *testing.T) {
	cfg := testConfig()
	cfg.MaxACLs, cfg.MaxACLBytes = 3, 1000
	c := open(t, &quorumtest.Log{}, cfg)
	long := strings.Repeat("x", 600)
	refused := func(names ...string) (out []bool) {
		var rules []acl.Binding
		for _, name := range names {
			rules = append(rules, readACL(name))
		}
		for _, err := range c.CreateACLs(t.Context(), rules) {
			out = append(out, err != nil && err.Code == protocol.PolicyViolation)
		}
		return out
	}
	for range 2 {
		if got := refused(long, long+"y", "a"); !slices.Equal(got, []bool{false, true, false}) {
			t.Errorf("refused for bytes: %v", got)
		}
		if got := refused("b", "c", "a"); !slices.Equal(got, []bool{false, true, false}) {
			t.Errorf("refused for number: %v", got)
		}
		all := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission}
		if got := c.DeleteACLs(t.Context(), slices.Repeat([]acl.Filter{all}, 30_000)); got[0].Err != errTooLarge {
			t.Fatalf("each ACL listed 30,000 times: %v", got[0].Err)
		}
		if got := c.DeleteACLs(t.Context(), []acl.Filter{all}); len(got[0].Rules) != 3 {
			t.Fatalf("deleted %+v", got)
		}
	}
}
