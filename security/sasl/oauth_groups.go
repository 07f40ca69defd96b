package sasl

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// maxGroupsBytes limits the claim of groups, because every forwarded request carries them.
const maxGroupsBytes = 64 << 10

// groupsIn returns the groups that the claim at path names. A token without that claim has none. If the groups are not known for
// certain, the result is an error, because an ACL may deny one of them.
func groupsIn(claims map[string]json.RawMessage, path string) ([]string, error) {
	claim, err := findClaim(claims, path)
	switch {
	case err != nil:
		return nil, err
	case pointsElsewhere(claims, path, claim == nil):
		return nil, errors.New("only points to a longer list: let the provider send only the groups that are assigned to this application")
	case claim == nil:
		return nil, nil
	case len(claim) > maxGroupsBytes:
		return nil, fmt.Errorf("has %d bytes, more than the limit of %d: let the provider send fewer groups", len(claim), maxGroupsBytes)
	}
	var one string // some providers send a single group without a list
	if json.Unmarshal(claim, &one) == nil {
		if strings.ContainsAny(one, ",;[ \t\r\n") {
			return nil, errors.New("is a string that may name one group or several: let the provider send a list")
		}
		return strings.Fields(one), nil
	}
	errNoList := errors.New("is not a list of strings")
	var list []*string // nil for a null
	if json.Unmarshal(claim, &list) != nil {
		return nil, errNoList
	}
	groups := make([]string, len(list))
	for i, name := range list {
		if name == nil {
			return nil, errNoList
		}
		groups[i] = *name
	}
	return groups, nil
}

// findClaim returns the value at a path such as realm_access.roles, or nil if it is missing or null. A dot may also be part of a
// name, as in https://example.org/groups.
func findClaim(object map[string]json.RawMessage, path string) (found json.RawMessage, _ error) {
	for name, value := range object {
		if rest, nested := strings.CutPrefix(path, name+"."); nested {
			var inner map[string]json.RawMessage
			err := json.Unmarshal(value, &inner)
			if err != nil {
				return nil, fmt.Errorf("is inside %s, which is not an object", name)
			}
			if value, err = findClaim(inner, rest); err != nil {
				return nil, err
			}
		} else if name != path {
			continue
		}
		switch {
		case value == nil || string(value) == "null":
		case found != nil:
			return nil, errors.New("is there twice: nested, and with a dot in its name")
		default:
			found = value
		}
	}
	return found, nil
}

// pointsElsewhere reports whether the token says that its groups must be fetched from the provider (OpenID Connect Core 1.0, section
// 5.6.2). Microsoft Entra ID does that above 200 groups. It then always speaks of "groups", even if it would have sent them as another
// claim, which is then missing.
func pointsElsewhere(claims map[string]json.RawMessage, path string, missing bool) bool {
	var elsewhere map[string]json.RawMessage
	if names, ok := claims["_claim_names"]; ok && json.Unmarshal(names, &elsewhere) != nil {
		return true
	}
	for name := range elsewhere {
		if strings.HasPrefix(path+".", name+".") || (missing && name == "groups") {
			return true
		}
	}
	_, omitted := claims["hasgroups"] // it is true, or absent
	return missing && omitted
}
