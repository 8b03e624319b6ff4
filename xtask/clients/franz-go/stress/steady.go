// The load of the whole run: producers and consumers on nine tenths of the topics, and one client
// that replaces the other topics one after the other.

package main

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Each producer sends one record in this time, whether or not it gets answers.
	sendInterval = time.Second
	replacePause = time.Second
	// So many clients connect at a time.
	rampWidth = 64
)

type size struct{ clients, topics, partitions int }

type steadyLoad struct {
	*cluster
	size                 size
	permanent, temporary []*topic
	producers            []*kgo.Client
	producerLink         link
	replacedTopics       atomic.Int64
	isFinishing          atomic.Bool
	// The goroutines that write, and their records.
	writing sync.WaitGroup
}

// The topics of one of `count` clients. Each topic has a client, and each client a topic.
func share(topics []*topic, index, count int) (own []*topic) {
	for at := index % len(topics); at < len(topics); at += count {
		own = append(own, topics[at])
	}
	return own
}

func (s *steadyLoad) start() {
	var topics []*topic
	for index := range s.size.topics {
		partitions := (s.size.partitions + index) / s.size.topics
		topics = append(topics, newTopic(fmt.Sprint("topic", index), partitions))
	}
	inParallel(topics, 4, func(_ int, t *topic) { s.create(t.specification()) })
	s.fill(topics...)
	split := len(topics) * 9 / 10
	s.permanent, s.temporary = topics[:split], topics[split:]
	for _, p := range partitionsOf(s.permanent) {
		s.ledger.watch(p)
	}

	// With a second consumer on a topic, the first one could stall unnoticed.
	consumers := min(s.size.clients/4, len(s.permanent))
	for index := range consumers {
		go s.consume(index, share(s.permanent, index, consumers))
	}
	s.producers = make([]*kgo.Client, s.size.clients-consumers)
	inParallel(s.producers, rampWidth, func(index int, _ *kgo.Client) {
		s.producers[index] = s.client(fmt.Sprint("producer-", index), s.dialer(s.producerLink.wrap))
		partitions := partitionsOf(share(s.permanent, index, len(s.producers)))
		s.write(s.producers[index], smallBytes, partitions...)
		s.writing.Go(func() { s.produce(index, partitions) })
	})
	s.writing.Go(s.replaceTopics)
}

// Writes the first records of new topics.
func (s *steadyLoad) fill(topics ...*topic) {
	client := s.client("filler")
	defer client.Close()
	s.write(client, smallBytes, partitionsOf(topics)...)
	for _, t := range topics {
		s.expected.Store(t, nil)
	}
}

func (s *steadyLoad) produce(index int, partitions []*partition) {
	time.Sleep(sendInterval * time.Duration(index%rampWidth) / rampWidth)
	for turn := index; !s.isFinishing.Load(); turn++ {
		s.send(s.producers[index], partitions[turn%len(partitions)], smallBytes, &s.writing)
		time.Sleep(sendInterval)
	}
}

// Every second consumer has a group of its own, and commits offsets.
func (s *steadyLoad) consume(index int, topics []*topic) {
	id := fmt.Sprint("consumer-", index)
	options := []kgo.Opt{kgo.FetchMaxWait(2 * time.Second)}
	if index%2 == 1 {
		options = append(options, kgo.ConsumerGroup(id))
	}
	_, poll := s.consumer(id, topics, options...)
	for {
		poll(func(p *partition, record *kgo.Record) {
			s.ledger.read(p, &p.consumed, record, time.Now())
		})
	}
}

// No name is used twice, because a repeated request could delete the next topic of that name.
func (s *steadyLoad) replaceTopics() {
	for turn := 0; !s.isFinishing.Load(); turn++ {
		old := s.temporary[0]
		s.verify(old)
		s.delete(old)
		next := newTopic(fmt.Sprint("topic", s.size.topics+turn), len(old.partitions))
		s.create(next.specification())
		s.fill(next)
		s.temporary = append(s.temporary[1:], next)
		s.replacedTopics.Add(1)
		time.Sleep(replacePause)
	}
}

func (s *steadyLoad) finish() {
	s.isFinishing.Store(true)
	s.writing.Wait()
	for topics := range slices.Chunk(slices.Concat(s.permanent, s.temporary), 100) {
		s.verify(topics...)
	}
}
