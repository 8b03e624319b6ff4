// Compares the metadata of every broker with the topics that must exist, again and again.

package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type audit struct {
	begin      time.Time
	AgeSeconds float64 `json:"age_seconds"`
	Problem    string  `json:"problem,omitempty"`
}

type auditor struct {
	*cluster
	last atomic.Pointer[audit]
}

// The partitions by topic, as one broker reports them. It is nil if the broker did not answer.
type view map[string][]kmsg.MetadataResponseTopicPartition

func (a *auditor) latest() audit {
	last := a.last.Load()
	if last == nil {
		return audit{Problem: "no broker has answered yet"}
	}
	return audit{AgeSeconds: time.Since(last.begin).Seconds(), Problem: last.Problem}
}

func (a *auditor) run() {
	brokers := a.client("auditor").SeedBrokers()
	for ; ; time.Sleep(time.Second) {
		begin, views := time.Now(), make([]view, len(brokers))
		var before, throughout []*topic
		for key := range a.expected.Range {
			before = append(before, key.(*topic))
		}
		inParallel(brokers, len(brokers), func(at int, broker *kgo.Broker) { views[at] = ask(broker) })
		for _, t := range before {
			if _, found := a.expected.Load(t); found {
				throughout = append(throughout, t)
			}
		}
		problems, lost := compare(throughout, views)
		for _, name := range lost {
			a.ledger.violation("lost topic: no broker knows %s, which nobody deleted", name)
		}
		a.last.Store(&audit{begin: begin, Problem: strings.Join(problems, "; ")})
	}
}

func ask(broker *kgo.Broker) view {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil
	}
	result := view{}
	for _, t := range response.Topics {
		result[*t.Topic] = t.Partitions
	}
	return result
}

// A single broker may lag behind, so a topic is lost only if all brokers answer without it.
func compare(topics []*topic, views []view) (problems, lost []string) {
	absences := map[*topic]int{}
	for at, view := range views {
		if view == nil {
			problems = append(problems, fmt.Sprintf("broker %d does not answer", at+1))
			continue
		}
		var missing, offline, lagging int
		for _, t := range topics {
			partitions, found := view[t.name]
			if !found {
				if absences[t]++; absences[t] == len(views) {
					lost = append(lost, t.name)
				}
			}
			missing += max(0, len(t.partitions)-len(partitions))
			for _, p := range partitions {
				if p.Leader < 0 {
					offline++
				} else if len(p.ISR) < len(p.Replicas) {
					lagging++
				}
			}
		}
		if missing+offline+lagging > 0 {
			problems = append(problems, fmt.Sprintf(
				"broker %d reports %d missing, %d offline and %d under-replicated partitions",
				at+1, missing, offline, lagging))
		}
	}
	return problems, lost
}
