// Remembers the record at each committed offset, and finds contradictions. It does no I/O.
//
// A record is committed when a producer got its acknowledgement, or when a consumer got the record.

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	valueBytesMax = 900_000
	// Each value is a part of `noise`, which begins at one of so many places.
	valueStarts = 65521
	// One lost log contradicts thousands of records.
	violationsMax = 10
)

var noise = func() []byte {
	noise := make([]byte, valueStarts+valueBytesMax)
	must(rand.NewChaCha8([32]byte{}).Read(noise))
	return noise
}()

type topic struct {
	name       string
	partitions []*partition
}

type partition struct {
	topic string
	index int32
	// By offset.
	committed []entry
	// The next offset for the consumer of the steady load.
	consumed int64
}

type entry struct {
	// 0 while only later offsets are known.
	id    uint64
	since time.Time
}

type wait struct {
	Seconds   float64 `json:"seconds"`
	Partition string  `json:"partition"`
}

type progress struct {
	Acknowledged   int64    `json:"acknowledged"`
	Verified       int64    `json:"verified"`
	Produce        wait     `json:"produce"`
	Consume        wait     `json:"consume"`
	LatencySeconds float64  `json:"latency_seconds"`
	Violations     []string `json:"violations,omitempty"`
}

type ledger struct {
	mutex  sync.Mutex
	lastID uint64
	// The partitions of the steady load, with the send times of their unacknowledged records.
	watched map[*partition]map[uint64]time.Time
	totals  progress
}

func newLedger() *ledger {
	return &ledger{watched: map[*partition]map[uint64]time.Time{}}
}

func newTopic(name string, partitions int) *topic {
	t := &topic{name: name}
	for index := range int32(partitions) {
		t.partitions = append(t.partitions, &partition{topic: name, index: index})
	}
	return t
}

func (p *partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// An id is a serial number, followed by the size of the value in 20 bits.
func valueOf(id uint64) []byte {
	return noise[id%valueStarts:][:min(id%(1<<20), valueBytesMax)]
}

// Includes the partition in the waits that `progress` reports.
func (l *ledger) watch(p *partition) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.watched[p] = map[uint64]time.Time{}
}

func (l *ledger) newRecord(p *partition, size int, now time.Time) *kgo.Record {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.lastID++
	id := l.lastID<<20 | uint64(size)
	if pending := l.watched[p]; pending != nil {
		pending[id] = now
	}
	key := binary.BigEndian.AppendUint64(nil, id)
	return &kgo.Record{Topic: p.topic, Partition: p.index, Key: key, Value: valueOf(id)}
}

func (l *ledger) acknowledge(p *partition, record *kgo.Record, now time.Time) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	id := binary.BigEndian.Uint64(record.Key)
	if sent, found := l.watched[p][id]; found {
		l.totals.LatencySeconds = max(l.totals.LatencySeconds, now.Sub(sent).Seconds())
		delete(l.watched[p], id)
	}
	l.totals.Acknowledged++
	l.commit(p, record.Offset, id, now)
}

// Checks a record of a consumer that has read all offsets below `next`, and advances `next`. A
// member of a group may read an offset again.
func (l *ledger) read(p *partition, next *int64, record *kgo.Record, now time.Time) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if *next < record.Offset {
		l.note("lost records: %v lacks the offsets %d to %d", p, *next, record.Offset-1)
	}
	*next = max(*next, record.Offset+1)
	key := record.Key
	if len(key) != 8 || !bytes.Equal(record.Value, valueOf(binary.BigEndian.Uint64(key))) {
		l.note("corrupt record: nobody sent the record at offset %d of %v", record.Offset, p)
		return
	}
	l.commit(p, record.Offset, binary.BigEndian.Uint64(key), now)
}

func (l *ledger) commit(p *partition, offset int64, id uint64, now time.Time) {
	if offset < 0 || uint64(offset) > 2*l.lastID {
		l.note("wrong offset: %v cannot have the offset %d", p, offset)
		return
	}
	for int64(len(p.committed)) <= offset {
		p.committed = append(p.committed, entry{since: now})
	}
	if known := p.committed[offset].id; known != 0 && known != id {
		l.note("lost record: offset %d of %v had the key %016x, and now has %016x",
			offset, p, known, id)
	}
	p.committed[offset].id = id
}

// Whether a consumer at `next` has read the whole partition. If so, it looks for duplicates.
func (l *ledger) completes(p *partition, next int64) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if next < int64(len(p.committed)) {
		return false
	}
	offsets := map[uint64]int{}
	for offset, entry := range p.committed {
		if first, found := offsets[entry.id]; found && entry.id != 0 {
			l.note("duplicate: %v has the same record at the offsets %d and %d", p, first, offset)
		}
		offsets[entry.id] = offset
	}
	l.totals.Verified += next
	return true
}

func (l *ledger) violation(format string, values ...any) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.note(format, values...)
}

func (l *ledger) note(format string, values ...any) {
	if len(l.totals.Violations) < violationsMax {
		l.totals.Violations = append(l.totals.Violations, fmt.Sprintf(format, values...))
	}
}

// The latency is the highest since the last call.
func (l *ledger) progress(now time.Time) progress {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	result := l.totals
	l.totals.LatencySeconds = 0
	for p, pending := range l.watched {
		for _, sent := range pending {
			result.Produce.raise(p, now.Sub(sent))
		}
		if p.consumed < int64(len(p.committed)) {
			result.Consume.raise(p, now.Sub(p.committed[p.consumed].since))
		}
	}
	result.LatencySeconds = max(result.LatencySeconds, result.Produce.Seconds)
	return result
}

func (w *wait) raise(p *partition, age time.Duration) {
	if w.Seconds < age.Seconds() {
		*w = wait{age.Seconds(), p.String()}
	}
}
