package producer

import "errors"

// The reasons for which a batch is rejected. Package engine exports them too, and documents each with
// its Kafka error code.
var (
	ErrOutOfOrderSequence           = errors.New("out of order sequence number")
	ErrNotFirstBatch                = errors.New("an earlier batch of this producer may be missing")
	ErrInvalidProducerEpoch         = errors.New("producer epoch is fenced")
	ErrInvalidTxnState              = errors.New("invalid transaction state")
	ErrTxnNotVerified               = errors.New("partition is not verified as part of the transaction")
	ErrTransactionCoordinatorFenced = errors.New("transaction coordinator is fenced")
)
