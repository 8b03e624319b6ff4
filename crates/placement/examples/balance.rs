//! The benchmark behind `cargo xtask bench balance`: plans skewed clusters by load, prints the
//! worst figures of five seeds, and fails if one misses its target.

#![expect(clippy::print_stdout, reason = "the table is the program's result")]

#[path = "../tests/load/sample.rs"]
mod sample;

use std::{process::ExitCode, time::Instant};

use odradek_placement::{
    load::{Options, Unmeasured, plan},
    moves::Move,
};
use sample::{Shape, above_bound, add_noise};

const ABOVE_BOUND_MAX: f64 = 1.1;
const SECONDS_MAX: f64 = 5.0;

/// The fields of [`Shape`].
const SHAPES: [(usize, usize, usize, bool); 5] = [
    (6, 0, 300, false),
    (12, 3, 2_000, true),
    (30, 0, 20_000, false),
    (100, 0, 200_000, false),
    (100, 25, 200_000, true),
];

fn main() -> Result<ExitCode, Unmeasured> {
    println!(
        "| Brokers | Partitions | Fullest disk / bound | Most traffic / bound | Data copied \
         | Second plan | With 5 % noise | Time |\n|---|---|---|---|---|---|---|---|"
    );
    let mut code = ExitCode::SUCCESS;
    for (brokers, empty, partitions, has_two_sizes) in SHAPES {
        let shape = Shape {
            brokers,
            empty,
            partitions,
            has_two_sizes,
        };
        let Worst {
            before,
            after,
            copied_percent,
            second,
            noisy,
            seconds,
        } = measure(shape)?;
        let sizes = if has_two_sizes { ", two sizes" } else { "" };
        let [disk, traffic] = [0, 1].map(|it| format!("{:.2} → {:.2}", before[it], after[it]));
        println!(
            "| {brokers} ({empty} empty{sizes}) | {partitions} | {disk} | {traffic} \
             | {copied_percent} % | {second} moves | {noisy} moves | {seconds:.2} s |"
        );
        if ABOVE_BOUND_MAX < after[0].max(after[1]) || 0 < second || SECONDS_MAX < seconds {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

#[derive(Default)]
struct Worst {
    before: [f64; 2],
    after: [f64; 2],
    copied_percent: u64,
    second: usize,
    noisy: usize,
    seconds: f64,
}

fn measure(shape: Shape) -> Result<Worst, Unmeasured> {
    let mut worst = Worst::default();
    let options = Options::default();
    let higher = |a: [f64; 2], b: [f64; 2]| [a[0].max(b[0]), a[1].max(b[1])];
    for seed in 1..=5 {
        let cluster = shape.cluster(seed);
        let began = Instant::now();
        let moves = plan(&cluster, options)?;
        worst.seconds = worst.seconds.max(began.elapsed().as_secs_f64());
        let mut after = cluster.after(&moves);
        worst.before = higher(worst.before, above_bound(&cluster));
        worst.after = higher(worst.after, above_bound(&after));
        let stored: u64 = cluster.usage().values().filter_map(|it| it.bytes).sum();
        let copied: u64 = moves.iter().map(Move::copied_bytes).sum();
        worst.copied_percent = worst.copied_percent.max((100 * copied).div_ceil(stored));
        worst.second = worst.second.max(plan(&after, options)?.len());
        add_noise(&mut after, 0.05, seed);
        worst.noisy = worst.noisy.max(plan(&after, options)?.len());
    }
    Ok(worst)
}
