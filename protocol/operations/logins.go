package operations

import (
	"encoding/json"
	"fmt"
)

// Logins is what a node reports about authentication, and about limits that keep new clients out. All lists but Users hold sentences.
type Logins struct {
	// Users are the SCRAM users as which the node logs in to other nodes.
	Users []string `json:"users,omitzero"`
	// Lockouts says why the node could not log in to other nodes again, although its open connections work.
	Lockouts []string `json:"lockouts,omitzero"`
	// Outages names the mechanisms with which no client can log in, and says why.
	Outages []string `json:"outages,omitzero"`
	// Problems make the cluster unhealthy too, and Warnings do not.
	Problems []string `json:"problems,omitzero"`
	Warnings []string `json:"warnings,omitzero"`
}

// Between nodes, each list has at most maxLoginItems of 500 characters, which JSON cannot inflate beyond maxLoginsBytes.
const (
	maxLoginItems  = 8
	maxLoginsBytes = 128 << 10
)

// Encode returns the report for a tagged field, or nil if it is empty.
func (l Logins) Encode() []byte {
	empty := true
	for _, list := range []*[]string{&l.Users, &l.Lockouts, &l.Outages, &l.Problems, &l.Warnings} {
		var clipped []string
		for _, text := range (*list)[:min(len(*list), maxLoginItems)] {
			clipped, empty = append(clipped, fmt.Sprintf("%.500s", text)), false
		}
		*list = clipped
	}
	if empty {
		return nil
	}
	b, _ := json.Marshal(l) // strings cannot fail
	return b
}

// DecodeLogins is the reverse of Encode.
func DecodeLogins(b []byte) (l Logins) {
	if len(b) > maxLoginsBytes || len(b) > 0 && json.Unmarshal(b, &l) != nil {
		return Logins{Problems: []string{"its report on logins cannot be decoded"}}
	}
	return l
}
