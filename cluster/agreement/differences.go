package agreement

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/retention"
	"kserver/protocol/operations"
)

// Fits reports whether each value of a broker that joins, or is held back, is also that of an established broker. One is enough,
// because a rolling change may be under way.
func Fits(image *metadata.MetadataImage, b *metadata.Broker) bool {
	others := established(image, nil)
	for key, value := range resolve(image, b, nil).values {
		_, known := mostCommon(others, key)
		if known && !slices.ContainsFunc(others, func(o broker) bool { v, ok := o.values[key]; return ok && v == value }) {
			return false
		}
	}
	return true
}

// Differences lists the values that differ from the most common one, by broker and key.
func Differences(image *metadata.MetadataImage) []operations.Difference {
	found := differences(image)
	for i, d := range found {
		for _, o := range slices.Concat(Overrules(image, d.OtherNode), Overrules(image, d.Node)) {
			if o.Key == d.Key && !d.HeldBack {
				found[i].Overruled = &o
			}
		}
	}
	// A broker that is down may stay so, and its retention would fill the others' disks.
	keeps := func(b *metadata.Broker) bool { return b.Fenced && LostWithout(image, b.ID) != "" }
	if len(found) > 0 && slices.ContainsFunc(image.Brokers(), keeps) {
		for i, d := range found {
			found[i].Serious = d.Serious || slices.ContainsFunc(retention.Keys, func(key string) bool { return configs.BrokerKey(key) == d.Key })
		}
	}
	return found
}

func differences(image *metadata.MetadataImage) (found []operations.Difference) {
	others, usual := established(image, nil), map[string]broker{}
	for _, registration := range image.Brokers() {
		b := resolve(image, registration, nil)
		for _, key := range b.keys() {
			other, known := usual[key]
			if !known {
				if other, known = mostCommon(others, key); !known {
					continue
				}
				usual[key] = other
			}
			if value := b.values[key]; value != other.values[key] {
				// A token has no groups in a claim with a wrong name.
				held, lacking := image.HeldBack(b.id), value == "" || other.values[key] == "" || key == configs.GroupsClaim
				found = append(found, operations.Difference{
					Node: b.id, Key: configs.BrokerKey(key), Value: value, OtherNode: other.id, OtherValue: other.values[key],
					HeldBack: held, Serious: held || (lacking && needed(image, key)),
				})
			}
		}
	}
	return found
}

// needed reports whether a broker without a key serves its clients wrongly.
func needed(image *metadata.MetadataImage, key string) bool {
	switch key {
	case configs.RemoteURL:
		_, found := image.TopicWith(configs.Tiered)
		return found
	case configs.GroupsClaim:
		return image.ACLs().DeniesGroups()
	}
	return key == configs.AuthorizerClass && image.ACLs().Len() > 0
}

// ControllerProblems says what a dedicated controller allows although the brokers deny it. Such a node declares no settings, so it
// compares itself with the brokers.
func ControllerProblems(image *metadata.MetadataImage, node *configs.Broker) []string {
	ownClaims := node.Network.GroupsClaims(node.Network.Controller)
	for _, b := range established(image, nil) {
		claims := b.values[configs.GroupsClaim]
		differs := func(own string) bool { return !slices.Contains(strings.Split(claims, ","), own) }
		switch {
		case node.Authorizer == nil && b.values[configs.AuthorizerClass] != "" && needed(image, configs.AuthorizerClass):
			return []string{fmt.Sprintf("it has no %s, but broker %d enforces the cluster's ACLs", configs.AuthorizerClass, b.id)}
		case claims != "" && slices.ContainsFunc(ownClaims, differs) && needed(image, configs.GroupsClaim):
			return []string{fmt.Sprintf("it takes tokens without %s=%s, which broker %d has", configs.GroupsClaim, claims, b.id)}
		}
	}
	return nil
}

// CheckEnforces returns an error for a broker that is held back and would allow what the others deny. It must get
// no replica and no vote, even at an administrator's request.
func CheckEnforces(image *metadata.MetadataImage, id int32) error {
	if !image.HeldBack(id) {
		return nil
	}
	for _, d := range differences(image) {
		if d.Node == id && permits(d.Key, d.Value) {
			return errors.New(d.String())
		}
	}
	return nil
}

// permits reports whether a value allows what another value of its key may deny.
func permits(key, value string) bool {
	switch key {
	case configs.AuthorizerClass, configs.GroupsClaim:
		return value == ""
	case configs.AllowEveryone:
		return value == "true"
	}
	return false
}

// CheckReplacement returns an error if a node takes the place of a registered broker with none of its log directories, and would
// allow what that broker has denied. It cannot be held back, because it inherits the replicas.
func CheckReplacement(image *metadata.MetadataImage, node *configs.Broker, dirs []metadata.UUID) error {
	old, known := image.Broker(node.NodeID)
	if !known || slices.ContainsFunc(old.LogDirs, func(dir metadata.UUID) bool { return slices.Contains(dirs, dir) }) {
		return nil
	}
	before := resolve(image, old, nil).values
	for key, value := range node.SharedSettings() {
		if before[configs.AuthorizerClass] != "" && permits(key, value) && !permits(key, before[key]) {
			return fmt.Errorf("this node replaces broker %d, and would allow what that has denied: set %s=%s. "+
				"If you want another value, change it once the node has joined", old.ID, key, before[key])
		}
	}
	return nil
}

// mostCommon returns a broker with the most common value of a key, if any broker has declared one.
func mostCommon(brokers []broker, key string) (found broker, ok bool) {
	counts, most := map[string]int{}, 0
	for _, b := range brokers {
		if value, declared := b.values[key]; declared {
			if counts[value]++; counts[value] > most {
				found, most = b, counts[value]
			}
		}
	}
	return found, most > 0
}
