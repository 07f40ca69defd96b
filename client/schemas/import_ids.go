package schemas

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
)

// Reservation keeps the target from giving out the ids of a context up to MaxID.
type Reservation struct {
	Scope string
	MaxID int32
}

type maxIDBody struct {
	MaxID int32 `json:"maxId"`
}

// maxIDRequest is for a route that only kserver has.
func maxIDRequest(method, scope string, body any) request {
	r := request{"highest id of " + ScopeName(scope), method, "/ids/max", nil, body}
	if scope != "" {
		r.path = ContextPath(scope) + r.path
	}
	return r
}

// highest returns the version with the highest id of each context, in the order of the scopes.
func (s *snapshot) highest() []Version {
	byContext := make(map[string]Version)
	for _, v := range s.versions {
		if v.ID > byContext[contextOf(v.Subject)].ID {
			byContext[contextOf(v.Subject)] = v
		}
	}
	var list []Version
	for _, scope := range s.scopes {
		if v, ok := byContext[scope]; ok {
			list = append(list, v)
		}
	}
	return list
}

// planReservations finds the ids that the source has given out after its highest listed one. Their
// schemas are deleted for good, but records may still have the ids. Not every registry can report or
// reserve them.
func (p *Import) planReservations(ctx context.Context, source *Client) error {
	listed := make(map[string]Version)
	for _, v := range p.source.highest() {
		listed[contextOf(v.Subject)] = v
	}
	for _, scope := range p.source.scopes {
		if scope != contextOf(scope) {
			continue // a subject
		}
		v, hasVersions := listed[scope]
		ask := maxIDRequest(http.MethodGet, scope, nil)
		if hasVersions {
			query := url.Values{"fetchMaxId": {"true"}, "subject": {v.Subject}}
			ask = request{v.String(), http.MethodGet, fmt.Sprintf("/schemas/ids/%d", v.ID), query, nil}
		}
		var used, reserved maxIDBody
		err := source.do(ctx, ask, &used)
		if !hasVersions && isRefusal(err) {
			continue // other registries refuse an unknown route in various ways
		}
		if err == nil && used.MaxID > v.ID {
			err = p.target.do(ctx, maxIDRequest(http.MethodGet, scope, nil), &reserved)
		}
		if err != nil && !isAbsent(err) {
			return err
		}
		if err == nil && used.MaxID > max(v.ID, reserved.MaxID) {
			p.Reserve = append(p.Reserve, Reservation{scope, used.MaxID})
		}
	}
	return nil
}
