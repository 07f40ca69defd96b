package client

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// ErrUnsupported means that the broker or its controller does not have one of kserver's private APIs: it
// is Apache Kafka.
var ErrUnsupported = errors.New("the brokers or controllers are Apache Kafka")

// PrivateAPIs returns the options that a client needs for kserver's private APIs. Config.Options includes them.
func PrivateAPIs() []kgo.Opt {
	versions := kversion.Stable()
	for _, key := range protocol.PrivateKeys {
		versions.SetMaxKeyVersion(key, 0)
	}
	return []kgo.Opt{kgo.MaxVersions(versions), kgo.SoftwareNameAndVersion(protocol.PrivateSoftwareName, SoftwareVersion)}
}

// statusSubject begins the errors of DescribeStatus and Status.
const statusSubject = "the cluster's status"

// DescribeStatus returns the status of the cluster. The error matches ErrUnsupported if the broker does not
// have the API. If only the controller lacks it, or if there is no controller, the status is Reduced.
func DescribeStatus(ctx context.Context, cl kmsg.Requestor) (*operations.Status, error) {
	result, err := call(ctx, cl, statusSubject, &protocol.DescribeStatusRequest{})
	if err != nil {
		return nil, err
	}
	var s operations.Status
	if err := json.Unmarshal(result, &s); err != nil {
		return nil, Failf(ExitFailed, "%s: invalid response: %w", statusSubject, err)
	}
	return &s, nil
}

// AlterNodeState changes the state of a node. The error matches ErrUnsupported if the broker or the controller
// does not have the API.
func AlterNodeState(ctx context.Context, cl *kgo.Client, change operations.AlterNodeState) error {
	arguments, err := json.Marshal(change)
	if err == nil {
		_, err = call(ctx, cl, fmt.Sprint("node ", change.Node), &protocol.AlterNodeStateRequest{Arguments: arguments})
	}
	return err
}

// AlterBalancer gives the controller's balancer an order. The error matches ErrUnsupported if the broker or the
// controller does not have the API.
func AlterBalancer(ctx context.Context, cl *kgo.Client, order operations.AlterBalancer) error {
	arguments, err := json.Marshal(order)
	if err == nil {
		_, err = call(ctx, cl, "the balancer", &protocol.AlterBalancerRequest{Arguments: arguments})
	}
	return err
}

// EvenTraffic asks the controller to relieve the busiest broker of a measurement, or with validateOnly for the plan.
func EvenTraffic(ctx context.Context, cl *kgo.Client, m operations.Measurement, validateOnly bool) (operations.TrafficPlan, error) {
	order := operations.AlterBalancer{Action: operations.EvenTraffic, Measurement: &m, ValidateOnly: validateOnly}
	return callJSON[operations.TrafficPlan](ctx, cl, "the balancer", &protocol.AlterBalancerRequest{}, order)
}

// Restore brings back metadata from a backup. The error matches ErrUnsupported if the broker or the controller
// does not have the API.
func Restore(ctx context.Context, cl kmsg.Requestor, subject string, what operations.Restore) (operations.Restored, error) {
	return callJSON[operations.Restored](ctx, cl, subject, &protocol.RestoreRequest{}, what)
}

// CheckRestore asks a broker what it reads and serves. The error matches ErrUnsupported if the broker does not have the API.
func CheckRestore(ctx context.Context, cl *kgo.Client, broker int32, what operations.CheckRestore) (operations.RestoreChecked, error) {
	var checked operations.RestoreChecked
	arguments, err := json.Marshal(what)
	if err != nil {
		return checked, err
	}
	subject := fmt.Sprint("broker ", broker)
	result, err := call(ctx, Only{cl.Broker(int(broker))}, subject, &protocol.CheckRestoreRequest{Arguments: arguments})
	if err != nil {
		return checked, err
	}
	if err := json.Unmarshal(result, &checked); err != nil || len(checked.Partitions) != len(what.Partitions) {
		return checked, Failf(ExitFailed, "%s: invalid response to CheckRestore", subject)
	}
	return checked, nil
}

