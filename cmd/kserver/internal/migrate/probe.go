package migrate

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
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
	// maxVersionsBytes limits an ApiVersions response, which has about 1 KiB.
	maxVersionsBytes = 64 << 10
	// featuresVersion is the first version of ApiVersions that lists all supported features. Kafka 3.9 added it.
	featuresVersion = 4
)

// answer is a node's response to ApiVersions.
type answer struct {
	*kmsg.ApiVersionsResponse
	tls bool // the connection was encrypted
}

// probe sends one ApiVersions request, which every listener accepts before a login. A kgo.Client would send a
// second one, after which Kafka closes a connection that has not logged in.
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
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = version, protocol.PrivateSoftwareName, client.SoftwareVersion
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(client.ID)).AppendRequest(nil, req, 0)); err != nil {
		return answer{}, err
	}
	var head [8]byte // size and correlation id
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return answer{}, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size < 6 || size > maxVersionsBytes {
		return answer{}, fmt.Errorf("%s does not answer in Kafka's protocol", address)
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return answer{}, err
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(body))); err != nil {
		return answer{}, err
	}
	a := answer{ApiVersionsResponse: kmsg.NewPtrApiVersionsResponse()}
	_, a.tls = conn.(*tls.Conn)
	a.Version = version
	return a, a.ReadFrom(body)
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
