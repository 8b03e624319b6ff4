//! Tests of the rules for clocks. The right time is the monotonic time.

use super::*;

const PATIENCE_MS: i64 = 30_000;
const WEEK_MS: i64 = 7 * 24 * 3_600_000;

struct Broker {
    trust: Trust,
    now: Reading,
}

impl Broker {
    /// Starts with a clock that is wrong by `error_ms`. `others` has the errors of the other
    /// brokers; `None` for a broker that reports no time.
    fn start(error_ms: i64, others: &[Option<i64>]) -> Self {
        Self::start_after(WEEK_MS, error_ms, others)
    }

    fn start_after(uptime_ms: i64, error_ms: i64, others: &[Option<i64>]) -> Self {
        let rules = Rules {
            tolerance_ms: 60_000,
            patience_ms: PATIENCE_MS,
        };
        let monotonic_ms = 100 * WEEK_MS;
        let now = Reading {
            wall_ms: monotonic_ms + error_ms,
            monotonic_ms,
        };
        let trust = Trust::new(rules, now, uptime_ms);
        let mut broker = Self { trust, now };
        broker.hear(others);
        broker
    }

    fn hear(&mut self, others: &[Option<i64>]) {
        let ids: Vec<_> = (2..).map(BrokerId).take(others.len()).collect();
        let time =
            |(id, error): (&BrokerId, &Option<i64>)| Some((*id, self.now.monotonic_ms + (*error)?));
        let times: Vec<_> = ids.iter().zip(others).filter_map(time).collect();
        self.trust.compare(&ids, &times, self.now);
    }

    fn jump(&mut self, by_ms: i64) -> Option<Doubt> {
        self.now.wall_ms += by_ms;
        self.wait(0)
    }

    fn wait(&mut self, time_ms: i64) -> Option<Doubt> {
        self.now.wall_ms += time_ms;
        self.now.monotonic_ms += time_ms;
        self.trust.judge(self.now).doubt
    }

    fn error_of_stamps_ms(&mut self) -> i64 {
        self.trust.judge(self.now).latest_ms - self.now.monotonic_ms
    }
}

const JUMPED: Option<Doubt> = Some(Doubt::Jumped { by_ms: WEEK_MS });
const AHEAD: Option<Doubt> = Some(Doubt::Disagrees { by_ms: WEEK_MS });
const BEHIND: Option<Doubt> = Some(Doubt::Disagrees { by_ms: -WEEK_MS });

#[test]
fn healthy_clocks_are_trusted_from_the_start() {
    for others in [&[][..], &[Some(900)], &[Some(-900), None]] {
        assert_eq!(Broker::start(0, others).wait(0), None);
    }
}

#[test]
fn a_clock_that_is_corrected_soon_after_the_boot_is_never_trusted_while_it_is_wrong() {
    for others in [&[][..], &[Some(WEEK_MS); 2]] {
        let mut broker = Broker::start_after(1000, WEEK_MS, others);
        assert_eq!(broker.wait(0), Some(Doubt::Booted));
        assert_eq!(broker.wait(PATIENCE_MS - 1001), Some(Doubt::Booted));
        assert!(broker.jump(-WEEK_MS).is_some());
        broker.hear(&vec![Some(0); others.len()]);
        assert_eq!(broker.wait(PATIENCE_MS), None);
    }
}

#[test]
fn a_single_broker_never_trusts_short_jumps() {
    let mut broker = Broker::start(0, &[]);
    for _ in 0..3 {
        assert_eq!(broker.jump(WEEK_MS), JUMPED);
        assert_eq!(broker.wait(PATIENCE_MS - 1), JUMPED);
        assert_eq!(broker.jump(-WEEK_MS), None);
    }
}

#[test]
fn a_single_broker_that_slept_stamps_the_new_time_and_soon_trusts_it() {
    let mut broker = Broker::start(0, &[]);
    assert_eq!(broker.jump(WEEK_MS), JUMPED);
    assert_eq!(broker.error_of_stamps_ms(), WEEK_MS);
    assert_eq!(broker.wait(PATIENCE_MS), None);
}