// DescribeHistory returns the last hour of a broker's metrics, or of its traffic in a topic unless that is "". The
// error matches ErrUnsupported if the broker keeps no such history.
func DescribeHistory(ctx context.Context, cl *kgo.Client, broker int32, topic string) (operations.History, error) {
	subject := fmt.Sprint("the metrics of broker ", broker)
	query := operations.DescribeHistory{Topic: topic}
	return callJSON[operations.History](ctx, Only{cl.Broker(int(broker))}, subject, &protocol.DescribeHistoryRequest{}, query)
}

// DescribeIdentity returns who the client is, and what it may do with a resource. The error matches ErrUnsupported if the broker
// does not have the API.
func DescribeIdentity(ctx context.Context, cl kmsg.Requestor, what operations.DescribeIdentity) (operations.Identity, error) {
	return callJSON[operations.Identity](ctx, cl, "your identity", &protocol.DescribeIdentityRequest{}, what)
}

// Only sends requests to one broker, and retries them if the connection fails.
type Only struct{ Broker *kgo.Broker }

// Request implements kmsg.Requestor.
func (o Only) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return o.Broker.RetriableRequest(ctx, req)
}

// LeaveUnpinned tells kserver's controller that a program has chosen the replicas of a reassignment, so the
// balancer may move them later. Other controllers ignore this.
func LeaveUnpinned(req *kmsg.AlterPartitionAssignmentsRequest) {
	req.UnknownTags.Set(protocol.TagUnpinned, []byte{})
}

// LimitMoves gives the moves of a request their own rate, in bytes per second and broker. It needs
// operations.Status.MoveRates.
func LimitMoves(req *kmsg.AlterPartitionAssignmentsRequest, rate int64) {
	req.UnknownTags.Set(protocol.TagMoveRate, binary.BigEndian.AppendUint64(nil, uint64(rate)))
}

// callJSON is like call, but encodes the arguments and decodes the result.
func callJSON[R any, A protocol.PrivateAPI](
	ctx context.Context, cl kmsg.Requestor, subject string, req *protocol.PrivateRequest[A], arguments any,
) (r R, err error) {
	if req.Arguments, err = json.Marshal(arguments); err != nil {
		return r, err
	}
	result, err := call(ctx, cl, subject, req)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(result, &r); err != nil {
		return r, Failf(ExitFailed, "%s: invalid response: %w", subject, err)
	}
	return r, nil
}

// call sends a private request, and returns the JSON of the result.
func call[A protocol.PrivateAPI](ctx context.Context, cl kmsg.Requestor, subject string, req *protocol.PrivateRequest[A]) ([]byte, error) {
	unsupported := Failf(ExitUnsupported, "%s: the cluster lacks the %s API: %w", subject, protocol.APIName(req.Key()), ErrUnsupported)
	response, err := cl.Request(ctx, req)
	if err != nil {
		if notAdvertised(err) {
			return nil, unsupported
		}
		return nil, err
	}
	resp, message := response.(*protocol.PrivateResponse[A]), ""
	if resp.ErrorMessage != nil {
		message = *resp.ErrorMessage
	}
	// Other refusals with this code, such as for a feature level that is too low, have their own message.
	if code := protocol.ErrorCode(resp.ErrorCode); code == protocol.UnsupportedVersion && message == code.Message() {
		return nil, unsupported
	}
	return resp.Result, ResponseError(subject, kerr.ErrorForCode(resp.ErrorCode), message)
}

// notAdvertised reports whether kgo refused to send a request that the broker does not advertise. kgo does
// not export this error.
func notAdvertised(err error) bool { return strings.HasPrefix(err.Error(), "broker is too old") }

// APIName returns the name of one of Kafka's APIs or of a private API, or "Unknown".
func APIName(key int16) string { return protocol.APIName(key) }
