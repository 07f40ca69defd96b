package client

import "testing"

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]string{
		"kafka": "kafka:9092", "kafka:1": "kafka:1", ":19092": "127.0.0.1:19092", " h:1 ": "h:1",
		"::1": "[::1]:9092", "[::1]": "[::1]:9092", "[::1]:5": "[::1]:5", "PLAINTEXT://h:7": "h:7",
		"SASL_SSL://h:9093": "h:9093", "ssl://[::1]:5": "[::1]:5", "my-listener.2://h": "h:9092",
	} {
		if got, err := ParseAddress(text); err != nil || got != want {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
	for _, text := range []string{"a:b", "a:b:c", "h:0", "h:70000", "http://h:1", "a b:1", "SSL://h:1/x", "a:1 SSL://h:1"} {
		if got, err := ParseAddress(text); err == nil {
			t.Errorf("%q: %s", text, got)
		}
	}
}
