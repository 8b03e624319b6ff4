// Makes clients, and creates, writes, verifies and deletes topics.

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	smallBytes   = 200
	adminTimeout = 10 * time.Second
)

type cluster struct {
	seeds  []string
	tls    *tls.Config
	admin  *kgo.Client
	ledger *ledger
	// The keys are the topics that have acknowledged records, and that nobody has tried to delete.
	expected  sync.Map
	lastError atomic.Value
}

func newCluster(seeds []string, authority string) *cluster {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must(os.ReadFile(authority))) {
		exitOn(fmt.Errorf("%s has no certificate", authority))
	}
	config := &tls.Config{RootCAs: roots, ServerName: "localhost"}
	c := &cluster{seeds: seeds, tls: config, ledger: newLedger()}
	c.admin = c.client("admin")
	return c
}

// As a producer, the client is idempotent, has acks=all, and never gives up.
func (c *cluster) client(id string, more ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.seeds...),
		kgo.ClientID(id),
		c.dialer(func(socket *net.TCPConn) net.Conn { return socket }),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.UnknownTopicRetries(-1),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		// With the library's pauses of up to 5 s, a wait would say little about the brokers.
		kgo.MetadataMinAge(time.Second),
		kgo.RetryBackoffFn(func(failures int) time.Duration {
			return time.Duration(min(1+failures, 4)) * 250 * time.Millisecond
		}),
		kgo.RequestRetries(1 << 30),
	}, more...)...))
}

func (c *cluster) dialer(wrap func(*net.TCPConn) net.Conn) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
		socket, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, "tcp4", address)
		if err != nil {
			return nil, err
		}
		return tls.Client(wrap(socket.(*net.TCPConn)), c.tls), nil
	})
}

func (c *cluster) noteError(action string, err error) {
	c.lastError.Store(fmt.Sprintf("%s %s: %v", time.Now().UTC().Format(time.TimeOnly), action, err))
}

// Repeats an attempt until it succeeds, or until `done` shows that an earlier attempt did.
func (c *cluster) retry(action string, done error, attempt func(context.Context) error) {
	for ; ; time.Sleep(500 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
		err := attempt(ctx)
		cancel()
		if err == nil || errors.Is(err, done) {
			return
		}
		c.noteError(action, err)
	}
}

func (t *topic) specification() kmsg.CreateTopicsRequestTopic {
	count := int32(len(t.partitions))
	return kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: count, ReplicationFactor: 3}
}

func (c *cluster) create(specification kmsg.CreateTopicsRequestTopic) {
	c.retry("create "+specification.Topic, kerr.TopicAlreadyExists, func(ctx context.Context) error {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Topics = append(request.Topics, specification)
		response, err := request.RequestWith(ctx, c.admin)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].ErrorCode)
	})
}

func (c *cluster) delete(t *topic) {
	c.expected.Delete(t)
	c.retry("delete "+t.name, kerr.UnknownTopicOrPartition, func(ctx context.Context) error {
		request := kmsg.NewPtrDeleteTopicsRequest()
		request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &t.name}}
		response, err := request.RequestWith(ctx, c.admin)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].ErrorCode)
	})
}

// Sends a record, which counts in `pending` until its answer is in the ledger.
func (c *cluster) send(client *kgo.Client, p *partition, size int, pending *sync.WaitGroup) {
	pending.Add(1)
	record := c.ledger.newRecord(p, size, time.Now())
	client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
		defer pending.Done()
		if err != nil {
			c.ledger.violation("refused record: %v: %v", p, err)
			return
		}
		c.ledger.acknowledge(p, record, time.Now())
	})
}

// Writes a record to each partition, and waits for the answers.
func (c *cluster) write(client *kgo.Client, size int, partitions ...*partition) {
	var pending sync.WaitGroup
	for _, p := range partitions {
		c.send(client, p, size, &pending)
	}
	pending.Wait()
}

// Makes a consumer of the topics. `poll` waits for records, and passes each one to its argument.
func (c *cluster) consumer(id string, topics []*topic, more ...kgo.Opt) (
	client *kgo.Client, poll func(func(*partition, *kgo.Record)),
) {
	byName, names := map[string]*topic{}, []string{}
	for _, t := range topics {
		byName[t.name], names = t, append(names, t.name)
	}
	client = c.client(id, append(more, kgo.ConsumeTopics(names...))...)
	return client, func(receive func(*partition, *kgo.Record)) {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(name string, index int32, err error) {
			c.noteError(fmt.Sprintf("fetch %s-%d", name, index), err)
		})
		for record := range fetches.RecordsAll() {
			receive(byName[record.Topic].partitions[record.Partition], record)
		}
	}
}

// Reads topics without producers from their start, and compares them with the ledger.
func (c *cluster) verify(topics ...*topic) {
	client, poll := c.consumer("verifier", topics, kgo.FetchMaxWait(500*time.Millisecond))
	defer client.Close()
	partitions := partitionsOf(topics)
	// If a log has lost its end, this record gets an offset that the ledger already knows.
	c.write(client, smallBytes, partitions...)
	unread := map[*partition]*int64{}
	for _, p := range partitions {
		unread[p] = new(int64)
	}
	for len(unread) > 0 {
		poll(func(p *partition, record *kgo.Record) {
			if next := unread[p]; next != nil {
				c.ledger.read(p, next, record, time.Now())
				if c.ledger.completes(p, *next) {
					delete(unread, p)
				}
			}
		})
	}
}

func partitionsOf(topics []*topic) (partitions []*partition) {
	for _, t := range topics {
		partitions = append(partitions, t.partitions...)
	}
	return partitions
}
