package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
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
		if err = call(); isAny(err, done...) {
			return nil
		}
	}
	return err
}

// ask is get for the calls of kadm that take only names.
func ask[N, T any](r *Run, call func(context.Context, ...N) (T, error), names ...N) T {
	return get(r, func() (T, error) { return call(r.ctx, names...) })
}

func isTransient(err error) bool {
	_, isNetwork := errors.AsType[*net.OpError](err)
	return isNetwork || kgo.IsRetryableBrokerErr(err) ||
		kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownTopicOrPartition)
}
