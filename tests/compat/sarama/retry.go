package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/IBM/sarama"
)

// patience covers the time that a cluster needs to replace a dead broker.
const patience = 45 * time.Second

// retry repeats a call after transient errors. A repeated call may find its own work done:
// then the errors in done mean success.
func (r *Run) retry(call func() error, done ...error) error {
	err := call()
	for end := time.Now().Add(patience); isTransient(err) && time.Now().Before(end); {
		fmt.Fprintln(os.Stderr, "trying again after:", err)
		time.Sleep(250 * time.Millisecond)
		// The administrator never forgets a dead leader, controller or coordinator.
		_ = r.admin.Close()
		r.admin = must(sarama.NewClusterAdmin(r.addresses(), config()))
		if err = call(); isAny(err, done...) {
			return nil
		}
	}
	return err
}

func isTransient(err error) bool {
	_, isNetwork := errors.AsType[*net.OpError](err)
	return isNetwork || isAny(err, io.EOF, io.ErrUnexpectedEOF, sarama.ErrNotConnected,
		sarama.ErrBrokerNotFound, sarama.ErrRequestTimedOut, sarama.ErrOffsetNotAvailable,
		sarama.ErrNotLeaderForPartition, sarama.ErrLeaderNotAvailable,
		sarama.ErrFencedLeaderEpoch, sarama.ErrUnknownLeaderEpoch,
		sarama.ErrNotController, sarama.ErrControllerNotAvailable, sarama.ErrOffsetsLoadInProgress,
		sarama.ErrNotCoordinatorForConsumer, sarama.ErrConsumerCoordinatorNotAvailable)
}
