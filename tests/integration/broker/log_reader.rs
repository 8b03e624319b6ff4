//! The programs that read and rotate a broker's log can neither stall nor kill it.

use std::{io, process::Command};

use odradek_harness::{broker, http, port, process::Running, wait};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::cli::said_by;

#[test]
fn a_stuck_reader_stalls_no_client_and_does_not_hold_up_the_stop() {
    let folder = TempDir::new().unwrap();
    let [port, admin_port] = [port::unused(), port::unused()];
    let (_reader, writer) = io::pipe().unwrap();
    let mut command = Command::new(broker::binary());
    for setting in [
        format!("listeners=PLAINTEXT://127.0.0.1:{port}"),
        format!("admin.listener=127.0.0.1:{admin_port}"),
        format!("log.dirs={}", folder.path().display()),
        "console.listener=".to_owned(),
        "log.write.caching=true".to_owned(),
    ] {
        command.args(["--override", &setting]);
    }
    command.stdout(writer.try_clone().unwrap());
    command.args(["--log-filter", "debug"]).stderr(writer);
    let mut broker = Running::start("the broker", &mut command).unwrap();
    drop(command);
    let is_ready = || {
        http::get(admin_port, "/readyz")
            .ok()
            .filter(|it| it.0 == 200)
    };
    wait::until("the broker is ready", is_ready);
    broker.signal(Signal::HUP).unwrap();

    // Each request causes a line.
    let produce = "producer-perf-test --topic t --num-records 3000 --record-size 1 --throughput -1 \
                   --command-property batch.size=1 linger.ms=0";
    wait::until("lines are dropped", || {
        let (code, output, error) = said_by(&format!("127.0.0.1:{port}"), produce, "");
        assert_eq!(code, 0, "{output}{error}");
        let (_, metrics) = http::get(admin_port, "/metrics").unwrap();
        (!metrics.contains("odradek_log_lines_dropped_total 0")).then_some(())
    });

    broker.signal(Signal::TERM).unwrap();
    assert!(wait::until("the stop", || broker.exit_status().unwrap()).success());
}
