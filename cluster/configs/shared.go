package configs

import (
	"fmt"
	"slices"
	"strings"
)

// All brokers should share the defaults of removalKeys, and these static settings.
const (
	OffsetsRetention  = "offsets.retention.minutes"
	RemoteGracePeriod = "remote.log.delete.grace.ms"
	BackupRetention   = "remote.log.backup.retention.ms"
	AuthorizerClass   = "authorizer.class.name"
	AllowEveryone     = "allow.everyone.if.no.acl.found"
)

var sharedKeys = []string{OffsetsRetention, RemoteGracePeriod, BackupRetention, RemoteURL, AuthorizerClass, AllowEveryone, GroupsClaim}

// SharedSettings returns the values of those static settings that have an effect on this broker, each in one spelling.
func (b *Broker) SharedSettings() map[string]string {
	bucket, _, _ := strings.Cut(b.Remote.URL, "?") // each zone may have its own endpoint
	s := map[string]string{
		OffsetsRetention: fmt.Sprint(b.values[OffsetsRetention].parsed), RemoteURL: strings.TrimRight(bucket, "/"), AuthorizerClass: "",
	}
	if bucket != "" {
		s[RemoteGracePeriod] = fmt.Sprint(b.values[RemoteGracePeriod].parsed)
		if b.Remote.Retention >= 0 {
			s[BackupRetention] = fmt.Sprint(b.values[BackupRetention].parsed)
		}
	}
	if b.Authorizer != nil {
		s[AuthorizerClass], s[AllowEveryone] = standardAuthorizer, fmt.Sprint(b.Authorizer.Open)
		if claims := b.Network.GroupsClaims(b.Network.Listeners); claims != nil {
			s[GroupsClaim] = strings.Join(claims, ",")
		}
	}
	return s
}

// SharedValues returns all values that a broker should share with the others, as far as they are known. The defaults of topics are
// under their topic keys. static holds its StaticTopicDefaults and SharedSettings, and dynamic the higher levels as for Inherit.
func SharedValues(static map[string]string, dynamic ...map[string]string) map[string]string {
	values, inherited := map[string]string{}, Inherit(slices.Concat([]map[string]string{static}, dynamic)...)
	for _, key := range removalKeys {
		if text, ok := inherited[key]; ok {
			values[key] = strings.Join(slices.Sorted(strings.SplitSeq(text, ",")), ",") // the order of policies means nothing
		}
	}
	for _, key := range sharedKeys {
		if text, ok := static[key]; ok {
			values[key] = text
		}
	}
	for _, level := range dynamic {
		if text, ok := level[BackupRetention]; ok {
			values[BackupRetention] = strings.TrimSpace(text)
		}
	}
	return values
}

// BrokerKey returns the broker's name for a key of SharedValues.
func BrokerKey(key string) string {
	if synonyms := topicSynonyms[key]; synonyms != nil {
		return synonyms[0].Name
	}
	return key
}
