// Single records at a fixed rate, while a consumer reads them.

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record's latency counts from its planned send time, so a stalled broker cannot hide its delay.
func (j *job) steady() error {
	ledger, err := j.openLedger()
	if err != nil {
		return err
	}
	producer, err := j.producer()
	if err != nil {
		return err
	}
	defer producer.Close()
	interval := time.Second / time.Duration(j.rate)
	records := max(1, int(j.duration/interval))
	acknowledged, consumed := make([]time.Time, records), make([]time.Time, records)
	connected, result := make(chan struct{}, connectRecords), make(chan error, 1)
	arrived := func(number int) {
		if number < connectRecords {
			connected <- struct{}{}
		} else {
			consumed[number-connectRecords] = time.Now()
		}
	}
	prepare := func() (figures, error) {
		err := ledger.connect(producer)
		go func() { result <- ledger.read(connectRecords+records, arrived) }()
		for count := 0; count < connectRecords && err == nil; count++ {
			select {
			case <-connected:
			case err = <-result:
			}
		}
		return figures{}, err
	}
	var begin time.Time
	due := func(index int) time.Time { return begin.Add(time.Duration(index) * interval) }
	write := func() (figures, error) {
		begin = time.Now()
		for index := range records {
			time.Sleep(time.Until(due(index)))
			producer.Produce(context.Background(), ledger.next(), func(r *kgo.Record, err error) {
				acknowledged[index] = time.Now()
				ledger.noteResult(r, err)
			})
		}
		return amount(records), ledger.flush(producer)
	}
	check := func() (figures, error) {
		err := <-result
		report := figures{
			"p50_ms":          delayMs(acknowledged, due, 500),
			"p99_ms":          delayMs(acknowledged, due, 990),
			"p999_ms":         delayMs(acknowledged, due, 999),
			"consumer_p50_ms": delayMs(consumed, due, 500),
		}
		for index, at := range acknowledged {
			second := fmt.Sprintf("second_%d_ms", index/j.rate)
			report[second] = max(report[second], at.Sub(due(index)).Seconds()*1000)
		}
		return report, err
	}
	return j.steps(prepare, write, check)
}

// A quantile of the delays between the planned and the given times.
func delayMs(times []time.Time, due func(int) time.Time, permille int) float64 {
	delays := make([]time.Duration, len(times))
	for index, at := range times {
		delays[index] = at.Sub(due(index))
	}
	slices.Sort(delays)
	return delays[(len(delays)*permille+999)/1000-1].Seconds() * 1000
}
