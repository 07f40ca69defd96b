package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// maxVersionsBytes limits an ApiVersions response, which has about 1 KiB.
const maxVersionsBytes = 64 << 10

// ErrNotKafka means that a server has responded in another protocol, or only in part.
var ErrNotKafka = errors.New("no valid response in Kafka's protocol")

// AskVersions sends one ApiVersions request, which every listener accepts before a login. A kgo.Client would send a
// second one, after which Kafka closes a connection that has not logged in.
func AskVersions(conn io.ReadWriter, version int16) (*kmsg.ApiVersionsResponse, error) {
	const correlationID = 7
	req := &kmsg.ApiVersionsRequest{Version: version, ClientSoftwareName: protocol.PrivateSoftwareName, ClientSoftwareVersion: SoftwareVersion}
	_, _ = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(ID)).AppendRequest(nil, req, correlationID)) // Read has the better error
	var head struct{ Length, CorrelationID int32 }
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return nil, err
	}
	if head.CorrelationID != correlationID || head.Length < 6 || head.Length > maxVersionsBytes {
		return nil, ErrNotKafka
	}
	body := make([]byte, head.Length-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNotKafka, err)
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(body))); err != nil { // the rest may be of another version
		return nil, err
	}
	resp := &kmsg.ApiVersionsResponse{Version: version}
	if resp.ReadFrom(body) != nil {
		return nil, ErrNotKafka
	}
	return resp, nil
}
