package main

import (
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var isNewProtocol = os.Getenv("COMPAT_GROUP_PROTOCOL") == "consumer"

func init() {
	cases["group-regex"], cases["group-range"] = groupRegex, groupRange
}

// describeGroup asks with the API that belongs to the protocol of the members.
func (r *Run) describeGroup(group string) (state string, members int, assigned kadm.TopicsSet) {
	if isNewProtocol {
		found := ask(r, r.admin.DescribeConsumerGroups, group)[group]
		check(found.Err)
		return found.State, len(found.Members), found.AssignedPartitions()
	}
	found := ask(r, r.admin.DescribeGroups, group)[group]
	check(found.Err)
	expect(found.ProtocolType == "consumer", "protocol type %q", found.ProtocolType)
	return found.State, len(found.Members), found.AssignedPartitions()
}

func groupRegex(r *Run) {
	r.produce(records(r.topic("1-other", 1), 1, 0, 1))
	first := records(r.topic("1", 1), 1, 1, 2)
	r.produce(first)
	m := r.join(r.prefix, "^"+r.prefix+"-[0-9]$", kgo.ConsumeRegex())
	r.waitReceived(first, m)
	second := records(r.topic("2", 1), 1, 2, 3)
	r.produce(second)
	m.client.ForceMetadataRefresh()
	r.waitReceived(second, m)
	_, _, assigned := r.describeGroup(r.prefix)
	expect(len(assigned) == 2, "assigned %v", assigned)
}

func groupRange(r *Run) {
	topic, balancer := r.topic("range", 4), kgo.Balancers(kgo.RangeBalancer())
	first, second := r.join(r.prefix, topic, balancer), r.join(r.prefix, topic, balancer)
	r.waitShared(4, []int{2, 2}, first, second)
	owned := first.partitions()
	expect(slices.Contains(owned, 0) == slices.Contains(owned, 1), "a member has %v", owned)
	assignor := ask(r, r.admin.DescribeConsumerGroups, r.prefix)[r.prefix].AssignorName
	expect(assignor == "range", "the assignor is %q", assignor)
}
