package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func at(seconds int64) time.Time { return time.Unix(seconds, 0) }

func TestEachDifferenceFromTheAcknowledgedRecordsIsAViolation(t *testing.T) {
	// A letter is a record, at the offset of its place. Only a, b and c were acknowledged.
	for log, expected := range map[string]string{
		"abc":  "",
		"abcd": "",
		"abd":  "lost record: offset 2 of t-0",
		"acb":  "lost record: offset 1 of t-0",
		"  c":  "lost records: t-0 lacks the offsets 0 to 1",
		"a c":  "lost records: t-0 lacks the offsets 1 to 1",
		"abcb": "duplicate: t-0 has the same record at the offsets 1 and 3",
		"a?c":  "corrupt record",
	} {
		l, p, records := newLedger(), &partition{topic: "t"}, map[rune]*kgo.Record{}
		for offset, name := range "abc" {
			records[name] = l.newRecord(p, 10, at(0))
			records[name].Offset = int64(offset)
			l.acknowledge(p, records[name], at(0))
		}
		records['d'] = l.newRecord(p, 10, at(0))
		records['?'] = &kgo.Record{Key: records['b'].Key, Value: records['b'].Value[:9]}
		var next int64
		for offset, name := range log {
			if record := records[name]; record != nil {
				record.Offset = int64(offset)
				l.read(p, &next, record, at(0))
			}
		}
		if l.completes(p, 2) || !l.completes(p, next) {
			t.Errorf("%q: only the last record completes a partition", log)
		}
		found := strings.Join(l.progress(at(0)).Violations, "\n")
		if !strings.HasPrefix(found, expected) || (found == "") != (expected == "") {
			t.Errorf("%q: found %q, expected %q", log, found, expected)
		}
	}
}

func TestARecordWaitsForItsAcknowledgementAndThenForItsConsumer(t *testing.T) {
	l, p := newLedger(), &partition{topic: "t"}
	expect := func(now int64, waits ...float64) {
		t.Helper()
		it := l.progress(at(now))
		if !slices.Equal(waits, []float64{it.Produce.Seconds, it.Consume.Seconds, it.LatencySeconds}) {
			t.Errorf("found %+v, expected %v", it, waits)
		}
	}
	l.watch(p)
	record := l.newRecord(p, 10, at(1))
	expect(4, 3, 0, 3)
	l.acknowledge(p, record, at(5))
	expect(7, 0, 2, 4)
	l.read(p, &p.consumed, record, at(8))
	expect(9, 0, 0, 0)
}

func TestATopicIsLostOnlyIfAllBrokersAnswerWithoutIt(t *testing.T) {
	both := []int32{1, 2}
	healthy := view{"t": {{Replicas: both, ISR: both}}}
	for _, it := range []struct {
		views          []view
		problems, lost int
	}{
		{[]view{healthy, healthy}, 0, 0},
		{[]view{{"t": {{Leader: -1}}}, {"t": {{Replicas: both, ISR: both[:1]}}}}, 2, 0},
		{[]view{healthy, {}}, 1, 0},
		{[]view{nil, {}}, 2, 0},
		{[]view{{}, {}}, 2, 1},
	} {
		problems, lost := compare([]*topic{newTopic("t", 1)}, it.views)
		if len(problems) != it.problems || len(lost) != it.lost {
			t.Errorf("%+v: found %q and %q", it, problems, lost)
		}
	}
}
