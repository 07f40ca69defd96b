package interop

import (
	"crypto/tls"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/wire"
)

// advertised fetches the broker's API versions once.
var advertised = sync.OnceValues(func() (map[int16]kmsg.ApiVersionsResponseApiKey, error) {
	var config *tls.Config
	if suite.account != nil {
		config = suite.account.trust() // ApiVersions needs no login
	}
	conn, err := wire.DialTLS(suiteContext, config, seeds()[0], "interop-raw")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := at(kmsg.NewPtrApiVersionsRequest(), 3)
	req.ClientSoftwareName, req.ClientSoftwareVersion = "interop", "1"
	resp, err := conn.Do(req)
	if err != nil {
		return nil, err
	}
	keys := make(map[int16]kmsg.ApiVersionsResponseApiKey)
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		keys[k.ApiKey] = k
	}
	return keys, nil
})

// served reports whether the broker advertises an API.
func served(t *testing.T, key int16) bool {
	t.Helper()
	keys, err := advertised()
	if err != nil {
		t.Fatal(err)
	}
	_, ok := keys[key]
	return ok
}

// servedRange returns the advertised versions of an API, up to the newest that kmsg knows. It skips the
// test if the API is not advertised.
func servedRange(t *testing.T, key int16) kmsg.ApiVersionsResponseApiKey {
	t.Helper()
	if !served(t, key) {
		t.Skipf("%s is not served", kmsg.NameForKey(key))
	}
	keys, _ := advertised()
	r := keys[key]
	r.MaxVersion = min(r.MaxVersion, kmsg.RequestForKey(key).MaxVersion())
	return r
}
