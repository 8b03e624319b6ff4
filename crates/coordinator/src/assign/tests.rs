use super::*;

const RACKS: [&str; 3] = ["a", "b", "c"];

/// Topics of these sizes. The replicas of a partition are in neighbouring racks.
fn topics(sizes: &[i32], replicas: usize) -> Vec<Topic<'static>> {
    let racks = |index: i32| {
        RACKS
            .into_iter()
            .cycle()
            .skip(index as usize % 3)
            .take(replicas)
            .collect()
    };
    let topic = |(id, size): (u128, &i32)| Topic {
        id: Uuid::from_u128(id),
        partitions: (0..*size).map(|index| (index, racks(index))).collect(),
    };
    (0..).zip(sizes).map(topic).collect()
}

/// Assigns to `count` members, which subscribe to all topics and are in the racks in turn.
fn assign(
    assignor: Assignor,
    topics: &[Topic<'_>],
    count: usize,
    previous: &[Partitions],
) -> Vec<Partitions> {
    let none = Partitions::new();
    let members = (0..count).map(|member| Subscriber {
        rack: Some(RACKS[member % 3]),
        topics: (0..topics.len()).collect(),
        previous: previous.get(member).unwrap_or(&none),
    });
    assignor.assign(topics, &members.collect::<Vec<_>>())
}

#[test]
fn uniform_moves_only_the_share_of_a_member_that_comes_or_goes() {
    for replicas in [0, 3] {
        let topics = topics(&[600, 400], replicas);
        let hundred = assign(Assignor::Uniform, &topics, 100, &[]);
        assert!(hundred.iter().all(|it| it.len() == 10));
        let more = assign(Assignor::Uniform, &topics, 101, &hundred);
        assert_eq!(more[100].len(), 9);
        assert!(
            more.iter()
                .zip(&hundred)
                .all(|(new, old)| new.is_subset(old))
        );
        let fewer = assign(Assignor::Uniform, &topics, 99, &hundred);
        assert!(
            fewer
                .iter()
                .zip(&hundred)
                .all(|(new, old)| new.is_superset(old))
        );
    }
}

#[test]
fn uniform_gives_members_that_join_one_by_one_the_partitions_of_their_rack() {
    for replicas in [1, 2] {
        let topics = topics(&[18], replicas);
        let grow = |last: Vec<_>, count| assign(Assignor::Uniform, &topics, count, &last);
        for (member, target) in (1..=6).fold(Vec::new(), grow).iter().enumerate() {
            let racks = target
                .iter()
                .map(|it| &topics[0].partitions[it.1 as usize].1);
            let near = racks.filter(|it| it.contains(&RACKS[member % 3]));
            assert_eq!(near.count(), 3, "{replicas} replicas, member {member}");
        }
    }
}

#[test]
fn range_gives_a_member_the_same_numbers_of_each_topic() {
    let targets = assign(Assignor::Range, &topics(&[5, 5], 0), 2, &[]);
    let numbers = |member: usize| targets[member].iter().map(|it| it.1).collect::<Vec<_>>();
    assert_eq!(numbers(0), [0, 1, 2, 0, 1, 2]);
    assert_eq!(numbers(1), [3, 4, 3, 4]);
}

#[test]
fn simple_leaves_no_member_idle_and_no_partition_unread() {
    for size in 1..8 {
        let topics = topics(&[size], 0);
        let mut targets = Vec::new();
        for count in (1..20).chain((1..20).rev()) {
            targets = assign(Assignor::Simple, &topics, count, &targets);
            assert!(targets.iter().all(|it| !it.is_empty()));
            let read: BTreeSet<_> = targets.iter().flatten().collect();
            assert_eq!(read.len(), size as usize);
        }
    }
}

#[test]
fn uniform_is_complete_balanced_and_at_rest_for_any_subscriptions() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut targets = vec![Partitions::new(); 8];
    for _ in 0..500 {
        let topics = topics(&[(); 4].map(|()| random.i32(1..20)), random.usize(0..3));
        let previous = targets;
        let members = previous.iter().map(|previous| Subscriber {
            rack: RACKS.get(random.usize(0..4)).copied(),
            topics: (0..4).filter(|_| random.bool()).collect(),
            previous,
        });
        let mut members: Vec<_> = members.collect();
        targets = Assignor::Uniform.assign(&topics, &members);
        for (position, topic) in topics.iter().enumerate() {
            let reads = |member: &usize| members[*member].topics.contains(&position);
            let least = (0..8).filter(reads).map(|it| targets[it].len()).min();
            for (index, _) in &topic.partitions {
                let owners = (0..8).filter(|it| targets[*it].contains(&(topic.id, *index)));
                let is_fair = |it| reads(&it) && Some(targets[it].len() - 1) <= least;
                assert_eq!(owners.clone().count(), usize::from(least.is_some()));
                assert!(owners.into_iter().all(is_fair));
            }
        }
        for (member, target) in members.iter_mut().zip(&targets) {
            member.previous = target;
        }
        assert_eq!(Assignor::Uniform.assign(&topics, &members), targets);
    }
}
