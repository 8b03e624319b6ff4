// Jobs that reach the disk: a long write under retention, and a read of old records.

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A paced load sends this many records at once.
const pacedRecords = 256

// Writes to a new topic, at full speed or a pace.
// Retention deletes records, so the check only counts them.
func (j *job) sustained() error {
	ledger, err := j.openLedger()
	if err != nil {
		return err
	}
	producer, err := j.producer()
	if err != nil {
		return err
	}
	defer producer.Close()
	delays := make([]time.Duration, max(1, j.bytesMax/valueBytes))
	prepare := func() (figures, error) { return figures{}, ledger.connect(producer) }
	write := func() (figures, error) {
		start := time.Now()
		for index := range delays {
			if j.pace > 0 && index%pacedRecords == 0 {
				due := time.Duration(float64(index*valueBytes) / float64(j.pace) * float64(time.Second))
				time.Sleep(time.Until(start.Add(due)))
			}
			begin := time.Now()
			producer.Produce(context.Background(), ledger.next(), func(r *kgo.Record, err error) {
				delays[index] = time.Since(begin)
				ledger.noteResult(r, err)
			})
		}
		return amount(len(delays)), ledger.flush(producer)
	}
	check := func() (figures, error) {
		stored, err := j.countRecords()
		if sent := ledger.sent.Load(); err == nil && stored != sent {
			err = fmt.Errorf("%d records were acknowledged, but the offsets count %d", sent, stored)
		}
		slices.Sort(delays)
		return figures{"p999_ms": delays[len(delays)*999/1000].Seconds() * 1000}, err
	}
	return j.steps(prepare, write, check)
}

// Reads the topic from its start in one step, until its end or the end of the job's time.
func (j *job) history() error {
	return j.steps(func() (figures, error) {
		limit, cancel := context.WithTimeout(context.Background(), j.duration)
		defer cancel()
		stored, err := j.countRecords()
		if err != nil {
			return nil, err
		}
		consumer, err := j.client(kgo.ClientID(j.readerID()), kgo.ConsumeTopics(j.topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			return nil, err
		}
		// Close would wait for the end of a throttle, and the process ends anyway.
		records := 0
		for int64(records) < stored && limit.Err() == nil {
			fetches := consumer.PollFetches(limit)
			if err := fetches.Err(); err != nil && limit.Err() == nil {
				return nil, err
			}
			records += fetches.NumRecords()
		}
		return amount(records), nil
	})
}

func (j *job) readerID() string {
	return fmt.Sprintf("reader-%d", j.quota)
}

// Sets the quota of the history jobs that have the same -quota.
func (j *job) setQuota() error {
	request := kmsg.NewPtrAlterClientQuotasRequest()
	request.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{
			{Type: "client-id", Name: kmsg.StringPtr(j.readerID())},
		},
		Ops: []kmsg.AlterClientQuotasRequestEntryOp{
			{Key: "consumer_byte_rate", Value: float64(j.quota)},
		},
	}}
	return j.retry(func(client *kgo.Client) error {
		response, err := request.RequestWith(context.Background(), client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Entries[0].ErrorCode)
	})
}

// The sum of the end offsets.
func (j *job) countRecords() (records int64, err error) {
	ends, err := j.waitForTopic()
	for _, end := range ends {
		records += end.EpochOffset().Offset
	}
	return records, err
}
