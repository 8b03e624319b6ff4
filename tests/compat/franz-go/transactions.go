package main

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (r *Run) transactional(topic string) *kgo.Client {
	return r.client(kgo.TransactionalID(r.prefix), kgo.DefaultProduceTopic(topic))
}

func (r *Run) beginWith(producer *kgo.Client, value string) *kgo.Client {
	check(producer.BeginTransaction())
	check(producer.ProduceSync(r.ctx, kgo.StringRecord(value)).FirstErr())
	return producer
}

func (r *Run) expectReadCommitted(topic string, values ...string) {
	consumer := r.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for i, record := range r.poll(consumer, len(values)) {
		expect(i < len(values) && string(record.Value) == values[i], "read %q", record.Value)
	}
}

func transactionAbort(r *Run) {
	topic := r.topic("abort", 1)
	producer := r.transactional(topic)
	check(r.beginWith(producer, "first").EndTransaction(r.ctx, kgo.TryCommit))
	check(r.beginWith(producer, "second").EndTransaction(r.ctx, kgo.TryAbort))
	check(r.beginWith(producer, "third").EndTransaction(r.ctx, kgo.TryCommit))
	r.expectReadCommitted(topic, "first", "third")
}

// franz-go sends offsets only with a commit, so the abort does not reach the group's coordinator.
func transactionOffsets(r *Run) {
	topic := r.topic("offsets", 1)
	r.produce(records(topic, 1, 0, 2))
	session := must(kgo.NewGroupTransactSession(append(connection(r.bootstrap),
		kgo.TransactionalID(r.prefix),
		kgo.ConsumerGroup(r.prefix),
		kgo.ConsumeTopics(topic),
		kgo.DefaultProduceTopic(topic),
	)...))
	defer session.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		check(session.PollRecords(r.ctx, 1).Err())
		check(session.Begin())
		check(session.ProduceSync(r.ctx, kgo.StringRecord("copy")).FirstErr())
		expect(must(session.End(r.ctx, end)) == bool(end), "the transaction ended the other way")
	}
	found, _ := get(r, func() (kadm.OffsetResponses, error) {
		return r.admin.FetchOffsets(kadm.RequireStable(r.ctx), r.prefix)
	}).Lookup(topic, 0)
	expect(found.At == 1, "the group is at %d", found.At)
}

func transactionFencing(r *Run) {
	topic := r.topic("fencing", 1)
	zombie := r.beginWith(r.transactional(topic), "zombie")
	successor := r.beginWith(r.transactional(topic), "successor")
	err := zombie.EndTransaction(r.ctx, kgo.TryCommit)
	expect(errors.Is(err, kerr.ProducerFenced), "told as %v", err)
	check(successor.EndTransaction(r.ctx, kgo.TryCommit))
	r.expectReadCommitted(topic, "successor")
}
