package policy

import (
	"strconv"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/retention"
)

// KeepOldRecords returns the records that must precede the admitted changes. A retention that is set counts from timestamps alone, so
// the first one would delete a protected topic's copies of old records, even if it is no shorter than the default.
func (g *Guard) KeepOldRecords(now time.Time) (records []metadata.Record) {
	if g == nil || len(g.admitted) == 0 || len(patterns(g.image)) == 0 {
		return nil
	}
	var unsetBefore, newlySet bool // on any broker
	for _, b := range g.image.Brokers() {
		static, all, own := b.DeclaredDefaults(), metadata.BrokerResource(""), metadata.BrokerResource(strconv.Itoa(int(b.ID)))
		if configs.RetentionUnset(static, g.image.Configs(all), g.image.Configs(own)) {
			unsetBefore, newlySet = true, newlySet || !configs.RetentionUnset(g.settings(all), g.settings(own))
		}
	}
	for t := range g.image.Topics() {
		first := unsetBefore && t.Configs[retention.Ms] == "" && (newlySet || g.settings(metadata.TopicResource(t.Name))[retention.Ms] != "")
		if first && Protection(g.image, t.Name) != "" {
			records = append(records, metadata.FromAppendRecord(t.ID, now))
		}
	}
	return records
}
