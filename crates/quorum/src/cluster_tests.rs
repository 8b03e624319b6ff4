//! Several voters in one process: growth, loss of the leader, wiped disks.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use bytes::Bytes;
use odradek_logged_errors::ErrorCheck;
use tokio::time::timeout;
use uuid::Uuid;

use odradek_disk::memory::MemoryDisk;

use crate::{
    BootstrapError, ChangeVotersError, PeerMessage, PeerRefusal, PeerRequest, PeerResponse,
    ProposeError, Quorum, QuorumConfig, ReplicaKey, Vote,
    test_support::{
        Lines, SOON, Switchboard, address_of, commit, config, disk, key, lines, members, payloads,
    },
};

/// A voter, with the parts that tests inspect.
struct Node {
    disk: MemoryDisk,
    quorum: Quorum,
    machine: Lines,
}

impl Node {
    fn start(board: &Switchboard, disk: MemoryDisk, key: ReplicaKey) -> Self {
        let (quorum, machine) = board.start(&disk, &config(key));
        Self {
            disk,
            quorum,
            machine,
        }
    }

    async fn wait_for_lines(&self, expected: &[String]) {
        let applied = async {
            while self.machine.all() != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = timeout(SOON, applied).await;
        assert!(waited.is_ok(), "{:?} of {:?}", self.machine.all(), expected);
    }
}

/// Three voters that begin together.
async fn three(board: &Switchboard) -> Vec<Node> {
    let nodes: Vec<_> = (1..=3)
        .map(|node_id| Node::start(board, disk(), key(node_id)))
        .collect();
    for node in &nodes {
        let voters = members(&[key(1), key(2), key(3)]);
        node.quorum.bootstrap(voters).await.unwrap();
    }
    nodes
}

/// Waits for the active leader. Nodes in `but` are skipped.
async fn leader<'a>(nodes: &'a [Node], but: &[ReplicaKey]) -> &'a Node {
    let found = async {
        loop {
            let mut others = nodes
                .iter()
                .filter(|node| !but.contains(&node.quorum.view().me()));
            if let Some(node) = others.find(|node| node.quorum.view().active_epoch().is_some()) {
                return node;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(SOON, found).await.expect("somebody leads soon")
}

fn stop(nodes: &[Node]) {
    for node in nodes {
        node.quorum.stop();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_voters_agree_and_go_on_without_their_leader() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let first = leader(&nodes, &[]).await;
    commit(&first.quorum, payloads(0..5)).await;
    let gone = first.quorum.view().me();
    let epoch = first.quorum.view().active_epoch().unwrap();
    board.cut_off(gone.node_id);
    let second = leader(&nodes, &[gone]).await;
    commit(&second.quorum, payloads(5..7)).await;
    assert!(epoch < second.quorum.view().active_epoch().unwrap());
    // The old leader still thinks that it leads, but it must stop acting as the leader.
    let doubts = first.quorum.view().wait_for(|it| it.active_epoch.is_none());
    timeout(SOON, doubts).await.unwrap();
    let refused = first
        .quorum
        .proposer()
        .propose(payloads(90..91), epoch)
        .await;
    assert!(
        matches!(refused, Err(ProposeError::NotLeader { .. })),
        "{refused:?}"
    );
    assert_eq!(first.quorum.view().active_epoch(), None);
    board.heal();
    for node in &nodes {
        node.wait_for_lines(&lines(0..7)).await;
    }
    stop(&nodes);
}

/// Brokers that read the log from such a voter switch to another one, because this one gets no new
/// entries.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_others_do_not_reach_knows_it() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let me = leader(&nodes, &[]).await.quorum.view().me();
    let follower = nodes.iter().find(|node| node.quorum.view().me() != me);
    let cut_off = [me, follower.unwrap().quorum.view().me()];
    let wait_until = async |key: ReplicaKey, expected: bool| {
        let node = nodes.iter().find(|node| node.quorum.view().me() == key);
        let view = node.unwrap().quorum.view();
        let changed = async {
            while view.is_in_touch(Duration::from_millis(300)) != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = timeout(SOON, changed).await;
        assert!(waited.is_ok(), "{key} is not in touch: {expected}");
    };
    for key in cut_off {
        wait_until(key, true).await;
        board.cut_off(key.node_id);
        wait_until(key, false).await;
        board.heal();
        wait_until(key, true).await;
    }
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_alone_grows_to_three_and_shrinks_again() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let alone = QuorumConfig {
        standalone: true,
        address: address_of(key(1)),
        ..config(key(1))
    };
    let disk_of_first = disk();
    let (quorum, machine) = board.start(&disk_of_first, &alone);
    let first = Node {
        disk: disk_of_first,
        quorum,
        machine,
    };
    for line in 0..1000 {
        commit(&first.quorum, payloads(line..line + 1)).await;
    }
    let others = [2, 3].map(|node_id| Node::start(&board, disk(), key(node_id)));
    let three = members(&[key(1), key(2), key(3)]);
    first.quorum.change_voters(three).await.unwrap();
    let status = first.quorum.view().status();
    assert!(status.members.len() == 3 && status.members.iter().all(|member| member.is_voter));
    commit(&first.quorum, payloads(1000..1001)).await;
    for node in &others {
        // Most of the log came as a snapshot.
        node.wait_for_lines(&lines(0..1001)).await;
    }
    first
        .quorum
        .change_voters(members(&[key(1)]))
        .await
        .unwrap();
    stop(&others);
    commit(&first.quorum, payloads(1001..1002)).await;
    first.quorum.stop();
    let (again, machine) = board.start(&first.disk, &alone);
    assert_eq!(machine.all(), lines(0..1002));
    again.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_voter_is_a_stranger_until_it_is_named() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    let led = leader(&nodes, &[]).await.quorum.view().me();
    commit(&leader(&nodes, &[]).await.quorum, payloads(0..3)).await;
    let victim = nodes
        .iter()
        .position(|node| node.quorum.view().me() != led)
        .unwrap();
    let old = nodes[victim].quorum.view().me();
    nodes[victim].quorum.stop();
    let new = ReplicaKey {
        directory_id: Uuid::from_u128(2),
        ..old
    };
    nodes[victim] = Node::start(&board, disk(), new);
    let wiped = &nodes[victim];
    // The wiped node refuses messages for its old directory id, and cannot bootstrap the quorum
    // again.
    let request = PeerRequest {
        from: led,
        from_address: Bytes::new(),
        to: old,
        message: PeerMessage::AppendEntries {
            vote: Vote {
                epoch: 1,
                voted_for: Some(led),
                committed: true,
            },
            previous: None,
            entries: Vec::new(),
            committed: None,
            acknowledged: None,
        },
    };
    let answer = wiped.quorum.handle(request).await;
    assert_eq!(answer, PeerResponse::Refused(PeerRefusal::OtherReceiver));
    let again = wiped
        .quorum
        .bootstrap(members(&[key(1), key(2), key(3)]))
        .await;
    assert!(
        matches!(again, Err(BootstrapError::NotAmongVoters { .. })),
        "{again:?}"
    );
    let mut voters = vec![key(1), key(2), key(3), new];
    voters.retain(|voter| *voter != old);
    let leading = leader(&nodes, &[]).await;
    leading
        .quorum
        .change_voters(members(&voters))
        .await
        .unwrap();
    commit(&leading.quorum, payloads(3..4)).await;
    wiped.wait_for_lines(&lines(0..4)).await;
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_hands_over_first() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let first = leader(&nodes, &[]).await;
    let me = first.quorum.view().me();
    commit(&first.quorum, payloads(0..3)).await;
    let epoch = first.quorum.view().status().epoch;
    let other = nodes
        .iter()
        .find(|node| node.quorum.view().me() != me)
        .unwrap();
    let quorum = first.quorum.clone();
    let stopping = std::thread::spawn(move || quorum.stop());
    let heard = other
        .quorum
        .view()
        .wait_for(|status| status.leader.is_some_and(|l| l != me));
    timeout(SOON, heard).await.unwrap().unwrap();
    stopping.join().unwrap();
    let last = first.quorum.view().status().leader;
    assert!(
        last.is_some_and(|leader| leader != me),
        "it was told of its successor"
    );
    let second = leader(&nodes, &[me]).await;
    let now = second.quorum.view().status().epoch;
    assert_eq!(now, epoch + 1, "one voter stood, and was elected");
    commit(&second.quorum, payloads(3..4)).await;
    stop(&nodes);
}

/// The caller may be cancelled midway. If that interrupted the hand-over, the voter could never
/// lead again.
#[tokio::test(flavor = "multi_thread")]
async fn a_hand_over_that_nobody_waits_for_is_carried_out() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let first = leader(&nodes, &[]).await;
    let me = first.quorum.view().me();
    let _ = timeout(Duration::ZERO, first.quorum.transfer_leadership(None)).await;
    let second = leader(&nodes, &[me]).await;
    second.quorum.transfer_leadership(Some(me)).await;
    let back = first.quorum.view();
    let back = back.wait_for(|status| status.active_epoch.is_some());
    assert!(timeout(SOON, back).await.unwrap().is_some());
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn impossible_changes_of_voters_are_refused() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let leading = leader(&nodes, &[]).await;
    let twice = ReplicaKey {
        directory_id: Uuid::from_u128(9),
        ..key(1)
    };
    for voters in [vec![], vec![key(1), twice]] {
        let result = leading.quorum.change_voters(members(&voters)).await;
        assert!(
            matches!(result, Err(ChangeVotersError::Impossible)),
            "{result:?}"
        );
    }
    let me = leading.quorum.view().me();
    let follower = nodes
        .iter()
        .find(|node| node.quorum.view().me() != me)
        .unwrap();
    let result = follower.quorum.change_voters(members(&[key(1)])).await;
    assert!(
        matches!(result, Err(ChangeVotersError::NotLeader { .. })),
        "{result:?}"
    );
    let bytes = Bytes::from_static(b"x");
    let refused = follower.quorum.proposer().propose(vec![bytes], 1).await;
    assert!(
        matches!(refused, Err(ProposeError::NotLeader { .. })),
        "{refused:?}"
    );
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_voter_after_the_other_is_added_and_removed() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    let fourth = Node::start(&board, disk(), key(4));
    let first = leader(&nodes, &[]).await;
    let add = async |quorum: &Quorum, key, time_max| {
        quorum.add_voter(key, address_of(key), time_max).await
    };
    add(&first.quorum, key(4), SOON).await.unwrap();
    let other_disk = ReplicaKey {
        directory_id: Uuid::from_u128(9),
        ..key(4)
    };
    let again = add(&first.quorum, other_disk, SOON).await;
    assert!(
        matches!(again, Err(ChangeVotersError::Duplicate { voter }) if voter == key(4)),
        "{again:?}"
    );
    let nobody = add(&first.quorum, key(5), Duration::from_millis(50)).await;
    assert!(
        matches!(nobody, Err(ChangeVotersError::NotCaughtUp { voter }) if voter == key(5)),
        "{nobody:?}"
    );
    let unknown = first.quorum.remove_voter(key(5)).await;
    assert!(
        matches!(unknown, Err(ChangeVotersError::NotFound { .. })),
        "{unknown:?}"
    );
    // A leader does not remove itself. The next leader removes it, and it still receives the log.
    let gone = first.quorum.view().me();
    let refused = first.quorum.remove_voter(gone).await;
    assert!(
        matches!(refused, Err(ChangeVotersError::NotLeader { .. })),
        "{refused:?}"
    );
    nodes.push(fourth);
    let second = leader(&nodes, &[gone]).await;
    second.quorum.remove_voter(gone).await.unwrap();
    commit(&second.quorum, payloads(0..3)).await;
    let members = second.quorum.view().status().members;
    assert_eq!(members.len(), 4);
    for member in members {
        assert_eq!(member.is_voter, member.key != gone, "{member:?}");
    }
    for node in &nodes {
        node.wait_for_lines(&lines(0..3)).await;
    }
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_voter_that_answers_a_new_leader_late_still_gets_the_log() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let late = leader(&nodes, &[]).await.quorum.view().me();
    board.cut_off(late.node_id);
    let second = &leader(&nodes, &[late]).await.quorum;
    let answering = async {
        // The other voter answers several heartbeats meanwhile.
        tokio::time::sleep(Duration::from_millis(300)).await;
        board.heal();
    };
    let (removed, ()) = tokio::join!(second.remove_voter(late), answering);
    removed.unwrap();
    commit(second, payloads(0..3)).await;
    for node in &nodes {
        node.wait_for_lines(&lines(0..3)).await;
    }
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_is_alone_can_move_before_others_join() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let disk = disk();
    let mut config = QuorumConfig {
        standalone: true,
        ..config(key(1))
    };
    for address in ["", "here:1", "there:2", "there:2"] {
        config.address = Bytes::from_static(address.as_bytes());
        let (quorum, _) = board.start(&disk, &config);
        assert_eq!(quorum.view().status().members[0].address, config.address);
        quorum.stop();
    }
}

/// Commits lines one by one, so that several snapshots replace the log before them.
async fn outgrow_log(nodes: &[Node], lines: std::ops::Range<u64>) {
    for line in lines {
        commit(&leader(nodes, &[]).await.quorum, payloads(line..line + 1)).await;
    }
}

/// Takes a voter that does not lead out of the list, and stops it.
async fn stop_a_follower(nodes: &mut Vec<Node>) -> Node {
    let led = leader(nodes, &[]).await.quorum.view().me();
    let at = nodes.iter().position(|it| it.quorum.view().me() != led);
    let node = nodes.remove(at.unwrap());
    node.quorum.stop();
    // Until then it may still answer the leader.
    let view = node.quorum.view();
    timeout(SOON, view.wait_for(|_| false)).await.unwrap();
    node
}

fn restart(board: &Switchboard, node: &Node) -> Node {
    Node::start(board, node.disk.clone(), node.quorum.view().me())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_with_an_old_snapshot_catches_up() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    outgrow_log(&nodes, 0..300).await;
    let away = stop_a_follower(&mut nodes).await;
    outgrow_log(&nodes, 300..1000).await;
    nodes.push(restart(&board, &away));
    nodes[2].wait_for_lines(&lines(0..1000)).await;
    stop(&nodes);
}

/// KAFKA-19850: the removal must not be forgotten together with its log entry.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_voter_stays_out_after_snapshots_and_restarts() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    let removed = stop_a_follower(&mut nodes).await;
    let gone = removed.quorum.view().me();
    let leading = &leader(&nodes, &[]).await.quorum;
    leading.remove_voter(gone).await.unwrap();
    outgrow_log(&nodes, 0..500).await;
    stop(&nodes);
    nodes.push(removed);
    let nodes: Vec<_> = nodes.iter().map(|node| restart(&board, node)).collect();
    for node in &nodes {
        let founders = members(&[key(1), key(2), key(3)]);
        node.quorum.bootstrap(founders).await.unwrap();
    }
    outgrow_log(&nodes, 500..501).await;
    for member in leader(&nodes, &[]).await.quorum.view().status().members {
        assert_eq!(member.is_voter, member.key != gone, "{member:?}");
    }
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_removal_leaves_a_quorum_without_a_living_majority() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    let away = stop_a_follower(&mut nodes).await.quorum.view().me();
    let leading = &leader(&nodes, &[]).await.quorum;
    let me = leading.view().me();
    let other = (1..=3)
        .map(key)
        .find(|it| ![me, away].contains(it))
        .unwrap();
    let refused = leading.remove_voter(other).await;
    assert!(
        matches!(refused, Err(ChangeVotersError::MostAreAway { .. })),
        "{refused:?}"
    );
    leading.remove_voter(away).await.unwrap();
    leading.remove_voter(other).await.unwrap();
    let last = leading.remove_voter(me).await;
    assert!(
        matches!(last, Err(ChangeVotersError::Impossible)),
        "{last:?}"
    );
    commit(leading, payloads(0..1)).await;
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_change_of_voters_waits_for_the_first() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let mut nodes = three(&board).await;
    let leading = leader(&nodes, &[]).await.quorum.clone();
    let add = |node| leading.add_voter(key(node), address_of(key(node)), SOON);
    let (first, second) = tokio::join!(add(4), async {
        leading.view().wait_for(|it| it.members.len() == 4).await;
        let second = add(5).await;
        nodes.push(Node::start(&board, disk(), key(4)));
        second
    });
    first.unwrap();
    assert!(
        matches!(second, Err(ChangeVotersError::InProgress)),
        "{second:?}"
    );
    stop(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_a_full_disk_knows_that_it_falls_behind() {
    let _errors = ErrorCheck::begin();
    let board = Switchboard::default();
    let nodes = three(&board).await;
    let leading = leader(&nodes, &[]).await;
    let me = leading.quorum.view().me();
    let full = nodes.iter().find(|it| it.quorum.view().me() != me).unwrap();
    let wait_until = async |expected: bool| {
        let changed = async {
            while full.quorum.view().is_out_of_space() != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(SOON, changed).await.unwrap();
    };
    commit(&leading.quorum, payloads(0..1)).await;
    full.wait_for_lines(&lines(0..1)).await;
    full.disk.fill();
    commit(&leading.quorum, vec!["x".repeat(5000).into()]).await;
    wait_until(true).await;
    full.disk.set_total_bytes(u64::MAX);
    wait_until(false).await;
    stop(&nodes);
}
