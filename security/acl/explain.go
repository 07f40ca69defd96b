package acl

import "slices"

// Verdict is a decision with its reason.
type Verdict struct {
	Allowed bool
	// SuperUser is the entry of super.users that allows the operation, if one does.
	SuperUser *Principal
	// ACLs are those that deny the operation, or else those that allow it, in order. Without any, the default has decided: see
	// Authorizer.Open.
	ACLs []Binding
}

// Explain is like Permitted for one operation, and says why. It ignores Requester.Origin.
func (a *Authorizer) Explain(s *Set, caller *Requester, op Operation, kind Resource, name string) Verdict {
	caller = caller.at(caller.Host)
	v := Verdict{Allowed: a.Permitted(s, caller, kind, name).Has(op), SuperUser: a.superUser(caller)}
	if v.SuperUser != nil || s == nil {
		return v
	}
	for p := range caller.principals {
		s.visitACLs(p, caller.Host, kind, name, true, func(h *compiledACL) {
			if (v.Allowed && h.allowed.Has(op)) || (!v.Allowed && h.denied.Has(op)) {
				v.ACLs = append(v.ACLs, *h.binding)
			}
		})
	}
	slices.SortFunc(v.ACLs, Binding.Compare)
	v.ACLs = slices.Compact(v.ACLs) // a group may be called *
	return v
}
