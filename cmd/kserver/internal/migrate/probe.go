package migrate

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

const (
	// answerTimeout is how long a node, or the active controller behind a broker, may take to answer.
	answerTimeout = 3 * time.Second
	// featuresVersion is the first version of ApiVersions that lists all supported features. Kafka 3.9 added it.
	featuresVersion = 4
)

// answer is a node's response to ApiVersions.
type answer struct {
	*kmsg.ApiVersionsResponse
	tls bool // the connection was encrypted
}

// probe asks a node for its versions and features, without a login.
func probe(ctx context.Context, dial client.DialFunc, address string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	a, err := askVersions(ctx, dial, address, featuresVersion)
	if errors.Is(err, kerr.UnsupportedVersion) {
		a, err = askVersions(ctx, dial, address, featuresVersion-1)
	}
	return a, err
}

func askVersions(ctx context.Context, dial client.DialFunc, address string, version int16) (answer, error) {
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return answer{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	resp, err := client.AskVersions(conn, version)
	if errors.Is(err, client.ErrNotKafka) {
		return answer{}, fmt.Errorf("%s: %w", address, err)
	} else if err != nil {
		return answer{}, err
	}
	_, secure := conn.(*tls.Conn)
	return answer{resp, secure}, nil
}

// runs tells kserver from Kafka.
func (a answer) runs() Runs {
	own := func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == metadata.KServerFeature }
	if slices.ContainsFunc(a.SupportedFeatures, own) || a.serves(protocol.KeyDescribeStatus, 0) {
		return KServer
	}
	return Kafka
}

// serves reports whether the node has that version of an API.
func (a answer) serves(key, version int16) bool {
	return slices.ContainsFunc(a.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == key && k.MinVersion <= version && version <= k.MaxVersion
	})
}

// before4 reports whether a broker is older than Kafka 4.0, which removed the oldest API versions (KIP-896).
func (a answer) before4() bool { return a.serves(int16(kmsg.Fetch), 0) }
