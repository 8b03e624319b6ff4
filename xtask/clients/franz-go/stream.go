// A load at a fixed rate that goes on between its steps, with the settings for a relayed topic.

package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Five requests in flight then cover half a second.
	streamLinger = 100 * time.Millisecond
	// The records of this time are sent at once, which saves wake-ups.
	streamTick = 5 * time.Millisecond
	// Brokers relay only after they have seen enough traffic, so the start is not measured.
	streamLeadIn = 3 * time.Second
)

// The steps are: start, count the acknowledged records, count them again, and stop.
// A record's latency counts from its planned send time, and includes the linger time.
func (j *job) stream() error {
	if j.pace < valueBytes {
		return fmt.Errorf("-pace must be at least %d", valueBytes)
	}
	ledger, err := j.openLedger()
	if err != nil {
		return err
	}
	before, err := j.countRecords()
	if err != nil {
		return err
	}
	producer, err := j.producer(kgo.ProducerLinger(streamLinger),
		kgo.MaxBufferedRecords(4*j.pace/valueBytes))
	if err != nil {
		return err
	}
	defer producer.Close()
	// The client calls one promise at a time.
	var delays []time.Duration
	var acknowledged atomic.Int64
	stopped := make(chan struct{})
	write := func(begin time.Time) {
		for planned := streamTick; ; planned += streamTick {
			select {
			case <-stopped:
				return
			case <-time.After(planned - time.Since(begin)):
			}
			promise := func(r *kgo.Record, err error) {
				if planned >= streamLeadIn {
					delays = append(delays, time.Since(begin)-planned)
				}
				acknowledged.Add(1)
				ledger.noteResult(r, err)
			}
			for float64(ledger.sent.Load()*valueBytes) < planned.Seconds()*float64(j.pace) {
				producer.Produce(context.Background(), ledger.next(), promise)
			}
		}
	}
	start := func() (figures, error) {
		go write(time.Now())
		time.Sleep(streamLeadIn)
		return figures{}, nil
	}
	count := func() (figures, error) { return amount(int(acknowledged.Load())), nil }
	stop := func() (figures, error) {
		stopped <- struct{}{}
		if err := ledger.flush(producer); err != nil {
			return nil, err
		}
		after, err := j.countRecords()
		if sent := ledger.sent.Load(); err == nil && after-before != sent {
			err = fmt.Errorf("%d records were sent, but the offsets count %d", sent, after-before)
		}
		return quantiles(delays), err
	}
	return j.steps(start, count, count, stop)
}

func quantiles(delays []time.Duration) figures {
	if len(delays) == 0 {
		return figures{}
	}
	slices.Sort(delays)
	ms := func(percent int) float64 { return delays[len(delays)*percent/100].Seconds() * 1000 }
	return figures{"p50_ms": ms(50), "p99_ms": ms(99)}
}
