package configs

import "testing"

// A key that works is not described as an unknown key of a vendor.
func TestFindKeysPrefersOwnKeys(t *testing.T) {
	for text, want := range map[string]Support{
		"confluent.value": Obeyed, "confluent.value.schema.validation": Obeyed, "confluent.unheard.of": Inert,
		dirMoveRate: Obeyed, "leader.replication.throttled.ra": Obeyed,
	} {
		found := FindKeys(text)
		if len(found) == 0 || found[0].Support != want {
			t.Errorf("%s: found %+v, want a key with the support %v first", text, found, want)
		}
	}
}