#[test]
fn a_second_jump_needs_its_own_patience() {
    let mut broker = Broker::start(0, &[]);
    broker.jump(-WEEK_MS);
    broker.wait(PATIENCE_MS - 1);
    broker.jump(2 * WEEK_MS);
    assert_eq!(broker.wait(PATIENCE_MS - 1), JUMPED);
}

#[test]
fn a_lasting_jump_is_doubted_until_the_clock_agrees_with_the_majority_again() {
    let mut broker = Broker::start(0, &[Some(0), Some(0)]);
    assert_eq!(broker.jump(WEEK_MS), JUMPED);
    assert_eq!(broker.wait(10 * PATIENCE_MS), AHEAD);
    assert_eq!(broker.jump(-WEEK_MS), None);
}

#[test]
fn a_broker_reports_its_old_time_during_a_jump() {
    let mut broker = Broker::start(0, &[Some(0), Some(0)]);
    broker.jump(WEEK_MS);
    let reported_ms = broker.trust.judge(broker.now).steady_ms;
    assert_eq!(reported_ms, broker.now.monotonic_ms);
}

#[test]
fn brokers_that_slept_together_never_stamp_the_old_time() {
    let mut broker = Broker::start(0, &[Some(0), Some(0)]);
    broker.jump(WEEK_MS);
    assert_eq!(broker.error_of_stamps_ms(), WEEK_MS);
    broker.wait(PATIENCE_MS);
    assert_eq!(broker.error_of_stamps_ms(), WEEK_MS);
    broker.hear(&[Some(WEEK_MS), None]);
    assert_eq!(broker.wait(0), None);
}

#[test]
fn a_clock_that_is_wrong_from_the_start_is_never_trusted() {
    let mut broker = Broker::start(-WEEK_MS, &[None, None]);
    assert_eq!(broker.wait(0), Some(Doubt::Unconfirmed));
    broker.hear(&[Some(0), Some(0)]);
    // The reports stay valid while the others are away.
    broker.hear(&[None, None]);
    assert_eq!(broker.wait(WEEK_MS), BEHIND);
    assert_eq!(broker.error_of_stamps_ms(), 0);
}

#[test]
fn a_minority_of_wrong_clocks_changes_nothing_on_the_other_brokers() {
    for wrong_ms in [WEEK_MS, -WEEK_MS] {
        let mut broker = Broker::start(0, &[Some(wrong_ms), Some(0)]);
        assert_eq!((broker.wait(0), broker.error_of_stamps_ms()), (None, 0));
    }
}

#[test]
fn two_brokers_that_disagree_both_wait_until_one_is_corrected_or_removed() {
    let mut right = Broker::start(0, &[Some(WEEK_MS)]);
    let mut wrong = Broker::start(WEEK_MS, &[Some(0)]);
    assert_eq!((right.wait(WEEK_MS), wrong.wait(WEEK_MS)), (BEHIND, AHEAD));
    assert_eq!(wrong.jump(-WEEK_MS), None);
    right.hear(&[]);
    assert_eq!(right.wait(0), None);
}

#[test]
fn brokers_that_report_no_time_only_delay_the_trust() {
    let mut broker = Broker::start(0, &[None, None]);
    assert_eq!(broker.wait(PATIENCE_MS - 1), Some(Doubt::Unconfirmed));
    assert_eq!(broker.wait(1), None);
    assert_eq!(broker.jump(WEEK_MS), JUMPED);
}

#[test]
fn a_clock_that_drifts_in_small_steps_is_noticed_by_the_others() {
    let mut broker = Broker::start(0, &[Some(0), Some(0)]);
    assert_eq!(broker.jump(40_000), None);
    assert_eq!(
        broker.jump(40_000),
        Some(Doubt::Disagrees { by_ms: 80_000 })
    );
}
